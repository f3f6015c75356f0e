"""Rewrites a PromQL expression for slow scrapes, for remote write, and for a Prometheus that lacks some series."""

from collections.abc import Callable
from dataclasses import replace
from typing import TypeGuard

from alert_rules.queries.parsing import parse
from alert_rules.queries.tree import Binary, Call, Node, Selector, operands, transformed, walk, with_operands

_ANY_RANGE_WILL_DO = {"last_over_time", "present_over_time", "irate", "rate"}
"""Functions whose value does not grow with their range."""


def widened(expr: str, seconds: float) -> str:
    """Widen the ranges of scraped series in *expr* to at least *seconds*, but only inside `_ANY_RANGE_WILL_DO`.

    Ranges inside a subquery stay as they are, because its steps must not overlap.
    """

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


def without(node: Node, is_lacking: Callable[[str], bool]) -> Node | None:
    """Return *node* without the operands that are empty because their series are lacking; None if nothing is left."""
    if isinstance(node, Selector):
        return None if is_lacking(node.name) else node
    left = [without(each, is_lacking) for each in operands(node)]
    kept = tuple(each for each in left if each is not None)
    if len(kept) == len(left):
        return with_operands(node, kept)
    if isinstance(node, Binary) and node.operator == "or":
        return left[0] or left[1]
    if isinstance(node, Binary) and node.operator == "unless":
        return left[0]
    return None


def _is_short(node: Node, seconds: float) -> TypeGuard[Selector]:
    return isinstance(node, Selector) and ":" not in node.name and node.range is not None and node.range < seconds
