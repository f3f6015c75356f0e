"""The quorum of a region's servers, from their own answers. `serve` and every command use it. Pure.

A server is known by its Raft ID. Autopilot can only lower the failure tolerance, because it reports a dead server
as healthy for up to 66 s.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Autopilot, OwnView, RaftPeer
from telemetry.nomad.probe_failures import ProbeFailure

RUNNING = (Answer.LEADER, Answer.NO_LEADER)
UNREACHED = (Answer.SILENT, Answer.PROXY_ERROR)
"""The server may be down, or only the caller may be cut off from it."""
GONE = (Answer.REFUSED, *UNREACHED)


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
    """Whether it times out, and nothing shows that the leader still has contact with it."""
    is_removed: bool = False
    """Whether Raft does not list it. `quorum_of` sets this."""
    peer_addresses: tuple[str, ...] = ()
    """The servers that it lists. It shows them even if it rejects the token."""
    raft_address: str = ""
    """Empty on Nomad, whose Raft uses the RPC port."""
    failure: ProbeFailure | None = None
    """How the last request to it failed."""
    is_blocked: bool = False
    """Whether it answers on an open connection, but accepts no new one."""

    @property
    def has_tls_error(self) -> bool:
        """Whether it runs, but the TLS handshake with it fails."""
        is_running = self.answer in {Answer.DENIED, Answer.NO_LEADER}
        return is_running and self.failure is not None and self.failure.is_about_tls

    @property
    def condition(self) -> str:
        """What follows its name in a sentence. It is more exact than *answer*, which decides the alerts."""
        if self.failure and (self.has_tls_error or self.answer is Answer.SILENT):
            return str(self.failure.value)
        condition = "is running" if self.answer is Answer.LEADER else str(self.answer.value)
        return f"{condition}, and accepts no new connections" if self.is_blocked else condition

    def lists(self, other: Server) -> bool:
        """Return whether its own Raft configuration is known to have *other*."""
        if self.own and other.raft_id:
            return any(peer.raft_id == other.raft_id for peer in self.own.peers)
        return other.address in self.peer_addresses or other.raft_address in self.peer_addresses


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
    voter_count: int = 0
    """The number of voters, which can be known without *peers*; 0 if unknown."""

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
    def blocked(self) -> set[str]:
        """The running servers that accept no new connections."""
        return {name for name, server in self.servers.items() if server.is_blocked}

    @property
    def is_blocked(self) -> bool:
        """Whether some servers run, but none accepts new connections."""
        return bool(self.blocked) and self.blocked | self.gone == set(self.servers)

    @property
    def voters(self) -> set[str]:
        """The Raft IDs of the voters; empty if unknown."""
        return {each.raft_id for each in self.peers if each.is_voter}

    @property
    def needed(self) -> int:
        """The size of a majority."""
        return majority(self.voter_count or self.expected)

    @property
    def missing(self) -> int:
        """How many servers must come back before a majority runs."""
        return max(0, self.needed - self._votes_without(self.gone))

    @property
    def is_lost(self) -> bool:
        """Whether no leader can be elected until a server that does not answer comes back."""
        return bool(self.gone) and not self.has_quorum_without(self.gone)

    @property
    def has_survivor(self) -> bool:
        """Whether a server of Raft's configuration runs. `outrider recovery-plan` needs one."""
        return any(server.answer in RUNNING and not server.is_removed for server in self.servers.values())

    @property
    def only_server(self) -> Server | None:
        """The server of a region that has just one."""
        return next(iter(self.servers.values()), None) if self.size == 1 else None

    def may_vote(self, server: Server) -> bool:
        """Return False if *server* is known to have no vote."""
        if server.is_removed or not self.peers:
            return not server.is_removed
        if server.raft_id:
            return server.raft_id in self.voters
        # A server that has never answered has no known ID. It can only be a voter that no other server is.
        return not self.voters <= {other.raft_id for other in self.servers.values()}

    def has_quorum_without(self, servers: Collection[str]) -> bool:
        """Return whether the other servers can elect a leader. Only this method decides that."""
        return self._votes_without(servers) >= self.needed

    def _votes_without(self, absent: Collection[str]) -> int:
        """Return the most votes that a candidate can get. A voter that is not among `servers` may be running."""
        lacking = {*absent, *self._outsiders(absent)}
        if not self.voters:
            voters = self.voter_count or self.expected
            return min(voters, max(voters, len(self.servers)) - len(lacking))
        present = {server.raft_id for name, server in self.servers.items() if name not in lacking}
        identified = {server.raft_id for server in self.servers.values()}
        # A server that has lost its data has a new ID. The voter that had its address is gone.
        reused = {server.address for server in self.servers.values() if server.is_removed and server.address}
        replaced = {peer.raft_id for peer in self.peers if peer.address in reused}
        unidentified = self.voters - identified - replaced
        # Behind load balancers, several addresses can have shown one ID. That identifies only one of them.
        lacking_ids = {self.servers[name].raft_id for name in lacking} - present - {""}
        lacking_without_id = len(lacking) - len(lacking_ids)
        return len(self.voters & present) + max(0, len(unidentified) - lacking_without_id)

    def _outsiders(self, absent: Collection[str]) -> set[str]:
        """Return the running servers that cannot vote for the best candidate. Voter and candidate must list each other."""
        leaderless = [self.servers[name] for name in sorted(self.having(Answer.NO_LEADER)) if name not in absent]
        candidates = [server for server in leaderless if self.may_vote(server) and server.lists(server)]

        def outsiders_of(candidate: Server) -> set[str]:
            return {voter.name for voter in candidates if not (voter.lists(candidate) and candidate.lists(voter))}

        return min(map(outsiders_of, candidates), key=len, default=set())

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

    @property
    def is_unreachable(self) -> bool:
        """Whether no server answers, and nothing shows whether the region has a leader."""
        return bool(self.servers) and self.gone == set(self.servers) and self.is_leaderless is None

    def problem(self, server: Server, contact_seconds: float) -> str:
        """Return why *server* is not proven to be a working voter, or "" if it is.

        A follower must have heard from the leader within *contact_seconds*.
        """
        own, newest = server.own, self.newest
        if server.answer is not Answer.LEADER:
            return server.condition
        if own is None or newest is None:
            return "does not show its Raft state"
        problems = {
            "has no vote": own.raft_id not in self.voters,
            "follows another leader": (own.term, own.leader_address) != (newest.term, newest.leader_address),
            "has lost contact with the leader": own.last_contact_seconds > contact_seconds,
            "has not caught up": server.is_behind or set(own.peers) != set(newest.peers),
        }
        return next((text for text, is_true in problems.items() if is_true), "")


