"""A warning ends with the repair of its own fault, if another alert reports the group's remaining faults."""

import pytest

from tests.telemetry.recovery.jobs import Job, always
from tests.telemetry.recovery.region import DAY
from tests.telemetry.recovery.world import World

pytestmark = pytest.mark.slow

UNKNOWN, SIDECAR = "NomadJobAllocationsUnknown", "NomadJobSidecarDown"


@pytest.fixture
def world():
    world = World(1)
    with world.network.installed():
        world.first.start()
        yield world


def firing(world, seconds):
    world.run(seconds)
    return {each.alert for each in world.records({"job": "web"}) if not each.ended_at}


def disconnected(world):
    client = world.region.join("edge", "edge")
    job = Job(world.region, "web", pool="edge", disconnects=True).submit()
    world.run(90)
    world.region.cut_client(client)
    assert {UNKNOWN} == firing(world, 120)
    return job, client


@pytest.mark.parametrize("restarts", [False, True])
def test_the_disconnect_warning_ends_on_reconnect_even_if_the_job_is_down(world, restarts):
    job, client = disconnected(world)
    if restarts:
        state = world.first.saved()
        world.first.stop()
    job.crashes = always
    world.region.start_client(client)
    job.live()[0].crash(delay=DAY)
    if restarts:
        world.first.start(state)

    assert {"NomadJobDown"} == firing(world, 90)


@pytest.mark.parametrize("status", ["lost", "unknown"])
def test_the_disconnect_warning_stays_when_nomad_gives_up_the_allocation(world, status):
    job, _ = disconnected(world)
    job.live()[0].write("PlanResult", ClientStatus=status, DesiredStatus="stop")
    assert UNKNOWN in firing(world, 90)
    world.region.allocations.clear()

    assert UNKNOWN in firing(world, 900)


@pytest.mark.parametrize(
    ("dead", "fault", "expected"),
    [
        (1, "out of memory", {"NomadJobOutOfMemory"}),
        (2, "out of memory", {"NomadJobOutOfMemory", SIDECAR}),
        (1, "without an alert", {SIDECAR}),
    ],
)
def test_the_sidecar_warning_ends_only_if_another_alert_covers_the_remaining_fault(world, dead, fault, expected):
    job = Job(world.region, "web", count=3, tasks=("proxy", "main")).submit()
    world.run(90)
    first, second, _ = job.live()
    for each in (first, second)[:dead]:
        each.crash("proxy", delay=DAY)
    assert {SIDECAR} == firing(world, 90)
    second.crash(delay=DAY, is_oom=fault == "out of memory")
    world.run(30)
    first.start("proxy")

    assert expected == firing(world, 60)
