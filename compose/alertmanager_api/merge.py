"""Adds our parts to an operator's Alertmanager configuration, and changes nothing else.

Parts from an earlier merge are removed first, so merging again gives the same bytes.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

import yaml

from alert_rules.choices.settings import NOBODY, PREFIX
from alert_rules.notifications.fragment import OWN_LABEL, mark_for
from compose.settings.yaml_lists import as_written, items_at, node_at, node_of, text_at, with_head, with_list
from compose.settings.yaml_reader import SettingsError, read_nodes

MERGED = "# Merged by `outrider build --merge-alertmanager`: Outrider added the entries whose names start with `outrider/`.\n"


def merge(
    existing: str, parts: Mapping[str, list[Any]], *, prefix: str, mark: str, file: str, wanted: Iterable[str] = ()
) -> str:
    """Merge *parts* into *existing*, the text of an alertmanager.yml. *file* is the name to use in errors.

    *parts* come from a fragment: `routes` go first in the routing tree, and other entries go last in their lists. Our
    entries are recognised by the name *prefix*, our inhibitions by the matcher *mark*, and our templates by file name.
    Raises SettingsError if *existing* is not an Alertmanager configuration, its routes cannot be located, or a *wanted*
    receiver is missing.
    """
    check_configuration(read_nodes(existing, file), wanted, file)
    ours: dict[str, Callable[[yaml.Node], bool]] = {
        "receivers": lambda node: text_at(node, "name").startswith(prefix),
        "inhibit_rules": lambda node: mark in map(text_at, items_at(node, "source_matchers")),
        "time_intervals": lambda node: text_at(node, "name").startswith(prefix),
        "templates": lambda node: text_at(node) in parts.get("templates", []),
    }
    text = with_list(existing, ("route", "routes"), partial(_routes, parts.get("routes", []), prefix))
    for name, is_ours in ours.items():
        text = with_list(text, (name,), partial(_appended, parts.get(name, []), is_ours))
    return with_head(text, MERGED)


def without(existing: str, prefixes: Iterable[str], file: str) -> str:
    """Return *existing* without the parts that were merged under *prefixes*. Raises SettingsError."""
    for prefix in prefixes:
        existing = merge(existing, {}, prefix=prefix, mark=mark_for(prefix), file=file)
    return existing


def replaced(existing: str, merged: str, *, prefix: str) -> list[str]:
    """Return our receivers in *existing*, recognised by *prefix*, that *merged* removes or changes."""
    before, after = (_receivers_of(text, prefix) for text in (existing, merged))
    return [name for name, receiver in before.items() if after.get(name) != receiver]


def _receivers_of(text: str, prefix: str) -> dict[str, Any]:
    nodes = items_at(read_nodes(text, "the merged alertmanager.yml"), "receivers")
    return {name: as_written(node) for node in nodes if (name := text_at(node, "name")).startswith(prefix)}


def _appended(items: list[Any], is_ours: Callable[[yaml.Node], bool], old: list[yaml.Node]) -> list[yaml.Node]:
    return [*(node for node in old if not is_ours(node)), *map(node_of, items)]


def _routes(ours: list[Any], prefix: str, old: list[yaml.Node]) -> list[yaml.Node]:
    """Return *ours* followed by the other routes.

    Alerts without a cluster must reach the receivers of every merged settings file. Each file's route matches all of
    these alerts, so it sets `continue` if a later route of ours matches them too. The last such route does not, which
    keeps the alerts out of the operator's routes.
    """
    routes = [*map(node_of, ours), *(node for node in old if text_at(node, "receiver") != prefix + NOBODY)]
    taken = [_taken_by_name(route) for route in routes]
    for place, (route, alerts) in enumerate(zip(routes, taken, strict=True)):
        if alerts:
            pairs = [(key, value) for key, value in route.value if key.value != "continue"]
            passes_on = alerts <= set().union(*taken[place + 1 :])
            routes[place] = yaml.MappingNode(
                route.tag, pairs + (node_of({"continue": True}).value if passes_on else [])
            )
    return routes


def _taken_by_name(route: yaml.Node) -> set[tuple[str, bool]]:
    """Return the alert names that our *route* matches in every cluster.

    Each name is paired with a flag that is true if the route also requires `OWN_LABEL`.
    """
    matchers, receiver = list(map(text_at, items_at(route, "matchers"))), text_at(route, "receiver")
    others = [each for each in matchers if not each.startswith((f"{OWN_LABEL}=", "severity="))]
    if len(others) != 1 or not (receiver.startswith(PREFIX) and receiver.endswith(f"/{NOBODY}")):
        return set()
    has_label = any(each.startswith(f"{OWN_LABEL}=") for each in matchers)
    return {(name, has_label) for name in others[0].partition('"')[2].rstrip('"').split("|")}


def check_configuration(top: yaml.Node | None, wanted: Iterable[str], file: str) -> None:
    """Raise SettingsError unless *top* is an alertmanager.yml that can be merged, and has the *wanted* receivers."""
    if not isinstance(top, yaml.MappingNode):
        raise SettingsError(f"{file}:1: this is not an Alertmanager configuration; name another file")
    route = node_at(top, "route")
    if not isinstance(route, yaml.MappingNode):
        raise SettingsError(
            f"{file}:1: there is no route, so this is not an Alertmanager configuration; name another file"
        )
    keys = {key.value for key, _ in route.value}
    if "<<" in keys and "routes" not in keys:
        line = route.start_mark.line + 1
        raise SettingsError(
            f"{file}:{line}: `route` may inherit its routes through the YAML merge key `<<`; write `routes:` directly "
            "under `route`"
        )
    names = [text_at(node, "name") for node in items_at(top, "receivers")]
    for name in wanted:
        if name not in names:
            known = ", ".join(each for each in names if not each.startswith(PREFIX))
            raise SettingsError(
                f"{file}: outrider.yaml names the receiver {name!r}, but this file does not define it; this file defines "
                f"{known}"
            )