def majority(voters: int) -> int:
    """Return how many of *voters* elect a leader."""
    return voters // 2 + 1


def quorum_of(
    servers: Iterable[Server],
    *,
    expected: int = 0,
    voters: int = 0,
    peers: Sequence[RaftPeer] = (),
    clients: Answer = Answer.UNCLEAR,
    autopilot: Autopilot | None = None,
) -> Quorum:
    """Return the quorum. *voters* and *peers* are used if no server shows its Raft configuration.

    *clients* is the best answer from a few client agents, which forward the request to the servers.
    """
    given = list(servers)
    views = (each.own for each in given if each.own and each.answer in RUNNING and each.own.peers)
    newest = max(views, key=_recency, default=None)
    peers = newest.peers if newest else peers
    placed = {each.name: _placed(each, peers, autopilot) for each in given}
    voter_count = sum(peer.is_voter for peer in peers) or voters
    quorum = Quorum(placed, max(expected or len(given), voters, 1), clients, peers, newest, voter_count=voter_count)
    # Behind a load balancer, only autopilot knows the servers.
    is_reported = clients is Answer.LEADER and autopilot and quorum.having(Answer.UNCLEAR)
    if not quorum.having(Answer.LEADER) and not is_reported:
        return quorum
    return replace(quorum, tolerated=_tolerated(quorum, autopilot))


def _recency(own: OwnView) -> tuple[bool, int, bool, int]:
    """A server that is cut off can raise its term without a leader, so views with a leader come first."""
    return bool(own.leader_address), own.term if own.leader_address else 0, own.leads, own.last_index


def _placed(server: Server, peers: Sequence[RaftPeer], pilot: Autopilot | None) -> Server:
    """Return *server* with its place in Raft."""
    if not (server.raft_id and peers):
        members = {name for name, _, _ in pilot.members} if pilot else set()
        is_removed = bool(members and server.member) and server.member not in members
        return server if server.is_removed == is_removed else replace(server, is_removed=is_removed)
    peer = next((each for each in peers if each.raft_id == server.raft_id), None)
    if peer is not None and server.answer in GONE and peer.address not in {"", server.address}:
        return replace(server, answer=Answer.MOVED, address=peer.address)
    return server if server.is_removed == (peer is None) else replace(server, is_removed=peer is None)


def _tolerated(quorum: Quorum, pilot: Autopilot | None) -> int:
    """Return how many more servers may fail."""
    voters = quorum.voter_count
    needed = quorum.needed
    healthy = pilot.voters_healthy if pilot else None

    def has_failed(server: Server) -> bool:
        if server.answer in {*UNREACHED, Answer.MOVED}:
            return server.is_unheard or healthy is None
        return server.answer in {Answer.NO_LEADER, Answer.REFUSED} or (
            server.answer is Answer.LEADER and server.is_behind
        )

    # A server that Raft has removed does not count. Its replacement does, even if it is not listed.
    failed = [each for each in quorum.servers.values() if has_failed(each) and not each.is_removed]
    thresholds = [quorum.size - len(failed) - needed]
    if voters:
        thresholds.append(voters - len(quorum.voters & {each.raft_id for each in failed}) - needed)
    if pilot is not None and healthy is not None:
        thresholds += [healthy - needed, pilot.failure_tolerance]
    return max(0, min(thresholds))
