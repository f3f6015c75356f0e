"""PromQL as an immutable tree. `parsing.parse` builds it, `transformed` changes it, and `str` prints it on one line.

promql_parser's own tree cannot be changed, and its printer loses escapes and milliseconds. Durations are in seconds.
"""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from operator import is_
from typing import NamedTuple

from telemetry.scrape.duration import format_duration

COMPARISONS = frozenset({"==", "!=", ">", "<", ">=", "<="})
SET_OPERATIONS = frozenset({"and", "or", "unless"})
_LEVELS = ({"or"}, {"and", "unless"}, COMPARISONS, {"+", "-"}, {"*", "/", "%", "atan2"}, {"^"})
_LEVEL = {operator: level for level, operators in enumerate(_LEVELS) for operator in operators}
"""The precedence of each binary operator. A higher level binds more tightly."""

_QUOTING = json.JSONEncoder(ensure_ascii=False)

GRAFANA_DURATIONS = {1e9 + 1: "$__interval", 1e9 + 2: "$__rate_interval", 1e9 + 3: "$__range"}
"""In a tree, each of these variables is a reserved duration of about 32 years."""


@dataclass(frozen=True, slots=True)
class Number:
    """A number literal."""

    value: float

    def __str__(self) -> str:
        return repr(self.value).removesuffix(".0")


@dataclass(frozen=True, slots=True)
class Text:
    """A string literal."""

    value: str

    def __str__(self) -> str:
        # Grafana's format `regex` inserts single backslashes, which are valid only between backticks.
        if ":regex}" in self.value and "`" not in self.value:
            return f"`{self.value}`"
        return _QUOTING.encode(self.value)


class Matcher(NamedTuple):
    """One condition on a label."""

    label: str
    operator: str
    value: str

    def __str__(self) -> str:
        label = self.label if self.label.isascii() and self.label.isidentifier() else Text(self.label)
        return f"{label}{self.operator}{Text(self.value)}"


@dataclass(frozen=True, slots=True)
class Selector:
    """An instant vector selector, or with *range* a range vector selector. *at* is the whole `@` modifier."""

    name: str
    matchers: tuple[Matcher, ...] = ()
    range: float | None = None
    offset: float = 0.0
    at: str = ""

    def __str__(self) -> str:
        matchers = f"{{{', '.join(map(str, self.matchers))}}}" if self.matchers else ""
        window = "" if self.range is None else f"[{_duration(self.range)}]"
        return f"{self.name}{matchers}{window}{_shift(self)}"


@dataclass(frozen=True, slots=True)
class Subquery:
    """An expression that is evaluated over a *range*. *step* is None for the default."""

    expr: Node
    range: float
    step: float | None
    offset: float = 0.0
    at: str = ""

    def __str__(self) -> str:
        return (f"({self.expr})" if is_operation(self.expr) else str(self.expr)) + self.window

    @property
    def window(self) -> str:
        """The text after the expression."""
        return f"[{_duration(self.range)}:{_duration(self.step) if self.step else ''}]{_shift(self)}"


@dataclass(frozen=True, slots=True)
class Call:
    """A function call."""

    function: str
    arguments: tuple[Node, ...]

    def __str__(self) -> str:
        return f"{self.function}({', '.join(map(str, self.arguments))})"


@dataclass(frozen=True, slots=True)
class Aggregation:
    """An aggregation such as `sum` or `topk`. *grouping* is "by", "without" or empty."""

    operator: str
    expr: Node
    parameter: Node | None = None
    grouping: str = ""
    labels: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.head}({', '.join(map(str, operands(self)))})"

    @property
    def head(self) -> str:
        """The text before the arguments."""
        return f"{self.operator} {self.grouping} ({', '.join(self.labels)}) " if self.grouping else self.operator


