"""A job that is there is planned, scaled, reverted and looked at again: by a real server, with a node to place on."""

import asyncio

import msgspec
import pytest

from agent.errors import RequestRefused
from agent.model.job import EphemeralDisk, Resources
from agent.rpc import job_changes as changes
from agent.rpc import methods as m
from agent.state.store import Table
from tests.agent.endpoints.test_server_endpoints import call, job, node, until

pytestmark = pytest.mark.slow

WEB = {"job_id": "web"}
BEATING = []
"""Tasks that nobody waits for, kept from the collector; their loop ends them."""


async def placed(server, wanted):
    """Register *wanted* on a server with one node that stays alive, and wait until all is done for it."""
    await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
    BEATING.append(asyncio.create_task(beat(server)))
    answer = await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=wanted))
    await until(lambda: ended(server, answer.eval_id))
    assert live(server) == wanted.task_groups[0].count


async def beat(server):
    """Send the heartbeats of the node, until the test is over."""
    while True:
        await asyncio.sleep(0.2)
        await call(server, m.NODE_UPDATE_STATUS, m.NodeUpdateStatusRequest(node_id=node("1").id, status="ready"))


def counts(plan):
    return {name: count for name, count in plan.annotations["DesiredTGUpdates"]["g"].items() if count}


async def test_a_plan_shows_the_changes_and_applies_none(start_server):
    """The same job changes nothing, a larger count creates, another command replaces; the state stays as it is."""
    async with start_server() as server:
        await placed(server, job(count=2))
        index = server.replicated.state.table_index(*Table)
        group = job(count=2).task_groups[0]
        other = msgspec.structs.replace(group.tasks[0], config={"command": "/bin/false"})
        plans = [
            await call(server, changes.JOB_PLAN, changes.JobPlanRequest(job=each, diff=True))
            for each in (
                job(count=2),
                job(count=3),
                msgspec.structs.replace(job(), task_groups=[msgspec.structs.replace(group, tasks=[other])]),
                job("new"),
            )
        ]
        (same, larger, another, new), before, after = plans, index, server.replicated.state.table_index(*Table)

    assert ("None", {"Ignore": 2}) == (same.diff["Type"], counts(same))
    assert ("Edited", {"InPlaceUpdate": 2, "Place": 1}) == (larger.diff["Type"], counts(larger))
    assert {"Ignore": 1, "DestructiveUpdate": 1} == counts(another)  # one at a time
    assert ("Added", 0, {"Place": 1}) == (new.diff["Type"], new.job_modify_index, counts(new))
    assert same.job_modify_index > 0
    assert before == after


async def test_a_plan_that_finds_no_room_says_why(start_server):
    """The plan reports a failed placement as the evaluation would."""
    async with start_server() as server:
        plan = await call(server, changes.JOB_PLAN, changes.JobPlanRequest(job=job()))

    assert ["g"] == list(plan.failed_tg_allocs)
    assert ["queued-allocs"] == [found.triggered_by for found in plan.created_evals]
    assert plan.diff is None


async def test_a_job_is_scaled_and_reverted(start_server):
    """Another count is a new version, and so is the way back; both are placed."""
    async with start_server() as server:
        await placed(server, job(count=1))
        await call(server, changes.JOB_SCALE, changes.JobScaleRequest(group="g", count=3, **WEB))
        await until(lambda: live(server) == 3)
        await call(server, changes.JOB_REVERT, changes.JobRevertRequest(job_version=0, **WEB))
        await until(lambda: live(server) == 1)
        found = server.replicated.state.job("default", "web")

    assert (2, 1) == (found.version, found.task_groups[0].count)


async def test_a_job_that_migrates_data_is_refused_unless_it_is_stored(start_server, monkeypatch):
    """An earlier release has accepted it, so it can still be scaled and reverted."""
    wanted = job(count=1)
    group = msgspec.structs.replace(wanted.task_groups[0], ephemeral_disk=EphemeralDisk(migrate=True))
    wanted = msgspec.structs.replace(wanted, task_groups=[group])
    async with start_server() as server:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr("agent.model.limits.refusal_of_submission", lambda _: "")
            await placed(server, wanted)

        with pytest.raises(RequestRefused, match=r"ephemeral_disk\.migrate.*Use sticky = true"):
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=wanted))
        assert "Use sticky = true" in (await call(server, m.JOB_VALIDATE, m.JobValidateRequest(job=wanted))).problem
        await call(server, changes.JOB_SCALE, changes.JobScaleRequest(group="g", count=3, **WEB))
        await until(lambda: live(server) == 3)
        await call(server, changes.JOB_REVERT, changes.JobRevertRequest(job_version=0, **WEB))
        await until(lambda: live(server) == 1)


