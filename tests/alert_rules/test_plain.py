"""What makes the rules plain, in the rule file and in the mixin."""

import json
import re
from dataclasses import replace
from functools import cache

import pytest

from alert_rules.alerts import BY_NAME, SPECS
from alert_rules.choices.settings import SHIPPED, Choice
from alert_rules.mixin import rules as mixin
from alert_rules.output.mixin_files import PROMETHEUS_FILE, RULES_FILE, mixin_files
from alert_rules.queries.alert_labels import labels_of
from alert_rules.queries.parsing import parse
from alert_rules.queries.promql import resolve
from alert_rules.queries.tree import Selector, Subquery, selectors, walk
from alert_rules.reach import Reach
from alert_rules.rule_set import NOMAD_FILE, rule_files, rule_set
from compose.settings.file import parse_settings
from dashboards.render import dashboard_files
from tests.alert_rules.asking import rules_in
from tests.alert_rules.mutation_graph import name_of

OF_RELEASED_DASHBOARDS = """
autopilot_healthy client_silent clients_down clients_gone clients_targeted clients_unheard commit_milliseconds
contact_milliseconds elections evaluations_blocked evaluations_ready evaluations_unacked failure_tolerance group_oom_kills
heartbeats_active heartbeats_missed job_missing leader leader_heard leader_signals lease_losses nodes_draining
own_contact_seconds plan_queue raft_busy_ratio raft_lag_entries scheduling_milliseconds server_up servers_blind
servers_expected servers_quorum servers_up task_memory_bytes task_memory_reserved_bytes voters_healthy voters_quorum
"""
SERVERS = "servers: [{name: s1, address: 's:1'}, {name: s2, address: 's:2'}, {name: s3, address: 's:3'}]"
BACK_ENDS = {"prometheus": "", "victoriametrics": "backend: victoriametrics", "slow": "scrape_interval: 1m"}
each_file = pytest.mark.parametrize("file", [*BACK_ENDS, "mixin"])


@cache
def rules(file):
    """Return each rule of a file by its name."""
    if file == "mixin":
        content, _ = mixin.mixin_file(SHIPPED)
    else:
        text = f"cluster: c\nserve: {{}}\n{SERVERS}\n{BACK_ENDS[file]}"
        content = rule_files(parse_settings(text).rules)[NOMAD_FILE]
    return {name_of(rule): rule for rule in rules_in(content)}


def inputs(rule):
    return {each.name for each in selectors(parse(rule["expr"]))}


def read_by(file, name):
    """Return the recorded series that the rule *name* reads, also through other rules."""
    found, waiting = set(), [name]
    while waiting:
        new = {each for each in inputs(rules(file)[waiting.pop()]) if ":" in each} - found
        found |= new
        waiting += new
    return found


@each_file
def test_no_rule_reads_itself(file):
    assert [] == [name for name in rules(file) if name in read_by(file, name)]


def test_no_rule_of_the_mixin_repeats_a_recorded_expression():
    """Two short ones are exempt, because a restarted Prometheus would return their recorded series for too long."""
    trees = {name: parse(rule["expr"]) for name, rule in rules("mixin").items()}
    recorded = {tree: name for name, tree in trees.items() if ":" in name}

    repeated = {(name, recorded[node]) for name, tree in trees.items() for node in walk(tree) if node in recorded}

    exempt = {"outrider:leader", "outrider:leader_heard"}
    assert [] == [(name, series) for name, series in repeated if name != series and series not in exempt]


@each_file
def test_ranges_are_round(file):
    windows = (node for rule in rules(file).values() for node in walk(parse(rule["expr"])))
    durations = {
        each for node in windows if isinstance(node, Selector | Subquery) for each in (node.range, node.offset)
    }

    assert [] == [each for each in durations if each and each % (5 if each < 180 else 15)]


@each_file
def test_no_expression_asks_whether_another_alert_fires(file):
    read = set().union(*map(inputs, rules(file).values()))

    assert set() == read & {"ALERTS", "outrider_alert_firing"}


