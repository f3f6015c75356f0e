"""Short outages of a client add up, unless they were planned or notified."""

from dataclasses import replace

import pytest

from tests.telemetry.recovery.world import living

pytestmark = pytest.mark.slow

FLAPPING = {"alert": "NomadClientFlapping"}


@pytest.fixture
def world():
    with living(0) as world:
        world.client = world.region.join("c1", "spot")
        world.run(30)
        yield world


def outage(world, seconds=25):
    world.region.kill_client(world.client)
    world.run(seconds)
    world.region.start_client(world.client)
    world.run(20)


def test_the_third_outage_opens_a_warning_that_names_the_client(world):
    outage(world)
    outage(world)
    assert {} == world.firing

    outage(world)

    (alert,) = world.alerts(FLAPPING | {"agent": "c1"})
    assert "Nomad marked the client as down 3 times within 60 minutes." in alert.cause


def _planned(world):
    world.region.change(world.client, is_eligible=False)
    outage(world)
    world.region.change(world.client, is_eligible=True)


def _notified(world):
    outage(world, 90)


def _rare(world):
    outage(world)
    world.leap(1_900)


@pytest.mark.parametrize("act", [_planned, _notified, _rare])
def test_planned_notified_and_rare_outages_do_not_count(world, act):
    for _ in range(3):
        act(world)
        world.run(20)

    assert [] == world.records(FLAPPING)


def test_an_elastic_pool_is_silent(world):
    world.first.stop()
    world.first._settings = replace(world.first._settings, elastic_pools=("spot",))
    world.first.start()

    for _ in range(4):
        outage(world)

    assert [] == world.records(FLAPPING)


def test_the_warning_outlasts_the_death_of_the_client_and_then_counts_from_zero(world):
    for _ in range(3):
        outage(world)

    world.region.kill_client(world.client)
    world.run(600)
    assert world.alerts(FLAPPING)

    world.region.start_client(world.client)
    world.run(40)
    outage(world)
    assert [] == world.alerts(FLAPPING)
