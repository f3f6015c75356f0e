"""Finds the jobs that stopping some clients would harm. All reads go to the leader."""

import re
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import cache
from http import HTTPStatus
from typing import TypeVar
from urllib.parse import quote

import msgspec

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, NomadApi
from telemetry.jobs.barriers import barrier_of
from telemetry.jobs.groups import Group
from telemetry.jobs.members import RECOVERED_SECONDS, Member
from telemetry.jobs.spans import OPEN
from telemetry.judging.causes import JobKey, Signs
from telemetry.judging.records import listed
from telemetry.nomad.bodies import Node
from telemetry.nomad.job_bodies import Allocation, CheckResult, Job, Namespace, TaskGroup
from telemetry.nomad.reader import read
from telemetry.nomad.refusals import is_refusal
from telemetry.nomad.source import ANY_NAMESPACE

LIST_SECONDS = 10.0
THREADS = 16
_LABEL = re.compile(r'(?:"|namespace\s+)([\w*-]+)')
"""Matches every word of a policy that could name a namespace, in HCL and in JSON."""

T = TypeVar("T")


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


class Workloads:
    """Reads through *api*, whose short timeout applies to the requests that a server forwards to a client."""

    def __init__(self, api: ApiSettings, now: float) -> None:
        self.api = api
        self._now = now
        self._in_consul: set[str] = set()
        self._silent: set[str] = set()
        self._answers = cache(self._is_connected)

    def nodes(self) -> list[Node]:
        """Return the clients. Raises ApiFailure."""
        return self._get("/v1/nodes", list[Node])

    def notes(self) -> list[str]:
        """Return what `harm` did not check."""
        return [f"Consul's health checks were not read for {listed(self._in_consul)}"] * bool(self._in_consul)

    def harm(self, stopped: Collection[str], nodes: Sequence[Node]) -> str:
        """Return the harm of stopping the clients with these IDs, or "" for none. Raises ApiFailure and Unseen."""
        staying = {each.ID for each in nodes if each.Status == "ready" and not each.Drain and each.ID not in stopped}
        groups: dict[JobKey, set[str]] = {}
        with ThreadPoolExecutor(THREADS, thread_name_prefix="jobs") as threads:
            paths = (f"/v1/node/{quote(each, safe='')}/allocations" for each in stopped)
            for allocations in threads.map(lambda path: self._get(path, list[Allocation]), paths):
                for each in (each for each in allocations if each.is_wanted):
                    groups.setdefault((each.Namespace, each.JobID), set()).add(each.TaskGroup)
            jobs = list(threads.map(lambda key: self._of_job(key, "", Job), groups))
            runs = [each for each in jobs if each.Type.endswith("batch")]
            services = [each for each in jobs if not each.Type.endswith("batch")]
            survives = threads.map(lambda job: self._survives(job, groups[job.Namespace, job.ID], staying), services)
            lost = [job for job, is_kept in zip(services, survives, strict=True) if not is_kept]
            if not lost and not runs:
                self._check_sight(threads)
        harms = [f"{_names(lost)} would have no serving allocation left"] * bool(lost)
        if lost and (silent := [each.Name for each in nodes if each.ID in self._silent]):
            harms.append(f"these clients do not answer: {listed(silent)}")
        return "; ".join([*harms, *[f"these batch runs would be killed: {_names(runs)}"] * bool(runs)])

    def _survives(self, job: Job, groups: Collection[str], staying: Collection[str]) -> bool:
        others = self._of_job((job.Namespace, job.ID), "/allocations", list[Allocation])
        return all(
            any(
                self._serves(job, spec, each)
                for each in others
                if each.TaskGroup == spec.Name and each.NodeID in staying
            )
            for spec in job.TaskGroups or ()
            if spec.Name in groups and spec.Count
        )

    def _serves(self, job: Job, spec: TaskGroup, allocation: Allocation) -> bool:
        """Return whether users can reach an allocation now. Nomad can list a dead client as ready for five minutes."""
        group = Group(job.Type, spec.Count)
        group.specify(spec, job.JobModifyIndex)
        group.allocation(allocation, self._now)
        member, providers = group.members[allocation.ID], {each.provider for each in spec.checked_services}
        if not member.serves or barrier_of(member, spec, None, Signs(), is_promoted=False)[0] is not None:
            return False
        if not self._is_steady(member, has_unread_checks="consul" in providers) or not self._answers(member.node):
            return False
        if "consul" in providers:
            self._in_consul.add(f"{job.Namespace}/{job.ID}")
        return "nomad" not in providers or self._passes(allocation)

    def _is_steady(self, member: Member, *, has_unread_checks: bool) -> bool:
        if has_unread_checks and member.unhealthy_at != OPEN:
            return False
        is_doubtful = member.failures or (has_unread_checks and not member.was_healthy)
        return not is_doubtful or self._now - member.standing.started_at >= RECOVERED_SECONDS

    def _passes(self, allocation: Allocation) -> bool:
        path = f"/v1/client/allocation/{quote(allocation.ID, safe='')}/checks"
        results = self._get(path, dict[str, CheckResult], namespace=allocation.Namespace)
        return bool(results) and all(each.Status == "success" for each in results.values())

    def _is_connected(self, node_id: str) -> bool:
        try:
            with NomadApi(self.api) as session:
                session.get("/v1/client/stats", {"node_id": node_id})
        except ApiFailure as error:
            if is_refusal(error):
                raise
            self._silent.add(node_id)
            return False
        return True

    def _check_sight(self, threads: ThreadPoolExecutor) -> None:
        """Raise Unseen unless the token reads every namespace. Nomad leaves hidden jobs out, and does not say so."""
        names = {ANY_NAMESPACE, *(each.Name for each in self._get("/v1/namespaces", list[Namespace]))}
        # A namespace that a policy denies is missing from that list.
        names |= {each.replace("*", ANY_NAMESPACE) for rules in self._rules() for each in _LABEL.findall(rules)}
        if denied := {
            name for name, is_read in zip(names, threads.map(self._reads, names), strict=True) if not is_read
        }:
            where = "every namespace" if ANY_NAMESPACE in denied else listed(denied).replace(ANY_NAMESPACE, "*")
            raise Unseen(f"the token does not have read-job in {where}; use one with the policy generated/policy.hcl")

    def _rules(self) -> Iterator[str]:
        try:
            token = self._get("/v1/acl/token/self", _Holder)
        except ApiError as error:
            if "ACL support disabled" not in error.body:
                raise
            return
        roles = (self._get(f"/v1/acl/role/{quote(each.ID, safe='')}", _Holder) for each in token.Roles or ())
        for policy in (each for holder in (token, *roles) for each in holder.Policies or ()):
            path = f"/v1/acl/policy/{quote(policy if isinstance(policy, str) else policy.Name, safe='')}"
            try:
                yield self._get(path, _Policy).Rules
            except ApiError as error:
                if error.status != HTTPStatus.NOT_FOUND:  # A token may name a policy that does not exist.
                    raise

    def _reads(self, namespace: str) -> bool:
        try:
            self._get("/v1/allocations", list[Allocation], namespace=namespace, per_page="1")
        except ApiFailure as error:
            if not is_refusal(error):
                raise
            return False
        return True

    def _of_job(self, key: JobKey, part: str, kind: type[T]) -> T:
        return self._get(f"/v1/job/{quote(key[1], safe='')}{part}", kind, namespace=key[0])

    def _get(self, path: str, kind: type[T], **params: str) -> T:
        with NomadApi(replace(self.api, timeout_seconds=LIST_SECONDS)) as session:
            return read(session, path, kind, params, stale=False)


def _names(jobs: Sequence[Job]) -> str:
    return ", ".join(sorted(f"{each.Namespace}/{each.ID}" for each in jobs))
