"""When the tasks of one allocation ran, and how they failed. Pure.

Everything is derived from Nomad's task states and timestamps, so a process that starts later gets the same result. A
client keeps ten events per task, so each function also takes what earlier states have shown.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import msgspec

from telemetry.alerting.causes import Cause, cause_in, symptom_in
from telemetry.jobs.intervals import OPEN, Interval, union
from telemetry.nomad.diagnosis import AFTER_WORK, BY_PERSON, BY_TEMPLATE, Failure, Fault, Kind, diagnose
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Role, TaskGroup, TaskState, seconds_of
from telemetry.nomad.task_errors import NO_ERROR, TaskError, error_of

EVENTS_KEPT = 10
HISTORY_MAX = 30
"""Maximum recent runs remembered per task, and failures per allocation."""

_ENDING_EVENTS = frozenset({"Terminated", "Killed", "Restarting", "Not Restarting", "Failed Restoring Task"})


class Restart(NamedTuple):
    """A restart that a person, a template or a new token requested, or that follows finished work. It is no failure."""

    at: float
    task: str
    reason: str
    is_of_main_task: bool

    @property
    def is_by_template(self) -> bool:
        """Whether a template requested it."""
        return self.reason == BY_TEMPLATE

    @property
    def is_by_person(self) -> bool:
        """Whether it was requested through Nomad's API."""
        return self.reason == BY_PERSON

    @property
    def is_after_work(self) -> bool:
        """Whether the task had worked steadily, and had exited with code 0."""
        return self.reason == AFTER_WORK


class Faults(NamedTuple):
    """What has interrupted an allocation. The tuples are in the order of time."""

    failures: tuple[Failure, ...] = ()
    restarts: tuple[Restart, ...] = ()
    ended_by: str = ""
    """Why the whole allocation ended, as a sentence."""
    cause: Cause | None = None
    """The last cause in its events that other jobs can share."""
    symptom: Cause | None = None
    """What Nomad says about its last failure."""
    error: TaskError = NO_ERROR
    """The details of the last of *failures*."""
    preempted_by: str = ""
    """The ID of the allocation that has taken its room."""

    @property
    def may_lack_restarts(self) -> bool:
        """Whether older restarts may have been dropped."""
        return len(self.restarts) >= HISTORY_MAX

    def error_of(self, failure: Failure) -> TaskError:
        """Return the details of *failure*. Only those of the last failure are kept."""
        return self.error if self.failures[-1] == failure else NO_ERROR


NO_FAULTS = Faults()


class _Edge(msgspec.Struct, order=True, gc=False):
    """The start or the end of a run."""

    at: float
    is_start: bool


def faults_after(known: Faults, allocation: Allocation, roles: Mapping[str, Role], spec: TaskGroup) -> Faults:
    """Return the *known* faults together with those in a newer state of the allocation."""
    diagnosed = diagnose(allocation)
    if not diagnosed and not known.ended_by:
        return known
    failures = {(failure.at, failure.task): failure for failure in known.failures}
    restarts = set(known.restarts)
    cause = known.cause
    ended_by = ""
    last = next((fault for fault in reversed(diagnosed) if fault.task), None)
    error = known.error
    for fault in diagnosed:
        key = fault.counted_at, fault.task
        # Keep the first diagnosis, because Nomad drops the causing event before the restart event.
        if fault.counted_at and key not in failures and not _was_read(fault, known.restarts):
            failures[key] = Failure(fault.counted_at, fault.task, fault.reason)
            if key == max(failures):
                error = error_of(fault, spec)
        if fault.kind is Kind.RESTART:
            restarts.add(Restart(fault.at, fault.task, fault.reason, is_of_main_task=fault.task not in roles))
        if not fault.task:
            ended_by = fault.reason
        cause = cause_in(fault) or cause
    return Faults(
        failures=tuple(sorted(failures.values())[-HISTORY_MAX:]),
        restarts=tuple(sorted(restarts)[-HISTORY_MAX:]),
        ended_by=ended_by,
        cause=cause,
        symptom=symptom_in(last) if last else known.symptom,
        error=error,
        preempted_by=allocation.preempted_by,
    )


def _was_read(fault: Fault, restarts: Sequence[Restart]) -> bool:
    """Return whether *fault* precedes a known restart. Finished work looks like a failure once its start is dropped."""
    return any(restart.task == fault.task and fault.at <= restart.at for restart in restarts)


def dead_sidecars(allocation: Allocation, roles: Mapping[str, Role], faults: Faults) -> tuple[str, ...]:
    """Return the sidecars that should run and do not."""
    found = []
    for task, state in (allocation.TaskStates or {}).items():
        if roles.get(task) is not Role.SIDECAR or state.State == "running" or state.is_paused:
            continue
        # A task that finished successfully was no sidecar in a job version that has not been read.
        has_finished = state.State == "dead" and all(failure.task != task for failure in faults.failures)
        if not has_finished:
            found.append(task)
    return tuple(found)


