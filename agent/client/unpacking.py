"""Checks a downloaded artifact and unpacks it into a task's directory, within the client's limits. Runs in `getter`."""

import bz2
import gzip
import hashlib
import io
import lzma
import posixpath
import shutil
import tarfile
import zipfile
from collections.abc import Callable
from fnmatch import fnmatchcase
from pathlib import Path
from typing import IO, Any

from agent.client.task_files import TaskFiles
from agent.config.schema import ArtifactLimits
from agent.model.blocks import Artifact

FREE_BYTES_MIN = 1 << 30
"""An artifact leaves this much of the disk free, or half of the free space if that is less."""

COUNT_LIMIT = "decompression_file_count_limit"

_TARS = ("tar", "tar.gz", "tgz", "tar.bz2", "tbz2", "tar.xz", "txz")
_COMPRESSED: dict[str, Callable[[Path], Any]] = {"gz": gzip.open, "bz2": bz2.open, "xz": lzma.open}
_KINDS = (*_TARS, "zip", *_COMPRESSED)
_DIGESTS = {32: "md5", 40: "sha1", 64: "sha256", 128: "sha512"}
_PART_BYTES = 1 << 20
_ZIP_ENTRY_BYTES = 1024
"""The room for one entry in the index of a zip file; a usual entry needs about 100 bytes."""


def within(value: int, most: int, setting: str) -> None:
    """Raise ValueError if *value* exceeds the limit *most*; 0 is no limit."""
    if 0 < most < value:
        raise ValueError(f"it exceeds client.artifact.{setting}, which is {most}")


def has_folders(name: str, options: dict[str, str]) -> bool:
    """Return whether the file *name* is unpacked as a tar or zip file."""
    return _kind(name, options) in {*_TARS, "zip"}


def _kind(name: str, options: dict[str, str]) -> str:
    return options.get("archive") or next((each for each in _KINDS if name.endswith(f".{each}")), "false")


