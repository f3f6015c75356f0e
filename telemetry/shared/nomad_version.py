"""Compares Nomad versions."""

OLDEST_NOMAD = "1.3"
"""The oldest Nomad version that Outrider supports."""


def is_older(version: str, than: str) -> bool:
    """Return whether *version*, such as "1.9.7" or "1.7.7+ent", is older than *than*. False for an unknown version."""
    return bool(ordered(version)) and ordered(version) < ordered(than)


def ordered(version: str) -> tuple[int, ...]:
    """Return a sort key for *version*, ignoring any suffix after - or +."""
    released = version.partition("-")[0].partition("+")[0]
    return tuple(int(part) for part in released.split(".") if part.isdecimal())
