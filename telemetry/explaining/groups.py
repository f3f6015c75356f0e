"""Finds the failure that best explains one task group. The exporter's `Group` decides whether the group serves. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from itertools import pairwise

from telemetry.explaining.changes import changes_of
from telemetry.explaining.evidence import Evidence
from telemetry.jobs.attempts import was_killed
from telemetry.jobs.deployments import ENDED, versions_as_intended
from telemetry.jobs.group_series import templates_of, wait_of
from telemetry.jobs.groups import Group
from telemetry.jobs.members import RECOVERED_SECONDS
from telemetry.jobs.outages import GroupState
from telemetry.jobs.owner import owner_of
from telemetry.nomad.diagnosis import BY_TEMPLATE, Fault, Kind, diagnose, faults_of, unplaced, waiting
from telemetry.nomad.job_bodies import (
    NANOSECONDS,
    Allocation,
    CheckResult,
    Job,
    PlacementFailure,
    TaskGroup,
    seconds_of,
)

WAIT_SECONDS = 15.0
"""Report a task that has waited this long to start."""
SOON_SECONDS = 900.0
"""Without deployments, a version is blamed only for failures this soon after its submission."""
STREAK_GAP_SECONDS = 3_900.0
"""Failures further apart are two incidents: Nomad's longest default delay before it reschedules is an hour."""

_EVICTIONS = frozenset({Kind.LOST_CLIENT, Kind.DRAIN, Kind.PREEMPTED})


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupReport:
    """A group's state. *fault* is the best explanation if *is_current*, and otherwise the last failure."""

    group: str
    wanted: int
    working: int
    state: GroupState = GroupState.STARTING
    fault: Fault | None = None
    is_current: bool = False
    since: float = 0.0
    """When the failures began; 0 if that is unknown."""
    is_since_exact: bool = False
    blamed: Job | None = None
    """The version with which the failures began, if that version has never worked."""
    working_since: float = 0.0
    wait: str = ""
    """What an allocation that does not start waits for."""
    notes: tuple[str, ...] = ()

    @property
    def rank(self) -> tuple[bool, bool, bool, float]:
        """The sort key: higher for a more urgent group."""
        is_urgent = self.is_current or self.state.is_paged
        return is_urgent, self.working < self.wanted, self.working == 0, self.fault.at if self.fault else 0.0


def reports_of(evidence: Evidence, job: Job) -> list[GroupReport]:
    """Return the reports on the groups that should run, the most urgent first."""
    groups = (_judged(evidence, job, spec) for spec in job.TaskGroups or () if spec.Count)
    found = (GroupCase(evidence, job, group).verdict() for group in groups)
    return sorted(found, key=lambda verdict: verdict.rank, reverse=True)


def _judged(evidence: Evidence, job: Job, spec: TaskGroup) -> Group:
    """Return the group as `outrider serve` judges it from the same evidence."""
    owner = owner_of(job.Namespace, job.ID, job.Meta or {})
    group = Group(job.Type, spec.Count, down_after_seconds=owner.down_after_seconds, floor=job.CreateIndex)
    group.specify(spec, job.JobModifyIndex)
    group.versions(versions_as_intended(evidence.versions))
    for each in evidence.allocations:
        if each.TaskGroup == spec.Name:
            group.allocation(each, evidence.now)
            if each.ID in evidence.collected:
                group.members[each.ID].collect(each.ModifyTime / NANOSECONDS)
    if evidence.catalog is not None and (evidence.deployment is None or evidence.deployment.Status in ENDED):
        group.registered(evidence.catalog, evidence.now)
    if job.Type in {"service", "system"}:
        group.look(evidence.now)
    return group


