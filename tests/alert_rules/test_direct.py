"""The rules for direct delivery: the fall-backs' cases, their relation to `serve`, and the promised times."""

import json
import re

import pytest

from alert_rules.alerts import BY_NAME, SPECS
from alert_rules.choices.settings import SHIPPED, Delivery
from alert_rules.model import budget
from alert_rules.rule_set import NOMAD_FILE, reliable_seconds, rule_files, rule_set
from compose.inspection.check.needed import rule_names
from compose.settings.file import parse_settings
from compose.settings.thresholds import thresholds_of
from telemetry.alerting import alerts
from tests.alert_rules.asking import rules_in
from tests.alert_rules.case_table import GAP, given, of, row, since, table, until
from tests.alert_rules.collection import case_problems, crossed
from tests.alert_rules.trial import CaseTrial
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
SERVERS = "servers: [{name: s1, address: 's:1'}, {name: s2, address: 's:2'}, {name: s3, address: 's:3'}]"
BACK_ENDS = ("", "backend: victoriametrics", "backend: grafana", "backend: mimir\nscrape_interval: 60s")
WITH_FALLBACK = {spec.alert for spec in SPECS if spec.fallback}
SERVE = of("up", "e", role="exporter")
FAILING = of("outrider_delivery_failing_seconds", "e", alertmanager="a")


def settings(text):
    return parse_settings(f"cluster: c\ndelivery: direct\nserve: {{}}\n{SERVERS}\n{text}").rules


def overruled(name):
    return of("outrider_alert_overruled", "e", alert=name)


def page_beside_serve():
    series = overruled("NomadQuorumLost")
    return table(
        "NomadQuorumLost",
        given({series: 1, overruled("NomadNoLeader"): 0}, servers_up=1, servers_quorum=2, leader_signals=0),
        row("serve sees health", False),
        row("serve reports the fault too, or cannot tell", 1, {series: until(10, then=0)}),
        row("one scrape of a healthy serve fails", False, {series: until(5)}),
        row("serve has died", 1, {series: until(20)}),
        row("serve died while Prometheus restarted", 1, {series: until(20, then=GAP)}),
        row("one of two processes sees health", False, {series.replace('"e"', '"f"'): 0}),
        row("a server has a leader", False, {series: 0}, leader_signals=1),
        row("a majority answers", False, {series: 0}, servers_up=2),
        severity="critical",
    )


def client(name="c1", zone="a"):
    return of("up", name, role="client", datacenter=zone)


def server(name="s1", zone="a"):
    return of("up", name, role="server", datacenter=zone)


def rising(ago):
    return 1_000 - ago


def after_a_restart_of_prometheus():
    """It stopped 20 s ago, and has marked none of its series stale."""
    heartbeats = of("nomad_raft_rpc_processHeartbeat_count", role="server", datacenter="a")
    return table(
        "outrider:leader_signals",
        {server(): 1, heartbeats: rising, of("outrider:leader_heard"): until(20, then=GAP)},
        row("the server still hears a leader", 1),
        row("it hears none any more", 0, {heartbeats: lambda ago: rising(max(ago, 20))}),
        row(
            "it has died",
            0,
            {server(): since(15, 0, before=1), heartbeats: lambda ago: rising(ago) if ago >= 20 else GAP},
        ),
        row(
            "it has been scraped only once after a minute",
            1,
            {
                server(): lambda ago: GAP if 0 < ago < 60 else 1,
                heartbeats: lambda ago: GAP if 0 < ago < 60 else rising(ago),
                of("outrider:leader_heard"): until(60, then=GAP),
            },
        ),
        seconds=120,
    )


def two_leaders():
    one, other = (of("nomad_nomad_eval_dequeue_count", name, role="server", datacenter="a") for name in ("s1", "s2"))
    return table(
        "NomadTwoLeaders",
        {server(): 1, server("s2"): 1, one: rising, other: rising},
        row("both lead", 2),
        row(
            "one led before a restart of Prometheus",
            False,
            {one: lambda ago: rising(max(ago, 90)), of("outrider:leader"): until(90, then=GAP)},
            {of("outrider:leader", "s2"): 1},
        ),
        seconds=120,
        severity="critical",
    )


