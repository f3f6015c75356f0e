"""Builds the full alertmanager.yml, and the parts that it shares with a fragment.

The output works with the Alertmanager version in the settings and all later versions.
"""

from typing import Any

from alert_rules.choices.receivers import Existing, MuteInterval, MuteTime
from alert_rules.choices.settings import NOBODY, RuleSettings
from alert_rules.notifications.inhibit_rules import inhibit_rules
from alert_rules.notifications.integrations import receiver_entry
from alert_rules.notifications.routes import route_of
from alert_rules.notifications.templates import TEMPLATES_FILE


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


def time_intervals(settings: RuleSettings, prefix: str = "") -> list[dict[str, Any]]:
    """Return the `time_intervals` list. Every name starts with *prefix*."""
    return [_time_interval(mute, prefix) for mute in settings.mute_times]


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
