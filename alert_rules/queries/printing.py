"""Prints a PromQL tree on several lines, so that every rule has the same layout.

Each operand of `and`, `unless` and `or` begins a line, and each pair of parentheses indents by two spaces.
"""

from alert_rules.queries.tree import (
    SET_OPERATIONS,
    Aggregation,
    Binary,
    Call,
    Negative,
    Node,
    Selector,
    Subquery,
    Text,
    is_operation,
    operands,
)

WIDTH = 110
"""Longer lines are broken, unless they hold a single selector."""
_INDENT = "  "


def printed(tree: Node) -> str:
    """Return *tree* in the layout of the rule file."""
    return "\n".join(_lines(tree, WIDTH))


def _lines(tree: Node, width: int, hang: str = "") -> list[str]:
    """Return the lines of *tree*. *hang* indents all operands of a chain except the first."""
    match tree:
        case Binary():
            return _chain(tree, width, hang)
        case Call():
            return _enclosed(tree.function, tree.arguments, width)
        case Aggregation():
            return _enclosed(tree.head, operands(tree), width)
        case Negative():
            first, *rest = _operand(tree.expr, width - 1, is_enclosed=is_operation(tree.expr))
            return [f"-{first}", *rest]
        case Subquery():
            *rest, last = _operand(tree.expr, width, is_enclosed=is_operation(tree.expr))
            return [*rest, last + tree.window]
    return [str(tree)]


def _chain(tree: Binary, width: int, hang: str) -> list[str]:
    lines = []
    for joint, operand in tree.chain():
        first, *rest = _operand(operand, width, is_enclosed=tree.encloses(operand), taken=len(joint))
        lines.append([joint + first, *rest])
    # Arithmetic and comparisons stay on the last line of their first operand, if they fit.
    *before, last = lines[0]
    last = " ".join([last, *(operand[0] for operand in lines[1:])])
    is_simple = all(len(operand) == 1 for operand in lines[1:]) and (not before or last.startswith(")"))
    if tree.operator not in SET_OPERATIONS and is_simple and len(last) <= width:
        return [*before, last]
    return [*lines[0], *(hang + line for operand in lines[1:] for line in operand)]


def _operand(tree: Node, width: int, *, is_enclosed: bool, taken: int = 0) -> list[str]:
    """Return the lines of an operand. *taken* is the number of columns before it."""
    return _enclosed("", (tree,), width, taken) if is_enclosed else _lines(tree, width - taken, _INDENT)


def _enclosed(head: str, arguments: tuple[Node, ...], width: int, taken: int = 0) -> list[str]:
    """Return *arguments* in parentheses after *head*: on one line if they fit, otherwise indented."""
    parts = [_lines(argument, width - len(_INDENT)) for argument in arguments]
    line = f"{head}({', '.join(part[0] for part in parts)})"
    is_range = all(isinstance(argument, Selector) and argument.range for argument in arguments)
    if is_range or (all(len(part) == 1 for part in parts) and taken + len(line) <= width):
        return [line]
    inner: list[str] = []
    for argument, (first, *rest) in zip(arguments, parts, strict=True):
        if inner and isinstance(argument, Text) and inner[-1].startswith('"'):
            inner[-1] += f", {first}"
        else:
            inner = [*inner[:-1], *(f"{last}," for last in inner[-1:]), first, *rest]
    return [f"{head}(", *(_INDENT + each for each in inner), ")"]