def warning_beside_serve():
    series = overruled("NomadClientDown")
    drained = of("nomad_client_allocations_running", "c1", node_scheduling_eligibility="ineligible")
    return table(
        "NomadClientDown",
        {client(): 0, client("c2"): 1, series: 0},
        row("serve cannot report it", 0),
        row("serve may be restarting", False, {series: until(85, then=0)}),
        row("serve is gone", 0, {series: until(105)}),
        row("the client may be restarting", False, {client(): since(30, 0, before=1)}),
        row("the client was drained", False, {drained: until(125), client(): since(120, 0, before=1)}),
        row(
            "it was drained, came back and died",
            0,
            {drained: until(125), client(): lambda ago: int(ago > 120 or 45 < ago < 90)},
        ),
        seconds=150,
        labels={"instance": "c1", "datacenter": "a"},
    )


def drained_long_ago():
    drained = of("nomad_client_allocations_running", "c1", node_scheduling_eligibility="ineligible")
    replaced = of("outrider_verdict_client_replaced", "e", agent="c1")
    return table(
        "outrider:clients_down",
        {client(): since(900, 0, before=1), client("c2"): 1},
        row("the client died", 1),
        row("it was drained first", 0, {drained: until(905)}),
        row("it was drained, and then eligible again", 1, {drained: until(960)}),
        row("serve has seen its replacement, and has died", 0, {replaced: lambda ago: 1 if 600 < ago < 860 else None}),
        row(
            "it was replaced, came back and died",
            1,
            {
                replaced: lambda ago: 1 if 600 < ago < 860 else None,
                client(): lambda ago: int(ago > 900 or 300 < ago < 600),
            },
        ),
        seconds=1_000,
    )


def without_raft_metrics():
    return table(
        "NomadNoLeader",
        given(leader_signals=0, servers_blind=0),
        row("one server has just restarted", 0, servers_blind=1),
        row("a filter drops the metrics of all", False, servers_blind=3),
        severity="critical",
    )


def zones():
    return table(
        "NomadZoneDown",
        {server(): 0, client(): 0, server("s2", "b"): 1, client("c2", "b"): 0},
        row("all its agents are down", 0),
        row("a client answers", False, {client("c3"): 1}),
        row("a server answers", False, {server("s3"): 1}),
        row("it has only a server", False, {client(): None}),
        row("it is restarting", False, {server(): since(15, 0, before=1)}),
        severity="critical",
        labels={"datacenter": "a"},
    )


def many_clients():
    return table(
        "NomadManyClientsDown",
        given(clients_down=2, clients_targeted=10),
        row("a fifth is down", 2),
        row("fewer are down", False, clients_targeted=11),
        row("one of two is down", False, clients_down=1, clients_targeted=2),
        row("they are restarting", False, clients_down=since(20, 2, before=0)),
        severity="critical",
    )


def unwatched():
    series = overruled("OutriderJobsUnwatched")
    return table(
        "OutriderJobsUnwatched",
        {SERVE: 1, series: 1},
        row("serve delivers", False),
        row("serve is cut off from Alertmanager", 1, {series: since(60, 0, before=1)}),
        row("the cut is too short", False, {series: since(55, 0, before=1)}),
        row("serve is older than the rules, or runs with the relay", 1, {series: None}),
        row("serve keeps restarting", 1, {SERVE: lambda ago: int(ago % 20 == 0), series: None}),
        row("serve is dead", False, {SERVE: until(70, then=0), series: until(70)}),
        seconds=120,
    )


def blind():
    judged = of("outrider_alert_judged_seconds", "e", alert="NomadJobDown")
    return table(
        "OutriderBlind",
        {SERVE: 1, of("outrider_jobs_left_out", "e"): 0, judged: 1, FAILING: 0},
        row("serve delivers", False),
        row("serve is cut off", 1, {judged: until(905)}),
        row("the cut is too short", False, {judged: until(900)}),
        row("serve still runs with the relay", 1, {FAILING: None}),
        seconds=940,
        severity="critical",
    )


def without_samples():
    ended = until(100, then=GAP)
    return table(
        "OutriderExporterDown",
        {SERVE: ended},
        row("serve is no target any more", 0),
        row("Prometheus stores nothing", False, servers_expected=ended),
        seconds=120,
    )


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.parametrize(
    "cases",
    [
        page_beside_serve,
        after_a_restart_of_prometheus,
        two_leaders,
        warning_beside_serve,
        drained_long_ago,
        without_raft_metrics,
        zones,
        many_clients,
        unwatched,
        blind,
        without_samples,
    ],
)
def test_the_direct_rules_pass_the_cases(cases):
    """test_plain_worlds.py has the faults of servers."""
    trial = CaseTrial(cases.__name__, tuple(crossed(list(cases()))), delivery=Delivery.DIRECT)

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
        rule = rule_set(SHIPPED).alert(relayed.alert)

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
