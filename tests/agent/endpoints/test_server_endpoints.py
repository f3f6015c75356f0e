"""The endpoints for jobs, nodes, evaluations and plans, called as any client calls them."""

import asyncio
import dataclasses
import time

import msgspec
import pytest

from agent.endpoints.search import CONTEXTS
from agent.errors import NoClusterLeader, NotLeader, RequestRefused
from agent.model.autopilot import AutopilotConfig
from agent.model.base import NodeID
from agent.model.job import Job, Task, TaskGroup
from agent.model.node import DriverInfo, Node, NodeCpu, NodeDisk, NodeMemory, NodeResources
from agent.rpc import methods as m
from agent.rpc import records

pytestmark = pytest.mark.slow

SECONDS = 5.0


def node(name, status="ready"):
    return Node(
        id=NodeID(f"00000000-0000-0000-0000-{name:0>12}"),
        name=name,
        status=status,
        drivers={"raw_exec": DriverInfo(detected=True, healthy=True)},
        attributes={"kernel.name": "linux", "driver.raw_exec": "1"},
        node_resources=NodeResources(
            cpu=NodeCpu(cpu_shares=4000, total_cpu_cores=2),
            memory=NodeMemory(memory_mb=8000),
            disk=NodeDisk(disk_mb=50000),
        ),
    )


def job(id_="web", count=1, driver="raw_exec"):
    task = Task(name="t", driver=driver, config={"command": "/bin/true"})
    return Job(id=id_, task_groups=[TaskGroup(name="g", count=count, tasks=[task])])


async def until(condition, seconds=10):
    """Wait until *condition* gives something true, and return it."""
    async with asyncio.timeout(seconds):
        while not (found := condition()):  # noqa: ASYNC110 - what is waited for has no event
            await asyncio.sleep(0.02)
    return found


def call(server, method, request):
    return server.caller.call(method, request, SECONDS)


def _ended(evaluation):
    return evaluation if evaluation is not None and evaluation.terminal else None


async def test_a_job_without_room_is_blocked_and_placed_when_a_node_comes(start_server):
    """Capacity that comes wakes what waits for it."""
    async with start_server() as server:
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job()))
        await until(lambda: server.duties.blocked.stats().blocked == 1)
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        found = await until(lambda: server.replicated.state.allocs_by_job("default", "web"))

    assert 1 == len(found)


async def test_heartbeats_do_not_go_through_raft(start_server):
    """A thousand renewals leave the log where it was."""
    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        before = server.status().last_index
        beat = m.NodeUpdateStatusRequest(node_id=node("1").id, status="ready")
        for _ in range(1000):
            await call(server, m.NODE_UPDATE_STATUS, beat)
        assert before == server.status().last_index


def mark(server, name, eligibility):
    request = m.NodeUpdateEligibilityRequest(node_id=node(name).id, eligibility=eligibility)
    return call(server, m.NODE_UPDATE_ELIGIBILITY, request)


async def test_an_ineligible_node_keeps_its_work_and_gets_no_new(start_server):
    """Running allocations stay, and new ones are blocked until the node is eligible again. The client gets both changes."""
    async with start_server() as server:
        state = lambda: server.replicated.state  # noqa: E731 - said five times below
        beat = m.NodeUpdateStatusRequest(node_id=node("1").id, status="ready")
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job("old")))
        await until(lambda: state().allocs_by_job("default", "old"))
        disabled = await mark(server, "1", "ineligible")
        again = await mark(server, "1", "ineligible")
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job("new")))
        await until(lambda: server.duties.blocked.stats().blocked == 1)
        kept = [alloc.desired_status for alloc in state().allocs_by_node(node("1").id)]
        heard = [(await call(server, m.NODE_UPDATE_STATUS, beat)).scheduling_eligibility]
        enabled = await mark(server, "1", "eligible")
        heard.append((await call(server, m.NODE_UPDATE_STATUS, beat)).scheduling_eligibility)
        await until(lambda: state().allocs_by_job("default", "new"))
        after, state = state().node(node("1").id), state()

    assert ["run"] == kept
    assert ["ineligible", "eligible"] == heard
    assert [[], 0] == [disabled.eval_ids, disabled.eval_create_index]
    assert 0 < disabled.index < enabled.index == enabled.eval_create_index
    assert (0, []) == (again.index, again.eval_ids)
    assert ["old"] == [state.eval(eval_id).job_id for eval_id in enabled.eval_ids]
    assert [
        "Node registered", "Node marked as ineligible for scheduling", "Node marked as eligible for scheduling",
    ] == [event.message for event in after.events]  # fmt: skip


