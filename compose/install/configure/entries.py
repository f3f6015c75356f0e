"""Reads and changes the entries of `clusters` in the text of outrider.yaml; pure.

Without its indentation, an entry has the form of a whole file: blocks, the command that wrote it, and fingerprints.
So `renewal` keeps the edits in each entry, and a renamed entry keeps its options.
"""

import textwrap
from collections.abc import Collection, Mapping
from dataclasses import dataclass

import yaml

from compose.install.builder.document import Document
from compose.install.configure.renewal import NotOurs, Parts, Renewal, command_in, command_line, is_generated, parts_of
from compose.install.configure.text import Block
from compose.settings.file import Settings
from compose.settings.yaml_lists import as_written, comments_in, node_at, text_at
from compose.settings.yaml_loader import load_nodes

TOPOLOGY = ("region", "regions", "servers", "expected_servers", "clients")
_OF_ONE_CLUSTER = (*TOPOLOGY, "consul_checks", "scrape")
_SHARED_IN_SCRAPE = frozenset({"timeout", "size"})
_HEAD = (
    "# Each cluster has its own token and TLS files. To add or update one, run `outrider configure --cluster NAME`.\n"
    "clusters:"
)
_DASH = "  - "


@dataclass(frozen=True, slots=True, kw_only=True)
class _Entry:
    """The lines of one cluster, from *start* up to *end*."""

    start: int
    end: int
    dash: str
    """The beginning of its first line, up to the first key."""
    text: str
    """The lines without the dash and the indentation."""


def has_entries(text: str) -> bool:
    """Return whether the valid settings in *text* have `clusters`."""
    return isinstance(node_at(load_nodes(text), "clusters"), yaml.SequenceNode)


def command_of(text: str, cluster: str) -> str:
    """Return the command that wrote the entry of *cluster*; empty if there is none."""
    entry = _entries(text).get(cluster)
    return command_in(entry.text) if entry else ""


def with_new_entry(text: str, found: Mapping[str, str], command: str) -> str:
    """Return *text* with the blocks *found* as its last cluster. The first cluster names the installation."""
    entries = list(_entries(text).values())
    if not entries:
        raise NotOurs("does not begin each entry of `clusters` with `- name:`")
    last = entries[-1]
    parts = Parts()
    parts.renew(found)
    lines = text.splitlines()
    lines[last.end : last.end] = ["", _indented(parts, command, last.dash)]
    return "\n".join(lines) + "\n"


def with_renewed_entry(
    text: str, cluster: str, found: Mapping[str, str], command: str, overwritten: Collection[str]
) -> Renewal:
    """Return *text* with the unedited and the *overwritten* blocks of *cluster* replaced. Raises NotOurs."""
    entry = _entries(text).get(cluster)
    if entry is None or not is_generated(entry.text):
        return Renewal(text, {cluster: "\n".join(found.values())})
    parts = parts_of(entry.text.replace(command_line(command_in(entry.text)) + "\n", ""))
    parts.forget(overwritten)
    kept = parts.renew(found)
    lines = text.splitlines()
    lines[entry.start : entry.end] = [_indented(parts, command, entry.dash)]
    return Renewal("\n".join(lines) + "\n", kept)


def as_entries(settings: Settings, command: str) -> str:
    """Return a file of one cluster with that cluster, its token and its TLS files moved into `clusters`.

    *command* has the options of that cluster. Raises NotOurs and YamlError.
    """
    top = parts_of(settings.source)
    entry = Parts()
    entry.put("name", str(Block("name", settings.cluster, "")))
    if settings.serve and settings.serve.token_file:
        entry.put("token_file", str(Block("token_file", settings.serve.token_file, "")))
        top.rewrite("serve", _without(top.blocks["serve"], "serve", {"token_file"}))
    for key in _OF_ONE_CLUSTER:
        if key in top.blocks:
            entry.blocks[key] = top.blocks[key]
        if key in top.prints:
            entry.prints[key] = top.prints[key]
    top.forget(_OF_ONE_CLUSTER)
    _split_scrape(top, entry)
    comments = [] if top.is_unedited("cluster") else comments_in(top.blocks["cluster"])
    above = [f"  {comment}" for comment in comments]
    top.blocks["cluster"] = "\n".join([_HEAD, *above, _indented(entry, command, _DASH)])
    top.prints.pop("cluster", None)
    return str(top)


def _split_scrape(top: Parts, entry: Parts) -> None:
    """Move the settings of `scrape` that apply to all clusters back to the *top* level."""
    block = entry.blocks.get("scrape", "")
    names = set(as_written(node_at(load_nodes(block), "scrape")))
    if names & _SHARED_IN_SCRAPE:
        top.blocks["scrape"] = _without(block, "scrape", names - _SHARED_IN_SCRAPE)
        entry.blocks["scrape"] = _without(block, "scrape", _SHARED_IN_SCRAPE)


def _without(block: str, key: str, names: Collection[str]) -> str:
    """Return the *block* of the section *key* without the settings *names*. Its comments move above the key."""
    document = Document(block)
    for name in names:
        document.drop(key, name)
    return "\n".join([*comments_in(block), document.bare().rstrip()])


def _indented(parts: Parts, command: str, dash: str) -> str:
    lines = list(parts.blocks.values())
    if command:
        lines.append(command_line(command))
    lines.append(parts.last_line)
    return dash + textwrap.indent("\n".join(lines), " " * len(dash)).lstrip()


def _entries(text: str) -> dict[str, _Entry]:
    """Return the entries by name; none unless each begins on the line of its dash."""
    clusters = node_at(load_nodes(text), "clusters")
    if not isinstance(clusters, yaml.SequenceNode):
        return {}
    lines = text.splitlines()
    entries = {}
    for node in clusters.value:
        start = node.start_mark.line
        dash = lines[start][: node.start_mark.column]
        if dash.strip() != "-":
            return {}
        end = _end(lines, start, len(dash))
        own = [lines[start].removeprefix(dash)]
        own += [line.removeprefix(" " * len(dash)) for line in lines[start + 1 : end]]
        entries[text_at(node, "name")] = _Entry(start=start, end=end, dash=dash, text="\n".join(own) + "\n")
    return entries


def _end(lines: list[str], start: int, column: int) -> int:
    """Return the number of the line after the entry that begins in line *start*, with its keys in *column*."""
    end = start + 1
    for number in range(start + 1, len(lines)):
        content = lines[number].strip()
        if content and lines[number].startswith(" " * column):
            end = number + 1
        elif content and not content.startswith("#"):
            break
    return end
