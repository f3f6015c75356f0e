"""The page of alerts is what the rules say."""

from pathlib import Path

from alert_rules.choices.settings import SHIPPED_DIRECT
from alert_rules.output import rules_page
from alert_rules.output.alerts_page import document

PAGE = Path(__file__).parents[2] / "docs/reference/alerts.md"


def test_the_page_of_alerts_is_current():
    """docs/reference/alerts.md is what the rules say; `make generated` writes it."""
    assert PAGE.read_text(encoding="utf-8") == document(SHIPPED_DIRECT)


def test_the_page_of_the_rule_file_is_current():
    """`make generated` writes docs/reference/rules.md."""
    assert rules_page.PAGE.read_text(encoding="utf-8") == rules_page.document(SHIPPED_DIRECT)