class GroupCase:
    """The evidence about one group of the current version of a job."""

    def __init__(self, evidence: Evidence, job: Job, judged: Group) -> None:
        self._evidence = evidence
        self._job = job
        self._judged = judged
        self._group = group = judged.spec
        self._all = sorted(
            (each for each in evidence.allocations if each.TaskGroup == group.Name), key=lambda each: each.CreateIndex
        )
        self._live = [each for each in self._all if each.is_wanted and each.ID not in evidence.collected]
        self._on_every_client = job.Type in {"system", "sysbatch"}
        self._steady = {
            each.ID for each in self._all if self._works(each) and evidence.now - each.started_at >= RECOVERED_SECONDS
        }
        self._settled = sum(each.ID in self._steady and self._is_up_to_date(each) for each in self._all)
        self._places: dict[str, list[Allocation]] = {}
        for each in self._all:
            self._places.setdefault(self._place(each), []).append(each)

    def verdict(self) -> GroupReport:
        """Return the group's state."""
        failing = [*self._failing_checks(), *self._unregistered()]
        unhealthy = {fault.allocation.ID for fault in failing if fault.allocation}
        working = [each for each in self._all if self._works(each) and each.ID not in unhealthy]
        faults = (fault for each in self._all for fault in diagnose(each) if not self._is_routine(fault))
        past = sorted(map(self._with_template, faults), key=lambda fault: fault.at)
        placement, is_waiting = self._placement(past)
        past = [fault for fault in past if fault.kind is not Kind.DRAIN]
        current = [
            *(fault for fault in past if self._is_in_loop(fault) or self._goes_on(fault)),
            *self._waits(),
            *self._kills(),
        ]
        if placement and is_waiting:
            # Keep only task failures. If a client is still lost, the placement failure already names it.
            current = [placement, *(fault for fault in current if fault.task)]
        earlier = [*past, *([placement] if placement else [])]
        # Checks come second: a task that keeps failing also fails its checks.
        fault = max(current or failing or earlier, key=lambda each: each.at, default=None)
        streak = self._streak(past, fault) if fault else []
        blamed = self._blamed(streak[0]) if streak else None
        first = streak[0].allocation if streak else None
        is_cut_off = first is not None and self._evidence.follows_a_gap(first)
        is_start = bool(streak) and (not streak[0].task or streak[0].ran >= RECOVERED_SECONDS)
        judged = self._judged.verdict
        has_page_time = judged.state.is_paged and judged.served_from > 0
        return GroupReport(
            state=judged.state,
            group=self._group.Name,
            wanted=max(
                0, self._wanted(is_waiting=is_waiting) - sum(each.is_paused for each in self._judged.members.values())
            ),
            working=len(working),
            fault=fault,
            is_current=bool(current or failing),
            since=judged.since if has_page_time else streak[0].at if streak else 0.0,
            is_since_exact=is_start or (bool(blamed) and not is_cut_off),
            blamed=blamed,
            working_since=max((each.started_at or each.ended_at for each in working), default=0.0),
            wait=wait_of(self._judged),
            notes=() if failing else tuple(self._partial_checks()),
        )

    def _is_routine(self, fault: Fault) -> bool:
        """Return whether *fault* is a harmless requested restart.

        A restart is not harmless if it is part of an outage, or if the task ran for less than `RECOVERED_SECONDS`.
        """
        judged = self._judged.verdict
        is_in_outage = (judged.state.is_paged and fault.at >= judged.since) or self._is_in_loop(fault)
        return fault.kind is Kind.RESTART and not is_in_outage and not 0 < fault.ran < RECOVERED_SECONDS

    def _is_in_loop(self, fault: Fault) -> bool:
        return fault.reason == BY_TEMPLATE and self._judged.loop is not None and fault.at >= self._judged.loop.first_at

    def _with_template(self, fault: Fault) -> Fault:
        names = templates_of(self._judged, fault.task) if fault.reason == BY_TEMPLATE else ""
        return replace(fault, text=f'Task "{fault.task}" was {BY_TEMPLATE}: {names}.') if names else fault

    def _unregistered(self) -> Iterator[Fault]:
        unusable = self._judged.unusable
        return (
            Fault(kind=Kind.UNREGISTERED, text=unusable[each.ID], allocation=each)
            for each in self._live
            if each.ID in unusable
        )

    def _wanted(self, *, is_waiting: bool) -> int:
        if not self._on_every_client:
            return self._group.Count
        last = {each.NodeID: each for each in self._all if each.ID not in self._evidence.collected}
        return max(sum(each.DesiredStatus == "run" for each in last.values()) + is_waiting, 1)

    def _works(self, allocation: Allocation) -> bool:
        """Return whether all main tasks of *allocation* run, or have finished the work of a batch job."""
        if allocation.ID in self._evidence.collected or allocation.DesiredStatus != "run":
            return False
        if allocation.ClientStatus == "complete":
            return self._job.Type.endswith("batch")
        return self._judged.members[allocation.ID].serves

    def _place(self, allocation: Allocation) -> str:
        return allocation.NodeID if self._on_every_client else allocation.Name

    def _successors(self, allocation: Allocation) -> list[Allocation]:
        """Return the allocations that have taken the place of *allocation*."""
        return [each for each in self._places[self._place(allocation)] if each.CreateIndex > allocation.CreateIndex]

    def _goes_on(self, fault: Fault) -> bool:
        """Return whether *fault* still affects the group."""
        allocation = fault.allocation
        assert allocation is not None
        if fault.task and allocation.is_wanted and allocation.ID not in self._evidence.collected:
            state = (allocation.TaskStates or {})[fault.task]
            if state.State == "running":
                return self._evidence.now - seconds_of(state.StartedAt) < RECOVERED_SECONDS
            # A prestart task can succeed at its second try.
            return state.State == "pending" or seconds_of(state.StartedAt) <= fault.at
        if allocation.CreateIndex < self._job.CreateIndex and not self._evidence.run:
            return False  # The allocation belongs to a purged job of the same name.
        if self._on_every_client:
            if fault.kind is Kind.LOST_CLIENT and self._settled:
                return False
        elif self._settled >= self._group.Count:
            return False
        version = self._evidence.version_of(allocation)
        later = self._successors(allocation)
        return not any(each.ID in self._steady or self._evidence.version_of(each) is not version for each in later)

    def _is_up_to_date(self, allocation: Allocation) -> bool:
        return bool(self._evidence.run) or allocation.JobVersion in {None, self._job.Version}

    def _waits(self) -> Iterator[Fault]:
        """Yield the tasks that do not start, although nothing has failed."""
        for allocation in self._live:
            wait = waiting(allocation, self._judged.roles) if allocation.ClientStatus != "unknown" else None
            if wait and wait.kind is Kind.PRESTART and 0 < wait.at <= self._evidence.now - WAIT_SECONDS:
                text = f'The main tasks cannot start, because prestart task "{wait.task}" is still running.'
                yield replace(wait, text=text)

    def _kills(self) -> Iterator[Fault]:
        """Yield the allocations of a batch run that were killed and not replaced."""
        for each in self._all if self._job.Type.endswith("batch") else ():
            if was_killed(each) and not self._successors(each):
                client = each.NodeName or each.NodeID[:8]
                text = f'A drain or a manual stop killed the run on client "{client}" before it had finished.'
                yield Fault(kind=Kind.DRAIN, text=text, at=each.ended_at, allocation=each)

    def _results(self) -> dict[str, list[tuple[Allocation, CheckResult | None]]]:
        """Map each service to the allocations whose checks were read, each with a failing check or None."""
        found: dict[str, list[tuple[Allocation, CheckResult | None]]] = {}
        for allocation in filter(self._works, self._live):
            results = self._evidence.checks.get(allocation.ID, ())
            for service in {each.Service for each in results}:
                failed = (each for each in results if each.Service == service and each.Status == "failure")
                found.setdefault(service, []).append((allocation, next(failed, None)))
        return found

    def _failing_checks(self) -> Iterator[Fault]:
        """Yield the checks that fail on every allocation, or on an allocation that must pass them.

        Other failures are ignored, because a replica may fail a check by design.
        """
        for service, results in sorted(self._results().items()):
            for allocation, result in results:
                is_everywhere = all(each is not None for _, each in results)
                if result is not None and (is_everywhere or self._judged.must_pass(allocation.ID, service)):
                    answer = f"HTTP status {result.StatusCode}" if result.StatusCode else result.Output.strip()
                    text = f'Check "{result.Check}" of service "{service}" fails{": " * bool(answer)}{answer}'
                    yield Fault(kind=Kind.CHECK, text=f"{text.removesuffix('.')}.", allocation=allocation)

    def _partial_checks(self) -> Iterator[str]:
        for service, results in sorted(self._results().items()):
            if failing := sum(result is not None for _, result in results):
                yield f'A health check of service "{service}" is failing on {failing} of {len(results)} allocations.'

    def _placement(self, past: list[Fault]) -> tuple[Fault | None, bool]:
        """Return the last failure to find a client, and whether an allocation still waits."""
        name = self._group.Name
        evaluations = sorted(
            (each for each in self._evidence.evaluations if name in (each.FailedTGAllocs or {})),
            key=lambda each: each.CreateIndex,
        )
        is_waiting = self._evidence.queued.get(name, 0) > 0
        recorded = (evaluations[-1].FailedTGAllocs or {})[name] if evaluations else None
        # Nomad does not update an evaluation's reason while the group waits, so prefer the result of a fresh plan.
        failure = self._evidence.planned.get(name, recorded)
        if failure is None:
            if not self._has_no_client():
                return None, is_waiting
            failure, is_waiting = PlacementFailure(), True
        elif self._on_every_client and not failure.DimensionExhausted:
            # A system job selects its clients with constraints, so it is normal that some clients are filtered out.
            if self._all and not self._judged.blocked:
                return None, is_waiting
            is_waiting = True
        placed = max((each.CreateIndex for each in self._all), default=0)
        unanswered = [each for each in evaluations if each.CreateIndex > max(placed, self._job.JobModifyIndex - 1)]
        began = next((each.CreateTime for each in unanswered or evaluations[-1:]), 0)
        fault = replace(unplaced(name, failure, self._job), at=began / NANOSECONDS)
        evicted = next((each for each in reversed(past) if each.kind in _EVICTIONS and self._is_away(each)), None)
        if evicted is not None and is_waiting:
            text = f"{self._eviction(evicted)} {fault.text.replace('No client', 'No other client')}"
            return replace(evicted, text=text, at=max(evicted.at, fault.at)), True
        return fault, is_waiting

    def _has_no_client(self) -> bool:
        """Return whether a system job has nowhere to run. The scheduler records no failure for that."""
        evidence, job = self._evidence, self._job
        if not self._on_every_client or self._live or any(map(self._works, self._all)):
            return False
        if evidence.nodes is None:
            return not evidence.was_placed and {each.Status for each in evidence.evaluations} == {"complete"}
        return not any(
            node.takes_work and job.NodePool in {"", "all", node.NodePool} and fnmatchcase(node.Datacenter, pattern)
            for node in evidence.nodes.values()
            for pattern in job.Datacenters or ("*",)
        )

    def _is_away(self, fault: Fault) -> bool:
        """Return whether a lost or drained allocation has no replacement and its client is still unavailable."""
        allocation, nodes = fault.allocation, self._evidence.nodes
        assert allocation is not None
        if self._successors(allocation):
            return False
        if nodes is None or fault.kind is Kind.PREEMPTED:
            return fault.at >= self._job.SubmitTime / NANOSECONDS
        # Garbage collection removes a client that is down.
        return allocation.NodeID not in nodes or not nodes[allocation.NodeID].takes_work

    def _eviction(self, fault: Fault) -> str:
        if fault.kind is Kind.DRAIN and self._evidence.nodes is not None and fault.allocation is not None:
            node = self._evidence.nodes.get(fault.allocation.NodeID)
            return f'Client "{fault.allocation.NodeName}" {"is draining" if node and node.Drain else "was drained"}.'
        return fault.text

    def _streak(self, past: list[Fault], fault: Fault) -> list[Fault]:
        """Return the consecutive failures that end with *fault*, oldest first."""
        chain = [*(each for each in past if each.task and each.at < fault.at), fault] if fault.task else [fault]
        for place, (earlier, later) in reversed(list(enumerate(pairwise(chain), start=1))):
            if later.ran >= RECOVERED_SECONDS or not self._continues(earlier, later):
                return chain[place:]
        return chain

    def _continues(self, earlier: Fault, later: Fault) -> bool:
        assert earlier.allocation is not None
        assert later.allocation is not None
        old, new = (self._evidence.version_of(each) for each in (earlier.allocation, later.allocation))
        if later.at - earlier.at > STREAK_GAP_SECONDS or earlier.kind is not later.kind:
            return False
        if old is None or new is None or old is new:
            return old is new
        # A version that was submitted during the failures and fails the same way is an attempted fix.
        is_during = new.SubmitTime / NANOSECONDS - earlier.at < 4 * RECOVERED_SECONDS
        return new.Version - old.Version == 1 and is_during and earlier.text == later.text

    def _blamed(self, first: Fault) -> Job | None:
        """Return the version that caused *first*, the start of a failure streak, if that version has never worked."""
        evidence = self._evidence
        if evidence.run or first.kind in _EVICTIONS or first.ran >= RECOVERED_SECONDS:
            return None
        version = evidence.version_of(first.allocation) if first.allocation else self._job
        if version is None or not self._has_changed(version):
            return None
        own = [each for each in self._all if evidence.version_of(each) is version]
        has_worked = any(fault.ran >= RECOVERED_SECONDS for each in own for fault in faults_of(each))
        if has_worked or (first.kind is not Kind.CHECK and any(each.ID in self._steady for each in own)):
            return None
        submitted = version.SubmitTime / NANOSECONDS
        if first.allocation is None:
            return version if 0 <= first.at - submitted <= RECOVERED_SECONDS and not version.Stable else None
        was_healthy = any(each.DeploymentStatus and each.DeploymentStatus.Healthy for each in own)
        if (
            self._group.is_deployed
            and not version.Stable
            and not was_healthy
            and any(each.Stable for each in evidence.versions)
        ):
            return version
        # Nomad's health verdict is missing, or covers only ten seconds. So decide from the task events, provided that
        # they go back to the version's first start.
        state = (own[0].TaskStates or {}).get(first.task)
        is_from_start = state is not None and [each.Type for each in state.Events or ()][:1] == ["Received"]
        is_first = own[0].CreateTime / NANOSECONDS - submitted <= RECOVERED_SECONDS
        return version if is_from_start and is_first and first.at - submitted <= SOON_SECONDS else None

    def _has_changed(self, version: Job) -> bool:
        place = self._evidence.versions.index(version)
        diffs = self._evidence.diffs[place : place + 1]
        return any(change.can_break(self._group.Name) for diff in diffs for change in changes_of(diff))
