"""Who is a target: from what a cluster says of its members and nodes."""

import pytest

from telemetry.scrape.description import AgentRole, Region, Target
from telemetry.scrape.members import (
    KnownTargets,
    beside_listed,
    clients_in,
    left_among,
    node_in,
    servers_in,
    usual_port,
)
from tests.telemetry.scrape.recorded_nomad import member, stub

REGION = Region(
    name="global", expected_servers=3, servers=(Target(name="s1", address="127.0.0.11:4646", datacenter="dc1"),)
)


def targets(*pairs: tuple[str, str]) -> list[Target]:
    return [Target(name=name, address=address, datacenter="dc1") for name, address in pairs]


def known(*names: str) -> KnownTargets:
    return KnownTargets.of(targets(*((name, f"{name}:4646") for name in names)))


def after(before: KnownTargets, *names: str, **more) -> list[str]:
    found = targets(*((name, f"{name}:4646") for name in names))
    return list(before.after(found, **({"knows_leader": True} | more)).targets)


def test_recorded_members_become_targets():
    """A member of Nomad 2.0.5 is called by its name without the region, at its address and the usual HTTP port."""
    recorded = {
        "Addr": "127.0.0.13",
        "Name": "s3.global",
        "Port": 4648,
        "Status": "alive",
        "Tags": {"role": "nomad", "rpc_addr": "127.0.0.13", "port": "4647", "region": "global", "dc": "dc1"},
    }

    found, left = servers_in([recorded], REGION)

    assert (targets(("s3", "127.0.0.13:4646")), frozenset()) == (found, left)


@pytest.mark.parametrize(
    ("members", "names", "gone"),
    [
        (
            [member(status, f"127.0.0.{len(status)}", status) for status in ("alive", "failed", "leaving", "left")],
            ["alive", "failed", "leaving"],
            {"left"},
        ),
        # They differ in a port that members do not say; scraped twice, the one that answers would count for both.
        ([member("a", "127.0.0.1", "failed"), member("b", "127.0.0.1"), member("c", "127.0.0.1")], ["b"], set()),
        # A federated server knows all regions.
        ([member("a", "127.0.0.1", region="us"), member("b", "127.0.0.2")], ["b"], set()),
    ],
    ids=["by status", "at one address", "of other regions"],
)
def test_which_members_are_targets(members, names, gone):
    """`up` must be 0 for a server that died; one that left on purpose is nobody's loss."""
    found, left = servers_in(members, REGION)

    assert (names, gone) == ([target.name for target in found], left)


DRAINED = {"SchedulingEligibility": "ineligible", "LastDrain": {"Status": "complete"}}
DRAINING = {"SchedulingEligibility": "ineligible", "LastDrain": {"Status": "draining"}}


@pytest.mark.parametrize(
    ("stubs", "expected", "left"),
    [
        # One that is down keeps `up == 0` until it is purged or collected.
        ([stub(1, "initializing"), stub(2), stub(3, "down")], {"c1": 1, "c2": 2, "c3": 3}, set()),
        # An autoscaler took the first away; one that is drained and lives, or died while it was, is still watched.
        ([stub(1, "down", **DRAINED), stub(2, **DRAINED), stub(3, "down", **DRAINING)], {"c2": 2, "c3": 3}, {"c1"}),
        # This is how an operator ends the alert about a dead client.
        ([stub(1, "down", SchedulingEligibility="ineligible"), stub(2)], {"c2": 2}, {"c1"}),
        ([stub(1, Address=""), stub(2, "disconnected")], {"c2": 2}, set()),
        # Of a machine that was installed anew the old node is down, by the same name, at the same address or another.
        ([stub(2, Name="c1-new", Address="127.0.0.21"), stub(1, "down")], {"c1-new": 1}, set()),
        ([stub(3, Name="c1"), stub(1, "down")], {"c1": 3}, set()),
        # Two series with the same labels would spoil each other.
        ([stub(1, Name="same"), stub(2, Name="same")], {"same-00000001": 1, "same-00000002": 2}, set()),
    ],
    ids=[
        "in every state",
        "drained",
        "ineligible",
        "without an address",
        "a new name",
        "a new address",
        "two of one name",
    ],
)
def test_which_clients_are_targets(stubs, expected, left):
    """By name, at an address that is made of the default port where it is not told."""
    nodes = [node_in(each, "") for each in stubs]

    addresses = {name: f"127.0.0.{20 + number}:4646" for name, number in expected.items()}
    assert addresses == {target.name: target.address for target in clients_in(nodes)}
    assert left == left_among(nodes)


def test_the_usual_port_is_that_of_most_listed_servers():
    """Members say their RPC and gossip ports, and not that of HTTP; IPv6 gets its brackets."""
    servers = tuple(Target(name=f"s{port}{n}", address=f"a{n}:{port}") for n, port in enumerate((4646, 14646, 14646)))

    assert 14646 == usual_port(Region(name="r", expected_servers=3, servers=servers))
    assert 4646 == usual_port(Region(name="r", expected_servers=3, servers=()))
    assert "[fe80::1]:4646" == node_in(stub(1, Address="fe80::1"), "").address


def test_one_answer_without_a_target_does_not_remove_it():
    """
    Only three in a row, of servers that know a leader, do: one that has just started sees itself alone, and may do so for
    ever. Leaving is said, not concluded; and a new name at a known address replaces the old.
    """
    first = known("a", "b").after(targets(("a", "a:4646")), knows_leader=True)
    second = first.after(targets(("a", "a:4646")), knows_leader=True)
    alone = known("a", "b")
    for _ in range(10):
        alone = alone.after(targets(("a", "a:4646")), knows_leader=False)

    assert [["a", "b"]] * 3 == [list(each.targets) for each in (first, second, alone)]
    assert ["a"] == after(second, "a")
    assert ["a", "b"] == after(second, "a", "b")
    assert ["a"] == after(known("a", "b"), "a", left=frozenset({"b"}))
    assert ["new"] == list(known("a").after(targets(("new", "a:4646")), knows_leader=False).targets)


def test_what_is_listed_is_not_found_again():
    """Neither by name nor by address, for its labels are the operator's."""
    found = targets(("s1", "10.9.9.9:4646"), ("x", "127.0.0.11:4646"), ("s2", "127.0.0.12:4646"))

    assert ["s2"] == [target.name for target in beside_listed(found, REGION, AgentRole.SERVER)]
