"""Finds when a group's failures began, and whether a new job version caused them. Pure."""

from collections.abc import Sequence
from typing import NamedTuple

from telemetry.explaining.allocations import GroupEvidence
from telemetry.explaining.changes import changes_of
from telemetry.explaining.evidence import JobEvidence
from telemetry.explaining.placement import EVICTIONS
from telemetry.jobs.policies.durations import ATTEMPTED_FIX_SECONDS, BLAME_SECONDS, PLACED_SECONDS, STREAK_GAP_SECONDS
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.nomad.diagnosis import Fault, Kind, diagnose, faults_of
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Job, seconds_of


class Onset(NamedTuple):
    """When the failures began; 0 if that is unknown. Unless it *is_exact*, they may have begun earlier."""

    at: float = 0.0
    is_exact: bool = False
    blamed: Job | None = None
    """The version with which they began, if that version has never worked."""


def onset_of(group: GroupEvidence, fault: Fault, past: Sequence[Fault]) -> Onset:
    """Return the start of the consecutive failures that end with *fault*."""
    first = fault
    earlier_failures = [each for each in past if each.task and each.at < fault.at] if fault.task else []
    for earlier in reversed(earlier_failures):
        if _worked_before(group, first) or not _continues(group.evidence, earlier, first):
            break
        first = earlier
    blamed = _blamed(group, first)
    if not first.task or _worked_before(group, first):
        return Onset(first.at, is_exact=True, blamed=blamed)
    if first.allocation is not None and _has_lost_events(first.allocation, first.task):
        return Onset(_earliest_known(first.allocation, first), is_exact=False, blamed=blamed)
    is_cut_off = first.allocation is not None and group.evidence.follows_a_gap(first.allocation)
    return Onset(first.at, is_exact=blamed is not None and not is_cut_off, blamed=blamed)


def _worked_before(group: GroupEvidence, fault: Fault) -> bool:
    """Return whether the task worked steadily before *fault*."""
    return is_steady(fault.ran) and not _never_passed_checks(group, fault)


def _never_passed_checks(group: GroupEvidence, fault: Fault) -> bool:
    """Return whether `check_restart` killed a task while its deployment still waited for the checks.

    The length of such a run shows only how long `check_restart` waits.
    """
    spec = group.timeline.spec
    if fault.kind is not Kind.CHECK or fault.allocation is None or spec.Update is None:
        return False
    version = group.evidence.version_of(fault.allocation)
    if version is None or version.Stable or not (spec.is_deployed and spec.is_decided_by_checks):
        return False
    status = fault.allocation.DeploymentStatus
    was_healthy = status is not None and status.Healthy
    return not was_healthy and fault.ran <= spec.Update.HealthyDeadline / NANOSECONDS


def _has_lost_events(allocation: Allocation, task: str) -> bool:
    """Nomad keeps ten events of a task, and the first that it records is "Received"."""
    state = (allocation.TaskStates or {}).get(task)
    return state is not None and bool(state.Events and state.Events[0].Type != "Received")


def _earliest_known(allocation: Allocation, first: Fault) -> float:
    """A task that has never started has not worked since its allocation was created."""
    if seconds_of((allocation.TaskStates or {})[first.task].StartedAt):
        return first.at
    return min(first.at, allocation.CreateTime / NANOSECONDS)


def _continues(evidence: JobEvidence, earlier: Fault, later: Fault) -> bool:
    assert earlier.allocation is not None
    assert later.allocation is not None
    if later.at - earlier.at > STREAK_GAP_SECONDS or earlier.kind is not later.kind:
        return False
    old = evidence.version_of(earlier.allocation)
    new = evidence.version_of(later.allocation)
    if old is None or new is None or old is new:
        return old is new
    is_attempted_fix = new.SubmitTime / NANOSECONDS - earlier.at < ATTEMPTED_FIX_SECONDS
    return is_attempted_fix and new.Version == old.Version + 1 and earlier.text == later.text


def _blamed(group: GroupEvidence, first: Fault) -> Job | None:
    evidence = group.evidence
    if evidence.run or first.kind in {*EVICTIONS, Kind.SCHEDULER} or _worked_before(group, first):
        return None
    version = evidence.version_of(first.allocation) if first.allocation else group.job
    if version is None or not _could_break(group, version, first):
        return None
    own = [allocation for allocation in group.allocations if evidence.version_of(allocation) is version]
    if _has_worked(group, own, first):
        return None
    if first.allocation is None:
        is_to_blame = not version.Stable and 0 <= first.at - version.SubmitTime / NANOSECONDS <= PLACED_SECONDS
    else:
        is_to_blame = _was_never_healthy(group, version, own) or _has_failed_from_the_start(version, own[0], first)
    return version if is_to_blame else None


def _could_break(group: GroupEvidence, version: Job, first: Fault) -> bool:
    changes = changes_of(group.evidence.diff_of(version))
    if first.kind is Kind.NO_ROOM:
        changes = [change for change in changes if change.can_take_room]
    return any(change.can_break(group.name) for change in changes)


def _has_worked(group: GroupEvidence, own: Sequence[Allocation], first: Fault) -> bool:
    if first.kind is Kind.UNREGISTERED:
        return True  # Only an allocation that has run for a while can be missing from the catalog.
    if any(_worked_before(group, fault) for allocation in own for fault in faults_of(allocation)):
        return True
    if first.kind is Kind.CHECK:
        return False  # A task can run for long without passing its checks.
    restarts = (each for allocation in own for each in diagnose(allocation) if each.kind is Kind.RESTART)
    ran_until_restart = any(each.task == first.task and is_steady(each.ran) for each in restarts)
    return ran_until_restart or any(allocation.ID in group.steady for allocation in own)


def _was_never_healthy(group: GroupEvidence, version: Job, own: Sequence[Allocation]) -> bool:
    """Return whether Nomad has deployed another version successfully, but no allocation of this one."""
    if version.Stable or not group.timeline.spec.is_deployed:
        return False
    was_healthy = any(allocation.DeploymentStatus and allocation.DeploymentStatus.Healthy for allocation in own)
    return not was_healthy and any(other.Stable for other in group.evidence.versions)


def _has_failed_from_the_start(version: Job, oldest: Allocation, first: Fault) -> bool:
    """Decide by the task events, because Nomad's decision on health is missing, or covers only ten seconds."""
    state = (oldest.TaskStates or {}).get(first.task)
    if state is None or not state.Events or state.Events[0].Type != "Received":
        return False
    submitted_at = version.SubmitTime / NANOSECONDS
    is_first_allocation = oldest.CreateTime / NANOSECONDS - submitted_at <= PLACED_SECONDS
    return is_first_allocation and first.at - submitted_at <= BLAME_SECONDS
