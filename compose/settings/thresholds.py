"""The part of `rules` in outrider.yaml that `outrider serve` applies."""

from dataclasses import replace

from alert_rules.choices.settings import Choice, RuleSettings, Severity
from alert_rules.rule_set import rule_set
from telemetry.alerting.alerts import BY_NAME, WITH_PROMETHEUS
from telemetry.alerting.thresholds import Thresholds


def thresholds_of(settings: RuleSettings, *, is_standalone: bool = False) -> Thresholds:
    """Return the thresholds in *settings* for the alerts that `serve` evaluates."""
    choices = dict(settings.choices)
    # A slow back end lengthens the `for` of a warning that one of its alerts inhibits.
    for rule in rule_set(settings).alerts:
        choices[rule.alert] = replace(choices.get(rule.alert, Choice()), hold_seconds=rule.hold_seconds)
    alerts = BY_NAME if is_standalone else WITH_PROMETHEUS

    chosen = {}
    for name, alert in alerts.items():
        choice = choices.get(name, Choice())
        values = {**choice.numbers, "for": choice.hold_seconds, "enabled": float(choice.enabled)}
        values["critical"] = None if choice.severity is None else float(choice.severity is Severity.CRITICAL)
        defaults = {**alert.numbers, "for": alert.for_seconds, "enabled": 1.0, "critical": float(alert.is_critical)}
        for setting, default in defaults.items():
            if (value := values.get(setting)) is not None and value != default:
                chosen[name, setting] = value
    return Thresholds(chosen)
