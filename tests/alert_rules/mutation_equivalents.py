"""Changes of a rule that cannot make a difference, each with the reason; nothing else is left out of the check.

A reason speaks of a kind of change, never of one rule. What a reason says of series (never negative, 0 or 1) is what
the catalogue says of them.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from itertools import pairwise, product

from alert_rules.queries.parsing import parse
from alert_rules.queries.promql import QueryError, resolve
from alert_rules.queries.series import KNOWN
from alert_rules.queries.tree import (
    COMPARISONS,
    SET_OPERATIONS,
    Aggregation,
    Binary,
    Call,
    Negative,
    Node,
    Number,
    Selector,
    Subquery,
    Text,
    walk,
)
from telemetry.catalogue.metric import Unit
from telemetry.scrape.duration import parse_duration
from tests.alert_rules.mutation_graph import RuleGraph, name_of

_FALLING = frozenset({"delta", "idelta", "deriv", "predict_linear", "time"})
_OVER_TIME = frozenset({"max_over_time", "min_over_time", "avg_over_time", "last_over_time"})
_SAME_LABELS = _OVER_TIME | {"present_over_time", "idelta"}
_ALWAYS_ONE = frozenset({"ALERTS"})


@dataclass(frozen=True, slots=True)
class Change:
    """One node of an expression and what becomes of it.

    *read* says whether its value makes a difference beyond that it is there; *root* is the whole expression changed.
    """

    node: Node
    above: tuple[Node, ...]
    """The nodes that contain it, from its parent to the root."""
    read: bool
    kind: str = ""
    new: Node = field(default_factory=lambda: Number(math.nan))
    text: str = ""
    root: Node = field(default_factory=lambda: Number(math.nan))

    @property
    def parent(self) -> Node | None:
        return next(iter(self.above), None)


@dataclass(frozen=True, slots=True)
class Facts:
    """The facts about all rules that the reasons need: the evaluation interval, and the series that are always 1."""

    evaluation_seconds: float
    ones: frozenset[str]

    @classmethod
    def of(cls, graph: RuleGraph, evaluation_seconds: float) -> Facts:
        """Gather the facts; a rule may rest on an earlier one."""
        ones = set(_ALWAYS_ONE)
        for document in graph.documents:
            known = cls(evaluation_seconds, frozenset(ones))
            if "record" in document and known.is_one(parse(document["expr"])):
                ones.add(name_of(document))
        return cls(evaluation_seconds, frozenset(ones))

    def same_hold(self, old: str | None, new: str | None) -> bool:
        """Say whether two holds end at the same evaluation."""
        evaluations = [math.ceil(parse_duration(each or "0s") / self.evaluation_seconds) for each in (old, new)]
        return evaluations[0] == evaluations[1]

    def is_one(self, node: Node) -> bool:
        """Say whether every value of *node* is 1."""
        match node:
            case Number():
                return node.value == 1
            case Selector():
                return node.name in self.ones
            case Aggregation():
                return node.operator == "group" or (node.operator in {"max", "min", "avg"} and self.is_one(node.expr))
            case Call():
                return node.function in _OVER_TIME and self.is_one(node.arguments[0])
            case Subquery():
                return self.is_one(node.expr)
            case Binary():
                if node.operator == "==" and Number(1.0) in {node.left, node.right} and not node.returns_bool:
                    return True
                if node.operator == "or":
                    return self.is_one(node.left) and self.is_one(node.right)
                return node.operator in {"and", "unless", *COMPARISONS} and self.is_one(node.left)
        return False


def reason_to_skip(change: Change, facts: Facts) -> str | None:
    """Return the first reason for which *change* makes no difference, None when it may make one."""
    return next((reason for reason, holds in REASONS.items() if holds(change, facts)), None)


def _value_unread(change: Change, facts: Facts) -> bool:
    """To the right of `and` and `unless`, below count() and group(), only the presence of a series counts."""
    if change.read:
        return False
    match change.node:
        case Aggregation():
            return change.kind.startswith("aggregation") and change.node.operator not in {"topk", "bottomk"}
        case Call():
            return change.kind == "without function" or (
                change.kind.startswith("function")
                and change.node.function in {*_OVER_TIME, "sum_over_time", "count_over_time"}
            )
        case Binary():
            # A plain `or` gives the same label sets in either order.
            is_union = change.node.operator == "or" and not change.node.matching
            same = is_union or _labels(change.node.left) == _labels(change.node.right)
            return change.kind.startswith("arithmetic") or (change.kind == "swapped" and same)
        case Number():
            return True
    return False


def _all_are_one(change: Change, facts: Facts) -> bool:
    """Of values that are all 1, the largest, the smallest and the mean are 1, and the sum is their number."""
    match change.node:
        case Aggregation() if change.kind.startswith("aggregation"):
            if not facts.is_one(change.node.expr) and change.node.operator not in {"group", "count"}:
                return False
            assert isinstance(change.new, Aggregation)
            pair = {change.node.operator, change.new.operator}
            ones = {"max", "min", "avg"} if facts.is_one(change.node.expr) else set()
            return pair <= {*ones, "group"} or (pair <= {"count", "sum"} and facts.is_one(change.node.expr))
        case Call() if change.kind.startswith("function"):
            assert isinstance(change.new, Call)
            return {change.node.function, change.new.function} <= _OVER_TIME and facts.is_one(change.node.arguments[0])
        case Binary() if change.kind == "swapped" and change.node.operator in SET_OPERATIONS:
            sides = (change.node.left, change.node.right)
            return all(facts.is_one(side) for side in sides) and _labels(sides[0]) == _labels(sides[1])
    return False


def _one_in_a_group(change: Change, facts: Facts) -> bool:
    """
    A series that is alone in its group has its value in any aggregation.

    So is what an agent has once when it is grouped by instance.
    """
    node = change.node
    if not isinstance(node, Aggregation) or not change.kind.startswith("aggregation"):
        return False
    assert isinstance(change.new, Aggregation)
    if (
        node.grouping != "by"
        or "instance" not in node.labels
        or not all(_own_labels(each) <= set(node.labels) for each in walk(node.expr) if isinstance(each, Selector))
    ):
        return False
    pair = {node.operator, change.new.operator}
    return pair <= {"max", "min", "sum", "avg"} or pair <= {"group", "count"}


def _never_negative(change: Change, facts: Facts) -> bool:
    """A value that is never negative is at most 0 only when it is 0, and is always at least 0."""
    return _compares_with(change, 0.0, {"==": "<=", "!=": ">"}) and not _may_be_negative(change.node)


def _zero_or_one(change: Change, facts: Facts) -> bool:
    """A value that is 0 or 1 is at least 1, or other than 0, only when it is 1."""
    node = change.node
    if isinstance(node, Number) and isinstance(change.parent, Binary) and change.parent.operator in COMPARISONS:
        # With the other of the two numbers it is what the turned comparison says already.
        other = change.parent.right if change.parent.left == node else change.parent.left
        return _unit(other) is Unit.BOOLEAN and change.parent.operator in {"==", "!="}
    if not isinstance(node, Binary) or _unit(node.left) is not Unit.BOOLEAN:
        return False
    return _compares_with(change, 1.0, {"==": ">=", "!=": "<"})


def _as_without(change: Change, facts: Facts) -> bool:
    """A comparison that always holds is the one that was taken away, which is tried."""
    if _compares_with(change, 0.0, {"==": ">=", ">": ">="}) and not _may_be_negative(change.node):
        return True
    node = change.node
    is_boolean = isinstance(node, Binary) and _unit(node.left) is Unit.BOOLEAN
    return is_boolean and _compares_with(change, 1.0, {"==": "<=", "<": "<="})


def _zero_times(change: Change, facts: Facts) -> bool:
    """0 times a number is 0, and 0 divided by one that is not 0 as well."""
    node = change.node
    return isinstance(node, Binary) and node.left == Number(0.0) and change.kind == "arithmetic /"


def _other_side_has_the_matcher(change: Change, facts: Facts) -> bool:
    """A plain `and` matches on all labels, so a matcher on one side also limits the other side."""
    node = change.node
    if not isinstance(node, Selector) or not change.kind.endswith("dropped"):
        return False
    matcher = node.matchers[int(change.kind.split()[1])]
    for child, parent in pairwise((node, *change.above)):
        if _source(child, _SAME_LABELS) is not node:
            return False
        if isinstance(parent, Binary) and parent.operator == "and" and not parent.matching:
            other = _source(parent.right if child is parent.left else parent.left, _SAME_LABELS)
            if other is not None and matcher in other.matchers:
                return True
    return False


def _both_are_the_last_sample(change: Change, facts: Facts) -> bool:
    """If both sides of a plain `or` filter the last samples of one selector, their order does not matter."""
    node = change.node
    if not isinstance(node, Binary) or (node.operator, change.kind) != ("or", "swapped") or node.matching:
        return False
    left, right = (_source(side, frozenset({"last_over_time"})) for side in (node.left, node.right))
    return left is not None and right is not None and replace(left, range=None) == replace(right, range=None)


def _label_only_separates(change: Change, facts: Facts) -> bool:
    """A label that only keeps series apart until `by` drops it can have any name, constant value or separator."""
    call = change.parent
    if (
        change.kind != "text"
        or not isinstance(call, Call)
        or all(change.node is not each for each in call.arguments[1:3])
    ):
        return False
    if call.function == "label_replace" and call.arguments[3] != Text(""):
        return False
    label = call.arguments[1]
    assert isinstance(label, Text)
    for node in change.above[1:]:
        if label in getattr(node, "arguments", ()) or label.value in getattr(node, "labels", ()):
            return False
        if isinstance(node, Aggregation) and node.grouping == "by":
            return True
    return False


def _nothing_to_count(change: Change, facts: Facts) -> bool:
    """If `by` lists every label of its operand, each group has one series, and `count` gives 1 as `group` does."""
    node = change.node
    if not isinstance(node, Aggregation) or (node.operator, node.grouping) != ("group", "by"):
        return False
    labels = _labels(node.expr) if change.kind == "aggregation count" else None
    return labels is not None and labels <= set(node.labels)


def _label_is_renamed(change: Change, facts: Facts) -> bool:
    """To rename a label, a rule groups by it, copies it, and groups by the copy. Each outer group has one series."""
    match change.node:
        case Aggregation(operator="max", grouping="by", expr=Call("label_replace", arguments)) as outer:
            inner, new, value, old, pattern = arguments
            is_copy = (value, pattern) == (Text("$1"), Text("(.+)")) and getattr(inner, "grouping", "") == "by"
            is_renamed = is_copy and set(outer.labels) == set(inner.labels) - {old.value} | {new.value}
            return is_renamed and change.kind.startswith("aggregation")
    return False


def _sides_are_disjoint(change: Change, facts: Facts) -> bool:
    """If the sides of a plain `or` have no label set in common, their order does not matter."""
    node = change.node
    if not isinstance(node, Binary) or (node.operator, change.kind) != ("or", "swapped") or node.matching:
        return False
    pairs = product(_operands_of_or(node.left), _operands_of_or(node.right))
    return all(_is_marked(left, right) or _is_marked(right, left) for left, right in pairs)


REASONS: dict[str, Callable[[Change, Facts], bool]] = {
    "nobody reads the value there": _value_unread,
    "all values are 1": _all_are_one,
    "one series in each group": _one_in_a_group,
    "never below 0": _never_negative,
    "0 or 1": _zero_or_one,
    "the same as without the comparison, which is tried": _as_without,
    "0 times anything is 0": _zero_times,
    "the other side has the matcher": _other_side_has_the_matcher,
    "both sides are the last sample": _both_are_the_last_sample,
    "the label only keeps series apart": _label_only_separates,
    "there is one series to count": _nothing_to_count,
    "a label is only renamed": _label_is_renamed,
    "the sides share no series": _sides_are_disjoint,
}
"""Each reason with the function that says when it holds; its docstring says why."""


def _operands_of_or(node: Node) -> list[Node]:
    if isinstance(node, Binary) and node.operator == "or":
        return [*_operands_of_or(node.left), *_operands_of_or(node.right)]
    return [node]


def _is_marked(node: Node, other: Node) -> bool:
    """Return whether *node* sets a label to a constant that *other* cannot have."""
    match node:
        case Call("label_replace", (_, Text(label), Text(value), Text(""), Text(""))) if value:
            if isinstance(other, Call) and other.arguments[1:2] + other.arguments[3:] == (
                Text(label),
                Text(""),
                Text(""),
            ):
                return other.arguments[2] != Text(value)
            labels = _labels(other)
            return labels is not None and label not in labels
    return False


def _source(node: Node, functions: frozenset[str]) -> Selector | None:
    """Return the selector whose series *node* only filters, or passes through *functions*."""
    match node:
        case Selector():
            return node
        case Call() if node.function in functions:
            return _source(node.arguments[0], functions)
        case Binary() if node.operator in {"and", "unless"}:
            return _source(node.left, functions)
        case Binary() if node.operator in COMPARISONS and not node.returns_bool and not node.included:
            return _source(node.left, functions) if not node.matching or node.group == "group_left" else None
    return None


def _compares_with(change: Change, number: float, pairs: dict[str, str]) -> bool:
    """Say whether *change* turns a comparison with *number* on the right from an operator of *pairs* to its value."""
    node, new = change.node, change.new
    if not isinstance(node, Binary) or not isinstance(new, Binary) or not change.kind.startswith("comparison"):
        return False
    return node.right == Number(number) and pairs.get(node.operator) == new.operator


def _may_be_negative(node: Node) -> bool:
    assert isinstance(node, Binary)
    for each in walk(node.left):
        if isinstance(each, Negative) or (isinstance(each, Binary) and each.operator == "-"):
            return True
        if isinstance(each, Call) and each.function in _FALLING:
            return True
    return False


def _unit(node: Node) -> Unit | None:
    try:
        return resolve(str(node)).shape.unit
    except QueryError:
        return None


def _labels(node: Node) -> frozenset[str] | None:
    try:
        return resolve(str(node)).shape.labels
    except QueryError:
        return None


def _own_labels(node: Selector) -> frozenset[str]:
    """Return the labels that tell apart several series of one target."""
    entry = KNOWN.find(node.name)
    return frozenset({node.name}) if entry is None else entry.labels
