"""The functions of templates that need no data. As in Go, the value of a pipeline is the last argument.

Source: the documentation of Go's text/template and of consul-template.
"""

import base64
import hashlib
import hmac
import math
import operator
import re
from collections.abc import Callable
from functools import partial, reduce
from typing import Any
from urllib.parse import quote_plus

from agent.client.template import encodings, maps
from agent.client.template.values import (
    SIZE_MAX,
    Text,
    bounded,
    entry,
    formatted,
    is_true,
    numeric,
    printed,
    printf,
    quoted,
    shown,
    wrapped,
)
from agent.shared.patterns import Matcher

_MATCHER = Matcher(math.inf)
"""No limit here: the renderer process has its own resource limits."""
_WORD = re.compile(r"[^\W\d_](?:['.:\u2019]?\w)*")
"""From the first letter of a word to its end."""


def _arithmetic(operation: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    def call(right: Any, left: Any) -> Any:
        left, right = numeric(left), numeric(right)
        if not all(isinstance(each, int | float) for each in (left, right)):
            raise TypeError("it takes two numbers; parseInt makes one of a text")
        is_whole = isinstance(left + right, int)
        return wrapped(operation(left, right)) if is_whole else operation(float(left), float(right))

    return call


def _divide(left: Any, right: Any) -> Any:
    """Whole numbers are rounded towards zero."""
    return left / right if isinstance(left, float) else abs(left) // abs(right) * (1 if left * right > 0 else -1)


def _comparison(operation: Callable[[Any, Any], Any]) -> Callable[[Any, Any], bool]:
    def call(left: Any, right: Any) -> bool:
        if isinstance(left, Text) and isinstance(right, Text) and operation in {operator.eq, operator.ne}:
            left, right = ((str(each), each.fields.get("Key")) for each in (left, right))
        elif not (isinstance(left, str) and isinstance(right, str)):
            left, right = numeric(left), numeric(right)
        return bool(operation(left, right))

    return call


def _is_in(one: Any, many: Any) -> bool:
    """In a list, the whole number 1 is not the float 1."""
    if isinstance(many, list) and isinstance(one, int | float):
        return any(type(each) is type(one) and each == one for each in many)
    return one in many


def _index(value: Any, key: Any) -> Any:
    return entry(value, key) if isinstance(value, dict) else value[int(key)]


def _split(glue: str, text: str) -> list[str]:
    return text.split(glue) if glue else list(text)


def _escaping(escape: Callable[[str], str]) -> Callable[..., str]:
    return lambda *values: escape(printed(*(shown(each) if each is None else each for each in values)))


def _upper(text: str) -> str:
    """Map each letter to exactly one letter, so ß is unchanged."""
    upper = text.upper()
    return (
        upper if len(upper) == len(text) else "".join(char if len(char.upper()) > 1 else char.upper() for char in text)
    )


def _whole(value: Any) -> int:
    try:
        return int(value)
    except TypeError, ValueError:
        return 0


def _padded(spaces: int, text: str) -> str:
    margin = " " * bounded(spaces)
    return margin + _replace("\n", f"\n{margin}", text)


def _replace(old: str, new: str, text: str) -> str:
    bounded(text.count(old) * len(new))
    return text.replace(old, new)


def _join(glue: str, parts: list[str]) -> str:
    bounded(len(glue) * len(parts))
    return glue.join(parts)


def _indent(spaces: int, text: str) -> str:
    spaces = int(spaces)
    bounded(spaces * (text.count("\n") + 1))
    return "\n".join(line and " " * spaces + line for line in text.split("\n"))


def _loop(*ends: Any) -> list[int]:
    numbers = range(*map(int, ends))
    bounded(len(numbers))
    return list(numbers)


def _regex_replace(pattern: str, new: str, text: str) -> str:
    return _MATCHER.replace(pattern, text, new, 4 * SIZE_MAX)  # UTF-8 has up to four bytes for a character


FUNCTIONS: dict[str, Callable[..., Any]] = {
    **maps.FUNCTIONS,
    **{name: _comparison(getattr(operator, name)) for name in ("ne", "lt", "le", "gt", "ge")},
    "not": lambda value: not is_true(value),
    "eq": lambda one, *others: any(_comparison(operator.eq)(one, each) for each in others),
    "len": lambda value: len(value.encode() if isinstance(value, str) else value),
    "index": lambda value, *keys: reduce(_index, keys, value),
    "slice": lambda value, start=0, end=None: value[start:end],
    "print": printed, "printf": printf, "println": lambda *values: " ".join(map(formatted, values)) + "\n",
    "html": _escaping(lambda text: text.translate(encodings.HTML)), "urlquery": _escaping(quote_plus),
    "js": _escaping(encodings.to_js),
    "add": _arithmetic(operator.add), "subtract": _arithmetic(operator.sub), "multiply": _arithmetic(operator.mul),
    "divide": _arithmetic(_divide), "modulo": _arithmetic(lambda left, right: left - right * int(_divide(left, right))),
    "minimum": _arithmetic(min), "maximum": _arithmetic(max),
    "base64Encode": lambda text: base64.b64encode(text.encode()).decode(),
    "base64Decode": lambda text: base64.b64decode(text).decode(errors="surrogateescape"),
    "base64URLEncode": lambda text: base64.urlsafe_b64encode(text.encode()).decode(),
    "base64URLDecode": lambda text: base64.urlsafe_b64decode(text).decode(errors="surrogateescape"),
    "sha256Hex": lambda text: hashlib.sha256(text.encode()).hexdigest(),
    "md5sum": lambda text: hashlib.md5(text.encode(), usedforsecurity=False).hexdigest(),
    "hmacSHA256Hex": lambda text, key: hmac.digest(key.encode(), text.encode(), "sha256").hex(),
    "contains": _is_in, "in": lambda many, one: _is_in(one, many),
    "containsAll": lambda some, many: all(_is_in(each, many) for each in some),
    "containsAny": lambda some, many: any(_is_in(each, many) for each in some),
    "containsNone": lambda some, many: not any(_is_in(each, many) for each in some),
    "containsNotAll": lambda some, many: not all(_is_in(each, many) for each in some),
    "join": _join, "split": lambda glue, text: _split(glue, text.strip()) if text.strip() else [],
    "indent": _indent, "loop": _loop, "replaceAll": _replace, "regexReplaceAll": _regex_replace,
    "regexMatch": _MATCHER.matches,
    "toLower": str.lower, "toUpper": _upper,
    "toTitle": lambda text: _WORD.sub(lambda word: word[0][0].title() + word[0][1:], text), "trimSpace": str.strip,
    "trim": lambda cut, text: text.strip(cut),
    "trimPrefix": lambda cut, text: text.removeprefix(cut), "trimSuffix": lambda cut, text: text.removesuffix(cut),
    "parseBool": lambda text: ["", "0", "f", "false", "1", "t", "true"].index(text.lower()) > 3,
    "parseInt": lambda text: int(text or 0), "parseUint": lambda text: int(text or 0),
    "parseFloat": lambda text: float(text or 0), "parseJSON": encodings.from_json, "parseYAML": encodings.from_yaml,
    "toJSON": encodings.to_json, "toJSONPretty": partial(encodings.to_json, pretty=True),
    "toUnescapedJSON": partial(encodings.to_json, escapes=False),
    "toUnescapedJSONPretty": partial(encodings.to_json, pretty=True, escapes=False), "toYAML": encodings.to_yaml,
}  # fmt: skip

_SAME_IN_SPRIG = {
    "upper": "toUpper", "lower": "toLower", "trim": "trimSpace", "trimAll": "trim", "trimPrefix": "trimPrefix",
    "trimSuffix": "trimSuffix", "replace": "replaceAll", "b64enc": "base64Encode", "b64dec": "base64Decode",
    "sha256sum": "sha256Hex", "toJson": "toJSON", "empty": "not", "contains": "contains", "has": "contains",
}  # fmt: skip
_SPRIG: dict[str, Any] = {
    **{name: FUNCTIONS[same] for name, same in _SAME_IN_SPRIG.items()},
    "default": lambda usual, value=None: value if is_true(value) else usual,
    "coalesce": lambda *values: next(filter(is_true, values), None),
    "ternary": lambda yes, no, condition: yes if condition else no,
    "quote": lambda *values: " ".join(quoted(formatted(each)) for each in values if each is not None),
    "squote": lambda *values: " ".join(f"'{formatted(each)}'" for each in values if each is not None),
    "indent": _padded, "nindent": lambda spaces, text: "\n" + _padded(spaces, text),
    "repeat": lambda count, text: _join(text, [""] * (bounded(count) + 1)),
    "hasPrefix": lambda start, text: text.startswith(start), "hasSuffix": lambda end, text: text.endswith(end),
    "join": lambda glue, parts: _join(glue, [formatted(each) for each in parts if each is not None]), "splitList": _split,
    "toString": printed, "int": _whole, "atoi": _whole, "add": lambda *values: wrapped(sum(map(_whole, values))),
    "list": lambda *values: list(values), "append": lambda values, one: [*values, one],
    "first": lambda values: values[0] if values else None, "last": lambda values: values[-1] if values else None,
    "uniq": lambda values: [each for at, each in enumerate(values) if each not in values[:at]],
    "sortAlpha": lambda values: sorted(map(formatted, values)),
    "dict": lambda *words: dict(zip(map(formatted, words[::2]), (*words[1::2], ""), strict=False)),
    "keys": lambda *holders: [key for each in holders for key in sorted(each)],
    "get": lambda holder, key: holder.get(key, ""), "hasKey": operator.contains,
}  # fmt: skip
FUNCTIONS |= {f"sprig_{name}": function for name, function in _SPRIG.items()}
