"""Starts and kills processes of simulated clients, for the drill and for benchmarks."""

import subprocess
import sys
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path

_PERCENTS = (0, 10, 50, 100)
"""The percentages at which the clients are split into processes, so that a tenth or a half can be killed at once."""
PROCESSES = len(_PERCENTS) - 1


def name_of(number: int) -> str:
    """Return the name of a simulated client."""
    return f"simulated-{number}"


class Fleet:
    """Runs *count* simulated clients. *servers* are RPC addresses, and *ports* has one scrape port per process."""

    def __init__(self, count: int, servers: Sequence[str], ports: Sequence[int]) -> None:
        self._count = count
        self._servers = tuple(servers)
        parts = (range(count * start // 100, count * end // 100) for start, end in pairwise(_PERCENTS))
        self._parts = {port: part for port, part in zip(ports, parts, strict=True) if part}
        self._processes: dict[int, subprocess.Popen[bytes]] = {}

    @property
    def ports(self) -> dict[str, int]:
        """The scrape port of each client, by client name."""
        return {name_of(number): port for port, part in self._parts.items() for number in part}

    @property
    def alive(self) -> set[str]:
        """The clients that were started and not killed."""
        return {name for name, port in self.ports.items() if port in self._processes}

    def start(self) -> None:
        """Start the clients that do not run."""
        for port, part in self._parts.items():
            if port not in self._processes:
                words = (str(part.start), str(len(part)), str(port), *self._servers)
                self._processes[port] = subprocess.Popen(
                    [sys.executable, "-m", "tests.drill.simulated_clients", *words],
                    cwd=Path(__file__).parents[2],
                    stdin=subprocess.PIPE,
                    process_group=0,
                )

    def kill(self, percent: int = 100) -> None:
        """Kill the first 10, 50 or 100 *percent* of the clients."""
        for port in [port for port in self._processes if self._parts[port].stop <= self._count * percent // 100]:
            with self._processes.pop(port) as process:
                process.kill()
