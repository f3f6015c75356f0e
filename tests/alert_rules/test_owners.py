"""Alerts of jobs as their owners want them: labels, the runbook, and the reason in the text."""

from alert_rules.alerts.jobs import ALERTS, WARNINGS
from alert_rules.dialect import Dialect
from alert_rules.rule_set import rule_set
from alert_rules.settings import ExpectedRegion, Links, RuleSettings, Severity

SETTINGS = RuleSettings(
    cluster="demo",
    regions=(ExpectedRegion(name="global", expected_servers=3),),
    alert_labels={"team": "platform", "tier": "one"},
)


def test_what_the_owner_chose_goes_before_what_the_rule_says():
    """Severity, team and runbook; other labels of the settings stay as they are."""
    document = rule_set(SETTINGS).alert("NomadJobDown").document(Links(runbook_base_url="https://runbooks"))
    labels = document["labels"]

    assert "{{ with $labels.severity }}{{ . }}{{ else }}critical{{ end }}" == labels["severity"]
    assert "{{ with $labels.team }}{{ . }}{{ else }}platform{{ end }}" == labels["team"]
    assert "one" == labels["tier"]
    assert "{{ else }}https://runbooks/NomadJobDown.md{{ end }}" in document["annotations"]["runbook_url"]


def test_the_reason_is_asked_for_by_the_labels_there_are():
    """Renamed labels are named so, and lacking ones are left out."""
    rule = rule_set(SETTINGS).alert("NomadJobDown")

    text = rule.document(Links(), Dialect(labels={"cluster": "env", "region": ""}))["annotations"]["description"]

    assert "outrider_job_failures{env=%q, namespace=%q, exported_job=%q, task_group=%q}" in text
    assert '" $labels.env $labels.namespace $labels.exported_job $labels.task_group) }}' in text
    assert "region=" not in text
    assert "$labels.region" not in text


def test_of_the_warnings_about_a_job_each_yields_to_all_others():
    """Whichever was told first silences the rest, and nothing is told beside a job that is down."""
    warnings = [spec for spec in ALERTS if spec.severity is Severity.WARNING and "$other_alert" in spec.expr]

    assert set(WARNINGS) == {spec.alert for spec in warnings}
    for spec in warnings:
        others = "|".join(name for name in WARNINGS if name != spec.alert)
        [part] = [part for part in spec.parts if part.name == f"other_alert:{spec.alert}"]
        assert f'ALERTS{{alertname=~"{others}", alertstate="firing"}} or ( (outrider_job_down or' in part.text
