"""Alerts before an operator's settings: numbers, holds, and giving way to causes."""

from dataclasses import replace

import pytest

from alert_rules.alerts import SPECS
from alert_rules.choices.settings import SHIPPED, Choice, RuleSettings, Severity, Times, Windows
from alert_rules.model.rule_types import RuleError
from alert_rules.model.spec import substitute
from alert_rules.output.alerts_page import defaults_yaml, document
from alert_rules.rule_set import rule_set
from compose.settings.file import parse_settings
from telemetry.catalogue.metric import Unit

BY_NAME = {spec.alert: spec for spec in SPECS}


def conditions(rules):
    return [*(rule.expr for rule in rules.recording), *((rule.expr, rule.for_seconds) for rule in rules.alerts)]


def chosen(alert, **choice):
    return rule_set(replace(SHIPPED, choices={alert: Choice(**choice)}))


@pytest.mark.parametrize("spec", SPECS, ids=lambda spec: spec.alert)
def test_every_default_is_allowed(spec):
    """Each number lies within its own range."""
    for number in spec.numbers:
        assert number.least <= number.default <= number.most


def test_every_number_of_an_alert_reaches_its_rule_or_serve():
    shipped, unused = conditions(rule_set(SHIPPED)), set()
    for spec in SPECS:
        served = spec.judged.numbers if spec.judged else {}
        for number in (number for number in spec.numbers if number.name not in served):
            half = number.default * 0.5
            other = (half if half >= number.least else min(number.default * 1.5, number.most)) or min(1.0, number.most)
            assert other != number.default, number.name
            if shipped == conditions(chosen(spec.alert, numbers={number.name: other})):
                unused.add((spec.alert, number.name))

    assert set() == unused


def test_a_number_out_of_range_is_refused_with_its_range():
    """The message names the alert, the number, its value and what it may be."""
    with pytest.raises(RuleError, match=r"NomadCommitSlow: limit is 0\.5 ms; it must be 1 ms to 60000 ms"):
        chosen("NomadCommitSlow", numbers={"limit": 0.5})


def test_a_disabled_alert_loses_its_inhibitions_too():
    """A disabled alert has no rule, and inhibits nothing."""
    rules = chosen("NomadQuorumAtRisk", enabled=False)

    assert "NomadQuorumAtRisk" not in {rule.alert for rule in rules.alerts}
    assert "NomadQuorumAtRisk" not in rules.alert("NomadServerDown").expr


def test_the_operator_can_set_severity_for_and_labels():
    """The chosen values are in the rule, in Prometheus's syntax."""
    rule = chosen("NomadCommitSlow", severity=Severity.CRITICAL, hold_seconds=300.0, labels={"team": "storage"}).alert(
        "NomadCommitSlow"
    )

    document = rule.document(SHIPPED.links)

    assert "5m" == document["for"]
    assert {"severity": "critical", "team": "storage"}.items() <= document["labels"].items()


def test_a_for_that_would_let_a_consequence_fire_first_is_refused():
    """The message names the cause and the least hold."""
    with pytest.raises(
        RuleError, match=r"NomadServerDown: `for` is 10s, but NomadQuorumAtRisk.* set `for` to 55s or more"
    ):
        chosen("NomadServerDown", hold_seconds=10.0)


def test_slow_intervals_lengthen_the_for_of_consequences():
    """With scrapes every 15 s a cause takes longer to fire, and its consequences wait for it."""
    slow = Times(scrape_interval_seconds=15, evaluation_interval_seconds=15)

    rules = rule_set(RuleSettings(cluster="demo", regions=SHIPPED.regions, times=slow))

    assert rules.alert("NomadFollowersSlow").hold_seconds > rule_set(SHIPPED).alert("NomadFollowersSlow").hold_seconds


def test_the_windows_follow_the_settings():
    """Means and counts look back as far as the settings say, and the texts say so."""
    windows = Windows(mean_seconds=120, recent_seconds=240, events_seconds=1200)

    rules = rule_set(RuleSettings(cluster="demo", regions=SHIPPED.regions, windows=windows))

    expressions = {rule.record.name: rule.expr for rule in rules.recording}
    assert "[2m]" in expressions["outrider:commit_milliseconds"]
    assert "[4m:5s]" in expressions["outrider:heartbeats_missed"]
    assert "[20m:5s]" in expressions["outrider:elections"]
    assert "20m" in rules.alert("NomadLeaderFlapping").description


def test_an_unknown_placeholder_is_refused():
    """A misspelt number would reach Prometheus as it stands."""
    with pytest.raises(RuleError, match=r"X: \$limt is no number of it; there are limit"):
        substitute("a > $limt", {"limit": "1"}, "X")


def test_writing_out_the_defaults_changes_nothing():
    """The output of `outrider alert defaults` can be pasted into outrider.yaml, and gives the same rules."""
    servers = "".join(f'  - {{name: s{number}, address: "127.0.0.1:{number}"}}\n' for number in (1, 2, 3))
    plain = parse_settings(f"cluster: demo\nservers:\n{servers}")

    pasted = parse_settings(f"cluster: demo\nservers:\n{servers}{defaults_yaml(plain.rules)}")

    assert rule_set(plain.rules) == rule_set(pasted.rules)
    assert len(pasted.rules.choices) == len(SPECS)


def test_the_page_of_alerts_names_every_number():
    """Each alert has its section, with hold and numbers."""
    text = document(SHIPPED)

    for spec in SPECS:
        section = text.partition(f"## {spec.alert}\n")[2].partition("\n## ")[0]
        assert "- `for: " in section
        assert all(f"- `{number.name}: " in section for number in spec.numbers)


def test_a_number_is_shown_in_its_unit():
    """A share reads as percent, seconds as a duration."""
    [share] = [number for number in BY_NAME["NomadRaftSaturated"].numbers if number.unit is Unit.RATIO]
    left = BY_NAME["NomadCertificateExpiring"].number("left")

    assert ("80 %", "14d") == (share.shown(0.8), left.shown(left.default))
