"""An upgrade or a new alert changes nothing by which Prometheus, Alertmanager and a pager know an open alert."""

import json
import subprocess
import sys
from dataclasses import replace
from itertools import product

import pytest
import yaml

from alert_rules.rule_set import rule_set
from compose.install.builder import generate
from compose.settings.file import parse_settings
from telemetry.alerting import alerts as definitions
from telemetry.alerting.alerts import WITH_PROMETHEUS
from tests.harness.alertmanager_model import routes_of
from tests.unpacking import LAST_RELEASE, check_out

ONE = "cluster: prod\nregion: eu\nservers: [{name: s, address: '127.0.1.1:4646'}]\n"
TWO = """clusters:
- {name: prod, region: eu, servers: [{name: s, address: '127.0.1.1:4646'}]}
- {name: test, region: eu, servers: [{name: s, address: '127.0.2.1:4646'}]}
"""
SERVE = "serve: {address: '127.0.0.1:4650'}\ndelivery: direct\n"
EXISTING = "receivers: [{name: ops, existing: {receiver: ops}}]\n"
OWN = """receivers:
- {name: all, webhook: {url: 'http://127.0.0.1:1'}, watchdog: true}
- {name: team, webhook: {url: 'http://127.0.0.1:2'}, teams: [shop], clusters: [prod, test]}
"""
SETTINGS = {
    "as configured": ONE + SERVE + EXISTING + "alert_labels: {alert_source: outrider}\n",
    "own receivers": ONE + SERVE + OWN + "rules: {NomadCommitSlow: {enabled: false}}\n",
    "without serve": ONE + OWN,
    "two clusters": TWO + SERVE + EXISTING,
}
THEIRS = """\
route:
  receiver: ops
  routes:
  - {receiver: shop, matchers: [team="shop"], continue: true}
  - {receiver: ops, matchers: [severity="critical"]}
  - {receiver: ops, matchers: [severity="warning"], mute_time_intervals: [weekend]}
receivers:
- {name: ops, webhook_configs: [{url: 'http://127.0.0.1:3'}]}
- {name: shop, webhook_configs: [{url: 'http://127.0.0.1:4'}]}
time_intervals: [{name: weekend, time_intervals: [{weekdays: [sunday]}]}]
"""
WEB = {"namespace": "default", "exported_job": "web", "incident": "2"}
SUBJECTS = (
    {},
    {"incident": "2"},
    WEB,
    WEB | {"team": "shop"},
    WEB | {"together": "yes", "about": "a client"},
    WEB | {"team": "shop", "together": "yes", "about": "a client"},
)
ABOUT_JOBS = {
    rule.alert for rule in rule_set(parse_settings(ONE + SERVE).rules).alerts if "exported_job" in rule.surely_labelled
} | {each.name for each in definitions.BY_NAME.values() if each.can_share}
BUILD = """
import json, pathlib, sys
from compose.install.builder import generate
from compose.settings.file import parse_settings
assert pathlib.Path(generate.__file__).is_relative_to(pathlib.Path.cwd())
settings = parse_settings(sys.argv[1])
print(json.dumps(generate.artefacts(settings) | generate.merged_alertmanager(settings, pathlib.Path(sys.argv[2]))))
"""


@pytest.fixture
def theirs(tmp_path):
    file = tmp_path / "alertmanager.yml"
    file.write_text(THEIRS)
    return file


@pytest.fixture(scope="module")
def last_release(tmp_path_factory):
    folder = tmp_path_factory.mktemp("release")
    check_out(LAST_RELEASE, folder)
    return folder


def load(text):
    return yaml.load(text, Loader=yaml.CSafeLoader)


def groups(route, labels):
    """Return the receiver, the matchers on the path and the grouping labels of each group that an alert joins."""
    found = routes_of(route, labels)
    return {(options["receiver"], path, frozenset(labels.keys() & options["group_by"])) for path, options in found}


