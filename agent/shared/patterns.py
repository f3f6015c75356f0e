"""Patterns that users write: regular expressions in Go's syntax, and names with `*`. Pure.

RE2 never backtracks, but a search still takes up to the size of the compiled pattern times the length of the text.
So a `Matcher` counts this work before it does it. Source: the documentation of RE2 and of Go's package regexp.
"""

import math
import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Any

import re2

PATTERN_MAX = 8192
UNICODE_CLASSES_MAX = 100
r"""RE2 holds the interpreter's lock while it compiles, and needs up to 0.2 ms for each class such as \pL."""
REPEATS_MAX = 50_000
"""The sum of the counts in {}. RE2 writes each repetition out before it checks the size."""
WORK_MAX = 30_000_000
"""A unit of work takes at most 10 ns."""

_MEMORY_BYTES, _UNLIMITED_MEMORY_BYTES = 128 << 10, 8 << 20
"""Memory limits for one pattern. The first allows up to 10,000 instructions, which compile within 70 ms; the second
is RE2's default."""
_SEARCH_WORK, _CLASS_WORK, _REFUSAL_WORK = 300, 20_000, 7_000_000
_COUNT = re.compile(r"[{,](\d{1,4}),?\}")
_TOO_LARGE = "is too large once compiled; use smaller counts in {}"
_REFERENCE = re.compile(r"\$(?:(\$)|(\w+)|\{(\w+)\})")


class PatternError(ValueError):
    """A pattern cannot be used. `reason` does not quote it, for places where it may be a secret."""

    def __init__(self, pattern: str, reason: str) -> None:
        super().__init__(f"the pattern `{pattern[:80]}{'…' * (len(pattern) > 80)}` {reason}")
        self.reason = reason


class Matcher:
    """Searches until its `work` budget is used up. Methods raise PatternError.

    Infinite work also lifts the limits on a pattern's size; it is for a process whose time and memory are limited.
    """

    def __init__(self, work: float = WORK_MAX) -> None:
        self.work = work
        self._known: dict[str, Any] = {}

    @property
    def is_spent(self) -> bool:
        """Whether the work is used up, so that every further search fails."""
        return self.work < 0

    def groups(self, pattern: str) -> list[str]:
        """Return the name of each group in *pattern*; "" for one without a name."""
        regexp = self._regexp(pattern)
        self._spend(pattern, _SEARCH_WORK * (1 + regexp.groups))
        names = {number: name.decode() for name, number in regexp.groupindex.items()}
        return [names.get(number + 1, "") for number in range(regexp.groups)]

    def matches(self, pattern: str, text: str) -> bool:
        """Return whether *pattern* matches a part of *text*."""
        return self._search(pattern, _encoded(text), 0) is not None

    def find(self, pattern: str, text: str) -> Iterator[list[str | None]]:
        """Yield the text of each match, followed by that of its groups; None for a group that took no part."""
        for found in self._all(pattern, _encoded(text)):
            yield [None if each is None else _decoded(each) for each in (found[0], *found.groups())]

    def replace(self, pattern: str, text: str, new: str, size_max: int) -> str:
        """Replace each match by *new*, in which $1, $name and ${name} stand for groups, and $$ for $."""
        data, result, at = _encoded(text), bytearray(), 0
        self._spend(pattern, _SEARCH_WORK * new.count("$"))
        parts = list(_parts(new, self.groups(pattern)))
        for found in self._all(pattern, data):
            self._spend(pattern, _SEARCH_WORK * len(parts))
            for part in (data[at : found.start()], *parts):
                result += part if isinstance(part, bytes) else found[part] or b""
                if len(result) > size_max:
                    raise PatternError(pattern, f"gives a result of more than {size_max} bytes")
            at = found.end()
        return _decoded(bytes(result) + data[at:])

    def _all(self, pattern: str, data: bytes) -> Iterator[Any]:
        at, last_end = 0, -1
        while at <= len(data) and (found := self._search(pattern, data, at)) is not None:
            # Unlike Python, Go skips an empty match that touches the previous match.
            if found.end() != last_end:
                yield found
            at = last_end = found.end()
            if found.start() == at:
                at += len(_encoded(_decoded(data[at : at + 4])[:1])) or 1

    def _search(self, pattern: str, data: bytes, at: int) -> Any:
        regexp = self._regexp(pattern)
        # Each step may copy the positions of all groups.
        self._spend(pattern, _SEARCH_WORK + regexp.programsize * (len(data) - at + 1) * (1 + regexp.groups // 4))
        return regexp.search(data, at)

    def _regexp(self, pattern: str) -> Any:
        if self.work == math.inf:
            regexp = _compiled(pattern, _UNLIMITED_MEMORY_BYTES)
        elif (regexp := self._known.get(pattern)) is None:
            regexp = self._known[pattern] = self._admitted(pattern)
        if isinstance(regexp, str):
            raise PatternError(pattern, regexp)
        return regexp

    def _admitted(self, pattern: str) -> Any:
        classes = pattern.lower().count("\\p")
        if len(pattern) > PATTERN_MAX or classes > UNICODE_CLASSES_MAX:
            return f"has more than {PATTERN_MAX} characters or {UNICODE_CLASSES_MAX} Unicode classes; shorten it"
        self._spend(pattern, _SEARCH_WORK * (10 + len(pattern)) + _CLASS_WORK * classes)
        repeats = sum(map(int, _COUNT.findall(pattern)))
        regexp = _compiled(pattern, _MEMORY_BYTES) if repeats <= REPEATS_MAX else _TOO_LARGE
        self.work -= _REFUSAL_WORK if isinstance(regexp, str) else regexp.programsize * (50 + regexp.programsize // 20)
        return regexp

    def _spend(self, pattern: str, work: int) -> None:
        self.work -= work
        if self.is_spent:
            raise PatternError(pattern, "needs too much work; use fewer or simpler patterns, or shorter texts")


def wildcard_matches(pattern: str, name: str) -> bool:
    """Return whether *name* matches *pattern*, in which `*` is any text; unlike in `fnmatch`, ? and [ are plain."""
    if "*" not in pattern:
        return pattern == name
    first, *middle, last = pattern.split("*")
    at = len(first)
    for part in middle:
        if (found := name.find(part, at)) < 0:
            return False
        at = found + len(part)
    return name.startswith(first) and name.endswith(last, at)


@lru_cache(maxsize=128)
def _compiled(pattern: str, memory_bytes: int) -> Any:
    """Return the compiled RE2 pattern, or RE2's error message."""
    options = re2.Options()
    options.max_mem, options.log_errors = memory_bytes, False
    try:
        return re2.compile(_encoded(pattern), options)
    except re2.error as error:
        problem = _decoded(error.args[0]).partition(":")[0]
    if "too large" in problem:
        return _TOO_LARGE
    return f"is invalid ({problem}); write it in RE2's syntax, which has no lookaround and no backreferences"


def _parts(new: str, names: list[str]) -> Iterator[bytes | int]:
    """Yield the texts of a replacement and the numbers of its groups. As in Go, an unknown group is left out."""
    numbers = {name: at for at, name in enumerate(names, 1)} | {str(at): at for at in range(len(names) + 1)}
    at = 0
    for found in _REFERENCE.finditer(new):
        yield _encoded(new[at : found.start()] + (found[1] or ""))
        if (name := found[2] or found[3]) in numbers:
            yield numbers[name]
        at = found.end()
    yield _encoded(new[at:])


def _encoded(text: str) -> bytes:
    return text.encode(errors="surrogateescape")


def _decoded(data: bytes) -> str:
    return data.decode(errors="surrogateescape")
