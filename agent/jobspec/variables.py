"""The variables and locals of a job file: declared, given, converted to their types, checked.

Source: Nomad's reference of input variables; type constraints as in HCL2.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

from agent.hcl import ast
from agent.hcl.ast import HclError, Position
from agent.hcl.evaluation import Scope, check_size, did_you_mean, evaluate
from agent.hcl.functions import Function, Value, to_bool, to_number, to_text, type_name
from agent.hcl.parser import parse, parse_expression

_VARIABLE_KEYS = ("default", "description", "sensitive", "type")


@dataclass(frozen=True, slots=True)
class Machine:
    """What a job file gets from the user's machine. An agent gives it nothing.

    `variables` are the values of NOMAD_VAR_NAME by name. Given values override them, and undeclared ones are ignored.
    """

    functions: Mapping[str, Function] = field(default_factory=dict)
    variables: Mapping[str, str] = field(default_factory=dict)


def build_scope(body: ast.Body, given: Mapping[str, str], filename: str, machine: Machine | None = None) -> Scope:
    """Return the scope that a file's `variable`, `variables` and `locals` blocks make with the values *given*.

    Raises HclError for a value that does not fit, a variable without a value, and a value for an undeclared variable.
    """
    declared = dict(_declarations(body))
    for name in sorted(given):
        if name not in declared:
            hint = did_you_mean(name, declared)
            raise HclError(
                Position(filename), f'a value is given for the variable "{name}", which is not declared{hint}'
            )
    machine = machine or Machine()
    given, bare = {**machine.variables, **given}, Scope(functions=machine.functions)
    values = {name: _value(name, block, given.get(name), bare) for name, block in declared.items()}
    scope = replace(bare, variables=values, local=dict(_locals(body)))
    for name, block in declared.items():
        _validate(name, block, scope)
    return scope


def values_in(text: str, filename: str) -> dict[str, str]:
    """Return the values that a file of variables gives, each as -var would; raises HclError."""
    body = parse(text, filename)
    for block in body.blocks:
        raise HclError(block.position, f"found a block, expected {block.type} = …")
    scope = Scope()
    values = {item.name: evaluate(item.value, scope) for item in body.attributes}
    return {name: value if isinstance(value, str) else json.dumps(value) for name, value in values.items()}


def _declarations(body: ast.Body) -> Iterator[tuple[str, ast.Block]]:
    """Yield each declared variable; an attribute of a `variables` block counts as one with a default."""
    seen: dict[str, Position] = {}
    for block in body.blocks:
        found: list[ast.Block] = []
        if block.type == "variable":
            if len(block.labels) != 1:
                raise HclError(block.position, f'found {len(block.labels)} labels, expected variable "name" {{ … }}')
            found = [block]
        elif block.type == "variables":
            for item in block.body.attributes:
                default = ast.Attribute("default", item.value, item.position)
                found.append(ast.Block("variable", (item.name,), ast.Body((default,), item.position), item.position))
        for one in found:
            name = one.labels[0]
            if name in seen:
                raise HclError(one.position, f'found the variable "{name}" again, first declared at {seen[name]}')
            seen[name] = one.position
            yield name, one


def _locals(body: ast.Body) -> Iterator[tuple[str, ast.Expression]]:
    seen: dict[str, Position] = {}
    for block in body.blocks:
        if block.type == "locals":
            for item in block.body.items:
                if isinstance(item, ast.Block):
                    raise HclError(item.position, f"found a block, expected {item.type} = … in locals")
                if item.name in seen:
                    raise HclError(
                        item.position, f'found the local value "{item.name}" again, first set at {seen[item.name]}'
                    )
                seen[item.name] = item.position
                yield item.name, item.value


def _value(name: str, block: ast.Block, text: str | None, scope: Scope) -> Value:
    """Return the value of one variable: what was given, else its default, in its type."""
    attributes = {item.name: item.value for item in block.body.attributes}
    for key, attribute in attributes.items():
        if key not in _VARIABLE_KEYS:
            expected = ", ".join(_VARIABLE_KEYS)
            raise HclError(attribute.position, f'found "{key}" in variable "{name}", expected one of {expected}')
    wanted = attributes.get("type")
    default = evaluate(attributes["default"], scope) if "default" in attributes else None
    if text is None:
        if "default" not in attributes:
            raise HclError(
                block.position, f'the variable "{name}" has no value: give it with -var {name}=… or a default'
            )
        return _convert(default, wanted, attributes["default"].position, scope) if wanted else default
    place = Position(f"the value of variable {name}")
    if wanted is None:
        # without a type, the type of the default decides; without a default it is a string
        return _parsed(text, place, scope) if default is not None and not isinstance(default, str) else text
    primitive = isinstance(wanted, ast.Name) and wanted.name in {"string", "any", "number", "bool"}
    value: Value = text if primitive else _parsed(text, place, scope)
    check_size(value, place)
    return _convert(value, wanted, place, scope)


def _parsed(text: str, place: Position, scope: Scope) -> Value:
    """Return a value given as text, which is an expression like any other."""
    scope.effort.spend(4 * len(text), place)
    return evaluate(parse_expression(text, place.file), scope)


def _convert(value: Value, wanted: ast.Expression, place: Position, scope: Scope) -> Value:
    """Return *value* in the type that *wanted* names. Raises HclError."""
    scope.effort.spend(4, place)
    if value is None:
        return None
    match wanted:
        case ast.Name(name="any"):
            return value
        case ast.Name(name="string" | "number" | "bool" as name):
            convert = {"string": to_text, "number": to_number, "bool": to_bool}[name]
            try:
                return convert(value)
            except ValueError as error:
                raise HclError(place, f"{error}, expected a {name}") from None
        case ast.Call(function="list" | "set", arguments=(inner,)):
            if not isinstance(value, list):
                raise HclError(place, f"found {type_name(value)}, expected a list")
            return [_convert(item, inner, place, scope) for item in value]
        case ast.Call(function="map", arguments=(inner,)):
            if not isinstance(value, dict):
                raise HclError(place, f"found {type_name(value)}, expected a map")
            return {key: _convert(item, inner, place, scope) for key, item in value.items()}
        case ast.Call(function="tuple", arguments=(ast.ListExpression(items=items),)):
            if not isinstance(value, list) or len(value) != len(items):
                raise HclError(place, f"found {type_name(value)}, expected a list of {len(items)}")
            return [_convert(item, inner, place, scope) for item, inner in zip(value, items, strict=True)]
        case ast.Call(function="object", arguments=(ast.ObjectExpression(items=pairs),)):
            return _convert_object(value, pairs, place, scope)
        case _:
            raise HclError(
                wanted.position, "found no type, expected string, number, bool, list(…), map(…) or object({…})"
            )


def _convert_object(
    value: Value, pairs: tuple[tuple[ast.Expression, ast.Expression], ...], place: Position, scope: Scope
) -> Value:
    if not isinstance(value, dict):
        raise HclError(place, f"found {type_name(value)}, expected an object")
    result: dict[str, Value] = {}
    for key, inner in pairs:
        name = str(key.value) if isinstance(key, ast.Literal) else ""
        optional = isinstance(inner, ast.Call) and inner.function == "optional" and inner.arguments
        if name not in value and not optional:
            raise HclError(place, f'found an object without "{name}"')
        kind = inner.arguments[0] if isinstance(inner, ast.Call) and optional else inner
        result[name] = _convert(value.get(name), kind, place, scope)
    return result


def _validate(name: str, block: ast.Block, scope: Scope) -> None:
    """Check a variable against its validation blocks."""
    for rule in block.body.blocks:
        if rule.type != "validation":
            raise HclError(rule.position, f'found the block {rule.type} in variable "{name}", expected validation')
        parts = {item.name: item.value for item in rule.body.attributes}
        if "condition" not in parts:
            raise HclError(rule.position, f'found a validation of "{name}" without its condition')
        if evaluate(parts["condition"], scope) is not True:
            message = evaluate(parts["error_message"], scope) if "error_message" in parts else "the condition is false"
            raise HclError(rule.position, f'the value of variable "{name}" is refused: {message}')
