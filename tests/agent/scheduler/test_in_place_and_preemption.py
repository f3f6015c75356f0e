"""Which changes keep tasks running, and which allocations a system job evicts."""

import pytest
from msgspec.structs import replace

from agent.model.command import DeregisterJob, PutRecord, UpdateEvals
from agent.model.job import Constraint, JobType, LogConfig, RestartPolicy
from agent.model.kinds import pack
from agent.model.records import SchedulerConfig
from tests.agent.scheduler.test_process import World, job

LIKES = [{"LTarget": "${node.datacenter}", "RTarget": "dc1", "Operand": "=", "Weight": 50}]
APART = [Constraint(operand="distinct_hosts")]


def changed(old, task=None, group=None, **fields):
    first = old.task_groups[0]
    tasks = [replace(each, **(task or {})) for each in first.tasks]
    return replace(old, task_groups=[replace(first, tasks=tasks, **(group or {}))], **fields)


@pytest.mark.parametrize(
    ("change", "in_place"),
    [
        ({"task": {"kill_signal": "SIGHUP"}}, 2),
        ({"task": {"log_config": LogConfig(max_files=3)}}, 2),
        ({"task": {"affinities": LIKES, "actions": [{"Name": "a"}], "env": {}}}, 2),
        ({"group": {"affinities": LIKES, "spreads": [{"Attribute": "${node.datacenter}"}]}}, 2),
        ({"affinities": LIKES, "spreads": [{"Attribute": "${node.datacenter}"}]}, 2),
        ({"group": {"constraints": APART}}, 1),
        ({"constraints": [Constraint("${node.datacenter}", "2", "distinct_property")]}, 2),
        ({"task": {"log_config": LogConfig(disabled=True)}}, 0),
        ({"task": {"restart_policy": RestartPolicy(render_templates=True)}}, 0),
        ({"task": {"env": {"A": ""}}}, 0),
    ],
)
def test_a_change_keeps_the_tasks_that_it_keeps_on_nomad(change, in_place):
    """Of two allocations on one node, a new distinct_hosts keeps one."""
    world = World(nodes=1)
    world.register(job())

    outcome = world.register(changed(job(), **change))

    assert in_place == outcome.evals[-1].plan_annotations["DesiredTGUpdates"]["app"]["InPlaceUpdate"]


def full_node(kind=JobType.SERVICE):
    """Return a node of 4,600 MHz with 600 left."""
    world = World(nodes=1)
    world.state = replace(world.state, upgraded=True)
    for name, priority, cpu in (("low", 10, 1000), ("middle", 50, 1000), ("high", 75, 2000)):
        world.register(replace(job(name, 1, kind, cpu), priority=priority))
    return world


def system(cpu):
    return replace(job("agent", 1, JobType.SYSTEM, cpu), priority=80)


@pytest.mark.parametrize(
    ("cpu", "evicted", "placed"), [(600, [], 1), (1600, ["low"], 1), (2600, ["low", "middle"], 1), (2700, [], 0)]
)
def test_a_system_job_evicts_the_least_that_it_needs(cpu, evicted, placed):
    """Low priorities go first, one within 10 of its own never, and none goes in vain. Each gets an evaluation."""
    world = full_node()

    outcome = world.register(system(cpu))

    gone = [name for name in ("low", "middle", "high") if world.allocs(name)[0].desired_status == "evict"]
    assert (evicted, placed) == (gone, len(world.live("agent")))
    assert evicted == sorted(each.job_id for each in outcome.evals if each.triggered_by == "preemption")


def test_preemption_can_be_turned_off():
    """The system job then waits."""
    world = full_node()
    world.commit(PutRecord, record=pack(SchedulerConfig(preemption_config={})))

    world.register(system(1600))

    assert ([], 1) == (world.live("agent"), len(world.live("low")))


@pytest.mark.parametrize("kind", [JobType.BATCH, JobType.SYSBATCH, JobType.SERVICE])
def test_evicted_work_runs_again_when_there_is_room(kind):
    """Its client reports it as complete, which does not mean that its work is done."""
    world = full_node(kind)
    world.register(system(1600))
    world.report(world.allocs("low")[0].id, "complete")
    world.commit(DeregisterJob, namespace="default", job_id="agent")
    world.run(world.evaluation("agent", JobType.SYSTEM))

    world.run(world.evaluation("low", kind))

    assert 1 == len(world.live("low"))


def test_an_evaluation_that_was_lost_after_an_eviction_is_made_up_for():
    """The scheduler may stop between its plan and its evaluations."""
    world = full_node()
    commit = world.commit
    world.commit = lambda kind, **fields: (
        None if kind is UpdateEvals and len(fields["evals"]) > 1 else commit(kind, **fields)
    )
    world.register(system(1600))
    world.commit = commit

    outcomes = [world.run(world.evaluation("agent", JobType.SYSTEM)) for _ in range(2)]

    assert [["low", "agent"], ["agent"]] == [[each.job_id for each in outcome.evals] for outcome in outcomes]


def test_a_host_network_can_be_named_by_the_meta_of_the_node():
    """The port gets that network's address."""
    world = World(nodes=1, meta={"net": "private"}, host_networks={"private": {"Address": "10.0.0.9"}})
    world.state = replace(world.state, upgraded=True)

    world.register(job(count=1, networks=[{"DynamicPorts": [{"Label": "p", "HostNetwork": "${meta.net}"}]}]))

    assert ["10.0.0.9"] == [port.host_ip for port in world.live()[0].ports]


@pytest.mark.parametrize(("task", "runs"), [({"kill_signal": "SIGHUP"}, 1), ({"env": {"A": "b"}}, 2)])
def test_finished_sysbatch_work_is_repeated_only_if_its_tasks_change(task, runs):
    """A change that needs no restart needs no second run."""
    world, first = World(nodes=1), job(count=1, kind=JobType.SYSBATCH)
    world.register(first)
    world.report(world.allocs()[0].id, "complete")

    world.register(changed(first, task))

    assert runs == len(world.allocs())


def test_a_sysbatch_job_runs_again_after_a_revert():
    world = World(nodes=1)
    for command in ("first", "second", "first"):
        world.register(job(count=1, kind=JobType.SYSBATCH, command=command))
        [live] = world.live()
        world.report(live.id, "complete")

    assert 3 == len(world.allocs())


@pytest.mark.parametrize(("kind", "status"), [(JobType.SYSTEM, "running"), (JobType.SYSBATCH, "complete")])
def test_a_renamed_job_for_every_client_starts_anew(kind, status):
    world, first = World(nodes=1), job(count=1, kind=kind)
    world.register(first)
    world.report(world.allocs()[0].id, status)

    world.register(replace(first, name="other"))

    assert ["other"] == [each.name.partition(".")[0] for each in world.live()]
