"""The directories in which an agent keeps its state. It creates them, checks that it can write, and locks them.

A server's own state (its id, the Raft log, gossip's files) is in `server` below data_dir, or in server.data_dir if that
is set. Source: Nomad's `convertServerConfig`.
"""

import contextlib
import fcntl
import os
import stat
import tempfile
import uuid
from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType

from agent.errors import ConfigError
from agent.shared.mounts import remove_tree

LOCK_NAME = "agent.lock"
"""Holds the process id of the agent that uses the directory. The kernel releases the lock when the process ends, so a
killed agent leaves nothing to clean up."""

ID_NAME = "node-id"
"""The server's id, in its directory."""

MODES = MappingProxyType({".": 0o755, "alloc": 0o711, "client": 0o700, "host_volumes": 0o700})
"""The widest modes in data_dir, as measured on Nomad 1.11.3. Tasks of any user must pass through `alloc`."""

SERVER_MODES = MappingProxyType({".": 0o755, "raft": 0o700, "serf": 0o700, "serf.keyring": 0o600, ID_NAME: 0o600})
"""The widest modes in the server's directory. Nomad restricts each file in `raft`; here the directory is restricted
too."""


class DataDir:
    """An agent's directory, locked until `close`. Without a configured one it is temporary, and `close` removes it."""

    def __init__(self, configured: Path | None, server: Path | None = None, *, serves: bool = False) -> None:
        """Lock *configured*. With *serves*, also lock the server's directory: *server*, or `server` below *configured*.

        Raises ConfigError if one cannot be written or another agent uses it, or if the server's state is still in the
        default place although *server* is set.
        """
        self._locks: list[int] = []
        self._temporary = configured is None
        self.path = Path(tempfile.mkdtemp(prefix="outrider-dev-")) if configured is None else configured
        self.server: Path | None = None
        """The server's own directory; None without a server, or if it keeps nothing on disk."""
        try:
            if configured is not None:
                self._take(configured, "data_dir", MODES)
            else:
                self.path.chmod(0o711)  # a task of another user reaches its files through it
            if serves and server is not None:
                self._take_server(server)
            elif serves and configured is not None:
                self.server = configured / "server"
                self._take(self.server, "data_dir/server", SERVER_MODES)
        except ConfigError:
            self.close()
            raise

    def server_id(self) -> str:
        """Return this server's id, made at its first start and kept here; raises ConfigError on a damaged file."""
        if self.server is None:
            return str(uuid.uuid4())
        from agent.shared.files import write_atomically  # noqa: PLC0415 - only where there is a disk

        path = self.server / ID_NAME
        try:
            if not path.exists():
                write_atomically(path, str(uuid.uuid4()).encode(), durable=True)
            text = path.read_text(encoding="ascii", errors="replace").strip()
        except OSError as error:
            raise ConfigError(
                f"{path}: {error.strerror or error}; make it readable and writable for this user"
            ) from error
        try:
            return str(uuid.UUID(text))
        except ValueError as error:
            raise ConfigError(f"{path}: {text[:40]!r} is no UUID; restore the file") from error

    def close(self) -> None:
        """Release the directories; safe to call twice."""
        while self._locks:
            os.close(self._locks.pop())
        self.remove_if_temporary()

    def remove_if_temporary(self) -> None:
        """Remove a temporary directory. A configured one stays, and stays locked."""
        if self._temporary:
            with contextlib.suppress(OSError):
                remove_tree(self.path)

    def _take_server(self, folder: Path) -> None:
        """Lock server.data_dir. Refuse it if it is empty and the default place still has the server's state."""
        self._take(folder, "server.data_dir", SERVER_MODES)
        former = self.path / "server"
        if (former / ID_NAME).exists() and not (folder / ID_NAME).exists():
            raise ConfigError(
                f'server.data_dir = "{folder}": this server\'s state is in {former}: move what is there, or rename '
                "that folder to start as a new server"
            )
        self.server = folder

    def _take(self, folder: Path, key: str, modes: Mapping[str, int]) -> None:
        """Create *folder*, the value of *key*, restrict it to *modes*, and lock it."""
        try:
            folder.mkdir(parents=True, exist_ok=True)
            for name, mode in modes.items():
                _restrict(folder / name, mode)
            # Tasks do not inherit the lock: they outlive the agent and would keep the next one from starting.
            lock = os.open(folder / LOCK_NAME, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise ConfigError(
                f'{key} = "{folder}": {error.strerror or error}; make it a folder that this user can write'
            ) from error
        if any(os.path.sameopenfile(lock, own) for own in self._locks):
            os.close(lock)  # both keys name the same directory
            return
        self._locks.append(lock)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            holder = os.pread(lock, 20, 0).decode("ascii", "replace").strip()
            raise ConfigError(
                f'{key} = "{folder}": another agent uses it (process {holder or "unknown"}); stop that agent or '
                f"choose another {key}"
            ) from error
        os.ftruncate(lock, 0)
        os.pwrite(lock, f"{os.getpid()}\n".encode(), 0)


def _restrict(path: Path, mode: int) -> None:
    """Remove the permissions that *mode* lacks. A shared directory such as /tmp, or another user's, stays as it is."""
    with contextlib.suppress(FileNotFoundError):
        status = path.stat()
        if status.st_mode & 0o777 & ~mode and status.st_uid == os.geteuid() and not status.st_mode & stat.S_ISVTX:
            path.chmod(stat.S_IMODE(status.st_mode) & (mode | stat.S_ISGID))
