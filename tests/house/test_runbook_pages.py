"""The queries of runbooks stay within the alert's region."""

from alert_rules.runbooks.pages import runbook_names
from tests.alert_rules.runbook_rules import page_of, unscoped_queries


def test_every_query_of_a_runbook_selects_the_cluster_and_region():
    """Only the series of Prometheus and Alertmanager themselves belong to no cluster."""
    assert [] == [(alert, problem) for alert in runbook_names() for problem in unscoped_queries(page_of(alert))]
