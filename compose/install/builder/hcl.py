"""Writes HCL as `nomad fmt` would; pure. Python strings are always escaped, and only `Code` is evaluated."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import groupby

_INDENT = "  "
_LINE_MAX = 80
"""A longer list gets a line for each value."""


@dataclass(frozen=True, slots=True)
class Code:
    """An expression."""

    text: str


@dataclass(frozen=True, slots=True)
class Lines:
    """Whole lines of text, written as a heredoc."""

    text: str


@dataclass(frozen=True, slots=True)
class Block:
    """A block; *head* is its type and its labels."""

    head: str
    values: Mapping[str, object] = field(default_factory=dict)
    blocks: tuple[Block, ...] = ()
    comment: str = ""

    def __str__(self) -> str:
        return "\n".join(self._lines(""))

    def _lines(self, indent: str) -> Iterator[str]:
        yield from (f"{indent}# {line}" for line in self.comment.splitlines())
        yield f"{indent}{self.head} {{"
        inner = indent + _INDENT
        texts = {name: _value(value, inner) for name, value in self.values.items()}
        for is_long, run in groupby(texts, key=lambda name: texts[name].startswith("[\n")):
            names = list(run)
            width = 0 if is_long else max(map(len, names))
            yield from (f"{inner}{name:<{width}} = {texts[name]}" for name in names)
        for number, block in enumerate(self.blocks):
            if number or self.values:
                yield ""
            yield from block._lines(inner)  # noqa: SLF001, the same class
        yield f"{indent}}}"


def interpolated(text: str) -> Code:
    """Quote a trusted string without escaping, so that HCL or the client interpolates its `${...}`."""
    return Code(f'"{text}"')


def _value(value: object, indent: str) -> str:
    match value:
        case Code():
            return value.text
        case Lines():
            end = "EOT"
            while end in value.text:
                end += "_"
            return f"<<{end}\n{_escaped(value.text)}{end}"
        case bool() | int():
            return str(value).lower()
        case list():
            parts = [_value(each, indent) for each in value]
            line = f"[{', '.join(parts)}]"
            long = "".join(f"{indent}{_INDENT}{part},\n" for part in parts)
            return line if len(line) <= _LINE_MAX else f"[\n{long}{indent}]"
    text = str(value).replace("\\", "\\\\").replace('"', '\\"')
    return '"' + _escaped("".join(each if each.isprintable() else f"\\U{ord(each):08x}" for each in text)) + '"'


def _escaped(text: str) -> str:
    return re.sub(r"([$%])\{", r"\1\1{", text)
