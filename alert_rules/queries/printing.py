"""Prints PromQL from its parsed form, so that every rule has the same layout.

Each operand of `and`, `unless` and `or` begins a line, and each pair of parentheses indents by two spaces. Where
`or` meets `and` or `unless`, parentheses show the precedence. The parser's own printer indents once for each operand
of a chain, and it loses escapes and milliseconds.
"""

import re
from dataclasses import dataclass
from datetime import timedelta
from functools import lru_cache

import promql_parser as pp

from telemetry.scrape.duration import format_duration

WIDTH = 110
"""Longer lines are broken, unless they hold a single selector."""

_INDENT = "  "
_LEVELS = (("or",), ("and", "unless"), ("==", "!=", ">", "<", ">=", "<="), ("+", "-"), ("*", "/", "%", "atan2"), ("^",))
"""The binary operators, the weakest first."""
_LEVEL = {operator: level for level, operators in enumerate(_LEVELS) for operator in operators}
_SETS, _POWER = _LEVEL["and"], _LEVEL["^"]

_STRING = r""""(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`"""
_VERBATIM = re.compile(rf"""\{{(?:{_STRING}|[^}}"'`])*\}}|{_STRING}""")
"""Matchers and strings can hold an operator's text. They bypass the parser, which sees only their numbers."""


@lru_cache(maxsize=2048)
def printed(expr: str) -> str:
    """Return *expr* in the layout of the rule file. Raises ValueError for what is no PromQL."""
    texts: list[str] = []

    def numbered(found: re.Match[str]) -> str:
        texts.append(found[0])
        return f'{{text="{len(texts) - 1}"}}' if found[0].startswith("{") else f'"{len(texts) - 1}"'

    return "\n".join(_Printer(texts).lines(pp.parse(_VERBATIM.sub(numbered, expr)), WIDTH))


@dataclass(frozen=True, slots=True)
class _Printer:
    """Lays out one parsed expression; *texts* are its matchers and strings."""

    texts: list[str]

    def lines(self, tree: pp.Expr, width: int, hang: str = "") -> list[str]:
        """Return the lines of *tree*, each within *width* where it can be broken. *hang* indents its later operands."""
        match tree := _bare(tree):
            case pp.BinaryExpr():
                return self._chain(tree, width, hang)
            case pp.Call():
                return self._enclosed(str(tree.func.name), tree.args, width)
            case pp.AggregateExpr():
                arguments = [tree.expr] if tree.param is None else [tree.param, tree.expr]
                return self._enclosed(f"{tree.op}{_grouping(tree)}", arguments, width)
            case pp.UnaryExpr():
                first, *rest = self._operand(tree.expr, width - 1, is_enclosed=_is_operation(tree.expr))
                return [f"-{first}", *rest]
            case pp.SubqueryExpr():
                *rest, last = self._operand(tree.expr, width, is_enclosed=_is_operation(tree.expr))
                return [*rest, f"{last}[{_duration(tree.range)}:{_duration(tree.step)}]{_shift(tree)}"]
            case _:
                return [self._leaf(tree)]

    def _leaf(self, tree: pp.Expr, window: str = "") -> str:
        match tree:
            case pp.MatrixSelector():
                return self._leaf(tree.vector_selector, f"[{_duration(tree.range)}]")
            case pp.VectorSelector():
                matchers = "".join(self.texts[int(each.value)] for each in tree.matchers.matchers)
                return f"{tree.name or ''}{matchers}{window}{_shift(tree)}"
            case pp.StringLiteral():
                return self.texts[int(tree.val)]
            case pp.NumberLiteral():
                return repr(tree.val).removesuffix(".0")
        raise ValueError(f"a form of PromQL that cannot be printed: {tree}")

    def _chain(self, tree: pp.BinaryExpr, width: int, hang: str) -> list[str]:
        """Return operands that are joined by operators of one precedence."""
        level = _LEVEL[str(tree.op)]
        links = [(f"{_operator(tree)} ", tree.rhs)]
        while isinstance(left := _bare(tree.lhs), pp.BinaryExpr) and _level(left) == level != _POWER:
            tree = left
            links.insert(0, (f"{_operator(tree)} ", tree.rhs))
        lines = []
        for operator, operand in (("", tree.lhs), *links):
            is_enclosed = _level(operand) <= max(level, _SETS) or (level == _POWER and _is_operation(operand))
            first, *rest = self._operand(operand, width, is_enclosed=is_enclosed, taken=len(operator))
            lines.append([operator + first, *rest])
        # Arithmetic and comparisons continue a single line, or the parenthesis that closes their first operand.
        *before, last = lines[0]
        last = " ".join([last, *(operand[0] for operand in lines[1:])])
        is_simple = all(len(operand) == 1 for operand in lines[1:]) and (not before or last.startswith(")"))
        if level > _SETS and is_simple and len(last) <= width:
            return [*before, last]
        return [*lines[0], *(hang + line for operand in lines[1:] for line in operand)]

    def _operand(self, tree: pp.Expr, width: int, *, is_enclosed: bool, taken: int = 0) -> list[str]:
        """Return *tree* as an operand, of whose first line so many columns are *taken*."""
        if is_enclosed:
            return self._enclosed("", [tree], width, taken)
        return self.lines(tree, width - taken, _INDENT)

    def _enclosed(self, head: str, arguments: list[pp.Expr], width: int, taken: int = 0) -> list[str]:
        """Return *arguments* in parentheses behind *head*: on one line if they fit, otherwise indented."""
        parts = [self.lines(argument, width - len(_INDENT)) for argument in arguments]
        line = f"{head}({', '.join(part[0] for part in parts)})"
        is_range = all(isinstance(argument, pp.MatrixSelector) for argument in arguments)
        if is_range or (all(len(part) == 1 for part in parts) and taken + len(line) <= width):
            return [line]
        inner: list[str] = []
        for argument, (first, *rest) in zip(arguments, parts, strict=True):
            if inner and isinstance(argument, pp.StringLiteral) and inner[-1].startswith('"'):
                inner[-1] += f", {first}"
            else:
                inner = [*inner[:-1], *(f"{last}," for last in inner[-1:]), first, *rest]
        return [f"{head}(", *(_INDENT + each for each in inner), ")"]