def regrouped(names, before, after):
    """Return the alerts among *names* whose group keys differ between two configurations or fragments."""
    old, new = (config.get("route", config) for config in map(load, (before, after)))
    changed = set()
    for name, cluster, subject in product(names, ("prod", "test"), SUBJECTS):
        labels = {"alertname": name, "cluster": cluster, "region": "eu", "alert_source": "outrider"}
        if name in ABOUT_JOBS or (name.startswith("Nomad") and "exported_job" not in subject):
            labels |= subject
        for severity in ["none"] if name == "Watchdog" else ["critical", "warning"]:
            labels["severity"] = severity
            if any(not receiver.endswith("nobody") for receiver, *_ in groups(old, labels) ^ groups(new, labels)):
                changed.add(name)
    return changed


def rule_identities(files):
    """A reload keeps the state of a rule that has the same name, group and labels."""
    identities = {}
    for group in load(files["rules/nomad.yml"])["groups"]:
        for rule in group["rules"]:
            if "alert" in rule:
                identities[rule["alert"]] = (group["name"], rule["labels"])
    return identities


def without_decider(labels):
    return {name: value for name, value in labels.items() if name != "decided_by"}


def merged(text, theirs):
    return generate.merged_alertmanager(parse_settings(text), theirs)[generate.MERGED_FILE]


@pytest.mark.slow
@pytest.mark.parametrize("text", SETTINGS.values(), ids=SETTINGS)
def test_an_upgrade_keeps_every_group_key_and_the_state_of_every_rule(text, theirs, last_release):
    old = json.loads(subprocess.check_output([sys.executable, "-c", BUILD, text, theirs], cwd=last_release))
    theirs.write_text(old[generate.MERGED_FILE])
    rules = rule_identities(old)

    new = generate.artefacts(parse_settings(text)) | {generate.MERGED_FILE: merged(text, theirs)}

    now = rule_identities(new)
    if SERVE not in text:
        # The changelog names this label. The alerts that only `serve` decides could not fire.
        now = {name: (group, without_decider(labels)) for name, (group, labels) in now.items()}
        rules = {name: identity for name, identity in rules.items() if name in now or name not in WITH_PROMETHEUS}
    for file in old:
        if file in {"alertmanager.yml", generate.FRAGMENT_FILE, generate.MERGED_FILE}:
            assert set() == regrouped(rules, old[file], new[file]), file
    if SERVE not in text:
        del rules["NomadJobOutOfMemory"]  # Its severity was a template, which gave the same value.
    assert rules == {name: identity for name, identity in now.items() if name in rules}


@pytest.mark.parametrize("has_cluster", [True, False])
def test_a_new_alert_changes_no_other_group_key(has_cluster, theirs, monkeypatch):
    text = SETTINGS["as configured"]
    alerts = generate._routed_alerts(parse_settings(text))
    before = merged(text, theirs)
    urgent = replace(definitions.QUORUM_LOST, name="NomadNew")

    monkeypatch.setattr(definitions, "BY_NAME", {**definitions.BY_NAME, urgent.name: urgent})
    monkeypatch.setattr(generate, "_routed_alerts", lambda _: alerts | {urgent.name: has_cluster})

    assert {urgent.name} == regrouped([*alerts, urgent.name], before, merged(text, theirs))


def test_clusters_keep_their_shared_route_when_another_is_added(theirs):
    config = load(THEIRS)
    config["route"]["routes"].insert(0, {"receiver": "outrider/prod/nobody", "matchers": ['cluster=~"test|prod"']})
    theirs.write_text(yaml.safe_dump(config))
    third = "- {name: lab, region: eu, servers: [{name: s, address: '127.0.3.1:4646'}]}\n"

    routes = load(merged(TWO + third + EXISTING, theirs))["route"]["routes"]

    scopes = {each for route in routes for each in route["matchers"] if each.startswith("cluster")}
    assert {'cluster=~"test|prod"', 'cluster="lab"'} == scopes
