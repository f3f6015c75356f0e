"""What a client needs after a restart: its allocations and the state of their tasks, one file each.

A record is written before the step that it announces (see `task_runner`), so a client that was killed at any moment
finds every task it started. Files are replaced whole. They are not flushed to disk, because a power failure ends the
tasks too.
"""

import logging
from pathlib import Path

import msgspec

from agent.client.task_runner import TaskLife
from agent.model.alloc import Allocation
from agent.model.base import AllocID
from agent.shared.files import write_atomically

VERSION = 1

_SUFFIX = ".msgpack"


class AllocRecord(msgspec.Struct, frozen=True):
    """An allocation as the servers sent it, and the states of its tasks by name."""

    version: int
    alloc: Allocation
    tasks: dict[str, TaskLife]


_ENCODER = msgspec.msgpack.Encoder()
_DECODER = msgspec.msgpack.Decoder(AllocRecord)


class StateStore:
    """The records in one directory, which is created if it is missing."""

    def __init__(self, state_dir: Path, logger: logging.Logger) -> None:
        self._records = state_dir / "allocs"
        self._status = state_dir / "tasks"
        self._logger = logger
        for directory in (self._records, self._status):
            directory.mkdir(parents=True, exist_ok=True, mode=0o700)

    def save(self, alloc: Allocation, tasks: dict[str, TaskLife]) -> None:
        """Save the state of *alloc*; raises OSError."""
        data = _ENCODER.encode(AllocRecord(VERSION, alloc, tasks))
        write_atomically(self._path(alloc.id), data)

    def load(self) -> list[AllocRecord]:
        """Return all records, by id. An unreadable one is logged, and kept for the operator."""
        records = []
        for path in sorted(self._records.glob(f"*{_SUFFIX}")):
            try:
                record = _DECODER.decode(path.read_bytes())
            except (OSError, msgspec.MsgspecError, UnicodeDecodeError) as error:
                self._logger.error("state of an allocation is unreadable: file=%s reason=%s", path, error)  # noqa: TRY400 - the reason says it all
                path.rename(path.with_suffix(".damaged"))
                continue
            if record.version != VERSION:
                self._logger.error(
                    "state of an allocation is ignored, because this agent cannot read version %d: file=%s",
                    record.version,
                    path,
                )
                continue
            records.append(record)
        return records

    def remove(self, alloc_id: AllocID) -> None:
        """Remove the record of an allocation."""
        self._path(alloc_id).unlink(missing_ok=True)
        for path in self._status.glob(f"{alloc_id}.*"):
            path.unlink(missing_ok=True)

    def status_file(self, alloc_id: AllocID, task: str, run: int) -> Path:
        """Return the file in which a driver may store data about the *run*-th run of *task*."""
        return self._status / f"{alloc_id}.{task}.{run}"

    def token_file(self, alloc_id: AllocID, task: str) -> Path:
        """Return the file for the Vault token of a task that must not have the token in its own directory."""
        return self._status / f"{alloc_id}.{task}.vault"

    def forget_run(self, status_file: str) -> None:
        """Remove the file of one run, after its end was recorded."""
        if status_file:
            Path(status_file).unlink(missing_ok=True)

    def _path(self, alloc_id: AllocID) -> Path:
        return self._records / f"{alloc_id}{_SUFFIX}"
