"""What a server refuses, in Nomad's words and with its status; nothing of it is written."""

import msgspec
import pytest

from agent.errors import RequestRefused
from agent.model.job import Job
from agent.model.node import DrainSpec
from agent.model.plan import Plan
from agent.rpc import job_changes as changes
from agent.rpc import methods as m
from tests.agent.endpoints.test_server_endpoints import call, job, node, until

pytestmark = pytest.mark.slow

WEB = {"job_id": "web"}
NODE = node("1")
LOST = Plan(eval_id="gone", eval_token="old", priority=50, snapshot_index=1)
PERIODIC = msgspec.structs.replace(job(), periodic={"Spec": 5}, type="batch")
BOUNDED = msgspec.structs.replace(job(count=0).task_groups[0], scaling={"Min": 0, "Max": 5})


def eligibility(node_id, word):
    return m.NODE_UPDATE_ELIGIBILITY, m.NodeUpdateEligibilityRequest(node_id=node_id, eligibility=word)


def registered(**fields):
    return m.NODE_REGISTER, m.NodeRegisterRequest(node=msgspec.structs.replace(NODE, **fields))


REFUSED = [
    (*eligibility(NODE.id, "maybe"), 500, 'invalid scheduling eligibility "maybe"'),
    (*eligibility(NODE.id, ""), 500, 'invalid scheduling eligibility ""'),
    (*eligibility(NODE.id, "eligible"), 500, "node not found"),
    # Both become labels of series.
    (*registered(status="bogus"), 400, "invalid status for node: 'bogus'"),
    (*registered(scheduling_eligibility="bogus"), 500, 'invalid scheduling eligibility "bogus"'),
    (m.NODE_UPDATE_STATUS, m.NodeUpdateStatusRequest(node_id="x", status="ready"), 404, "node not found"),
    (m.NODE_UPDATE_DRAIN, m.NodeUpdateDrainRequest(node_id="x", spec=DrainSpec()), 404, "node not found"),
    (m.NODE_UPDATE_DRAIN, m.NodeUpdateDrainRequest(node_id=""), 500, "missing node ID for drain update"),
    (m.NODE_LIST, m.Request(region="mars"), 500, "No path to region"),
    (m.JOB_REGISTER, m.JobRegisterRequest(job=Job(id="bad")), 500, "1 error occurred:\n\t* Missing job task groups\n\n"),
    (m.JOB_REGISTER, m.JobRegisterRequest(job=PERIODIC), 400, 'job "web": periodic is malformed'),
    (m.JOB_SUMMARY, m.JobSpecificRequest(job_id="bad"), 404, "job not found"),
    (m.PLAN_SUBMIT, m.PlanSubmitRequest(plan=LOST), 500, "comes with an outdated token"),
    (m.SEARCH_PREFIX, m.SearchRequest(context="moons"), 400, "'moons' cannot be searched; name one of all, allocs"),
    (changes.JOB_REVERT, changes.JobRevertRequest(job_version=0, **WEB), 500, "can't revert to current version"),
    (
        changes.JOB_REVERT, changes.JobRevertRequest(job_version=7, **WEB), 404,
        'job "web" in namespace "default" at version 7 not found',
    ),
    (
        changes.JOB_REVERT, changes.JobRevertRequest(job_version=7, enforce_prior_version=3, **WEB), 500,
        "Current job has version 0; enforcing version 3",
    ),
    (changes.JOB_REVERT, changes.JobRevertRequest(job_version=0, job_id="nope"), 404, 'job "nope" not found'),
    (
        changes.JOB_SCALE, changes.JobScaleRequest(group="x", count=1, **WEB), 400,
        'task group "x" specified for scaling does not exist in job',
    ),
    (changes.JOB_SCALE, changes.JobScaleRequest(group="g", count=-1, **WEB), 400, "scaling action count can't be neg"),
    (
        changes.JOB_SCALE, changes.JobScaleRequest(group="g", count=9, **WEB), 400,
        "group count was greater than scaling policy maximum: 9 > 5",
    ),
    (changes.JOB_EVALUATE, m.JobSpecificRequest(job_id="nope"), 404, 'job "nope" not found'),
    (changes.ALLOC_STOP, m.AllocSpecificRequest(alloc_id="nope"), 404, "alloc not found"),
    (m.OPERATOR_RAFT_REMOVE_PEER, m.RaftPeerRequest(id="id-alone"), 500, "this is the only server of the group"),
    (
        m.OPERATOR_RAFT_REMOVE_PEER, m.RaftPeerRequest(id="x"), 500,
        'id "x" was not found in the Raft configuration',
    ),
    (
        m.OPERATOR_RAFT_REMOVE_PEER, m.RaftPeerRequest(address="1.2.3.4:4647"), 500,
        'address "1.2.3.4:4647" was not found in the Raft configuration',
    ),
    (m.OPERATOR_RAFT_REMOVE_PEER, m.RaftPeerRequest(), 400, "either by its id or by its address"),
]  # fmt: skip


async def test_what_cannot_be_is_refused(start_server):
    """What is not there, what is not known, and what the job's own blocks forbid; the log stays as it is."""
    async with start_server() as server:
        given = msgspec.structs.replace(job(), task_groups=[BOUNDED])
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=given))
        await until(lambda: all(each.terminal for each in server.replicated.state.evals()))
        others = []
        for method, request, status, text in REFUSED:
            before = server.replicated.state.index
            with pytest.raises(RequestRefused) as refused:
                await call(server, method, request)
            if (status, before) != (refused.value.status, server.replicated.state.index) or text not in str(
                refused.value
            ):
                others.append((method.name, refused.value.status, str(refused.value)))
    assert [] == others
