"""The place in an alert's description at which `outrider serve` puts the cause and the commands."""

import re
from collections.abc import Callable

CAUSE = "<cause></cause>"
_MARK = re.compile(r"<cause>(.*?)</cause>", re.DOTALL)


def cause_or(otherwise: str) -> str:
    """Return the mark for an alert with a fall-back, which says *otherwise* instead."""
    return f"<cause>{otherwise}</cause>"


def around_cause(description: str) -> tuple[str, str]:
    """Return the texts before and after the mark in *description*."""
    before, _, after = _MARK.split(description, maxsplit=1)
    return before, after


def with_cause(description: str, written: Callable[[str], str]) -> str:
    """Return *description* with its mark replaced. *written* gets the text of the fall-back, or ""."""
    return _MARK.sub(lambda found: written(found[1]), description)
