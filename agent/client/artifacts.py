"""Fetches an artifact over http(s), from git or from a file of the host, checks it, and unpacks it.

Source: Nomad, job specification, artifact.
"""

import asyncio
import bz2
import gzip
import hashlib
import lzma
import os
import shutil
import stat
import tarfile
import tempfile
import zipfile
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import IO, Any
from urllib.parse import unquote, unquote_plus, urlsplit

import aiohttp
from yarl import URL

from agent.client import commands
from agent.client.task_files import TaskFiles
from agent.config.schema import ArtifactLimits
from agent.model.blocks import Artifact

_OPTIONS = ("checksum", "archive", "filename")
_GIT_OPTIONS = ("ref", "depth", "sshkey")
_TARS = ("tar", "tar.gz", "tgz", "tar.bz2", "tbz2", "tar.xz", "txz")
_COMPRESSED: dict[str, Callable[[Path], Any]] = {"gz": gzip.open, "bz2": bz2.open, "xz": lzma.open}
_DIGESTS = {32: "md5", 40: "sha1", 64: "sha256", 128: "sha512"}
_FAILURES = (
    OSError,
    ValueError,
    EOFError,
    KeyError,
    RuntimeError,
    zlib.error,
    lzma.LZMAError,
    tarfile.TarError,
    zipfile.BadZipFile,
)


class ArtifactError(Exception):
    """An artifact is not there; another attempt may succeed."""


async def fetch(artifact: Artifact, files: TaskFiles, limits: ArtifactLimits) -> None:
    """Put *artifact* into the task's directory; raises ArtifactError."""
    source = files.fill(artifact.getter_source)
    address, _, query = source.removeprefix("git::").partition("?")
    is_git = source.startswith(("git::", "git@", "github.com/", "gitlab.com/"))
    known = _GIT_OPTIONS if is_git else _OPTIONS
    pairs = [pair.partition("=") for pair in query.split("&") if pair]
    given = {key: files.fill(value) for key, value in (artifact.getter_options or {}).items()}
    options = {key: unquote_plus(value) for key, _, value in pairs if key in known} | given
    seconds = limits.git_timeout_seconds if is_git else limits.http_read_timeout_seconds
    try:
        with tempfile.TemporaryDirectory(prefix=".artifact-", dir=files.directory.root) as folder:
            got = Path(folder) / "artifact"
            async with asyncio.timeout(seconds or None):
                if is_git:
                    await _clone(address, options, got)
                    options = {"archive": "tar"}
                elif address.startswith(("http://", "https://")):
                    # The rest of the query stays as it is written: it may be signed.
                    rest = "&".join("".join(pair) for pair in pairs if pair[0] not in known)
                    url = URL(f"{URL(address)}?{rest}", encoded=True)
                    await _download(
                        url.extend_query({k: v for k, v in given.items() if k not in known}),
                        artifact,
                        files,
                        got,
                        limits,
                    )
                else:
                    await asyncio.to_thread(_copy, address, got, limits)
            name = options.get("filename") or unquote(urlsplit(address).path).rpartition("/")[2] or "artifact"
            await asyncio.to_thread(_Placing(artifact, files, limits).place, got, name, options)
    except (*_FAILURES, aiohttp.ClientError) as error:
        reason = f"it took longer than {seconds:g} s" if isinstance(error, TimeoutError) else error
        raise ArtifactError(f'failed to download artifact "{address.rpartition("@")[2]}": {reason}') from error


async def _download(url: URL, artifact: Artifact, files: TaskFiles, to: Path, limits: ArtifactLimits) -> None:
    headers = {"Accept-Encoding": "identity"} | {
        key: files.fill(value) for key, value in (artifact.getter_headers or {}).items()
    }
    async with (
        aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(sock_connect=30), auto_decompress=False) as session,
        session.get(url, headers=headers, ssl=not artifact.getter_insecure) as answer,
    ):
        if answer.status != 200:
            raise ValueError(f"bad response code: {answer.status}")
        with to.open("wb") as file:
            async for part in answer.content.iter_any():
                _within(max(file.tell() + len(part), answer.content_length or 0), limits.http_max_size, "http_max_size")
                await asyncio.to_thread(file.write, part)


def _copy(address: str, to: Path, limits: ArtifactLimits) -> None:
    path = address.removeprefix("file://")
    if not path.startswith("/"):
        raise ValueError("a source begins with http://, https://, git:: or file:///")
    descriptor = os.open(path, os.O_PATH | os.O_CLOEXEC)
    try:
        opened, status = Path(f"/proc/self/fd/{descriptor}"), os.fstat(descriptor)
        is_public = status.st_mode & stat.S_IROTH and all(
            each.stat().st_mode & stat.S_IXOTH for each in opened.readlink().parents
        )
        # Files of /proc have no size, and some show root more than their mode says.
        if not is_public or not stat.S_ISREG(status.st_mode) or not status.st_size:
            raise ValueError("it must be a file that is not empty and that every user of the host may read")
        _within(status.st_size, limits.http_max_size, "http_max_size")
        shutil.copyfile(opened, to)
    finally:
        os.close(descriptor)


