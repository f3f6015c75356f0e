"""The process that gets one artifact over http(s), from git or from the host: `python -m agent.client.getter`.

It reads an `Order` from the first line of stdin, and writes the reason of a failure and a newline to stdout. It exits as
soon as stdin closes, so it does not outlive the agent.
"""

import asyncio
import contextlib
import os
import resource
import signal
import stat
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import IO
from urllib.parse import unquote, unquote_plus, urlsplit

import msgspec

from agent.client.alloc_dir import AllocDir
from agent.client.task_files import TaskFiles
from agent.client.unpacking import COUNT_LIMIT, Disk, Placing, has_folders, within
from agent.config.schema import ArtifactLimits
from agent.model.blocks import Artifact
from agent.shared.redaction import without_credentials, without_words

_OPTIONS = ("checksum", "archive", "filename")
_GIT_OPTIONS = ("ref", "depth", "sshkey")
_PUBLIC_OPTIONS = (*_OPTIONS, "ref", "depth")
_REASON_MAX = 1000
_LINE_MAX = 4096
_NO_PROMPTS = {"GIT_TERMINAL_PROMPT": "0", "SSH_ASKPASS": "false", "SSH_ASKPASS_REQUIRE": "force"}
_LITTLE_MEMORY = ("-c", "pack.threads=1", "-c", "core.bigFileThreshold=16m")
_IGNORED_MAX = 50_000
"""Files of a repository that `export-ignore` may leave out of the artifact."""


class Order(msgspec.Struct, frozen=True):
    """An artifact with its references filled in, an empty directory for the download, and the task that gets it."""

    artifact: Artifact
    limits: ArtifactLimits
    scratch: str
    root: str
    task: str
    owner: tuple[int, int]
    isolated: bool


def is_git(source: str) -> bool:
    """Return whether *source* names a git repository."""
    return source.startswith(("git::", "git@", "github.com/", "gitlab.com/"))


def attempt(order: Order) -> str:
    """Get the artifact. Return why that failed, without credentials, or an empty string."""
    try:
        _get(order)
    except MemoryError:
        return f"it exceeds client.artifact.memory_limit, which is {order.limits.memory_limit}"
    except Exception as error:  # noqa: BLE001 - the parsers of archives raise many types, and a traceback may hold secrets
        reason = without_credentials(str(error) or type(error).__name__)
        # Shorten last, because half of a secret would not be recognized.
        return without_words(reason, _secrets(order.artifact))[:_REASON_MAX]
    return ""


def _secrets(artifact: Artifact) -> list[str]:
    before, _, after = artifact.getter_source.partition("://")
    pairs = [pair.partition("=") for pair in artifact.getter_source.partition("?")[2].split("&")]
    return [
        (after or before).rpartition("@")[0],
        *(value or key for key, _, value in pairs if key not in _PUBLIC_OPTIONS),
        *(value for key, value in (artifact.getter_options or {}).items() if key not in _PUBLIC_OPTIONS),
        *(artifact.getter_headers or {}).values(),
    ]


def _get(order: Order) -> None:
    artifact, limits = order.artifact, order.limits
    address, _, query = artifact.getter_source.removeprefix("git::").partition("?")
    known = _GIT_OPTIONS if is_git(artifact.getter_source) else _OPTIONS
    pairs = [pair.partition("=") for pair in query.split("&") if pair]
    given = artifact.getter_options or {}
    options = {key: unquote_plus(value) for key, _, value in pairs if key in known} | given
    files = TaskFiles(AllocDir(Path(order.root)), order.task, owner=order.owner, isolated=order.isolated)
    disk = Disk(Path(order.scratch))
    source, folder = _split_folder(address)
    if is_git(artifact.getter_source):
        _clone(source, folder, options, order, Placing(artifact, files, limits, disk), disk)
        return
    # For any other source, a double slash has no special meaning.
    address, folder = (source, folder) if has_folders(source, options) else (address, "")
    if address.startswith(("http://", "https://")):
        # The rest of the query stays as it is written: it may be signed.
        rest = "&".join("".join(pair) for pair in pairs if pair[0] not in known)
        more = {key: value for key, value in given.items() if key not in known}
        got = Path(order.scratch, "artifact")
        with got.open("wb") as file:
            asyncio.run(_download(address, rest, more, order, file, disk))
    else:
        got = _open_local(address, order)
    name = options.get("filename") or unquote(urlsplit(address).path).rpartition("/")[2] or "artifact"
    Placing(artifact, files, limits, disk, folder).place(got, name, options)


