"""Lets a thread call functions on an event loop, with one wake-up for all calls that are waiting.

Each wake-up writes to a socket, and the interpreter may then switch to the loop's thread in the middle of a step. The
Raft thread has both the changes and the results of a group of commands to report.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from weakref import WeakKeyDictionary, ref


class Wakeups:
    """A queue of calls that one event loop runs in order."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = ref(loop)  # a dictionary with weak keys must be able to drop a closed loop
        self._calls: deque[Callable[[], None]] = deque()
        self._pending = False

    def post(self, call: Callable[[], None]) -> None:
        """Have the loop run *call* soon, unless it is closed; thread-safe."""
        self._calls.append(call)
        loop = self._loop()
        if not self._pending and loop is not None and not loop.is_closed():
            self._pending = True
            loop.call_soon_threadsafe(self._run)

    def _run(self) -> None:
        self._pending = False
        while self._calls:
            call = self._calls.popleft()
            try:
                call()
            except Exception as error:  # noqa: BLE001 - as the loop does with what it calls itself
                asyncio.get_running_loop().call_exception_handler(
                    {"message": f"Exception in callback {call!r}", "exception": error}
                )


_of_loops: WeakKeyDictionary[asyncio.AbstractEventLoop, Wakeups] = WeakKeyDictionary()


def wakeups_of(loop: asyncio.AbstractEventLoop) -> Wakeups:
    """Return the queue of *loop*, shared by all threads. The first call must come from the loop's own thread."""
    wakeups = _of_loops.get(loop)
    if wakeups is None:
        wakeups = _of_loops[loop] = Wakeups(loop)
    return wakeups
