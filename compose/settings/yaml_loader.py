"""The one loader of YAML, for files and for what Prometheus and Alertmanager answer.

It measures a document as if every alias were written out, before it builds anything. Code that walks the result
therefore needs no limits of its own.
"""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import yaml

BYTES_MAX = 4 * 1024 * 1024
VALUES_MAX = 200_000
"""Limit on keys, values, lists and mappings together. An outrider.yaml with 10,000 clients has 50,000, in 0.5 MB."""
DEPTH_MAX = 100
"""Python stops at 1,000 nested calls, and a walk takes up to three for each level."""

_TAG_DIRECTIVES_MAX = 100
"""libyaml compares each `%TAG` with all earlier ones before it reports anything."""
_NUMBER_LENGTH_MAX = 100
_TYPED = {f"tag:yaml.org,2002:{kind}" for kind in ("int", "float", "bool", "null")}
_MERGE = "tag:yaml.org,2002:merge"
_CLOSING = {"flow mapping": "} or comma", "flow sequence": "] or comma", "a quoted scalar": "closing quote"}
"""The expected closing token for each construct that the parser may be reading."""


class YamlError(ValueError):
    """The text is not valid YAML, or exceeds a limit. *problem* includes the remedy."""

    def __init__(self, line: int, problem: str) -> None:
        super().__init__(f"line {line}: {problem}")
        self.line = line
        self.problem = problem


@dataclass(slots=True)
class _Open:
    """A list or mapping that is still being parsed.

    *values* and *characters* are the document's totals at its start.
    """

    anchor: str | None
    is_mapping: bool
    values: int
    characters: int
    children: int = 0
    height: int = 1


def load_nodes(text: str) -> yaml.Node | None:
    """Return the document in *text* as nodes, which know their lines; None if it is empty. Raises YamlError."""
    if len(text) > BYTES_MAX:
        raise YamlError(1, f"the YAML is larger than {BYTES_MAX // 1024:,} KiB; make it smaller")
    if text.count("%TAG") > _TAG_DIRECTIVES_MAX:
        raise YamlError(1, f"the YAML has more than {_TAG_DIRECTIVES_MAX} %TAG directives; remove them")
    try:
        _measure(yaml.parse(text, Loader=yaml.CSafeLoader))
        node: yaml.Node | None = yaml.compose(text, Loader=yaml.CSafeLoader)
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise YamlError(line, f"this is not YAML: {error.problem}; {_remedy(error)}") from None
    except yaml.YAMLError, UnicodeError:
        found = yaml.reader.Reader.NON_PRINTABLE.search(text)
        line = text.count("\n", 0, found.start() if found else 0) + 1
        raise YamlError(
            line, "the YAML has a control character or an invalid character; remove the character"
        ) from None
    return node


def _remedy(error: yaml.MarkedYAMLError) -> str:
    """Return what to check. The parser notices an unclosed bracket or quote only later, so name where it opens."""
    if error.problem == "found unexpected ':'":
        return "write a space after the colon, or put the value in quotes"
    if error.problem == "exceeded maximum nesting depth":
        return f"nest no more than {DEPTH_MAX} levels deep"
    for context, closing in _CLOSING.items():
        if error.context_mark and context in (error.context or ""):
            return f"check line {error.context_mark.line + 1} for a missing {closing}"
    return "check the indentation, and quote values with special characters"


def load_values(text: str) -> Any:
    """Return the document in *text* as dictionaries, lists, texts and numbers. Raises YamlError."""
    node = load_nodes(text)
    return None if node is None else value_of(node)


def value_of(node: yaml.Node) -> object:
    """Return the value of *node*. Dates stay strings, and so does 10:30, which only YAML 1.1 reads as a number."""
    match node:
        case yaml.MappingNode():
            return {str(key.value): value_of(value) for key, value in pairs_of(node)}
        case yaml.SequenceNode():
            return [value_of(item) for item in node.value]
        case yaml.ScalarNode(value=text) if node.tag in _TYPED and len(text) <= _NUMBER_LENGTH_MAX and ":" not in text:
            # The tag can be wrong, as in `!!int many`.
            with suppress(ValueError, LookupError):
                return yaml.constructor.SafeConstructor().construct_object(node)
    return str(node.value)


def pairs_of(node: yaml.MappingNode) -> list[tuple[yaml.Node, yaml.Node]]:
    """Return the pairs of *node*, including `<<` merges. Explicit keys take precedence, then earlier merges."""
    pairs, merged = [], []
    for key, value in node.value:
        sources = value.value if isinstance(value, yaml.SequenceNode) else [value]
        if key.tag == _MERGE and all(isinstance(each, yaml.MappingNode) for each in sources):
            merged += [pair for each in sources for pair in pairs_of(each)]
        else:
            pairs.append((key, value))
    names = {key.value for key, _ in pairs}
    for key, value in merged:
        if key.value not in names:
            names.add(key.value)
            pairs.append((key, value))
    return pairs


def _measure(events: Iterable[Any]) -> None:
    """Raise YamlError at the first event that exceeds a limit, closes a cycle, or uses a list or mapping as a key."""
    values = characters = 0
    opened = [_Open(None, False, 0, 0)]
    anchored: dict[str | None, tuple[int, int, int]] = {}
    """Values, characters and height of each finished node with an anchor."""
    for event in events:
        kind = type(event)
        if kind is yaml.ScalarEvent:
            anchored[event.anchor] = size = (1, len(event.value), 0)
        elif kind is yaml.AliasEvent:
            if event.anchor not in anchored:
                # Leave the alias name out of the error: a password that begins with * is parsed as an alias.
                is_cycle = any(each.anchor == event.anchor for each in opened)
                problem = (
                    "refers to itself through its anchor; remove the alias"
                    if is_cycle
                    else "has no anchor; if a value begins with *, put the value in quotes"
                )
                raise YamlError(event.start_mark.line + 1, f"an alias {problem}")
            size = anchored[event.anchor]
        elif kind is yaml.MappingStartEvent or kind is yaml.SequenceStartEvent:
            opened.append(_Open(event.anchor, kind is yaml.MappingStartEvent, values, characters))
            size = (1, 0, 0)
        elif kind is yaml.MappingEndEvent or kind is yaml.SequenceEndEvent:
            ended = opened.pop()
            anchored[ended.anchor] = (values - ended.values, characters - ended.characters, ended.height)
            size = (0, 0, ended.height)
        else:
            continue
        values, characters, height = values + size[0], characters + size[1], size[2]
        parent = opened[-1]
        if values > VALUES_MAX or characters > BYTES_MAX or len(opened) - 1 + height > DEPTH_MAX:
            raise YamlError(event.start_mark.line + 1, _excess(values, characters))
        if kind is not yaml.MappingStartEvent and kind is not yaml.SequenceStartEvent:
            if height:
                if parent.is_mapping and parent.children % 2 == 0:
                    problem = (
                        "a list or a mapping cannot be used as a key; if a value begins with {{, put the value in"
                        " quotes"
                    )
                    raise YamlError(event.start_mark.line + 1, problem)
                parent.height = max(parent.height, height + 1)
            parent.children += 1


def _excess(values: int, characters: int) -> str:
    if values > VALUES_MAX:
        return f"the YAML has more than {VALUES_MAX:,} values once its aliases are expanded; make it smaller"
    if characters > BYTES_MAX:
        return f"the YAML is larger than {BYTES_MAX // 1024:,} KiB once its aliases are expanded; make it smaller"
    return f"the YAML is nested more than {DEPTH_MAX} levels deep; check its brackets, indentation and aliases"
