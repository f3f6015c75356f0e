"""Writes durations for people. `telemetry/scrape/duration.py` writes and reads them for Prometheus. Pure."""


def short_duration(seconds: float) -> str:
    """Return a duration in its two largest units, such as "3h 20m"."""
    hours, minutes, rest = _parts(seconds)
    if hours >= 24:
        return f"{hours // 24}d {hours % 24}h"
    if hours:
        return f"{hours}h {minutes}m"
    return f"{minutes}m {rest}s" if minutes else f"{rest}s"


def go_duration(seconds: float) -> str:
    """Return a duration as Alertmanager's templates write it, such as "1h0m5s"."""
    hours, minutes, rest = _parts(seconds)
    if hours:
        return f"{hours}h{minutes}m{rest}s"
    return f"{minutes}m{rest}s" if minutes else f"{rest}s"


def duration_in_words(seconds: float) -> str:
    """Return a duration in one unit, rounded down, such as "5 minutes"."""
    if seconds >= 7_200:
        return f"{int(seconds // 3_600)} hours"
    if seconds >= 120:
        return f"{int(seconds // 60)} minutes"
    return f"{int(seconds // 1)} s"


def _parts(seconds: float) -> tuple[int, int, int]:
    """Return the hours, minutes and seconds."""
    minutes, rest = divmod(max(0, round(seconds)), 60)
    hours, minutes = divmod(minutes, 60)
    return hours, minutes, rest
