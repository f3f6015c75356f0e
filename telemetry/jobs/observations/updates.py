"""How each kind of news changes what is known about an allocation. Pure.

Each function returns the same object if nothing changes, except `reported`.
"""

from collections.abc import Mapping, Sequence
from functools import reduce
from sys import intern

from msgspec.structs import replace

from telemetry.jobs.intervals import OPEN, Interval, overlap, union
from telemetry.jobs.observations.allocation import ENDED, Barrier, ObservedAllocation, Tasks
from telemetry.jobs.observations.delays import LOST_SECONDS
from telemetry.jobs.observations.tasks import (
    HISTORY_MAX,
    dead_sidecars,
    dropped_until,
    faults_after,
    runs_after,
    unread_gap,
    unseen_part,
    with_pauses,
)
from telemetry.nomad.diagnosis import waiting
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Role, TaskGroup, TaskState, seconds_of
from telemetry.nomad.task_errors import quote_of


def reported(
    known: ObservedAllocation, body: Allocation, roles: Mapping[str, Role], spec: TaskGroup
) -> ObservedAllocation:
    """Apply a newer state from Nomad. *roles* has the tasks with a `lifecycle`, and *spec* is the group that it runs."""
    found = replace(known, modified_index=body.ModifyIndex, replacement=body.NextAllocation or "")
    if known.end.is_collected:
        found = replace(found, end=replace(known.end, is_collected=False, has_vanished=False))
    if known.client_status == "lost":
        # A returning client reports that its tasks have just ended, although they may have died when the client did.
        return replace(found, desired=body.DesiredStatus)
    found = replace(
        found,
        node=intern(body.NodeID),
        client=intern(body.NodeName),
        created_index=body.CreateIndex or body.ModifyIndex,
        is_rescheduled=body.RescheduleTracker is not None,
        is_migrated=body.DesiredTransition is not None and bool(body.DesiredTransition.Migrate),
        is_canary=body.DeploymentStatus is not None and body.DeploymentStatus.Canary,
        faults=faults_after(known.faults, body, roles, spec),
    )
    found = _with_status(found, body)
    found = _with_health(found, body)
    main_tasks = {task: state for task, state in (body.TaskStates or {}).items() if task not in roles}
    found = replace(found, tasks=_tasks(found, body, main_tasks, roles, spec))
    ended_at = found.changed_at
    # The tasks of a disconnected client may have run long after its last heartbeat, so that loss is not backdated.
    if found.client_status == "lost" and known.client_status != "unknown":
        ended_at -= LOST_SECONDS
    return replace(found, ran=_ran(found, body, main_tasks, ended_at))


def barred(known: ObservedAllocation, barrier: Barrier | None, since: float, now: float) -> ObservedAllocation:
    """Record the present barrier, which began at *since*."""
    reach = known.reach
    if barrier is reach.barrier:
        return known
    if reach.barrier is Barrier.CANARY:
        # A promotion has no timestamp. If it is noticed late, the canary may have served all along.
        reach = replace(reach, barred=(), promoted_at=now)
    elif reach.barrier is not None:
        lifted = Interval(reach.barred[-1].start, now)
        reconnected_at = reach.reconnected_at if reach.barrier is Barrier.CATALOG else now
        reach = replace(reach, barred=(*reach.barred[-HISTORY_MAX:-1], lifted), reconnected_at=reconnected_at)
    if barrier is not None:
        reach = replace(reach, barred=tuple(union([*reach.barred, Interval(since, OPEN)])))
    return replace(known, reach=replace(reach, barrier=barrier))


def ran_on(known: ObservedAllocation) -> ObservedAllocation:
    """Forget a disconnected client's silence that was too short to page. The events of its tasks say when they ran."""
    return replace(known, reach=replace(known.reach, barred=known.reach.barred[:-1]))


def probed(known: ObservedAllocation, *, is_silent: bool) -> ObservedAllocation:
    """Record whether its client answered the last probe."""
    if is_silent == known.reach.is_client_silent:
        return known
    return replace(known, reach=replace(known.reach, is_client_silent=is_silent))


