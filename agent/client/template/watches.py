"""Keeps answers current over a limited number of connections. Readers with the same key share one watch.

A watch gets a blocking query while a slot is free. The other watches are polled by their readers.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass, field

from agent.client.template.turns import Turns
from agent.errors import OutriderError

PAUSE_SECONDS = 1.0
"""The pause between two queries of one watch."""
POLL_GAP_SECONDS = 0.005
"""The pause between two polls of one job: at most 200 a second."""

Ask = Callable[[int], Awaitable[tuple[bytes | None, int]]]
"""Blocks until a change after the given index; 0 does not block. Returns the answer (None if unchanged) and the next
index."""
Reader = Callable[[bytes | OutriderError], None]


@dataclass(slots=True)
class Watch:
    """One watched query. `due` is the loop's time of the next poll; infinite while a query is under way."""

    key: Hashable
    ask: Ask
    due: float
    readers: set[Reader] = field(default_factory=set)


class Watches:
    """At most *blocking_max* queries wait for a change, and *polling_max* others run. Belongs to one event loop."""

    def __init__(self, blocking_max: int, polling_max: int) -> None:
        self._blocking_max = blocking_max
        self._turns = Turns(polling_max)
        self._watches: dict[Hashable, Watch] = {}
        self._blocking: dict[Hashable, asyncio.Task[None]] = {}

    def join(self, key: Hashable, ask: Ask, reader: Reader) -> Watch:
        """Subscribe *reader* to a watch.

        *key* must identify the caller, because different tokens see different data.
        """
        watch = self._watches.setdefault(key, Watch(key, ask, _now() + PAUSE_SECONDS))
        watch.readers.add(reader)
        return watch

    def leave(self, watch: Watch, reader: Reader) -> None:
        """Remove *reader*. A blocking query runs to its end: Consul counts the connection until then, even if closed."""
        watch.readers.discard(reader)
        if not watch.readers and watch.key not in self._blocking:
            del self._watches[watch.key]

    async def fetch(self, watch: Watch, job: str) -> bytes | OutriderError | None:
        """Return a fresh answer. A task must not start with a cached one, which may predate the user's change."""
        async with self._turns.take(job):
            try:
                return (await watch.ask(0))[0]
            except OutriderError as error:
                return error

    async def poll(self, watch: Watch, job: str) -> None:
        """Refresh the answer if it is due, and start a blocking query if a slot is free."""
        if watch.due > _now():
            return
        watch.due = math.inf
        try:
            async with self._turns.take(job):
                index = await _renew(watch, 0)
                await asyncio.sleep(POLL_GAP_SECONDS)
        finally:
            watch.due = _now() + PAUSE_SECONDS
        if index and watch.readers and len(self._blocking) < self._blocking_max:
            watch.due = math.inf
            self._blocking[watch.key] = asyncio.create_task(self._block(watch, index), name="client-template-source")

    async def _block(self, watch: Watch, index: int) -> None:
        try:
            while index and watch.readers:
                index = await _renew(watch, index)
                await asyncio.sleep(PAUSE_SECONDS)
        finally:
            watch.due = _now()
            del self._blocking[watch.key]
            if not watch.readers:
                del self._watches[watch.key]


async def _renew(watch: Watch, index: int) -> int:
    """Query once and notify the readers; return the next index, 0 after an error."""
    answer: bytes | OutriderError | None
    try:
        answer, index = await watch.ask(index)
    except OutriderError as error:
        answer, index = error, 0
    if answer is not None:
        for reader in list(watch.readers):
            reader(answer)
    return index


def _now() -> float:
    return asyncio.get_running_loop().time()
