"""Changes single values of an outrider.yaml, and leaves the rest as it is written; pure.

It works on YAML's nodes, because `0.30` and `007` would change on their way through Python's numbers.
"""

import contextlib
from collections.abc import Collection, Iterator
from typing import Any

import yaml

from compose.settings.yaml_loader import YamlError, load_nodes, pairs_of

_ONE_LINE = 100_000
_MAPPING = "tag:yaml.org,2002:map"


class Document:
    """The text of valid settings. A path is the keys from the top down to a value."""

    def __init__(self, text: str) -> None:
        top = load_nodes(text)
        assert isinstance(top, yaml.MappingNode), "the settings were parsed"
        self._text = text
        self._lines = {str(key.value): key.start_mark.line for key, _ in top.value}
        self._original = _copied(top)
        self._top = _copied(top)

    def has(self, *path: str) -> bool:
        """Return whether the file has a key at *path*, even with an empty value."""
        return _below(self._top, path) is not None

    def text_at(self, *path: str) -> str:
        """Return the single value at *path*, or an empty text."""
        node = _below(self._top, path)
        return str(node.value) if isinstance(node, yaml.ScalarNode) else ""

    def texts_at(self, *path: str) -> list[str]:
        """Return the values of the list at *path*, or the single value there."""
        node = _below(self._top, path)
        found = node.value if isinstance(node, yaml.SequenceNode) else [node]
        return [str(each.value) for each in found if isinstance(each, yaml.ScalarNode)]

    def put(self, *path: str, value: object) -> None:
        """Set the value at *path*, and make the sections above it."""
        new, old = _node(value), _below(self._top, path)
        if not (isinstance(old, yaml.ScalarNode) and old.value == new.value):
            self._set(path, new)

    def append(self, key: str, value: object) -> None:
        """Add an entry to the list *key*."""
        old = _below(self._top, (key,))
        entries = old.value if isinstance(old, yaml.SequenceNode) else []
        self._set((key,), yaml.SequenceNode("tag:yaml.org,2002:seq", [*entries, _node(value)], flow_style=False))

    def drop(self, *path: str) -> None:
        """Remove the key at *path*, if it is there."""
        parent = _below(self._top, path[:-1])
        if isinstance(parent, yaml.MappingNode):
            parent.value = [pair for pair in parent.value if pair[0].value != path[-1]]

    def files(self, sections: Collection[str]) -> list[yaml.ScalarNode]:
        """Return the values of all keys that end in `_file` within *sections*. Changing one changes the document."""
        return [found for key, value in self._top.value if key.value in sections for found in _files(value)]

    def bare(self) -> str:
        """Return the settings without comments."""
        return _dumped(self._top)

    def edited(self) -> str:
        """Return the original text with each changed top-level key rewritten. Comments between keys are kept."""
        lines = self._text.splitlines()
        before, blocks = _blocks(self._original), _blocks(self._top)
        starts = sorted(self._lines.values())
        ends = {start: _end(lines, limit) for start, limit in zip(starts, [*starts[1:], len(lines)], strict=True)}
        last = ends[starts[-1]]
        lines[last:last] = [f"\n{block}" for key, block in blocks.items() if key not in before]
        for key, start in reversed(self._lines.items()):
            if blocks.get(key) != before.get(key):
                lines[start : ends[start]] = blocks.get(key, "").splitlines()
        text = "\n".join(lines) + "\n"
        # A file on one line, or with an anchor in a changed block, cannot be edited by lines.
        with contextlib.suppress(YamlError):
            if isinstance(top := load_nodes(text), yaml.MappingNode) and _plain(top) == _plain(self._top):
                return text
        return self.bare()

    def _set(self, path: tuple[str, ...], new: yaml.Node) -> None:
        if len(path) > 1 and not isinstance(_below(self._top, path[:-1]), yaml.MappingNode):
            self._set(path[:-1], yaml.MappingNode(_MAPPING, [], flow_style=len(path) > 2))
        parent = _below(self._top, path[:-1])
        assert isinstance(parent, yaml.MappingNode)
        pairs = {key.value: (key, value) for key, value in parent.value} | {path[-1]: (_node(path[-1]), new)}
        parent.value = list(pairs.values())


def _blocks(top: yaml.MappingNode) -> dict[str, str]:
    return {
        pair[0].value: _dumped(yaml.MappingNode(_MAPPING, [pair], flow_style=False)).rstrip("\n") for pair in top.value
    }


def _end(lines: list[str], limit: int) -> int:
    """Return the end of the block before line *limit*. Blank lines and unindented comments belong to the next block."""
    while limit > 0 and (not lines[limit - 1].strip() or lines[limit - 1].startswith("#")):
        limit -= 1
    return limit


def _copied(node: Any) -> Any:
    """Return *node* with aliases and merge keys expanded, so that a change affects only one place."""
    match node:
        case yaml.MappingNode():
            pairs = [(_copied(key), _copied(value)) for key, value in pairs_of(node)]
            return yaml.MappingNode(node.tag, pairs, flow_style=node.flow_style)
        case yaml.SequenceNode():
            return yaml.SequenceNode(node.tag, [_copied(each) for each in node.value], flow_style=node.flow_style)
    return yaml.ScalarNode(node.tag, node.value, style=node.style or None)


def _plain(node: yaml.Node) -> object:
    match node:
        case yaml.MappingNode():
            return {key.value: _plain(value) for key, value in pairs_of(node)}
        case yaml.SequenceNode():
            return [_plain(each) for each in node.value]
    return node.value


def _below(top: yaml.Node, path: tuple[str, ...]) -> yaml.Node | None:
    node: yaml.Node | None = top
    for name in path:
        pairs = node.value if isinstance(node, yaml.MappingNode) else []
        node = next((value for key, value in pairs if key.value == name), None)
    return node


def _files(node: yaml.Node) -> Iterator[yaml.ScalarNode]:
    if isinstance(node, yaml.SequenceNode):
        for each in node.value:
            yield from _files(each)
    elif isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            if str(key.value).endswith("_file") and isinstance(value, yaml.ScalarNode) and value.tag.endswith(":str"):
                yield value
            yield from _files(value)


def _node(value: object) -> yaml.Node:
    # None puts the innermost collections on one line.
    representer = yaml.representer.SafeRepresenter(default_flow_style=None, sort_keys=False)  # type: ignore[arg-type]
    node: yaml.Node = representer.represent_data(value)
    return node


def _dumped(node: yaml.Node) -> str:
    return str(yaml.serialize(node, Dumper=yaml.CSafeDumper, width=_ONE_LINE))
