"""Reads and writes JSON and YAML, and escapes texts, with the results of Go's libraries."""

# ruff: noqa: PLC0415 - yaml takes 20 ms, and only the process that renders templates needs it

import json
import re
from typing import Any

from agent.client.template.values import Number, Struct, shortest

HTML = str.maketrans({"<": "&lt;", ">": "&gt;", "&": "&amp;", "'": "&#39;", '"': "&#34;", "\0": "\ufffd"})
_IN_JSON = {ord(char): f"\\u{ord(char):04x}" for char in "<>&\u2028\u2029"}
_NO_YAML_TEXT = re.compile(r"[yYnN]|[-+]?(\.\d+|\d+(\.\d*)?)([eE][-+]?\d+)?")
"""Go's library reads these as booleans and numbers; PyYAML does not."""
_TAG = "tag:yaml.org,2002:"


def to_js(text: str) -> str:
    """Escape *text* for a JavaScript string."""
    return "".join(
        f"\\{char}" if char in "\\'\"" else char if char.isprintable() and char not in "<>&=" else f"\\u{ord(char):04X}"
        for char in text
    )


def from_json(text: str) -> Any:
    """Parse *text* as JSON. Every number is a float."""
    return json.loads(text or "{}", parse_int=float)


def to_json(value: Any, *, pretty: bool = False, escapes: bool = True) -> str:
    """Return *value* as JSON; with *escapes*, safe inside HTML."""
    text = _json(value, "\n" * pretty)
    return text.translate(_IN_JSON) if escapes else text


def _json(value: Any, margin: str) -> str:
    inner = margin and f"{margin}  "
    match value:
        case Number():
            return str(value)
        case float():
            return shortest(value, range(-6, 21)).replace("e-0", "e-")
        case list() if value:
            return f"[{','.join(inner + _json(each, inner) for each in value)}{margin}]"
        case dict() if value:
            keys, colon = value if isinstance(value, Struct) else sorted(value), ": " if margin else ":"
            return f"{{{','.join(inner + _json(str(key), '') + colon + _json(value[key], inner) for key in keys)}{margin}}}"
        case _:
            return json.dumps(value, ensure_ascii=False)


def from_yaml(text: str) -> Any:
    """Parse *text* as YAML; raises ValueError."""
    import yaml

    try:
        return json.loads(json.dumps(yaml.safe_load(text or "{}"), default=str))
    except yaml.YAMLError:
        raise ValueError("not YAML") from None


def to_yaml(value: Any) -> str:
    import yaml

    resolver: Any = yaml.resolver.Resolver()

    def node(part: Any) -> yaml.Node:
        if isinstance(part, list):
            return yaml.SequenceNode(f"{_TAG}seq", list(map(node, part)))
        if isinstance(part, dict):
            return yaml.MappingNode(f"{_TAG}map", [(node(key), node(part[key])) for key in sorted(part)])
        text = shortest(part) if isinstance(part, float) else str(part) if isinstance(part, str) else json.dumps(part)
        tag = resolver.resolve(yaml.ScalarNode, text, (True, False))
        if isinstance(part, Number) or not isinstance(part, str):
            return yaml.ScalarNode(tag, text)
        needs_quotes = tag != f"{_TAG}str" or _NO_YAML_TEXT.fullmatch(text)
        return yaml.ScalarNode(f"{_TAG}str", text, style="|" if "\n" in text else '"' if needs_quotes else None)

    return str(yaml.serialize(node(value), allow_unicode=True)).removesuffix("\n...\n").strip()
