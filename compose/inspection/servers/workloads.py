"""Reads the jobs of the clients to stop. `telemetry/jobs/policies/stopping.py` decides the effect on each group."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import quote

from compose.inspection.consul import ConsulHealth, ConsulRead
from compose.inspection.servers.drains import drained_since, unsettled_jobs
from compose.inspection.servers.failing_checks import FailingChecks
from compose.inspection.servers.leader import Leader
from compose.inspection.servers.restarts import Restart, Restarts, TaskFate
from telemetry.alerting.causes import JobKey
from telemetry.alerting.records import listed
from telemetry.apis.nomad_api import ApiError, ApiFailure
from telemetry.explaining.evidence import JobEvidence
from telemetry.explaining.timelines import group_of
from telemetry.jobs.groups import Group
from telemetry.jobs.owner import Default
from telemetry.jobs.policies.stopping import HARMLESS, Effect, Stop, effect_of
from telemetry.nomad.bodies import Node
from telemetry.nomad.check_results import CheckResult
from telemetry.nomad.job_bodies import Allocation, Deployment, Job, JobVersions, Registration, TaskGroup
from telemetry.nomad.refusals import is_refusal

_REMEDIES = {
    Effect.MAY_STOP: "If you know that the tasks outlive the agent, add --assume-tasks-survive",
    Effect.JUST_FAILING: "With --wait 5m, a check that keeps failing for the job's down_after, 30 s by default, counts as down",
    Effect.MAY_BE_DRAINED: "Nomad has garbage-collected the drained allocations. If that job did not run here, name it in --accept",
}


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


@dataclass(slots=True)
class _Affected:
    """A job's allocations on the clients to stop. With *drained_since*, a drain may have taken more."""

    leaving: list[Allocation] = field(default_factory=list)
    drained_since: float | None = None


def stop_of(clients: Collection[str], nodes: Sequence[Node]) -> Stop:
    """Return the stop of the *clients*. A client that Nomad has marked as down has nothing left to lose."""
    stopped = [node for node in nodes if node.ID in clients and node.Status != "down"]
    return Stop(
        clients={node.ID for node in stopped},
        draining={node.ID for node in stopped if node.Drain},
        ineligible={node.ID for node in stopped if node.SchedulingEligibility != "eligible"},
    )


