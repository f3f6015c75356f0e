"""Elections: this server's role, its leader, its timeout, and who gets its vote (`answer_vote`).

Methods return the messages to send. Term and vote are durable in the log before a method returns.

Source: Raft dissertation (Ongaro), sections 3.4, 3.6 and 9.6 (pre-vote).
"""

import math
from collections.abc import Callable, Collection

from agent.consensus.codec import PreVote, PreVoteReply, RequestVote, VoteReply
from agent.consensus.engine_parts import Context
from agent.consensus.raft_log import RaftLog
from agent.consensus.replicator import RaftState
from agent.shared.quorum import majority
from telemetry.catalogue import raft

_QUICK_ROUNDS = 2
"""The number of election rounds at normal pace, to resolve a split vote. Later ones take twice as long, as on a
Nomad without a quorum (0.63 candidacies a second)."""


class Elections:
    """*on_state* gets the old state and the reason after each change. *on_leader* is called when `leader` changed.

    Wherever *voters* are passed, they are the other servers that vote.
    """

    def __init__(
        self, context: Context, log: RaftLog, on_state: Callable[[RaftState, str], None], on_leader: Callable[[], None]
    ) -> None:
        self._context, self._log, self._on_state, self._on_leader = context, log, on_state, on_leader
        self.state = RaftState.FOLLOWER
        self.leader: str | None = None  # the leader's node; on the leader, its own id
        self.deadline = -math.inf
        self._leader_contact_at = -math.inf
        self._votes: set[str] = set()
        self._in_pre_vote = True
        self._rounds = 0

    # Voting.

    def answer_vote(self, request: RequestVote) -> VoteReply:
        """Grant or refuse this server's one vote of the term."""
        began, log = self._context.now(), self._log
        newer = request.term > log.term
        voted_for = None if newer else log.voted_for
        granted = (
            request.term >= log.term
            and voted_for in {None, request.candidate_id}
            and self._is_up_to_date(request)
            and self.may_vote()
            and (newer or self.state is not RaftState.LEADER)
        )
        vote = request.candidate_id if granted else voted_for
        if newer or vote != voted_for:
            log.set_term_and_vote(request.term, vote)
        if newer:
            self.follow(None, "newer term")
        if granted:
            self.reset_deadline()
        self._context.observe_since(raft.RPC_REQUEST_VOTE, began)
        return VoteReply(log.term, granted)

    def answer_pre_vote(self, request: PreVote) -> PreVoteReply:
        """Return whether the vote would be granted; changes nothing."""
        would = request.term > self._log.term and self._is_up_to_date(request) and self.may_vote()
        return PreVoteReply(request.term, self._log.term, would and not self.hears_leader())

    def may_vote(self) -> bool:
        """Return False while the end of the log is lost: it cannot be compared with a candidate's (`healing`)."""
        return self._log.damage is None

    def _is_up_to_date(self, request: PreVote | RequestVote) -> bool:
        return (request.last_term, request.last_index) >= (self._log.last_term, self._log.last_index)

    # Campaigning.

    def stand(self, voters: Collection[str], *, asked_by_leader: bool = False) -> PreVote | RequestVote:
        """Start a campaign, and return the request for all voters.

        A partitioned server campaigns too, and an alert counts its attempts.
        """
        context, began = self._context, self._context.now()
        if self.state is RaftState.FOLLOWER and not asked_by_leader:
            context.recorder.add(raft.TRANSITION_HEARTBEAT_TIMEOUT)
        self.set_leader(None)
        self._rounds += 1
        context.recorder.add(raft.STATE_CANDIDATE)
        self._become(RaftState.CANDIDATE, "leadership transfer" if asked_by_leader else "heartbeat timeout")
        self.reset_deadline()
        if asked_by_leader or not voters:
            return self._campaign(voters)
        self._in_pre_vote, self._votes = True, set()
        context.observe_since(raft.CANDIDATE_PRE_ELECT_SELF, began)
        return PreVote(self._log.term + 1, self._log.last_index, self._log.last_term)

    def count_pre_vote(self, node: str, reply: PreVoteReply, voters: Collection[str]) -> RequestVote | None:
        """Count an answer. With a majority, begin the election and return the request for all voters."""
        if not reply.granted:
            self.see_term(reply.voter_term)
        elif self._in_pre_vote and reply.term == self._log.term + 1 and self._makes_majority(node, voters):
            return self._campaign(voters)
        return None

    def count_vote(self, node: str, reply: VoteReply, voters: Collection[str]) -> None:
        """Count an answer. With a majority, this server leads."""
        self.see_term(reply.term)
        counts = reply.granted and not self._in_pre_vote and reply.term == self._log.term
        if counts and self._makes_majority(node, voters):
            self._win()

    def _makes_majority(self, node: str, voters: Collection[str]) -> bool:
        if self.state is not RaftState.CANDIDATE or node not in voters:
            return False
        self._votes.add(node)
        return len(self._votes) + 1 >= majority(len(voters) + 1)

    def _campaign(self, voters: Collection[str]) -> RequestVote:
        context, log, began = self._context, self._log, self._context.now()
        self._in_pre_vote, self._votes = False, set()
        context.totals["elections"] += 1
        log.set_term_and_vote(log.term + 1, context.me.server_id)
        self.reset_deadline()
        context.observe_since(raft.CANDIDATE_ELECT_SELF, began)
        if not voters:
            self._win()
        return RequestVote(log.term, log.last_index, log.last_term, context.me.server_id)

    def _win(self) -> None:
        self._rounds = 0
        self._context.totals["elections_won"] += 1
        self._become(RaftState.LEADER, "won election")
        self.set_leader(self._context.me.server_id)

    # Following.

    def see_term(self, term: int) -> bool:
        """Become a follower in *term* if it is newer, and return whether it was."""
        if term <= self._log.term:
            return False
        self._log.set_term_and_vote(term, None)
        self.follow(None, "newer term")
        return True

    def accept_leader(self, node: str, term: int) -> bool:
        """Follow *node*, which sent an append in *term*; return False if it cannot be the leader."""
        if term < self._log.term or (term == self._log.term and self.state is RaftState.LEADER):
            return False
        if term > self._log.term:
            self._log.set_term_and_vote(term, None)
        self._rounds = 0
        self.hear(node)
        return True

    def hear(self, leader: str) -> None:
        """Follow *leader* for another timeout."""
        self._leader_contact_at = self._context.now()
        self.reset_deadline()
        self.follow(leader, "found leader")

    def hears_leader(self) -> bool:
        """Return whether this server leads, or had recent contact with a leader."""
        # Stay below the minimum election timeout: a server that campaigns after exactly that time received the same
        # last heartbeat.
        recent = 0.8 * self._context.timing.election_min_seconds
        return self.state is RaftState.LEADER or self._context.now() - self._leader_contact_at < recent

    def hurry(self, node: str) -> None:
        """Campaign soon if *node* is the leader. If that leader is alive, the other servers refuse the pre-vote."""
        if self.state is RaftState.FOLLOWER and self.leader == node:
            context = self._context
            self.deadline = min(self.deadline, context.now() + context.rng.uniform(*context.timing.hurry_seconds))
            self._leader_contact_at = -math.inf

    def follow(self, leader: str | None, reason: str) -> None:
        """Be a follower of *leader*, or of nobody."""
        if self.state is RaftState.LEADER:
            self.reset_deadline()
        self._become(RaftState.FOLLOWER, reason)
        self.set_leader(leader)

    def set_leader(self, node: str | None) -> None:
        if node != self.leader:
            self.leader = node
            self._on_leader()

    def reset_deadline(self) -> None:
        """Draw a new election timeout."""
        timing = self._context.timing
        timeout = self._context.rng.uniform(timing.election_min_seconds, timing.election_max_seconds)
        self.deadline = self._context.now() + timeout * (1 if self._rounds <= _QUICK_ROUNDS else 2)

    def _become(self, state: RaftState, reason: str) -> None:
        old, self.state = self.state, state
        if old is not state:
            self._on_state(old, reason)
