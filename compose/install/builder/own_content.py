"""Reads and checks the operator's own rules and dashboards.

The rules join ours in one file. So every way of installing, reloading and removing that file also covers them.
"""

import json
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import yaml

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import Severity
from alert_rules.model.groups import Group
from alert_rules.queries.parsing import check_syntax
from alert_rules.rule_set import GROUP
from compose.install.builder.copies import CopiedDashboard
from compose.settings.own_files import OwnFile
from compose.settings.yaml_lists import as_written, items_at, node_at, text_at
from compose.settings.yaml_reader import SettingsError, read_nodes
from dashboards.render import DASHBOARDS, FOLDER, TAG, dashboard_text
from telemetry.scrape.duration import parse_duration

Document = dict[str, Any]
Refusal = Callable[[Document], str]
"""Returns why Prometheus would refuse a group; empty if it would not."""

_GROUP_KEYS = ("name", "rules", "interval", "limit", "query_offset", "labels")
_RULE_KEYS = ("alert", "record", "expr", "for", "keep_firing_for", "labels", "annotations")
_DURATIONS = ("interval", "query_offset", "for", "keep_firing_for")
KEPT_BY_GRAFANA = frozenset({"id", "version", "iteration"})
"""Fields that Grafana adds to a stored dashboard."""
_NO_REASON = "invalid promql query"
"""The message of the PromQL parser when it has no details."""
_UID = re.compile(r"[A-Za-z0-9_-]{1,40}")


def own_groups(files: Iterable[OwnFile], refusal: Refusal, *, needs_severity: bool) -> list[Document]:
    """Return the groups of the rule *files*. Raises SettingsError, because one bad rule would stop all of ours."""
    owners = dict.fromkeys((GROUP, *(group.title for group in Group)), "Outrider")
    groups = []
    for file in files:
        top = read_nodes(file.text(), str(file.path))
        if not isinstance(node_at(top, "groups"), yaml.SequenceNode):
            raise SettingsError(f"{file.path}:1: this is no rule file of Prometheus; it needs a list `groups`")
        for node in items_at(top, "groups"):
            name = text_at(node, "name")
            if not name or name in owners:
                problem = f"{owners[name]} also has a group {name!r}; rename this one" if name else "name this group"
                raise _error(file, node, problem)
            owners[name] = str(file.path)
            group = _group(file, node)
            _check_loadable(file, node, group, refusal)
            if needs_severity:
                _check_severities(file, node, group)
            groups.append(group)
    return groups


def _check_severities(file: OwnFile, node: yaml.Node, group: Document) -> None:
    """Raise SettingsError for an alert that the generated routes would drop unnoticed."""
    for rule_node, rule in zip(items_at(node, "rules"), group["rules"], strict=True):
        labels = group.get("labels", {}) | rule.get("labels", {})
        severity = labels.get("severity", "")
        if "record" in rule or "{{" in severity or severity in Severity:
            continue
        problem = f"has the severity {severity!r}" if severity else "has no label `severity`"
        raise _error(
            file,
            rule_node,
            f"the alert {rule['alert']} {problem}, so the generated routes send it to nobody; set `severity` under"
            " `labels` to critical or warning, or to info for no notification",
        )


def _check_loadable(file: OwnFile, node: yaml.Node, group: Document, refusal: Refusal) -> None:
    """Raise SettingsError if Prometheus would refuse *group*. Each rule is then checked alone, to find its line."""
    reason = refusal(group)
    if not reason:
        return
    for rule_node, rule in zip(items_at(node, "rules"), group["rules"], strict=True):
        if problem := refusal({"name": group["name"], "rules": [rule]}):
            name = rule.get("alert") or rule["record"]
            raise _error(file, rule_node, f"Prometheus would refuse the rule {name}: {problem}; correct it")
    raise _error(file, node, f"Prometheus would refuse the group {group['name']}: {reason}; correct it")


def _group(file: OwnFile, node: yaml.Node) -> Document:
    group = _fields(file, node, _GROUP_KEYS)
    if "limit" in group:
        if not str(group["limit"]).isdecimal():
            raise _error(file, node, f"limit is {group['limit']!r}; write a whole number")
        group["limit"] = int(group["limit"])
    if not isinstance(group.get("rules", []), list):
        raise _error(file, node, "`rules` must be a list; begin each rule with `- alert:` or `- record:`")
    return group | {"rules": [_rule(file, rule) for rule in items_at(node, "rules")]}