@pytest.mark.parametrize("spec", [spec for spec in SPECS if spec.fallback], ids=lambda spec: spec.alert)
def test_a_fallback_is_the_plain_rule_and_one_unless(spec):
    """It also has the labels of the alert that `serve` sends, which continues it."""
    whole = parse(rule_set(SHIPPED).alert(spec.alert).expr)

    assert ("unless", parse(spec.filled(spec.fallback.expr, SHIPPED))) == (whole.operator, whole.left)
    assert ["outrider_alert_overruled"] == [each.name for each in selectors(whole.right)]
    assert set(labels_of(spec.judged)) == resolve(str(whole)).shape.labels


def test_the_series_of_released_dashboards_are_recorded():
    recorded = {rule.record.name for rule in rule_set(SHIPPED).recording}

    assert {f"outrider:{name}" for name in OF_RELEASED_DASHBOARDS.split()} <= recorded


def test_a_rule_whose_for_is_a_range_can_be_set_to_fire_at_once():
    at_once = {spec.alert: Choice(hold_seconds=0.0) for spec in SPECS if "$hold" in spec.expr}

    found = rules_in(rule_files(replace(SHIPPED, choices=at_once))[NOMAD_FILE])

    assert "NomadEvaluationsBlocked" in map(name_of, found)


def test_the_mixin_needs_nothing_of_outrider():
    read = set().union(*map(inputs, rules("mixin").values()))
    annotations = [rule["annotations"] for rule in rules("mixin").values() if "alert" in rule]
    texts = json.dumps([text for each in annotations for name, text in each.items() if name != "runbook_url"])

    assert set() == {name for name in read if name.startswith("outrider")} - rules("mixin").keys()
    assert [] == re.findall(r"`outrider |\bserve\b|expected_servers|[Rr]unbook|Outrider|https?:", texts)
    assert "cluster=" not in str([rule["expr"] for rule in rules("mixin").values()])


def test_every_alert_of_the_mixin_can_fire_on_the_metrics_of_nomad():
    shipped = rule_set(mixin.mixin_settings(SHIPPED))
    reach = Reach(shipped, lambda name, _: "no serve" if name.startswith("outrider_") else "")

    assert mixin.ALERTS == {name for name in rules("mixin") if ":" not in name}
    assert [] == [name for name in mixin.ALERTS if not reach.can_fire(shipped.alert(name))[0]]
    assert [] == [name for name in mixin.ALERTS if not BY_NAME[name].can_fire("1.11.3", has_exporter=False)]


@pytest.mark.parametrize("board", ["cluster", "raft", "scheduler"])
def test_the_mixin_records_what_its_dashboards_read(board):
    """Only Outrider's agent or `serve` knows the time since a follower's last contact."""
    text = dashboard_files(SHIPPED)[f"dashboards/outrider-{board}.json"]

    assert set(re.findall(r"outrider:\w+", text)) - rules("mixin").keys() <= {"outrider:own_contact_seconds"}


def test_the_mixin_has_the_labels_and_thresholds_of_the_settings():
    """A `for` of the settings may be too short for slow scrapes, and must not make the build fail."""
    choices = {"NomadCommitSlow": Choice(numbers={"limit": 777}), "NomadFollowersSlow": Choice(hold_seconds=150)}
    own = replace(SHIPPED, label_names={"cluster": "env", "region": ""}, selectors={"server": 'job="nomad"'})

    files = mixin_files(replace(own, choices=choices | {"NomadLeaseLost": Choice(enabled=False)}))

    assert 'up{job="nomad"}' in files[RULES_FILE]
    assert "> 777" in files[RULES_FILE]
    assert [] == re.findall(r"alert: NomadLeaseLost|labels\.(?:cluster|region)|by \(cluster", files[RULES_FILE])
    assert PROMETHEUS_FILE not in files
