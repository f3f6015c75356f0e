"""The functions of templates that need no data. As in Go, the value of a pipeline is the last argument.

Source: the documentation of Go's text/template and of consul-template.
"""

import base64
import hashlib
import html
import json
import math
import operator
import re
from collections.abc import Callable
from functools import reduce
from typing import Any
from urllib.parse import quote_plus

from agent.shared.patterns import Matcher

SIZE_MAX = 4 * 1024 * 1024
"""Characters of a rendered template, and of any value in it."""

_MATCHER = Matcher(math.inf)
"""The process that renders has limits of its own."""
_VERB = re.compile(r"%([-+ 0#]*\d{0,4}(?:\.\d{1,2})?)([a-zA-Z%])")


class Text(str):
    """A text that also has fields, such as the value of a variable with its `.Key` and `.Value`."""

    __slots__ = ("fields",)
    fields: dict[str, Any]


class Items(dict[str, Any]):
    """A map that also has fields which `range` does not show, such as `.Keys`."""

    fields: dict[str, Any]


def shown(value: Any) -> str:
    """Return *value* as Go prints it."""
    match value:
        case None:
            return "<no value>"
        case bool():
            return str(value).lower()
        case float():
            return repr(value).removesuffix(".0")
        case list():
            return f"[{' '.join(map(shown, value))}]"
        case dict():
            return f"map[{' '.join(f'{key}:{shown(value[key])}' for key in sorted(value))}]"
        case _:
            return str(value)


def _printf(form: str, *values: Any) -> str:
    left = list(values)

    def format_verb(found: re.Match[str]) -> str:
        flags, verb = found.groups()
        if verb == "%" or not left:
            return "%" if verb == "%" else f"%!{verb}(MISSING)"
        value = left.pop(0)
        if verb in "svtq":
            return f"%{flags}s" % (_json(shown(value)) if verb == "q" else shown(value))
        return str(f"%{flags}{verb}" % value)

    return _VERB.sub(format_verb, form)


def _print(*values: Any) -> str:
    pairs = zip(("", *values), values, strict=False)
    return "".join(
        ("" if isinstance(before, str) or isinstance(each, str) else " ") + shown(each) for before, each in pairs
    )


def _yaml(value: Any) -> str:
    import yaml  # noqa: PLC0415 - takes 20 ms, and only the process that renders templates needs it

    return yaml.safe_dump(json.loads(_json(value))).strip()


def _json(value: Any, indent: int | None = None) -> str:
    return json.dumps(
        value, indent=indent, separators=(",", ": " if indent else ":"), sort_keys=True, ensure_ascii=False
    )


def _bounded(size: int) -> int:
    if size > SIZE_MAX:
        raise ValueError(f"the result would be larger than {SIZE_MAX}")
    return size


def _arithmetic(operation: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    def call(right: Any, left: Any) -> Any:
        if not all(isinstance(each, int | float) and abs(each) < 1 << 63 for each in (left, right)):
            raise TypeError("it takes two numbers; parseInt makes one of a text")
        result = operation(left, right)
        return int(result) if isinstance(left + right, int) else result

    return call


def _replace(old: str, new: str, text: str) -> str:
    _bounded(text.count(old) * len(new))
    return text.replace(old, new)


def _join(glue: str, parts: list[str]) -> str:
    _bounded(len(glue) * len(parts))
    return glue.join(parts)


def _indent(spaces: int, text: str) -> str:
    _bounded(spaces * (text.count("\n") + 1))
    return "\n".join(line and " " * spaces + line for line in text.split("\n"))


def _loop(*ends: Any) -> list[int]:
    numbers = range(*map(int, ends))
    _bounded(len(numbers))
    return list(numbers)


def _regex_replace(pattern: str, new: str, text: str) -> str:
    return _MATCHER.replace(pattern, text, new, 4 * SIZE_MAX)  # UTF-8 has up to four bytes for a character


FUNCTIONS: dict[str, Callable[..., Any]] = {
    "not": operator.not_, "eq": lambda one, *others: one in others, "ne": operator.ne,
    "lt": operator.lt, "le": operator.le, "gt": operator.gt, "ge": operator.ge,
    "len": lambda value: len(value.encode() if isinstance(value, str) else value),
    "index": lambda value, *keys: reduce(lambda at, key: at.get(key) if isinstance(at, dict) else at[key], keys, value),
    "slice": lambda value, start=0, end=None: value[start:end],
    "print": _print, "printf": _printf, "println": lambda *values: " ".join(map(shown, values)) + "\n",
    "html": html.escape, "urlquery": quote_plus,
    "add": _arithmetic(operator.add), "subtract": _arithmetic(operator.sub), "multiply": _arithmetic(operator.mul),
    "divide": _arithmetic(operator.truediv), "modulo": _arithmetic(math.fmod),
    "minimum": _arithmetic(min), "maximum": _arithmetic(max),
    "base64Encode": lambda text: base64.b64encode(text.encode()).decode(),
    "base64Decode": lambda text: base64.b64decode(text).decode(errors="surrogateescape"),
    "base64URLEncode": lambda text: base64.urlsafe_b64encode(text.encode()).decode(),
    "base64URLDecode": lambda text: base64.urlsafe_b64decode(text).decode(errors="surrogateescape"),
    "sha256Hex": lambda text: hashlib.sha256(text.encode()).hexdigest(),
    "md5sum": lambda text: hashlib.md5(text.encode(), usedforsecurity=False).hexdigest(),
    "contains": lambda one, many: one in many, "in": operator.contains,
    "containsAll": lambda some, many: all(each in many for each in some),
    "containsAny": lambda some, many: any(each in many for each in some),
    "containsNone": lambda some, many: not any(each in many for each in some),
    "join": _join, "split": lambda glue, text: text.strip().split(glue) if text.strip() else [],
    "indent": _indent, "loop": _loop, "replaceAll": _replace, "regexReplaceAll": _regex_replace,
    "regexMatch": _MATCHER.matches,
    "toLower": str.lower, "toUpper": str.upper, "toTitle": str.title, "trimSpace": str.strip,
    "trim": lambda cut, text: text.strip(cut),
    "trimPrefix": lambda cut, text: text.removeprefix(cut), "trimSuffix": lambda cut, text: text.removesuffix(cut),
    "parseBool": lambda text: ["", "0", "f", "false", "1", "t", "true"].index(text.lower()) > 3,
    "parseInt": lambda text: int(text or 0), "parseUint": lambda text: int(text or 0),
    "parseFloat": lambda text: float(text or 0), "parseJSON": lambda text: json.loads(text or "{}"),
    "toJSON": lambda value: re.sub("[<>&]", lambda sign: f"\\u{ord(sign[0]):04x}", _json(value)),
    "toUnescapedJSON": _json, "toJSONPretty": lambda value: _json(value, 2),
    "toYAML": _yaml,
    "sprig_default": lambda usual, value=None: value or usual, "sprig_quote": lambda value: _json(shown(value)),
}  # fmt: skip
