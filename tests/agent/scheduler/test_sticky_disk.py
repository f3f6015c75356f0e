"""Where the replacement of an allocation with a sticky disk is placed."""

import pytest
from msgspec.structs import replace

from agent.model.blocks import Update
from agent.model.command import RegisterNode, UpdateNodeEligibility
from agent.model.job import EphemeralDisk
from agent.model.node import Eligibility
from tests.agent.scheduler.test_migration import mark
from tests.agent.scheduler.test_process import World, job

STICKY = {"ephemeral_disk": EphemeralDisk(sticky=True), "update": Update(max_parallel=0)}


def nodes_by_name(world):
    return {alloc.name: alloc.node_id for alloc in world.live()}


def test_an_update_keeps_each_allocation_on_its_node():
    world = World(nodes=12)
    world.register(job(count=6, **STICKY))
    before = nodes_by_name(world)

    world.register(job(count=6, command="other", **STICKY))

    assert all(alloc.previous_allocation for alloc in world.live())
    assert before == nodes_by_name(world)


@pytest.mark.parametrize("obstacle", ["ineligible", "another pool", "no driver"])
def test_the_replacement_goes_elsewhere_if_its_node_cannot_take_it(obstacle):
    world = World(nodes=2)
    world.register(job(count=1, **STICKY))
    (old,) = world.live()
    if obstacle == "ineligible":
        world.commit(UpdateNodeEligibility, node_id=old.node_id, eligibility=Eligibility.INELIGIBLE)
    else:
        changes = {"node_pool": "other"} if obstacle == "another pool" else {"drivers": {}}
        world.commit(RegisterNode, node=replace(world.state.node(old.node_id), **changes))

    mark(world, old)

    (new,) = world.live()
    assert old.node_id != new.node_id
