"""What stopping some clients does to a task group. It compares what the group offers before and after. Pure.

A stop is harmless only if it is harmless whatever the missing facts are. Otherwise its effect is one of `UNCERTAIN`.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from enum import Enum
from fnmatch import fnmatchcase
from typing import NamedTuple

from telemetry.jobs.policies.page import GroupState, GroupStatus
from telemetry.jobs.policies.steadiness import has_come_up, is_steady, serves_steadily
from telemetry.jobs.timeline.model import Instance, ObservedAllocation, Reason, ServingStatus, Timeline

_VARIABLE = re.compile(r"\$\{[^}]*\}")
_TASKS = "/tasks"
"""Stands for the running main tasks among the services that a group offers."""


class Effect(Enum):
    """What the stop does to a group. The value follows the job's name in an answer."""

    NONE = "keeps serving"
    ALREADY_DOWN = "does not serve now, so it does not block the stop"
    GOES_DOWN = "would have no serving allocation left"
    TOO_FEW = "would have fewer serving allocations than its min_serving"
    NEVER_PASSED = "runs only here; its health checks have never passed, so they may be wrong"
    UNPROVEN = "would be left with allocations that are not yet proven healthy"
    STARTING = "is starting again on this client, and has no other allocation to rely on"
    MOVING = "is still moving to another client"
    NOT_DRAINED = "has not been drained yet; Nomad moves it only while its other allocations are healthy"
    UNPLACED = "was drained from this client, and no other client has taken it"
    NOT_UP = "was drained from this client, and its replacement is not healthy yet"
    KILLED = "is a batch run that would be killed"
    UNKNOWN = "depends on health checks that were not read"
    JUST_FAILING = "fails a health check here, but may have served a moment ago"
    MAY_BE_DRAINED = "lacks a healthy allocation, and the drain of this client may have taken it"
    MAY_STOP = "is harmed unless its tasks outlive the agent"


HARMLESS = frozenset({Effect.NONE, Effect.ALREADY_DOWN})
UNCERTAIN = frozenset({Effect.UNKNOWN, Effect.JUST_FAILING, Effect.MAY_BE_DRAINED, Effect.MAY_STOP})


class Stop(NamedTuple):
    """The clients to stop, by ID."""

    clients: Collection[str]
    draining: Collection[str] = ()
    ineligible: Collection[str] = ()
    """Both are parts of *clients*."""
    keeps_tasks: bool = False
    """Whether the group's tasks keep running, because only the agents restart."""
    drained_since: float | None = None
    """When the first drain of the *ineligible* clients began, if it may have harmed the group."""


def effect_of(
    stop: Stop,
    timeline: Timeline,
    status: GroupStatus,
    *,
    reachable: Collection[str],
    broken: Collection[Instance],
    now: float,
) -> Effect:
    """Return the effect of *stop*. *reachable* are the allocations that users will surely still reach afterwards.

    The *broken* instances have failed their checks for so long that they have no users.
    """
    effect = _of_known_allocations(stop, timeline, status, reachable=reachable, broken=broken, now=now)
    if effect in HARMLESS and _may_be_drained(stop, timeline, now):
        return Effect.MAY_BE_DRAINED
    return effect


def _of_known_allocations(
    stop: Stop,
    timeline: Timeline,
    status: GroupStatus,
    *,
    reachable: Collection[str],
    broken: Collection[Instance],
    now: float,
) -> Effect:
    leaving = [allocation for allocation in timeline.allocations if allocation.node in stop.clients]
    has_never_worked = _has_never_worked(timeline, status, leaving)
    if not has_never_worked and (move := _unfinished_move(stop, timeline, leaving, now)):
        return move
    leaving = [allocation for allocation in leaving if allocation.is_wanted]
    if stop.keeps_tasks or not leaving:
        return Effect.NONE

    before = {service for allocation in leaving for service in _passing(timeline, allocation)}
    if has_never_worked and not before:
        return Effect.ALREADY_DOWN
    if any(_may_have_users(timeline, allocation) for allocation in leaving):
        before.add(_TASKS)
    staying = [each for each in timeline.serving if each.id in reachable and not _is_about_to_stop(timeline, each)]
    if before:
        effect = _compared(timeline, before, leaving, staying, now)
    else:
        effect = _without_service(timeline, status, leaving, staying, now)
    recent = {service for allocation in leaving for service in _just_failing(timeline, allocation, broken)}
    if effect in HARMLESS and recent and _compared(timeline, before | recent, leaving, staying, now) not in HARMLESS:
        return Effect.JUST_FAILING
    return effect


