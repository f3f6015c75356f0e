"""How a page draws and words the availability of a job. Pure."""

import math
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import NamedTuple

from compose.serve.evidence.month import DAY_SECONDS, DAYS, Month
from compose.serve.messages.fields import minute
from telemetry.history.availability import JobAvailability, JobPeriod, Times
from telemetry.jobs.intervals import Interval
from telemetry.shared.durations import short_duration

WEEK_SECONDS = 7.0 * DAY_SECONDS
WEEK_BARS = 42
"""A bar is four hours, and 6 px wide on a phone."""
GAP_SECONDS = 60.0
"""A bar with less unknown time, such as a restart of `serve`, is drawn as up. Its text still has that time."""


class Bar(NamedTuple):
    """A part of a strip: its class in the style sheet, and its tooltip."""

    style: str
    text: str


class WeekStrip(NamedTuple):
    """The last seven days of a job."""

    job: JobAvailability
    bars: list[Bar]


class JobAlerts(NamedTuple):
    """When a job had alerts that a silence covered from their start, and when it had other pages."""

    silenced: Sequence[Interval] = ()
    paged: Sequence[Interval] = ()

    def is_planned(self, outage: Interval) -> bool:
        """Return whether a person had announced *outage* with a silence."""
        return bool(_touching(self.silenced, outage)) and not _touching(self.paged, outage)


def week_strip(period: JobPeriod, since: float, alerts: JobAlerts) -> WeekStrip:
    """Return the strip of the week that begins at *since*."""
    bar_seconds = WEEK_SECONDS / WEEK_BARS
    unplanned = [outage for outage in period.down if not alerts.is_planned(outage)]
    bars = []
    for number, times in enumerate(period.job.slices):
        start = since + number * bar_seconds
        part = Interval(start, start + bar_seconds)
        text = _tooltip(start, times)
        if times.down_seconds and _touching(period.down, part) and not _touching(unplanned, part):
            bars.append(Bar("planned", f"{text}, during a silence"))
        elif not times.down_seconds and _touching(period.planned, part):
            bars.append(Bar("planned", f"{text}, with a deployment or drain"))
        else:
            bars.append(Bar(_style(times), text))
    return WeekStrip(period.job, bars)


def _touching(intervals: Iterable[Interval], other: Interval) -> list[Interval]:
    return [interval for interval in intervals if interval.start < other.end and other.start <= interval.end]


def days(month: Month, job: JobAvailability) -> list[Bar]:
    """Return a bar for each day. Its text has the day's start, which is not midnight in every time zone."""
    starts = (month.since + day * DAY_SECONDS for day in range(DAYS))
    return [Bar(_style(times), _tooltip(start, times)) for start, times in zip(starts, job.slices, strict=True)]


@lru_cache(maxsize=1_024)
def _tooltip(start: float, times: Times) -> str:
    """Most jobs of a page have the same times in a bar."""
    return f"From {minute(start)}: {words(times)}"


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


def trouble(job: JobAvailability) -> str:
    """Return the worst part of `words`, such as "down 2m 0s"; "" if the job was neither down nor unknown for long."""
    if job.down_seconds:
        return f"down {short_duration(max(job.down_seconds, 1))}"
    return f"unknown {short_duration(job.unknown_seconds)}" if job.unknown_seconds >= GAP_SECONDS else ""


def _style(times: Times) -> str:
    if times.down_seconds:
        return "down"
    if not times.up_seconds:
        return "unknown" if times.unknown_seconds > 0.001 else "off"
    return "partly" if times.unknown_seconds >= GAP_SECONDS else "up"
