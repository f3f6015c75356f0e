"""Evaluates expressions: references, templates, operators, for-expressions and calls.

An interpolation that names something only known when the task runs (${attr.kernel.name}, ${NOMAD_PORT_http},
${env["HOME"]}) stays as it is written: the client fills it in. Anything else without a value is an HclError.
Source: the HCL expression specification; Nomad's jobspec2 for what stays.
"""

import difflib
import itertools
import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sized
from dataclasses import dataclass, field, replace

from agent.hcl import ast
from agent.hcl.ast import HclError, Position
from agent.hcl.functions import (
    FUNCTIONS,
    IMPURE,
    MAX_ITEMS,
    MAX_TEXT_CHARACTERS,
    Function,
    Value,
    equal,
    to_bool,
    to_number,
    to_text,
    type_name,
)
from agent.hcl.patterns import pattern_function
from agent.shared.patterns import Matcher

MAX_STEPS = 200_000  # values computed for one file; the largest of real job files need some hundreds
MAX_PARTS = 1_000_000  # total parts of the values that one file computes or passes on, counted at each use
PART_CHARACTERS = 32  # this many characters count as one part
MAX_VALUE_DEPTH = 40
MAX_CALL_DEPTH = 120  # expressions inside expressions, through local values too; about 4 frames each

_COLLECTIONS = (list, dict)
_HINTS_MAX = 200  # names that are compared with a misspelt one

_PLAIN_NAME = re.compile(r"[A-Za-z_][\w-]*")

# What a client fills in. Source: Nomad's reference of runtime interpolation.
_RUNTIME_ROOTS = frozenset({"attr", "device", "env", "meta", "node"})


