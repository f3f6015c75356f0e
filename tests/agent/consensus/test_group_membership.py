"""Membership alone: configurations in, voters and followers out."""

import pytest

from agent.consensus.engine.membership import Membership
from agent.consensus.replicator import Peer
from agent.errors import RequestRefused
from tests.agent.consensus.parts import FIRST, ME, VOTERS
from tests.sim.crash_points import Commands


def without(name):
    return lambda configuration: configuration.without(configuration.find(name).peer)


def test_a_server_without_a_vote_is_only_a_follower():
    """A leader that the configuration does not name is only linked."""
    members = Membership(ME, Commands(), FIRST)

    members.configure(FIRST.with_server(Peer("id-s6", "s6", "s6", "s6"), voter=False), leader="s7")

    assert (VOTERS, [*VOTERS, "s6"], [*VOTERS, "s6", "s7"]) == (members.voters, members.followers, members.linked)


@pytest.mark.parametrize(("name", "why"), [("s1", "its own vote"), ("s2", "2 of the 4 servers")])
def test_a_change_must_leave_the_leader_its_vote_and_quorum(name, why):
    """The refusal says which."""
    with pytest.raises(RequestRefused, match=why):
        Membership(ME, Commands(), FIRST).changed(without(name), answering={"s2", "s3"})


def test_a_removed_server_is_told_from_the_commit_until_it_knows():
    """It never votes meanwhile."""
    members, followed = Membership(ME, Commands(), FIRST), []
    changed = members.changed(without("s5"), VOTERS)
    members.note_removals(changed, 7)

    for commit_index, matched in ((6, 6), (7, 6), (7, 7)):
        members.tell_removed(commit_index, {"s5": matched}, now=0.0)
        members.configure(changed, None)
        followed.append("s5" in members.followers)
        assert "s5" not in members.voters

    assert [False, True, False] == followed
