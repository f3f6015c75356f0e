"""The period that a report is asked about. The command and `outrider serve` check it in the same way. Pure."""

from datetime import UTC, datetime
from http import HTTPStatus
from typing import NamedTuple

from telemetry.history.days import KEPT_DAYS
from telemetry.jobs.intervals import OPEN, Interval
from telemetry.scrape.duration import parse_duration
from telemetry.shared.months import DAY_SECONDS, CalendarMonth, day_named, midnight

PERIOD_SECONDS_MAX = KEPT_DAYS * DAY_SECONDS
DEFAULT_SINCE = "7d"
PERIOD_REFUSED = HTTPStatus.UNPROCESSABLE_CONTENT
"""The status for a period that is in the future or too old. Only the clock of `serve` decides that."""


class AskedPeriod(NamedTuple):
    """Either the last *seconds*, or the time from *start* to *end*."""

    seconds: float = 0.0
    start: float = 0.0
    end: float = OPEN

    def until(self, present: float) -> Interval:
        """Return the part that is not later than the *present*."""
        if self.seconds:
            return Interval(present - self.seconds, present)
        return Interval(self.start, min(self.end, present))


def asked_period(since: str, until: str = "") -> AskedPeriod:
    """Read a duration, or a first and an optional last day. Raises ValueError."""
    try:
        start = midnight(day_named(since))
    except ValueError:
        seconds = _seconds_in(since)
        if until:
            raise ValueError("a last day needs a first day instead of a duration, such as --since 2026-12-01") from None
        return AskedPeriod(seconds=seconds)
    end = _end_of_day(until) if until else OPEN
    if end <= start:
        raise ValueError(f"the last day, {until}, is before the first day, {since}")
    return AskedPeriod(start=start, end=end)


def days_of_month(text: str) -> tuple[str, str]:
    """Return the first and the last day of a month such as "2026-12". Raises ValueError."""
    try:
        month = CalendarMonth.named(text)
        return _date_of(month.start), _date_of(month.end - DAY_SECONDS)
    except ValueError:
        raise ValueError(f"{text[:40]!r} is not a month; write its year and number, such as 2026-12") from None


def _date_of(moment: float) -> str:
    return datetime.fromtimestamp(moment, UTC).date().isoformat()


def _end_of_day(text: str) -> float:
    try:
        return midnight(day_named(text) + 1)
    except ValueError:
        raise ValueError(f"{text[:40]!r} is not a day; write a date such as 2026-12-24") from None


def _seconds_in(text: str) -> float:
    try:
        seconds = parse_duration(text)
    except ValueError:
        seconds = 0.0
    if not 1 <= seconds <= PERIOD_SECONDS_MAX:
        raise ValueError(
            f"{text[:40]!r} is not a period; write a duration from 1s to {KEPT_DAYS}d, such as 7d, 24h or 90m, or a"
            " date such as 2026-12-01"
        )
    return seconds
