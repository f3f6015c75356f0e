"""The lifecycle of one allocation of a service or system job: when it served, failed and ended. Pure.

Everything is derived from Nomad's task states and timestamps, so an exporter that starts later gets the same result. A
client keeps ten events per task; the exporter remembers older events that it has seen.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from functools import reduce
from sys import intern
from typing import NamedTuple

from telemetry.jobs.spans import OPEN, Span, overlap, union, without
from telemetry.judging.causes import Cause, cause_in
from telemetry.nomad.diagnosis import BY_TEMPLATE, SETUP, Failure, Kind, diagnose, waiting
from telemetry.nomad.job_bodies import (
    NANOSECONDS,
    Allocation,
    Role,
    TaskState,
    seconds_of,
)

LOST_SECONDS = 15.0
"""An allocation stopped serving this long before Nomad marked it lost: a missed heartbeat takes 10 to 30 s to notice."""
EVENTS_KEPT = 10
RECOVERED_SECONDS = 30.0
"""How long a group must serve to end an outage. A task that runs for only seconds has not recovered."""
LOOP_SECONDS = 90.0
HISTORY_MAX = 30
"""Maximum runs remembered per task, and failures per allocation."""

_ENDS = frozenset({"Terminated", "Killed", "Restarting", "Not Restarting", "Failed Restoring Task"})
_OVER = frozenset({"complete", "failed", "lost"})


class Barrier(Enum):
    """Why users cannot reach an allocation whose tasks run. The value says so in an alert."""

    CANARY = "A canary runs, but lacks the tags of the service."
    CATALOG = "A service is missing from Nomad's catalog."
    CLIENT = "Its client does not answer, although Nomad still lists the client as ready."
    DISCONNECTED = "Its client is disconnected."


@dataclass(slots=True)
class Standing:
    """An allocation's current state. *status* is Nomad's or "paused"; "running" requires all main tasks to run."""

    slot: str
    status: str
    created_at: float
    started_at: float
    modified: int
    has_started: bool


class Loop(NamedTuple):
    """Restarts of a task by its templates, each within `LOOP_SECONDS` of the last."""

    task: str
    first_at: float
    last_at: float


@dataclass(slots=True, eq=False)
class Member:
    """One allocation. *since* is when its client status and its desired status last changed."""

    standing: Standing
    created_index: int = 0
    node: str = ""
    client: str = ""
    """The name of its client."""
    desired: str = "run"
    client_status: str = ""
    since: float = 0.0
    replacement: str = ""
    is_rescheduled: bool = False
    is_migrated: bool = False
    is_collected: bool = False
    has_vanished: bool = False
    """Whether Nomad collected it before the exporter saw why it ended."""
    is_stopped_by_revert: bool = False
    """Whether a revert stopped the job and so ended the allocation. That is not a replacement, so no grace applies."""
    forgotten_until: float = 0.0
    """Nomad dropped a main task's events before this time, and the exporter never saw them. 0 if none are missing."""
    stopped_at: float = OPEN
    """The earliest known time at which Nomad stopped the allocation."""
    healthy_at: float = OPEN
    unhealthy_at: float = OPEN
    spans: list[Span] = field(default_factory=list)
    """The periods in which all main tasks ran."""
    failures: list[Failure] = field(default_factory=list)
    ended_by: str = ""
    """Why the whole allocation ended, as a sentence."""
    restarts: tuple[tuple[float, str], ...] = ()
    """The time and description of each main task restart that an operator or a template requested."""
    loop: Loop | None = None
    waiting: str = ""
    """Which main task does not run, as a sentence."""
    dead_sidecars: tuple[str, ...] = ()
    origin: Cause | None = None
    """The last cause in its events that other jobs can share."""
    is_canary: bool = False
    barrier: Barrier | None = None
    promoted_at: float = 0.0
    _barred: tuple[Span, ...] = ()
    """The periods with a barrier."""
    _is_loss_undated: bool = False
    """Whether the time of the loss is unknown, because the client returned before the exporter noticed the loss."""
    _lost_at: float = OPEN
    """When it stopped serving, if its client was lost without confirming a stop."""
    _runs: dict[str, list[Span]] = field(default_factory=dict)

    @property
    def is_wanted(self) -> bool:
        """Whether Nomad wants it to run, and it has not ended."""
        return self.desired == "run" and self.client_status not in _OVER

    @property
    def runs(self) -> bool:
        """Whether it is wanted and all its main tasks run."""
        return self.desired == "run" and self.standing.status == "running"

    @property
    def serves(self) -> bool:
        """Whether it runs and users can reach it."""
        return self.desired == "run" and self.standing.status == "running" and self.barrier is None

    @property
    def served(self) -> list[Span]:
        """The periods in which it served."""
        return without(self.spans, list(self._barred)) if self._barred else self.spans

    @property
    def is_lost(self) -> bool:
        """Whether its client is or was gone."""
        return (
            self.client_status in {"lost", "unknown"}
            or self.barrier in {Barrier.CLIENT, Barrier.DISCONNECTED}
            or self._lost_at != OPEN
        )

    @property
    def is_paused(self) -> bool:
        """Whether a main task is paused on purpose while the others run. A pause does not interrupt `spans`."""
        return self.is_wanted and self.standing.status == "paused"

    @property
    def was_healthy(self) -> bool:
        """Whether Nomad has ever marked the allocation healthy."""
        return self.healthy_at != OPEN

    @property
    def is_unknown(self) -> bool:
        """Whether the allocation should run but its client is disconnected."""
        return self.desired == "run" and (
            self.client_status == "unknown" or (self.barrier is Barrier.DISCONNECTED and self.runs)
        )

    @property
    def is_heard(self) -> bool:
        """Whether its status comes from its client. `collect` sets "complete" without a word from the client."""
        is_assumed = self.is_collected and self.client_status == "complete"
        return not self.is_lost and not is_assumed

    @property
    def failed_at(self) -> float:
        """When it first failed, or was lost or found unhealthy; `OPEN` if it never was."""
        ended = self.since if self.client_status in {"failed", "lost"} else OPEN
        return min(self.failures[0].at / NANOSECONDS if self.failures else OPEN, self.unhealthy_at, ended)

    @property
    def first_sign_at(self) -> float:
        """From when it can show an outage. It may have served until its forgotten events, despite an older failure."""
        return max(self.failed_at, self.forgotten_until) if self.forgotten_until else self.standing.created_at

    def ran_until(self, moment: float) -> bool:
        """Return whether it is still wanted, or was lost with its client after *moment*."""
        return self.is_wanted or (self.client_status == "lost" and self.since >= moment)

    def was_stopped_at(self, moment: float) -> bool:
        """Return whether the allocation stopped serving at *moment* only because Nomad stopped it on purpose."""
        if self.is_stopped_by_revert or self.desired != "stop" or self.client_status in {"failed", "lost", "unknown"}:
            return False
        if self._lost_at != OPEN:
            return False
        has_crashed = bool(self.failures) and self.failures[-1].at / NANOSECONDS >= moment
        return bool(self.spans) and self.spans[-1].end == moment and not has_crashed

    def take(self, allocation: Allocation, roles: Mapping[str, Role]) -> None:
        """Apply a newer state of the allocation. *roles* holds the tasks that have a `lifecycle`."""
        self.is_collected, self.has_vanished, self.standing.modified = False, False, allocation.ModifyIndex
        self.replacement = allocation.NextAllocation or ""
        if self.client_status == "lost":
            # Ignore the task times. A returning client reports that its tasks have just ended, although they may have
            # died when the client did.
            self.desired = allocation.DesiredStatus
            return
        status = "lost" if allocation.was_lost else allocation.ClientStatus
        # Do not backdate the loss for a disconnected client: its tasks may have run long after the missed heartbeat.
        unnoticed = LOST_SECONDS if status == "lost" and self.client_status != "unknown" else 0.0
        self._is_loss_undated = status != allocation.ClientStatus
        if (status, allocation.DesiredStatus) != (self.client_status, self.desired):
            # Nomad stops a failed or lost allocation when it replaces it. Keep the original end time.
            if self.client_status not in _OVER or status not in _OVER:
                self.since = allocation.ModifyTime / NANOSECONDS
            self.client_status, self.desired = intern(status), intern(allocation.DesiredStatus)
            self.stopped_at = OPEN if self.desired == "run" else min(self.stopped_at, self.since)
        self.node, self.created_index = intern(allocation.NodeID), allocation.CreateIndex or allocation.ModifyIndex
        self.client = intern(allocation.NodeName)
        self.is_rescheduled = allocation.RescheduleTracker is not None
        self.is_migrated = allocation.DesiredTransition is not None and bool(allocation.DesiredTransition.Migrate)
        self.is_canary = allocation.DeploymentStatus is not None and allocation.DeploymentStatus.Canary
        if (health := allocation.DeploymentStatus) is not None and health.Healthy is not None:
            judged_at = seconds_of(health.Timestamp) or self.since
            self.healthy_at = min(self.healthy_at, judged_at if health.Healthy else OPEN)
            if self.desired == "run":  # Nomad also marks an allocation unhealthy if it is stopped while starting.
                self.unhealthy_at = OPEN if health.Healthy else judged_at
        self._take_faults(allocation, roles)
        states = allocation.TaskStates or {}
        main = {name: state for name, state in states.items() if name not in roles}
        is_running = self.client_status == "running" and all(state.State == "running" for state in main.values())
        standing = self.standing
        standing.status = "pending" if self.client_status == "running" and not is_running else self.client_status
        stopped = [state.is_paused for state in main.values() if state.is_paused or state.State != "running"]
        if stopped and all(stopped) and self.client_status in {"pending", "running"}:
            standing.status = "paused"
        self._take_runs(main, allocation, self.since - unnoticed)
        if self._lost_at != OPEN:
            self._end_with_loss()
        standing.started_at = self.spans[-1].start if is_running and self.spans else 0.0
        standing.has_started = bool(main) and all(seconds_of(state.StartedAt) for state in main.values())
        self.waiting = wait.reason if not is_running and (wait := waiting(allocation, roles)) else ""
        self.dead_sidecars = tuple(
            name
            for name, state in states.items()
            if roles.get(name) is Role.SIDECAR and state.State != "running" and not state.is_paused
            # Skip a task that finished successfully: it was not a sidecar in this allocation's job version.
            if state.State != "dead" or any(each.task == name for each in self.failures)
        )

    def bar(self, barrier: Barrier | None, since: float, now: float) -> None:
        """Record the present barrier, which began at *since*."""
        if barrier is self.barrier:
            return
        if self.barrier is Barrier.CANARY:
            # A promotion has no timestamp. If it is noticed late, the canary may have served all along.
            self._barred, self.promoted_at = (), now
        elif self.barrier is not None:
            self._barred = (*self._barred[-HISTORY_MAX:-1], Span(self._barred[-1].start, now))
        if barrier is not None:
            self._barred = tuple(union([*self._barred, Span(since, OPEN)]))
        self.barrier = barrier

    def replaced_at(self, moment: float) -> None:
        """Record when the replacement was placed. Any loss happened before that, whatever the client reports later."""
        self.stopped_at = min(self.stopped_at, moment)
        if self._is_loss_undated and moment < self.since:
            self.since, last = moment, moment - LOST_SECONDS
            self.spans = [Span(start, max(start, min(end, last))) for start, end in self.spans if start <= moment]

    def lose_if_stopping(self, noticed_at: float) -> None:
        """Count the allocation as lost if its client, whose loss was noticed at *noticed_at*, has not confirmed a stop.

        Nomad can leave such an allocation "running", and its replacement then waits for it until the client returns.
        """
        is_stopping = self.desired != "run" and self.client_status == "running"
        if is_stopping and self.spans and self.spans[0].start < noticed_at and self._lost_at == OPEN:
            start, end = self.spans[-1]
            self._lost_at = max(start, min(end, noticed_at - LOST_SECONDS))
            self._end_with_loss()

    def _end_with_loss(self) -> None:
        """Drop the run time after the loss, which a returning client reports."""
        self.spans = [Span(start, min(end, self._lost_at)) for start, end in self.spans if start <= self._lost_at]

    def collect(self, now: float) -> None:
        """Mark the allocation as garbage-collected. If its end was not seen, assume that it ended *now*."""
        self.is_collected = True
        if self.client_status not in _OVER:
            self.has_vanished = self.runs and not self.is_lost
            self.client_status = self.standing.status = "complete"
            self.since = now
            self.spans = [Span(start, min(end, now)) for start, end in self.spans]

    def _take_faults(self, allocation: Allocation, roles: Mapping[str, Role]) -> None:
        faults = diagnose(allocation)
        if not faults:
            self.ended_by, self.restarts = "", ()
            return
        counted = (Failure(each.counted_at, each.task, each.reason) for each in faults if each.counted_at)
        # Keep the first diagnosis of a failure, because Nomad drops the causing event before the restart event.
        self.failures = sorted({each[:2]: each for each in (*counted, *self.failures)}.values())[-HISTORY_MAX:]
        setups = [each for each in self.failures if each.reason == SETUP]
        self.failures = [each for each in self.failures if each not in setups[1:]]
        self.origin = next(filter(None, map(cause_in, reversed(faults))), self.origin)
        self.ended_by = next((each.reason for each in faults if not each.task), "")
        restarts = (each for each in faults if each.kind is Kind.RESTART and each.task not in roles)
        self.restarts = tuple((each.at, f"Task {each.task} was {each.reason}.") for each in restarts)
        for each in faults:
            last = self.loop or Loop("", 0.0, 0.0)
            if each.reason == BY_TEMPLATE and each.at > last.last_at:
                self.loop = Loop(
                    each.task, last.first_at if each.at - last.last_at <= LOOP_SECONDS else each.at, each.at
                )

    def _take_runs(self, main: Mapping[str, TaskState], allocation: Allocation, ended_at: float) -> None:
        """Update `spans`. Unless the allocation is wanted and running, a run with no reported end stops at *ended_at*.

        That includes a stopped allocation: a dead client never reports its end, and Nomad does not mark it lost.
        """
        created_at, changed_at = allocation.CreateTime / NANOSECONDS, allocation.ModifyTime / NANOSECONDS
        for name, state in main.items():
            if name not in self._runs and state.Restarts and state.Events and len(state.Events) >= EVENTS_KEPT:
                self.forgotten_until = max(self.forgotten_until, state.Events[0].Time / NANOSECONDS)
            self._runs[name] = _runs(self._runs.get(name, []), state, self.since, created_at)
        if main:
            spans = reduce(overlap, (_with_pauses(self._runs[name], state, changed_at) for name, state in main.items()))
        else:
            spans = [Span(created_at, OPEN)] if self.client_status == "running" else self.spans
        goes_on = self.desired == "run" and (self.client_status == "running" or self.is_paused)
        if spans and spans[-1].end == OPEN and not goes_on:
            start = spans[-1].start
            spans = [*spans[:-1], Span(start, max(start, ended_at))]
        self.spans = spans


