"""The alerts on the exporter's verdicts alone, scraped and evaluated once a minute."""

from dataclasses import replace

import pytest

from alert_rules.alerts import BY_NAME, SPECS
from alert_rules.dialect import INCIDENT
from alert_rules.rule_types import OURS
from alert_rules.settings import SHIPPED, Times
from tests.alert_rules.asking import Question, ask
from tests.alert_rules.case import Case
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
SLOW = replace(SHIPPED, times=Times(scrape_interval_seconds=60.0, evaluation_interval_seconds=60.0))
LOST, UNKNOWN = 'outrider_verdict_quorum_lost{instance="e"}', 'outrider_verdict_unknown{instance="e"}'
SECOND = LOST.replace('"e"', '"f"')
UP = 'up{role="server",instance="s1"}'
DOWN = 'outrider_verdict_client_down{instance="e",client="c1",node_id="n1"}'
NEW = 'nomad_client_allocations_running{instance="c1",node_id="n1",node_status="initializing"}'
CLIENTS, CLIENTS_DOWN = 'outrider_verdict_clients{instance="e"}', 'outrider_verdict_clients_down{instance="e"}'

# An alert, its series, whether it fires in each minute, and its label `instance`.
HISTORIES = {
    "one scrape is enough": ("NomadQuorumLost", {LOST: "0 1 0 0 0"}, ".xx..", None),
    "a dead exporter ends no page": ("NomadQuorumLost", {LOST: "0 1 stale _x8 0 0 0"}, ".xxxxxxxxxxx..", None),
    "a dead exporter opens no page": ("NomadQuorumLost", {LOST: "0 0 stale"}, "..........", None),
    "one of two exporters is dead": ("NomadQuorumLost", {LOST: "0 stale", SECOND: "0 0 1 1"}, "..xx", None),
    "the exporter is cut off": ("NomadQuorumLost", {LOST: "0 stale", UNKNOWN: "0 1x9", UP: "1x10"}, "..........", None),
    "every host is off": ("NomadQuorumLost", {LOST: "0 stale", UNKNOWN: "0 1x9", UP: "1"}, ".....xxxxx", None),
    "the exporter dies with the servers": (
        "NomadQuorumLost",
        {
            UNKNOWN: "0x3 stale",
            UP: "1x3 0x9",
            UP.replace("s1", "s2"): "1x3 0x5 1x3",
            "outrider:servers_expected": "3x13",
        }
        | {UP.replace("s1", "s3"): "1x13"},
        "........xxx...",
        None,
    ),
    "no leader": (
        "NomadNoLeader",
        {'outrider_verdict_no_leader{instance="e"}': "0 1 stale _x5 0 0 0"},
        ".xxxxxxxx..",
        None,
    ),
    "at risk": ("NomadQuorumAtRisk", {'outrider_verdict_quorum_at_risk{instance="e"}': "0 1 stale 0 0"}, ".xxx.", None),
    "a server": (
        "NomadServerDown",
        {'outrider_verdict_server_down{instance="e",server="s2"}': "0 1 0 0"},
        ".xx.",
        "s2",
    ),
    "a server without a quorum": (
        "NomadServerDown",
        {LOST: "0 1 1 0 0", 'outrider_verdict_server_down{instance="e",server="s2"}': "0 1 1 0 0"},
        ".....",
        "s2",
    ),
    "a client": ("NomadClientDown", {DOWN: "_ 1 1 0 0"}, "..xx.", "c1"),
    "many clients": ("NomadManyClientsDown", {CLIENTS: "20x5", CLIENTS_DOWN: "0 3 4 stale 0 0"}, "..xxx.", None),
    "one of two clients": ("NomadManyClientsDown", {CLIENTS: "2x2", CLIENTS_DOWN: "1x2"}, "...", None),
    "never registered": ("NomadClientNotReady", {NEW: "1x4"}, "..xxx", "c1"),
    "listed as down instead": ("NomadClientNotReady", {NEW: "1x4", DOWN: "1x4"}, ".....", "c1"),
}


def rule_of(spec):
    form = spec.on_verdicts()
    return form.rule(SLOW, form.hold_seconds)


@pytest.mark.parametrize("spec", [spec for spec in SPECS if spec.verdict], ids=lambda spec: spec.alert)
def test_a_verdict_form_reads_only_scraped_series(spec):
    """Recorded series and `ALERTS` are late or missing on other back ends. A constant cannot be late."""
    expr = rule_of(spec).expr

    assert "outrider:" not in expr.replace("outrider:servers_expected", "")
    assert "ALERTS" not in expr


@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("name", HISTORIES)
def test_a_verdict_form_fires_as_the_history_says(name):
    """Each alert keeps firing for one more evaluation after its verdict has ended."""
    alert, series, expected, instance = HISTORIES[name]
    rule = rule_of(BY_NAME[alert])
    parts, expr = rule.named()
    document = rule.document(SLOW.links) | {"expr": OURS.expression(expr)}
    document["labels"].pop(INCIDENT, None)
    placed = Case(alert=alert, name=name, series=series, silent=(0.0,)).placed()
    questions = [Question('ALERTS{alertstate="firing"}', 60.0 * minute) for minute in range(len(expected))]

    rules = [*(part.document() for part in parts), document]

    answers = ask(PROMTOOLS[-1], [{"groups": [{"name": "g", "rules": rules}]}], placed, 60.0, questions)

    assert expected == "".join("x" if found else "." for found in answers)
    assert {instance} >= {sample.labels.get("instance") for found in answers for sample in found}
