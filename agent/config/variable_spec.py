"""The file from which `var put` reads a variable: HCL as `nomad var init` writes it, or JSON as `var get` prints it."""

import json
from dataclasses import dataclass, field

from agent.config.reader import convert, plain
from agent.config.schema_keys import Kind
from agent.hcl import ast
from agent.hcl.ast import HclError, Position
from agent.hcl.parser import Dialect, parse

_KINDS = {"namespace": Kind.STRING, "path": Kind.STRING, "items": Kind.STRING_MAP, "modify_index": Kind.INT}
_SET_BY_SERVERS = ("create_index", "create_time", "modify_time", "lock")


@dataclass(frozen=True, slots=True)
class VariableSpec:
    """What a file says. `modify_index` is the index at which the variable was read; 0 for a new one."""

    namespace: str = ""
    path: str = ""
    items: dict[str, str] = field(default_factory=dict)
    modify_index: int = 0


def parse_spec(text: str, filename: str, *, is_json: bool) -> VariableSpec:
    """Return the variable in *text*; raises HclError, which never quotes an item's value."""
    names = {name.replace("_", ""): name for name in (*_KINDS, *_SET_BY_SERVERS)}
    found: dict[str, object] = {}
    for key, value, position in _of_json(text, filename) if is_json else _of_hcl(text, filename):
        name = names.get(key.lower().replace("_", ""))
        if name is None or name in found:
            raise HclError(
                position, f'"{key}" is set twice' if name else f'"{key}" is unknown; the keys are {", ".join(_KINDS)}'
            )
        if name in _KINDS and value is not None:
            try:
                found[name] = convert(value, _KINDS[name])
            except ValueError as error:
                raise HclError(position, f"{key}: {error}") from None
    return VariableSpec(**found)  # type: ignore[arg-type]


def _of_json(text: str, filename: str) -> list[tuple[str, object, Position]]:
    try:
        found = json.loads(text)
    except json.JSONDecodeError as error:
        place = Position(filename, error.lineno, error.colno)
        raise HclError(place, f"the text is not JSON ({error.msg}); for HCL, add -in=hcl") from None
    except RecursionError, ValueError:
        found = None
    if not isinstance(found, dict):
        raise HclError(Position(filename), 'expected a JSON object such as {"Path": "a", "Items": {"key": "value"}}')
    return [(key, value, Position(filename)) for key, value in found.items()]


def _of_hcl(text: str, filename: str) -> list[tuple[str, object, Position]]:
    return [(*_pair(item), item.position) for item in parse(text, filename, Dialect.AGENT).items]


def _pair(item: ast.Attribute | ast.Block) -> tuple[str, object]:
    if isinstance(item, ast.Block):
        if item.labels:
            raise HclError(item.position, f"found a label, expected {item.type} {{ … }}")
        return item.type, dict(map(_pair, item.body.items))
    try:
        return item.name, plain(item.value)
    except HclError as error:
        raise HclError(error.position, f"put the value of {item.name} in quotes") from None
