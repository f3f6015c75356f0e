"""Every alert has all its parts, and `make rule-check` names those that a new one is missing."""

from dataclasses import replace

import pytest

from alert_rules.alerts import BY_NAME, SPECS, require_specs
from alert_rules.choices.settings import SHIPPED
from alert_rules.model.rule_types import RuleError
from alert_rules.output import promises
from alert_rules.runbooks import runbook_pages
from tests.alert_rules import complete
from tests.drill.promises import AFTER_MARKED_SECONDS, PROMISES


def test_every_alert_has_its_parts():
    """A runbook that follows the rules, cases, panels that exist, and a fault that proves it or a reason why none does."""
    problems = [problem for spec in SPECS for problem in complete.missing(spec)]
    problems += [f"runbooks/{name}.md has no alert" for name in runbook_pages().keys() - BY_NAME.keys()]

    assert not problems, "\n".join(["", *problems])


def test_all_that_a_new_alert_is_missing_is_named_at_once(monkeypatch, capsys):
    """The slower steps do not run then."""
    new = replace(BY_NAME["NomadCommitSlow"], alert="NomadNew", panels=("Nowhere",), fault="none", no_fault="")
    monkeypatch.setitem(BY_NAME, "NomadNew", replace(new, silenced_by=("NomadGone",)))

    assert 1 == complete.main(["NomadNew"])

    printed = capsys.readouterr().out
    expected = ("runbooks/NomadNew.md", "it fires", "stays silent", "NUMBERS", "'Nowhere'", "'none'", "NomadGone")
    assert [] == [words for words in expected if words not in printed]
    assert 1 == printed.count("checking")


def test_the_drill_judges_by_the_times_that_the_manual_promises():
    assert {alert: BY_NAME[alert].promise for alert in PROMISES} == PROMISES
    assert promises.AFTER_MARKED_SECONDS == AFTER_MARKED_SECONDS


def test_a_definition_without_a_spec_names_the_missing_half():
    with pytest.raises(RuleError, match=r"NomadNew is defined in .* add a spec .* in alert_rules/alerts/"):
        require_specs(["NomadJobDown", "NomadNew"])


def test_a_spec_without_a_definition_names_the_missing_half():
    spec = replace(BY_NAME["NomadJobDown"], alert="NomadNew")

    with pytest.raises(RuleError, match=r"NomadNew has no `expr`; .* define it in telemetry/alerting/alerts\.py"):
        spec.plain_rule(SHIPPED, 0.0)


@pytest.mark.parametrize("arguments", [[], ["NomadNoLeder"], ["NomadNoLeader", "NomadTwoLeaders"]])
def test_a_wrong_name_gets_an_example(arguments, capsys):
    """Nothing is called complete."""
    assert 2 == complete.main(arguments)
    assert "make rule-check ONLY=Nomad" in capsys.readouterr().err
