"""Shares a few slots among jobs, so that one job cannot make the others wait for all of its tasks."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from weakref import WeakValueDictionary


class Turns:
    """Allows *places* concurrent turns, at most one per job, in arrival order. Belongs to one event loop."""

    def __init__(self, places: int) -> None:
        self._places = asyncio.Semaphore(places)
        self._jobs: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    @contextlib.asynccontextmanager
    async def take(self, job: str) -> AsyncIterator[None]:
        """Wait for a turn of *job*."""
        async with self._jobs.setdefault(job, asyncio.Lock()), self._places:
            yield
