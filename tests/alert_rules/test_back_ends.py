"""What must hold for every rule on every back end, and the documented limits of Mimir and Grafana."""

import json
import re
from functools import cache

import promql_parser as pp
import pytest

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import Severity
from alert_rules.model import budget
from alert_rules.notifications import alertmanager_config
from alert_rules.rule_set import NOMAD_FILE, rule_files, rule_set
from compose.settings.file import parse_settings
from telemetry.alerting import alerts
from telemetry.scrape.duration import parse_duration

VICTORIA, GRAFANA = "backend: victoriametrics", "backend: grafana"
SLOW_MIMIR = "backend: mimir\nscrape_interval: 1m\nevaluation_interval: 1m"
SLOW_PROMETHEUS = "scrape_interval: 1m\nevaluation_interval: 1m"
EVERYWHERE = pytest.mark.parametrize("text", ["", SLOW_PROMETHEUS, VICTORIA, SLOW_MIMIR, GRAFANA])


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


@EVERYWHERE
def test_no_rule_reads_alerts_and_no_template_queries(text):
    """Grafana has neither, and vmalert writes `ALERTS` too late to inhibit with it."""
    for rule in (rule for group in groups(text) for rule in group["rules"]):
        templates = " ".join((*rule.get("labels", {}).values(), *rule.get("annotations", {}).values()))

        assert "ALERTS" not in rule["expr"]
        assert not re.search(r"\{\{[^}]*\bquery\b", templates), rule["alert"]


@EVERYWHERE
def test_groups_are_within_the_limits_of_mimir_and_grafana_cloud(text):
    """A group has 20 rules and a tenant 35 groups at most. Grafana's import fails on the field `limit`."""
    assert len(groups(text)) <= 35
    for group in groups(text):
        assert 1 <= len(group["rules"]) <= 20, group["name"]
        assert {"name", "interval", "rules"} == set(group)


def test_intervals_are_multiples_of_ten_seconds_for_grafana():
    """The default interval of 5 s would be refused."""
    assert {0} == {parse_duration(group["interval"]) % 10 for group in groups(GRAFANA)}


def kept_seconds(rule):
    return rule.fallback_keep_seconds if rule.is_judged else rule.keep_firing_seconds


@pytest.mark.parametrize("text", [VICTORIA, SLOW_MIMIR, SLOW_PROMETHEUS], ids=["victoria", "mimir", "prometheus"])
def test_no_range_of_scraped_samples_runs_empty_in_a_gap(text):
    """An alert with a shorter range must keep firing for as long as a gap lasts."""
    times = settings(text).times
    unkept = [rule for rule in rules(text).alerting_rules if kept_seconds(rule) < times.gap_seconds]

    short = {
        (function, name)
        for rule in (*rules(text).recording, *unkept)
        for function, name, seconds in ranges(pp.parse(rule.expr))
        if ":" not in name and seconds < min(budget.window_seconds(times), budget.range_seconds(times))
    }

    # `serve` overrules a fall-back for two scrapes and a gap. A longer range would delay the page if `serve` dies.
    short -= {(function, "outrider_alert_overruled") for function in ("last_over_time", "max_over_time")}
    # The first only feeds an alert that never notifies. The second limits how long a dead exporter counts as restarting.
    assert short <= {("delta", "nomad_client_allocs_cpu_throttled_periods"), ("max_over_time", "up")}


def shapes(text):
    """Return each rule without its times."""
    return {
        rule.get("alert") or rule["record"]: re.sub(
            r"\s+|(\d+(\.\d+)?(ms|[smhd])?)+", "", rule["expr"] + str(rule.get("annotations"))
        )
        for group in groups(text)
        for rule in group["rules"]
        if rule.get("alert") != "OutriderRulesFailing"
    }


@EVERYWHERE
def test_the_rules_have_one_form(text):
    """Only their times follow the intervals."""
    assert shapes("") == shapes(text)


@pytest.mark.parametrize("form", ["standard", "verdicts", "portable"])
def test_the_setting_form_is_accepted_and_changes_no_rule(form):
    """Released settings files have it."""
    assert groups("") == groups(f"backend: {{form: {form}}}")


@pytest.mark.parametrize(("text", "is_there"), [("backend: {remote_write: true}", True), (VICTORIA, False)])
def test_the_alert_about_failing_rules_is_only_where_prometheus_evaluates(text, is_there):
    """On another ruler it could never fire, and its owner would rely on it."""
    assert is_there == ("OutriderRulesFailing" in {rule.alert for rule in rules(text).alerts})


def inhibited(text):
    """Return the pairs of an alert and one that it inhibits. Leave out the rules that inhibit only a fall-back."""
    return {
        (cause.split('"')[1], target)
        for rule in alertmanager_config(settings(text))["inhibit_rules"]
        if 'decided_by="prometheus"' not in rule["target_matchers"]
        for cause in rule["source_matchers"]
        if cause.split('"')[1] in BY_NAME
        for target in rule["target_matchers"][0].split('"')[1].split("|")
    }


def test_alertmanager_inhibits_no_page_of_serve_and_no_alert_about_a_job():
    """Alertmanager drops the end of an inhibited alert, and can then take the next outage for a repeat."""
    pairs = inhibited("")
    targets = [BY_NAME[target] for _, target in pairs]

    assert ("NomadQuorumLost", "NomadServerDown") in pairs
    assert [] == [spec.alert for spec in targets if spec.severity is Severity.CRITICAL]
    assert [] == [spec.alert for spec in targets if spec.judged and "exported_job" in spec.judged.subject]
    assert set() == pairs & {(target, cause) for cause, target in pairs}


@pytest.mark.parametrize("name", alerts.WITH_PROMETHEUS)
def test_an_alert_of_serve_has_the_defaults_of_its_table_and_a_rule_only_as_a_fallback(name):
    spec, alert = BY_NAME[name], alerts.WITH_PROMETHEUS[name]

    assert (alert, alert.for_seconds, alert.has_fallback) == (spec.judged, spec.hold_seconds, bool(spec.fallback))
    assert alert.numbers.items() <= {(number.name, number.default) for number in spec.numbers}
    assert alert.has_fallback == rules("").alert(name).has_rule


@pytest.mark.parametrize(
    "name",
    [
        *("NomadCommitSlow", "NomadFollowersSlow", "NomadRaftSaturated"),
        *("NomadPlanQueueBacklog", "NomadEvaluationBacklog", "NomadTaskThrottled"),
        *("NomadServerMemoryLow", "NomadClientDiskFilling", "NomadClientExhausted"),
    ],
)
def test_a_threshold_reads_only_scraped_series(name):
    """Grafana writes no staleness markers. One slow evaluation would stay in a recorded series for longer than `for`."""
    rule = rules(GRAFANA).alert(name)

    _, expression = rule.named()
    assert "outrider:" not in str(expression)
    assert rule.hold_seconds > max((seconds for _, _, seconds in ranges(pp.parse(rule.expr))), default=0)


def test_each_for_outlasts_three_scrapes():
    """With scrapes every minute, one failed scrape would fill a hold of a minute."""
    assert 180 == rules("scrape_interval: 1m").alert("OutriderExporterDown").hold_seconds
