"""Shares a few places among jobs, so that one job cannot make the others wait for all of its tasks."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from weakref import WeakValueDictionary


class Turns:
    """At most *places* turns at once, and one for each job; jobs are served in order. Belongs to one event loop."""

    def __init__(self, places: int) -> None:
        self._places = asyncio.Semaphore(places)
        self._jobs: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    @contextlib.asynccontextmanager
    async def take(self, job: str) -> AsyncIterator[None]:
        """Wait for a turn of *job*."""
        async with self._jobs.setdefault(job, asyncio.Lock()), self._places:
            yield
