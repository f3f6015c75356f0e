"""Spread, affinity and ports on several nodes, which the corpus with its one node cannot show."""

import random
from collections import Counter

import msgspec
import pytest

from agent.leader.plan_apply import evaluate_plan
from agent.model.command import RegisterJob, RegisterNode, Upgrade
from agent.model.job import Constraint
from agent.model.node import NodeNetwork, ReservedNetworks, ReservedResources
from agent.scheduler.candidates import candidates
from agent.scheduler.process import process
from tests.agent.scheduler.test_process import World, job, recorded_node

DC = "${node.datacenter}"


def cluster(datacenters):
    """Return a world with a node in each of *datacenters*, which has the free dynamic ports 100 and 102."""
    world = World(0)
    world.commit(Upgrade)
    has = msgspec.structs.replace(
        recorded_node("").node_resources,
        networks=[NodeNetwork(ip="10.0.0.1")],
        min_dynamic_port=100,
        max_dynamic_port=102,
    )
    kept = ReservedResources(networks=ReservedNetworks("22, 101-101"))
    for number, name in enumerate(datacenters):
        world.commit(
            RegisterNode, node=recorded_node(f"n{number}", datacenter=name, node_resources=has, reserved_resources=kept)
        )
    return world


@pytest.mark.parametrize(
    ("blocks", "wanted"),
    [
        ({"spreads": [{"Attribute": DC}]}, {"a": 4, "b": 4, "c": 4}),
        (
            {
                "spreads": [
                    {"Attribute": DC, "SpreadTarget": [{"Value": "b", "Percent": 75}, {"Value": "c", "Percent": 25}]}
                ]
            },
            {"b": 9, "c": 3},
        ),
        ({"affinities": [{"LTarget": DC, "RTarget": "c"}]}, {"c": 12}),
        ({"affinities": [{"LTarget": DC, "RTarget": "a"}, {"LTarget": DC, "RTarget": "b", "Weight": 90}]}, {"b": 12}),
        ({"constraints": [Constraint(DC, "2", "distinct_property")]}, {"a": 2, "b": 2, "c": 2}),
    ],
)
def test_allocations_follow_their_preferences(blocks, wanted):
    """Also when they are placed in two steps, and although most nodes are in one datacenter."""
    world = cluster("a" * 30 + "bbbccc")
    for count in (5, 12):
        world.register(job(count=count, **blocks))

    assert wanted == Counter(world.state.node(alloc.node_id).datacenter for alloc in world.live())


def test_a_spread_over_many_hosts_is_even():
    """No value of the attribute gets more than its share."""
    world = cluster("a" * 60)
    world.register(job(count=60, spreads=[{"Attribute": "${node.unique.id}"}]))

    assert 60 == len({alloc.node_id for alloc in world.live()})


def test_dynamic_ports_avoid_reserved_and_taken_ones():
    """No port of a host is given out twice."""
    world = cluster("a")
    outcome = world.register(job(count=3, networks=[{"DynamicPorts": [{"Label": "p"}]}]))

    assert [100, 102] == sorted(alloc.ports[0].value for alloc in world.live())
    assert {"network: dynamic port selection failed": 1} == outcome.evals[-1].failed_tg_allocs[
        "app"
    ].dimension_exhausted


def test_a_node_without_free_ports_does_not_hide_the_others():
    """The fullest node wins by its score, although it is the first to run out of ports."""
    world = cluster("aaaaaa")
    for number in range(12):
        world.register(job(f"job-{number}", 1, networks=[{"DynamicPorts": [{"Label": "p"}]}]))

    assert 12 == len({(alloc.node_id, alloc.ports[0].value) for alloc in world.state.allocs()})


def test_candidates_are_kept_until_a_node_changes():
    """Other writes do not make the next evaluation read all nodes again."""
    world = cluster("ab")
    first = candidates(world.state, "default", ("a",))
    world.register(job(count=1))
    assert first is candidates(world.state, "default", ("a",))

    world.commit(RegisterNode, node=recorded_node("n1", datacenter="a"))
    assert ({"a": 1}, {"a": 2}) == (first.by_datacenter, candidates(world.state, "default", ("a",)).by_datacenter)


def test_of_two_plans_for_one_port_the_second_is_refused():
    """Two schedulers work on the same snapshot. A new version may take over its own port."""
    world, static = cluster("a"), [{"ReservedPorts": [{"Label": "p", "Value": 80}]}]
    world.commit(RegisterJob, job=job("other", 1, networks=static))
    late = process(world.evaluation("other"), world.state, world.now, random.Random(1), world.new_id).plan
    for command in ("old", "new"):
        world.register(job(count=1, command=command, networks=static))

    assert ["n0"] == evaluate_plan(world.state, late).rejected_nodes
    assert [(1, 80)] == [(alloc.job.version, alloc.ports[0].value) for alloc in world.live()]


def test_bridge_mode_is_not_placed_on_a_host_that_cannot_do_it():
    """The task must never get the host's network instead."""
    outcome = cluster("a").register(job(networks=[{"Mode": "bridge"}]))

    assert {"${attr.network.bridge} = true": 1} == outcome.evals[-1].failed_tg_allocs["app"].constraint_filtered
