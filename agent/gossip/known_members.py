"""Remembers the members that a server met, so that it finds its cluster after a restart without any configured address.

The file has a first line and one line per member, `checksum name host:port`, at most KNOWN_MAX, and is replaced in one
step. Damaged lines are skipped, because configured addresses are joined in any case. The damaged file is kept.

Source: Nomad, `server/serf/snapshot`; hashicorp/serf, snapshot.go. Serf forgets failed members. A server that was cut
off from all others and restarted would then find nobody.
"""

import logging
import os
import zlib
from collections.abc import Mapping
from pathlib import Path

from telemetry.shared.damaged_files import keep_aside

HEADER = "outrider-members 1"

KNOWN_MAX = 64
"""The most members that are kept; one that answers is enough to find the others."""

_FILE_BYTES_MAX = 64 * 1024


class KnownMembers:
    """Addresses (host:port) by name. Not thread-safe; `write` may block, so it is given what to write."""

    def __init__(self, path: Path | None, logger: logging.Logger) -> None:
        """Read *path*. Start empty if there is no path or the file is unreadable."""
        self._path = path
        self._logger = logger
        self._failed = False
        self.addresses: dict[str, str] = {} if path is None else _read(path, logger)

    def add(self, name: str, address: str) -> bool:
        """Remember *name* at *address*, forgetting the oldest if there are too many; return whether that is new."""
        if self.addresses.get(name) == address:
            return False
        self.addresses.pop(name, None)
        self.addresses[name] = address
        if len(self.addresses) > KNOWN_MAX:
            del self.addresses[next(iter(self.addresses))]
        return True

    def drop(self, name: str) -> bool:
        """Forget *name*; return whether it was known."""
        return self.addresses.pop(name, None) is not None

    def forget_self(self, name: str, address: str) -> None:
        """Forget entries with this server's name or address: joining itself would look like a success."""
        self.addresses = {known: at for known, at in self.addresses.items() if known != name and at != address}

    def write(self, addresses: Mapping[str, str]) -> None:
        """Write *addresses* to the file, durably. A failure is logged once and otherwise ignored. For any thread."""
        if self._path is None:
            return
        lines = [HEADER, *(_line(name, address) for name, address in addresses.items())]
        scratch = self._path.with_suffix(".new")
        try:
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            descriptor = os.open(scratch, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
            with os.fdopen(descriptor, "w", encoding="utf-8") as file:
                file.write("\n".join(lines) + "\n")
                file.flush()
                os.fsync(file.fileno())
            scratch.replace(self._path)
        except OSError as error:
            if not self._failed:
                self._logger.warning(
                    "cannot save the known members, so a restart will forget them: file=%s reason=%s", self._path, error
                )
            self._failed = True
        else:
            self._failed = False


def _line(name: str, address: str) -> str:
    text = f"{name} {address}"
    return f"{zlib.crc32(text.encode()):08x} {text}"


def _read(path: Path, logger: logging.Logger) -> dict[str, str]:
    try:
        with path.open("rb") as file:
            content = file.read(_FILE_BYTES_MAX).decode("utf-8", "replace")
    except FileNotFoundError:
        return {}
    except OSError as error:
        logger.warning("cannot read the saved members: file=%s reason=%s", path, error)
        _keep(path, logger)
        return {}
    header, *lines = content.split("\n")
    found: dict[str, str] = {}
    for line in lines:
        _, _, text = line.partition(" ")
        name, _, address = text.rpartition(" ")
        if header == HEADER and name and line == _line(name, address):
            found[name] = address
    damaged = sum(bool(line) for line in lines) - len(found)
    if damaged or header != HEADER:
        logger.warning("skipped damaged lines in the file of saved members: file=%s lines=%d", path, damaged)
        _keep(path, logger)
    return dict(list(found.items())[-KNOWN_MAX:])


def _keep(path: Path, logger: logging.Logger) -> None:
    try:
        if path.is_file():
            logger.info("kept the damaged file of saved members: file=%s", keep_aside(path))
    except OSError as error:
        logger.warning("cannot keep the damaged file of saved members: file=%s reason=%s", path, error)
