"""What must hold for every rule in the portable form, and the documented limits of Mimir and Grafana."""

import json
import re
import statistics
from functools import cache
from pathlib import Path

import promql_parser as pp
import pytest
from alert_rules.portable import left_out

from alert_rules import budget
from alert_rules.alertmanager import alertmanager_config
from alert_rules.alerts import BY_NAME, SPECS
from alert_rules.output.rules_page import lengths
from alert_rules.rule_set import NOMAD_FILE, rule_files, rule_set
from alert_rules.settings import SHIPPED, Severity
from compose.settings.file import parse_settings
from telemetry.scrape.duration import parse_duration

VICTORIA, GRAFANA = "backend: victoriametrics", "backend: grafana"
SLOW_MIMIR = "backend: mimir\nscrape_interval: 1m\nevaluation_interval: 1m"
SLOW_PROMETHEUS = "scrape_interval: 1m\nevaluation_interval: 1m"
PORTABLE = pytest.mark.parametrize("text", [VICTORIA, SLOW_MIMIR, GRAFANA], ids=["victoria", "mimir", "grafana"])


@cache
def settings(text):
    servers = [{"name": f"s{number}", "address": f"127.0.0.{number}:4646"} for number in (1, 2, 3)]
    return parse_settings(f"cluster: demo\nservers: {json.dumps(servers)}\n{text}").rules


@cache
def rules(text):
    return rule_set(settings(text))


@cache
def groups(text):
    return rule_files(settings(text))[NOMAD_FILE]["groups"]


def ranges(tree, function=""):
    """Yield function, series and seconds of each range outside subqueries."""
    match tree:
        case pp.MatrixSelector():
            yield function, tree.vector_selector.name, tree.range.total_seconds()
        case pp.Call():
            for argument in tree.args:
                yield from ranges(argument, tree.func.name)
        case pp.BinaryExpr():
            yield from (*ranges(tree.lhs), *ranges(tree.rhs))
        case pp.ParenExpr() | pp.UnaryExpr() | pp.AggregateExpr():
            yield from ranges(tree.expr, function)


@PORTABLE
def test_no_rule_reads_alerts_and_no_template_queries(text):
    """Grafana has neither, and vmalert writes `ALERTS` too late to inhibit with it."""
    for rule in (rule for group in groups(text) for rule in group["rules"]):
        templates = " ".join((*rule.get("labels", {}).values(), *rule.get("annotations", {}).values()))

        assert "ALERTS" not in rule["expr"]
        assert not re.search(r"\{\{[^}]*\bquery\b", templates), rule["alert"]


@PORTABLE
def test_groups_are_within_the_limits_of_mimir_and_grafana_cloud(text):
    """A group has 20 rules and a tenant 35 groups at most. Grafana's import fails on the field `limit`."""
    assert len(groups(text)) <= 35
    for group in groups(text):
        assert 1 <= len(group["rules"]) <= 20, group["name"]
        assert {"name", "interval", "rules"} == set(group)


def test_intervals_are_multiples_of_ten_seconds_for_grafana():
    """The default interval of 5 s would be refused."""
    assert {0} == {parse_duration(group["interval"]) % 10 for group in groups(GRAFANA)}


@pytest.mark.parametrize("text", [VICTORIA, GRAFANA])
def test_no_page_reads_a_recorded_series(text):
    """The expected number of servers is exempt, because it is a constant."""
    pages = [rule for rule in rules(text).alerts if rule.severity is Severity.CRITICAL]

    read = {(rule.alert, name) for rule in pages for name in rule.query.metrics if ":" in name}

    assert len(pages) > 4
    assert set() == {(alert, name) for alert, name in read if name != "outrider:servers_expected"}


def test_no_page_waits_for_a_failed_scrape_of_an_agent():
    """A scraper that dies with its host reports none."""
    pages = [rule for rule in rules(VICTORIA).alerts if rule.severity is Severity.CRITICAL]

    assert [] == [rule.alert for rule in pages if re.search(r'\bup\{role="(?!exporter)[^}]*\}[^=<>]*== 0', rule.expr)]


@pytest.mark.parametrize("text", [VICTORIA, SLOW_MIMIR, SLOW_PROMETHEUS], ids=["victoria", "mimir", "prometheus"])
def test_no_range_of_scraped_samples_runs_empty_in_a_gap(text):
    """An alert with a shorter range must keep firing for as long as a gap lasts."""
    times = settings(text).times
    unkept = [rule for rule in rules(text).alerts if rule.keep_firing_seconds < times.gap_seconds]

    short = {
        (function, name)
        for rule in (*rules(text).recording, *unkept)
        for function, name, seconds in ranges(pp.parse(rule.expr))
        if ":" not in name and name != "ALERTS" and seconds < budget.window_seconds(times)
    }

    # The first only feeds an alert that never notifies. The second limits how long a dead exporter counts as restarting.
    assert short <= {("delta", "nomad_client_allocs_cpu_throttled_periods"), ("max_over_time", "up")}