async def _clone(address: str, options: dict[str, str], to: Path) -> None:
    """Write the files of a commit to the tar file *to*; `REPOSITORY//FOLDER` names a part of them."""
    if options.get("sshkey") or options.get("ref", "").startswith("-"):
        raise ValueError("the option sshkey is not supported, and a ref cannot begin with a dash")
    scheme, sign, rest = address.rpartition("://")
    repository, _, folder = rest.partition("//")
    url = f"{scheme}{sign}{repository}" if sign or repository.startswith("git@") else f"https://{repository}"
    env = {
        "PATH": os.environ.get("PATH", os.defpath),
        "GIT_ALLOW_PROTOCOL": "http:https:ssh:git",
        "GIT_TERMINAL_PROMPT": "0",
    }
    ref, clone = options.get("ref") or "HEAD", f"{to}.git"
    shallow = (
        [f"--depth={int(options['depth'])}", *([f"--branch={ref}"] if ref != "HEAD" else [])]
        if options.get("depth")
        else []
    )
    await commands.run("git", "clone", "--quiet", "--bare", *shallow, "--", url, clone, env=env)
    await commands.run("git", "-C", clone, "archive", "--format=tar", f"--output={to}", f"{ref}:{folder}", env=env)


def _within(value: int, most: int, setting: str) -> None:
    if 0 < most < value:
        raise ValueError(f"it exceeds client.artifact.{setting}, which is {most}")


class _Placing:
    """Checks and unpacks one downloaded file; blocks."""

    def __init__(self, artifact: Artifact, files: TaskFiles, limits: ArtifactLimits) -> None:
        self._artifact = artifact
        self._files = files
        self._limits = limits
        self._count = self._size = 0

    def place(self, got: Path, name: str, options: dict[str, str]) -> None:
        if "checksum" in options:
            _verify(got, options["checksum"])
        kinds = (*_TARS, "zip", *_COMPRESSED)
        kind = options.get("archive") or next((each for each in kinds if name.endswith(f".{each}")), "false")
        if kind not in {*kinds, "false", "0"}:
            raise ValueError(f'archive is "{kind}"; it must be false or one of {", ".join(kinds)}')
        if kind in _TARS:
            self._untar(got)
        elif kind == "zip":
            self._unzip(got)
        else:
            is_file = self._artifact.getter_mode == "file"
            with _COMPRESSED[kind](got) if kind in _COMPRESSED else got.open("rb") as source:
                self._measure(source)
                self._files.write(
                    self._artifact.relative_dest if is_file else self._path(name.removesuffix(f".{kind}"), 0), source
                )

    def _measure(self, source: IO[bytes]) -> None:
        while part := source.read(1 << 20):
            self._size += len(part)
            _within(self._size, self._limits.decompression_size_limit, "decompression_size_limit")
        source.seek(0)

    def _untar(self, got: Path) -> None:
        with tarfile.open(got) as archive:
            for member in archive:
                path = self._path(
                    member.name, archive.getmember(member.linkname).size if member.islnk() else member.size
                )
                if member.isdir():
                    self._files.make_directory(path)
                elif member.issym():
                    self._files.link(path, member.linkname)
                elif (source := archive.extractfile(member)) is not None:
                    self._files.write(path, source, member.mode & 0o755)

    def _unzip(self, got: Path) -> None:
        with zipfile.ZipFile(got) as archive:
            for member in archive.infolist():
                path = self._path(member.filename, member.file_size)
                if member.is_dir():
                    self._files.make_directory(path)
                else:
                    with archive.open(member) as source:
                        self._files.write(path, source, (member.external_attr >> 16) & 0o755 or 0o644)

    def _path(self, name: str, size: int) -> str:
        if ".." in name.split("/"):
            raise ValueError(f'the entry "{name}" leads out of the destination')
        self._count, self._size = self._count + 1, self._size + size
        _within(self._count, self._limits.decompression_file_count_limit, "decompression_file_count_limit")
        _within(self._size, self._limits.decompression_size_limit, "decompression_size_limit")
        return f"{self._artifact.relative_dest}/{name}"


def _verify(got: Path, checksum: str) -> None:
    kind, _, wanted = checksum.strip().lower().rpartition(":")
    if len(wanted) not in _DIGESTS or kind not in {"", _DIGESTS[len(wanted)]}:
        raise ValueError(f'the checksum "{checksum}" is not TYPE:HEX with md5, sha1, sha256 or sha512')
    with got.open("rb") as file:
        found = hashlib.file_digest(file, _DIGESTS[len(wanted)]).hexdigest()
    if found != wanted:
        raise ValueError(f"checksums did not match: expected {wanted}, got {found}")
