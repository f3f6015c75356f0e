"""Checks PromQL against the catalogue, and infers a query's labels and unit.

It detects unknown metrics and labels, `rate()` of a gauge, comparisons across units or with an impossible value, and
`by` or `on` with a missing label. The inferred labels are those that every result has: after `or`, the labels common to
both sides.
"""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from functools import lru_cache

from alert_rules.queries.parsing import parse, parse_matchers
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
    transformed,
)
from telemetry.catalogue import TARGET_LABELS, Catalogue
from telemetry.catalogue.metric import Role, Unit

COPY_LABEL = "monitoring_copy"
"""The client of a deployed copy. Few targets have this label, so a query must select it before it can use it."""

_FOR_COUNTERS = {"rate", "irate", "increase", "resets"}
_FOR_GAUGES = {"delta", "idelta", "deriv", "predict_linear"}
_KEEP_UNIT = {
    "abs",
    "avg_over_time",
    "ceil",
    "clamp",
    "clamp_max",
    "clamp_min",
    "delta",
    "floor",
    "increase",
    "last_over_time",
    "max_over_time",
    "min_over_time",
    "quantile_over_time",
    "round",
    "sort",
    "sort_desc",
    "sum_over_time",
}
_COUNTING = {"count_over_time", "changes", "resets"}
_SCALARS = {"scalar", "time", "pi"}
_KEEPS_ALL_LABELS = {"topk", "bottomk"}


class QueryError(ValueError):
    """A query is invalid. The message lists every problem found."""


@dataclass(frozen=True, slots=True)
class Shape:
    """A query result's guaranteed labels, and its unit (None if unknown).

    *number* is the value of a literal. *is_scalar* means that the result is not a vector.
    """

    labels: frozenset[str] = frozenset()
    unit: Unit | None = None
    is_scalar: bool = False
    number: float | None = None


@dataclass(frozen=True, slots=True)
class Query:
    """A query that parsed and resolved."""

    text: str
    shape: Shape
    metrics: frozenset[str]
    """Names of the series it selects, in the catalogue's spelling."""


@lru_cache(maxsize=4096)
def resolve(text: str, catalogue: Catalogue = KNOWN) -> Query:
    """Parse and check *text*. Raises a QueryError that lists every problem."""
    try:
        tree = parse(text)
    except ValueError as error:
        raise QueryError(f"not PromQL: {error}") from None
    reader = _Reader(catalogue)
    shape = reader.shape(tree)
    if reader.problems:
        raise QueryError("; ".join(reader.problems))
    return Query(text, shape, frozenset(reader.metrics))


def canonical(text: str) -> str:
    """Return *text* normalised, so that two spellings of a query compare equal.

    Prometheus changes the layout, sorts matchers and omits an empty `by ()`. Raises ValueError for invalid PromQL.
    """

    def normal(node: Node) -> Node:
        match node:
            case Selector():
                return replace(node, matchers=tuple(sorted(node.matchers)))
            case Aggregation(grouping="by", labels=()):
                return replace(node, grouping="")
            case Binary(matching="ignoring", labels=(), group=""):
                return replace(node, matching="")
        return node

    return str(transformed(parse(text), normal))


def is_selector(matchers: str) -> bool:
    """Return whether *matchers* is valid between the braces of a selector."""
    try:
        parse_matchers(matchers)
    except ValueError:
        return False
    return True


