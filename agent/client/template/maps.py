"""The functions with which templates build maps. Source: consul-template's reference."""

from collections.abc import Callable
from typing import Any

from agent.client.template.values import Struct


def scratch() -> Struct:
    """Return the methods of a new store for one template."""
    kept: dict[str, Any] = {}

    def put(holder: dict[str, Any], key: str, value: Any, *, replaces: bool) -> str:
        if replaces or key not in holder:
            holder[key] = value
        return ""

    return Struct(
        Key=kept.__contains__,
        Get=kept.get,
        Set=lambda key, value: put(kept, key, value, replaces=True),
        SetX=lambda key, value: put(kept, key, value, replaces=False),
        MapSet=lambda name, key, value: put(kept.setdefault(name, {}), key, value, replaces=True),
        MapSetX=lambda name, key, value: put(kept.setdefault(name, {}), key, value, replaces=False),
        MapValues=lambda name: [value for _, value in sorted(kept.get(name, {}).items())],
    )


def _by_tag(services: list[dict[str, Any]]) -> dict[str, list[Any]]:
    found: dict[str, list[Any]] = {}
    for service in services:
        for tag in service["Tags"]:
            found.setdefault(tag, []).append(service)
    return found


def _by_key(pairs: list[dict[str, str]]) -> dict[str, dict[str, Any]]:
    found: dict[str, dict[str, Any]] = {}
    for pair in pairs:
        top, _, rest = pair["Key"].partition("/")
        if rest:
            found.setdefault(top, {})[rest] = pair | {"Key": rest}
    return found


def _exploded(flat: dict[str, Any]) -> dict[str, Any]:
    tree: dict[str, Any] = {}
    for path in sorted(flat):
        holder, (*folders, name) = tree, path.split("/")
        for folder in folders:
            holder = holder.setdefault(folder, {})
        if name:
            holder[name] = flat[path]
    return tree


def _merged(base: dict[str, Any], more: dict[str, Any], *, overrides: bool) -> dict[str, Any]:
    for key, value in more.items():
        if isinstance(base.get(key), dict) and isinstance(value, dict):
            _merged(base[key], value, overrides=overrides)
        elif overrides or not base.get(key):
            base[key] = value
    return base


FUNCTIONS: dict[str, Callable[..., Any]] = {
    "byTag": _by_tag,
    "byKey": _by_key,
    "explode": lambda pairs: _exploded({pair["Key"]: pair["Value"] for pair in pairs}),
    "explodeMap": _exploded,
    "mergeMap": lambda base, more: _merged(base, more, overrides=False),
    "mergeMapWithOverride": lambda base, more: _merged(base, more, overrides=True),
    "splitToMap": lambda glue, sign, text: dict(
        each.split(sign, 1) for each in text.strip().split(glue) if sign in each
    ),
}