def _split_folder(address: str) -> tuple[str, str]:
    """Return the two parts of `SOURCE//FOLDER`."""
    scheme, sign, rest = address.rpartition("://")
    source, _, folder = rest.partition("//")
    return f"{scheme}{sign}{source}", folder


async def _download(address: str, query: str, more: dict[str, str], order: Order, to: IO[bytes], disk: Disk) -> None:
    import aiohttp  # noqa: PLC0415 - takes 0.3 s, which other sources save
    from yarl import URL  # noqa: PLC0415

    url = URL(f"{URL(address)}?{query}", encoded=True).extend_query(more)
    headers = {"Accept-Encoding": "identity"} | (order.artifact.getter_headers or {})
    try:
        async with (
            aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(sock_connect=30), auto_decompress=False) as session,
            session.get(url, headers=headers, ssl=not order.artifact.getter_insecure) as answer,
        ):
            if answer.status != 200:
                raise ValueError(f"bad response code: {answer.status}")
            within(answer.content_length or 0, order.limits.http_max_size, "http_max_size")
            disk.need(answer.content_length or 0)
            async for part in answer.content.iter_any():
                within(to.tell() + len(part), order.limits.http_max_size, "http_max_size")
                disk.need(len(part))
                to.write(part)
    # These errors quote the URL or the server's answer, which may repeat the credentials in any encoding.
    except aiohttp.TooManyRedirects:
        raise ValueError("the server redirects too often") from None
    except aiohttp.RedirectClientError:
        raise ValueError("the server redirects to something that is not an http(s) URL") from None
    except aiohttp.ClientResponseError:
        raise ValueError("the server's answer is not valid HTTP") from None


def _open_local(address: str, order: Order) -> Path:
    """Open a file of the host for the rest of this process. Return a name for it that no link can redirect."""
    path = _allowed(address, order)
    opened = Path(f"/proc/self/fd/{os.open(path, os.O_PATH)}")
    status = opened.stat()
    if opened.readlink() != path or not os.path.samestat(status, path.lstat()):
        raise ValueError("the file was replaced while it was opened")
    # Files in /proc have no size, and some reveal more to root than their mode suggests.
    if not stat.S_ISREG(status.st_mode) or not status.st_size:
        raise ValueError("it must be a file that is not empty")
    within(status.st_size, order.limits.http_max_size, "http_max_size")
    return opened


def _allowed(address: str, order: Order) -> Path:
    """Return the real path of a source on the host; raises ValueError unless the operator allows it."""
    if not address.removeprefix("file://").startswith("/"):
        raise ValueError("a source begins with http://, https://, git:: or file:///")
    path = Path(os.path.realpath(address.removeprefix("file://")))
    folders = [each for each in map(Path, map(os.path.realpath, order.limits.local_dirs)) if path.is_relative_to(each)]
    if not folders:
        raise ValueError("files of the host are refused unless their directory is in client.artifact.local_dirs")
    if path.is_relative_to(Path(order.root).parent.resolve()):
        raise ValueError("files of allocations are refused; share files through a volume")
    below = [each for each in path.parents if all(each != top and each.is_relative_to(top) for top in folders)]
    if not (all(each.stat().st_mode & stat.S_IXOTH for each in reversed(below)) and path.stat().st_mode & stat.S_IROTH):
        raise ValueError("every user must be allowed to read it; run chmod o+rX on it and on its directories")
    return path


