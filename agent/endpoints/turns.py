"""Runs long computations, such as dry runs, one at a time off the event loop, and only while the caller waits."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from agent.errors import Overloaded

WAITING_BYTES_MAX = 32 * 1024 * 1024
"""The maximum total input size of queued calls. Decoded, it takes up to ten times as much memory."""


class Turns:
    """One thread and its queue. `run` belongs to the event loop."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._pool = ThreadPoolExecutor(max_workers=1, thread_name_prefix=name)
        self._waiting_bytes = 0

    async def run[T](self, size_bytes: int, work: Callable[[Callable[[], bool]], T]) -> T:
        """Return the result of *work*, whose input has *size_bytes*; raises Overloaded if too much is waiting.

        *work* gets a function that says whether its caller still waits. If the caller leaves early, it never starts.
        """
        if self._waiting_bytes + size_bytes > WAITING_BYTES_MAX:
            raise Overloaded(f"{self._waiting_bytes} bytes of jobs are waiting for a {self._name}; try again later")
        left = threading.Event()
        self._waiting_bytes += size_bytes
        try:
            return await asyncio.get_running_loop().run_in_executor(self._pool, work, lambda: not left.is_set())
        finally:
            left.set()
            self._waiting_bytes -= size_bytes