async def test_a_system_job_reaches_a_node_that_becomes_eligible(start_server):
    """It was registered while the node took no work, so only the change can make it look again."""
    system = msgspec.structs.replace(job("everywhere"), type="system")

    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        await mark(server, "1", "ineligible")
        answer = await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=system))
        await until(lambda: _ended(server.replicated.state.eval(answer.eval_id)))
        before = server.replicated.state.allocs_by_job("default", "everywhere")
        await mark(server, "1", "eligible")
        after = await until(lambda: server.replicated.state.allocs_by_job("default", "everywhere"))
        assert (0, 1) == (len(before), len(after))


async def test_a_client_gets_only_its_own_allocations(start_server):
    """Only a change of its own allocation answers the client's query, and not its own report of that change."""
    async with start_server() as server:
        for name in ("1", "2"):
            await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node(name)))
        await mark(server, "2", "ineligible")
        first = await call(server, m.NODE_GET_CLIENT_ALLOCS, m.NodeSpecificRequest(node_id=node("2").id))

        def ask(name, after, seconds):
            query = m.NodeSpecificRequest(
                node_id=node(name).id, min_query_index=after, max_query_time_seconds=seconds, allow_stale=True
            )
            return asyncio.create_task(server.caller.call(m.NODE_GET_CLIENT_ALLOCS, query, 20))

        waits = {name: ask(name, first.index, 0.5 if name == "2" else 10.0) for name in ("1", "2")}
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job()))
        told = await waits["1"]
        was_kept = not waits["2"].done()
        [alloc] = server.replicated.state.allocs_by_node(node("1").id)
        again = ask("1", told.index, 0.2)
        await call(server, m.NODE_UPDATE_ALLOC, m.AllocUpdateRequest(allocs=[_running(alloc)]))
        answers = await again, await waits["2"]

    assert {alloc.id} == told.allocs.keys()
    assert was_kept
    assert [{alloc.id}, set()] == [answer.allocs.keys() for answer in answers]


async def test_a_report_of_a_client_sets_the_modify_time(start_server):
    """The client sends back the time that it was given."""
    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job()))
        [placed] = await until(lambda: list(server.replicated.state.allocs()))
        await call(server, m.NODE_UPDATE_ALLOC, m.AllocUpdateRequest(allocs=[_running(placed)]))
        [reported] = server.replicated.state.allocs()

    assert placed.modify_time < reported.modify_time


def _running(alloc):
    return msgspec.structs.replace(alloc, client_status="running", job=None)


async def test_a_blocking_query_returns_when_its_table_changes(start_server):
    """The query waits for nodes, so a new job does not wake it. A newer result needs no further confirmation of leadership."""
    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        seen = await call(server, m.NODE_LIST, m.NodeListRequest())
        given = _unsure(server, [None])
        query = m.NodeListRequest(min_query_index=seen.index, max_query_time_seconds=10)
        waiting = asyncio.create_task(server.caller.call(m.NODE_LIST, query, 20))
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job(count=0)))
        await asyncio.sleep(0.2)
        was_waiting = not waiting.done()
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("2")))
        answer = await asyncio.wait_for(waiting, 2)
        confirmed, before = len(given), seen.index

    assert (True, 1) == (was_waiting, confirmed)
    assert answer.index > before
    assert ["1", "2"] == [entry.name for entry in answer.nodes]