def test_every_alert_is_there_or_has_a_replacement():
    """Both forms come from the same definitions."""
    assert {rule.alert for rule in rule_set(SHIPPED).alerts} - set(left_out(settings(VICTORIA))) == {
        rule.alert for rule in rules(VICTORIA).alerts
    }
    assert set(left_out(settings(VICTORIA))) <= set(BY_NAME)


@pytest.mark.parametrize(("text", "is_there"), [("backend: {remote_write: true}", True), (VICTORIA, False)])
def test_the_alert_about_failing_rules_is_only_where_prometheus_evaluates(text, is_there):
    """On another ruler it could never fire, and its owner would rely on it."""
    assert is_there == ("OutriderRulesFailing" in {rule.alert for rule in rules(text).alerts})


@pytest.mark.parametrize("text", [VICTORIA, GRAFANA, SLOW_PROMETHEUS], ids=["victoria", "grafana", "prometheus"])
def test_alerts_are_short_enough_to_review(text):
    """Two portable pages are exempt: a page reads no recorded series there, so its parts cannot have names."""
    measured = lengths(settings(text))
    limits = {"NomadQuorumLost": 1_350, "NomadJobDown": 1_500} if settings(text).is_portable else {}

    assert statistics.median(measured.values()) <= 250
    assert {} == {alert: length for alert, length in measured.items() if length > limits.get(alert, 800)}


def inhibited(text):
    """Return each pair of a cause and an alert that Alertmanager inhibits with it."""
    return {
        (rule["source_matchers"][0].split('"')[1], target)
        for rule in alertmanager_config(settings(text))["inhibit_rules"]
        for target in rule["target_matchers"][0].split('"')[1].split("|")
    }


def test_alertmanager_keeps_one_job_at_one_notification_and_never_mutes_both():
    """Two alerts that inhibit each other would both stay silent."""
    pairs = inhibited(VICTORIA)

    assert {("NomadJobDown", "NomadJobCrashLooping"), ("NomadJobCrashLooping", "NomadDeploymentFailed")} <= pairs
    assert set() == pairs & {(target, cause) for cause, target in pairs}
    assert {name for pair in pairs for name in pair} <= {rule.alert for rule in rules(VICTORIA).alerts}


def test_a_warning_about_a_job_outlasts_a_restart_of_the_exporter():
    """Without `ALERTS` only `keep_firing_for` holds it open."""
    owned = [rules(VICTORIA).alert(spec.alert) for spec in SPECS if spec.is_owned and spec.severity is Severity.WARNING]

    assert 60 <= min(rule.keep_firing_seconds for rule in owned)


def test_an_alert_that_kept_itself_open_remembers_its_event_for_a_day():
    """A region that stays cut off would be reported as resolved after ten minutes."""
    assert "nomad_serf_member_failed[1d]" in rules(VICTORIA).alert("NomadRegionCutOff").expr


@PORTABLE
@pytest.mark.parametrize("alert", ["NomadJobDown", "NomadQuorumLost"])
def test_a_page_carries_its_detail_except_on_grafana(text, alert):
    """If a ruler keeps `__name__`, each new detail resolves the page and opens another."""
    rule = rules(text).alert(alert)

    assert [text != GRAFANA] * 2 == ["__name__" in rule.expr, "__name__" in rule.description]


def test_a_hold_outlasts_three_scrapes():
    """With scrapes every minute, one failed scrape would fill a hold of a minute."""
    assert 180 == rules("scrape_interval: 1m").alert("OutriderExporterDown").hold_seconds


@pytest.mark.parametrize(
    ("stack", "text"),
    [
        ("VictoriaMetrics", VICTORIA),
        ("Grafana-managed alerting", GRAFANA),
        ("Prometheus, only `scrape_interval: 1m`", "scrape_interval: 1m"),
        ("Prometheus, both intervals `1m`", SLOW_PROMETHEUS),
    ],
)
def test_the_manual_gives_the_promised_times(stack, text):
    """Its table follows the rules."""
    alerts = ("NomadQuorumLost", "NomadJobDown", "NomadClientDown")
    times = " | ".join(f"{rules(text).alert(alert).promised_seconds(settings(text).times):.0f}" for alert in alerts)

    assert f"| {stack} | {times} |" in (Path(__file__).parents[2] / "compose/BACKENDS.md").read_text(encoding="utf-8")