@dataclass(slots=True)
class _Reader:
    """Walks one parsed query and gathers problems on the way."""

    catalogue: Catalogue
    problems: list[str] = field(default_factory=list)
    metrics: set[str] = field(default_factory=set)

    def shape(self, tree: Node, function: str = "") -> Shape:
        """Return the shape of *tree*. If *tree* is an argument, *function* names the function."""
        match tree:
            case Number():
                return Shape(is_scalar=True, number=tree.value)
            case Text():
                return Shape(is_scalar=True)
            case Selector():
                return self._selector(tree, function)
            case Negative() | Subquery():
                return self.shape(tree.expr)
            case Call():
                return self._call(tree)
            case Aggregation():
                return self._aggregate(tree)
            case Binary():
                return self._binary(tree)

    def _selector(self, selector: Selector, function: str) -> Shape:
        entry = self.catalogue.find(selector.name)
        if entry is None:
            near = get_close_matches(selector.name, self.catalogue.series_names(), n=1)
            self.problems.append(f"unknown metric {selector.name!r}" + (f", did you mean {near[0]!r}?" if near else ""))
            return Shape()
        self.metrics.add(entry.name)
        labels = entry.labels if entry.metric.exporter is Role.RULE else entry.labels | TARGET_LABELS
        labels |= {COPY_LABEL} & {matcher.label for matcher in selector.matchers}
        for matcher in selector.matchers:
            if matcher.label not in labels:
                self.problems.append(f"{entry.name} has no label {matcher.label!r}")
        # resets() of a boolean gauge is valid: it counts the drops from 1 to 0.
        counts_falls = function == "resets" and entry.metric.unit is Unit.BOOLEAN
        if function in _FOR_COUNTERS and not entry.is_cumulative and not counts_falls:
            self.problems.append(f"{function}() of {entry.name}, which does not only grow")
        if function in _FOR_GAUGES and entry.is_cumulative:
            self.problems.append(f"{function}() of the counter {entry.name}")
        counts = entry.is_cumulative and entry.name.endswith(("_count", "_bucket"))
        return Shape(labels, Unit.COUNT if counts else entry.metric.unit)

    def _call(self, call: Call) -> Shape:
        name = call.function
        arguments = [self.shape(argument, name) for argument in call.arguments]
        if name in _SCALARS:
            return Shape(is_scalar=True)
        vector = next((shape for shape in arguments if not shape.is_scalar), Shape())
        if name == "vector":
            return Shape(unit=Unit.COUNT)
        if name in {"absent", "absent_over_time"}:
            return Shape(_pinned_labels(call.arguments[0]), Unit.COUNT)
        if name in {"label_replace", "label_join"} and isinstance(label := call.arguments[1], Text):
            return Shape(vector.labels | {label.value}, vector.unit)
        if name == "histogram_quantile":
            return Shape(vector.labels - {"le"}, vector.unit)
        if name in _COUNTING:
            return Shape(vector.labels, Unit.COUNT)
        return Shape(vector.labels, vector.unit if name in _KEEP_UNIT else None)

    def _aggregate(self, tree: Aggregation) -> Shape:
        inner = self.shape(tree.expr)
        operation = tree.operator
        unit = _aggregated_unit(operation, inner.unit)
        if operation in _KEEPS_ALL_LABELS:
            return Shape(inner.labels, unit)
        added = frozenset({tree.parameter.value} if isinstance(tree.parameter, Text) else ())
        named = frozenset(tree.labels)
        if tree.grouping == "without":
            return Shape(inner.labels - named | added, unit)
        for label in sorted(named - inner.labels):
            self.problems.append(f"{operation} by {label!r}, which {tree.expr} does not surely have")
        return Shape(named & inner.labels | added, unit)

    def _binary(self, tree: Binary) -> Shape:
        left, right = self.shape(tree.left), self.shape(tree.right)
        operation = tree.operator
        if operation in COMPARISONS:
            self._compare(tree, left, right)
            self._compare(tree, right, left)
        labels = self._matched_labels(tree, left, right)
        if operation in SET_OPERATIONS:
            if operation == "or":
                return Shape(left.labels & right.labels, left.unit if left.unit is right.unit else None)
            return Shape(left.labels, left.unit)
        return Shape(labels, _result_unit(operation, tree, left, right), left.is_scalar and right.is_scalar)

    def _matched_labels(self, tree: Binary, left: Shape, right: Shape) -> frozenset[str]:
        if left.is_scalar or right.is_scalar:
            return right.labels if left.is_scalar else left.labels
        named = frozenset(tree.labels)
        if tree.matching != "on":
            return (left.labels & right.labels) - named
        for label in sorted(named - (left.labels & right.labels)):
            self.problems.append(f"`on` names {label!r}, which not both sides of {tree.operator} surely have")
        if tree.group:
            return (left if tree.group == "group_left" else right).labels | frozenset(tree.included)
        return named

    def _compare(self, tree: Binary, measured: Shape, other: Shape) -> None:
        """Report a comparison across units, or a threshold that makes no sense for the unit."""
        if measured.unit is None or measured.is_scalar:
            return
        if other.unit is not None and not other.is_scalar and other.unit is not measured.unit:
            if measured.unit.value < other.unit.value:  # each pair comes both ways; one report is enough
                self.problems.append(f"{tree} compares {measured.unit.value!r} with {other.unit.value!r}")
            return
        refuses = _REFUSED.get(measured.unit)
        if other.number is not None and refuses is not None and refuses(other.number):
            self.problems.append(f"{tree}: {other.number:g} is no threshold for a value in {measured.unit.value!r}")


_REFUSED: dict[Unit, Callable[[float], bool]] = {
    Unit.BOOLEAN: lambda number: number not in {0.0, 1.0},
    Unit.RATIO: lambda number: not 0 <= number <= 1,
    Unit.PERCENT: lambda number: 0 < number < 1,
    # Catches a threshold in seconds for a metric in milliseconds, the most common mistake in public rules. No latency
    # below a millisecond is worth an alert.
    Unit.MILLISECONDS: lambda number: 0 < number < 1,
    Unit.NANOSECONDS: lambda number: 0 < number < 1_000,
}
"""For each unit, a test that matches invalid thresholds."""


def _aggregated_unit(operation: str, unit: Unit | None) -> Unit | None:
    if operation in {"count", "count_values"}:
        return Unit.COUNT
    if operation == "group":
        return Unit.BOOLEAN
    if unit is Unit.BOOLEAN and operation in {"sum", "avg"}:
        return Unit.COUNT if operation == "sum" else Unit.RATIO
    return unit


def _result_unit(operation: str, tree: Binary, left: Shape, right: Shape) -> Unit | None:
    if operation in COMPARISONS:
        if tree.returns_bool:
            return Unit.BOOLEAN
        return right.unit if left.is_scalar else left.unit
    if operation in {"+", "-", "%"}:
        units = {shape.unit for shape in (left, right) if not shape.is_scalar}
        return units.pop() if len(units) == 1 else None
    if operation == "/" and left.unit is not None and left.unit is right.unit:
        return Unit.RATIO
    if operation in {"*", "/"}:
        counted = [shape.unit for shape in (left, right) if not shape.is_scalar]
        return Unit.COUNT if counted == [Unit.COUNT] else None
    return None


def _pinned_labels(tree: Node) -> frozenset[str]:
    """Return the labels that `absent()` of *tree* has: those its selector fixes with `=`."""
    matchers = tree.matchers if isinstance(tree, Selector) else ()
    return frozenset(each.label for each in matchers if each.operator == "=")
