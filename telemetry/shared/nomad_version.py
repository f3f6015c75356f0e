"""Versions of Nomad, as far as one is older than another."""

OLDEST_NOMAD = "1.3"
"""The oldest one that Outrider watches."""


def is_older(version: str, than: str) -> bool:
    """Tell whether *version*, such as "1.9.7" or "1.7.7+ent", came before *than*; an unknown one, "", did not."""
    return bool(ordered(version)) and ordered(version) < ordered(than)


def ordered(version: str) -> tuple[int, ...]:
    """Return the numbers that order *version*; what is behind a - or + does not."""
    released = version.partition("-")[0].partition("+")[0]
    return tuple(int(part) for part in released.split(".") if part.isdecimal())
