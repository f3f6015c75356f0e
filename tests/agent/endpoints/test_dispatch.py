"""A write whose answer was lost is repeated under one id, where that makes it count once."""

from types import SimpleNamespace

import pytest

from agent.consensus.replicator import Peer
from agent.endpoints.dispatch import Dispatch
from agent.errors import NoClusterLeader, Overloaded, RequestRefused, UnknownOutcome, Unreachable
from agent.model.base import JobID
from agent.model.job import Job, Task, TaskGroup
from agent.rpc import methods as m
from telemetry.metrics.recorder import NullRecorder
from tests.clocks import StallFreeClock, run

LOST = UnknownOutcome("the connection broke")


class Elsewhere:
    """A leader on another server that answers with *outcomes* in turn, the last one for ever."""

    def __init__(self, *outcomes):
        self.outcomes = list(outcomes)
        self.asked = []

    async def call(self, address, method, request, timeout_seconds):
        self.asked.append(request)
        outcome = self.outcomes.pop(0) if len(self.outcomes) > 1 else self.outcomes[0]
        if isinstance(outcome, Exception):
            raise outcome
        return outcome


def forward(remote, method, request, timeout_seconds=0.3):
    """Have a follower pass *request* on."""
    leader = Peer("id-2", "s2", "127.0.0.1:2", "127.0.0.1:1")
    ids = iter(f"id-{number}" for number in range(9))
    context = SimpleNamespace(
        region="global",
        recorder=NullRecorder(),
        clock=StallFreeClock(),
        leads=lambda: False,
        status=lambda: SimpleNamespace(leader=leader, disk_trouble=""),
        new_id=lambda: next(ids),
    )
    return run(Dispatch(context, {}, remote, "127.0.0.1:9").call(method, request, timeout_seconds), context.clock)


def deregister():
    return m.JobDeregisterRequest(job_id=JobID("web"))


def test_a_lost_answer_is_asked_for_again_with_the_same_id():
    """Also when the next leader has to be waited for."""
    answer = m.JobRegisterResponse(index=7)
    remote = Elsewhere(LOST, NoClusterLeader(), answer)

    assert answer == forward(remote, m.JOB_DEREGISTER, deregister())
    assert ["id-0"] * 3 == [request.request_id for request in remote.asked]


@pytest.mark.parametrize("later", [LOST, NoClusterLeader(), Unreachable("gone"), Overloaded("busy")])
def test_what_stays_unknown_is_told_as_unknown(later):
    """That no leader was found afterwards does not mean that nothing was written."""
    with pytest.raises(UnknownOutcome, match="the connection broke"):
        forward(Elsewhere(LOST, later), m.JOB_DEREGISTER, deregister())


def test_a_refusal_of_the_repeated_request_is_one():
    """Had the first been carried out, its result would have been remembered."""
    with pytest.raises(RequestRefused, match="conflict"):
        forward(Elsewhere(LOST, RequestRefused("conflict")), m.JOB_DEREGISTER, deregister())


def test_other_writes_are_not_repeated():
    """They make something new each time."""
    remote = Elsewhere(LOST)

    with pytest.raises(UnknownOutcome):
        forward(remote, m.NODE_UPDATE_DRAIN, m.NodeUpdateDrainRequest(node_id="n1"))
    assert 1 == len(remote.asked)


@pytest.mark.slow
@pytest.mark.parametrize("method", [m.JOB_REGISTER, m.JOB_DEREGISTER], ids=lambda method: method.name)
async def test_a_repeated_write_counts_once(start_server, method):
    """The second answer is the first one's, with the evaluation that it made."""
    job = Job(id="web", task_groups=[TaskGroup(name="g", tasks=[Task(name="t", driver="raw_exec")])])
    asked = (
        m.JobRegisterRequest(job=job, request_id="r1")
        if method is m.JOB_REGISTER
        else m.JobDeregisterRequest(job_id=job.id, request_id="r1")
    )

    async with start_server() as server:
        first, second = [await server.caller.call(method, asked, 5.0) for _ in range(2)]
        evaluation = server.replicated.state.eval(first.eval_id)

    assert (first.eval_id, first.eval_create_index) == (second.eval_id, second.eval_create_index)
    assert first.eval_create_index == evaluation.create_index
