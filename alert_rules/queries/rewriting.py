"""Widens the ranges of a PromQL expression for slow scrapes and for remote write.

An expression is a list of tokens here, and each pair of parentheses a nested list. The parser cannot print what it
has read without loss: it drops escapes and milliseconds.
"""

from collections.abc import Iterator
from typing import TypeAlias

from alert_rules.queries.dialect import token_texts
from telemetry.scrape.duration import format_duration, parse_duration

_Nest: TypeAlias = list["str | _Nest"]

_ANY_RANGE_WILL_DO = {"last_over_time", "present_over_time", "irate", "rate"}
"""Functions whose value does not grow with their range."""


def widened(expr: str, seconds: float) -> str:
    """Return *expr* with a range of at least *seconds* wherever it only needs to find samples of a scraped series."""
    nest = _nested(expr)
    for function, argument, place in _ranges(nest):
        if function in _ANY_RANGE_WILL_DO and _seconds(argument[place]) < seconds:
            argument[place] = f"[{format_duration(seconds)}]"
    return _text(nest)


def has_range_below(expr: str, seconds: float) -> bool:
    """Say whether *expr* reads less than *seconds* of a scraped series. `up` is exempt: its ranges time an outage."""
    return any(
        "up" not in argument and _seconds(argument[place]) < seconds for _, argument, place in _ranges(_nested(expr))
    )


def _nested(expr: str) -> _Nest:
    stack: list[_Nest] = [[]]
    for token in token_texts(expr):
        if token == "(":  # noqa: S105, a bracket
            stack.append([])
        elif token == ")":  # noqa: S105
            inner = stack.pop()
            stack[-1].append(inner)
        else:
            stack[-1].append(token)
    return stack[0]


def _text(nest: _Nest) -> str:
    return "".join(each if isinstance(each, str) else f"({_text(each)})" for each in nest)


def _following(nest: _Nest, place: int) -> str:
    """Return the token after the one at *place*; empty at the end and before parentheses."""
    found = next((each for each in nest[place + 1 :] if not (isinstance(each, str) and each.isspace())), "")
    return found if isinstance(found, str) else ""


def _ranges(nest: _Nest) -> Iterator[tuple[str, _Nest, int]]:
    """Yield each function of a range of scraped samples, its argument, and the place of the range in that argument.

    Subqueries are left out: their steps lie in the past, and must not overlap.
    """
    for place, each in enumerate(nest):
        if isinstance(each, str) or _following(nest, place).startswith("["):
            continue
        words = [word for word in each if isinstance(word, str) and not word.isspace()]
        ranges = [number for number, word in enumerate(each) if isinstance(word, str) and word.startswith("[")]
        if ranges and ":" not in words[0] + str(each[ranges[0]]):
            yield str(nest[place - 1]), each, ranges[0]
        yield from _ranges(each)


def _seconds(token: "str | _Nest") -> float:
    return parse_duration(str(token)[1:-1])
