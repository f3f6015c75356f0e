"""Applies Prometheus's relabelling rules to a set of labels. Pure."""

import hashlib
import re
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from telemetry.shared.go_patterns import go_pattern

_NAME = "__name__"
_REFERENCE = re.compile(r"\$(?:\{(\w+)\}|(\w+)|(\$))")


class RelabelRule(msgspec.Struct, frozen=True, kw_only=True):
    """One entry of a list such as `alert_relabel_configs`, with Prometheus's defaults."""

    action: str = "replace"
    source_labels: tuple[str, ...] = ()
    separator: str = ";"
    regex: str | None = "(.*)"
    target_label: str = ""
    replacement: str = "$1"
    modulus: int = 1


def rules_in(entries: Any) -> tuple[RelabelRule, ...]:
    """Read a list of relabelling rules, which may be null. Raises msgspec.ValidationError."""
    return msgspec.convert(entries or (), tuple[RelabelRule, ...])


def name_after(name: str, rules: Iterable[RelabelRule]) -> str:
    """Return a metric's *name* after *rules*; empty if they drop it. Rules that read other labels are skipped."""
    by_name = (rule for rule in rules if rule.source_labels == (_NAME,) and not rule.action.endswith("equal"))
    return (relabelled({_NAME: name}, by_name) or {}).get(_NAME, "")


def relabelled(labels: Mapping[str, str], rules: Iterable[RelabelRule]) -> dict[str, str] | None:
    """Return *labels* after *rules*, or None if a rule drops them. Raises InvalidPattern."""
    result = dict(labels)
    for rule in rules:
        if not _keeps(result, rule):
            return None
        result = {name: value for name, value in _changed(result, rule).items() if value}
    return result


def _source(labels: Mapping[str, str], rule: RelabelRule) -> str:
    return rule.separator.join(labels.get(name, "") for name in rule.source_labels)


def _match(rule: RelabelRule, text: str) -> re.Match[str] | None:
    found: re.Match[str] | None = go_pattern(f"(?s:{rule.regex or ''})").fullmatch(text)
    return found


def _keeps(labels: Mapping[str, str], rule: RelabelRule) -> bool:
    source = _source(labels, rule)
    match rule.action:
        case "keep":
            return _match(rule, source) is not None
        case "drop":
            return _match(rule, source) is None
        case "keepequal":
            return source == labels.get(rule.target_label, "")
        case "dropequal":
            return source != labels.get(rule.target_label, "")
        case _:
            return True


def _changed(labels: dict[str, str], rule: RelabelRule) -> dict[str, str]:
    source = _source(labels, rule)
    match rule.action:
        case "replace" if found := _match(rule, source):
            return labels | {_expanded(rule.target_label, found): _expanded(rule.replacement, found)}
        case "lowercase":
            return labels | {rule.target_label: source.lower()}
        case "uppercase":
            return labels | {rule.target_label: source.upper()}
        case "hashmod":
            digest = hashlib.md5(source.encode(), usedforsecurity=False).digest()
            return labels | {rule.target_label: str(int.from_bytes(digest[8:]) % rule.modulus)}
        case "labelmap":
            matches = ((_match(rule, name), value) for name, value in labels.items())
            return labels | {_expanded(rule.replacement, found): value for found, value in matches if found}
        case "labeldrop":
            return {name: value for name, value in labels.items() if not _match(rule, name)}
        case "labelkeep":
            return {name: value for name, value in labels.items() if _match(rule, name)}
        case _:
            return labels


def _expanded(template: str, found: re.Match[str]) -> str:
    """Fill in Go's references to groups, `$1` or `${name}`. An unknown group is empty, and `$$` is a dollar sign."""
    numbered = {str(number): text for number, text in enumerate((found[0], *found.groups()))}
    groups = numbered | found.groupdict()
    return _REFERENCE.sub(lambda each: each[3] or groups.get(each[1] or each[2]) or "", template)
