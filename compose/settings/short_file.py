"""The short settings file of `serve --notify`. It lists no servers, because `serve` finds them through NOMAD_ADDR."""

from pathlib import Path
from typing import cast

import yaml

from compose.settings.scrape import read_lookups
from compose.settings.topology import read_text
from compose.settings.yaml_reader import Section, SettingsError, read_nodes

TOPOLOGY = ("servers", "regions", "clusters")
OF_THE_FULL_INSTALLATION = (
    "receivers",
    "alertmanager",
    "prometheus",
    "mute_times",
    "deploy",
    "rule_files",
    "dashboard_files",
)


def read_mapping(file: Path | None) -> yaml.MappingNode:
    """Return the content of *file*, or no settings without one. Raises SettingsError."""
    text = read_text(file) if file else ""
    if file and not text.strip():
        # An editor on a full disk leaves such a file, and every setting would return to its default.
        raise SettingsError(f"{file}: the file is empty; restore it, or write `{{}}` to use the defaults")
    return parse_mapping(text, str(file))


def parse_mapping(text: str, file: str) -> yaml.MappingNode:
    """Return the settings in *text*, which may be empty. *file* names it in errors. Raises SettingsError."""
    node = read_nodes(text, file) if text else None
    if node is None or not node.value:
        return _mapping({})
    if not isinstance(node, yaml.MappingNode):
        raise SettingsError(f"{file}:1: the file has no settings; write lines such as `cluster: NAME`")
    return node


def is_short(top: Section) -> bool:
    """Return whether the file has no way to the servers, and nothing of the full installation. Raises SettingsError."""
    if any(map(top.has, (*TOPOLOGY, *OF_THE_FULL_INSTALLATION))):
        return False
    return not (top.has("discovery") and read_lookups(top, None).finds_servers)


def completed(node: yaml.MappingNode, added: dict[str, object], file: str) -> tuple[Section, str]:
    """Return *node* with the settings of *added* that it lacks, and its text. Errors keep the lines of the file."""
    given = Section(file, "", node)
    missing = {name: value for name, value in added.items() if not given.has(name)}
    pairs = [(key, value) for key, value in node.value if str(key.value) not in missing]
    pairs += _mapping(missing).value
    whole = yaml.MappingNode(node.tag, pairs, node.start_mark)
    return Section(file, "", whole), yaml.serialize(whole)


def without(node: yaml.MappingNode, name: str) -> yaml.MappingNode:
    """Return *node* without the setting *name*."""
    return yaml.MappingNode(node.tag, [(key, value) for key, value in node.value if key.value != name], node.start_mark)


def _mapping(values: dict[str, object]) -> yaml.MappingNode:
    return cast("yaml.MappingNode", read_nodes(yaml.safe_dump(values), ""))
