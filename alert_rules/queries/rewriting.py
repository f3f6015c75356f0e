"""Widens the ranges of a PromQL expression for slow scrapes and for remote write.

Ranges inside a subquery stay as they are, because its steps must not overlap.
"""

from dataclasses import replace
from typing import TypeGuard

from alert_rules.queries.parsing import parse
from alert_rules.queries.tree import Call, Node, Selector, transformed, walk

_ANY_RANGE_WILL_DO = {"last_over_time", "present_over_time", "irate", "rate"}
"""Functions whose value does not grow with their range."""


def widened(expr: str, seconds: float) -> str:
    """Widen the ranges of scraped series in *expr* to at least *seconds*, but only inside `_ANY_RANGE_WILL_DO`."""

    def widen(node: Node) -> Node:
        match node:
            case Call(function, (argument,)) if function in _ANY_RANGE_WILL_DO and _is_short(argument, seconds):
                return Call(function, (replace(argument, range=seconds),))
        return node

    return str(transformed(parse(expr), widen, subqueries=False))


def has_range_below(expr: str, seconds: float) -> bool:
    """Return whether *expr* has a range shorter than *seconds* on a scraped series.

    `up` is exempt, because its ranges measure how long an outage has lasted.
    """
    return any(_is_short(each, seconds) and each.name != "up" for each in walk(parse(expr), subqueries=False))


def _is_short(node: Node, seconds: float) -> TypeGuard[Selector]:
    return isinstance(node, Selector) and ":" not in node.name and node.range is not None and node.range < seconds
