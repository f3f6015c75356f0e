"""Writes times for the web pages. They are in UTC, and `page.js` shows them in the browser's time zone."""

from markupsafe import Markup

from compose.inspection.why.answer import clock_time
from telemetry.shared.durations import short_duration

_TIME = Markup('<time data-at="{}">{}</time>')


def clock(at: float, now: float, zone: str = "") -> Markup:
    """Return the time of day, with the date unless that is today."""
    return _TIME.format(int(at), clock_time(at, now) + zone)


def moment(at: float, now: float) -> Markup:
    """Return a time with its distance from *now*."""
    distance = f"in {short_duration(at - now)}" if at > now + 1 else f"{short_duration(now - at)} ago"
    return Markup("{} ({})").format(clock(at, now, " UTC"), distance)
