"""A server's leadership: starts the leader's duties when Raft elects it, and stops them when it is deposed."""

import asyncio
import logging
from collections.abc import Callable
from enum import Enum, auto

from agent.consensus.replicator import Peer, RaftState
from agent.errors import OutriderError
from agent.leader.duties import LeaderDuties

RETRY_ESTABLISH_SECONDS = 0.2
"""Pause before a leader tries a failed barrier again."""


class Phase(Enum):
    """The state of a server's leader duties."""

    FOLLOWING = auto()
    """No duty runs."""
    ESTABLISHING = auto()
    """Raft elected this server. It applies the whole log and starts the duties."""
    LEADING = auto()
    """The duties run."""
    DEPOSED = auto()
    """The duties must stop, even if the server is elected again at once: another may have led in between."""
    RESTORED = auto()
    """The duties must restart: what they remember belongs to the state before a restored snapshot."""


class Leadership:
    """Observes Raft (`consensus.replicator.Observer`). Its other methods belong to the event loop that created it."""

    def __init__(self, duties: LeaderDuties, region: str) -> None:
        self._duties, self._region = duties, region
        self._loop = asyncio.get_running_loop()
        self._logger, self._raft_logger = logging.getLogger("nomad"), logging.getLogger("nomad.raft")
        self._changed = asyncio.Event()
        self.phase = Phase.FOLLOWING
        self.term: int | None = None
        """The term in which Raft has this server as its leader. Raft's status can be a tick older."""
        self.leader_news = asyncio.Event()
        """Wakes those that wait whenever the known leader changes."""

    async def run(self) -> None:
        """Go through the phases until cancelled."""
        while True:
            self._enter(Phase.FOLLOWING)
            await self.until(lambda: self.term is not None)
            self._enter(Phase.ESTABLISHING)
            self._logger.info("cluster leadership acquired: term=%d", self.term)
            try:
                await self._duties.establish()
            except OutriderError as error:
                self._logger.warning("leadership not established: reason=%s", error)
                await self._duties.revoke()
                await asyncio.sleep(RETRY_ESTABLISH_SECONDS)
                continue
            if self.phase is Phase.ESTABLISHING:
                self._enter(Phase.LEADING)
            await self.until(lambda: self.phase is not Phase.LEADING)
            if self.phase is Phase.DEPOSED:
                self._logger.warning("cluster leadership lost")
            else:
                self._logger.info("restarting the leader's duties: a snapshot was restored")
            await self._duties.revoke()

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait until *condition*, which looks at `phase` and `term`, holds."""
        while not condition():
            await self._changed.wait()

    def on_restored(self) -> None:
        """Note that an operator's snapshot has replaced the state."""
        if self.phase in {Phase.ESTABLISHING, Phase.LEADING}:
            self._enter(Phase.RESTORED)

    def state_changed(self, old: RaftState, new: RaftState, term: int, reason: str) -> None:
        """Handle a Raft state transition; called on the Raft thread."""
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._on_state, old, new, term, reason)

    def leader_changed(self, leader: Peer | None) -> None:
        """Handle a leader change; called on the Raft thread."""
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._on_leader, leader)

    def _on_state(self, old: RaftState, new: RaftState, term: int, reason: str) -> None:
        self._raft_logger.info("entering %s state: term=%d reason=%r from=%s", new.value, term, reason, old.value)
        self.term = term if new is RaftState.LEADER else None
        self._enter(Phase.FOLLOWING if self.phase is Phase.FOLLOWING else Phase.DEPOSED)

    def _on_leader(self, leader: Peer | None) -> None:
        _wake(self.leader_news)
        if leader is None:
            self._raft_logger.warning("no leader known")
        else:
            name = leader.name or leader.raft_address
            self._raft_logger.info("leader known: leader=%s.%s addr=%s", name, self._region, leader.rpc_address)

    def _enter(self, phase: Phase) -> None:
        self.phase = phase
        _wake(self._changed)


def _wake(event: asyncio.Event) -> None:
    """Wake everything that waits now."""
    event.set()
    event.clear()
