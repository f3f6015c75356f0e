"""Checks that a token may read every job. Nomad leaves hidden jobs out of its lists, and does not say so."""

import re
from collections.abc import Iterator
from concurrent.futures import Executor
from functools import partial
from http import HTTPStatus
from urllib.parse import quote

import msgspec

from compose.inspection.servers.leader import Leader
from telemetry.alerting.records import listed
from telemetry.apis.nomad_api import ApiError, ApiFailure
from telemetry.nomad.job_bodies import Allocation, Namespace
from telemetry.nomad.refusals import is_refusal
from telemetry.nomad.source import ANY_NAMESPACE

_LABEL = re.compile(r'(?:"|namespace\s+)([\w*-]+)')
"""Matches every word of a policy that could name a namespace, in HCL and in JSON."""


class Unseen(Exception):
    """The token may not read every job."""


class _Link(msgspec.Struct, frozen=True):
    ID: str = ""
    Name: str = ""


class _Holder(msgspec.Struct, frozen=True):
    """A token or a role."""

    Type: str = ""
    Policies: list[str | _Link] | None = None
    Roles: list[_Link] | None = None


class _Policy(msgspec.Struct, frozen=True):
    Rules: str = ""


class _Acl(msgspec.Struct, frozen=True):
    Enabled: bool = True


class _Config(msgspec.Struct, frozen=True):
    ACL: _Acl = _Acl()


class _Agent(msgspec.Struct, frozen=True):
    config: _Config = _Config()


def require_every_namespace(leader: Leader, threads: Executor) -> None:
    """Raise Unseen unless the token reads the jobs of every namespace."""
    names = {ANY_NAMESPACE, *(namespace.Name for namespace in leader.get("/v1/namespaces", list[Namespace]))}
    # A namespace that a policy denies is missing from that list.
    for rules in _rules(leader):
        names.update(label.replace("*", ANY_NAMESPACE) for label in _LABEL.findall(rules))
    results = threads.map(partial(_reads, leader), names)
    denied = {name for name, is_read in zip(names, results, strict=True) if not is_read}
    if denied:
        where = "every namespace" if ANY_NAMESPACE in denied else listed(denied).replace(ANY_NAMESPACE, "*")
        raise Unseen(f"the token does not have read-job in {where}; use one with the policy generated/policy.hcl")


def _rules(leader: Leader) -> Iterator[str]:
    try:
        token = leader.get("/v1/acl/token/self", _Holder)
    except ApiError as error:
        if not _are_acls_disabled(leader, error):
            raise
        return
    roles = (leader.get(f"/v1/acl/role/{quote(each.ID, safe='')}", _Holder) for each in token.Roles or ())
    for policy in (each for holder in (token, *roles) for each in holder.Policies or ()):
        path = f"/v1/acl/policy/{quote(policy if isinstance(policy, str) else policy.Name, safe='')}"
        try:
            yield leader.get(path, _Policy).Rules
        except ApiError as error:
            if error.status != HTTPStatus.NOT_FOUND:  # A token may name a policy that does not exist.
                raise


def _are_acls_disabled(leader: Leader, error: ApiError) -> bool:
    """Return whether reading the token failed with *error* because the cluster has no ACLs."""
    if error.status == HTTPStatus.NOT_FOUND:
        # The first release of Outrider's agent has no ACL routes. A proxy can hide them too, so ask the agent.
        return not leader.get("/v1/agent/self", _Agent).config.ACL.Enabled
    return "ACL support disabled" in error.body


def _reads(leader: Leader, namespace: str) -> bool:
    try:
        leader.get("/v1/allocations", list[Allocation], namespace=namespace, per_page="1")
    except ApiFailure as error:
        if not is_refusal(error):
            raise
        return False
    return True