def _compared(
    timeline: Timeline,
    before: set[str],
    leaving: Sequence[ObservedAllocation],
    staying: Sequence[ObservedAllocation],
    now: float,
) -> Effect:
    """Return whether the *staying* allocations offer everything that the *leaving* ones offered *before*."""
    proven = [allocation for allocation in staying if _is_proven(timeline, allocation, leaving, now)]
    if before <= _offered(timeline, proven):
        return Effect.NONE if _is_known(timeline, leaving, proven) else Effect.UNKNOWN
    if any(_is_unread(timeline, allocation) for allocation in proven):
        return Effect.UNKNOWN
    may_suffice = before <= _offered(timeline, staying) or any(_is_unread(timeline, each) for each in staying)
    if may_suffice:
        return Effect.UNPROVEN
    if timeline.minimum.number > 1:
        return Effect.TOO_FEW
    # A check that never passed may be wrong, so such a group counts as serving, and its loss would page.
    return Effect.NEVER_PASSED if before == {_TASKS} and timeline.services.never_passed else Effect.GOES_DOWN


def _has_never_worked(timeline: Timeline, status: GroupStatus, leaving: Sequence[ObservedAllocation]) -> bool:
    """Return whether the group crashes at every start, or fails all checks in its first deployment."""
    if status.state is GroupState.STARTING and any(allocation.faults.failures for allocation in leaving):
        return True
    services = timeline.services
    fails_all_checks = bool(services.failing) and not services.passed and not services.unread
    return fails_all_checks and timeline.version.number == 0 and timeline.rollout.progress is not None


def _is_about_to_stop(timeline: Timeline, allocation: ObservedAllocation) -> bool:
    """A rolling update takes its next step as soon as all its new allocations are healthy."""
    if allocation.is_migrated:
        return True
    is_rolling = timeline.rollout.progress is not None and timeline.rollout.canary_index is None
    if not is_rolling or allocation.version == timeline.version.number:
        return False
    new = [each for each in timeline.wanted if each.version == timeline.version.number]
    return bool(new) and all(each.was_healthy for each in new)


def _is_unread(timeline: Timeline, allocation: ObservedAllocation) -> bool:
    return allocation.id in timeline.services.unread


def _passing(timeline: Timeline, allocation: ObservedAllocation) -> set[str]:
    results = timeline.services.results.get(allocation.id, {})
    return {_comparable(timeline, service) for service, is_passing in results.items() if is_passing}


def _just_failing(timeline: Timeline, allocation: ObservedAllocation, broken: Collection[Instance]) -> set[str]:
    """Return the services that fail now, and may have passed at the check before."""
    results = timeline.services.results.get(allocation.id, {})
    failing = (service for service, is_passing in results.items() if not is_passing)
    return {_comparable(timeline, service) for service in failing if Instance(allocation.id, service) not in broken}


def _comparable(timeline: Timeline, service: str) -> str:
    """Return one name for all services that are named after their client, because no other client can offer such a name."""
    if service not in timeline.services.checked:
        for name in sorted(timeline.services.checked):
            if ".unique." in name and fnmatchcase(service, _VARIABLE.sub("*", name)):
                return name
    return service


def _offered(timeline: Timeline, serving: Iterable[ObservedAllocation]) -> set[str]:
    """Return what enough of the allocations are known to offer."""
    offered = Counter[str]()
    for allocation in serving:
        if not _is_unread(timeline, allocation):
            offered.update({_TASKS, *_passing(timeline, allocation)})
    least = {_TASKS: timeline.minimum.number, **timeline.services.least}
    return {service for service, number in offered.items() if number >= least.get(service, 1)}


