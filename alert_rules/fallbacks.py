"""The rules of the alerts that `outrider serve` decides. Such an alert has a rule only if it has a fall-back.

That rule is the plain one with one `unless`, by which a running `serve` overrules it.
"""

from dataclasses import replace

from alert_rules.choices.settings import RuleSettings, Severity, Times
from alert_rules.model import budget
from alert_rules.model.budget import Onset
from alert_rules.model.rule_types import AlertRule
from alert_rules.model.spec import AlertSpec
from alert_rules.queries.alert_labels import judges_of
from alert_rules.texts.causes import with_cause
from telemetry.alerting.definition import AlertDefinition
from telemetry.catalogue.verdicts import ALERT_OVERRULED
from telemetry.scrape.duration import format_duration

WHY_OVERRULED = "The last line keeps the rule silent while `outrider serve` runs, and can report this fault itself."

_RESTART_SECONDS = 60.0
"""How long the fall-back of a warning waits for `serve` to restart. A page does not wait: `serve` may die in the outage."""


def rule_of(spec: AlertSpec, settings: RuleSettings, hold_seconds: float) -> AlertRule:
    """Return the alert for *spec*, which `serve` decides."""
    alert, fallback = spec.judged, spec.fallback
    assert alert is not None
    rule = spec.plain_rule(settings, hold_seconds)
    rule = replace(rule, description=with_cause(rule.description, lambda otherwise: otherwise))
    if fallback is None:
        return rule
    context = spec.context(settings)
    overruled = _overruled(alert, spec.severity, settings.times)
    expr = f"({spec.filled(fallback.expr, settings)}) unless on ({', '.join(judges_of(alert))}) {overruled}"
    return replace(
        rule,
        expr=expr,
        has_rule=True,
        why=f"{fallback.why} {WHY_OVERRULED}",
        onset=rule.onset if settings.needs_verdicts else fallback.onset,
        fallback_hold_seconds=fallback.for_seconds(hold_seconds, context),
        fallback_keep_seconds=fallback.keep_firing_seconds(context),
    )


def fallback_seconds(spec: AlertSpec, rule: AlertRule, settings: RuleSettings) -> float:
    """Return the longest time from a fault to the notification of its fall-back, if `serve` dies in the same moment."""
    assert spec.fallback is not None
    times = settings.times
    onset = max(budget.onset_seconds(spec.fallback.onset, times), _overruled_seconds(spec.severity, times))
    return budget.promised_seconds(Onset(seconds=onset), rule.fallback_hold_seconds, times)


def _overruled(alert: AlertDefinition, severity: Severity, times: Times) -> str:
    """Return PromQL that matches while `serve` overrules the fall-back.

    A restarted Prometheus returns the last sample of a dead `serve` for five minutes. A range leaves that sample out.
    """
    series = f'{ALERT_OVERRULED.name}{{alert="{alert.name}"}}'
    if alert.is_own:
        return f"{series} == 1"  # It is about a process that runs, and has its own wait for a restart.
    function = "last_over_time" if severity is Severity.CRITICAL else "max_over_time"
    return f"{function}({series}[{format_duration(_overruled_seconds(severity, times))}]) == 1"


def _overruled_seconds(severity: Severity, times: Times) -> float:
    two_scrapes = budget.rounded(2 * times.scrape_interval_seconds + times.gap_seconds)
    return two_scrapes if severity is Severity.CRITICAL else max(two_scrapes, _RESTART_SECONDS)
