"""Alerts about a job reach the route that the operator's Alertmanager has for its team."""

import random
from itertools import product

import pytest
import yaml

from compose.alertmanager_api.grouping import fingerprint_of, grouping_in
from compose.alertmanager_api.notified import Routing, routing_in
from compose.install.builder.generate import MERGED_FILE, merged_alertmanager
from compose.settings.file import parse_settings
from tests.tools import find_or_explain

AMTOOLS, ABSENT = find_or_explain("amtool")
THEIRS = """\
route:
  receiver: ops
  routes:
  - {receiver: "null", matchers: [namespace="staging"]}
  - match: {team: shop}
    receiver: shop-chat
    continue: no
    routes:
    - {receiver: shop-pager, match: {severity: critical}}
  - receiver: chat
    matchers: [severity="warning"]
    routes:
    - matchers: ['team=~"web|app"']
  - {receiver: ops, match: {team: infra}}
  - {receiver: chat, match: {team: own}}
  - {receiver: chat, matchers: ['team!="shop"', env="lab"]}
receivers: [{name: ops}, {name: "null"}, {name: chat}, {name: shop-chat}, {name: shop-pager}, {name: own}]
"""
SETTINGS = parse_settings("""\
cluster: demo
servers: [{name: s1, address: "10.0.0.11:4646"}]
receivers:
  - {name: ops, existing: {receiver: ops}}
  - {name: own, existing: {receiver: own}, teams: [own]}
""")
JOB = {"alertname": "NomadJobDown", "cluster": "demo", "exported_job": "j", "severity": "critical"}


@pytest.fixture(scope="module")
def merged(tmp_path_factory):
    file = tmp_path_factory.mktemp("teams") / "alertmanager.yml"
    file.write_text(THEIRS)
    file.write_text(merged_alertmanager(SETTINGS, file)[MERGED_FILE])
    return file


def notified(text, labels):
    names = ("ops", "chat", "shop-chat", "shop-pager", "own")
    return list(Routing("", yaml.safe_load(text)["route"], names).notified(labels))


@pytest.mark.parametrize(
    ("labels", "receivers"),
    [
        ({"team": "shop"}, ["shop-pager"]),
        ({"team": "shop", "severity": "warning"}, ["ops", "shop-chat"]),
        ({"team": "shop", "severity": "info"}, []),
        ({"team": "shop", "namespace": "staging"}, []),
        ({"team": "shop", "alertname": "NomadQuorumLost", "exported_job": ""}, ["ops"]),
        ({"team": "web", "severity": "warning"}, ["ops", "chat"]),
        ({"team": "own"}, ["ops", "own"]),
        ({"team": "unknown"}, ["ops"]),
        ({}, ["ops"]),
    ],
)
def test_only_routes_that_ask_for_the_team_notify(merged, labels, receivers):
    """Their order and sub-routes count, and a route that catches all gets nothing."""
    assert receivers == notified(merged.read_text(), JOB | labels)


