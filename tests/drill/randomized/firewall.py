"""A network namespace for one drill, and firewall rules that cut connections in it.

All processes share 127.0.0.1. Callers that can be cut run with a separate group ID, which marks their connections. The
drill's own connections have no mark, so cuts do not affect its observations.
"""

import os
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from enum import IntEnum
from itertools import count
from pathlib import Path

from compose.lab.local.cluster import LocalError

_NAMESPACE = Path("/proc/thread-self/ns/net")


class Caller(IntEnum):
    """The value is the group ID of the processes, and the mark of their connections."""

    PROMETHEUS = 60_001
    SERVE = 60_002
    CLIENT = 60_003

    @property
    def launcher(self) -> tuple[str, ...]:
        """The command prefix that runs a process with this group ID."""
        return "setpriv", f"--regid={self.value}", "--keep-groups"


class Firewall:
    """The nft rules of the namespace in which it is created. Use `own_network` to get one."""

    def __init__(self) -> None:
        self._namespace = _NAMESPACE.readlink()
        self._numbers = count()
        self._run("ip", "link", "set", "lo", "up")
        marks = (f"ct direction original meta skgid {each.value} ct mark set {each.value}" for each in Caller)
        self._add("callers", "output", marks)

    @contextmanager
    def cut(
        self, callers: Iterable[Caller], ports: Iterable[int], *, only_answers: bool = False, percent: int = 100
    ) -> Iterator[None]:
        """Drop *percent* of the packets between *callers* and *ports*. Raises LocalError."""
        table, marks, numbers = f"cut{next(self._numbers)}", _set(callers), _set(ports)
        chance = f"numgen random mod 100 < {percent}" if percent < 100 else ""
        ways = ["reply tcp sport"] if only_answers else ["reply tcp sport", "original tcp dport"]
        # A drop at the output hook would give the sender an error, which a broken network does not.
        self._add(table, "input", (f"ct mark {marks} ct direction {way} {numbers} {chance} drop" for way in ways))
        try:
            yield
        finally:
            self._run("nft", f"delete table inet {table}")

    def _add(self, table: str, hook: str, rules: Iterable[str]) -> None:
        head = f"add table inet {table}; add chain inet {table} drill {{ type filter hook {hook} priority 0; }}"
        self._run("nft", "; ".join([head, *(f"add rule inet {table} drill {rule}" for rule in rules)]))

    def _run(self, *command: str) -> None:
        if _NAMESPACE.readlink() != self._namespace:
            raise LocalError(f"{command[0]} was not run: this thread is outside the drill's network namespace")
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            raise LocalError(f"{command[0]} failed in the drill's network namespace: {done.stderr.strip()}")


def _set(numbers: Iterable[int]) -> str:
    return f"{{ {', '.join(str(int(number)) for number in numbers)} }}"


@contextmanager
def own_network() -> Iterator[Firewall | None]:
    """Move this thread, and all that it starts, into a new network namespace. Yield None if that is not possible."""
    if not _NAMESPACE.exists() or not all(map(shutil.which, ("nft", "ip", "setpriv"))):
        yield None
        return
    with _NAMESPACE.open("rb") as before:
        try:
            os.unshare(os.CLONE_NEWNET)
        except OSError:
            yield None
            return
        try:
            yield Firewall()
        finally:
            os.setns(before, os.CLONE_NEWNET)
