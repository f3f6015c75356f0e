"""How a page draws and words the availability of a job. Pure."""

import math
from datetime import UTC, datetime

from compose.serve.evidence.month import DAY_SECONDS, DAYS, Month
from telemetry.history.availability import JobAvailability, Times
from telemetry.shared.durations import short_duration

GAP_SECONDS = 60.0
"""A day with less unknown time, such as a restart of `serve`, is drawn as up. Its text still has that time."""


def days(month: Month, job: JobAvailability) -> list[tuple[str, str]]:
    """Return the style and the text of each day."""
    dates = (datetime.fromtimestamp(month.since + day * DAY_SECONDS, UTC).date() for day in range(DAYS))
    return [(_style(times), f"{date}: {words(times)}") for date, times in zip(dates, job.slices, strict=True)]


def percent(share: float) -> str:
    """Return *share* rounded down, so that a job with an outage never has 100 %."""
    return "100 %" if share >= 1 else f"{math.floor(share * 10_000) / 100:.2f} %"


def words(times: Times | JobAvailability) -> str:
    """Return how a period divides, such as "up 23h 58m, down 2m 0s"."""
    parts = (("up", times.up_seconds), ("down", times.down_seconds), ("unknown", times.unknown_seconds))
    return (
        ", ".join(f"{name} {short_duration(max(seconds, 1))}" for name, seconds in parts if seconds > 0.001)
        or "not running"
    )


def _style(day: Times) -> str:
    if day.down_seconds:
        return "down"
    if not day.up_seconds:
        return "unknown" if day.unknown_seconds > 0.001 else "off"
    return "partly" if day.unknown_seconds >= GAP_SECONDS else "up"
