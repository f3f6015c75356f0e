"""Updates an outrider.yaml that people may have edited; pure.

The file's last line has a fingerprint of each generated block. Unchanged blocks are regenerated. Edited and added
blocks are kept, and deleted blocks stay deleted.
"""

import hashlib
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

import yaml

from compose.settings.yaml_loader import YamlError, load_nodes

_HEAD = (
    "# Written by `{command}`.\n"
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


def first(found: Mapping[str, str], command: str) -> str:
    """Return the text of a new file with the blocks *found*, and with *command* in its header."""
    head = _HEAD.format(command=command)
    return _written(head, found.values(), {key: _fingerprint(text) for key, text in found.items()})


def command_in(text: str) -> str:
    """Return the command recorded in the file's *text*; empty if there is none."""
    found = _COMMAND.search(text)
    return found[0] if found else ""


def renewed(old: str, found: Mapping[str, str], command: str) -> Renewal:
    """Return *old* with its unedited blocks replaced by those in *found*. Raises NotOurs."""
    line = _LINE.search(old)
    if line is None:
        raise NotOurs("was not written by `outrider configure`")
    before = dict(pair.split("=", 1) for pair in line["pairs"].split() if "=" in pair)
    head, current = _parts(_LINE.sub("", old))
    kept: dict[str, str] = {}
    after: dict[str, str] = {}
    for key, text in current.items():
        is_ours = before.get(key) == _fingerprint(text)
        if not is_ours:
            after[key] = text
        elif key in found:
            after[key] = found[key]
    for key, text in found.items():
        is_news = before.get(key) != _fingerprint(text)
        if key not in current and key not in before:
            after = _inserted(after, key, text, list(found))
        elif after.get(key) != text and is_news:
            kept[key] = text
    prints = {key: _fingerprint(text) for key, text in found.items()}
    return Renewal(_written(_COMMAND.sub(lambda _: command, head), after.values(), prints), kept)


def without_fingerprints(text: str) -> str:
    """Return *text* without the fingerprint line, for a diff."""
    return _LINE.sub("", text)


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


def _written(head: str, blocks: Iterable[str], prints: Mapping[str, str]) -> str:
    pairs = " ".join(f"{key}={value}" for key, value in prints.items())
    return "\n\n".join([*([head.strip("\n")] if head.strip() else []), *blocks, f"{_LAST}{pairs}"]) + "\n"


def _fingerprint(text: str) -> str:
    return hashlib.sha256(text.strip("\n").encode()).hexdigest()[:8]
