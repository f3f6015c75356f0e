"""The mixin's runbooks need only Nomad, Prometheus and Alertmanager."""

import re

import pytest

from alert_rules.choices.settings import SHIPPED
from alert_rules.mixin.rules import ALERTS, mixin_file
from alert_rules.runbooks import mixin_runbook_pages
from alert_rules.runbooks.mixin import REWORDED
from alert_rules.runbooks.pages import SHARED_CHECKS, source
from alert_rules.runbooks.standalone import pattern_of
from tests.alert_rules.asking import rules_in

PAGES = mixin_runbook_pages(SHIPPED)
RULES = rules_in(mixin_file(SHIPPED)[0])
OF_AN_INSTALLATION = re.compile(r"\boutrider (?!build`)|\bserve\b|expected_servers|outrider_|role=|\$CLUSTER")


@pytest.mark.parametrize("alert", sorted(ALERTS))
def test_a_runbook_needs_no_installation(alert):
    """If this fails, add the phrase to REWORDED in alert_rules/runbooks/mixin.py."""
    page = PAGES[alert]

    assert [] == [line for line in page.splitlines() if OF_AN_INSTALLATION.search(line)]
    assert set() == set(re.findall(r"outrider:\w+", page)) - {rule.get("record") for rule in RULES}
    assert set() == set(re.findall(r"\b(?:Nomad|Outrider)[A-Z]\w+", page)) - ALERTS


def test_every_reworded_phrase_is_in_a_runbook():
    text = "\n".join(map(source, [SHARED_CHECKS, *(f"{alert}.md" for alert in ALERTS)]))

    for phrase, replacement in REWORDED.items():
        text, count = pattern_of(phrase).subn(replacement, text)
        assert count, phrase


def test_a_runbook_has_the_wait_of_the_mixin():
    [rule] = [rule for rule in RULES if rule.get("alert") == "NomadNoLeader"]

    assert f"no leader for {rule['for']}." in PAGES["NomadNoLeader"]
