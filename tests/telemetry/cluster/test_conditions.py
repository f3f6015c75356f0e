"""The keyring, drivers, drains and storage plugins are bad, good or unknown."""

import pytest

from telemetry.alerting import alerts
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.alerting.results import Finding
from telemetry.alerting.store import AlertStore
from telemetry.cluster.conditions import of_clients, of_servers, of_storage
from telemetry.nomad.bodies import Client, NodeCounts, Troubles, node_counts, plugins_missing, volumes_unschedulable
from tests.telemetry.watching.fake_nomad import csi_plugin, csi_volume


@pytest.mark.parametrize(
    ("is_broken", "servers", "broken"),
    [({"a": False, "b": True}, "ab", ["b"]), ({"b": False}, "ab", ["a"]), ({"b": False}, "b", []), ({}, "ab", ["a"])],
)
def test_the_keyring_page_resolves_when_its_server_is_healthy_or_removed(is_broken, servers, broken):
    """Server a had lost a key."""
    alert_store = AlertStore([AlertRecord(alerts.KEYRING_BROKEN.name, ("a",), 1, 1)])

    for now in range(100, 130):
        alert_store.evaluate(of_servers(is_broken, list(servers), alert_store), now)

    assert broken == [name for (name,) in alert_store.open(alerts.KEYRING_BROKEN)]


def test_findings_about_drivers_drains_and_plugins_name_their_subjects():
    """What was not read is not evaluated."""
    nodes = NodeCounts({}, 1, drains=(Client("c", "id"),), unhealthy_drivers=(("c", "id", "docker", "no socket"),))
    found = of_clients(nodes, {"id": "web[0]"}, AlertStore())
    [plugin] = of_storage(Troubles({}), Troubles({("ebs", "shop", "data"): 2}), AlertStore())[alerts.CSI_UNHEALTHY]

    assert [(("c", "id", "docker"), "The driver reports: no socket.", "DRIVER docker")] == [
        (each.subject, each.text, each.cause.key) for each in found[alerts.DRIVER_UNHEALTHY]
    ]
    assert [Finding(("c",), "Allocations left on the client: web[0].", "id")] == found[alerts.DRAIN_STUCK]
    assert (("ebs",), True) == (plugin.subject, "data" in plugin.text)
    assert {None} == {*of_clients(None, {}, AlertStore()).values(), *of_storage(None, None, AlertStore()).values()}


def clients(unhealthy, **last):
    """Return 60 clients; *last* changes the last one."""
    nodes = [
        {"ID": f"id{n:02}", "Name": f"c{n:02}", "Status": "ready", "SchedulingEligibility": "eligible"}
        | {"Drivers": {"docker": {"Detected": True, "Healthy": n not in unhealthy}}}
        for n in range(60)
    ]
    return node_counts([*nodes[:-1], nodes[-1] | last])


@pytest.mark.parametrize(
    ("later", "ending"),
    [
        (clients(range(60)), None),
        (clients((), Status="down"), None),
        (clients((), Drivers=None), None),
        (clients(()), Ending.RECOVERED),
        (clients([59], SchedulingEligibility="ineligible"), Ending.REMOVED),
    ],
    ids=["the list is cut", "it is down", "it reports no drivers", "it works", "it is out of service"],
)
def test_a_driver_alert_ends_only_if_the_driver_is_healthy_or_its_client_is_ineligible(later, ending):
    alert_store = AlertStore()
    for now in range(100, 200):
        alert_store.evaluate(of_clients(clients([59]) if now < 199 else later, {}, alert_store), now)

    assert [ending] == [each.ending for each in alert_store.records()]


def test_a_plugin_stays_unhealthy_while_the_list_that_showed_it_is_missing():
    alert_store, plugins = AlertStore(), plugins_missing([csi_plugin("ebs")])
    broken, sound = (volumes_unschedulable([csi_volume("data", "ebs", schedulable=each)]) for each in (False, True))
    states = []
    for now, volumes in ((0, broken), (600, broken), (700, None), (800, sound)):
        alert_store.evaluate(of_storage(plugins, volumes, alert_store), now + 1_000)
        states.append(bool(alert_store.open(alerts.CSI_UNHEALTHY)))

    assert [False, True, True, False] == states
