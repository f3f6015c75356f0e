"""The leader's duties around a state that applies what they propose, on a clock that is moved."""

import asyncio
import contextlib
import itertools
import logging
import random

import msgspec
import pytest

from agent.config.schema import AgentConfig, ServerConfig
from agent.consensus.codec import COMMAND_BYTES_MAX
from agent.errors import NotLeader, OutriderError, Overloaded, UnknownOutcome
from agent.leader import duties as module
from agent.leader.duties import FOLLOW_UP_SECONDS_MIN, LeaderDuties
from agent.leader.eval_broker import DELIVERY_LIMIT, SUBSEQUENT_NACK_DELAY_SECONDS
from agent.leader.heartbeats import HeartbeatSettings
from agent.leader.surroundings import Surroundings
from agent.model.alloc import Allocation
from agent.model.autopilot import AutopilotConfig
from agent.model.base import AllocID, EvalID, JobID, NodeID
from agent.model.command import ApplyPlanResults, RegisterJob, RegisterNode, UpdateAutopilot, UpdateEvals, encode
from agent.model.evaluation import Evaluation
from agent.model.job import Job, Resources, TaskGroup
from agent.model.node import Node, NodeCpu, NodeDisk, NodeMemory, NodeResources
from agent.model.plan import Plan, PlanResult
from agent.state.fsm import apply
from agent.state.store import Changes, State
from telemetry.metrics.registry import Registry
from telemetry.shared.clock import ManualClock

SETTINGS = HeartbeatSettings(
    min_heartbeat_ttl_seconds=1.0, heartbeat_grace_seconds=1.0, failover_heartbeat_ttl_seconds=30
)


AUTOPILOT = AutopilotConfig(max_trailing_logs=99, min_quorum=3)


class Server:
    """The surroundings of the duties. Commands are applied at once, unless *broken* says otherwise."""

    def __init__(self, **settings):
        self.state = State()
        self.clock = ManualClock()
        self.broken: OutriderError | asyncio.Event | None = None
        self.proposed = []
        self.catches_up = False
        self.registry = Registry(self.clock)
        ids = itertools.count()
        self.duties = LeaderDuties(
            Surroundings(
                propose=self.propose, barrier=self.barrier, state=lambda: self.state,
                wait_for_index=self.wait_for_index, new_id=lambda: f"id-{next(ids)}",
                clock=self.clock, recorder=self.registry, logger=logging.getLogger("test.duties"),
                rng=random.Random(1), config=AgentConfig(server=ServerConfig(**settings)),
            ),
            SETTINGS,
            AUTOPILOT,
        )  # fmt: skip

    async def barrier(self):
        await asyncio.sleep(0)

    async def wait_for_index(self, index, timeout_seconds):
        """Look three times, a second apart."""
        for _ in range(3):
            if self.state.index >= index:
                return True
            self.clock.advance(1.0)
            if self.catches_up:
                self.node(f"n{self.state.index}")
        return False

    async def propose(self, command):
        self.proposed.append(command)
        if isinstance(self.broken, OutriderError):
            raise self.broken
        if self.broken is not None:
            await self.broken.wait()
        return self.write(command)

    def write(self, command):
        """Apply a command as the log would."""
        applied = apply(self.state, self.state.index + 1, command)
        self.state = applied.state
        self.duties.on_changes(applied.changes)
        return applied.result

    def node(self, name="n1"):
        self.write(RegisterNode(request_id=f"node-{name}", at=0, node=Node(id=NodeID(name), name=name, status="ready")))

    def job(self):
        job = Job(id=JobID("web"), task_groups=[TaskGroup(name="g", count=1)])
        evaluation = Evaluation(id=EvalID("e"), job_id=JobID("web"), triggered_by="job-register")
        self.write(RegisterJob(request_id="job", at=0, job=job, eval=evaluation))


async def until(condition):
    """Let the loops run until *condition* gives something true; they wake by themselves within a second."""
    async with asyncio.timeout(5):
        while not (found := condition()):  # noqa: ASYNC110 - what is waited for has no event
            await asyncio.sleep(0.005)
    return found


@contextlib.asynccontextmanager
async def leading(before=None, **settings):
    """Yield a server that leads; *before* prepares its state."""
    server = Server(**settings)
    if before is not None:
        before(server)
    await server.duties.establish()
    try:
        yield server
    finally:
        await server.duties.revoke()


def plan(index=0):
    return Plan(eval_id=EvalID("e"), eval_token="t", priority=50, snapshot_index=index)


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    monkeypatch.setattr(module, "IDLE_SECONDS", 0.01)


