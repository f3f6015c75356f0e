"""Time for tests that need a real clock on a machine that they share: waiting for a processor does not count."""

import asyncio
import contextlib
import os
import threading
import time
from pathlib import Path

_STEP_SECONDS_MAX = 0.05


class StallFreeClock:
    """A real clock for code that reads it at least every 50 ms. A longer gap between two readings counts as 50 ms."""

    wall = staticmethod(time.time)

    def __init__(self):
        self._lock = threading.Lock()
        self._now = self._read_at = time.monotonic()

    def monotonic(self):
        with self._lock:
            before, self._read_at = self._read_at, time.monotonic()
            self._now += min(self._read_at - before, _STEP_SECONDS_MAX)
            return self._now


class _StallFreeLoop(asyncio.SelectorEventLoop):
    def __init__(self, clock):
        self.time = clock.monotonic
        super().__init__()
        self._tick()

    def _tick(self):
        self.call_later(_STEP_SECONDS_MAX / 2, self._tick)


def run(coroutine, clock=None):
    """Do as `asyncio.run`, but with timers and timeouts that follow a `StallFreeClock`."""
    with asyncio.Runner(loop_factory=lambda: _StallFreeLoop(clock or StallFreeClock())) as runner:
        return runner.run(coroutine)


class Stopwatch:
    """Measures what the test and its *agents* take themselves. On an idle machine that is the elapsed time."""

    def __init__(self, *agents):
        self._pids = [os.getpid(), *(agent.process.pid for agent in agents)]
        self._waited_before = self._waited()
        self._waited_last = dict(self._waited_before)
        self._began = time.monotonic()

    def seconds(self):
        """Return the elapsed time, less the time in which a thread could run and had no processor."""
        elapsed = time.monotonic() - self._began
        self._waited_last |= self._waited()
        return elapsed - sum(last - self._waited_before.get(thread, 0.0) for thread, last in self._waited_last.items())

    def _waited(self):
        """Return each thread's seconds in the run queue. Source: Linux, Documentation/scheduler/sched-stats."""
        found = {}
        for pid in self._pids:
            with contextlib.suppress(OSError):  # the process has ended
                for thread in Path(f"/proc/{pid}/task").iterdir():
                    with contextlib.suppress(OSError):
                        found[thread.name] = int((thread / "schedstat").read_text().split()[1]) / 1e9
        return found

    def until_exit(self, agent, seconds=60):
        """Return `seconds()` at the end of *agent*, before it is reaped and its figures are gone."""
        end = time.monotonic() + seconds
        while os.waitid(os.P_PID, agent.process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None:
            assert time.monotonic() < end, f"{agent.name} did not end within {seconds} s"
            self.seconds()
            time.sleep(0.01)
        return self.seconds()
