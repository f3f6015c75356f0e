"""The rule file beside `serve`: which of its alerts have a rule, and when its pages and warnings arrive."""

import json
import re

import pytest

from alert_rules.alerts import BY_NAME, SPECS
from alert_rules.model import budget
from alert_rules.rule_set import NOMAD_FILE, reliable_seconds, rule_files, rule_set
from compose.inspection.check.needed import rule_names
from compose.settings.file import parse_settings
from compose.settings.thresholds import thresholds_of
from telemetry.alerting import alerts
from tests.alert_rules.asking import rules_in

SERVERS = "servers: [{name: s1, address: 's:1'}, {name: s2, address: 's:2'}, {name: s3, address: 's:3'}]"
BACK_ENDS = ("", "backend: victoriametrics", "backend: grafana", "backend: mimir\nscrape_interval: 60s")
WITH_FALLBACK = {spec.alert for spec in SPECS if spec.fallback}


def settings(text):
    return parse_settings(f"cluster: c\nserve: {{}}\n{SERVERS}\n{text}").rules


@pytest.mark.parametrize("text", [*BACK_ENDS, "rules: {NomadTwoLeaders: {for: 5m}}"])
def test_the_file_has_only_rules_on_metrics(text):
    """An alert of `serve` is a rule only as a fall-back, and its label says so."""
    chosen = settings(text)
    rules = rules_in(rule_files(chosen)[NOMAD_FILE])

    labels = {rule["alert"]: rule["labels"] for rule in rules if "alert" in rule}

    assert [] == re.findall("outrider:open_|disproved|__name__|<cause>", json.dumps(rules))
    assert WITH_FALLBACK == labels.keys() & alerts.WITH_PROMETHEUS.keys()
    assert WITH_FALLBACK == {name for name in labels if labels[name].get("decided_by") == "prometheus"}
    assert rule_names(chosen) <= {rule.get("alert") or rule["record"] for rule in rules}


@pytest.mark.parametrize("text", BACK_ENDS)
def test_the_back_end_delays_no_page_of_serve(text):
    """`outrider alert list` prints these times."""
    chosen = settings(text)

    assert 20 == reliable_seconds(rule_set(chosen).alert("NomadQuorumLost"), chosen)
    assert 50 == reliable_seconds(rule_set(chosen).alert("NomadJobDown"), chosen)


@pytest.mark.parametrize("text", BACK_ENDS)
def test_a_warning_of_serve_waits_for_its_inhibitor_from_prometheus(text):
    """Only the inhibitor is delayed by the back end."""
    chosen = settings(text)
    times, thresholds = chosen.times, thresholds_of(chosen)

    for name, alert in alerts.WITH_PROMETHEUS.items():
        for cause in map(rule_set(chosen).alert, BY_NAME[name].silenced_by):
            arrives = budget.firing_seconds(cause.onset, cause.hold_seconds, times) + times.delay_seconds
            assert cause.is_judged or arrives <= thresholds.for_seconds(alert) + times.group_wait_seconds, name
