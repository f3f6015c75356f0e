"""The parts for an Alertmanager that is there already."""

from dataclasses import replace

from alert_rules.choices.settings import NOBODY
from alert_rules.notifications.fragment import fragment, mark_of
from alert_rules.queries.dialect import INHIBITOR
from alert_rules.rule_set import rule_set
from tests.alert_rules.receiver_set_ups import NONE, SET_UPS, hook

ALERTS = {"NomadQuorumLost": True, "OutriderTest": True}
USUAL = 'severity=~"critical|warning|info"'
TWO = replace(NONE, receivers=(hook("one", watchdog=True), hook("two", clusters=("eu",))))


def names_in(part):
    """Return every name that a part gives to a receiver or a mute time, however deep."""
    if isinstance(part, dict):
        for key, value in part.items():
            if key in {"receiver", "name", "mute_time_intervals"}:
                yield from [value] if isinstance(value, str) else value
            else:
                yield from names_in(value)
    elif isinstance(part, list):
        for each in part:
            yield from names_in(each)


def test_one_route_takes_our_alerts_of_our_clusters():
    """It names the alerts and every cluster that a receiver may want, and ends their way."""
    route, _ = fragment(TWO, ALERTS)["routes"]

    assert ['alertname=~"NomadQuorumLost|OutriderTest"', 'cluster=~"demo|eu"', USUAL] == route["matchers"]
    assert "continue" not in route
    assert ["alertname", "cluster", "region", "incident"] == route["group_by"]


def test_every_merged_name_has_our_prefix():
    """Receivers, routes and mute times begin with our prefix and the cluster, inhibitions carry the mark."""
    for name in ("mute", "severities", "clusters"):
        settings, _ = SET_UPS[name]
        parts = fragment(settings, ALERTS)
        names = list(names_in({key: part for key, part in parts.items() if key != "inhibit_rules"}))
        assert len(names) > 4
        assert all(each.startswith("outrider/demo/") for each in names)
        assert all(mark_of(settings) in rule["source_matchers"] for rule in parts["inhibit_rules"])


def test_without_receivers_the_only_route_drops_the_inhibitors_of_serve():
    """The operator's own routes then decide who is notified. The inhibitions still apply."""
    parts = fragment(NONE, ALERTS)

    assert ["routes", "receivers", "inhibit_rules", "templates"] == list(parts)
    assert [{"receiver": f"outrider/demo/{NOBODY}", "matchers": [f'alertname="{INHIBITOR}"']}] == parts["routes"]


def test_alerts_without_a_cluster_label_are_routed_by_name():
    """A matcher on a label that they lack would match none."""
    route, _ = fragment(replace(TWO, label_names={"cluster": ""}), ALERTS)["routes"]

    assert [USUAL] == route["matchers"][1:]


def test_an_alert_that_may_lack_the_cluster_label_is_routed_by_name():
    """Alerts about Prometheus itself have their own route, with the same receivers."""
    named, unnamed, _ = fragment(TWO, ALERTS | {"OutriderRulesFailing": False})["routes"]

    assert ['alertname="OutriderRulesFailing"', USUAL] == unnamed["matchers"]
    assert [each["receiver"] for each in named["routes"]] == [each["receiver"] for each in unnamed["routes"]]


def test_every_alert_about_nomad_has_the_cluster_label():
    """If another rule set may use the same name, as for the Watchdog, the cluster label tells our alert apart."""
    unnamed = [rule.alert for rule in rule_set(NONE).alerts if "cluster" not in rule.surely_labelled]

    assert [] == [alert for alert in unnamed if not alert.startswith("Outrider")]
