"""The values of templates that differ from Python's, and how Go prints each value. Source: the documentation of fmt."""

import math
import re
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

SIZE_MAX = 4 * 1024 * 1024
"""The maximum length of a rendered template, and of any value in it."""

_VERB = re.compile(r"%([-+ 0#]*\d{0,4}(?:\.\d{1,2})?)(?:\[([1-9]\d?)\])?([a-zA-Z%])")
_ESCAPES = {char: f"\\{letter}" for char, letter in zip('\a\b\f\n\r\t\v\\"', 'abfnrtv\\"', strict=True)}
_TYPES = {bool: "bool", int: "int", float: "float64"}


class Text(str):
    """A struct that prints as a text, such as the item of a variable with its `.Key` and `.Value`. A struct is true."""

    __slots__ = ("fields",)
    fields: dict[str, Any]


class Items(dict[str, Any]):
    """A map that also has fields which `range` does not show, such as `.Keys`."""

    fields: dict[str, Any]


class Struct(dict[str, Any]):
    """Fields that keep their order. A field may be a method."""


class Number(str):
    """A number from Vault. Nomad's templates treat it as a string; here it is numeric when used with a number."""

    __slots__ = ()


def text_with(value: str, **fields: Any) -> Text:
    """Return *value* with *fields*."""
    text = Text(value)
    text.fields = fields
    return text


def entry(holder: dict[str, Any], key: str) -> Any:
    """Return the value of *key*. An item that a variable lacks is an empty item."""
    return text_with("", Key="", Value="") if isinstance(holder, Items) and key not in holder else holder.get(key)


def is_true(value: Any) -> bool:
    """Return whether `if` takes its first branch."""
    return isinstance(value, Text) or bool(value)


def numeric(value: Any) -> Any:
    """Return a `Number` as a number, and any other value as it is."""
    return (int if value.lstrip("-").isdigit() else float)(value) if isinstance(value, Number) else value


def wrapped(number: int) -> int:
    """Wrap *number* around as a 64-bit integer."""
    return (number + (1 << 63)) % (1 << 64) - (1 << 63)


def bounded(size: int) -> int:
    """Return *size*; raises ValueError if a value may not be that large."""
    if size > SIZE_MAX:
        raise ValueError(f"the result would be larger than {SIZE_MAX}")
    return size


def shortest(number: float, plain: range = range(-4, 6)) -> str:
    """Format *number* with the fewest digits that identify it. Omit the exponent if it is in *plain*."""
    if not math.isfinite(number):
        return "NaN" if math.isnan(number) else f"{number:+}".title()
    exact = Decimal(repr(number)).normalize()
    return f"{exact:f}" if exact.adjusted() in plain else f"{exact.scaleb(-exact.adjusted()):f}e{exact.adjusted():+03}"


def quoted(text: str) -> str:
    """Return *text* as a quoted Go string."""

    def escaped(char: str) -> str:
        code = ord(char)
        return f"\\x{code:02x}" if code < 0x80 else f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"

    return '"' + "".join(_ESCAPES.get(char) or (char if char.isprintable() else escaped(char)) for char in text) + '"'


def shown(value: Any) -> str:
    """Return *value* as an action prints it."""
    return "<no value>" if value is None else value if isinstance(value, str) else formatted(value)


def formatted(value: Any, verb: str = "v", flags: str = "") -> str:
    """Return *value* as one verb of `printf` prints it."""

    def each(parts: Any) -> Iterator[str]:
        return (formatted(part, verb, flags) for part in parts)

    match value:
        case None:
            return "<nil>"
        case list():
            return f"[{' '.join(each(value))}]"
        case Struct():
            return f"{{{' '.join(each(part for part in value.values() if not callable(part)))}}}"
        case dict():
            return f"map[{' '.join(':'.join(each((key, value[key]))) for key in sorted(value))}]"
        case _:
            return _scalar(value, verb, flags)


def _scalar(value: Any, verb: str, flags: str) -> str:
    kind = _TYPES.get(type(value), "string")
    match kind, verb:
        case ("int", "d" | "v" | "x" | "X" | "o" | "c") | ("float64", "f" | "F" | "e" | "E"):
            return str(f"%{flags}{verb.replace('v', 'd')}" % value)
        case "float64", "v" | "g" if "." in flags:
            return str(f"%{flags}g" % value)
        case "int", "b":
            return f"%{flags}d" % int(f"{value:b}")
        case "float64", "v" | "g":
            text = shortest(value)
        case "bool", "v" | "t":
            text = str(value).lower()
        case "string", "v" | "s" | "q":
            text = quoted(value) if verb == "q" else str(value)
        case "string", "x" | "X":
            text = "".join(format(byte, f"02{verb}") for byte in value.encode(errors="surrogateescape"))
        case _ if isinstance(value, Number) or (kind, verb) in _CONVERTED:
            return str(f"%{flags}{verb}" % (formatted(value) if verb == "s" else numeric(value)))
        case _:
            return f"%!{verb}({kind}={formatted(value)})" if verb != "q" else quoted(formatted(value))
    padded = f"%{flags}s" % text
    return text.rjust(len(padded), "0") if flags.startswith("0") and len(padded) > len(text) else padded


_CONVERTED = {("float64", "d"), ("int", "f"), ("int", "e"), ("int", "g"), ("int", "s"), ("float64", "s"), ("bool", "s")}
"""Go prints a complaint such as `%!d(float64=1)` for these, which no task can use."""


def printf(form: str, *values: Any) -> str:
    """Return *form* with its verbs filled in."""
    at = 0

    def filled(found: re.Match[str]) -> str:
        nonlocal at
        flags, index, verb = found.groups()
        if verb == "%":
            return "%"
        at = int(index or at + 1)
        return formatted(values[at - 1], verb, flags) if at <= len(values) else f"%!{verb}(MISSING)"

    return _VERB.sub(filled, form)


def printed(*values: Any) -> str:
    """Join *values*, with a space between two neighbours if neither is a string."""
    is_text = [True, *(isinstance(each, str) and not isinstance(each, Text) for each in values)]
    return "".join(" " * (not is_text[at] and not is_text[at + 1]) + formatted(each) for at, each in enumerate(values))
