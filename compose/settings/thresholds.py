"""The part of `rules` in outrider.yaml that `outrider serve` applies."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from alert_rules.choices.settings import Choice, RuleSettings, Severity
from alert_rules.rule_set import rule_set
from compose.settings.rules import rule_choices
from compose.settings.topology import read_text
from compose.settings.yaml_reader import read_sections
from telemetry.alerting.alerts import BY_NAME, WITH_PROMETHEUS
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.thresholds import Thresholds


def thresholds_of(settings: RuleSettings, *, is_standalone: bool = False) -> Thresholds:
    """Return the thresholds in *settings* for the alerts that `serve` evaluates."""
    choices = dict(settings.choices)
    if settings.is_direct:
        # A slow back end lengthens the `for` of a warning that one of its alerts inhibits.
        for rule in rule_set(settings).alerts:
            choices[rule.alert] = replace(choices.get(rule.alert, Choice()), hold_seconds=rule.hold_seconds)
    return _thresholds(choices, BY_NAME if is_standalone else WITH_PROMETHEUS)


def load_thresholds(path: Path, text: str = "") -> Thresholds:
    """Return the thresholds from the file at *path*, which need not be complete. Raises SettingsError."""
    return _thresholds(rule_choices(read_sections(text or read_text(path), str(path))), WITH_PROMETHEUS)


def _thresholds(choices: Mapping[str, Choice], alerts: Mapping[str, AlertDefinition]) -> Thresholds:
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
