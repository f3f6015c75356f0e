"""Finds the failure that best explains one task group. Its timeline says whether the group serves. Pure."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace

from telemetry.explaining.allocations import GroupEvidence
from telemetry.explaining.blame import Onset, onset_of
from telemetry.explaining.evidence import JobEvidence
from telemetry.explaining.placement import unplaced_of
from telemetry.explaining.services import partial_failures, service_faults
from telemetry.explaining.timelines import group_of
from telemetry.jobs.attempts import was_killed
from telemetry.jobs.groups import Group
from telemetry.jobs.policies.durations import PRESTART_SECONDS
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.jobs.statements import in_full
from telemetry.jobs.timeline.model import Reason
from telemetry.jobs.too_few import sufficient_count, too_few
from telemetry.jobs.wording import missed_deadline, not_replaced, predecessor_wait, templates_of, wait_of
from telemetry.nomad.diagnosis import AFTER_WORK, BY_TEMPLATE, Fault, Kind, diagnose, waiting
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Job, seconds_of
from telemetry.shared.durations import short_duration


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupReport:
    """A group's state. *fault* is the best explanation if *is_current*, and otherwise the last failure."""

    group: str
    wanted: int
    working: int
    state: GroupState = GroupState.STARTING
    reason: Reason = Reason.NO_RECORD
    """The reason of the present interval of its timeline."""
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
    predecessor_wait: str = ""
    """Names the old allocation that a new one waits for."""
    too_few: str = ""
    """Has the figures if fewer allocations serve than its `min_serving`."""
    minimum: int = 1
    """How many allocations must serve."""
    sufficient_count: int | None = None
    """The count to scale to, if the present one is below the *minimum*."""
    notes: tuple[str, ...] = ()

    @property
    def is_failing(self) -> bool:
        """Whether a failure goes on, or the group has not recovered from one."""
        return self.is_current or self.state.is_paged

    @property
    def rank(self) -> tuple[bool, bool, bool, float]:
        """The sort key: higher for a more urgent group."""
        return self.is_failing, self.working < self.wanted, self.working == 0, self.fault.at if self.fault else 0.0


def reports_of(evidence: JobEvidence, job: Job) -> list[GroupReport]:
    """Return the reports on the groups that should run, the most urgent first."""
    reports = []
    for spec in job.TaskGroups or ():
        if spec.Count:
            task_group = group_of(evidence, spec)
            reports.append(_report(GroupEvidence(evidence, job, task_group.timeline), task_group))
    return sorted(reports, key=lambda report: report.rank, reverse=True)


def _report(group: GroupEvidence, task_group: Group) -> GroupReport:
    past = sorted(_past_faults(group, task_group), key=lambda fault: fault.at)
    unplaced = unplaced_of(group, past)
    past = [fault for fault in past if fault.kind is not Kind.DRAIN]
    ongoing = _ongoing_faults(group, task_group, past)
    if unplaced.fault and unplaced.is_waiting:
        # Keep only task failures. If a client is still lost, the placement failure already names it.
        ongoing = [unplaced.fault, *(fault for fault in ongoing if fault.task)]
    elif unplaced.fault:
        past.append(unplaced.fault)

    # Checks come second: a task that keeps failing also fails its checks.
    of_services = list(service_faults(group))
    fault = max(ongoing or of_services or past, key=lambda each: each.at, default=None)
    onset = onset_of(group, fault, past) if fault else Onset()
    status = task_group.status
    if status.state.is_paged and status.served_from:
        onset = onset._replace(at=status.stopped_at)

    working = _without(group.working, of_services)
    return GroupReport(
        group=group.name,
        state=status.state,
        reason=group.timeline.present.reason,
        wanted=_wanted(group, is_waiting=unplaced.is_waiting),
        working=len(working),
        fault=fault,
        is_current=bool(ongoing or of_services),
        since=onset.at,
        is_since_exact=onset.is_exact,
        blamed=onset.blamed,
        working_since=max((allocation.started_at or allocation.ended_at for allocation in working), default=0.0),
        wait=wait_of(group.timeline),
        predecessor_wait=in_full(predecessor_wait(group.timeline)),
        too_few=in_full(too_few(group.timeline, group.job.ID)),
        minimum=group.timeline.minimum.number,
        sufficient_count=sufficient_count(group.timeline),
        notes=tuple(filter(None, (unplaced.step, *_notes(group, has_service_fault=bool(of_services))))),
    )


def _notes(group: GroupEvidence, *, has_service_fault: bool) -> Iterator[str]:
    if not has_service_fault:
        yield from partial_failures(group)
    yield from _exits(group)
    if too_slow := missed_deadline(group.timeline, group.job.SubmitTime / NANOSECONDS):
        yield too_slow
    if no_replacement := not_replaced(group.timeline):
        yield f'Group "{group.timeline.spec.Name}": {no_replacement}'


def _exits(group: GroupEvidence) -> Iterator[str]:
    """Yield a note for each task that exits with code 0 and is restarted. That is no failure, but may not be meant."""
    times = defaultdict(list)
    for fault in (fault for allocation in group.wanted for fault in diagnose(allocation)):
        if fault.reason == AFTER_WORK:
            times[fault.task].append(fault.at)
    for task, exits in sorted(times.items()):
        first, last = (short_duration(max(1.0, group.evidence.now - at)) for at in (min(exits), max(exits)))
        when = f"{last} ago" if len(exits) == 1 else f"at least {len(exits)} times in the last {first}, last {last} ago"
        yield f'Task "{task}" of group "{group.name}" exited with code 0 {when}. Nomad restarts it after each exit.'


