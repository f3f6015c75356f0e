"""Replication between simulated regions, under faults."""

import pytest

from agent.acl.replication import hashes_of
from agent.errors import OutriderError, PermissionDenied
from agent.model.acl import Token
from agent.rpc import acl
from agent.rpc import methods as m
from agent.rpc.records import Asked, Put
from telemetry.catalogue import outrider, rpc
from telemetry.shared.scraped import read_exposition
from tests.sim.regions_world import ROOT, RegionsWorld, endure

pytestmark = pytest.mark.slow


def agree(world):
    first, *others = map(hashes_of, world.states())
    return all(each == first for each in others)


def test_a_region_that_was_cut_off_catches_up(make_world):
    """Meanwhile it works with what it has, and the third region is not held up."""
    world = make_world(kind=RegionsWorld, regions=3, settled=1)
    asked = Put("r3", auth_token=ROOT, record=Token(type="management", is_global=True))
    [token] = world.call("s7", acl.TOKENS.put, asked).records
    world.run_until(lambda: agree(world), 2)
    listing = m.JOB_LIST.request("r3", auth_token=token.secret_id)

    world.split(world.regions["r3"])
    world.call("s4", acl.TOKENS.delete, Asked("r2", auth_token=ROOT, key=token.key))
    world.write_policy("s1", "meanwhile")
    world.until_known("meanwhile", 2, "r2")
    world.run(40)
    assert "No path to region" in str(world.write_policy("s7", "refused"))
    assert [] == world.call("s7", m.JOB_LIST, listing).jobs

    world.mend()
    world.run_until(lambda: agree(world), 15)
    assert isinstance(world.call("s7", m.JOB_LIST, listing), PermissionDenied)


def test_no_policy_is_lost_when_leaders_and_regions_die(make_world):
    """Each dies right after a write, while that is on its way to the other region."""
    world = make_world(kind=RegionsWorld, settled=1)
    for number, (region, whole) in enumerate((("r1", False), ("r2", False), ("r1", True), ("r2", True))):
        assert not isinstance(world.write_policy("s1", f"p{number}"), OutriderError)
        assert not agree(world)
        dead = world.regions[region] if whole else [world.leader_of(region).name]
        for name in dead:
            world.kill(name)
        if not whole:
            world.until_known(f"p{number}", 5)
        world.run(1)
        for name in dead:
            world.start(name)
        world.run_until(lambda: all(map(world.leader_of, world.regions)), 20)
        world.until_known(f"p{number}", 15)
        world.run(2)
    assert agree(world)


def test_the_long_run_counts_elections_and_lost_clients(make_world):
    """Clients that were down for a moment count, although they are back."""
    world = make_world(kind=RegionsWorld, regions=1, clients=5, settled=0)
    minutes = endure(world, 5, 2)
    assert (0, 0) == next(minutes)[:2]

    world.isolate("r1")
    world.run(35)
    world.mend()
    world.transfer()
    world.run(2)

    assert (1, 5) == next(minutes)[:2]


def test_calls_and_the_age_of_the_copy_are_exported(make_world):
    """The age grows while the region is cut off."""
    world = make_world(kind=RegionsWorld, settled=2)
    name = world.leader_of("r2").name

    def values(*metrics):
        return [
            sum(sample.value for sample in read_exposition(world.scrape(name).decode()).of(each.name))
            for each in metrics
        ]

    counters = (rpc.RPC_ACL_LIST, rpc.RPC_ACL_READ, rpc.RPC_ACL_WRITE)
    before = values(*counters)
    follower = next(each for each in world.regions["r2"] if each != name)
    for method in (acl.AUTH_METHODS.listing, acl.AUTH_METHODS.get, acl.AUTH_METHODS.delete):
        world.call(follower, method, Asked("r2", auth_token=ROOT, key="absent"))
    assert [each + 1 for each in before] == values(*counters)

    world.split(world.regions["r2"])
    world.run(10)
    assert 10 < values(outrider.ACL_REPLICATION_AGE_SECONDS)[0] < 15
