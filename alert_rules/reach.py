"""Determines which alerts can fire when series are missing, by analysing their expressions and recording rules.

An alert cannot fire if a required series is missing, or if it reduces to a constant that fails its comparison. For
example, `count(up == 0) or 0 * outrider:servers_expected` is always 0 without targets. In case of doubt, the alert is
assumed to be able to fire.
"""

import math
import operator
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from functools import reduce

from alert_rules.model.rule_types import AlertRule
from alert_rules.queries.dialect import ROLE
from alert_rules.queries.parsing import parse
from alert_rules.queries.series import firing_query
from alert_rules.queries.tree import (
    Aggregation,
    Binary,
    Call,
    Negative,
    Node,
    Number,
    Selector,
    Subquery,
)
from alert_rules.rule_set import RuleSet
from telemetry.alerting import alerts
from telemetry.catalogue import verdicts

_COMPARISONS: dict[str, Callable[[float, float], bool]] = {
    "==": operator.eq,
    "!=": operator.ne,
    ">": operator.gt,
    "<": operator.lt,
    ">=": operator.ge,
    "<=": operator.le,
}
_SAME_NUMBER = {"max", "min", "avg", "max_over_time", "min_over_time", "avg_over_time", "last_over_time", "vector"}
"""Functions and aggregations that leave a constant unchanged."""
_OF_NOTHING = {"absent", "absent_over_time"}

Lacks = Callable[[str, str], str]
"""Takes a series name and its `role` matcher (or ""). Returns why the series is missing, or "" if it may exist."""


@dataclass(frozen=True, slots=True)
class _Value:
    """The possible result of an expression: empty, the constant *number*, or any value if *number* is None.

    *reasons* explain which missing series limit the result.
    """

    exists: bool = True
    number: float | None = None
    reasons: tuple[str, ...] = ()


@dataclass(slots=True)
class Reach:
    """Traces the alerts of *rules* back to the series that they depend on."""

    rules: RuleSet
    lacks: Lacks
    _recorded: dict[str, _Value] = field(default_factory=dict)

    def can_fire(self, alert: AlertRule) -> tuple[bool, tuple[str, ...]]:
        """Return whether *alert* can fire, and the reasons if it cannot.

        The reasons are empty if a constant, such as the expected number of servers, rules the alert out.
        """
        if alert.is_judged and self._expected() < alerts.BY_NAME[alert.alert].fewest_servers:
            return False, ()
        value = self._value(parse(alert.expr))
        if alert.is_judged:
            value = _either(self._value(parse(firing_query(alert.alert))), value)
        return value.exists, () if value.exists else value.reasons

    def _expected(self) -> float:
        return self._value(parse("outrider:servers_expected")).number or math.inf

    def _value(self, tree: Node) -> _Value:
        match tree:
            case Number():
                return _Value(number=tree.value)
            case Selector():
                return self._selected(tree)
            case Subquery():
                return self._value(tree.expr)
            case Negative():
                return replace(self._value(tree.expr), number=None)
            case Aggregation():
                return _made(tree.operator, self._value(tree.expr))
            case Call():
                name = tree.function
                return (
                    _Value() if name in _OF_NOTHING else _made(name, _all(self._value(each) for each in tree.arguments))
                )
            case Binary():
                return self._binary(tree)
            case _:
                return _Value()

    def _selected(self, selector: Selector) -> _Value:
        name = selector.name
        if name in self._recorded:
            return self._recorded[name]
        written = [rule.expr for rule in self.rules.recording if rule.record.name == name]
        if not written:
            roles = [matcher.value for matcher in selector.matchers if matcher.label == ROLE]
            reason = self.lacks(name, next(iter(roles), ""))
            if name == verdicts.ALERT_FIRING.name and not reason:
                named = {matcher.value for matcher in selector.matchers}
                reason = "".join(
                    self.lacks(each.series.name, "")
                    for each in alerts.BY_NAME.values()
                    if each.series and each.name in named
                )
            return _Value(exists=not reason, reasons=(reason,) if reason else ())
        self._recorded[name] = reduce(_either, (self._value(parse(expr)) for expr in written))
        return self._recorded[name]

    def _binary(self, tree: Binary) -> _Value:
        left, right, name = self._value(tree.left), self._value(tree.right), tree.operator
        if name == "or":
            return _either(left, right)
        if name == "unless":
            return left
        both = _all((left, right))
        if name == "and" or not both.exists:
            return both
        if name in _COMPARISONS:
            if tree.returns_bool:
                return replace(both, number=None)
            is_refused = (
                left.number is not None
                and right.number is not None
                and not _COMPARISONS[name](left.number, right.number)
            )
            return replace(both, exists=False) if is_refused else both
        return replace(both, number=0.0 if name == "*" and 0.0 in {left.number, right.number} else None)


def _made(name: str, value: _Value) -> _Value:
    """Return the result of applying the function or aggregation *name* to *value*."""
    is_same = name in _SAME_NUMBER or (name == "sum" and value.number == 0)
    return value if is_same else replace(value, number=None)


def _either(left: _Value, right: _Value) -> _Value:
    """Return the result of `left or right`."""
    reasons = _once((*left.reasons, *right.reasons))
    numbers = {value.number for value in (left, right) if value.exists}
    return _Value(bool(numbers), numbers.pop() if len(numbers) == 1 else None, reasons)


def _all(values: Iterable[_Value]) -> _Value:
    """Return a result that exists only if all *values* exist. It has the first value's number."""
    given = list(values)
    wanting = [value for value in given if not value.exists]
    reasons = _once(reason for value in wanting or given for reason in value.reasons)
    return _Value(not wanting, given[0].number if given else None, reasons)


def _once(reasons: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(reasons))