class Disk:
    """The disk that an artifact shares with the other allocations."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._reserve = min(FREE_BYTES_MIN, shutil.disk_usage(path).free // 2)

    def need(self, size: int) -> None:
        """Raise ValueError if *size* more bytes would leave too little free."""
        if shutil.disk_usage(self._path).free - size < self._reserve:
            raise ValueError(f"it would leave less than {self._reserve >> 20} MiB of the client's disk free")


class _ZipSource(io.BufferedReader):
    """zipfile reads the whole index in one call, and parses all of it before the entries can be counted."""

    count_max = 0

    def read(self, size: int | None = -1, /) -> bytes:
        within(((size or 0) - _PART_BYTES) // _ZIP_ENTRY_BYTES, self.count_max, COUNT_LIMIT)
        return super().read(size)


class Placing:
    """Places one artifact. Methods raise ValueError, OSError and the errors of the archive formats."""

    def __init__(
        self, artifact: Artifact, files: TaskFiles, limits: ArtifactLimits, disk: Disk, folder: str = ""
    ) -> None:
        """Extract only the contents of *folder* from an archive. *folder* may contain wildcards."""
        self._wanted = _parts(folder)
        self._found: list[str] = []
        self._artifact = artifact
        self._files = files
        self._limits = limits
        self._disk = disk
        self._count = self._size = 0
        self._folders: set[str] = set()

    def place(self, got: Path, name: str, options: dict[str, str]) -> None:
        """Verify the file *got*, and unpack it as its *name* or the option `archive` says."""
        if "checksum" in options:
            _verify(got, options["checksum"])
        kind = _kind(name, options)
        if kind not in {*_KINDS, "false", "0"}:
            raise ValueError(f'archive is "{kind}"; it must be false or one of {", ".join(_KINDS)}')
        if kind == "zip":
            self._unzip(got)
            return
        with _COMPRESSED[kind](got) if kind in _COMPRESSED else got.open("rb") as source:
            if kind in _TARS:
                self.untar(source, is_stream=False)
                return
            # Measure first, so that a bomb does not reach the disk.
            while part := source.read(_PART_BYTES):
                self._add(len(part))
                self._disk.need(self._size)
            source.seek(0)
            is_file = self._artifact.getter_mode == "file"
            path = self._artifact.relative_dest if is_file else self._path(name.removesuffix(f".{kind}"))
            self._files.write(path, source)

    def untar(self, source: IO[bytes], *, is_stream: bool) -> None:
        """Unpack a tar file. Devices and pipes are left out, and a hard link becomes a copy."""
        with tarfile.open(fileobj=source, mode="r|" if is_stream else "r") as archive:
            entries = ((self._entry(archive, member), member) for member in archive)
            # Where possible, check the whole archive before anything is written.
            for path, member in entries if is_stream else list(entries):
                if not path:
                    continue
                self._disk.need(member.size)
                if member.isdir():
                    self._files.make_directory(path)
                elif member.issym():
                    self._files.link(path, member.linkname)
                elif (content := archive.extractfile(member)) is not None:
                    self._files.write(path, content, member.mode & 0o755)
        self._require_folder()

    def _entry(self, archive: tarfile.TarFile, member: tarfile.TarInfo) -> str:
        # A hard link has no size in its header, and may point to another link.
        if member.islnk() and (content := archive.extractfile(member)) is not None:
            member.size = content.seek(0, io.SEEK_END)
        self._add(member.size)
        return self._path(member.name)

    def _unzip(self, got: Path) -> None:
        with _ZipSource(io.FileIO(got)) as file:
            file.count_max = self._limits.decompression_file_count_limit
            with zipfile.ZipFile(file) as archive:
                paths = [self._path(member.filename) for member in archive.infolist()]
                # zipfile returns no more than the size in the index.
                self._add(sum(member.file_size for member in archive.infolist()))
                for path, member in zip(paths, archive.infolist(), strict=True):
                    if not path:
                        continue
                    if member.is_dir():
                        self._files.make_directory(path)
                    else:
                        with archive.open(member) as source:
                            self._files.write(path, source, (member.external_attr >> 16) & 0o755 or 0o644)
        self._require_folder()

    def _require_folder(self) -> None:
        if self._wanted and not self._found:
            raise ValueError(f'the archive has no files in a folder "{"/".join(self._wanted)}"')

    def _inside(self, name: str) -> str:
        """Return the path of an entry below the wanted folder; "" if it is elsewhere."""
        parts, depth = _parts(name), len(self._wanted)
        if len(parts) <= depth or not all(map(fnmatchcase, parts, self._wanted, strict=False)):
            return ""
        if self._found not in ([], parts[:depth]):
            raise ValueError(f'several folders of the archive match "{"/".join(self._wanted)}"; name one')
        self._found = parts[:depth]
        return "/".join(parts[depth:])

    def _add(self, size: int) -> None:
        if size < 0:
            raise ValueError("an entry has a negative size")
        self._size += size
        within(self._size, self._limits.decompression_size_limit, "decompression_size_limit")
        self._disk.need(size)

    def _path(self, name: str) -> str:
        """Count an entry and the directories above it, and return its path in the task's directory; "" to skip it."""
        if ".." in name.split("/"):
            raise ValueError(f'the entry "{name}" leads out of the destination')
        inside = self._inside(name) if self._wanted else name
        path = f"{self._artifact.relative_dest}/{inside}"
        self._files.locate(f"{path}/any")
        self._count += 1
        folder = posixpath.normpath(name).strip("/")
        while (folder := folder.rpartition("/")[0]) and folder not in self._folders:
            self._folders.add(folder)
        within(max(self._count, len(self._folders)), self._limits.decompression_file_count_limit, COUNT_LIMIT)
        return path if inside else ""


def _parts(path: str) -> list[str]:
    return [each for each in path.split("/") if each not in {"", "."}]


def _verify(got: Path, checksum: str) -> None:
    kind, _, wanted = checksum.strip().lower().rpartition(":")
    if len(wanted) not in _DIGESTS or kind not in {"", _DIGESTS[len(wanted)]}:
        raise ValueError(f'the checksum "{checksum}" is not TYPE:HEX with md5, sha1, sha256 or sha512')
    with got.open("rb") as file:
        found = hashlib.file_digest(file, _DIGESTS[len(wanted)]).hexdigest()
    if found != wanted:
        raise ValueError(f"checksums did not match: expected {wanted}, got {found}")