def _clone(address: str, folder: str, options: dict[str, str], order: Order, placing: Placing, disk: Disk) -> None:
    """Place the files of a commit, or those in *folder*. Submodules are not fetched."""
    if options.get("sshkey") or options.get("ref", "").startswith("-"):
        raise ValueError("the option sshkey is not supported, and a ref cannot begin with a dash")
    scheme, sign, repository = address.rpartition("://")
    url = f"{scheme}{sign}{repository}" if sign or repository.startswith("git@") else f"https://{repository}"
    protocols = "http:https:ssh:git"
    if address.startswith(("file://", "/")):
        url, protocols = _local_repository(repository, order).as_uri(), "file"
    ref, clone = options.get("ref") or "HEAD", f"{order.scratch}/artifact.git"
    shallow = []
    if options.get("depth"):
        shallow = [f"--depth={int(options['depth'])}", *([f"--branch={ref}"] if ref != "HEAD" else [])]
    with _git("clone", "--quiet", "--bare", *shallow, "--", url, clone, protocols=protocols) as process:
        while not _has_ended(process):
            within(_size_of(clone), order.limits.http_max_size, "http_max_size")
            disk.need(0)
        within(_size_of(clone), order.limits.http_max_size, "http_max_size")
    _export(clone, f"{ref}:{folder}", order, placing)


def _export(clone: str, tree: str, order: Order, placing: Placing) -> None:
    # A tiny repository can have billions of files, and `git archive` loads all their names before it writes.
    with _git("-C", clone, "ls-tree", "-r", "-t", "--name-only", tree) as process:
        for count, _ in enumerate(process.stdout or ()):
            within(count - _IGNORED_MAX, order.limits.decompression_file_count_limit, COUNT_LIMIT)
    with _git("-C", clone, "archive", "--format=tar", tree) as process:
        assert process.stdout is not None
        if process.stdout.peek(1):  # type: ignore[attr-defined] # a pipe is buffered
            placing.untar(process.stdout, is_stream=True)
        process.stdout.read()


def _local_repository(address: str, order: Order) -> Path:
    """Return the git directory of a repository on the host. Refuse one that refers to objects elsewhere."""
    path = _allowed(address, order)
    path = path / ".git" if (path / ".git").exists() else path
    _allowed(f"{path}/objects", order)
    if any((path / name).exists() for name in ("objects/info/alternates", "commondir", ".git")):
        raise ValueError("the repository refers to another one; name a complete clone")
    return path


@contextlib.contextmanager
def _git(*words: str, protocols: str = "") -> Iterator[subprocess.Popen[bytes]]:
    """Run git, and wait for it at the end; raises OSError with its last messages unless it succeeds."""
    env = {"PATH": os.environ.get("PATH", os.defpath), "GIT_ALLOW_PROTOCOL": protocols, **_NO_PROMPTS}
    lines: list[bytes] = []

    def listen(stream: IO[bytes]) -> None:
        for line in stream:
            lines[:] = [*lines[-2:], line.strip() if len(line) < _LINE_MAX else b"..."]

    with subprocess.Popen(
        ["git", *_LITTLE_MEMORY, *words], stdin=DEVNULL, stdout=PIPE, stderr=PIPE, env=env
    ) as process:
        listener = threading.Thread(target=listen, args=(process.stderr,), name="git-stderr", daemon=True)
        listener.start()
        try:
            yield process
        except BaseException:
            process.kill()
            # Its children keep stderr open until the process group ends, and closing it would wait for the listener.
            process.stderr = None
            raise
        code = process.wait()
        listener.join()
    if code:
        output = b" ".join(lines).decode(errors="replace")
        raise MemoryError if "fatal: Out of memory" in output else OSError(f"git ended with exit code {code}: {output}")


def _has_ended(process: subprocess.Popen[bytes]) -> bool:
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(0.1)
    return process.returncode is not None


def _size_of(folder: str) -> int:
    size = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                size += Path(parent, name).lstat().st_size
    return size


def _exit_with_agent() -> None:
    os.read(0, 1)
    os.killpg(0, signal.SIGKILL)


def main() -> None:
    """Carry out the order on stdin. The caller starts this process in its own process group."""
    order = msgspec.json.decode(sys.stdin.buffer.readline(), type=Order)
    threading.Thread(target=_exit_with_agent, name="getter-watch", daemon=True).start()
    if most := order.limits.memory_limit:
        hard = resource.getrlimit(resource.RLIMIT_DATA)[1]
        resource.setrlimit(resource.RLIMIT_DATA, (most if hard < 0 else min(most, hard), hard))
    # If the host runs out of memory, the kernel kills a download before a task or the agent.
    with contextlib.suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000")
    os.write(1, f"{attempt(order)}\n".encode(errors="replace"))
    os.killpg(0, signal.SIGKILL)


if __name__ == "__main__":
    main()
