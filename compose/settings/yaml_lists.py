"""Changes a list in an operator's YAML file, and leaves the other lines as they are; pure.

The change is made in the text, so comments and layout stay. The result is parsed again and compared with what was
meant. Where that fails, as in JSON or below an alias, the document is written out from its nodes, without comments.
"""

import re
import textwrap
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from difflib import SequenceMatcher
from itertools import pairwise
from typing import Any

import yaml

from compose.settings.yaml_loader import YamlError, load_nodes, pairs_of

Edit = Callable[[list[yaml.Node]], list[yaml.Node]]
"""Takes the items of a list and returns the edited list, with kept and new items."""

_TEXT, _LIST, _MAPPING = (f"tag:yaml.org,2002:{kind}" for kind in ("str", "seq", "map"))
_LINE_WIDTH = 120
_MASK = "\0"
"""Replaces each `#` that does not start a comment. This character cannot occur in valid YAML."""
_LINE = re.compile(r"([^\r\n]*)(\r\n?|\n)")


def with_list(text: str, path: Sequence[str], edit: Edit) -> str:
    """Return *text*, a YAML mapping, with the list at *path* edited. A missing list is added, an emptied one removed."""
    top = load_nodes(text)
    old = items_at(top, *path)
    new = edit(list(old))
    if list(map(as_written, old)) == list(map(as_written, new)):
        return text
    meant = _replaced(top, path, new)
    spliced = "\n".join(_spliced(_masked(text, top), top, path, new)).replace(_MASK, "#") + "\n"
    with suppress(YamlError):
        if as_written(load_nodes(spliced)) == as_written(meant):
            return spliced
    return _dumped(meant)


def with_head(text: str, line: str) -> str:
    """Return *text* with the comment *line* at its top, unless an earlier merge left one that begins the same way."""
    return text if line.partition(": ")[0] in text else line + text


def without_head(text: str, line: str) -> str:
    """Return *text* without the comment that `with_head` added."""
    return re.sub(rf"(?m)^{re.escape(line.partition(': ')[0])}.*\n", "", text)


def comments_in(text: str) -> list[str]:
    """Return the comments of the YAML *text*, each with its `#`."""
    return [line[line.index("#") :].rstrip() for line in _masked(text, load_nodes(text)) if "#" in line]


def with_comments(before: str, after: str) -> str:
    """Return *after*, followed by the comments of *before* that it is missing."""
    kept = set(comments_in(after))
    return after + "".join(f"{comment}\n" for comment in comments_in(before) if comment not in kept)


def as_saved(original: bytes, text: str) -> str:
    """Return *text* with the byte order mark and the line ends of *original*. New lines end as most old ones do."""
    old = original.decode(errors="replace")
    mark = "\ufeff" * old.startswith("\ufeff")
    if "\r" not in old:
        return mark + text
    lines, ends = zip(*_LINE.findall(old.removeprefix(mark)), strict=True)
    new = text.removesuffix("\n").split("\n")
    chosen = [max(("\r\n", "\n", "\r"), key=ends.count)] * len(new)
    for there, here, size in SequenceMatcher(None, lines, new).get_matching_blocks():
        chosen[here : here + size] = ends[there : there + size]
    return mark + "".join(line + end for line, end in zip(new, chosen, strict=True))


def _masked(text: str, top: yaml.Node | None) -> list[str]:
    """Return the lines of *text*, in which only comments still have a `#`."""
    lines, waiting = text.removesuffix("\n").split("\n"), [top]
    while waiting:
        match node := waiting.pop():
            case yaml.MappingNode():
                waiting += (each for pair in node.value for each in pair)
            case yaml.SequenceNode():
                waiting += node.value
            case yaml.ScalarNode(start_mark=start, end_mark=end) if "#" in node.value:
                for at in range(start.line + (node.style in {"|", ">"}), min(end.line + 1, len(lines))):
                    line = lines[at]
                    left, right = start.column * (at == start.line), end.column if at == end.line else len(line)
                    lines[at] = line[:left] + line[left:right].replace("#", _MASK) + line[right:]
    return lines


def node_at(mapping: yaml.Node | None, name: str, *deeper: str) -> yaml.Node | None:
    """Return the value of the key *name*, following the nested keys in *deeper*; None if a key is missing."""
    pairs = pairs_of(mapping) if isinstance(mapping, yaml.MappingNode) else []
    found = next((value for key, value in pairs if key.value == name), None)
    return node_at(found, *deeper) if deeper else found


def items_at(mapping: yaml.Node | None, *path: str) -> list[yaml.Node]:
    """Return the items of the list at *path*; none if there is no list."""
    found = node_at(mapping, *path)
    return list(found.value) if isinstance(found, yaml.SequenceNode) else []


def text_at(mapping: yaml.Node | None, *path: str) -> str:
    """Return the scalar at *path*, or the node itself without a path, as written; empty if it is not a scalar."""
    found = node_at(mapping, *path) if path else mapping
    return str(found.value) if isinstance(found, yaml.ScalarNode) else ""


def node_of(value: Any) -> yaml.Node:
    """Return *value* as YAML nodes, in block style and in its own order."""
    node = load_nodes(yaml.safe_dump(value, sort_keys=False, default_flow_style=False, width=_LINE_WIDTH))
    assert node is not None, "a value has a node"
    return node


