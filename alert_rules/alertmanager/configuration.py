"""Builds the full alertmanager.yml, and the parts that it shares with a fragment.

The output works with the Alertmanager version in the settings and all later versions.
"""

from collections.abc import Iterator
from typing import Any

from alert_rules.alertmanager.integrations import receiver_entry
from alert_rules.alertmanager.routes import EQUAL_LABELS, equal_labels, route_of
from alert_rules.alertmanager.templates import TEMPLATES_FILE
from alert_rules.alerts import INHIBITING, SPECS, inhibitions
from alert_rules.choices.receivers import Existing, MuteInterval, MuteTime
from alert_rules.choices.settings import NOBODY, RuleSettings
from alert_rules.queries.dialect import BY_PROMETHEUS, DECIDED_BY, INHIBITOR, INHIBITS_AS
from alert_rules.queries.matchers import equal, one_of
from alert_rules.queries.series import subject_of


def alertmanager_config(settings: RuleSettings) -> dict[str, Any]:
    """Return the full alertmanager.yml, in a stable order.

    Raises ValueError if the settings use an `existing` receiver, which works only in a fragment.
    """
    if settings.has_existing_receivers:
        raise ValueError("an existing receiver is in no configuration of ours: merge the parts into your own")
    config: dict[str, Any] = {
        "templates": [TEMPLATES_FILE],
        "route": route_of(settings),
        "receivers": receiver_entries(settings),
        "inhibit_rules": inhibit_rules(settings),
    }
    if settings.mute_times:
        config["time_intervals"] = time_intervals(settings)
    return config


def receiver_entries(settings: RuleSettings, prefix: str = "") -> list[dict[str, Any]]:
    """Return the `receivers` list, starting with the null receiver. Every name starts with *prefix*."""
    own = (receiver for receiver in settings.receivers if not isinstance(receiver.channel, Existing))
    return [{"name": prefix + NOBODY}, *(receiver_entry(receiver, prefix) for receiver in own)]


def inhibit_rules(settings: RuleSettings, mark: str | None = None) -> list[dict[str, Any]]:
    """Return the `inhibit_rules` list. *mark* is an extra source matcher for every rule."""
    marks = [] if mark is None else [mark]
    region = equal_labels(settings)
    rules = [
        {"source_matchers": [*source, *marks], "target_matchers": [one_of("alertname", silenced)], "equal": region}
        for cause, silenced in inhibitions().items()
        for source in _sources(cause)
    ]
    return [*rules, *_fallback_inhibitions(settings, marks)]


def time_intervals(settings: RuleSettings, prefix: str = "") -> list[dict[str, Any]]:
    """Return the `time_intervals` list. Every name starts with *prefix*."""
    return [_time_interval(mute, prefix) for mute in settings.mute_times]


def _sources(alert: str) -> list[list[str]]:
    """Return the matchers of each form in which *alert* inhibits. An alert that `serve` sends outlives it, and does not."""
    if alert in INHIBITING:
        return [_of_running_serve(alert), _of_fallback(alert)]
    return [[equal("alertname", alert)]]


def _of_running_serve(alert: str) -> list[str]:
    return [equal("alertname", INHIBITOR), equal(INHIBITS_AS, alert)]


def _of_fallback(alert: str) -> list[str]:
    return [equal("alertname", alert), equal(DECIDED_BY, BY_PROMETHEUS)]


def _fallback_inhibitions(settings: RuleSettings, marks: list[str]) -> Iterator[dict[str, Any]]:
    """Yield the rules that leave one page for one outage: that of a running `serve`, or else the best fall-back."""

    def rule(source: list[str], target: str, same: tuple[str, ...]) -> dict[str, Any]:
        return {
            "source_matchers": [*source, *marks],
            "target_matchers": _of_fallback(target),
            "equal": settings.dialect.grouping(same),
        }

    for spec in SPECS:
        fallback = spec.fallback
        if spec.judged is None or fallback is None:
            continue
        subject = subject_of(spec.judged) if fallback.names_subject else EQUAL_LABELS
        yield rule(_of_running_serve(spec.alert), spec.alert, subject)
        for other in dict.fromkeys(filter(None, (fallback.same_outage_as, *fallback.inhibited_by))):
            yield rule(_of_running_serve(other.name), spec.alert, EQUAL_LABELS)
        for other in fallback.inhibited_by:
            yield rule(_of_fallback(other.name), spec.alert, EQUAL_LABELS)


def _time_interval(mute: MuteTime, prefix: str) -> dict[str, Any]:
    return {"name": prefix + mute.name, "time_intervals": [_span(interval) for interval in mute.intervals]}


def _span(interval: MuteInterval) -> dict[str, Any]:
    span: dict[str, Any] = {}
    if interval.times:
        span["times"] = [{"start_time": start, "end_time": end} for start, end in interval.times]
    for name in ("weekdays", "days_of_month", "months", "years"):
        values: tuple[str, ...] = getattr(interval, name)
        if values:
            span[name] = list(values)
    if interval.location is not None:
        span["location"] = interval.location
    return span