def _unsure(server, answers):
    """Have *server* confirm reads by *answers*, in their order, and return the list of those it gave."""
    given = []

    async def confirm():
        given.append(answers[len(given)] if len(given) < len(answers) else NotLeader())
        if given[-1] is not None:
            raise given[-1]

    server.caller._context = dataclasses.replace(server.context, confirm_read=confirm)
    return given


async def test_a_read_is_answered_only_after_leadership_is_confirmed(start_server):
    """
    Where it is not, a read ends as without a leader, after another try; a stale one and a write need no confirmation.
    """
    async with start_server() as server:
        given = _unsure(server, [NotLeader(), None])
        second = await call(server, m.NODE_LIST, m.NodeListRequest())
        tries = len(given)
        with pytest.raises(NoClusterLeader):
            await server.caller.call(m.NODE_LIST, m.NodeListRequest(), 0.5)
        asked = len(given)
        await call(server, m.NODE_LIST, m.NodeListRequest(allow_stale=True))
        await call(server, m.OPERATOR_SERVER_HEALTH, m.Request(allow_stale=True))
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        assert ([], 2, 0) == (second.nodes, tries, len(given) - asked)


async def test_a_blocking_query_for_a_missing_object_waits_its_full_time(start_server):
    """The query is for a deployment that never exists. Other changes do not end its wait."""
    async with start_server() as server:
        waiting = asyncio.create_task(
            server.caller.call(m.STATUS_ABSENT, m.Request(min_query_index=1, max_query_time_seconds=0.3), 5)
        )
        began = time.monotonic()
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job()))
        answer, took = await waiting, time.monotonic() - began

    assert answer.index == 1
    assert took >= 0.25


async def test_a_blocking_query_without_news_is_confirmed_again(start_server):
    """
    A leader that was deposed meanwhile does not say that nothing changed; the next one is asked for the time that is left.
    """
    async with start_server() as server:
        seen = await call(server, m.NODE_LIST, m.NodeListRequest())
        query = m.NodeListRequest(min_query_index=seen.index, max_query_time_seconds=1.0)
        given = _unsure(server, [None, None])
        await server.caller.call(m.NODE_LIST, query, 5)
        whole = len(given)
        given = _unsure(server, [None, NotLeader(), None, None])
        began = time.monotonic()
        await server.caller.call(m.NODE_LIST, query, 5)
        again, seconds = len(given), time.monotonic() - began

    assert (2, 4) == (whole, again)
    assert 0.95 <= seconds < 1.9  # the whole time twice would be 2 s


async def test_a_nack_of_an_evaluation_is_timed(start_server):
    """A worker's refusal is measured as Nomad measures it, also one that came too late."""
    async with start_server() as server:
        with pytest.raises(RequestRefused):
            await call(server, m.EVAL_NACK, m.EvalAckRequest(eval_id="gone", token="old"))
        found = server.context.recorder.exposition().decode()

    assert "\nnomad_nomad_eval_nack_count 1\n" in found


