"""The page of alerts is what the rules say."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from alert_rules.choices.settings import SHIPPED, ExpectedRegion
from alert_rules.output import rules_page
from alert_rules.output.alerts_page import document
from alert_rules.queries.series import RECORDED
from alert_rules.rule_set import reliable_seconds, rule_set

PAGE = Path(__file__).parents[2] / "docs/reference/alerts.md"


def test_the_page_of_alerts_is_current():
    """docs/reference/alerts.md is what the rules say; `make generated` writes it."""
    assert PAGE.read_text(encoding="utf-8") == document(SHIPPED)


def test_the_page_of_the_rule_file_is_current():
    """`make generated` writes docs/reference/rules.md."""
    assert rules_page.PAGE.read_text(encoding="utf-8") == rules_page.document(SHIPPED)


def test_dashboards_and_runbooks_read_no_step_of_a_rule():
    """People copy their queries."""
    root = PAGE.parents[2]
    files = [*root.glob("compose/generated/dashboards/*.json"), *root.glob("alert_rules/runbooks/*.md")]
    read = {name for file in files for name in re.findall(r"outrider:\w+", file.read_text("utf-8"))}

    assert "outrider:leader" in read
    assert set() == read - {each.name for each in RECORDED if not each.is_step}


@pytest.mark.parametrize("has_serve", [True, False])
@pytest.mark.parametrize(("servers", "row"), [(1, "1 or 2"), (2, "1 or 2"), (3, "3 or more"), (5, "3 or more")])
def test_the_times_of_other_set_ups_are_those_that_alert_list_prints(servers, row, has_serve):
    region = ExpectedRegion(name="global", expected_servers=servers)
    settings = replace(SHIPPED, regions=(region,), has_serve=has_serve)
    rules = rule_set(settings)
    alerts = ("NomadQuorumLost", "NomadNoLeader", "NomadJobDown") if has_serve else ("NomadQuorumLost", "NomadNoLeader")

    times = " | ".join(f"{reliable_seconds(rules.alert(alert), settings):g}" for alert in alerts)

    assert f"| {row} | {'yes' if has_serve else 'no'} | {times} |" in PAGE.read_text(encoding="utf-8")