def replaced(known: ObservedAllocation, placed_at: float) -> ObservedAllocation:
    """Record when its replacement was placed. Any loss happened before that, whatever the client reports later."""
    if placed_at < known.end.stopped_at:
        known = replace(known, end=replace(known.end, stopped_at=placed_at))
    if known.end.is_loss_undated and placed_at < known.changed_at:
        known = replace(known, changed_at=placed_at, ran=_cut(known.ran, placed_at - LOST_SECONDS))
    return known


def placed_after(known: ObservedAllocation, previous: ObservedAllocation) -> ObservedAllocation:
    """Record whether it continues a drain. Nomad may collect *previous*, the last allocation in its slot."""
    client = ""
    if previous.is_migrated and previous.desired != "run":
        client = previous.node
    elif known.is_rescheduled and not previous.was_healthy:
        client = previous.drained_from
    return replace(known, drained_from=client) if client and not known.drained_from else known


def client_gone(known: ObservedAllocation, noticed_at: float) -> ObservedAllocation:
    """Count the allocation as lost if its client has not confirmed a stop.

    Nomad can leave such an allocation "running", and its replacement then waits for it until the client returns.
    """
    if not known.is_stopping or known.end.lost_at != OPEN:
        return known
    if not known.ran or known.ran[0].start >= noticed_at:
        return known
    last_run = known.ran[-1]
    lost_at = max(last_run.start, min(last_run.end, noticed_at - LOST_SECONDS))
    return replace(known, end=replace(known.end, lost_at=lost_at), ran=_cut(known.ran, lost_at))


def reverted(known: ObservedAllocation) -> ObservedAllocation:
    """Record that a revert has stopped the job."""
    if known.desired != "stop" or known.end.is_by_revert:
        return known
    return replace(known, end=replace(known.end, is_by_revert=True))


def collected(known: ObservedAllocation, now: float) -> ObservedAllocation:
    """Record that Nomad has garbage-collected it. If its end was not seen, assume that it ended *now*."""
    if known.end.is_collected:
        return known
    if known.client_status in ENDED:
        return replace(known, end=replace(known.end, is_collected=True))
    return replace(
        known,
        client_status="complete",
        changed_at=now,
        ran=_cut(known.ran, now),
        tasks=replace(known.tasks, status="complete"),
        end=replace(known.end, is_collected=True, has_vanished=known.runs and not known.is_lost),
    )


def _with_status(known: ObservedAllocation, body: Allocation) -> ObservedAllocation:
    status = "lost" if body.was_lost else body.ClientStatus
    if status == known.client_status and body.DesiredStatus == known.desired:
        return known
    # Nomad stops a failed allocation when it replaces it. Keep the original end time.
    had_ended = known.client_status in ENDED and status in ENDED
    changed_at = known.changed_at if had_ended else body.ModifyTime / NANOSECONDS
    end = known.end
    if body.DesiredStatus != "run":
        end = replace(end, stopped_at=min(end.stopped_at, changed_at), is_loss_undated=status != body.ClientStatus)
    elif end.stopped_at != OPEN:
        end = replace(end, stopped_at=OPEN)
    return replace(
        known, client_status=intern(status), desired=intern(body.DesiredStatus), changed_at=changed_at, end=end
    )


def _with_health(known: ObservedAllocation, body: Allocation) -> ObservedAllocation:
    health = body.DeploymentStatus
    if health is None or health.Healthy is None:
        return known
    evaluated_at = seconds_of(health.Timestamp) or known.changed_at
    if health.Healthy:
        healthy_at = min(known.healthy_at, evaluated_at)
        return replace(known, healthy_at=healthy_at, unhealthy_at=OPEN, marked_unhealthy_at=OPEN)
    # Nomad also marks an allocation unhealthy if it is stopped while it starts.
    unhealthy_at = evaluated_at if known.desired == "run" else known.unhealthy_at
    return replace(known, unhealthy_at=unhealthy_at, marked_unhealthy_at=min(known.marked_unhealthy_at, evaluated_at))


