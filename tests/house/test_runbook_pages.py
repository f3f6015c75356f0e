"""Runbooks are written for people, and their queries stay within the alert's region."""

from alert_rules.runbooks.pages import runbook_names
from tests.alert_rules.runbook_rules import page_of, patterns, unscoped_queries


def test_no_runbook_has_a_pattern():
    """Good and bad output is described in words."""
    assert [] == [(alert, problem) for alert in runbook_names() for problem in patterns(page_of(alert))]


def test_every_query_of_a_runbook_selects_the_cluster_and_region():
    """Only the series of Prometheus and Alertmanager themselves belong to no cluster."""
    assert [] == [(alert, problem) for alert in runbook_names() for problem in unscoped_queries(page_of(alert))]
