"""The leader's duties follow Raft's news."""

import asyncio

import pytest

from agent.consensus.replicator import RaftState
from agent.errors import NotLeader
from agent.server.leadership import Leadership, Phase


class Duties:
    """*meanwhile* happens during the first start."""

    def __init__(self, meanwhile):
        self.done, self._meanwhile = [], meanwhile
        self.leadership = Leadership(self, "global")

    async def establish(self):
        self.done.append(self.leadership.term)
        if len(self.done) == 1:
            self._meanwhile(self.leadership)
        await asyncio.sleep(0)

    async def revoke(self):
        self.done.append("revoked")


def elected_again(leadership):
    leadership.state_changed(RaftState.LEADER, RaftState.FOLLOWER, 2, "newer term")
    leadership.state_changed(RaftState.CANDIDATE, RaftState.LEADER, 3, "won election")


def barrier_fails(_leadership):
    raise NotLeader


@pytest.mark.parametrize(
    ("meanwhile", "done"),
    [
        (lambda _: None, [1]),
        (elected_again, [1, "revoked", 3]),
        (Leadership.on_restored, [1, "revoked", 1]),
        (barrier_fails, [1, "revoked", 1]),
    ],
)
async def test_duties_run_only_for_the_present_term_and_state(meanwhile, done):
    """News that comes while they start is not lost, and they stop when the server is deposed."""
    duties = Duties(meanwhile)
    leadership = duties.leadership
    running = asyncio.create_task(leadership.run())

    async with asyncio.timeout(10):
        leadership.state_changed(RaftState.CANDIDATE, RaftState.LEADER, 1, "won election")
        await leadership.until(lambda: leadership.phase is Phase.LEADING)
        leadership.state_changed(RaftState.LEADER, RaftState.FOLLOWER, 4, "newer term")
        await leadership.until(lambda: leadership.phase is Phase.FOLLOWING)
    running.cancel()

    assert [*done, "revoked"] == duties.done
