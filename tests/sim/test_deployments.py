"""The leader's work for jobs under faults, on simulated agents: deployments, periodic jobs, locks."""

import pytest

from agent.http.jobs import posted_job
from agent.model.job import SECOND_NS
from agent.model.node import NodeCpu, NodeDisk, NodeMemory, NodeResources
from agent.model.records import Lock, RootKey, Variable
from agent.rpc import methods as m
from agent.rpc import records as r
from agent.rpc.service import count_call
from agent.state import invariants
from telemetry.catalogue import fsm, rpc
from telemetry.metrics.registry import Registry
from telemetry.shared.clock import ManualClock
from telemetry.shared.scraped import read_exposition
from tests.sim.cluster_world import ClusterWorld

pytestmark = pytest.mark.slow

COUNT, HEALTHY_SECONDS = 3, 2
NODE = {
    "attributes": {"outrider.version": "1", "driver.mock_driver": "1"},
    "node_resources": NodeResources(NodeCpu(4_000), NodeMemory(8_000), NodeDisk(50_000)),
}


class World(ClusterWorld):
    node_fields = NODE

    @property
    def state(self):
        return max(
            (each.agent.replicated.state for each in self.servers.values() if not each.gone),
            key=lambda state: state.index,
        )

    @property
    def deployment(self):
        return self.state.deployment_of(self.state.job("default", "web"))

    def call(self, method, request):
        self.until(self.leads)
        outcome = self.ask(self.leads(), lambda call: call(method, request, 10))
        self.until(lambda: outcome)
        return outcome[0]

    def register(self, version, config=None, job=None, count=COUNT, **update):
        task = {"Name": "t", "Driver": "mock_driver", "Env": {"V": str(version)}, "Config": config or {}}
        times = {"MinHealthyTime": HEALTHY_SECONDS * SECOND_NS, "HealthyDeadline": 20 * SECOND_NS}
        group = {"Name": "g", "Count": count, "Tasks": [task], "Update": times | update}
        answer = self.call(
            m.JOB_REGISTER,
            m.JobRegisterRequest(job=posted_job({"Job": {"ID": "web", "TaskGroups": [group], **(job or {})}})),
        )
        assert answer.index

    def proven(self):
        """Return the versions of the tasks that have run for long enough, as their clients see it. A dead client's tasks run on."""
        runners = [each for client in self.clients.values() for each in client.agent._allocs.runners.values()]
        started = [(each.alloc, each.states["t"].events[-1]) for each in runners if each.states["t"].state == "running"]
        old_enough = (self.clock.wall() - HEALTHY_SECONDS + 0.01) * SECOND_NS
        return [
            int(alloc.job.task_groups[0].tasks[0].env["V"])
            for alloc, last in started
            if last.type == "Started" and last.time <= old_enough
        ]

    def until(self, reached, *, least=0, seconds=120):
        end = self.now + seconds
        while not reached():
            assert self.now < end
            assert not least or len(self.proven()) >= least
            self.run(0.1)

    def until_status(self, status, least=0):
        self.until(lambda: self.deployment and self.deployment.status == status, least=least)


@pytest.fixture
def world():
    made = World(1, clients=3)
    made.until(lambda: made.leads() and len(made.state.nodes()) == 3)
    yield made
    made.check_no_bug()
    invariants.check(made.state)
    made.close()


PHASES = {
    "registered": lambda group: True,
    "canary placed": lambda group: group and group.placed_allocs,
    "canary healthy": lambda group: group and group.healthy_allocs,
    "promoted": lambda group: group and group.placed_allocs > 1,
    "last placed": lambda group: group and group.placed_allocs == COUNT,
}