def _without(allocations: list[Allocation], faults: list[Fault]) -> list[Allocation]:
    faulty = {fault.allocation.ID for fault in faults if fault.allocation}
    return [allocation for allocation in allocations if allocation.ID not in faulty]


def _wanted(group: GroupEvidence, *, is_waiting: bool) -> int:
    if not group.is_on_every_client:
        return group.timeline.counts.asked
    newest = {allocation.NodeID: allocation for allocation in group.in_nomad}
    wanted = sum(allocation.DesiredStatus == "run" for allocation in newest.values())
    if is_waiting or not wanted:
        wanted += 1
    return wanted - sum(allocation.is_paused for allocation in group.timeline.allocations)


def _past_faults(group: GroupEvidence, task_group: Group) -> Iterator[Fault]:
    for allocation in group.allocations:
        for fault in diagnose(allocation):
            if _awaits_restart_after_work(fault, allocation):
                text = f'Task "{fault.task}" exited with code 0, and waits for the delay of its restart block.'
                yield replace(fault, kind=Kind.WAITING, text=text)
            elif _is_harmless_restart(fault, task_group):
                continue
            elif fault.kind is Kind.PREEMPTED and (taker := group.evidence.preemptors.get(allocation.preempted_by)):
                yield replace(fault, text=_preemption_by(*taker, allocation))
            elif fault.reason == BY_TEMPLATE and (names := templates_of(group.timeline.spec, fault.task)):
                yield replace(fault, text=f'Task "{fault.task}" was {BY_TEMPLATE}: {names}.')
            else:
                yield fault


def _preemption_by(namespace: str, job: str, allocation: Allocation) -> str:
    where = "" if namespace == allocation.Namespace else f' in namespace "{namespace}"'
    client = allocation.NodeName or allocation.NodeID[:8]
    return f'Job "{job}"{where} has a higher priority, and took the place of the allocation on client "{client}".'


def _awaits_restart_after_work(fault: Fault, allocation: Allocation) -> bool:
    if fault.reason != AFTER_WORK or not allocation.is_wanted:
        return False
    state = (allocation.TaskStates or {})[fault.task]
    return state.State == "pending" and seconds_of(state.StartedAt) <= fault.at


def _is_harmless_restart(fault: Fault, task_group: Group) -> bool:
    if fault.kind is not Kind.RESTART or _is_in_loop(fault, task_group):
        return False
    is_in_outage = task_group.status.state.is_paged and fault.at >= task_group.status.since
    has_run_briefly = fault.ran > 0 and not is_steady(fault.ran)
    return not is_in_outage and not has_run_briefly


def _is_in_loop(fault: Fault, task_group: Group) -> bool:
    loop = task_group.failures.loop
    return loop is not None and fault.reason == loop.reason and fault.at >= loop.first_at


def _ongoing_faults(group: GroupEvidence, task_group: Group, past: list[Fault]) -> list[Fault]:
    lasting = [fault for fault in past if _is_in_loop(fault, task_group) or _goes_on(group, fault)]
    return [*lasting, *_slow_prestart_tasks(group), *_killed_runs(group)]


def _goes_on(group: GroupEvidence, fault: Fault) -> bool:
    """Return whether *fault* still affects the group."""
    allocation = fault.allocation
    assert allocation is not None
    if not fault.task or not allocation.is_wanted or allocation.ID in group.evidence.collected:
        return _is_still_missed(group, allocation, fault.kind)
    state = (allocation.TaskStates or {})[fault.task]
    if state.State == "running":
        return not is_steady(group.evidence.now - seconds_of(state.StartedAt))
    # A prestart task can succeed at its second try.
    return state.State == "pending" or seconds_of(state.StartedAt) <= fault.at


def _is_still_missed(group: GroupEvidence, ended: Allocation, kind: Kind) -> bool:
    evidence = group.evidence
    if ended.CreateIndex < group.job.CreateIndex and not evidence.run:
        return False  # The allocation belongs to a purged job of the same name.
    if group.is_on_every_client:
        if kind is Kind.LOST_CLIENT and group.settled:
            return False
    elif group.settled >= group.timeline.spec.Count:
        return False
    version = evidence.version_of(ended)
    return not any(
        each.ID in group.steady or evidence.version_of(each) is not version for each in group.successors(ended)
    )


def _slow_prestart_tasks(group: GroupEvidence) -> Iterator[Fault]:
    for allocation in group.wanted:
        if allocation.ClientStatus == "unknown":
            continue
        version = group.timeline.version_numbered(allocation.JobVersion) or group.timeline.version
        wait = waiting(allocation, version.spec.roles)
        if wait and wait.kind is Kind.PRESTART and 0 < wait.at <= group.evidence.now - PRESTART_SECONDS:
            text = f'The main tasks cannot start, because prestart task "{wait.task}" is still running.'
            yield replace(wait, text=text)


def _killed_runs(group: GroupEvidence) -> Iterator[Fault]:
    if not group.is_batch:
        return
    for allocation in group.allocations:
        if was_killed(allocation) and not group.successors(allocation):
            client = allocation.NodeName or allocation.NodeID[:8]
            text = f'A drain or a manual stop killed the run on client "{client}" before it had finished.'
            yield Fault(kind=Kind.DRAIN, text=text, at=allocation.ended_at, allocation=allocation)