def _may_have_users(timeline: Timeline, allocation: ObservedAllocation) -> bool:
    """A group is down if one service fails. Its other services may still have users, even those without a check."""
    if allocation.is_disconnected or allocation.is_paused:
        return True
    services = (timeline.version_numbered(allocation.version) or timeline.version).spec.main_services
    if allocation.id in timeline.unregistered:
        return len(services) > 1
    group_may_serve = timeline.present.status in {ServingStatus.SERVING, ServingStatus.UNKNOWN}
    group_may_serve |= timeline.minimum.number > 1  # Too few allocations still have users.
    return allocation.serves and (group_may_serve or any(not service.Checks for service in services))


def _is_known(timeline: Timeline, leaving: Sequence[ObservedAllocation], proven: Sequence[ObservedAllocation]) -> bool:
    """Return whether the unread checks of the *leaving* allocations cannot matter, because the others pass them all."""
    if not any(_is_unread(timeline, allocation) or allocation.is_disconnected for allocation in leaving):
        return True
    services = {_comparable(timeline, service) for passes in timeline.services.results.values() for service in passes}
    return services <= _offered(timeline, proven)


def _without_service(
    timeline: Timeline,
    status: GroupStatus,
    leaving: Sequence[ObservedAllocation],
    staying: Sequence[ObservedAllocation],
    now: float,
) -> Effect:
    """Return the effect on a group that offers nothing on the clients to stop, but may soon do so again."""
    is_starting_here = any(_is_starting(allocation, now) for allocation in leaving)
    if timeline.present.reason in {Reason.RUNS, Reason.CHECKS_UNREADABLE}:
        usable = [allocation for allocation in staying if allocation.id not in timeline.unusable]
        if not is_starting_here or _offered(timeline, usable):
            return Effect.NONE
        return Effect.UNKNOWN if usable else Effect.STARTING
    if status.state is GroupState.REPLACING or (is_starting_here and status.state is GroupState.INTERRUPTED):
        return Effect.STARTING
    return Effect.ALREADY_DOWN


def _is_starting(allocation: ObservedAllocation, now: float) -> bool:
    has_just_restarted = len(allocation.ran) > 1 and allocation.serves and not serves_steadily(allocation, now)
    return allocation.is_pending or has_just_restarted


def _is_proven(
    timeline: Timeline, allocation: ObservedAllocation, leaving: Sequence[ObservedAllocation], now: float
) -> bool:
    """Return whether a serving allocation can be trusted in place of the *leaving* ones."""
    dead_sidecars = set(allocation.tasks.dead_sidecars)
    if any(each.serves and dead_sidecars.difference(each.tasks.dead_sidecars) for each in leaving):
        return False
    if allocation.was_healthy and allocation.healthy_at >= allocation.started_at:
        return True
    if not allocation.was_healthy and any(allocation.version > each.version for each in leaving):
        return not _awaits_deployment(timeline, allocation) and serves_steadily(allocation, now)
    if allocation.faults.failures:
        return serves_steadily(allocation, now)
    return bool(_passing(timeline, allocation)) or has_come_up(allocation, now)


def _awaits_deployment(timeline: Timeline, allocation: ObservedAllocation) -> bool:
    """Return whether the allocation's version needs a deployment, and has not had a successful one."""
    if timeline.rollout.progress is not None and allocation.version == timeline.version.number:
        return True
    version = timeline.version_numbered(allocation.version)
    return version is not None and version.spec.is_deployed and not version.is_stable and not timeline.is_system


def _unfinished_move(
    stop: Stop, timeline: Timeline, leaving: Sequence[ObservedAllocation], now: float
) -> Effect | None:
    effects = {_move_of(stop, timeline, allocation, now) for allocation in leaving}
    for effect in (Effect.MOVING, Effect.NOT_DRAINED, Effect.UNPLACED, Effect.NOT_UP, Effect.UNKNOWN):
        if effect in effects:
            return effect
    return None


