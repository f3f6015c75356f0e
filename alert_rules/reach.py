"""Which alerts can fire where series are lacking, read from their expressions and the recording rules behind them.

An expression never has a value where a series that it cannot do without is lacking, or where only a number is left that
its comparison refuses: `count(up == 0) or 0 * outrider:servers_expected` is always 0 without targets. Where that is
not sure, an alert counts as one that can fire.
"""

import math
import operator
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from functools import reduce

from alert_rules.model.rule_types import AlertRule
from alert_rules.queries.dialect import ROLE
from alert_rules.queries.parsing import parse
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
from telemetry.catalogue import verdicts
from telemetry.judging import alerts

_COMPARISONS: dict[str, Callable[[float, float], bool]] = {
    "==": operator.eq,
    "!=": operator.ne,
    ">": operator.gt,
    "<": operator.lt,
    ">=": operator.ge,
    "<=": operator.le,
}
_SAME_NUMBER = {"max", "min", "avg", "max_over_time", "min_over_time", "avg_over_time", "last_over_time", "vector"}
"""Functions and aggregations that make of one number the same one."""
_OF_NOTHING = {"absent", "absent_over_time"}

Lacks = Callable[[str, str], str]
"""Says for a series and the `role` that it is selected by, "" for none, why it is not there; "" where it is or may be."""


@dataclass(frozen=True, slots=True)
class _Value:
    """What an expression can be: nothing at all, one *number* alone, or with None anything.

    *reasons* say what is lacking for more.
    """

    exists: bool = True
    number: float | None = None
    reasons: tuple[str, ...] = ()


@dataclass(slots=True)
class Reach:
    """Follows the alerts of *rules* to the series that they stand on."""

    rules: RuleSet
    lacks: Lacks
    _recorded: dict[str, _Value] = field(default_factory=dict)

    def can_fire(self, alert: AlertRule) -> tuple[bool, tuple[str, ...]]:
        """Say whether *alert* can fire, and why not; without a reason the numbers in its condition rule it out."""
        if alert.is_judged and self._expected() < alerts.BY_NAME[alert.alert].fewest_servers:
            return False, ()
        value = self._value(parse(alert.condition or alert.expr))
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
            if name == verdicts.ALERT.name and not reason:
                named = {matcher.value for matcher in selector.matchers}
                reason = "".join(
                    self.lacks(each.series.name, "")
                    for each in alerts.BY_NAME.values()
                    if each.series and each.name in named
                )
            return _Value(exists=not reason, reasons=(reason,) if reason else ())
        # A rule that reads its own last value brings nothing by that.
        self._recorded[name] = _Value(exists=False)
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
    """Return what the function or aggregation *name* makes of *value*."""
    is_same = name in _SAME_NUMBER or (name == "sum" and value.number == 0)
    return value if is_same else replace(value, number=None)


def _either(left: _Value, right: _Value) -> _Value:
    """Return what `or` gives."""
    reasons = _once((*left.reasons, *right.reasons))
    numbers = {value.number for value in (left, right) if value.exists}
    return _Value(bool(numbers), numbers.pop() if len(numbers) == 1 else None, reasons)


def _all(values: Iterable[_Value]) -> _Value:
    """Return what is there when all *values* are, with the number of the first."""
    given = list(values)
    wanting = [value for value in given if not value.exists]
    reasons = _once(reason for value in wanting or given for reason in value.reasons)
    return _Value(not wanting, given[0].number if given else None, reasons)


def _once(reasons: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(reasons))
