"""Parses PromQL into a tree. No other module uses promql_parser."""

import json
import re
from dataclasses import replace
from functools import lru_cache

import promql_parser as pp

from alert_rules.queries.tree import (
    GRAFANA_DURATIONS,
    Aggregation,
    Binary,
    Call,
    Matcher,
    Negative,
    Node,
    Number,
    Selector,
    Subquery,
    Text,
)

# Pairs, because the parser's enumerations are not hashable.
_OPERATORS = ((pp.MatchOp.Equal, "="), (pp.MatchOp.NotEqual, "!="), (pp.MatchOp.Re, "=~"), (pp.MatchOp.NotRe, "!~"))
_GROUPS = ((pp.VectorMatchCardinality.ManyToOne, "group_left"), (pp.VectorMatchCardinality.OneToMany, "group_right"))
_DURATIONS = {name: f"{seconds:.0f}s" for seconds, name in GRAFANA_DURATIONS.items()}
_COMMENT_STRING_OR_VARIABLE = re.compile(r"""#.*|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`|\$__\w+""")


def check_syntax(text: str) -> None:
    """Raise ValueError unless Prometheus can parse *text*. Unlike `parse`, it refuses Grafana's variables."""
    _parsed(text, {})


@lru_cache(maxsize=4096)
def parse(text: str) -> Node:
    """Return the tree of *text*, without its comments and layout. Raises ValueError."""
    return _node(_parsed(text, _DURATIONS))


def parse_matchers(text: str) -> tuple[Matcher, ...]:
    """Return the matchers of *text*, which is a selector without its braces. Raises ValueError."""
    match parse(f"up{{{text}\n}}"):
        case Selector(matchers=matchers):
            return matchers
    raise ValueError(f"{text!r} is not a list of label matchers")


def _parsed(text: str, variables: dict[str, str]) -> pp.Expr:
    def readable(found: re.Match[str]) -> str:
        # The parser reads escapes between backticks too, which Prometheus does not.
        if found[0].startswith("`"):
            return json.dumps(found[0][1:-1], ensure_ascii=False)
        return variables.get(found[0], found[0])

    return pp.parse(_COMMENT_STRING_OR_VARIABLE.sub(readable, text))


def _node(tree: pp.Expr) -> Node:
    match tree:
        case pp.NumberLiteral():
            return Number(tree.val)
        case pp.StringLiteral():
            return Text(tree.val)
        case pp.VectorSelector():
            return _selector(tree, None)
        case pp.MatrixSelector():
            return _selector(tree.vector_selector, tree.range.total_seconds())
        case pp.ParenExpr():
            return _node(tree.expr)
        case pp.UnaryExpr():
            return Negative(_node(tree.expr))
        case pp.SubqueryExpr(range=window, step=step) if window:
            return Subquery(
                _node(tree.expr), window.total_seconds(), step.total_seconds() if step else None, *_shift(tree)
            )
        case pp.Call():
            return Call(str(tree.func.name), tuple(map(_node, tree.args)))
        case pp.AggregateExpr():
            return _aggregation(tree)
        case pp.BinaryExpr():
            return _modified(Binary(str(tree.op), _node(tree.lhs), _node(tree.rhs)), tree)
    raise ValueError(f"Outrider does not support this form of PromQL: {tree}")


def _selector(tree: pp.VectorSelector, window: float | None) -> Selector:
    if tree.matchers.or_matchers:
        raise ValueError(f"Outrider does not support `or` between matchers: {tree}")
    matchers = tuple(
        Matcher(each.name, next(sign for kind, sign in _OPERATORS if kind == each.op), each.value)
        for each in tree.matchers.matchers
    )
    return Selector(tree.name or "", matchers, window, *_shift(tree))


def _shift(tree: pp.VectorSelector | pp.SubqueryExpr) -> tuple[float, str]:
    return tree.offset.total_seconds() if tree.offset else 0.0, str(tree.at or "")


def _aggregation(tree: pp.AggregateExpr) -> Aggregation:
    plain = Aggregation(str(tree.op), _node(tree.expr), None if tree.param is None else _node(tree.param))
    if tree.modifier is None:
        return plain
    grouping = "by" if tree.modifier.type == pp.AggModifierType.By else "without"
    return replace(plain, grouping=grouping, labels=tuple(tree.modifier.labels))


def _modified(plain: Binary, tree: pp.BinaryExpr) -> Binary:
    if (modifier := tree.modifier) is None:
        return plain
    if (modifier.fill_values.lhs, modifier.fill_values.rhs) != (None, None):
        raise ValueError(f"Outrider does not support `fill`: {tree}")
    matching = modifier.matching
    return replace(
        plain,
        matching="" if matching is None else "on" if matching.type == pp.LabelModifierType.Include else "ignoring",
        labels=() if matching is None else tuple(matching.labels),
        group=next((word for kind, word in _GROUPS if kind == modifier.card), ""),
        included=tuple(modifier.group_labels or ()),
        returns_bool=bool(modifier.return_bool),
    )