def _rule(file: OwnFile, node: yaml.Node) -> Document:
    rule = _fields(file, node, _RULE_KEYS)
    name = text_at(node, "alert") or text_at(node, "record")
    if not name or rule.keys() >= {"alert", "record"}:
        raise _error(file, node, "a rule needs either `alert` or `record`; write one of them")
    if name in BY_NAME or name.startswith("outrider:"):
        raise _error(file, node, f"Outrider uses the name {name!r}; rename this rule")
    expr = text_at(node, "expr")
    try:
        check_syntax(expr)
    except ValueError as error:
        reason = "" if str(error) == _NO_REASON else f" ({error})"
        shown = " ".join(expr.split())
        raise _error(file, node, f"the expr of {name} is not valid PromQL: `{shown}`{reason}; correct it") from None
    return rule


def _fields(file: OwnFile, node: yaml.Node, allowed: Sequence[str]) -> Document:
    """Return the fields that have a value, as they are written: the label `1.10` must not become `1.1`."""
    if not isinstance(node, yaml.MappingNode):
        raise _error(file, node, f"this entry has no fields; write one such as `{allowed[0]}: ...`")
    fields = {key: value for key, value in as_written(node).items() if value not in ("", "null", "~")}
    for key, value in fields.items():
        if key not in allowed:
            raise _error(file, node, f"Prometheus knows no field {key!r} here; use one of {', '.join(allowed)}")
        if key in {"labels", "annotations"} and not _has_only_texts(value):
            raise _error(file, node, f"`{key}` must map names to texts; quote a text that begins with {{{{")
        if key in _DURATIONS and not _is_duration(str(value)):
            raise _error(file, node, f"{key} is {value!r}; write a duration such as 5m")
    return fields


def _has_only_texts(value: object) -> bool:
    return isinstance(value, dict) and all(isinstance(text, str) for text in value.values())


def _is_duration(text: str) -> bool:
    try:
        parse_duration(text)
    except ValueError:
        return False
    return True


def _error(file: OwnFile, node: yaml.Node, problem: str) -> SettingsError:
    return SettingsError(f"{file.path}:{node.start_mark.line + 1}: {problem}")


def own_dashboards(files: Iterable[OwnFile]) -> dict[str, Document]:
    """Return the dashboards by uid. Each gets our tag, which lets a later import replace it. Raises SettingsError."""
    owners = dict.fromkeys((dashboard.uid for dashboard in DASHBOARDS), "Outrider")
    found = {}
    for file in files:
        document = _dashboard(file)
        uid = document["uid"]
        if uid in owners:
            raise SettingsError(
                f"{file.path}: {owners[uid]} also has a dashboard with the uid {uid!r}; change this uid"
            )
        owners[uid] = str(file.path)
        for name in KEPT_BY_GRAFANA:
            document.pop(name, None)
        found[uid] = document | {"tags": list(dict.fromkeys([*(document.get("tags") or ()), TAG]))}
    return found


def _dashboard(file: OwnFile) -> Document:
    try:
        document = json.loads(file.text())
    except json.JSONDecodeError as error:
        raise SettingsError(f"{file.path}:{error.lineno}: this is not JSON: {error.msg}; export it again") from None
    if isinstance(document, dict) and "uid" not in document:
        document = document.get("dashboard", document)  # Grafana's API wraps the dashboard.
    match document:
        case {"__inputs": [_, *_]}:
            raise SettingsError(
                f'{file.path}: only Grafana\'s page "Import" can fill in its `__inputs`; export the dashboard without'
                " the option for sharing it with another instance"
            )
        case {"uid": str(uid), "title": str()} if _UID.fullmatch(uid):
            return dict(document)
    raise SettingsError(
        f"{file.path}: this is no dashboard; it needs a `title`, and a `uid` of up to 40 letters, digits, - and _"
    )


def own_dashboard_files(files: Iterable[OwnFile]) -> dict[str, str]:
    """Return the text of each dashboard by its name in the output folder. Raises SettingsError."""
    documents = own_dashboards(files)
    return {f"{FOLDER}/{uid}.json": CopiedDashboard(dashboard_text(document)) for uid, document in documents.items()}
