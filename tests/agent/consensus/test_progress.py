"""A leader's view of its followers alone: replies in, commit and lease out."""

from agent.consensus.codec import AppendReply
from agent.consensus.engine.progress import Progress
from tests.agent.consensus.parts import VOTERS, context_and_log
from tests.sim.raft_world import SimSnapshots


def leading(linked=VOTERS):
    """Return the progress of a leader of term 2, whose own entry has index 4, and its clock."""
    context, log = context_and_log(1, 1)
    log.set_term_and_vote(2, None)
    progress = Progress(context, log, SimSnapshots(), links=None)
    progress.track(VOTERS, linked)
    progress.lead(1)
    return progress, context.clock


def stored(progress, nodes, index, sent_at):
    for node in nodes:
        progress.acknowledge(node, node, AppendReply(2, index + 1, True, False, sent_at, 1, 0))
    return progress.committable(VOTERS)


def test_only_a_majority_for_an_entry_of_this_term_commits():
    """Three of five, the leader included."""
    progress, clock = leading()
    now = clock.monotonic()

    assert 0 == stored(progress, VOTERS, 3, now)
    assert 0 == stored(progress, ["s2"], 4, now)
    assert 4 == stored(progress, ["s3"], 4, now)


def test_only_timely_answers_of_a_majority_renew_the_lease():
    """A leader that was paused reads old answers."""
    progress, clock = leading()
    long_ago = clock.monotonic()
    clock.advance(5)

    stored(progress, VOTERS, 4, long_ago)
    stored(progress, ["s2"], 4, clock.monotonic())
    assert not progress.check_lease(VOTERS)
    stored(progress, ["s3"], 4, clock.monotonic())
    assert progress.check_lease(VOTERS)


def test_a_former_leader_outside_the_group_can_be_added():
    """It was linked before this leadership, which forgot all contacts."""
    everybody = [*VOTERS, "former"]
    progress, clock = leading(everybody)

    progress.track(everybody, everybody)
    stored(progress, ["former"], 4, clock.monotonic())

    assert 4 == progress.match_index["former"]