def live(server):
    return sum(not alloc.terminal for alloc in server.replicated.state.allocs_by_job("default", "web"))


async def test_a_requested_evaluation_completes(start_server):
    """An evaluation that was asked for ends as any other does."""
    async with start_server() as server:
        await placed(server, job())
        answer = await call(server, changes.JOB_EVALUATE, m.JobSpecificRequest(**WEB))
        found = await until(lambda: ended(server, answer.eval_id))

    assert "complete" == found.status


def ended(server, eval_id):
    found = server.replicated.state.eval(eval_id)
    return found if found is not None and found.terminal else None


async def test_a_stopped_allocation_is_replaced(start_server):
    """A stopped allocation makes room for another one of its name."""
    async with start_server() as server:
        await placed(server, job())
        (old,) = server.replicated.state.allocs_by_job("default", "web")
        answer = await call(server, changes.ALLOC_STOP, m.AllocSpecificRequest(alloc_id=old.id))
        done = await until(lambda: ended(server, answer.eval_id))
        allocs = server.replicated.state.allocs_by_job("default", "web")

    assert "alloc-stop" == done.triggered_by
    assert {old.id: "stop"} | {new.id: "run" for new in allocs if new.id != old.id} == {
        alloc.id: alloc.desired_status for alloc in allocs
    }
    assert [old.id] == [alloc.previous_allocation for alloc in allocs if alloc.id != old.id]


async def test_a_setting_without_effect_gets_a_warning(start_server):
    """Registering, validating and planning a job say what of it does nothing here, and refuse what its tasks need."""
    async with start_server() as server:
        group = msgspec.structs.replace(job().task_groups[0], services=[{"Name": "x"}])
        told = msgspec.structs.replace(job(), task_groups=[group])
        answers = [
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=told)),
            await call(server, m.JOB_VALIDATE, m.JobValidateRequest(job=told)),
            await call(server, changes.JOB_PLAN, changes.JobPlanRequest(job=told)),
        ]
        task = msgspec.structs.replace(group.tasks[0], vault={})
        refused = msgspec.structs.replace(job(), task_groups=[msgspec.structs.replace(group, tasks=[task])])
        with pytest.raises(RequestRefused, match="vault"):
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=refused))
        found = [answer.warnings for answer in answers]

    assert [True] * 3 == ["services are not registered" in text for text in found]


@pytest.mark.parametrize(
    ("options", "kept"), [({}, (1, 77)), ({"preserve_counts": True}, (2, 77)), ({"preserve_resources": True}, (1, 55))]
)
async def test_a_registration_can_preserve_counts_and_resources(start_server, options, kept):
    """The evaluation gets the priority that was asked for."""

    def sized(count, cpu):
        group = job(count=count).task_groups[0]
        tasks = [msgspec.structs.replace(group.tasks[0], resources=Resources(cpu=cpu))]
        return msgspec.structs.replace(job(), task_groups=[msgspec.structs.replace(group, tasks=tasks)])

    async with start_server() as server:
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=sized(2, 55), **options))
        answer = await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=sized(1, 77), eval_priority=9, **options))
        state = server.replicated.state

    group = state.job("default", "web").task_groups[0]
    assert (*kept, 9) == (group.count, group.tasks[0].resources.cpu, state.eval(answer.eval_id).priority)


@pytest.mark.parametrize("order", [(None, {}, {"A": "1"}), ({}, None, {"A": "1"})])
async def test_an_empty_block_makes_no_new_version(start_server, order):
    """As in Nomad. A new version would run a batch job again."""

    def with_blocks(values):
        group = job().task_groups[0]
        tasks = [msgspec.structs.replace(group.tasks[0], env=values, constraints=None if values is None else [])]
        group = msgspec.structs.replace(group, meta=values, tasks=tasks)
        return msgspec.structs.replace(job(), meta=values, task_groups=[group])

    versions = []
    async with start_server() as server:
        for values in order:
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=with_blocks(values)))
            versions.append(server.replicated.state.job("default", "web").version)

    assert [0, 0, 1] == versions