@dataclass(frozen=True, slots=True)
class Binary:
    """A binary operation. *matching* is "on", "ignoring" or empty. *group* is "group_left", "group_right" or empty."""

    operator: str
    left: Node
    right: Node
    matching: str = ""
    labels: tuple[str, ...] = ()
    group: str = ""
    included: tuple[str, ...] = ()
    returns_bool: bool = False

    def __str__(self) -> str:
        return " ".join(f"{joint}({each})" if self.encloses(each) else f"{joint}{each}" for joint, each in self.chain())

    @property
    def joint(self) -> str:
        """The operator with its modifiers."""
        words = [self.operator, "bool"] if self.returns_bool else [self.operator]
        lists = ((self.matching, self.labels), (self.group, self.included))
        return " ".join(words + [f"{word} ({', '.join(labels)})" for word, labels in lists if word])

    def chain(self) -> list[tuple[str, Node]]:
        """Return the operands of consecutive operators with this precedence, each with the text before it."""
        links: list[tuple[str, Node]] = [(f"{self.joint} ", self.right)]
        left = self.left
        while isinstance(left, Binary) and _LEVEL[left.operator] == _LEVEL[self.operator] != _LEVEL["^"]:
            links.append((f"{left.joint} ", left.right))
            left = left.left
        return [("", left), *reversed(links)]

    def encloses(self, operand: Node) -> bool:
        """Return whether an operand of the chain gets parentheses. For the reader's sake, `and` gets them inside `or`."""
        if self.operator == "^":
            return is_operation(operand)
        return isinstance(operand, Binary) and _LEVEL[operand.operator] <= max(_LEVEL[self.operator], _LEVEL["and"])


@dataclass(frozen=True, slots=True)
class Negative:
    """A unary minus."""

    expr: Node

    def __str__(self) -> str:
        return f"-({self.expr})" if is_operation(self.expr) else f"-{self.expr}"


Node = Number | Text | Selector | Subquery | Call | Aggregation | Binary | Negative


def operands(node: Node) -> tuple[Node, ...]:
    """Return the expressions directly inside *node*, from left to right."""
    match node:
        case Binary():
            return node.left, node.right
        case Call():
            return node.arguments
        case Aggregation() if node.parameter is not None:
            return node.parameter, node.expr
        case Aggregation() | Subquery() | Negative():
            return (node.expr,)
    return ()


def with_operands(node: Node, new: tuple[Node, ...]) -> Node:
    """Return *node* with *new* in place of its operands."""
    match node:
        case Binary():
            return replace(node, left=new[0], right=new[1])
        case Call():
            return Call(node.function, new)
        case Aggregation() if node.parameter is not None:
            return replace(node, parameter=new[0], expr=new[1])
        case Aggregation() | Subquery() | Negative():
            return replace(node, expr=new[0])
    return node


def walk(node: Node, *, subqueries: bool = True) -> Iterator[Node]:
    """Yield *node* and every expression inside it."""
    yield node
    if subqueries or not isinstance(node, Subquery):
        for each in operands(node):
            yield from walk(each, subqueries=subqueries)


def transformed(node: Node, change: Callable[[Node], Node], *, subqueries: bool = True) -> Node:
    """Apply *change* to *node*, and then to every expression inside the result."""
    node = change(node)
    if isinstance(node, Subquery) and not subqueries:
        return node
    old = operands(node)
    new = tuple(transformed(each, change, subqueries=subqueries) for each in old)
    return node if all(map(is_, old, new, strict=True)) else with_operands(node, new)


def selectors(node: Node) -> list[Selector]:
    """Return the selectors in *node*."""
    return [each for each in walk(node) if isinstance(each, Selector)]


def is_operation(node: Node) -> bool:
    """Return whether *node* needs parentheses next to `^`, a minus sign or the range of a subquery."""
    return isinstance(node, Binary | Negative) or (isinstance(node, Number) and node.value < 0)


def _duration(seconds: float) -> str:
    return GRAFANA_DURATIONS.get(seconds) or format_duration(seconds)


def _shift(node: Selector | Subquery) -> str:
    offset = f" offset {'-' * (node.offset < 0)}{_duration(abs(node.offset))}" if node.offset else ""
    return f" {node.at}{offset}" if node.at else offset
