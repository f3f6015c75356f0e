"""Computes a page's time range and query steps as Grafana does. Pure.

Source: Grafana, "Time range controls" and "Add variables: global variables" ($__interval, $__rate_interval, $__range).
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime

from telemetry.scrape.duration import format_duration

PAGE_PIXELS = 1_500
"""The page width assumed for computing steps. A query has about one point per pixel of its panel."""

_ROUND_SECONDS = (
    *((1.5, 1), (3.5, 2), (7.5, 5), (12.5, 10), (17.5, 15), (25, 20), (45, 30), (90, 60), (210, 120), (450, 300)),
    *((750, 600), (1_050, 900), (1_500, 1_200), (2_700, 1_800), (5_400, 3_600), (9_000, 7_200), (16_200, 10_800)),
    *((32_400, 21_600), (86_400, 43_200), (604_800, 86_400), (1_814_400, 604_800)),
)
"""Grafana's rounding table, as (upper bound, step) in seconds. Above the last bound, the step is a month."""
_MONTH_SECONDS = 2_592_000
_RELATIVE = re.compile(r"now(?:-(\d+)([smhdw]))?\Z")
_UNIT_SECONDS = {"s": 1, "m": 60, "h": 3_600, "d": 86_400, "w": 604_800}


@dataclass(frozen=True, slots=True)
class Range:
    """A time range in Unix seconds, with the original text of *start* and *end*."""

    start: float
    end: float
    start_text: str
    end_text: str

    @property
    def seconds(self) -> float:
        """The duration of the range."""
        return self.end - self.start


@dataclass(frozen=True, slots=True)
class Steps:
    """A panel's query step, and the values of Grafana's interval variables."""

    interval_seconds: float
    rate_seconds: float


def read_range(start: str, end: str, now: float) -> Range:
    """Parse a range. Each time is like "now-1h", Unix milliseconds, or ISO 8601, which defaults to UTC.

    Raises ValueError for an invalid time, or if the end is not after the start.
    """
    found = Range(_moment(start, now), _moment(end, now), start, end)
    if found.seconds < 1:
        raise ValueError(f"the range from {start!r} to {end!r} is empty: choose an end after its start")
    return found


def steps(shown: Range, width: int, scrape_seconds: float, page_pixels: float = PAGE_PIXELS) -> Steps:
    """Return the steps of a panel that is *width* of 24 columns wide, for a scrape interval of *scrape_seconds*.

    As in Grafana, the step is rounded, gives about one point per pixel, and is at least one scrape interval. The rate
    interval is at least four scrape intervals.
    """
    pixels = max(1.0, page_pixels * width / 24)
    exact = shown.seconds / pixels
    interval = float(next((step for below, step in _ROUND_SECONDS if exact < below), _MONTH_SECONDS))
    interval = max(interval, scrape_seconds)
    return Steps(interval, max(interval + scrape_seconds, 4 * scrape_seconds))


def interval_text(seconds: float) -> str:
    """Format a step as a PromQL duration. Prometheus's minimum is one millisecond."""
    return format_duration(max(0.001, seconds))


def iso(seconds: float) -> str:
    """Format Unix seconds as a UTC timestamp for a plot axis."""
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M:%S.%f")[:-3]


def _moment(text: str, now: float) -> float:
    relative = _RELATIVE.match(text)
    if relative is not None:
        count, unit = relative.groups()
        return now - (int(count) * _UNIT_SECONDS[unit] if count else 0)
    if text.isascii() and text.isdigit():
        return int(text) / 1_000
    try:
        read = datetime.fromisoformat(text)
    except ValueError:
        raise ValueError(
            f"{text!r} is not a time: write now-1h, Unix milliseconds, or a time such as 2026-11-29T16:00:00Z"
        ) from None
    return (read if read.tzinfo is not None else read.replace(tzinfo=UTC)).timestamp()