@pytest.mark.parametrize("there", [None, AutopilotConfig(max_trailing_logs=7)], ids=["new cluster", "set before"])
async def test_a_new_cluster_gets_the_settings_of_autopilot_from_its_first_leader(there):
    """They are written once, before this server answers as leader; whatever a later leader's file says, they stay."""

    def before(server):
        if there is not None:
            server.write(UpdateAutopilot(request_id="r", at=0, config=there))

    async with leading(before) as server:
        settings, written = server.state.autopilot, sum(isinstance(each, UpdateAutopilot) for each in server.proposed)

    assert msgspec.structs.replace(there or AUTOPILOT, create_index=1, modify_index=1) == settings
    assert (0 if there else 1) == written


def test_a_leader_that_cannot_write_its_settings_steps_down():
    """The lead was lost meanwhile: nothing is taken up, and the next leader writes its own."""
    server = Server()
    server.broken = NotLeader()

    with pytest.raises(NotLeader):
        asyncio.run(server.duties.establish())

    assert server.duties.established is False


async def test_a_new_leader_restores_evaluations_and_heartbeats_from_the_state():
    """Evaluations that wait and clients that are not down are known at once, clients with the time of a fail-over."""

    def before(server):
        server.node("n1")
        server.node("n2")
        server.job()

    async with leading(before) as server:
        assert (1, 2) == (server.duties.broker.stats().ready, len(server.duties.heartbeats))


@pytest.mark.parametrize("how", ["deposed", "restored"])
async def test_a_former_leader_drops_its_evaluations_plans_and_timers(how):
    """A lost leadership or a restore drops all evaluations, plans and deadlines at once. Waiting callers get an error."""
    async with leading(lambda server: (server.node(), server.job())) as server:
        waiting = asyncio.create_task(server.duties.submit_plan(plan()))
        await asyncio.sleep(0)
        if how == "deposed":
            await server.duties.revoke()
        else:
            server.duties.on_changes(Changes(9, restored=True))
        with pytest.raises(NotLeader):
            await asyncio.wait_for(waiting, 2)
        with pytest.raises(NotLeader):
            server.duties.renew_heartbeat(NodeID("n1"))
        found = server.duties.broker.stats().ready, len(server.duties.heartbeats), server.duties.established

    assert (0, 0, False) == found


async def test_a_client_without_heartbeats_goes_down(caplog):
    """It goes down after the failover time, with an event that gives the reason. A failed write is retried later."""
    async with leading(Server.node) as server:
        server.clock.advance(29)
        await asyncio.sleep(0.05)
        assert "ready" == server.state.node("n1").status
        server.broken = UnknownOutcome("no majority")
        server.clock.advance(2)
        await until(lambda: "node not marked down" in caplog.text)
        server.broken = None
        server.clock.advance(10)
        await until(lambda: server.state.node("n1").status == "down")
        assert "Node heartbeat missed" == server.state.node("n1").events[-1].message


async def test_a_plan_has_an_unknown_outcome_if_leadership_is_lost_during_its_write(monkeypatch):
    """A worker must not wait for ever because its leader was deposed in the middle of a write."""
    async with leading() as server:
        reached = asyncio.Event()

        async def stuck(self, plan):
            reached.set()
            await asyncio.Event().wait()

        monkeypatch.setattr(LeaderDuties, "_apply_plan", stuck)
        waiting = asyncio.create_task(server.duties.submit_plan(plan()))
        await asyncio.wait_for(reached.wait(), 2)
        await server.duties.revoke()
        with pytest.raises(UnknownOutcome):
            await asyncio.wait_for(waiting, 2)


async def test_a_plan_waits_until_the_leader_has_applied_its_index():
    """The leader first applies the index that the scheduler has seen. That wait is measured, and has a limit."""
    async with leading() as server:
        with pytest.raises(Overloaded, match="index 7 was not applied within 5 s"):
            await asyncio.wait_for(server.duties.submit_plan(plan(index=7)), 2)
        server.catches_up = True
        await asyncio.wait_for(server.duties.submit_plan(plan(index=4)), 2)

        assert 4 == server.state.index  # the first two entries are the new leader's
        assert b"nomad_nomad_plan_wait_for_index_sum 2000\n" in server.registry.exposition()


async def test_a_bug_in_planning_fails_one_plan_and_not_the_next(monkeypatch):
    """The loop restarts, and the plan's worker gets an error."""
    monkeypatch.setattr("agent.shared.tasks.PAUSE_SECONDS", 0.0)
    real, calls = module.evaluate_plan, []

    def broken_once(state, plan):
        calls.append(plan)
        return real(state, plan) if len(calls) > 1 else 1 / 0

    monkeypatch.setattr(module, "evaluate_plan", broken_once)

    async with leading() as server:
        with pytest.raises(UnknownOutcome):
            await asyncio.wait_for(server.duties.submit_plan(plan()), 2)
        found = await asyncio.wait_for(server.duties.submit_plan(plan()), 2)

    assert isinstance(found, PlanResult)


