"""Finds out what a token may change, by reading its policies. Trying it would write to Nomad.

Source: `acl.NewACL` and `matchingNamespaceCapabilitySet` in Nomad's acl package.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import quote

import msgspec

from telemetry.apis.nomad_api import ApiError, NomadApi
from telemetry.nomad.reader import read

_DENY = "deny"
_CHANGES_JOBS = frozenset({"submit-job", "register-job"})


class _NamespaceRule(msgspec.Struct, frozen=True):
    Name: str
    Capabilities: list[str] | None = None


class _LevelRule(msgspec.Struct, frozen=True):
    Policy: str = ""


class PolicyRules(msgspec.Struct, frozen=True):
    """A policy as Nomad has parsed it. A `policy = "write"` is already expanded into capabilities."""

    Namespaces: list[_NamespaceRule] | None = None
    Node: _LevelRule | None = None
    Operator: _LevelRule | None = None


class _ParsedPolicy(msgspec.Struct, frozen=True):
    RulesJSON: PolicyRules | None = None


class _PolicyLink(msgspec.Struct, frozen=True):
    Name: str


class _RoleLink(msgspec.Struct, frozen=True):
    ID: str


class _AclRole(msgspec.Struct, frozen=True):
    Policies: list[_PolicyLink] | None = None


class _TokenLinks(msgspec.Struct, frozen=True):
    Policies: list[str] | None = None
    Roles: list[_RoleLink] | None = None


class WriteRights(NamedTuple):
    """The *policies* of one client token. A `deny` in any of them wins."""

    policies: tuple[PolicyRules, ...] = ()

    def changes_jobs(self, namespace: str) -> bool:
        """Return whether the token may submit jobs in *namespace*."""
        rules = [rule for policy in self.policies for rule in policy.Namespaces or ()]
        name = _closest(namespace, {rule.Name for rule in rules})
        capabilities = {each for rule in rules if rule.Name == name for each in rule.Capabilities or ()}
        return _DENY not in capabilities and not capabilities.isdisjoint(_CHANGES_JOBS)

    @property
    def changes_clients(self) -> bool:
        """Whether the token has `node:write`."""
        return _writes(policy.Node for policy in self.policies)

    @property
    def changes_servers(self) -> bool:
        """Whether the token has `operator:write`."""
        return _writes(policy.Operator for policy in self.policies)


def write_rights(api: NomadApi) -> WriteRights:
    """Return the rights of the client token of *api*. Raises ApiFailure, also if one policy cannot be read."""
    token = read(api, "/v1/acl/token/self", _TokenLinks)
    names = set(token.Policies or ())
    for link in token.Roles or ():
        role = read(api, f"/v1/acl/role/{quote(link.ID, safe='')}", _AclRole)
        names.update(policy.Name for policy in role.Policies or ())
    return WriteRights(tuple(_rules_of(api, name) for name in sorted(names)))


def _rules_of(api: NomadApi, name: str) -> PolicyRules:
    try:
        return read(api, f"/v1/acl/policy/{quote(name, safe='')}", _ParsedPolicy).RulesJSON or PolicyRules()
    except ApiError as error:
        if error.status != 404:
            raise
        return PolicyRules()  # A token can name a policy that does not exist.


def _closest(namespace: str, names: set[str]) -> str:
    """Return the rule that applies: the exact name, or else the pattern that has the most of its characters."""
    if namespace in names:
        return namespace
    patterns = (name for name in names if re.fullmatch(".*".join(map(re.escape, name.split("*"))), namespace))
    return min(patterns, key=lambda name: (name.count("*") - len(name), name), default="")


def _writes(rules: Iterable[_LevelRule | None]) -> bool:
    levels = {rule.Policy for rule in rules if rule}
    return "write" in levels and _DENY not in levels
