"""Updates an outrider.yaml that people may have edited; pure.

The file's last line has a fingerprint of each generated block. Unchanged blocks are regenerated. Edited and added
blocks are kept, and deleted blocks stay deleted.
"""

import hashlib
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

import yaml

from compose.settings.yaml_loader import YamlError, load_nodes

_HEAD = (
    "# You may edit this file. To detect the settings again, run `outrider configure`.\n"
    "# That command keeps your edits, and prints what it changed."
)
_COMMAND = re.compile(r"(?<=^# Written by `)outrider configure.*(?=`\.$)", re.MULTILINE)
_LINE = re.compile(r"^# Fingerprints, .*?: *(?P<pairs>.*)\n?", re.MULTILINE)
_LAST = "# Fingerprints, used to detect your edits: "


class NotOurs(ValueError):
    """The file was not written by this command, or cannot be read as YAML; the message says which."""


@dataclass(frozen=True, slots=True)
class Renewal:
    """The file's new text, and the newly detected blocks that were not written because of the user's edits."""

    text: str
    kept: Mapping[str, str]


@dataclass(slots=True)
class Parts:
    """A file's header, the text of each block, and the fingerprint that each block had when it was generated."""

    head: str = ""
    blocks: dict[str, str] = field(default_factory=dict)
    prints: dict[str, str] = field(default_factory=dict)

    def is_unedited(self, key: str) -> bool:
        """Return whether the block *key* is there, and as it was generated."""
        return key in self.blocks and self.prints.get(key) == _fingerprint(self.blocks[key])

    def put(self, key: str, text: str) -> None:
        """Set a generated block."""
        self.blocks[key] = text
        self.prints[key] = _fingerprint(text)

    def rewrite(self, key: str, text: str) -> None:
        """Change a block. It counts as edited only if it did before."""
        if self.is_unedited(key):
            self.prints[key] = _fingerprint(text)
        self.blocks[key] = text

    def forget(self, keys: Collection[str]) -> None:
        """Remove blocks as if they had never been generated."""
        for key in keys:
            self.blocks.pop(key, None)
            self.prints.pop(key, None)

    def renew(self, found: Mapping[str, str]) -> dict[str, str]:
        """Replace the unedited blocks by those in *found*. Return the changed blocks that an edit has kept out."""
        kept: dict[str, str] = {}
        after: dict[str, str] = {}
        for key, text in self.blocks.items():
            if not self.is_unedited(key):
                after[key] = text
            elif key in found:
                after[key] = found[key]
        for key, text in found.items():
            is_news = self.prints.get(key) != _fingerprint(text)
            if key not in self.blocks and key not in self.prints:
                after = _inserted(after, key, text, list(found))
            elif after.get(key) != text and is_news:
                kept[key] = text
        self.blocks = after
        self.prints = {key: _fingerprint(text) for key, text in found.items()}
        return kept

    @property
    def last_line(self) -> str:
        """The comment with the fingerprints."""
        return _LAST + " ".join(f"{key}={value}" for key, value in self.prints.items())

    def __str__(self) -> str:
        paragraphs = list(self.blocks.values())
        if self.head.strip():
            paragraphs.insert(0, self.head.strip("\n"))
        if self.prints:
            paragraphs.append(self.last_line)
        return "\n\n".join(paragraphs) + "\n"


def parts_of(text: str) -> Parts:
    """Split the file's *text*. Raises NotOurs."""
    line = _LINE.search(text)
    pairs = line["pairs"].split() if line else []
    head, blocks = _parts(_LINE.sub("", text))
    return Parts(head, blocks, dict(pair.split("=", 1) for pair in pairs if "=" in pair))


def is_generated(text: str) -> bool:
    """Return whether `outrider configure` wrote *text*."""
    return _LINE.search(text) is not None


def first(found: Mapping[str, str], command: str) -> str:
    """Return the text of a new file with the blocks *found*, and with *command* in its header."""
    parts = Parts(head=f"{command_line(command)}\n{_HEAD}")
    parts.renew(found)
    return str(parts)


def command_line(command: str) -> str:
    """Return the comment that records *command*."""
    return f"# Written by `{command}`."


def command_in(text: str) -> str:
    """Return the command recorded in the file's *text*; empty if there is none."""
    found = _COMMAND.search(text)
    return found[0] if found else ""


def renewed(old: str, found: Mapping[str, str], command: str, overwritten: Collection[str] = ()) -> Renewal:
    """Return *old* with its unedited and its *overwritten* blocks replaced by those in *found*. Raises NotOurs."""
    if not is_generated(old):
        raise NotOurs("was not written by `outrider configure`")
    parts = parts_of(old)
    parts.forget(overwritten)
    kept = parts.renew(found)
    parts.head = _COMMAND.sub(lambda _: command, parts.head)
    return Renewal(str(parts), kept)


def without_fingerprints(text: str) -> str:
    """Return *text* without the fingerprints of the file and of its clusters, for a diff."""
    return "".join(line for line in text.splitlines(keepends=True) if not _LINE.match(line.lstrip()))


def _inserted(blocks: Mapping[str, str], key: str, text: str, order: list[str]) -> dict[str, str]:
    """Return *blocks* with a new block inserted after its last predecessor in *order*."""
    earlier = order[: order.index(key)]
    place = max((number for number, name in enumerate(blocks, 1) if name in earlier), default=0)
    items = list(blocks.items())
    return dict([*items[:place], (key, text), *items[place:]])


def _parts(text: str) -> tuple[str, dict[str, str]]:
    """Return the paragraph at the top, and each key of the file with its value and the comment above it."""
    try:
        node = load_nodes(text)
    except YamlError as error:
        raise NotOurs(f"cannot be read ({error})") from None
    if not isinstance(node, yaml.MappingNode) or node.flow_style or not node.value:
        raise NotOurs("is not a YAML mapping with each key on its own line")
    lines = text.splitlines()
    keys = {str(key.value): key.start_mark.line for key, _ in node.value}
    starts = [_first_line(lines, line) for line in keys.values()]
    # A leading comment that is followed by a blank line is the file's header.
    head = next((number for number, line in enumerate(lines[: min(keys.values())]) if not line.strip()), 0)
    starts[0] = max(starts[0], head)
    ends = [*starts[1:], len(lines)]
    found = zip(keys, starts, ends, strict=True)
    return "\n".join(lines[: starts[0]]), {key: "\n".join(lines[start:end]).strip("\n") for key, start, end in found}


def _first_line(lines: list[str], key: int) -> int:
    """Return where the comment above the line *key* begins, blank lines included."""
    while key > 0 and (not lines[key - 1].strip() or lines[key - 1].startswith("#")):
        key -= 1
    return key


def _fingerprint(text: str) -> str:
    return hashlib.sha256(text.strip("\n").encode()).hexdigest()[:8]