async def test_an_unfinished_evaluation_is_given_up():
    """Once that is written it has failed, one that tries again later follows it, and its job is free for others."""
    async with leading(Server.job) as server:
        broker = server.duties.broker
        server.broken = UnknownOutcome("no majority")
        for _ in range(DELIVERY_LIMIT):
            delivery = await until(lambda: broker.dequeue(["service"], server.clock.monotonic()))
            broker.nack(EvalID("e"), delivery.token, server.clock.monotonic())
            server.clock.advance(SUBSEQUENT_NACK_DELAY_SECONDS + 1)
        await until(lambda: any(isinstance(command, UpdateEvals) for command in server.proposed))
        assert 0 == server.duties.evaluations_failed
        server.broken = None
        server.clock.advance(SUBSEQUENT_NACK_DELAY_SECONDS + 1)
        await until(lambda: server.state.eval("e").status == "failed")
        await until(lambda: broker.stats().unacked == 0 and server.duties.evaluations_failed)
        broker.check_invariants()
        stats, wall, given_up = broker.stats(), server.clock.wall(), server.duties.evaluations_failed

    failed = server.state.eval("e")
    follow_up = server.state.eval(failed.next_eval)
    assert "evaluation reached delivery limit (3)" == failed.status_description
    assert ("failed-follow-up", "e", "pending") == (
        follow_up.triggered_by, follow_up.previous_eval, follow_up.status,
    )  # fmt: skip
    assert FOLLOW_UP_SECONDS_MIN - 1 <= follow_up.wait_until / 1e9 - wall <= 600
    assert (0, 1) == (stats.ready, stats.waiting)
    assert 1 == sum(each.status == "failed" for each in server.state.evals()) == given_up


async def test_a_refused_part_of_a_plan_is_counted_by_client():
    """A client that cannot take what was planned for it is named, once a plan; the one that can is not."""
    small, large = Resources(cpu=10, memory_mb=10), Resources(cpu=10**6, memory_mb=10)

    def placing(**wanted):
        placed = {
            NodeID(node_id): [
                Allocation(
                    id=AllocID(f"a-{node_id}"), name="web.g[0]", eval_id=EvalID("e"), node_id=NodeID(node_id),
                    node_name=node_id, job_id=JobID("web"), task_group="g", resources=resources,
                )
            ]
            for node_id, resources in wanted.items()
        }  # fmt: skip
        return msgspec.structs.replace(plan(), node_allocation=placed)

    def before(server):
        for name in ("n1", "n2"):
            server.write(RegisterNode(request_id=name, at=0, node=node_with_room(name)))

    async with leading(before) as server:
        for wanted in ({"n1": large, "n2": small}, {"n1": large}, {"gone": small}):
            await server.duties.submit_plan(placing(**wanted))
        lines = server.registry.exposition().decode().splitlines()
        found = {line for line in lines if line.startswith("nomad_nomad_plan_node_rejected")}

    assert {
        'nomad_nomad_plan_node_rejected{node_id="n1"} 2',
        'nomad_nomad_plan_node_rejected{node_id="gone"} 1',
    } == found


async def test_a_plan_larger_than_a_command_is_placed_in_parts():
    """The log takes half a megabyte at a time; a job of a thousand allocations stayed pending for ever."""
    placed = [
        Allocation(
            id=AllocID(f"a-{number}"), name=f"web.g[{number}]", eval_id=EvalID("e"), node_id=NodeID("n1"),
            node_name="n1" * 500, job_id=JobID("web"), task_group="g", resources=Resources(cpu=1, memory_mb=1),
        )
        for number in range(1000)
    ]  # fmt: skip

    def before(server):
        server.job()
        server.write(RegisterNode(request_id="n1", at=0, node=node_with_room("n1")))

    async with leading(before) as server:
        result = await server.duties.submit_plan(
            msgspec.structs.replace(plan(), node_allocation={NodeID("n1"): placed})
        )
        sizes = [len(encode(command)) for command in server.proposed if isinstance(command, ApplyPlanResults)]
        index, alloc_index, count = (
            server.state.index,
            result.alloc_index,
            len(list(server.state.allocs_by_job("default", "web"))),
        )

    assert 1000 == count
    assert index == alloc_index
    assert max(sizes) <= COMMAND_BYTES_MAX < sum(sizes)


def node_with_room(name):
    room = NodeResources(cpu=NodeCpu(cpu_shares=1000), memory=NodeMemory(memory_mb=1000), disk=NodeDisk(disk_mb=1000))
    return Node(id=NodeID(name), name=name, status="ready", node_resources=room)