def _bare(tree: pp.Expr) -> pp.Expr:
    return _bare(tree.expr) if isinstance(tree, pp.ParenExpr) else tree


def _level(tree: pp.Expr) -> int:
    tree = _bare(tree)
    return _LEVEL[str(tree.op)] if isinstance(tree, pp.BinaryExpr) else len(_LEVELS)


def _is_operation(tree: pp.Expr) -> bool:
    tree = _bare(tree)
    return isinstance(tree, pp.BinaryExpr | pp.UnaryExpr) or (isinstance(tree, pp.NumberLiteral) and tree.val < 0)


def _operator(tree: pp.BinaryExpr) -> str:
    words, modifier = [str(tree.op)], tree.modifier
    if modifier is not None and modifier.return_bool:
        words.append("bool")
    if modifier is not None and modifier.matching is not None:
        word = "ignoring" if modifier.matching.type == pp.LabelModifierType.Exclude else "on"
        words.append(f"{word} ({', '.join(modifier.matching.labels)})")
        if modifier.card in (pp.VectorMatchCardinality.ManyToOne, pp.VectorMatchCardinality.OneToMany):
            side = "left" if modifier.card == pp.VectorMatchCardinality.ManyToOne else "right"
            words.append(f"group_{side} ({', '.join(modifier.group_labels or ())})")
    return " ".join(words)


def _grouping(tree: pp.AggregateExpr) -> str:
    if tree.modifier is None:
        return ""
    word = "without" if tree.modifier.type == pp.AggModifierType.Without else "by"
    return f" {word} ({', '.join(tree.modifier.labels)}) "


def _duration(duration: timedelta | None) -> str:
    return format_duration(duration.total_seconds()) if duration else ""


def _shift(tree: pp.VectorSelector | pp.SubqueryExpr) -> str:
    if tree.at is not None:
        raise ValueError(f"a rule cannot use @: {tree}")
    return f" offset {_duration(tree.offset)}" if tree.offset else ""