def _tasks(
    known: ObservedAllocation,
    body: Allocation,
    main_tasks: Mapping[str, TaskState],
    roles: Mapping[str, Role],
    spec: TaskGroup,
) -> Tasks:
    runs = dict(known.tasks.runs)
    forgotten_until = known.tasks.forgotten_until
    unseen, unread_gaps = known.tasks.unseen, known.tasks.unread_gaps
    for task, state in main_tasks.items():
        if task not in runs:
            forgotten_until = max(forgotten_until, dropped_until(state))
        elif part := unseen_part(runs[task], state):
            unseen = tuple(union([*unseen, part])[-HISTORY_MAX:])
        elif part := unread_gap(runs[task], state):
            unread_gaps = tuple(union([*unread_gaps, part])[-HISTORY_MAX:])
        runs[task] = runs_after(
            runs.get(task, ()), state, created_at=body.CreateTime / NANOSECONDS, changed_at=known.changed_at
        )
    status = _status(known.client_status, main_tasks)
    wait = None if status == "running" else waiting(body, roles)
    return Tasks(
        status=status,
        runs=runs,
        are_set_up=any(map(_is_set_up, (body.TaskStates or {}).values())),
        have_started=bool(main_tasks) and all(seconds_of(state.StartedAt) for state in main_tasks.values()),
        waiting=wait.reason if wait else "",
        missing=quote_of(wait.message, body, spec) if wait and wait.message else "",
        waits_for_vault=wait is not None and wait.is_about_vault,
        blocked_at=min(known.tasks.blocked_at, wait.at) if wait and wait.is_blocked else OPEN,
        dead_sidecars=dead_sidecars(body, roles, known.faults),
        forgotten_until=forgotten_until,
        unseen=unseen,
        unread_gaps=unread_gaps,
    )


def _is_set_up(state: TaskState) -> bool:
    return bool(seconds_of(state.StartedAt) or state.Restarts) or any(
        event.Type == "Task Setup" for event in state.Events or ()
    )


def _status(client_status: str, main_tasks: Mapping[str, TaskState]) -> str:
    idle = [state for state in main_tasks.values() if state.is_paused or state.State != "running"]
    if not idle or client_status not in {"pending", "running"}:
        return client_status
    return "paused" if all(state.is_paused for state in idle) else "pending"


def _ran(
    known: ObservedAllocation, body: Allocation, main_tasks: Mapping[str, TaskState], ended_at: float
) -> tuple[Interval, ...]:
    """Return when all main tasks ran. Unless the allocation goes on, a run with no reported end stops at *ended_at*.

    That includes a stopped allocation: a dead client never reports its end, and Nomad does not mark it lost.
    """
    ran: Sequence[Interval] = known.ran
    if main_tasks:
        modified_at = body.ModifyTime / NANOSECONDS
        of_tasks = [with_pauses(known.tasks.runs[task], state, modified_at) for task, state in main_tasks.items()]
        ran = reduce(overlap, of_tasks)
    elif known.client_status == "running":
        ran = [Interval(body.CreateTime / NANOSECONDS, OPEN)]
    goes_on = known.is_paused or (known.desired == "run" and known.client_status == "running")
    if ran and ran[-1].end == OPEN and not goes_on:
        start = ran[-1].start
        ran = [*ran[:-1], Interval(start, max(start, ended_at))]
    if known.end.lost_at != OPEN:
        return _cut(ran, known.end.lost_at)
    ran = tuple(ran)
    # With one main task, they are usually its runs. Copies for 80,000 allocations would take 10 MB.
    for runs in known.tasks.runs.values():
        if runs == ran:
            return runs
    return ran


def _cut(runs: Sequence[Interval], moment: float) -> tuple[Interval, ...]:
    """Return *runs* without the time after *moment*."""
    return tuple(Interval(run.start, min(run.end, moment)) for run in runs if run.start <= moment)
