"""Version numbers and constraints on them, for the operands `version` and `semver`.

A constraint is a list of conditions separated by commas, such as ">= 1.2, < 2.0" or "~> 1.4.2" (at least 1.4.2, and
below 1.5). Source: Nomad, job specification, constraint.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from typing import NamedTuple

_VERSION = re.compile(r"v?(\d+(?:\.\d+)*)(?:-?([0-9A-Za-z][0-9A-Za-z.~-]*))?(?:\+[0-9A-Za-z.~-]+)?")
_CONDITION = re.compile(r"\s*(>=|<=|!=|~>|=|>|<|)\s*(\S+)\s*")
_LENGTH_MAX = 256
"""The maximum length of a version, because `_VERSION` takes quadratic time."""
_NUMBERS = 3
"""Versions are padded to this many numbers: 1.2 is 1.2.0."""

Rank = tuple[tuple[int, int, str], ...]


class Version(NamedTuple):
    """A parsed version. Compares as versions do: a pre-release is below its release."""

    numbers: tuple[int, ...]
    rank: Rank
    """Orders versions with the same numbers: releases last."""
    given: int
    """How many numbers the text had."""

    @property
    def prerelease(self) -> bool:
        """Whether this is a pre-release."""
        return self.rank != _RELEASE


_RELEASE: Rank = ((2, 0, ""),)


@lru_cache(maxsize=4096)
def parse(text: str) -> Version | None:
    """Return the version in *text*, or None."""
    match = _VERSION.fullmatch(text.strip()) if len(text) <= _LENGTH_MAX else None
    if match is None:
        return None
    numbers = tuple(int(part) for part in match.group(1).split("."))
    padded = numbers + (0,) * (_NUMBERS - len(numbers))
    rank = tuple(_rank(part) for part in match.group(2).split(".")) if match.group(2) else _RELEASE
    return Version(padded, rank, len(numbers))


def satisfies(text: str, constraint: str, *, strict: bool = False) -> bool:
    """Return whether the version in *text* meets every condition of *constraint*; unreadable versions meet none.

    With *strict*, the operand `semver`, pre-releases are ordered like any version. Otherwise, the operand `version`, a
    pre-release only meets a condition that names a pre-release with the same numbers.
    """
    version = parse(text)
    conditions = _conditions(constraint)
    if version is None or conditions is None:
        return False
    return all(_meets(version, operator, wanted, strict=strict) for operator, wanted in conditions)


def is_constraint(text: str) -> bool:
    """Return whether *text* is a list of conditions that can be read."""
    return _conditions(text) is not None


@lru_cache(maxsize=1024)
def _conditions(constraint: str) -> tuple[tuple[str, Version], ...] | None:
    conditions = []
    for part in constraint.split(","):
        match = _CONDITION.fullmatch(part.strip())
        wanted = parse(match.group(2)) if match else None
        if match is None or wanted is None:
            return None
        conditions.append((match.group(1) or "=", wanted))
    return tuple(conditions)


def _meets(version: Version, operator: str, wanted: Version, *, strict: bool) -> bool:
    if version.prerelease and not strict and operator not in {"=", "!="}:
        same_numbers = version.numbers == wanted.numbers
        if not wanted.prerelease or not same_numbers:
            return False
    ours, theirs = (version.numbers, version.rank), (wanted.numbers, wanted.rank)
    if operator == "~>":
        kept = max(1, wanted.given - 1)
        return ours >= theirs and version.numbers[:kept] == wanted.numbers[:kept]
    return _COMPARE[operator](ours, theirs)


_Ordered = tuple[tuple[int, ...], Rank]
_COMPARE: dict[str, Callable[[_Ordered, _Ordered], bool]] = {
    "=": lambda ours, theirs: ours == theirs,
    "!=": lambda ours, theirs: ours != theirs,
    ">": lambda ours, theirs: ours > theirs,
    "<": lambda ours, theirs: ours < theirs,
    ">=": lambda ours, theirs: ours >= theirs,
    "<=": lambda ours, theirs: ours <= theirs,
}


def _rank(part: str) -> tuple[int, int, str]:
    """Sort key for a part of a pre-release: numbers by value, and below words."""
    return (0, int(part), "") if part.isdigit() else (1, 0, part)
