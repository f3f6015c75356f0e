"""The interface of the replicated log, independent of the engine."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Protocol

import msgspec


class RaftState(Enum):
    """The three states of a server. Source: Raft paper, section 5.1."""

    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    LEADER = "leader"


@dataclass(frozen=True, slots=True)
class Peer:
    """A member of the group. The addresses are host:port."""

    server_id: str  # a UUID that never changes
    name: str
    raft_address: str
    rpc_address: str


class PeerStatus(msgspec.Struct, frozen=True, gc=False):
    """What this server knows of a peer. The last two are None unless this server leads."""

    peer: Peer
    voter: bool
    connected: bool
    last_contact_seconds: float | None
    match_index: int | None


class RaftTotals(msgspec.Struct, frozen=True, gc=False):
    """Event counts since this server started. They never decrease."""

    elections_won: int = 0
    lease_losses: int = 0


class Standing(Enum):
    """A server's voting status in the Raft configuration. Source: hashicorp/raft, `ServerSuffrage`."""

    VOTER = "voter"
    NONVOTER = "nonvoter"
    """Receives the log, but does not count towards quorum."""
    NONE = "none"
    """It is not in the configuration: removed, or not added yet."""


FIRST_INDEX = 1
"""The index of the placeholder at the start of a new log. It is not a real entry."""


class ReplicatorStatus(msgspec.Struct, frozen=True, gc=False):
    """A consistent view of the log and the group, taken in the Raft thread."""

    state: RaftState
    term: int
    leader: Peer | None
    last_index: int
    commit_index: int
    applied_index: int
    last_term: int
    snapshot_index: int  # 0 without a snapshot
    last_contact_seconds: float | None  # with the leader: 0 on the leader, None before the first contact
    peers: tuple[PeerStatus, ...]
    tick_lateness_seconds: float  # the worst of the last 15 to 30 s
    has_quorum: bool
    taken_at_seconds: float  # monotonic; it is old if the Raft thread hangs or the process was paused
    snapshot_age_seconds: float = 0.0  # without a snapshot, the time since the start
    log_bytes: int = 0  # on disk
    totals: RaftTotals = RaftTotals()
    standing: Standing = Standing.VOTER  # this server's, in the newest configuration
    configuration_index: int = 0  # 0 while the group is as it was bootstrapped
    cluster_id: str = ""  # empty until this server has applied it
    disk_trouble: str = ""  # why this server cannot write just now

    @property
    def log_entries(self) -> int:
        """The number of log entries that no snapshot covers, including the log's initial entry."""
        return max(0, self.last_index - self.snapshot_index)


class Fsm(Protocol):
    """The state machine under the log; called only from the Raft thread, in log order."""

    def apply(self, index: int, command: bytes) -> bytes:
        """Carry out one committed command and return its encoded result; never raises."""

    def dump(self) -> Callable[[], bytes]:
        """Freeze the state in O(1) and return a function, safe on any thread, that encodes it."""

    def load(self, data: bytes) -> None:
        """Replace the state by a dumped one; raises ValueError on damaged data."""


class Observer(Protocol):
    """Receives Raft events on the Raft thread. Its methods must return at once and never raise."""

    def state_changed(self, old: RaftState, new: RaftState, term: int, reason: str) -> None:
        """Report a transition; *reason* is a few words for the log."""

    def leader_changed(self, leader: Peer | None) -> None:
        """Report that this server learnt of another leader, or of none."""


class Replicator(Protocol):
    """A replicated log of commands with a state machine at its end."""

    def start(self) -> None:
        """Load what is on disk and begin; raises ConfigError when the log or snapshot is damaged."""

    def form(self, peers: Mapping[str, str] | None) -> None:
        """Run a deferred start; raises the same errors as `start`.

        *peers* maps Raft addresses to server ids. With None, this server waits to be added to an existing group.
        """

    def stop(self) -> None:
        """Stop the Raft thread and close the files; idempotent, waits at most two seconds."""

    async def propose(self, command: bytes, timeout_seconds: float) -> bytes:
        """Replicate *command* and return what `Fsm.apply` returned for it on this server.

        Raises NotLeader at once when this server does not lead, UnknownOutcome when leadership was lost or the
        timeout passed after the command entered the log, Overloaded when the queue is full. Never forwards.
        """

    async def barrier(self, timeout_seconds: float) -> None:
        """Return once every command committed before the call is applied here; raises as `propose`."""

    async def confirm_read(self, timeout_seconds: float) -> None:
        """Wait until leadership is confirmed after this call, and all earlier commits are applied.

        A read of the state is then linearizable. Raises NotLeader if this server is not the leader, loses leadership or
        cannot confirm it in time. Raises Overloaded if too many reads are waiting.
        """

    def status(self) -> ReplicatorStatus:
        """Return the newest status; cheap, from any thread, at most one tick old."""

    async def snapshot(self) -> int:
        """Write a snapshot now and return the index it covers."""

    async def transfer_leadership(self, server_id: str = "") -> bool:
        """Ask a follower that has the whole log to take over; False when there is none or this server does not lead.

        With *server_id*, only that server is considered. Asking a lagging follower would only waste an election.
        """

    async def add_server(self, peer: Peer, *, voter: bool, timeout_seconds: float) -> None:
        """Add *peer* to the group, or change its vote, and return once that is committed.

        Raises NotLeader, Overloaded while another change is under way, UnknownOutcome, and RequestRefused for a change
        that would leave too few servers that answer.
        """

    async def remove_server(self, text: str, timeout_seconds: float) -> None:
        """Remove the server with the id or address *text*; raises as `add_server`, and NotFound.

        The leader cannot be removed: it must transfer leadership first.
        """

    def collect(self) -> None:
        """Emit the gauges that are due at each collection interval."""

    def counters(self) -> Mapping[str, float]:
        """Return the engine's running totals for debugging; keys are stable within a release."""
