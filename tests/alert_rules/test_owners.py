"""Alerts of jobs as their owners want them: labels and the runbook."""

from alert_rules.choices.settings import ExpectedRegion, Links, RuleSettings
from alert_rules.rule_set import rule_set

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