def _may_be_drained(stop: Stop, timeline: Timeline, now: float) -> bool:
    """Return whether a slot has no healthy allocation, and Nomad has no record of where it ran before the drain."""
    since = stop.drained_since
    if since is None or stop.keeps_tasks or timeline.is_system:
        return False
    slots: dict[str, list[ObservedAllocation]] = {}
    for allocation in timeline.allocations:
        slots.setdefault(allocation.slot, []).append(allocation)
    # A slot that was scaled away has no wanted allocation either, so empty slots are counted and not named.
    accounted = sum(_is_accounted_for(stop, timeline, in_slot, since, now) for in_slot in slots.values())
    return accounted < timeline.spec.Count


def _is_accounted_for(
    stop: Stop, timeline: Timeline, in_slot: Sequence[ObservedAllocation], since: float, now: float
) -> bool:
    """Return whether the slot works, or Nomad still has the allocation that filled it when the drain began."""
    present = [each for each in in_slot if each.desired == "run"]
    if any(_has_taken_over(timeline, allocation, now) for allocation in present):
        return True
    if any(allocation.is_migrated and allocation.node in stop.clients for allocation in in_slot):
        return True
    return bool(present) and any(allocation.created_at < since for allocation in in_slot)


def _move_of(stop: Stop, timeline: Timeline, allocation: ObservedAllocation, now: float) -> Effect:
    if timeline.is_system:
        return Effect.NONE  # A drain stops a system job, and places it nowhere else.
    if allocation.is_wanted:
        if allocation.is_migrated:
            return Effect.MOVING
        return Effect.NOT_DRAINED if allocation.node in stop.draining else Effect.NONE
    in_slot = (each for each in timeline.allocations if each.slot == allocation.slot)
    successors = [each for each in in_slot if each.created_index > allocation.created_index]
    if _is_awaited(timeline, allocation, successors):
        return Effect.MOVING
    was_drained = allocation.is_migrated and allocation.node in stop.ineligible
    if was_drained and _worked_until_its_stop(allocation) and not stop.keeps_tasks:
        return _after_drain(timeline, successors, now)
    return Effect.NONE


def _is_awaited(timeline: Timeline, stopped: ObservedAllocation, successors: Sequence[ObservedAllocation]) -> bool:
    """A replacement waits for the old allocation to end, and may then fetch its data from the old client's agent."""
    unstarted = [each for each in successors if each.is_pending and not each.tasks.have_started]
    if stopped.is_stopping:
        return stopped.is_migrated or bool(unstarted)
    if not timeline.spec.migrates_data:
        return False
    return any(each.node != stopped.node and not each.tasks.are_set_up for each in unstarted)


def _worked_until_its_stop(allocation: ObservedAllocation) -> bool:
    """A drain takes nothing from an allocation that keeps crashing."""
    if not allocation.ran:
        return False
    return not allocation.faults.failures or is_steady(allocation.ran[-1].seconds)


def _after_drain(timeline: Timeline, successors: Sequence[ObservedAllocation], now: float) -> Effect:
    """Until a successor works, making the client eligible again may be the only remedy."""
    if any(_has_taken_over(timeline, successor, now) for successor in successors):
        return Effect.NONE
    if any(_is_unread(timeline, successor) for successor in successors):
        return Effect.UNKNOWN
    if any(successor.desired == "run" for successor in successors):
        return Effect.NOT_UP
    return Effect.UNPLACED if len(timeline.wanted) < timeline.spec.Count else Effect.NONE


def _has_taken_over(timeline: Timeline, successor: ObservedAllocation, now: float) -> bool:
    if successor.was_healthy:
        return True
    if not successor.serves:
        return any(is_steady(min(run.end, now) - run.start) for run in successor.ran)
    must_pass = bool(timeline.services.passed) or _is_unread(timeline, successor)
    if must_pass and not _passing(timeline, successor):
        return False
    return _is_proven(timeline, successor, (), now)