class Workloads:
    """Answers one question. Without *consul*, every check in Consul is taken to pass.

    Without *restarts*, the clients are switched off.
    """

    def __init__(
        self,
        leader: Leader,
        consul: ConsulRead | None,
        stop: Stop,
        nodes: Sequence[Node],
        now: float,
        *,
        restarts: Restarts | None,
        failing: FailingChecks,
        defaults: tuple[Default, ...],
    ) -> None:
        self._defaults = defaults
        self._leader = leader
        self._consul = consul
        self._stop = stop
        self._now = now
        self._restarts = restarts
        self._failing = failing
        self._stopped = [node for node in nodes if node.ID in stop.clients]
        self._staying = {node.ID for node in nodes if node.Status == "ready" and not node.Drain} - set(stop.clients)

    def outcomes(self, threads: Executor) -> list[Outcome]:
        """Return the outcome for each group that has or may have had an allocation on the clients. Raises ApiFailure."""
        on_clients = list(threads.map(self._allocations_on, self._stopped))
        since = self._first_drain(on_clients)
        jobs: dict[JobKey, _Affected] = defaultdict(_Affected)
        for allocations in on_clients:
            for allocation in filter(_may_need_its_client, allocations):
                jobs[allocation.Namespace, allocation.JobID].leaving.append(allocation)
        if since is not None:
            for key in unsettled_jobs(self._leader, since):
                jobs[key].drained_since = since
        return [outcome for outcomes in threads.map(self._of_job, jobs, jobs.values()) for outcome in outcomes]

    def _allocations_on(self, node: Node) -> list[Allocation]:
        return self._leader.get(f"/v1/node/{quote(node.ID, safe='')}/allocations", list[Allocation])

    def _first_drain(self, on_clients: Sequence[Sequence[Allocation]]) -> float | None:
        if self._restarts is not None:
            return None  # The client is back at once, and can then be made eligible again.
        pairs = zip(self._stopped, on_clients, strict=True)
        starts = (drained_since(self._leader, node, allocations) for node, allocations in pairs)
        return min((start for start in starts if start is not None), default=None)

    def _of_job(self, key: JobKey, affected: _Affected) -> list[Outcome]:
        leaving = affected.leaving
        try:
            versions = self._leader.of_job(key, "versions", JobVersions).Versions
        except ApiError as error:
            if error.status == HTTPStatus.NOT_FOUND and not any(allocation.is_wanted for allocation in leaving):
                return []  # The job was purged.
            raise
        if not versions:
            raise ApiFailure(f"Nomad has no version of job {'/'.join(key)}")
        job = versions[0]
        if job.Stop:
            return []
        if job.Type.endswith("batch"):
            names = {allocation.TaskGroup for allocation in leaving if allocation.is_wanted}
            return [self._of_run(key, job, name, leaving) for name in names]

        names = {allocation.TaskGroup for allocation in leaving}
        specs = [spec for spec in job.TaskGroups or () if spec.Count]
        if affected.drained_since is None:
            specs = [spec for spec in specs if spec.Name in names]
        evidence = self._evidence(key, versions, needs_catalog=any(spec.registrations for spec in specs))
        stop = self._stop._replace(drained_since=affected.drained_since)
        return [self._of_service(evidence, spec, stop) for spec in specs]

    def _of_run(self, key: JobKey, job: Job, group: str, leaving: Sequence[Allocation]) -> Outcome:
        killed = Outcome(key, Effect.KILLED)
        spec = next((spec for spec in job.TaskGroups or () if spec.Name == group), None)
        if self._restarts is None or spec is None:
            return killed
        if risks := self._restarts.of_group(spec, leaving):
            return _after_restarts(killed, risks)
        return Outcome(key, Effect.NONE)

    def _of_service(self, evidence: JobEvidence, spec: TaskGroup, stop: Stop) -> Outcome:
        if self._restarts is None:
            return self._of_group(evidence, spec, stop)
        if risks := self._restarts.of_group(spec, evidence.allocations):
            return _after_restarts(self._of_group(evidence, spec, stop), risks)
        return self._of_group(evidence, spec, stop._replace(keeps_tasks=True))

    def _evidence(self, key: JobKey, versions: Sequence[Job], *, needs_catalog: bool) -> JobEvidence:
        deployments = self._leader.of_job(key, "deployments", list[Deployment])
        return JobEvidence(
            namespace=key[0],
            name=key[1],
            now=self._now,
            versions=tuple(versions),
            defaults=self._defaults,
            allocations=tuple(self._leader.of_job(key, "allocations", list[Allocation])),
            deployment=max(deployments, key=lambda deployment: deployment.CreateIndex, default=None),
            catalog=tuple(self._leader.of_job(key, "services", list[Registration])) if needs_catalog else None,
        )

    def _of_group(self, evidence: JobEvidence, spec: TaskGroup, stop: Stop) -> Outcome:
        """Read more and more allocations until one is enough, because a system job can have thousands."""
        key = evidence.namespace, evidence.name
        own = [allocation for allocation in evidence.allocations if allocation.TaskGroup == spec.Name]
        running = [allocation for allocation in own if allocation.is_wanted and allocation.ClientStatus == "running"]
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
            effect = self._effect_on(group, stop, reachable)
            is_settled = stop.keeps_tasks or (effect is Effect.NONE and not group.timeline.services.failing)
            if is_settled or not unread:
                break
        notes = [_REMEDIES[effect]] if effect in _REMEDIES else []
        if effect is Effect.UNKNOWN and consul.problem:
            health.problems.add(consul.problem)
            notes.append("To assume that Consul's checks pass, add --ignore-consul")
        if effect in {Effect.GOES_DOWN, Effect.TOO_FEW}:
            failing = (each for each in running if each.ID in group.timeline.unusable and each.NodeID in self._staying)
            if clients := {allocation.NodeName for allocation in failing}:
                health.problems.add(f"it is unhealthy on {listed(clients)}")
        return Outcome(key, effect, health.problems, notes)

    def _effect_on(self, group: Group, stop: Stop, reachable: Collection[str]) -> Effect:
        failed_for = self._failing.record(group.timeline.services.results, self._now)
        broken = {instance for instance, seconds in failed_for.items() if seconds >= group.down_after_seconds}
        return effect_of(stop, group.timeline, group.status, reachable=reachable, broken=broken, now=self._now)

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


def _after_restarts(if_stopped: Outcome, risks: Sequence[Restart]) -> Outcome:
    """Return the outcome of restarts that may stop the tasks. *if_stopped* is the outcome if they do."""
    if if_stopped.effect in HARMLESS:
        return if_stopped
    certain = [risk.reason for risk in risks if risk.fate is TaskFate.STOPPED]
    if certain or if_stopped.effect is Effect.MOVING:
        return if_stopped._replace(notes=[*if_stopped.notes, *certain])
    return Outcome(if_stopped.job, Effect.MAY_STOP, [risk.reason for risk in risks], [_REMEDIES[Effect.MAY_STOP]])


def _may_need_its_client(allocation: Allocation) -> bool:
    """Return False for an allocation that has ended by itself, such as one of many finished batch runs."""
    return allocation.is_wanted or allocation.DesiredStatus != "run"