def as_written(node: yaml.Node | None) -> Any:
    """Return *node* as dictionaries, lists and texts: `010` and `yes` stay what they are."""
    match node:
        case yaml.MappingNode():
            return {str(key.value): as_written(value) for key, value in pairs_of(node)}
        case yaml.SequenceNode():
            return [as_written(item) for item in node.value]
    return "" if node is None else str(node.value)


def _replaced(node: yaml.Node | None, path: Sequence[str], items: list[yaml.Node]) -> yaml.Node:
    """Return a copy of *node* with *items* at *path*. Nothing that an alias shares is changed."""
    if not path:
        return yaml.SequenceNode(_LIST, items, flow_style=False)
    pairs = list(node.value) if isinstance(node, yaml.MappingNode) else []
    place = next((number for number, (key, _) in enumerate(pairs) if key.value == path[0]), len(pairs))
    value = _replaced(node_at(node, path[0]), path[1:], items)
    pairs[place : place + 1] = [(yaml.ScalarNode(_TEXT, path[0]), value)] if value.value else []
    return yaml.MappingNode(_MAPPING, pairs, flow_style=False)


def _spliced(lines: list[str], parent: Any, path: Sequence[str], items: list[yaml.Node]) -> list[str]:
    """Return *lines* with *items* at *path* below the mapping *parent*. The result is wrong for some layouts."""
    pair = next((pair for pair in parent.value if pair[0].value == path[0]), None)
    if pair is None:
        end, column = _end(lines, parent), parent.value[0][0].start_mark.column if parent.value else 0
        return [*lines[:end], *_lines(_replaced(None, path, items), column), *lines[end:]]
    key, value = pair
    first, is_block = key.start_mark.line, isinstance(value, yaml.CollectionNode) and not value.flow_style
    meant = _replaced(value, path[1:], items)
    if not meant.value:
        return [*lines[:first], *lines[_end(lines, value) :]]
    if not is_block:
        # Replace an empty value, `null` or `[a, b]` with a block list, and keep a trailing comment.
        last = min(value.end_mark.line, len(lines) - 1)
        head = lines[first][: key.end_mark.column] + ":" + lines[last][value.end_mark.column :]
        return [*lines[:first], head, *_lines(meant, key.start_mark.column + 2), *lines[last + 1 :]]
    if isinstance(value, yaml.MappingNode):
        return _spliced(lines, value, path[1:], items) if path[1:] else lines
    end = _end(lines, value)
    return [*lines[: first + 1], *_list_lines(lines[first + 1 : end], value.value, items), *lines[end:]]


def _list_lines(lines: list[str], old: list[yaml.Node], items: list[yaml.Node]) -> Iterator[str]:
    """Yield *lines*, a block list, with *items* instead of *old*. The comments above an item move with it."""
    column = next((line.index("-") for line in lines if line.lstrip().startswith("-")), 0)
    # Find the items by their dashes, because an alias node reports the position of its anchor.
    starts = [_above_comments(lines, at) for at, line in enumerate(lines) if line.startswith(" " * column + "-")]
    spans = {
        id(item): lines[start:end] for item, (start, end) in zip(old, pairwise([*starts, len(lines)]), strict=False)
    }
    kept = {id(item) for item in items}
    for item in old:
        if id(item) not in kept:
            yield from filter(_is_comment, spans.get(id(item), ()))
    for item in items:
        yield from spans.get(id(item)) or _lines(yaml.SequenceNode(_LIST, [item], flow_style=False), column)


def _end(lines: list[str], node: yaml.Node) -> int:
    """Return the number of the line after the last one of *node*."""
    if isinstance(node, yaml.CollectionNode) and not node.flow_style:
        # A block's end mark is at the next token, after the comments that belong to that token.
        end = min(node.end_mark.line, len(lines))
        if end < len(lines) and lines[end][: node.end_mark.column].strip():
            return end + 1
        return _above_comments(lines, end)
    return int(node.end_mark.line) + bool(node.end_mark.column)


def _above_comments(lines: list[str], at: int) -> int:
    """Return where the comments and blank lines above the line *at* begin."""
    while at and (_is_comment(lines[at - 1]) or not lines[at - 1].strip()):
        at -= 1
    return at


def _is_comment(line: str) -> bool:
    return line.lstrip().startswith("#")


def _lines(node: yaml.Node, column: int) -> list[str]:
    return textwrap.indent(_dumped(node), " " * column).removesuffix("\n").split("\n")


def _dumped(node: yaml.Node) -> str:
    _make_texts(node)
    return str(yaml.serialize(node, Dumper=yaml.SafeDumper, allow_unicode=True, width=_LINE_WIDTH))


def _make_texts(node: yaml.Node) -> None:
    """Turn every plain `17:30` into a string: for YAML 1.1 it is a number in base 60, for Go's YAML it is not."""
    match node:
        case yaml.ScalarNode(value=value) if ":" in value:
            node.tag = _TEXT
        case yaml.SequenceNode(value=items):
            for item in items:
                _make_texts(item)
        case yaml.MappingNode(value=pairs):
            for pair in pairs:
                for each in pair:
                    _make_texts(each)
