"""What has ended is removed: after its time, or at once when an operator asks; what a scheduler still needs stays."""

import msgspec
import pytest

from agent.leader import collector as module
from agent.leader.garbage import Ages, dead_jobs, ended
from agent.model.base import EvalID, JobID
from agent.model.command import ApplyPlanResults, DeleteEvals, DeregisterJob, RegisterJob, UpdateEvals
from agent.model.evaluation import Evaluation
from agent.state import invariants
from tests.agent.leader.test_drainer import report, work
from tests.agent.leader.test_duties import leading, until

HOUR = 3600 * 10**9
NOW = Ages(ended=0, job=0)


def finished(kind="service", *, stop=True, status="complete"):
    """Return what makes a job whose only allocation has ended, with a complete evaluation of it, at time 0."""

    def before(server):
        work(server, kind)
        evaluation = Evaluation(id=EvalID("e"), job_id=JobID("web"), triggered_by="job-register", status="complete")
        server.write(UpdateEvals(request_id="evals", at=0, evals=[evaluation]))
        if stop:
            server.write(DeregisterJob(request_id="stop", at=0, namespace="default", job_id="web"))
            stopped = msgspec.structs.replace(server.state.alloc("a"), desired_status="stop")
            server.write(ApplyPlanResults(request_id="stopped", at=0, eval_id=EvalID("e"), updated=[stopped]))
        report(server, status)

    return before


def left(server):
    state = server.state
    return (len(state.jobs()), len(state.evals()), len(state.allocs()))


@pytest.mark.parametrize(
    ("kind", "stop", "status", "wanted"),
    [
        ("service", True, "complete", (0, 0, 0)),
        ("service", False, "running", (1, 1, 1)),
        ("service", False, "failed", (1, 1, 1)),
        ("batch", False, "complete", (0, 0, 0)),
        ("batch", False, "running", (1, 1, 1)),
        ("system", False, "complete", (1, 1, 1)),
    ],
)
async def test_all_that_may_go(kind, stop, status, wanted):
    """
    A job that is over goes with all that is left of it; one that may be placed again stays, with what tells how it went.
    """
    async with leading(before=finished(kind, stop=stop, status=status)) as server:
        await server.duties.collector.collect(NOW)
        invariants.check(server.state)

    assert wanted == left(server)


async def test_what_is_young_stays():
    """An hour after its end an allocation goes, and after four its job."""
    async with leading(before=finished()) as server:
        state = server.state
    written = max(alloc.modify_time for alloc in state.allocs())

    assert ([], []) == ended(state, written + HOUR - 1, Ages())
    assert (["e"], ["a"]) == ended(state, written + HOUR, Ages())
    assert [] == dead_jobs(state, written + 4 * HOUR - 1, Ages())
    assert [("default", "web")] == dead_jobs(state, written + 4 * HOUR, Ages())


async def test_a_job_that_is_run_again_meanwhile_stays():
    """Between the look and the removal an operator may have run the job anew."""
    async with leading(before=finished("batch", stop=False)) as server:
        (key,) = dead_jobs(server.state, 1, NOW)
        again = Evaluation(id=EvalID("again"), job_id=JobID("web"), triggered_by="job-register")
        server.write(RegisterJob(request_id="again", at=0, job=server.state.job(*key), eval=again))
        command = DeregisterJob(request_id="gc", at=0, namespace=key[0], job_id=key[1], purge=True, if_dead=True)
        server.write(command)

    assert server.state.job("default", "web") is not None


async def test_it_is_done_again_and_again():
    """The leader collects by itself, in commands of bounded size, once everything is old."""
    async with leading(before=finished(), job_gc_interval_seconds=0.01) as server:
        server.clock.advance(5 * 3600)
        await until(lambda: left(server) == (0, 0, 0))

    assert all(
        len(each.eval_ids + each.alloc_ids) <= module.IDS_MAX
        for each in server.proposed
        if isinstance(each, DeleteEvals)
    )