@pytest.mark.parametrize("fault", ["kill leader", "pause leader", "kill client"])
@pytest.mark.parametrize("phase", PHASES)
def test_a_deployment_keeps_enough_healthy_allocations(world, phase, fault):
    """Whatever fails in whichever phase, at most `max_parallel` are missing, and the new version ends up everywhere."""
    world.register(0)
    world.until_status("successful")
    world.register(1, Canary=1, AutoPromote=True)
    world.until(lambda: PHASES[phase](world.deployment and world.deployment.task_groups["g"]), least=COUNT - 1)
    leader, newest = world.leads().name, max(world.state.allocs(), key=lambda alloc: alloc.create_index)
    if fault == "pause leader":
        world.pause(leader)
        end = world.now + 3
        world.until(lambda: world.now > end, least=COUNT - 1)
        world.resume(leader)
    else:
        world.kill(leader if fault == "kill leader" else newest.node_name)
    world.until_status("successful", least=COUNT - 1)

    assert [1] * COUNT == [alloc.job.version for alloc in world.state.allocs() if alloc.serves]
    assert world.state.job("default", "web").stable


def test_a_version_that_dies_is_taken_back_by_the_next_leader(world):
    """It replaces one allocation only, and so does a second bad version on top of it."""
    world.register(0)
    world.until_status("successful")
    for version in (1, 2):
        world.register(version, {"run_for": "1s", "exit_code": 1}, AutoRevert=True, ProgressDeadline=25 * SECOND_NS)
        world.until_status("running", least=COUNT - 1)
    world.kill(world.leads().name)
    world.until_status("successful", least=COUNT - 1)

    failed = world.state.deployments_of(world.state.job("default", "web"))[1]
    assert "Failed due to progress deadline - rolling back to job version 0" == failed.status_description
    assert [0] * COUNT == world.proven()


def test_a_lost_allocation_returns_with_the_old_version_until_the_promotion(world):
    """While the deployment is paused, not even the promotion replaces more than the canary's twin."""
    world.register(0)
    world.until_status("successful")
    world.register(1, Canary=1)
    world.until(lambda: 1 in world.proven())
    canary = next(alloc for alloc in world.state.allocs() if alloc.canary)
    world.kill(next(name for name in world.clients if name != canary.node_name))
    world.run(35)
    assert [0, 0, 0, 1] == sorted(alloc.job.version for alloc in world.state.allocs() if alloc.serves)
    assert any(alloc.client_status == "lost" for alloc in world.state.allocs())
    for operation in ("pause", "promote"):
        world.call(r.DEPLOYMENT_CHANGE, r.DeploymentRequest(key=world.deployment.id, operation=operation))
    world.run(5)
    assert [0, 0, 1] == sorted(alloc.job.version for alloc in world.state.allocs() if alloc.serves)
    world.call(r.DEPLOYMENT_CHANGE, r.DeploymentRequest(key=world.deployment.id, operation="resume"))
    world.until_status("successful")


def test_a_higher_count_waits_for_the_promotion(world):
    """As in Nomad. Otherwise the new allocations would run the old version."""
    world.register(0, count=1)
    world.until_status("successful")
    world.register(1, Canary=1)
    world.until(lambda: world.deployment and world.deployment.task_groups["g"].healthy_allocs)
    assert [0, 1] == sorted(world.proven())
    world.call(r.DEPLOYMENT_CHANGE, r.DeploymentRequest(key=world.deployment.id, operation="promote"))
    world.until_status("successful")

    assert [1] * COUNT == world.proven()


def test_starts_missed_without_a_leader_are_made_up_once(world):
    """Two were due meanwhile."""
    world.register(0, {"run_for": "1s"}, {"Type": "batch", "Periodic": {"Spec": "*/20 * * * * * *"}})
    world.until(lambda: len(world.state.jobs()) == 2)
    world.run(2)
    for name in ("s1", "s2"):
        world.kill(name)
    world.run(41)
    world.start("s1")
    world.run(8)

    assert 3 == len(world.state.jobs())