def dropped_until(state: TaskState) -> float:
    """Return the time before which the client has dropped the events of a restarted task, or 0."""
    if state.Restarts and state.Events and len(state.Events) >= EVENTS_KEPT:
        return state.Events[0].Time / NANOSECONDS
    return 0.0


def unseen_part(known: Sequence[Interval], state: TaskState) -> Interval | None:
    """Return the part of the last *known* run in which the task may have been restarted, if Nomad has dropped restarts."""
    listed = sum(event.Type == "Restarting" for event in state.Events or ())
    if not known or known[-1].end != OPEN or state.Restarts <= listed:
        return None
    part = Interval(known[-1].start, dropped_until(state))
    return part if part.seconds > 0 else None


def unread_gap(known: Sequence[Interval], state: TaskState) -> Interval | None:
    """Return the time after the last *known* run in which the task may have run, because Nomad has dropped its events."""
    if not known or known[-1].end == OPEN:
        return None
    part = Interval(known[-1].end, dropped_until(state))
    return part if part.seconds > 0 else None


def runs_after(
    known: Sequence[Interval], state: TaskState, *, created_at: float, changed_at: float
) -> tuple[Interval, ...]:
    """Return when a task ran, by the *known* runs and a newer *state*. The times are those of its allocation."""
    runs: list[Interval] = []
    for edge in sorted(_edges(known, state, created_at)):
        is_running = bool(runs) and runs[-1].end == OPEN
        if edge.is_start and not is_running:
            runs.append(Interval(edge.at, OPEN))
        elif is_running and not edge.is_start:
            runs[-1] = Interval(runs[-1].start, edge.at)
        elif not runs:
            runs.append(Interval(edge.at, edge.at))  # Nomad has dropped this run's start event.
    if runs:
        runs[-1] = _corrected(runs[-1], state, changed_at)
    return _thinned(runs)


def with_pauses(runs: Sequence[Interval], state: TaskState, changed_at: float) -> Sequence[Interval]:
    """Count pauses as runs, not outages. Source: nomad/structs/task_sched.go; not tested on Enterprise."""
    events = state.Events or ()
    pauses = []
    for pause in [event for event in events if event.Type == "Pausing"]:
        resumes = (event.Time for event in events if event.Type in {"Running", "Started"} and event.Time > pause.Time)
        end = min(resumes, default=OPEN) / NANOSECONDS
        if end == OPEN and not state.is_paused:
            end = changed_at
        pauses.append(Interval(pause.Time / NANOSECONDS, end))
    if state.is_paused:
        last_end = runs[-1].end if runs else OPEN
        pauses.append(Interval(min(changed_at, last_end), OPEN))
    return union([*runs, *pauses]) if pauses else runs


def _edges(known: Sequence[Interval], state: TaskState, created_at: float) -> list[_Edge]:
    edges = []
    for run in known:
        if run.start < run.end:
            edges.append(_Edge(run.start, is_start=True))
        if run.end != OPEN:
            edges.append(_Edge(run.end, is_start=False))
    for event in state.Events or ():
        is_start = event.Type == "Started"
        if is_start or event.Type in _ENDING_EVENTS:
            edges.append(_Edge(event.Time / NANOSECONDS, is_start))
    if started_at := seconds_of(state.StartedAt):
        # Nomad may have dropped the "Started" event. If not, its time differs from `StartedAt` by microseconds.
        if not any(edge.is_start and abs(edge.at - started_at) < 1 for edge in edges):
            edges.append(_Edge(started_at, is_start=True))
    elif state.State == "running":
        edges.append(_Edge(created_at, is_start=True))
    return edges


def _corrected(last_run: Interval, state: TaskState, changed_at: float) -> Interval:
    """Where the events and the state disagree, the state is right."""
    if state.State == "running":
        return Interval(last_run.start, OPEN)
    if last_run.end != OPEN:
        return last_run
    last_event_at = max((event.Time for event in state.Events or ()), default=0) / NANOSECONDS
    end = seconds_of(state.FinishedAt) or last_event_at or changed_at
    return Interval(last_run.start, max(last_run.start, end))


def _thinned(runs: list[Interval]) -> tuple[Interval, ...]:
    """Keep the recent runs, and each older run that lasted more whole seconds than every later one.

    The last run of any given length is therefore known, however many shorter ones follow.
    """
    if len(runs) <= HISTORY_MAX:
        return tuple(runs)
    older = []
    longest = 0.0
    for run in reversed(runs[:-HISTORY_MAX]):
        if run.seconds // 1 > longest:
            older.append(run)
            longest = run.seconds // 1
    return (*reversed(older[: 2 * HISTORY_MAX]), *runs[-HISTORY_MAX:])
