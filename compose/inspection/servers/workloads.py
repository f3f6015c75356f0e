"""Reads the jobs of the clients to stop. `telemetry/jobs/policies/stopping.py` decides the effect on each group."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import quote

from compose.inspection.consul import ConsulHealth, ConsulRead
from compose.inspection.servers.leader import Leader
from telemetry.alerting.causes import JobKey
from telemetry.alerting.records import listed
from telemetry.apis.nomad_api import ApiError, ApiFailure
from telemetry.explaining.evidence import JobEvidence
from telemetry.explaining.timelines import group_of
from telemetry.jobs.policies.stopping import Effect, Stop, effect_of
from telemetry.nomad.bodies import Node
from telemetry.nomad.check_results import CheckResult
from telemetry.nomad.job_bodies import Allocation, Deployment, Job, JobVersions, Registration, TaskGroup
from telemetry.nomad.refusals import is_refusal

_RESTART_FAILS = "Restarting an agent that is also a server can fail its allocations that use Nomad services"


class Outcome(NamedTuple):
    """What the stop does to one group of a job. *details* say why its other allocations do not count."""

    job: JobKey
    effect: Effect
    details: Collection[str] = ()
    notes: Collection[str] = ()


@dataclass(slots=True)
class _Health:
    """What has been read about the running allocations of one group."""

    reachable: set[str] = field(default_factory=set)
    checks: dict[str, tuple[CheckResult, ...]] = field(default_factory=dict)
    unread_checks: set[str] = field(default_factory=set)
    problems: set[str] = field(default_factory=set)


def stop_of(clients: Collection[str], nodes: Sequence[Node], *, keeps_tasks: bool) -> Stop:
    """Return the stop of the *clients*. A client that Nomad has marked as down has nothing left to lose."""
    stopped = [node for node in nodes if node.ID in clients and node.Status != "down"]
    return Stop(
        clients={node.ID for node in stopped},
        draining={node.ID for node in stopped if node.Drain},
        ineligible={node.ID for node in stopped if node.SchedulingEligibility != "eligible"},
        keeps_tasks=keeps_tasks,
    )


class Workloads:
    """Answers one question. Without *consul*, every check in Consul is taken to pass.

    A restart of the *fragile* clients can fail their allocations that have Nomad services.
    """

    def __init__(
        self,
        leader: Leader,
        consul: ConsulRead | None,
        stop: Stop,
        nodes: Sequence[Node],
        now: float,
        *,
        fragile: Collection[str],
    ) -> None:
        self._leader = leader
        self._consul = consul
        self._stop = stop
        self._now = now
        self._fragile = fragile
        self._staying = {node.ID for node in nodes if node.Status == "ready" and not node.Drain} - set(stop.clients)

    def outcomes(self, threads: Executor) -> list[Outcome]:
        """Return the outcome for each group that has or had an allocation on the clients. Raises ApiFailure."""
        by_job: dict[JobKey, list[Allocation]] = defaultdict(list)
        for allocations in threads.map(self._allocations_on, self._stop.clients):
            for allocation in filter(_may_need_its_client, allocations):
                by_job[allocation.Namespace, allocation.JobID].append(allocation)
        return [outcome for outcomes in threads.map(self._of_job, by_job, by_job.values()) for outcome in outcomes]

    def _allocations_on(self, node_id: str) -> list[Allocation]:
        return self._leader.get(f"/v1/node/{quote(node_id, safe='')}/allocations", list[Allocation])

    def _of_job(self, key: JobKey, leaving: Sequence[Allocation]) -> list[Outcome]:
        is_wanted = any(allocation.is_wanted for allocation in leaving)
        try:
            versions = self._leader.of_job(key, "versions", JobVersions).Versions
        except ApiError as error:
            if error.status == HTTPStatus.NOT_FOUND and not is_wanted:
                return []  # The job was purged.
            raise
        if not versions:
            raise ApiFailure(f"Nomad has no version of job {'/'.join(key)}")
        job = versions[0]
        if job.Stop:
            return []
        if job.Type.endswith("batch"):
            if any(self._may_fail_on_restart(spec, leaving) for spec in job.TaskGroups or ()):
                return [Outcome(key, Effect.KILLED, notes=[_RESTART_FAILS])]
            return [Outcome(key, Effect.KILLED)] if is_wanted and not self._stop.keeps_tasks else []

        names = {allocation.TaskGroup for allocation in leaving}
        specs = [spec for spec in job.TaskGroups or () if spec.Name in names and spec.Count]
        evidence = self._evidence(key, versions, needs_catalog=any(spec.registrations for spec in specs))
        return [self._of_group(evidence, spec) for spec in specs]

    def _may_fail_on_restart(self, spec: TaskGroup, allocations: Sequence[Allocation]) -> bool:
        if not self._stop.keeps_tasks or not spec.registrations:
            return False
        own = (allocation for allocation in allocations if allocation.TaskGroup == spec.Name)
        return any(allocation.is_wanted and allocation.NodeID in self._fragile for allocation in own)

    def _evidence(self, key: JobKey, versions: Sequence[Job], *, needs_catalog: bool) -> JobEvidence:
        deployments = self._leader.of_job(key, "deployments", list[Deployment])
        return JobEvidence(
            namespace=key[0],
            name=key[1],
            now=self._now,
            versions=tuple(versions),
            allocations=tuple(self._leader.of_job(key, "allocations", list[Allocation])),
            deployment=max(deployments, key=lambda deployment: deployment.CreateIndex, default=None),
            catalog=tuple(self._leader.of_job(key, "services", list[Registration])) if needs_catalog else None,
        )

    def _of_group(self, evidence: JobEvidence, spec: TaskGroup) -> Outcome:
        """Read more and more allocations until one is enough, because a system job can have thousands."""
        key = evidence.namespace, evidence.name
        own = [allocation for allocation in evidence.allocations if allocation.TaskGroup == spec.Name]
        running = [allocation for allocation in own if allocation.is_wanted and allocation.ClientStatus == "running"]
        may_fail = self._may_fail_on_restart(spec, own)
        stop = self._stop._replace(keeps_tasks=False) if may_fail else self._stop
        consul = self._in_consul(evidence.checked_services(spec.Name, "consul"), running, stop)
        has_checks = bool(evidence.checked_services(spec.Name, "nomad"))
        unread = [allocation for allocation in running if allocation.NodeID not in self._stop.clients]
        unread.sort(key=lambda allocation: allocation.CreateIndex)
        batch = [allocation for allocation in running if allocation.NodeID in self._stop.clients]
        health = _Health()
        while True:
            size = min(len(unread), len(batch) + 1)
            batch += [unread.pop() for _ in range(size)]
            for allocation in batch:
                self._read_health(allocation, health, has_checks=has_checks)
            read = replace(
                evidence,
                checks=health.checks,
                unread_checks=health.unread_checks,
                consul=consul.results,
                is_consul_unread=consul.is_unread,
            )
            group = group_of(read, spec)
            reachable = health.reachable.difference(consul.in_maintenance)
            effect = effect_of(stop, group.timeline, group.status, reachable=reachable, now=self._now)
            is_settled = stop.keeps_tasks or (effect is Effect.NONE and not group.timeline.services.failing)
            if is_settled or not unread:
                break
        notes = [_RESTART_FAILS] if may_fail else []
        if effect is Effect.UNKNOWN and consul.problem:
            health.problems.add(consul.problem)
            notes.append("To assume that Consul's checks pass, add --ignore-consul")
        if effect is Effect.GOES_DOWN:
            failing = (each for each in running if each.ID in group.timeline.unusable and each.NodeID in self._staying)
            if clients := {allocation.NodeName for allocation in failing}:
                health.problems.add(f"it is unhealthy on {listed(clients)}")
        return Outcome(key, effect, health.problems, notes)

    def _in_consul(self, services: Collection[str], running: Sequence[Allocation], stop: Stop) -> ConsulHealth:
        if not services:
            return ConsulHealth({})
        if self._consul is None or stop.keeps_tasks:  # Checks do not matter for tasks that keep running.
            return ConsulHealth({allocation.ID: dict.fromkeys(services, True) for allocation in running})
        health = self._consul.health()
        absent = [allocation.NodeName for allocation in running if allocation.ID not in health.results]
        if absent and not health.problem:
            return health._replace(
                problem=f"Consul lists no check of it on {listed(absent)}; look at Consul's agent there"
            )
        return health

    def _read_health(self, allocation: Allocation, health: _Health, *, has_checks: bool) -> None:
        if allocation.ID in health.checks or allocation.ID in health.unread_checks:
            return
        is_staying = allocation.NodeID in self._staying
        if not has_checks and not is_staying:
            return
        if not self._leader.reaches(allocation.NodeID):
            health.unread_checks.add(allocation.ID)
            health.problems.add(f"client {allocation.NodeName} does not answer")
            return
        if is_staying:
            health.reachable.add(allocation.ID)
        if not has_checks:
            return
        path = f"/v1/client/allocation/{quote(allocation.ID, safe='')}/checks"
        try:
            results = self._leader.get(path, dict[str, CheckResult], namespace=allocation.Namespace)
        except ApiFailure as error:
            if is_refusal(error):
                raise
            health.unread_checks.add(allocation.ID)
            health.problems.add(f"the checks on client {allocation.NodeName} cannot be read: {error}")
        else:
            health.checks[allocation.ID] = tuple(results.values())


def _may_need_its_client(allocation: Allocation) -> bool:
    """Return False for an allocation that has ended by itself, such as one of many finished batch runs."""
    return allocation.is_wanted or allocation.DesiredStatus != "run"