def test_a_lock_has_one_holder_across_a_fail_over_and_expires(world):
    """Its variable stays readable when the key is rotated and the old one removed."""

    def apply(operation, lock=None, **fields):
        return world.call(
            r.VARIABLE_APPLY,
            r.Put(record=Variable(path="p", items={"a": "b"}, lock=lock), operation=operation, **fields),
        )

    lock = apply("lock-acquire", Lock(ttl="10s", lock_delay="5s")).records[0].lock
    world.kill(world.leads().name)
    assert [(True, None)] * 3 == [
        (each.conflict, each.records[0].lock) for each in map(apply, ("lock-acquire", "", "delete"))
    ]
    world.run(8)
    assert not apply("lock-renew", lock).conflict
    world.run(12)
    assert (409, True) == (apply("lock-renew", lock).status, apply("lock-acquire").conflict)
    world.run(5)
    assert (True, False) == (apply("", check_index=1).conflict, apply("lock-acquire").conflict)
    old = r.KeyDeleteRequest(key=world.state.all(RootKey)[0].key)
    world.call(r.KEYRING_ROTATE, r.Put(record=RootKey()))
    assert "still encrypts" in str(world.call(r.KEYRING_DELETE, old))
    world.call(r.KEYRING_ROTATE, r.Put(record=RootKey(), operation="full"))
    assert world.call(r.KEYRING_DELETE, old).index
    assert {"a": "b"} == world.call(r.VARIABLE_READ, r.Asked(key="p")).records[0].items


def test_calls_about_records_are_counted(world):
    """Each timer counts its own call, and each call belongs to the rate of its endpoint."""
    timers = {
        rpc.JOB_DEPLOYMENTS: r.JOB_DEPLOYMENTS, rpc.JOB_LATEST_DEPLOYMENT: r.JOB_LATEST_DEPLOYMENT,
        rpc.DEPLOYMENT_GET_DEPLOYMENT: r.DEPLOYMENT_GET, rpc.DEPLOYMENT_LIST: r.DEPLOYMENT_LIST,
        rpc.KEYRING_LIST: r.KEYRING_LIST, rpc.SERVICE_REGISTRATION_LIST: r.SERVICE_LIST, rpc.VARIABLES_LIST: r.VARIABLE_LIST,
        rpc.SCALING_LIST_POLICIES: r.SCALING_LIST,
    }  # fmt: skip
    rates = {
        rpc.RPC_DEPLOYMENT_LIST: r.DEPLOYMENT_LIST, rpc.RPC_DEPLOYMENT_READ: r.DEPLOYMENT_GET,
        rpc.RPC_DEPLOYMENT_WRITE: r.DEPLOYMENT_CHANGE, rpc.RPC_HOST_VOLUME_LIST: r.VOLUME_LIST,
        rpc.RPC_HOST_VOLUME_WRITE: r.VOLUME_APPLY, rpc.RPC_KEYRING_LIST: r.KEYRING_LIST,
        rpc.RPC_KEYRING_WRITE: r.KEYRING_ROTATE, rpc.RPC_NAMESPACE_WRITE: r.NAMESPACE_PUT,
        rpc.RPC_NODE_POOL_WRITE: r.NODE_POOL_PUT, rpc.RPC_SERVICE_REGISTRATION_LIST: r.SERVICE_LIST,
        rpc.RPC_SERVICE_REGISTRATION_READ: r.SERVICE_GET, rpc.RPC_SERVICE_REGISTRATION_WRITE: r.SERVICE_DELETE,
        rpc.RPC_VARIABLES_LIST: r.VARIABLE_LIST, rpc.RPC_VARIABLES_READ: r.VARIABLE_READ,
        rpc.RPC_VARIABLES_WRITE: r.VARIABLE_APPLY, rpc.RPC_SCALING_LIST: r.SCALING_LIST, rpc.RPC_SCALING_READ: r.SCALING_GET,
    }  # fmt: skip
    world.register(0)
    world.until_status("successful")
    for times, method in enumerate(timers.values(), start=2):
        for _ in range(times):
            world.call(method, r.Asked())
    lines = world.scrape(world.leads().name).decode().splitlines()

    assert [str(times) for times in range(1, 10)] == [
        line.split()[-1]
        for metric in (fsm.APPLY_DEPLOYMENT_STATUS_UPDATE, *timers)
        for line in lines
        if line.startswith(f"{metric.name}_count")
    ]
    for rate, method in rates.items():
        registry = Registry(ManualClock())
        count_call(registry, method, r.Asked())
        assert 1 == read_exposition(registry.exposition().decode()).value(rate.name), rate.name
