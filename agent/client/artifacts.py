"""Fetches each artifact in a separate process, `getter`, so that no download or archive can delay or exhaust the agent.

Source: Nomad, job specification, artifact.
"""

import asyncio
import contextlib
import os
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path
from weakref import WeakValueDictionary

import msgspec

from agent.client import getter
from agent.client.task_files import TaskFiles
from agent.config.schema import ArtifactLimits
from agent.model.blocks import Artifact
from agent.shared.mounts import remove_tree
from agent.shared.redaction import public_url

DOWNLOADS_PER_CPU = 8
"""At nice 10, these together get no more of a CPU than the agent does."""

DOWNLOADS_MAX = 32
"""At once on one client. Each process needs about 40 MB."""

_SCRATCH = ".artifact-"
_PACKAGES = Path(__file__).parents[2]
_SHOWN_MAX = 500


class ArtifactError(Exception):
    """An artifact could not be fetched; another attempt may succeed."""


class Downloads:
    """Limits the downloads that run at once. One job gets a quarter of the slots."""

    def __init__(self, cpus: int = 0) -> None:
        slots = min(DOWNLOADS_MAX, DOWNLOADS_PER_CPU * (cpus or len(os.sched_getaffinity(0))))
        self._all, self._per_job = asyncio.Semaphore(slots), slots // 4
        self._by_job: WeakValueDictionary[tuple[str, str], asyncio.Semaphore] = WeakValueDictionary()

    @contextlib.asynccontextmanager
    async def slot(self, namespace: str, job_id: str) -> AsyncIterator[None]:
        """Wait until the job may start another download."""
        async with self._by_job.setdefault((namespace, job_id), asyncio.Semaphore(self._per_job)), self._all:
            yield


async def fetch(artifact: Artifact, files: TaskFiles, limits: ArtifactLimits) -> None:
    """Put *artifact* into the task's directory; raises ArtifactError, whose message has no credentials."""
    filled = msgspec.structs.replace(
        artifact,
        getter_source=files.fill(artifact.getter_source),
        relative_dest=files.fill(artifact.relative_dest),
        getter_options={key: files.fill(value) for key, value in (artifact.getter_options or {}).items()},
        getter_headers={key: files.fill(value) for key, value in (artifact.getter_headers or {}).items()},
    )
    setting, seconds = ("http_read_timeout", limits.http_read_timeout_seconds)
    if getter.is_git(filled.getter_source):
        setting, seconds = ("git_timeout", limits.git_timeout_seconds)
    root = files.directory.root
    try:
        # Beside the allocation, where neither a task nor the file API can read the credentials in a clone.
        scratch = await asyncio.to_thread(tempfile.mkdtemp, prefix=_SCRATCH, dir=root.parent)
        try:
            order = getter.Order(filled, limits, scratch, str(root), files.task, files.owner, files.isolated)
            reason = await _run(order, seconds)
        finally:
            await asyncio.to_thread(remove_tree, Path(scratch))
    except TimeoutError:
        reason = f"it took longer than client.artifact.{setting}, which is {seconds:g} s"
    except OSError as error:
        reason = str(error)
    if reason:
        raise ArtifactError(f'failed to download artifact "{public_url(filled.getter_source)[:_SHOWN_MAX]}": {reason}')


def remove_unfinished(alloc_dir: Path) -> None:
    """Remove the partial downloads of an agent that was killed; blocks, and raises OSError."""
    for path in alloc_dir.glob(f"{_SCRATCH}*"):
        remove_tree(path)


async def _run(order: getter.Order, seconds: float) -> str:
    """Return why the getter failed, or an empty string; raises TimeoutError and OSError."""
    ours, theirs = socket.socketpair()
    with ours:
        process = await asyncio.to_thread(_start, theirs)
        loop, answer = asyncio.get_running_loop(), b""
        ours.setblocking(False)
        try:
            async with asyncio.timeout(seconds or None):
                await loop.sock_sendall(ours, msgspec.json.encode(order) + b"\n")
                while part := await loop.sock_recv(ours, 4096):
                    answer += part
        finally:
            # The group includes git and its children.
            os.killpg(process.pid, signal.SIGKILL)
            code = await asyncio.to_thread(process.wait)
    return answer[:-1].decode(errors="replace") if answer else f"its process ended with exit code {code}"


def _start(channel: socket.socket) -> subprocess.Popen[bytes]:
    # It stays in the agent's session, because some kernels apply `nice` only within one.
    with channel:
        return subprocess.Popen(
            ["nice", "-n", "10", sys.executable, "-m", getter.__name__], cwd=_PACKAGES,
            stdin=channel.fileno(), stdout=channel.fileno(), stderr=subprocess.DEVNULL,
            process_group=0,
        )  # fmt: skip
