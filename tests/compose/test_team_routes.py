"""Alerts about a job reach the route that the operator's Alertmanager has for its team."""

import pytest
import yaml

from compose.alertmanager.notified import Routing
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
  - {receiver: chat, matchers: ['team!="shop"']}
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
        ({"team": "shop"}, ["ops", "shop-pager"]),
        ({"team": "shop", "severity": "warning"}, ["ops", "shop-chat"]),
        ({"team": "shop", "severity": "info"}, []),
        ({"team": "shop", "namespace": "staging"}, ["ops"]),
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
@pytest.mark.parametrize(("team", "second"), [("shop", "shop-pager"), ("infra", "outrider/demo/nobody")])
def test_amtool_agrees_and_nobody_is_notified_twice(merged, amtool, team, second):
    """A team whose receiver gets every alert anyway gets no second notification."""
    labels = [f"{name}={value}" for name, value in (JOB | {"team": team}).items()]

    said = amtool.run("config", "routes", "test", f"--config.file={merged}", *labels)

    assert f"ops,{second}" == said.stdout.strip(), said.stderr


def test_the_copies_are_renewed_and_can_be_left_out(merged):
    """A second merge does not copy the copies."""
    assert merged.read_text() == merged_alertmanager(SETTINGS, merged)[MERGED_FILE]
    assert ["ops"] == notified(
        merged_alertmanager(SETTINGS, merged, to_teams=False)[MERGED_FILE], JOB | {"team": "shop"}
    )
