"""The verdict on a region's servers, from their own answers. `serve` and every command use it. Pure.

A server is known by its Raft ID. Autopilot can only lower the verdict, because it reports a dead server as healthy for
up to 66 s.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Autopilot, OwnView, RaftPeer

RUNNING = (Answer.LEADER, Answer.NO_LEADER)
GONE = (Answer.REFUSED, Answer.SILENT)


@dataclass(frozen=True, slots=True)
class Server:
    """One server's answer. Its identity is remembered, or comes from gossip, while the server does not answer."""

    name: str
    answer: Answer
    own: OwnView | None = None
    """Its current Raft state, if that was read."""
    member: str = ""
    """Its name in gossip."""
    raft_id: str = ""
    address: str = ""
    """Its RPC address."""
    is_behind: bool = False
    """Whether it lacks log entries that were committed at an earlier read."""
    is_unheard: bool = False
    """Whether it times out, and nothing shows that the leader still hears from it."""
    is_removed: bool = False
    """Whether Raft does not list it. `quorum_of` sets this."""


@dataclass(frozen=True, slots=True)
class Quorum:
    """*peers* is the Raft configuration, and is empty if unknown. *tolerated* is None without a leader."""

    servers: Mapping[str, Server] = field(default_factory=dict)
    expected: int = 1
    clients: Answer = Answer.UNCLEAR
    peers: Sequence[RaftPeer] = ()
    newest: OwnView | None = None
    """The most recent Raft state: the leader's, if it answers."""
    tolerated: int | None = None

    @property
    def answers(self) -> dict[str, Answer]:
        """The answer of each server."""
        return {name: each.answer for name, each in self.servers.items()}

    def having(self, *answers: Answer) -> set[str]:
        """Return the servers that gave one of *answers*."""
        return {name for name, each in self.servers.items() if each.answer in answers}

    @property
    def size(self) -> int:
        """The number of servers, including those that are expected but not listed."""
        return max(self.expected, len(self.servers))

    @property
    def gone(self) -> set[str]:
        """The servers that do not answer."""
        return self.having(*GONE)

    @property
    def voters(self) -> set[str]:
        """The Raft IDs of the voters; empty if unknown."""
        return {each.raft_id for each in self.peers if each.is_voter}

    @property
    def needed(self) -> int:
        """The size of a majority."""
        return (len(self.voters) or self.expected) // 2 + 1

    @property
    def missing(self) -> int:
        """How many servers must come back before a majority runs."""
        running = (each for each in self.servers.values() if each.answer not in GONE and self.may_vote(each))
        return max(0, self.needed - sum(1 for _ in running))

    def may_vote(self, server: Server) -> bool:
        """Return False if *server* is known to have no vote."""
        return not server.is_removed and (not (server.raft_id and self.peers) or server.raft_id in self.voters)

    def has_quorum_without(self, servers: Collection[str]) -> bool:
        """Return whether the other servers are a majority of the expected ones."""
        return self.size - len(servers) > self.expected // 2

    @property
    def is_leaderless(self) -> bool | None:
        """Whether the region has no leader, or None if the answers are inconclusive.

        Timeouts alone prove nothing, because the caller may be cut off.
        """
        answers = {*self.answers.values(), self.clients}
        if Answer.LEADER in answers:
            return False
        if Answer.NO_LEADER in answers or not self.has_quorum_without(self.having(Answer.REFUSED)):
            return True
        return None

    def trouble(self, server: Server, contact_seconds: float) -> str:
        """Return why *server* is not proven to be a working voter, or "" if it is.

        A follower must have heard from the leader within *contact_seconds*.
        """
        own, newest = server.own, self.newest
        if server.answer is not Answer.LEADER:
            return str(server.answer.value)
        if own is None or newest is None:
            return "does not show its Raft state"
        troubles = {
            "has no vote": own.raft_id not in self.voters,
            "follows another leader": (own.term, own.leader_address) != (newest.term, newest.leader_address),
            "has lost contact with the leader": own.last_contact_seconds > contact_seconds,
            "has not caught up": server.is_behind or set(own.peers) != set(newest.peers),
        }
        return next((text for text, is_true in troubles.items() if is_true), "")


def quorum_of(
    servers: Iterable[Server],
    *,
    expected: int = 0,
    voters: int = 0,
    peers: Sequence[RaftPeer] = (),
    clients: Answer = Answer.UNCLEAR,
    autopilot: Autopilot | None = None,
) -> Quorum:
    """Return the verdict. *voters* and *peers* are used if no server shows its Raft configuration.

    *clients* is the best answer from a few client agents, which forward the request to the servers.
    """
    given = list(servers)
    views = (each.own for each in given if each.own and each.answer in RUNNING and each.own.peers)
    newest = max(views, key=_recency, default=None)
    peers = newest.peers if newest else peers
    placed = {each.name: _placed(each, peers, autopilot) for each in given}
    quorum = Quorum(placed, max(expected or len(given), voters), clients, peers, newest)
    # Behind a load balancer, only autopilot knows the servers.
    is_reported = clients is Answer.LEADER and autopilot and quorum.having(Answer.UNCLEAR)
    if not quorum.having(Answer.LEADER) and not is_reported:
        return quorum
    return replace(quorum, tolerated=_tolerated(quorum, len(quorum.voters) or voters, autopilot))


def _recency(own: OwnView) -> tuple[bool, int, bool, int]:
    """A server that is cut off can raise its term without a leader, so views with a leader come first."""
    return bool(own.leader_address), own.term if own.leader_address else 0, own.leads, own.last_index


def _placed(server: Server, peers: Sequence[RaftPeer], pilot: Autopilot | None) -> Server:
    """Return *server* with its place in Raft."""
    if not (server.raft_id and peers):
        members = {name for name, _, _ in pilot.members} if pilot else set()
        return replace(server, is_removed=bool(members and server.member) and server.member not in members)
    peer = next((each for each in peers if each.raft_id == server.raft_id), None)
    if peer is not None and server.answer in GONE and peer.address not in {"", server.address}:
        return replace(server, answer=Answer.MOVED, address=peer.address)
    return server if server.is_removed == (peer is None) else replace(server, is_removed=peer is None)


def _tolerated(quorum: Quorum, voters: int, pilot: Autopilot | None) -> int:
    """Return how many more servers may fail."""
    needed = (voters or quorum.expected) // 2 + 1
    healthy = pilot.voters_healthy if pilot else None

    def has_failed(server: Server) -> bool:
        if server.answer in {Answer.SILENT, Answer.MOVED}:
            return server.is_unheard or healthy is None
        return server.answer in {Answer.NO_LEADER, Answer.REFUSED} or (
            server.answer is Answer.LEADER and server.is_behind
        )

    # A server that Raft has removed does not count. Its replacement does, even if it is not listed.
    failed = [each for each in quorum.servers.values() if has_failed(each) and not each.is_removed]
    limits = [quorum.size - len(failed) - needed]
    if voters:
        limits.append(voters - len(quorum.voters & {each.raft_id for each in failed}) - needed)
    if pilot is not None and healthy is not None:
        limits += [healthy - needed, pilot.failure_tolerance]
    return max(0, min(limits))
