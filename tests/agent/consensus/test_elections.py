"""Elections alone: requests and replies in, replies and the role out."""

import pytest

from agent.consensus.codec import PreVote, PreVoteReply, RequestVote, VoteReply
from agent.consensus.engine.elections import Elections
from agent.consensus.replicator import RaftState
from tests.agent.consensus.parts import VOTERS, context_and_log


def made():
    context, log = context_and_log(1, 2)
    return Elections(context, log, lambda old, reason: None, lambda: None), log, context.clock


@pytest.mark.parametrize(
    ("term", "last_index", "last_term", "granted"),
    [(3, 3, 2, True), (4, 2, 3, True), (3, 2, 2, False), (3, 9, 1, False), (1, 3, 2, False)],
)
def test_a_vote_needs_a_current_term_and_log(term, last_index, last_term, granted):
    """The last term counts before the length. The log has the vote before the reply exists."""
    elections, log, _ = made()

    reply = elections.answer_vote(RequestVote(term, last_index, last_term, "a"))

    assert (VoteReply(max(2, term), granted), "a" if granted else None) == (reply, log.voted_for)


def test_a_term_has_one_vote():
    """The same candidate may ask again."""
    elections, _, _ = made()

    assert [True, False, True] == [elections.answer_vote(RequestVote(3, 3, 2, name)).granted for name in "aba"]


def test_a_pre_vote_is_refused_while_a_leader_is_heard():
    """It never changes the term."""
    elections, log, clock = made()
    elections.accept_leader("s2", 2)

    assert not elections.answer_pre_vote(PreVote(3, 3, 2)).granted
    clock.advance(0.5)
    assert (True, 2) == (elections.answer_pre_vote(PreVote(3, 3, 2)).granted, log.term)


def test_a_campaign_needs_two_majorities_of_distinct_voters():
    """Repeated answers and strangers do not count."""
    elections, _, _ = made()
    senders, states = ("s2", "s2", "stranger", "s3"), []

    assert PreVote(3, 3, 2) == elections.stand(VOTERS)
    requests = [elections.count_pre_vote(node, PreVoteReply(3, 2, True), VOTERS) for node in senders]
    for node in senders:
        elections.count_vote(node, VoteReply(3, True), VOTERS)
        states.append(elections.state)

    assert [None, None, None, RequestVote(3, 3, 2, "id-s1")] == requests
    assert [RaftState.CANDIDATE] * 3 + [RaftState.LEADER] == states
