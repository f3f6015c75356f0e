"""The rules for direct delivery: the fall-backs' cases, their relation to `serve`, and the promised times."""

import json
import re
from dataclasses import replace

import pytest

from alert_rules.alerts import BY_NAME, SPECS
from alert_rules.choices.settings import SHIPPED, SHIPPED_DIRECT, Delivery
from alert_rules.model import budget
from alert_rules.queries.series import BY_METRICS, FALLBACK
from alert_rules.rule_set import NOMAD_FILE, reliable_seconds, rule_files, rule_set
from compose.inspection.check.needed import rule_names
from compose.settings.file import parse_settings
from compose.settings.thresholds import thresholds_of
from telemetry.alerting import alerts
from tests.alert_rules.asking import rules_in
from tests.alert_rules.case_table import GAP, given, of, row, since, table, until
from tests.alert_rules.collection import case_problems, case_trials, crossed
from tests.alert_rules.trial import CaseTrial
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
SERVERS = "servers: [{name: s1, address: 's:1'}, {name: s2, address: 's:2'}, {name: s3, address: 's:3'}]"
BACK_ENDS = ("", "backend: victoriametrics", "backend: grafana", "backend: mimir\nscrape_interval: 60s")
WITH_FALLBACK = {spec.alert for spec in SPECS if spec.fallback}
FAILING = of("outrider_delivery_failing_seconds", "e", alertmanager="a")


def settings(text):
    return parse_settings(f"cluster: c\ndelivery: direct\nserve: {{}}\n{SERVERS}\n{text}").rules


def judges(name):
    return of("outrider_alert_judged_seconds", "e", alert=name)


def firing(alert):
    return of("outrider_alert_firing", "e", alertname=alert.name)


def core_cases(alert, *more):
    """Return cases in which the metrics show the fault, beside a `serve` that has an open record."""
    judged, record = judges(alert.name), firing(alert)
    spec = BY_NAME[alert.name]
    kept = rule_set(SHIPPED_DIRECT).alert(alert.name).keep_firing_seconds
    return table(
        alert.name,
        given({BY_METRICS[alert].name: 1, judged: 1, record: 1, FAILING: 0}, servers_up=3),
        row("serve reports the fault too", 1),
        row("serve has just found the fault", 1, {record: since(0)}),
        row("serve sees health", False, {record: None}),
        row("serve has just seen the recovery", False, {record: until(5 + kept)}),
        row("the record ended while Prometheus restarted", False, {record: until(15 + kept, then=GAP)}),
        row("serve has just died in the outage", 1, dict.fromkeys((judged, record, FAILING), until(5))),
        row("one scrape of a healthy serve fails", False, {record: None, judged: until(5), FAILING: until(5)}),
        row("serve cannot deliver", 1, {record: None, judged: until(15)}),
        row("serve still runs with the relay", 1, {record: None, FAILING: None}),
        *more,
        seconds=120,
        severity=spec.severity.value,
    )


def under_another_name(alert, other):
    return row("serve reports the outage under the other name", 1, {firing(alert): None, firing(other): 1})


def undelivered_loss(alert=alerts.MANY_CLIENTS_DOWN):
    usual = {BY_METRICS[alert].name: 1, judges(alert.name): until(15), FAILING: 25}
    return table(
        alert.name,
        given(usual, client_loss_confirmed=1, client_loss_lasts=1),
        row("serve has dismissed the loss", False),
        row("serve cannot deliver its page", 1, {firing(alert): 1}),
        row("serve cannot deliver its page about the zone", 1, {firing(alerts.ZONE_DOWN): 1}),
        row("serve delivers its page", False, {firing(alert): 1, judges(alert.name): 1}),
        severity="critical",
    )


