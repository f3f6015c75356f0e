"""What an installation of the last release may need after the upgrade steps."""

from dataclasses import replace

import pytest

from compose.alertmanager_api.notified import Routing
from compose.inspection.check.check import looked_at
from compose.inspection.check.checks import CHECKS
from compose.inspection.check.facts import AlertmanagerFacts
from telemetry.catalogue.exporter import PEER_UNREACHABLE
from tests.compose.check.test_exporters import SEEN, series, world
from tests.compose.check.world import healthy, target, with_body, with_target


def seen(facts, check):
    return [each.seen for each in looked_at(CHECKS, facts)[0] if each.check == check]


@pytest.mark.parametrize(
    ("matcher", "expected"),
    [('rack="7"', ["NomadClientDown", "NomadClientFlapping"]), ('instance="c1"', []), ('rack="8"', [])],
)
def test_a_route_on_a_label_that_the_alert_lacks_is_reported(matcher, expected):
    routing = Routing(
        "0.28.0", {"receiver": "all", "routes": [{"receiver": "racks", "matchers": [matcher]}]}, ("all", "racks")
    )
    facts = with_target(healthy(), "c1", labels=target("c1", "client").labels | {"rack": "7"})

    found = seen(replace(facts, alertmanagers=(AlertmanagerFacts(url="a", routing=routing),)), "route-labels")

    assert expected == [each.partition(" does not reach racks")[0] for each in found]


def test_two_processes_that_cannot_reach_each_other_are_reported():
    facts = world(SEEN, series(PEER_UNREACHABLE, 0, peer="x1:4650"), series(PEER_UNREACHABLE, peer="x2:4650"))

    assert ["`serve` cannot reach its peer at x2:4650"] == seen(facts, "exporter-sees")


def test_servers_without_a_zone_are_reported():
    facts = healthy()
    for name in ("c1", "c2"):
        facts = with_body(facts, name, lambda body, zone=name: body["config"].update(Datacenter=zone))
        facts = with_target(facts, name, labels=target(name, "client").labels | {"datacenter": name})

    assert ["s1, s2, s3"] == [each.rpartition(": ")[2] for each in seen(facts, "zone-labels")]
