"""The page of checks is what the checks say."""

from compose.inspection.check.checks import CHECKS, PAGE, page


def test_the_page_of_checks_is_current():
    """docs/reference/checks.md is what the checks say; `python -m compose.inspection.check.checks` writes it."""
    assert page() == PAGE.read_text(encoding="utf-8"), "stale: run python -m compose.inspection.check.checks"


def test_no_two_checks_have_one_name():
    """A finding names its check, so that its row on the page is found."""
    names = [check.name for check in CHECKS]

    assert sorted(set(names)) == sorted(names)