def _with_pauses(runs: list[Span], state: TaskState, changed_at: float) -> list[Span]:
    """Count pauses as runs, not outages. Source: nomad/structs/task_sched.go; not tested on Enterprise."""
    events, pauses = state.Events or (), []
    for start in (each.Time for each in events if each.Type == "Pausing"):
        ends = (each.Time / NANOSECONDS for each in events if each.Type in {"Running", "Started"} and each.Time > start)
        pauses.append(Span(start / NANOSECONDS, min(ends, default=OPEN if state.is_paused else changed_at)))
    if state.is_paused:
        pauses.append(Span(min(changed_at, runs[-1].end if runs else OPEN), OPEN))
    return union([*runs, *pauses]) if pauses else runs


def _runs(known: list[Span], state: TaskState, changed_at: float, created_at: float) -> list[Span]:
    """Return when a task ran, by its *state* and the runs that are *known* from earlier states."""
    marks = [(span.start, True) for span in known if span.start < span.end]
    marks += [(span.end, False) for span in known if span.end != OPEN]
    events = (event for event in state.Events or () if event.Type == "Started" or event.Type in _ENDS)
    marks += [(event.Time / NANOSECONDS, event.Type == "Started") for event in events]
    if started_at := seconds_of(state.StartedAt):
        # Nomad may have dropped the "Started" event. If not, its time differs from `StartedAt` by microseconds.
        is_listed = any(is_start and abs(at - started_at) < 1 for at, is_start in marks)
        marks += [] if is_listed else [(started_at, True)]
    elif state.State == "running":
        marks.append((created_at, True))
    runs: list[Span] = []
    for at, is_start in sorted(marks):
        is_open = bool(runs) and runs[-1].end == OPEN
        if is_start and not is_open:
            runs.append(Span(at, OPEN))
        elif is_open and not is_start:
            runs[-1] = Span(runs[-1].start, at)
        elif not runs:
            runs.append(Span(at, at))  # Nomad has dropped this run's start event.
    # Where events and state disagree, the state is right.
    if runs and state.State == "running":
        runs[-1] = Span(runs[-1].start, OPEN)
    elif runs and runs[-1].end == OPEN:
        last_event = max((event.Time for event in state.Events or ()), default=0) / NANOSECONDS
        end = seconds_of(state.FinishedAt) or last_event or changed_at
        runs[-1] = Span(runs[-1].start, max(runs[-1].start, end))
    if len(runs) <= HISTORY_MAX:
        return runs
    # An outage counts from the last long run, however many short ones follow.
    last_long = max(runs[:-HISTORY_MAX], key=lambda run: (min(run.end - run.start, RECOVERED_SECONDS), run.start))
    return [last_long, *runs[-HISTORY_MAX:]]