@pytest.mark.skipif(not AMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("amtool", AMTOOLS, ids=str)
@pytest.mark.parametrize(
    ("team", "receivers"), [("shop", "outrider/demo/nobody,shop-pager"), ("infra", "ops,outrider/demo/nobody")]
)
def test_amtool_agrees_and_nobody_is_notified_twice(merged, amtool, team, receivers):
    """A team whose receiver gets every alert anyway gets no second notification."""
    labels = [f"{name}={value}" for name, value in (JOB | {"team": team}).items()]

    said = amtool.run("config", "routes", "test", f"--config.file={merged}", *labels)

    assert receivers == said.stdout.strip(), said.stderr


def test_the_copies_are_renewed_and_can_be_left_out(merged):
    """A second merge does not copy the copies."""
    assert merged.read_text() == merged_alertmanager(SETTINGS, merged)[MERGED_FILE]
    assert ["ops"] == notified(
        merged_alertmanager(SETTINGS, merged, to_teams=False)[MERGED_FILE], JOB | {"team": "shop"}
    )


HOOKS = [{"name": name, "webhook_configs": [{"url": "http://127.0.0.1:1"}]} for name in ("pager", "all", "a", "b")]
CRITICAL_FIRST = [
    {"matchers": ['severity="critical"'], "receiver": "pager", "continue": True},
    {"matchers": ['team="a"'], "receiver": "a"},
]
LISTED = {"pager": ["critical"], "all": ["warning"]}


def merge_of(tmp_path, routes, listed, more=""):
    """Return the operator's file with *routes*, and its merge. *listed* has the severities of each receiver."""
    file = tmp_path / "alertmanager.yml"
    file.write_text(yaml.safe_dump({"route": {"receiver": "all", "routes": routes}, "receivers": HOOKS}))
    receivers = [{"name": name, "existing": {"receiver": name}, "severities": each} for name, each in listed.items()]
    settings = parse_settings(f"cluster: demo\nservers: [{{name: s, address: 's:1'}}]\nreceivers: {receivers}\n{more}")
    return file.read_text(), merged_alertmanager(settings, file)[MERGED_FILE]


@pytest.mark.parametrize(
    ("labels", "receivers"),
    [
        ({"team": "a", "severity": "warning"}, ("a",)),
        ({"team": "a", "severity": "warning", "together": "yes", "about": "a client"}, ("a",)),
        ({"team": "a"}, ("pager", "a")),
        ({"team": "unknown", "severity": "warning"}, ("all",)),
    ],
)
def test_the_catch_all_gets_no_alert_that_a_team_route_takes(tmp_path, labels, receivers):
    _, text = merge_of(tmp_path, CRITICAL_FIRST, LISTED)

    assert receivers == routing_in(text, "").notified(JOB | labels)


@pytest.mark.parametrize(
    ("listed", "more", "receiver"), [(LISTED | {"b": ["warning"]}, "", "b"), (LISTED, "follow_routes: false", "all")]
)
def test_a_receiver_that_only_the_settings_choose_gets_the_alerts_of_teams(tmp_path, listed, more, receiver):
    _, text = merge_of(tmp_path, CRITICAL_FIRST, listed, more)

    assert (receiver, "a") == routing_in(text, "").notified(JOB | {"team": "a", "severity": "warning"})


@pytest.mark.parametrize("group_by", [["alertname"], ["..."], []])
def test_a_copy_groups_by_job_and_keeps_its_times(tmp_path, group_by):
    times = {"group_wait": "7s", "group_interval": "2m", "repeat_interval": "1h"}
    team = {"matchers": ['team="a"'], "receiver": "a", "group_by": group_by, **times}
    _, text = merge_of(tmp_path, [team | {"routes": [{"match": {"severity": "critical"}, "group_by": []}]}], LISTED)

    *_, group = grouping_in(text).groups_of(fingerprint_of(JOB | {"team": "a", "task_group": "main"}))

    assert ("a", {"alertname", "cluster", "exported_job"}) == (group.receiver, set(dict(group.labels)))
    assert (7, 120, 3600) == (group.wait_seconds, group.interval_seconds, group.repeat_seconds)


def random_routes(draw, depth=2):
    choices = (
        *('team="a"', 'team=~"a|b"', 'team=~"b.*"', 'namespace="x"', 'exported_job=~"j.+"', 'cluster="demo"'),
        *('severity="critical"', 'severity!="critical"', 'service="db"', 'service!="db"', 'alertname="Watchdog"'),
    )
    return [
        {
            "matchers": draw.sample(choices, draw.randint(1, 2)),
            "receiver": draw.choice(HOOKS)["name"],
            "continue": draw.random() < 0.3,
            "routes": random_routes(draw, depth - 1),
        }
        for _ in range(draw.randint(0, 2 * depth))
    ]


@pytest.mark.parametrize("seed", range(25))
def test_a_job_alert_goes_where_random_routes_send_it(tmp_path, seed):
    """The settings list the receivers of an alert without a job, as `configure` writes them."""
    routes = random_routes(random.Random(seed))
    own = Routing("", {"receiver": "all", "routes": routes}, tuple(each["name"] for each in HOOKS))
    listed = {}
    for severity in ("critical", "warning"):
        for name in own.notified({"cluster": "demo", "severity": severity}):
            listed.setdefault(name, []).append(severity)
    after = routing_in(merge_of(tmp_path, routes, listed)[1], "")

    for values in product(("critical", "warning"), ("", "a", "b", "bb"), ("x", "y"), ("j", "job")):
        labels = JOB | dict(zip(("severity", "team", "namespace", "exported_job"), values, strict=True))
        assert set(own.notified(labels)) == set(after.notified(labels)), labels
        assert after.notified(labels | {"service": "db"})


def test_the_copies_of_a_route_have_no_yaml_anchors(tmp_path):
    _, text = merge_of(tmp_path, CRITICAL_FIRST, LISTED)

    assert not any(isinstance(event, yaml.AliasEvent) for event in yaml.parse(text))


def test_a_merge_for_three_teams_does_not_grow(tmp_path):
    """The inhibit rules take 517 of the lines, because no two sources can share a rule."""
    teams = [{"matchers": [f'team="{team}"'], "receiver": "a"} for team in ("b", "c")]
    more = "serve: {}\nalert_labels: {alert_source: outrider}\n"

    before, after = merge_of(tmp_path, CRITICAL_FIRST + teams, LISTED, more)

    assert len(after.splitlines()) - len(before.splitlines()) <= 992