@dataclass(slots=True)
class Effort:
    """What evaluating one file has cost so far."""

    steps: int = 0
    parts: int = 0
    depth: int = 0
    matcher: Matcher = field(default_factory=Matcher)
    tries: int = 0
    """The number of active try() and can() calls. Nobody reads their errors, so those need no hint."""

    @property
    def is_spent(self) -> bool:
        """Whether a limit is reached, which try() must not hide."""
        return self.steps > MAX_STEPS or self.parts > MAX_PARTS or self.depth >= MAX_CALL_DEPTH or self.matcher.is_spent

    def step(self, position: Position, steps: int = 1) -> None:
        """Count *steps*; raises HclError when they are too many."""
        self.steps += steps
        if self.steps > MAX_STEPS:
            raise HclError(position, f"the file needs more than {MAX_STEPS} steps to evaluate")

    def weigh(self, value: Value, position: Position, times: int = 1) -> None:
        """Count the parts of *value*, each as often as it is used; raises HclError when they are too many."""
        parts, characters = (1, len(value)) if isinstance(value, str) else self._size(value, position)
        self.spend(times * (parts + characters // PART_CHARACTERS), position)

    def _size(self, value: Value, position: Position) -> tuple[int, int]:
        """Return the parts and the characters of *value*; raises HclError if it alone is too deep or too large."""
        level, parts, characters = [value], 1, 0
        for _ in range(MAX_VALUE_DEPTH + 1):
            inner: list[Value] = []
            for item in level:
                if isinstance(item, str):
                    characters += len(item)
                elif isinstance(item, _COLLECTIONS):
                    characters += sum(map(len, item)) if isinstance(item, dict) else 0
                    inner += item.values() if isinstance(item, dict) else item
                    if parts + len(inner) > MAX_ITEMS:
                        break
            level, parts = inner, parts + len(inner)
            if not inner:
                return parts, characters
            if parts > MAX_ITEMS:
                break
        self.spend(parts, position)
        raise HclError(position, f"found a value with more than {MAX_VALUE_DEPTH} levels or {MAX_ITEMS} parts")

    def spend(self, parts: int, position: Position) -> None:
        """Count *parts*; raises HclError when they are too many."""
        self.parts += parts
        if self.parts > MAX_PARTS:
            raise HclError(
                position,
                f"the file computes more than {MAX_PARTS} parts of values, where {PART_CHARACTERS} characters are "
                "one part; use smaller values, or fewer loops over them",
            )


@dataclass(slots=True)
class Scope:
    """The name bindings. `local` holds expressions, evaluated when first asked for."""

    variables: Mapping[str, Value] = field(default_factory=dict)
    local: Mapping[str, ast.Expression] = field(default_factory=dict)
    done: dict[str, Value] = field(default_factory=dict)
    busy: list[str] = field(default_factory=list)
    loops: tuple[tuple[str, Value], ...] = ()
    effort: Effort = field(default_factory=Effort)
    functions: Mapping[str, Function] = field(default_factory=dict)
    """Further functions that this file may call."""

    def knows(self, name: str) -> bool:
        """Return whether *name* is defined here, rather than only on the client at run time."""
        return name in {"var", "local"} or any(name == loop for loop, _ in self.loops)

    def inside(self, *loops: tuple[str, Value]) -> Scope:
        """Return the scope of a loop's body, with further names."""
        return Scope(
            self.variables, self.local, self.done, self.busy, (*self.loops, *loops), self.effort, self.functions
        )


def evaluate(expression: ast.Expression, scope: Scope) -> Value:
    """Return the value of *expression*. Raises HclError naming the place and what is wrong."""
    value = _evaluate(expression, scope)
    scope.effort.weigh(value, expression.position)
    return value


def check_size(value: Value, position: Position) -> None:
    """Raise HclError when a value is nested too deeply or has too many parts, each counted as often as it is used."""
    Effort().weigh(value, position)


def did_you_mean(name: str, names: Iterable[str]) -> str:
    """Return the end of a message that suggests the closest of *names*, or "". Long names take too long to compare."""
    short = [each for each in itertools.islice(names, _HINTS_MAX) if len(each) <= 64]
    near = difflib.get_close_matches(name, short, n=1) if len(name) <= 64 else []
    return f'; did you mean "{near[0]}"?' if near else ""


def _hint(name: str, names: Iterable[str], scope: Scope) -> str:
    return "" if scope.effort.tries else did_you_mean(name, names)


def _evaluate(expression: ast.Expression, scope: Scope) -> Value:
    """Compute one expression; steps and depth are counted, so that no file computes without end."""
    effort = scope.effort
    effort.step(expression.position)
    if type(expression) is ast.Literal:
        return expression.value
    if effort.depth >= MAX_CALL_DEPTH:
        raise HclError(expression.position, f"expressions stand inside each other more than {MAX_CALL_DEPTH} deep")
    effort.depth += 1
    try:
        return _compute(expression, scope)
    finally:
        effort.depth -= 1


def _compute(expression: ast.Expression, scope: Scope) -> Value:
    """Dispatch on the kind of expression."""
    match expression:
        case ast.Name() | ast.Index():
            return _reference(expression, scope)
        case ast.Template():
            return _template(expression, scope)
        case ast.ListExpression(items=items):
            return [_evaluate(item, scope) for item in items]
        case ast.ObjectExpression(items=items):
            return {_key(key, scope): _evaluate(value, scope) for key, value in items}
        case ast.Splat():
            return _splat(expression, scope)
        case ast.Unary():
            return _unary(expression, scope)
        case ast.Binary():
            return _binary(expression, scope)
        case ast.Conditional(test=test, yes=yes, no=no):
            return _evaluate(yes if _as_bool(test, _evaluate(test, scope)) else no, scope)
        case ast.Call():
            return _call(expression, scope)
        case ast.For():
            return _for(expression, scope)
        case _:
            raise HclError(expression.position, "found an expression of an unknown kind")


def _key(key: ast.Expression, scope: Scope) -> str:
    try:
        return to_text(evaluate(key, scope))
    except ValueError as error:
        raise HclError(key.position, f"found a key that is no string: {error}") from None


def _template(template: ast.Template, scope: Scope) -> Value:
    """Join the parts; a template that is one interpolation alone keeps the type of its value."""
    if len(template.parts) == 1 and isinstance(only := template.parts[0], ast.Interpolation):
        return only.source if _left_to_client(only.expression, scope) else _evaluate(only.expression, scope)
    texts: list[str] = []
    for part in template.parts:
        if isinstance(part, str):
            texts.append(part)
        elif _left_to_client(part.expression, scope):
            scope.effort.step(part.expression.position)
            texts.append(part.source)
        else:
            try:
                texts.append(to_text(evaluate(part.expression, scope)))
            except ValueError as error:
                raise HclError(part.expression.position, str(error)) from None
    text = "".join(texts)
    scope.effort.weigh(text, template.position)
    return _bounded(text, template.position)


def _left_to_client(expression: ast.Expression, scope: Scope) -> bool:
    """Return whether an interpolation is a plain reference to something that only a client knows."""
    while isinstance(expression, ast.Index | ast.Splat):
        if isinstance(expression, ast.Index) and not isinstance(expression.key, ast.Literal):
            return False
        expression = expression.base
    return isinstance(expression, ast.Name) and not scope.knows(expression.name)


def _bounded(value: Value, position: Position) -> Value:
    """Return *value*, or raise HclError when a text or list outgrows what a file may compute."""
    if isinstance(value, str) and len(value) > MAX_TEXT_CHARACTERS:
        raise HclError(position, f"found a text of more than {MAX_TEXT_CHARACTERS} characters")
    if isinstance(value, list | dict) and len(value) > MAX_ITEMS:
        raise HclError(position, f"found a collection of more than {MAX_ITEMS} items")
    if isinstance(value, int) and abs(value) >= 10**300:
        raise HclError(position, "found a number too large")
    if isinstance(value, float) and not math.isfinite(value):
        raise HclError(position, "found a number too large")
    return value


def _reference(expression: ast.Expression, scope: Scope) -> Value:
    """Walk var.x["y"].z from its root."""
    keys: list[ast.Expression] = []
    root = expression
    while isinstance(root, ast.Index):
        keys.append(root.key)
        root = root.base
    keys.reverse()
    if isinstance(root, ast.Name):
        value, used = _root(root, keys, scope)
        keys = keys[used:]
    else:
        value = _evaluate(root, scope)
    for key in keys:
        value = _access(value, key, scope)
    return value


def _root(root: ast.Name, keys: list[ast.Expression], scope: Scope) -> tuple[Value, int]:
    """Return the value at the root of a reference, and how many of its keys that took."""
    for name, value in reversed(scope.loops):
        if name == root.name:
            return value, 0
    if root.name in _RUNTIME_ROOTS or root.name.startswith("NOMAD_"):
        written = "${" + root.name + "".join(map(_written, keys)) + "}"
        scope.effort.weigh(written, root.position)
        return written, len(keys)
    if root.name not in {"var", "local"}:
        raise HclError(
            root.position,
            f"found {root.name}, which has no value here, expected var.name, local.name or a string in quotes "
            f'("${{{root.name}…}}" leaves it to the client)',
        )
    if not keys:
        raise HclError(root.position, f"found {root.name} alone, expected {root.name}.name")
    name = _key(keys[0], scope)
    known = scope.variables if root.name == "var" else scope.local
    if name not in known:
        kind = "variable" if root.name == "var" else "local value"
        raise HclError(root.position, f'found the {kind} "{name}", which is not declared{_hint(name, known, scope)}')
    if root.name == "var":
        return scope.variables[name], 1
    return _local(name, root.position, scope), 1


def _written(key: ast.Expression) -> str:
    """Return the source notation of an access."""
    if not isinstance(key, ast.Literal):
        raise HclError(key.position, "found a computed index into what only the client knows, expected a plain one")
    return f".{key.value}" if isinstance(key.value, str) and _PLAIN_NAME.fullmatch(key.value) else f"[{_quoted(key)}]"


def _quoted(key: ast.Literal) -> str:
    return f'"{key.value}"' if isinstance(key.value, str) else str(key.value)


def _local(name: str, position: Position, scope: Scope) -> Value:
    """Return a local value, computing it the first time."""
    if name in scope.done:
        return scope.done[name]
    if name in scope.busy:
        raise HclError(position, f"found a circle: {' → '.join((*scope.busy, name))}")
    scope.busy.append(name)
    expression = scope.local[name]
    try:
        value = evaluate(expression, replace(scope, loops=()))
    finally:
        scope.busy.pop()
    scope.done[name] = value
    return value


def _access(value: Value, index_by: ast.Expression, scope: Scope) -> Value:
    key, position = evaluate(index_by, scope), index_by.position
    match value:
        case dict():
            name = key if isinstance(key, str) else str(key)
            if name in value:
                return value[name]
            raise HclError(position, f'found no key "{name}"{_hint(name, value, scope)}')
        case list():
            try:
                index = to_number(key)
            except ValueError as error:
                raise HclError(position, f"found a list indexed with what is no number: {error}") from None
            if index != int(index) or not 0 <= index < len(value):
                raise HclError(position, f"found index {index} in a list of {len(value)}, which begins at 0")
            return value[int(index)]
        case _:
            raise HclError(position, f"found an access into {type_name(value)}, expected a list or an object")


def _splat(splat: ast.Splat, scope: Scope) -> Value:
    """Take the same accesses from every element; a single value counts as a list of one, null as none."""
    base = _evaluate(splat.base, scope)
    items = base if isinstance(base, list) else [] if base is None else [base]
    scope.effort.spend(len(items), splat.position)
    taken: list[Value] = []
    for item in items:
        value = item
        for key in splat.keys:
            value = _access(value, key, scope)
        taken.append(value)
    return taken


def _as_bool(expression: ast.Expression, value: Value) -> bool:
    try:
        return to_bool(value)
    except ValueError as error:
        raise HclError(expression.position, str(error)) from None


def _as_number(expression: ast.Expression, value: Value) -> int | float:
    try:
        return to_number(value)
    except ValueError as error:
        raise HclError(expression.position, str(error)) from None


def _unary(expression: ast.Unary, scope: Scope) -> Value:
    value = _evaluate(expression.operand, scope)
    if expression.operator == "!":
        return not _as_bool(expression.operand, value)
    return -_as_number(expression.operand, value)


def _binary(expression: ast.Binary, scope: Scope) -> Value:
    """Evaluate a chain of operators from the left, without recursing for each operator."""
    chain: list[ast.Binary] = []
    leftmost: ast.Expression = expression
    while isinstance(leftmost, ast.Binary):
        chain.append(leftmost)
        leftmost = leftmost.left
    value = _evaluate(leftmost, scope)
    for link in reversed(chain):
        value = _operate(link, value, scope)
    return value


def _operate(link: ast.Binary, left: Value, scope: Scope) -> Value:
    """Apply one operator to the *left* value and what stands to its right."""
    operator = link.operator
    if operator in {"&&", "||"}:
        first = _as_bool(link.left, left)
        # no short-circuit, as in HCL2: an error on the right side is still an error
        second = _as_bool(link.right, _evaluate(link.right, scope))
        return (first and second) if operator == "&&" else (first or second)
    right = _evaluate(link.right, scope)
    if operator in {"==", "!="}:
        scope.effort.weigh(left, link.position)
        return equal(left, right) is (operator == "==")
    a, b = _as_number(link.left, left), _as_number(link.right, right)
    match operator:
        case "<":
            return a < b
        case "<=":
            return a <= b
        case ">":
            return a > b
        case ">=":
            return a >= b
        case _:
            return _bounded(_arithmetic(operator, a, b, link), link.position)


def _arithmetic(operator: str, a: float, b: float, link: ast.Binary) -> int | float:
    """Compute + - * / %; a result that is whole is an int."""
    try:
        match operator:
            case "+":
                result = a + b
            case "-":
                result = a - b
            case "*":
                result = a * b
            case "/":
                result = a // b if isinstance(a, int) and isinstance(b, int) and b and a % b == 0 else a / b
            case _:
                result = int(math.fmod(a, b)) if isinstance(a, int) and isinstance(b, int) else math.fmod(a, b)
    except ZeroDivisionError:
        raise HclError(link.right.position, "found a division by zero") from None
    except OverflowError, ValueError:
        if b == 0:
            raise HclError(link.right.position, "found a division by zero") from None
        raise HclError(link.position, "found a number too large") from None
    return int(result) if isinstance(result, float) and result.is_integer() and abs(result) < 1e15 else result


def _call(call: ast.Call, scope: Scope) -> Value:
    """Call a function; try() and can() look at their arguments' errors, all others at their values."""
    if call.function in {"try", "can"}:
        return _try(call, scope)
    known = FUNCTIONS if call.function in FUNCTIONS else scope.functions
    function = known.get(call.function) or pattern_function(call.function, scope.effort.matcher)
    if function is None:
        if reason := IMPURE.get(call.function):
            raise HclError(call.position, f"found {call.function}(), which {reason} and is not supported here")
        hint = _hint(call.function, FUNCTIONS, scope)
        raise HclError(call.position, f"found the function {call.function}(), which does not exist{hint}")
    arguments = [_evaluate(argument, scope) for argument in call.arguments]
    if call.expand:
        last = arguments.pop()
        if not isinstance(last, list):
            raise HclError(call.arguments[-1].position, f"found {type_name(last)} before ..., expected a list")
        scope.effort.spend(len(last), call.position)
        arguments += last
    if len(arguments) < function.fewest or (function.most is not None and len(arguments) > function.most):
        wanted = str(function.fewest) if function.most == function.fewest else f"{function.fewest} or more"
        if function.most is not None and function.most != function.fewest:
            wanted = f"{function.fewest} to {function.most}"
        raise HclError(call.position, f"found {len(arguments)} arguments of {call.function}(), expected {wanted}")
    for argument in arguments:
        if function.cost or isinstance(argument, str):
            scope.effort.weigh(argument, call.position, function.cost or 1)
    try:
        result = function.call(*arguments)
    except (ValueError, OverflowError) as error:
        raise HclError(call.position, f"{call.function}(): {error}") from None
    # Count the cost before checking the size: try() may repeat a call whose result is too large.
    if function.cost and isinstance(result, Sized):
        scope.effort.spend(len(result) // (PART_CHARACTERS if isinstance(result, str) else 1), call.position)
    return _bounded(result, call.position)


def _try(call: ast.Call, scope: Scope) -> Value:
    """Return the first argument that has a value; for can(), whether its argument has one."""
    for argument in call.arguments:
        scope.effort.tries += 1
        try:
            value = _evaluate(argument, scope)
        except HclError as error:
            if scope.effort.is_spent:
                raise
            scope.effort.step(call.position, 2)
            scope.effort.weigh(str(error), call.position)
            continue
        finally:
            scope.effort.tries -= 1
        return True if call.function == "can" else value
    if call.function == "can":
        return False
    raise HclError(call.position, "try(): no argument has a value")


def _for(loop: ast.For, scope: Scope) -> Value:
    """Compute a for-expression; objects are walked in the order of their keys."""
    source = _evaluate(loop.source, scope)
    if not isinstance(source, list | dict):
        raise HclError(loop.source.position, f"found {type_name(source)}, expected a list or an object to walk over")
    scope.effort.step(loop.position, len(source))
    items: list[Value] = []
    result: dict[str, Value] = {}
    for key, value in _pairs(source):
        inner = scope.inside((loop.key_name, key), (loop.value_name, value))
        if loop.test is not None and not _as_bool(loop.test, _evaluate(loop.test, inner)):
            continue
        if loop.key is None:
            items.append(_evaluate(loop.value, inner))
            continue
        name = _key(loop.key, inner)
        made = _evaluate(loop.value, inner)
        if loop.group:
            group = result.setdefault(name, [])
            assert isinstance(group, list)
            group.append(made)
        elif name in result:
            raise HclError(loop.key.position, f'found the key "{name}" twice; write ... after the value to group them')
        else:
            result[name] = made
    return items if loop.key is None else result


def _pairs(source: list[Value] | dict[str, Value]) -> Iterator[tuple[Value, Value]]:
    return enumerate(source) if isinstance(source, list) else iter(sorted(source.items()))
