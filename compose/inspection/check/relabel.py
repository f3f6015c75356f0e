"""Applies metric_relabel_configs to a metric name, using only the rules that read just `__name__`; pure."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from telemetry.shared.go_patterns import go_pattern

_REFERENCE = re.compile(r"\$(?:\{(\w+)\}|(\w+))")


def name_after(name: str, configs: Iterable[Mapping[str, Any]]) -> str:
    """Return the metric *name* after applying *configs*; empty if they drop it.

    Rules that read other labels are skipped. Raises InvalidPattern.
    """
    for config in configs:
        if list(config.get("source_labels") or ()) != ["__name__"]:
            continue
        found = go_pattern(str(config.get("regex", "(.*)"))).fullmatch(name)
        action = config.get("action", "replace")
        if (action == "drop" and found) or (action == "keep" and not found):
            return ""
        if action == "replace" and found and config.get("target_label") == "__name__":
            name = _expand_groups(str(config.get("replacement", "$1")), found)
    return name


def _expand_groups(replacement: str, found: re.Match[str]) -> str:
    """Expand Go's group references, $1 or ${name}, in *replacement* from the match *found*."""

    def group(reference: re.Match[str]) -> str:
        word = reference[1] or reference[2]
        try:
            return found[int(word) if word.isdecimal() else word] or ""
        except IndexError:
            return ""

    return _REFERENCE.sub(group, replacement)
