"""The label `datacenter` of the targets, compared with the datacenters of the agents."""

import pytest

from compose.inspection.check.check import looked_at
from compose.inspection.check.checks import CHECKS
from tests.compose.check.world import healthy, target, with_body, with_target


@pytest.mark.parametrize(
    ("zones", "labels", "expected"),
    [
        ("ab", ("consul", "consul"), ['the targets with datacenter="consul" are in several Nomad datacenters: a, b']),
        ("ab", ("a", "b"), []),
        ("aa", ("rack-1", "rack-2"), []),
        ("aa", ("consul", "consul"), []),
        ("ab", ("", ""), []),
    ],
)
def test_one_label_for_two_zones_is_reported(zones, labels, expected):
    """Labels that are finer than Nomad's datacenters or only named otherwise are the operator's choice."""
    facts = healthy()
    for name, zone, label in zip(("c1", "c2"), zones, labels, strict=True):
        facts = with_body(facts, name, lambda body, zone=zone: body["config"].update(Datacenter=zone))
        facts = with_target(facts, name, labels=target(name, "client").labels | {"datacenter": label})

    findings, _ = looked_at(CHECKS, facts)

    assert expected == [each.seen for each in findings if "several Nomad datacenters" in each.seen]
