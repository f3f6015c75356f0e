"""Reads the rules of a policy, in HCL or JSON. Source: Nomad's policy specification; `RulesJSON` of Nomad 1.11.3."""

import functools
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from agent.config.reader import nearest, plain
from agent.hcl import ast
from agent.hcl.ast import HclError
from agent.hcl.parser import Dialect, body_of_object, parse, parse_json_object
from agent.model.records import scoped

RULES_BYTES_MAX = 64 * 1024
DENY = "deny"
VARIABLES = "path"


@dataclass(frozen=True, slots=True)
class _Block:
    """A kind of block. Capabilities are separated by spaces."""

    levels: Mapping[str, str]
    """The capabilities for each value of `policy`."""
    capabilities: str = ""
    implied: Mapping[str, str] = field(default_factory=dict)
    label: str = ""
    """A pattern for its name; empty if it has none."""


_NAME = r"[a-zA-Z0-9_*-]{1,128}"
_READ = (
    "list-jobs parse-job read-job csi-list-volume csi-read-volume read-job-scaling list-scaling-policies "
    "read-scaling-policy host-volume-read"
)
_WRITE = (
    f"{_READ} scale-job submit-job dispatch-job read-logs read-fs alloc-exec alloc-lifecycle csi-mount-volume "
    "csi-write-volume submit-recommendation host-volume-create"
)
_SUBMIT = (
    "parse-job register-job revert-job deregister-job purge-job evaluate-job plan-job stable-job scale-job "
    "force-periodic-job tag-job-version fail-deployment pause-deployment promote-deployment unblock-deployment "
    "cancel-deployment set-alloc-health-deployment gc-allocation pause-allocation delete-service-registration"
)
_OPERATOR = "snapshot-save license-read keyring-read keyring-rotate keyring-delete"
_PLAIN = _Block({"read": "read", "write": "read write"})
_BLOCKS = {
    "namespace": _Block(
        levels={
            "read": _READ,
            "write": _WRITE,
            "scale": "list-scaling-policies read-scaling-policy scale-job read-job submit-recommendation",
        },
        capabilities=f"{_WRITE} {_SUBMIT} alloc-node-exec csi-register-plugin sentinel-override host-volume-register "
        "host-volume-write host-volume-delete",
        implied={
            "submit-job": _SUBMIT,
            "purge-job": "deregister-job",
            "dispatch-job": "force-periodic-job",
            "read-job": "read-job-scaling",
            "read-fs": "read-logs",
            "host-volume-create": "host-volume-read",
            "host-volume-register": "host-volume-read host-volume-create",
            "host-volume-write": "host-volume-read host-volume-create host-volume-register host-volume-delete",
            **dict.fromkeys(("list-jobs", "csi-read-volume", "csi-mount-volume"), "csi-list-volume"),
        },
        label=_NAME,
    ),
    "node_pool": _Block({"read": "read", "write": "read write delete"}, "read write delete", label=_NAME),
    "host_volume": _Block(
        {"read": "mount-readonly", "write": "mount-readwrite"},
        "mount-readonly mount-readwrite",
        {"mount-readwrite": "mount-readonly"},
        _NAME,
    ),
    "operator": _Block({"read": "read license-read keyring-read", "write": f"read write {_OPERATOR}"}, _OPERATOR),
    "plugin": _Block({"list": "list", "read": "list read", "write": "list read"}),
    **dict.fromkeys(("agent", "node", "quota", "sentinel"), _PLAIN),
}
_PATH = _Block({}, "list read write destroy", {"read": "list"}, r"[^/\0][^\0]{0,255}")


class Grant(NamedTuple):
    """The capabilities that one block grants on objects whose name matches `pattern`."""

    block: str
    pattern: str
    capabilities: frozenset[str]


@functools.lru_cache(maxsize=4096)
def read_policy(rules: str) -> tuple[Grant, ...]:
    """Return what *rules* grant; raises HclError with line, value and remedy. A misspelt `deny` must not pass."""
    if len(rules) > RULES_BYTES_MAX:
        raise HclError(ast.Position("rules"), f"a policy has at most {RULES_BYTES_MAX} characters; split it")
    text = rules.removeprefix("\ufeff")
    body = parse_json_object(text, "rules") if text.lstrip().startswith("{") else parse(text, "rules", Dialect.AGENT)
    found: list[Grant] = []
    for item in body.items:
        kind = _one_of(_name(item), tuple(_BLOCKS), item.position)
        for label, inner in _bodies(item, _BLOCKS[kind].label):
            found += _grants(kind, _BLOCKS[kind], label, inner)
    return tuple(found)


def _grants(kind: str, block: _Block, label: str, body: ast.Body) -> Iterator[Grant]:
    keys = {"policy": block.levels, "capabilities": block.capabilities, "variables": kind == "namespace"}
    given: list[str] = []
    for item in body.items:
        match _one_of(_name(item), tuple(key for key in keys if keys[key]), item.position):
            case "variables":
                yield from _variables(label, item)
            case "policy":
                for level in _words(item, (*block.levels, DENY)):
                    given += block.levels.get(level, DENY).split()
            case _:
                given += _words(item, (*block.capabilities.split(), DENY))
    yield Grant(kind, label, frozenset(given).union(*(block.implied.get(each, "").split() for each in given)))


def _variables(namespace: str, item: ast.Attribute | ast.Block) -> Iterator[Grant]:
    for _, body in _bodies(item, ""):
        for path in body.items:
            _one_of(_name(path), (VARIABLES,), path.position)
            for label, inner in _bodies(path, _PATH.label):
                yield from _grants(VARIABLES, _PATH, scoped(namespace, label), inner)


def _bodies(item: ast.Attribute | ast.Block, pattern: str) -> list[tuple[str, ast.Body]]:
    """Return the bodies in *item*, each with a name that matches *pattern*. JSON has the name as a key."""
    if isinstance(item, ast.Block):
        found = [('" "'.join(item.labels), item.body)]
    elif pattern:
        named = (each for body in _objects(item) for each in body.attributes)
        found = [(each.name, body) for each in named for body in _objects(each)]
    else:
        found = [("", body) for body in _objects(item)]
    for label, _ in found:
        if not re.fullmatch(pattern, label):
            remedy = 'write a name such as "default" or "web-*"' if pattern else "leave out the name"
            raise HclError(item.position, f'{_name(item)} cannot have the name "{label[:130]}": {remedy}')
    return found


def _objects(item: ast.Attribute) -> Iterator[ast.Body]:
    for value in item.value.items if isinstance(item.value, ast.ListExpression) else (item.value,):
        if not isinstance(value, ast.ObjectExpression):
            raise HclError(value.position, f"{item.name[:130]} is a block: write it with {{ }}")
        yield body_of_object(value)


def _name(item: ast.Attribute | ast.Block) -> str:
    return (item.type if isinstance(item, ast.Block) else item.name).lower()


def _words(item: ast.Attribute | ast.Block, allowed: tuple[str, ...]) -> list[str]:
    if isinstance(item, ast.Block):
        raise HclError(item.position, f"{item.type} is a value: write {item.type} = ...")
    value = plain(item.value)
    values = value if isinstance(value, list) else [value]
    return [_one_of(str(each), allowed, item.position) for each in values if each not in (None, "")]


def _one_of(word: str, allowed: tuple[str, ...], position: ast.Position) -> str:
    if word in allowed:
        return word
    near = nearest(word[:60], allowed)
    remedy = f'did you mean "{near}"?' if near else f"use {', '.join(sorted(set(allowed)))}"
    raise HclError(position, f'"{word[:60]}" is not allowed here: {remedy}')
