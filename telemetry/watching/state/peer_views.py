"""What the other processes that watch a region say, and which process decides its messages.

A process that decides keeps doing so, until another one has seen more for a few seconds. It then stops, and the other
one begins when it has read that. So the two never decide at once, unless they cannot reach each other.
"""

import math
from collections.abc import Callable
from typing import NamedTuple

import msgspec

SILENT_SECONDS = 4.0
"""A peer whose reads have failed for this long counts as gone."""
KEPT_SECONDS = 15.0
"""The same, while a read hangs."""
START_SECONDS = 12.0
"""How long a starting process waits for a peer that restarts with it, and may have newer incidents."""
OUTSEEN_SECONDS = 3.0
"""After an election in Nomad, one process always sees a moment earlier. That is no reason to hand over."""


class Abilities(NamedTuple):
    """What a process can do now, the most important first."""

    reaches_alertmanager: bool = False
    sees_jobs: bool = False
    knows_leader: bool = False
    reaches_servers: bool = False


class Coverage(NamedTuple):
    """Which jobs a process watches. Only the deciding process sends pages, so it must have the fewest gaps."""

    reads_all_namespaces: bool = True
    namespaces: int = 0
    """How many it reads, unless it reads all."""
    reads_consul: bool = True
    """Also true if no job needs Consul."""


class Standing(msgspec.Struct, frozen=True, kw_only=True):
    """What a process tells its peers about its part in the delivery."""

    decides: bool = False
    hands_over: bool = False
    """Whether it has stopped deciding, and waits for another process to begin."""
    abilities: Abilities = Abilities()
    coverage: Coverage = Coverage()
    incidents: msgspec.Raw = msgspec.Raw(b"null")
    """The incidents of a process that decides, or has just stopped or started. `compose/serve/incidents/` reads them."""


class PeerView(NamedTuple):
    """The last answer of a peer."""

    at: float
    started_at: float
    standing: Standing

    @property
    def decides(self) -> bool:
        """Whether it decides."""
        return self.standing.decides

    @property
    def rank(self) -> tuple[Abilities, Coverage]:
        """Of two processes, the one with the higher rank should decide."""
        return self.standing.abilities, self.standing.coverage


class PeerViews:
    """Each peer's reader writes its own view, and any thread may read."""

    def __init__(self, started_at: float = 0.0, *, has_peers: bool = False) -> None:
        self.own_address = ""
        """The listed address at which this process has reached itself."""
        self.decides = not has_peers
        self.own_abilities: Callable[[], Abilities] = Abilities
        self.own_coverage: Callable[[], Coverage] = Coverage
        self.own_incidents: Callable[[], bytes] = lambda: b"null"
        self.copy: Callable[[bytes, bool], None] = lambda *_: None
        """Takes the incidents of a peer, and whether that has decided them. After a start, none may have."""
        self._started_at = started_at
        self._first_read_at = math.inf
        self._has_met_peer = False
        self._outseen_at = math.inf
        self._hands_over = False
        self._views: dict[str, PeerView] = {}

    def standing(self) -> Standing:
        """Return what the peers read. The incidents are at least as new as the rest."""
        return Standing(
            decides=self.decides,
            hands_over=self._hands_over,
            abilities=self.own_abilities(),
            coverage=self.own_coverage(),
            incidents=msgspec.Raw(self.own_incidents()),
        )

    def note(self, address: str, now: float, started_at: float, standing: Standing) -> None:
        """Store the answer of the peer at *address*, and choose who decides."""
        before = self._views.get(address)
        view = PeerView(now, started_at, standing)
        has_just_stopped = before is not None and before.decides and before.started_at == started_at
        if self.decides:
            self._hands_over = self._must_stop(view, now)
            self.decides = not self._hands_over
        self._hands_over &= not view.decides
        if not self.decides:
            self.copy(bytes(standing.incidents), view.decides or has_just_stopped)
        self._views[address] = view
        self._has_met_peer = True
        self._begin_if_free(now)

    def note_failure(self, address: str, now: float) -> None:
        """Note that the peer at *address* has not answered."""
        view = self._views.get(address)
        if view is not None and abs(now - view.at) >= SILENT_SECONDS:
            del self._views[address]
        self._begin_if_free(now)

    def is_deciding(self, now: float) -> bool:
        """Return whether this process decides. It begins to even if no reader reports that its peers are gone."""
        self._begin_if_free(now)
        return self.decides

    def answering(self, now: float) -> list[PeerView]:
        """Return the views of the peers that answer."""
        return [view for view in list(self._views.values()) if abs(now - view.at) <= KEPT_SECONDS]

    def _must_stop(self, other: PeerView, now: float) -> bool:
        own = self.own_abilities(), self.own_coverage()
        if other.decides:
            return (own, -self._started_at) < (other.rank, -other.started_at)
        is_outseen = any(view.rank > own for view in (other, *self.answering(now)))
        self._outseen_at = min(self._outseen_at, now) if is_outseen else math.inf
        return now - self._outseen_at >= OUTSEEN_SECONDS

    def _begin_if_free(self, now: float) -> None:
        """A process that starts gives a peer that starts with it time to answer."""
        self._first_read_at = min(self._first_read_at, now)
        others = self.answering(now)
        if self.decides or any(view.decides for view in others):
            return
        if not self._has_met_peer and abs(now - self._first_read_at) < START_SECONDS:
            return
        # Abilities change from one read to the next, so both processes could think that they see more.
        own = self._hands_over, self._started_at
        self.decides = all(own < (view.standing.hands_over, view.started_at) for view in others)
        self._hands_over &= not self.decides
        self._outseen_at = math.inf