def undelivered(name, judged, after, **options):
    """Return cases in which *name* fires once `serve` has been cut off from Alertmanager for *after* seconds."""

    def cut_off(seconds):
        return {FAILING: lambda ago: max(0, seconds - ago), judges(judged): until(seconds - 5)}

    return table(
        name,
        {of("up", "e", role="exporter"): 1, of("outrider_jobs_left_out", "e"): 0, judges(judged): 1, FAILING: 0},
        row("serve delivers", False),
        row("serve is cut off", 1, cut_off(after)),
        row("the servers fail meanwhile", 1, cut_off(after), servers_in_outage=since(10, before=0)),
        row("the cut is too short", False, cut_off(after - 5)),
        row("one of two Alertmanagers is down", False, {FAILING.replace('"a"', '"b"'): 1_000}),
        row("serve still runs with the relay", 1, {FAILING: None}),
        seconds=after + 30,
        **options,
    )


def with_for(alert=alerts.TWO_LEADERS):
    second = of("outrider:leader", "s2")
    return table(
        alert.name,
        {of("outrider:leader"): 1, second: 1, FAILING: 0},
        row("the fault has lasted", 1, {second: since(20)}),
        row("the fault is too young", False, {second: since(15)}),
        row("serve may be restarting", False, {judges(alert.name): until(85)}),
        row("serve is gone", 1, {judges(alert.name): until(95)}),
        seconds=120,
        severity="critical",
    )


def without_samples():
    ended = until(100, then=GAP)
    return table(
        "OutriderExporterDown",
        {of("up", "e", role="exporter"): ended},
        row("serve is no target any more", 0),
        row("Prometheus stores nothing", False, servers_expected=ended),
        seconds=120,
    )


def own_trials():
    for cases in (
        core_cases(alerts.QUORUM_LOST, under_another_name(alerts.QUORUM_LOST, alerts.NO_LEADER)),
        core_cases(alerts.NO_LEADER, under_another_name(alerts.NO_LEADER, alerts.QUORUM_LOST)),
        core_cases(alerts.AT_RISK),
        undelivered_loss(),
        # A scrape, an evaluation and `group_wait` add 15 s, and 85 s are promised.
        undelivered("OutriderJobsUnwatched", "OutriderJobsUnwatched", 65),
        undelivered("OutriderBlind", "NomadJobDown", 910, severity="critical"),
        with_for(),
        without_samples(),
    ):
        rows = list(cases)
        yield CaseTrial(f"beside serve: {rows[0].table}", tuple(crossed(rows)), delivery=Delivery.DIRECT)


def is_of_relay(case):
    """Return whether *case* has a relayed record, or expects NomadQuorumAtRisk to wait for a restart of `serve`."""
    if case.alert == alerts.AT_RISK.name and "serve died" in case.name:
        return True
    return any(selector.startswith(("outrider_alert{", "outrider:open_")) for selector in case.series)


def sending(part):
    """Return *part* with the series by which each `serve` shows that it delivers."""
    series = dict(part.case.series)
    for selector in part.case.series:
        if selector.startswith("outrider_alert_judged_seconds"):
            labels = re.sub(r'alert="\w+"', 'alertmanager="a"', selector.partition("{")[2])
            series["outrider_delivery_failing_seconds{" + labels] = f"0x{part.case.end / part.case.interval:.0f}"
    return replace(part, case=replace(part.case, series=series))


def shared_trials():
    """Yield the relay's trials of the fall-backs, unless they give a condition that is part of an alert here."""
    subjects = WITH_FALLBACK | {series.name for series in FALLBACK.values()}
    inlined = {series.name for series in BY_METRICS.values()} - rule_names(SHIPPED_DIRECT)
    for trial in case_trials():
        if trial.subjects & subjects and not (trial.given | trial.subjects) & inlined:
            parts = tuple(sending(part) for part in trial.parts if not is_of_relay(part.case))
            if parts:
                yield replace(trial, parts=parts, delivery=Delivery.DIRECT)


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("trial", [*own_trials(), *shared_trials()], ids=lambda trial: trial.name)
def test_the_direct_rules_pass_the_cases(trial):
    """A fall-back detects the same faults as with the relay."""
    assert [] == case_problems(PROMTOOLS[-1], trial)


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


def test_every_alert_is_listed_with_the_labels_of_the_relay():
    """Routes and silences are built from this list."""
    for relayed in rule_set(SHIPPED).alerts:
        rule = rule_set(SHIPPED_DIRECT).alert(relayed.alert)

        assert (relayed.labels, relayed.surely_labelled) == (rule.labels, rule.surely_labelled)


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