async def test_objects_can_be_counted_listed_and_searched(start_server):
    """Versions, scale, counts, names and prefixes follow what is registered."""
    async with start_server() as server:
        pooled = msgspec.structs.replace(node("1"), node_pool="gpu")
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=pooled))
        await call(server, m.NODE_UPDATE_STATUS, m.NodeUpdateStatusRequest(node_id=pooled.id, status="ready"))
        for count in (1, 3):
            given = msgspec.structs.replace(job(count=count), node_pool="gpu")
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=given))
        question = m.JobSpecificRequest(job_id="web")

        replicated = server.replicated
        await until(lambda: sum(not each.terminal for each in replicated.state.allocs_by_job("default", "web")) == 3)
        scale = await call(server, m.JOB_SCALE_STATUS, question)
        evals = await call(server, m.EVAL_LIST, m.Request())
        of_job = await call(server, m.JOB_ALLOCATIONS, question)
        placer = of_job.allocs[0].eval_id
        asked = m.EvalSpecificRequest(eval_id=placer)
        found = {
            "scale": scale,
            "evals": {each.id for each in evals.evals},
            "count": (await call(server, m.EVAL_COUNT, m.Request())).count,
            "elsewhere": (await call(server, m.EVAL_COUNT, m.Request(namespace="other"))).count,
            "allocs": {each.id for each in of_job.allocs if each.eval_id == placer},
            "of_eval": {each.id for each in (await call(server, m.EVAL_ALLOCATIONS, asked)).allocs},
            "versions": (await call(server, m.JOB_GET_JOB_VERSIONS, question)).versions,
            "pools": [each.name for each in (await call(server, records.NODE_POOL_LIST, records.Asked())).records],
            "namespaces": [each.name for each in (await call(server, records.NAMESPACE_LIST, records.Asked())).records],
            "found": await call(server, m.SEARCH_PREFIX, m.SearchRequest(prefix="w")),
            "nodes": await call(server, m.SEARCH_PREFIX, m.SearchRequest(prefix="0000", context="nodes")),
            "other": await call(server, m.JOB_SCALE_STATUS, m.JobSpecificRequest(job_id="db")),
        }

    group = found["scale"].groups["g"]
    assert ("web", 3, 3) == (found["scale"].job.id, group.desired, group.placed)
    assert len(found["evals"]) == found["count"] >= 2
    assert 0 == found["elsewhere"]
    assert found["allocs"] == found["of_eval"] != set()
    assert [3, 1] == [version.task_groups[0].count for version in found["versions"]]
    assert (["all", "default", "gpu"], ["default"]) == (found["pools"], found["namespaces"])
    assert ["web"] == found["found"].matches["jobs"]
    assert set(CONTEXTS) == found["found"].matches.keys() == found["found"].truncations.keys()
    assert {"nodes": ["00000000-0000-0000-0000-000000000001"]} == found["nodes"].matches
    assert found["other"].job is None


async def test_a_search_returns_twenty_matches_and_reports_truncation(start_server):
    """The limit applies to each context."""
    async with start_server() as server:
        for number in range(21):
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job(f"web-{number:02}")))
        found = await call(server, m.SEARCH_PREFIX, m.SearchRequest(prefix="web"))

    assert [f"web-{number:02}" for number in range(20)] == found.matches["jobs"]
    assert (True, False) == (found.truncations["jobs"], found.truncations["nodes"])


async def test_the_settings_of_autopilot_go_through_the_log(start_server):
    """
    They are those of the leader's file until they are set, and a change on a condition that does not hold changes nothing.
    """
    async with start_server() as server:
        before = (await call(server, m.OPERATOR_AUTOPILOT_CONFIG, m.Request())).config
        answers = [
            await call(
                server,
                m.OPERATOR_AUTOPILOT_SET_CONFIG,
                m.AutopilotSetConfigRequest(config=config, check_index=before.modify_index),
            )
            for config in (AutopilotConfig(min_quorum=3), AutopilotConfig())
        ]
        (first, second), after = answers, (await call(server, m.OPERATOR_AUTOPILOT_CONFIG, m.Request())).config

    index = before.modify_index
    assert AutopilotConfig(create_index=index, modify_index=index) == before
    assert (True, False, 3) == (first.updated, second.updated, after.min_quorum)
    assert first.index == after.modify_index > index > 0


async def test_a_single_server_is_leader_and_voter(start_server):
    """It leads and votes."""
    async with start_server() as server:
        found = (await call(server, m.OPERATOR_RAFT_CONFIGURATION, m.Request())).servers

    assert [("id-alone", True, True)] == [(each.id, each.leader, each.voter) for each in found]
