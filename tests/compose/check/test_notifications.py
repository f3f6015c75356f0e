"""Silences that cover every page, and the operator's alerts in our routes."""

import json
from dataclasses import replace

import pytest

from alert_rules.notifications import alertmanager_config
from alert_rules.notifications.fragment import prefix_of
from compose.alertmanager_api.notified import routing_of
from compose.inspection.check.check import looked_at
from compose.inspection.check.gather import ask_alertmanager
from compose.inspection.check.needed import pages_of
from compose.inspection.check.notifications import NOTIFICATION_CHECKS
from compose.settings.file import parse_settings
from tests.compose.check.fakes import Answer, serving
from tests.compose.check.test_upgraded import seen
from tests.compose.check.world import healthy

TIMES = dict.fromkeys(("startsAt", "endsAt", "updatedAt"), "2030-01-01T00:00:00Z")
WATCHDOG = {"labels": {"alertname": "Watchdog", "env": "prod"}, "annotations": {"__dashboardUid__": "outrider-x"}}


def facts_with(silences, *alerts):
    """Return the facts of two peers."""
    route = {"receiver": prefix_of(healthy().settings) + "nobody", "matchers": ['alertname=~"Watchdog|NomadJobDown"']}
    config = json.dumps({"route": {"routes": [route]}, "receivers": []})
    bodies = {"status": {"config": {"original": config}, "versionInfo": {"version": "0.28.0"}}, "silences": silences}
    bodies["alerts"] = [each | TIMES for each in (WATCHDOG, *alerts)]
    with serving({f"/api/v2/{name}": Answer(json.dumps(body)) for name, body in bodies.items()}) as url:
        one = ask_alertmanager(url)
    pages = ({"severity": "critical", "cluster": "a"},)
    return replace(healthy(), pages=pages, alertmanagers=(one, replace(one, url="peer")))


def test_only_a_silence_of_every_page_is_named():
    wide = ["severity=critical", "cluster=a", "alertname=Nomad.*", "env=prod"]
    narrow = ["severity=warning", "cluster=b", "alertname=NomadQuorumLost", "exported_job=web"]
    common = TIMES | {"status": {"state": "active"}, "createdBy": "me", "comment": ""}
    silences = [
        common | {"id": each, "matchers": [{"name": each.split("=")[0], "value": each.split("=")[1], "isRegex": True}]}
        for each in wide + narrow
    ]

    assert sorted(wide) == sorted(each.split()[-1][:-1] for each in seen(facts_with(silences), "silences"))


def test_unreadable_silences_are_reported():
    assert {"cannot read the silences and alerts"} == set(seen(facts_with(None), "silences"))


def test_a_foreign_alert_in_our_routes_is_named():
    facts = facts_with([], *({"labels": {"alertname": name}} for name in ("NomadJobDown", "Disk")))

    assert {"Outrider's routes take your own alerts: NomadJobDown"} == set(seen(facts, "your-alerts"))


@pytest.mark.parametrize(
    ("message", "has_our_texts", "overflows"),
    [
        ('{{ template "telegram.default.message" . }}', False, True),
        ('{{ template "telegram.default.message" . }}', True, False),
        ("{{ range .Alerts.Firing }}{{ .Annotations.description }}{{ end }}", True, True),
        ('{{ template "outrider.telegram" . }}', False, False),
    ],
)
def test_a_receiver_that_a_large_incident_overflows_is_named(message, has_our_texts, overflows):
    receivers = [{"name": name, "telegram_configs": [{"message": message}]} for name in ("phone", "unused")]
    facts = facts_with([])
    alertmanager = replace(
        facts.alertmanagers[0], routing=routing_of({"route": {"receiver": "phone"}, "receivers": receivers})
    )

    found = seen(replace(facts, alertmanagers=(alertmanager,), has_outrider_texts=has_our_texts), "message-size")

    assert (["phone"] if overflows else []) == [text.split()[3] for text in found]


@pytest.mark.parametrize(("routes", "count"), [([], 1), ([{"receiver": "x", "match": {"severity": "none"}}], 0)])
def test_a_receiver_that_gets_inhibitors_is_named(routes, count):
    receivers = [{"name": "ops", "webhook_configs": [{}]}]
    routing = routing_of({"route": {"receiver": "ops", "routes": routes}, "receivers": receivers})
    facts = facts_with([])
    facts = replace(
        facts,
        settings=replace(facts.settings, has_serve=True),
        alertmanagers=(replace(facts.alertmanagers[0], routing=routing),),
    )

    assert ["OutriderInhibitor is sent to ops"] * count == list(seen(facts, "inhibitors"))


RULES = parse_settings("""\
clusters:
- {name: a, region: eu, servers: [{name: s, address: '127.0.1.1:4646'}]}
- {name: b, region: eu, servers: [{name: s, address: '127.0.2.1:4646'}]}
serve: {}
receivers:
- {name: all, webhook: {url: 'http://127.0.0.1:1'}}
- {name: shop, webhook: {url: 'http://127.0.0.1:1'}, teams: [shop]}
""").rules
BY_JOB = ["alertname", "cluster", "region", "namespace", "exported_job", "incident"]


def findings_in(config):
    """Return the findings about the groups and inhibitions of a loaded configuration."""
    receivers = [{"name": name, "webhook_configs": [{}]} for name in ("ops", "shop")]
    status = {"config": {"original": json.dumps({"receivers": receivers} | config)}, "versionInfo": {"version": "0.28"}}
    with serving({"/api/v2/status": Answer(json.dumps(status))}) as url:
        facts = replace(healthy(), settings=RULES, pages=pages_of(RULES), alertmanagers=(ask_alertmanager(url),))
    return looked_at([each for each in NOTIFICATION_CHECKS if each.name in {"grouping", "your-inhibitions"}], facts)[0]


def test_the_generated_configuration_has_no_finding():
    assert [] == findings_in(alertmanager_config(RULES))


def test_an_inhibition_that_can_hide_our_alerts_is_named():
    rule = {
        "source_matchers": ['severity="critical"'],
        "target_matchers": ['severity="warning"'],
        "equal": ["instance"],
    }
    config = {"route": {"receiver": "ops", "group_by": BY_JOB}, "inhibit_rules": [rule]}

    [found] = findings_in(config)
    rule["target_matchers"].append(found.remedy.split("'")[1])

    assert found.seen.startswith('the inhibition rule with the source {severity="critical"} can inhibit Nomad')
    assert [] == findings_in(config)


@pytest.mark.parametrize(
    ("missing", "what"),
    [
        ("exported_job", "the pages of different jobs"),
        ("namespace", "the pages of different jobs"),
        ("incident", "the pages of different incidents"),
        ("cluster", "the pages of different regions"),
        ("alertname", "pages and other alerts"),
    ],
)
def test_a_team_route_that_mixes_pages_is_named_with_the_line_to_add(missing, what):
    team = {"receiver": "shop", "matchers": ['team=~"web|shop"'], "group_by": sorted({*BY_JOB} - {missing})}

    [found] = findings_in({"route": {"receiver": "ops", "group_by": ["..."], "routes": [team]}})

    assert f"a route to shop puts {what} into one group" == found.seen
    assert f"`group_by: [{', '.join(BY_JOB)}]`" in found.remedy
