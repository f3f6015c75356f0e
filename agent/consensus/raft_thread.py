"""The Raft thread: steps the engine, polls the transport, and hands results to the event loops.

Raft has its own thread so that a busy event loop cannot cost the leadership.
"""

import asyncio
import math
import threading
from functools import partial

from msgspec.structs import replace

from agent.consensus.engine.engine import Engine
from agent.consensus.engine_parts import POLL_SECONDS_MAX, Finish, RecentWorst
from agent.consensus.replicator import RaftState
from agent.consensus.transport import TcpTransport
from agent.errors import OutriderError
from agent.shared.wakeups import wakeups_of
from telemetry.catalogue import raft

GATHER_SECONDS, GATHER_SECONDS_MAX = 0.001, 0.004
"""Batch concurrent writes: how long a leader waits for the next write, and how long in total."""

_SATURATION_SECONDS = 1.0
"""Source: hashicorp/raft saturation.go."""

_LATENESS_PERIOD_SECONDS = 15.0
"""The longest scrape interval that we ship, so that a late tick shows in at least one scrape."""

_Results = list[tuple[asyncio.Future[bytes], bytes | OutriderError]]


class RaftThread:
    """The Raft thread's loop. Any thread may use `status`, `stopping` and `outcome`."""

    def __init__(self, engine: Engine) -> None:
        self.engine, self._context = engine, engine.context
        self.status = engine.status(0.0)
        self.stopping = threading.Event()
        self._due = -math.inf
        self._together = 0  # how many writes waited last time
        self._finished: dict[asyncio.AbstractEventLoop, _Results] = {}
        self._lateness = RecentWorst(_LATENESS_PERIOD_SECONDS)
        self._busy_since, self._busy_seconds, self._fsm_seconds = self._context.now(), 0.0, 0.0

    def outcome(self) -> tuple[asyncio.Future[bytes], Finish]:
        """Return a future of the running loop, and the function with which the engine settles it."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[bytes] = loop.create_future()
        return future, lambda result: self._finished.setdefault(loop, []).append((future, result))

    def run(self, transport: TcpTransport) -> str:
        """Work until `stopping` is set or something fails; return the failure, if any."""
        failure, logger = "", self._context.logger
        try:
            self.engine.announce()
            while not self.stopping.is_set():
                due = min(self.turn(), transport.next_deadline())
                transport.poll(max(0.0, due - self._context.now()))
                self._gather()
        except OSError as error:
            failure = f"a write failed, probably of the log in {self.engine.log.folder}: {error}"
            logger.error("raft: %s", failure)  # noqa: TRY400 - no bug
        except Exception as error:  # after any error, continuing could violate Raft's guarantees
            failure = repr(error)
            logger.exception("raft: the Raft thread stopped")
        self.stopping.set()
        try:
            self.engine.close()
        except OSError as error:
            if not failure:
                logger.error("raft: the log could not be closed: %s", error)  # noqa: TRY400 - no bug
        transport.close()
        self.status = replace(self.status, state=RaftState.FOLLOWER, leader=None, has_quorum=False)
        self._deliver()
        return failure

    def turn(self) -> float:
        """Step the engine, hand out its results, and return when the next turn is due."""
        began = self._context.now()
        self._lateness.see(max(0.0, began - self._due) if self._due > -math.inf else 0.0, began)
        self.engine.step()
        self._context.totals["ticks"] += 1
        self.status = self.engine.status(self._lateness.value)
        self._deliver()
        now = self._context.now()
        self._busy_seconds += now - began
        if (period := now - self._busy_since) >= _SATURATION_SECONDS:
            recorder, fsm_seconds = self._context.recorder, self.engine.storage.fsm_seconds
            recorder.observe(raft.THREAD_MAIN_SATURATION, min(1.0, self._busy_seconds / period))
            recorder.observe(raft.THREAD_FSM_SATURATION, min(1.0, (fsm_seconds - self._fsm_seconds) / period))
            self._busy_since, self._busy_seconds, self._fsm_seconds = now, 0.0, fsm_seconds
        self._due = min(self.engine.next_deadline(), now + POLL_SECONDS_MAX)
        return self._due

    def _gather(self) -> None:
        """Wait for more writes to share the sync and the messages. A single writer never waits."""
        engine = self.engine
        if engine.writes.queue:
            if self._together > 1 and engine.storage.commit_index == engine.log.last_index:
                end = self._context.now() + GATHER_SECONDS_MAX
                while (left := min(end, engine.writes.queued_at + GATHER_SECONDS) - self._context.now()) > 0:
                    self.stopping.wait(left)
            self._together = len(engine.writes.queue)

    def _deliver(self) -> None:
        while self._finished:
            loop, results = self._finished.popitem()
            wakeups_of(loop).post(partial(_settle, results))


def _settle(results: _Results) -> None:
    for future, result in results:
        if future.done():
            continue
        if isinstance(result, bytes):
            future.set_result(result)
        else:
            future.set_exception(result)
