"""Derives the state and result of a batch run from the allocations of one job or child job. Pure."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from telemetry.jobs.work import UNKNOWN_WORK, Work
from telemetry.nomad.diagnosis import Fault, diagnose, failures
from telemetry.nomad.job_bodies import (
    NANOSECONDS,
    Allocation,
    Evaluation,
    Job,
    JobStub,
    PlacementFailure,
    TaskGroup,
    TaskState,
)
from telemetry.nomad.task_errors import NO_ERROR, TaskError, error_of, quote_of

SETTLED_SECONDS = 10.0
"""A run is over this long after its last allocation ends. Nomad places or announces a replacement after 5 s."""
REASON_LETTERS_MAX = 300

# Nomad marks such an allocation complete. Source: AllocTimeoutReasonMaxRunDuration in Nomad's structs.
_TIMED_OUT = "allocation exceeded max_run_duration"
_NO_CLIENT = "no client found"
_SET_UP = frozenset({"Task received by client", "Building Task Directory"})
"""Every task has these events, and they need no filter."""
_PREEMPTED = "killed for a job with a higher priority"
_MOVED = "killed by a drain or by nomad alloc stop"
KILLED = frozenset({_TIMED_OUT, _PREEMPTED, _MOVED})
"""The reasons of the runs that Nomad ended before they were done."""


class _NamedConstraints(NamedTuple):
    """The constraints that excluded clients in the evaluation that was created *at* that time."""

    constraints: tuple[str, ...]
    at: float


class FailedRun(NamedTuple):
    """Which run failed, where and why. *job* is the child's ID for a periodic or parameterized job."""

    job: str = ""
    group: str = ""
    reason: str = ""


class Result(NamedTuple):
    """A run that is over. Results sort by their end."""

    ended_at: float
    started_at: float
    failures: tuple[FailedRun, ...]
    was_stopped: bool


class RunDelay(NamedTuple):
    """A group or allocation of a run that is waiting to start. The longest wait sorts first."""

    since: float
    job: str
    group: str
    reason: str
    event: str = ""
    """The filtered last event of the task that waits. *reason* has it too."""
    failure: PlacementFailure | None = None
    """Why the scheduler has found no client."""


class RunError(NamedTuple):
    """The last task failure of an allocation. It is not stored."""

    reason: str = ""
    task: str = ""
    client: str = ""
    details: TaskError = NO_ERROR
    first_at: float = 0.0
    """When the allocation first failed, as far as its events go back."""
    last_at: float = 0.0
    allocation: str = ""
    node: str = ""


NO_RUN_ERROR = RunError()


class Stage(Enum):
    """The lifecycle stage of an allocation."""

    LIVE = auto()
    AWAITS_REPLACEMENT = auto()
    ENDED = auto()


class RunAttempt(NamedTuple):
    """The stored summary of an allocation."""

    modified: int
    group: str
    stage: Stage
    created_at: float
    ended_at: float
    reported_at: float
    """When the servers learned that it ended."""
    successor: str
    failure: str
    unstarted: Mapping[str, str] | None
    """The last event of each task that has not started; None until the client reports any task."""
    failures: int = 0
    """How often its most-failed task has failed."""
    error: RunError = NO_RUN_ERROR
    node: str = ""
    preempted_by: str = ""


@dataclass(slots=True)
class Run:
    """A child job or a plain batch job. Updates may arrive repeatedly and in any order."""

    job: str
    started_at: float
    """When the job was submitted."""
    is_child: bool = False
    attempts: dict[str, RunAttempt] = field(default_factory=dict)
    specs: Mapping[str, TaskGroup] | None = None
    """The groups of a job in a family. Other runs have those of their parent."""
    work: Work = UNKNOWN_WORK
    """Of a dispatched job, or a job in a family. Nomad's list of jobs does not show it."""
    was_placed: bool = False
    is_stopped: bool = False
    _is_dead: bool = False
    _modified: int = -1
    _queued: tuple[str, ...] = ()
    _queued_index: int = 0
    _reasons: Mapping[str, str] = field(default_factory=dict)
    _reasons_index: int = 0
    _failures: dict[str, PlacementFailure] = field(default_factory=dict)
    _constraints: dict[str, _NamedConstraints] = field(default_factory=dict)
    """By group. A later evaluation may hide them."""

    def status(self, job: Job | JobStub) -> bool:
        """Apply the job's status, and return whether anything changed."""
        before = (self.is_stopped, self._is_dead, self._queued, self.was_placed)
        if job.ModifyIndex > self._modified:
            self._modified, self.is_stopped, self._is_dead = job.ModifyIndex, job.Stop, job.Status == "dead"
        if isinstance(job, JobStub) and job.JobSummary is not None:
            groups = job.JobSummary.Summary or {}
            self._queue({name: group.Queued for name, group in groups.items()}, job.JobSummary.ModifyIndex)
            self.was_placed |= any(group.Complete or group.Failed or group.Lost for group in groups.values())
        return before != (self.is_stopped, self._is_dead, self._queued, self.was_placed)

    def stop(self, index: int) -> None:
        """Record that the job was stopped or purged at *index*."""
        if index >= self._modified:
            self._modified, self.is_stopped = index, True

    def evaluation(self, evaluation: Evaluation) -> bool:
        """Record the evaluation's placement failures, and return whether anything changed."""
        before = (self._queued, self._reasons)
        if evaluation.QueuedAllocations is not None:
            self._queue(evaluation.QueuedAllocations, evaluation.ModifyIndex)
        if evaluation.FailedTGAllocs and evaluation.ModifyIndex >= self._reasons_index:
            self._failures = {}
            for group, failure in evaluation.FailedTGAllocs.items():
                if failure.constraints:
                    self._constraints[group] = _NamedConstraints(
                        failure.constraints, evaluation.CreateTime / NANOSECONDS
                    )
                self._failures[group] = failure.with_constraints(self._known_constraints(group))
            self._reasons = {group: failure.reason for group, failure in self._failures.items()}
            self._reasons_index = evaluation.ModifyIndex
        return before != (self._queued, self._reasons)

    def allocation(self, allocation: Allocation, now: float, spec: TaskGroup | None = None) -> bool:
        """Record an allocation, and return whether it is newer than the stored version."""
        known = self.attempts.get(allocation.ID)
        if known is not None and allocation.ModifyIndex <= known.modified:
            return False
        attempt = _attempt(allocation, spec, now)
        if known is not None and known.stage is not Stage.LIVE:
            attempt = attempt._replace(reported_at=known.reported_at)
        self.attempts[allocation.ID], self.was_placed = attempt, True
        return True

    @property
    def is_active(self) -> bool:
        """Whether an allocation is live, or Nomad is still going to place one."""
        stages = {attempt.stage for attempt in self.attempts.values()}
        is_owed = bool(self._queued) or not self.was_placed or Stage.AWAITS_REPLACEMENT in stages
        return Stage.LIVE in stages or (is_owed and self._may_be_placed)

    def is_over(self, now: float) -> bool:
        """Return whether the run has ended, and Nomad has had the time to try again."""
        last = max((attempt.reported_at for attempt in self.attempts.values()), default=self.started_at)
        return not self.is_active and now - last >= SETTLED_SECONDS

    def rounds(self) -> list[list[RunAttempt]]:
        """Return the allocations by run, oldest first. A plain job runs again under the same ID."""
        found: list[list[RunAttempt]] = []
        busy_until = float("-inf")
        successors = {attempt.successor for attempt in self.attempts.values()}
        for name, attempt in sorted(self.attempts.items(), key=lambda item: item[1].created_at):
            is_resubmitted = busy_until <= self.started_at <= attempt.created_at
            follows = name in successors or attempt.created_at < busy_until + SETTLED_SECONDS
            if not found or not (self.is_child or (follows and not is_resubmitted)):
                found.append([])
            found[-1].append(attempt)
            busy_until = max(busy_until, attempt.ended_at)
        return found

    def placed_at(self) -> float | None:
        """Return when the run that is under way got its first allocation; None if there is none."""
        if not (self.attempts and self.is_active):
            return None
        last = self.rounds()[-1]
        return last[0].created_at if self.is_child or any(each.ended_at > self.started_at for each in last) else None

    def result(self, attempts: list[RunAttempt]) -> Result:
        """Return how one of the `rounds` ended."""
        failed = sorted(FailedRun(self.job, each.group, each.failure) for each in attempts if each.failure)
        # A lost client can report the end of a replaced allocation after later runs have ended.
        final = [each for each in attempts if not each.successor] or attempts
        return Result(max(each.ended_at for each in final), attempts[0].created_at, tuple(failed[:1]), self.is_stopped)

    def retries(self) -> tuple[int, FailedRun]:
        """Return how often the tasks of one slot have failed in the run that is under way, and the last failure."""
        if not (self.attempts and self.is_active):
            return 0, FailedRun()
        earlier: dict[str, tuple[int, FailedRun]] = {}
        found = [(0, FailedRun())]
        for name, each in sorted(self.attempts.items(), key=lambda item: item[1].created_at):
            count, last = earlier.get(name, found[0])
            chain = (
                count + each.failures,
                FailedRun(self.job, each.group, each.error.reason or "failed") if each.failures else last,
            )
            if each.successor:
                earlier[each.successor] = chain
            elif each.stage is not Stage.ENDED:
                found.append(chain)
        return max(found)

    def error_behind(self, failed: FailedRun) -> RunError:
        """Return the details of a failure, while Nomad has its allocation. `first_at` is that of the latest round."""
        attempts = self.rounds()[-1] if self.attempts else []
        errors = [each.error for each in attempts if each.group == failed.group and each.error.reason == failed.reason]
        return errors[-1]._replace(first_at=errors[0].first_at) if errors else NO_RUN_ERROR

    def never_placed(self, group: str) -> Result:
        """Return the result of a run that ended without an allocation, as sysbatch runs do when no client matches."""
        group = min(self._reasons, default=group)
        failed = FailedRun(self.job, group, self._unplaced_reason(group))
        return Result(self.started_at, self.started_at, (failed,), was_stopped=False)

    def unplaced(self) -> Iterator[RunDelay]:
        """Yield each group that needs a client and has no live allocation."""
        if not self._may_be_placed:
            return
        if not self.was_placed and not self._queued:
            yield RunDelay(self.started_at, self.job, "", "not scheduled yet")
        for group in self._queued:
            own = [attempt for attempt in self.attempts.values() if attempt.group == group]
            if all(attempt.stage is not Stage.LIVE for attempt in own):
                since = max([self.started_at, *(attempt.ended_at for attempt in own)])
                yield RunDelay(since, self.job, group, self._unplaced_reason(group), failure=self._failures.get(group))

    def pending(self, main_tasks: Mapping[str, frozenset[str]]) -> Iterator[RunDelay]:
        """Yield each allocation with a main task that has not started. *main_tasks* has their names by group."""
        for attempt in self.attempts.values():
            if attempt.stage is not Stage.LIVE:
                continue
            if attempt.unstarted is None:
                yield RunDelay(attempt.created_at, self.job, attempt.group, "the client has not started the allocation")
            elif tasks := main_tasks.get(attempt.group, frozenset()).intersection(attempt.unstarted):
                event = attempt.unstarted[min(tasks)]
                reason = f"task {min(tasks)} is pending: {event}".removesuffix(": ")
                yield RunDelay(attempt.created_at, self.job, attempt.group, reason[:REASON_LETTERS_MAX], event)

    @property
    def _may_be_placed(self) -> bool:
        return not (self.is_stopped or self._is_dead)

    def _queue(self, counts: Mapping[str, int], index: int) -> None:
        if index >= self._queued_index:
            self._queued, self._queued_index = tuple(sorted(name for name in counts if counts[name] > 0)), index

    def _known_constraints(self, group: str) -> tuple[str, ...]:
        """Return the constraints that Nomad has named since the job was last submitted."""
        named = self._constraints.get(group)
        return named.constraints if named and named.at >= self.started_at else ()

    def _unplaced_reason(self, group: str) -> str:
        return f"{_NO_CLIENT}: {self._reasons.get(group, '')}".removesuffix(": ")[:REASON_LETTERS_MAX]


def _attempt(allocation: Allocation, spec: TaskGroup | None, now: float) -> RunAttempt:
    reported_at = min(allocation.ModifyTime / NANOSECONDS, now)
    created_at = allocation.CreateTime / NANOSECONDS
    if allocation.is_wanted:
        stage, ended_at = Stage.LIVE, float("inf")
    else:
        is_replaced_later = allocation.FollowupEvalID and not allocation.NextAllocation
        stage = Stage.AWAITS_REPLACEMENT if is_replaced_later else Stage.ENDED
        # A task's end time comes from the client's clock, which may differ from the servers' clock.
        ended_at = max(created_at, min(allocation.ended_at, reported_at))
    states = allocation.TaskStates or {}
    unstarted = {
        task: _last_event(state, allocation, spec) for task, state in states.items() if _has_not_started(state)
    }
    may_have_failed = stage is not Stage.LIVE or any(state.Restarts for state in states.values())
    failed = [fault for fault in diagnose(allocation) if fault.counted_at] if may_have_failed else []
    # A client keeps ten events for each task, but counts all restarts.
    restarts = max((states[each.task].Restarts for each in failed), default=0)
    return RunAttempt(
        modified=allocation.ModifyIndex,
        group=allocation.TaskGroup,
        stage=stage,
        created_at=created_at,
        ended_at=ended_at,
        reported_at=reported_at,
        successor=allocation.NextAllocation or "",
        failure="" if allocation.NextAllocation else _failure(allocation),
        unstarted=unstarted if states else None,
        failures=restarts + (allocation.ClientStatus == "failed"),
        error=_error(failed, allocation, spec),
        node=allocation.NodeID,
        preempted_by=allocation.preempted_by,
    )


def _error(failed: list[Fault], allocation: Allocation, spec: TaskGroup | None) -> RunError:
    if not failed:
        return NO_RUN_ERROR
    last = max(failed, key=lambda fault: (fault.counted_at, fault.task))
    return RunError(
        reason=last.reason,
        task=last.task,
        client=allocation.NodeName,
        details=error_of(last, spec),
        first_at=failed[0].at,
        last_at=last.at,
        allocation=allocation.ID,
        node=allocation.NodeID,
    )


def _has_not_started(state: TaskState) -> bool:
    return state.State == "pending" and (state.StartedAt is None or state.StartedAt.year == 1)


def _last_event(state: TaskState, allocation: Allocation, spec: TaskGroup | None) -> str:
    if not state.Events:
        return ""
    event = state.Events[-1]
    if event.DisplayMessage in _SET_UP:
        return event.DisplayMessage
    return quote_of(event.DisplayMessage, allocation, spec) or event.Type


def _failure(allocation: Allocation) -> str:
    """Return why an allocation failed, or "" if it did not."""
    if allocation.ClientDescription == _TIMED_OUT:
        return _TIMED_OUT
    if allocation.ClientStatus == "failed":
        last = max(failures(allocation), default=None)
        return "failed" if last is None else last.reason
    if allocation.was_lost:
        return "lost"
    # Nomad marks a killed allocation as complete, like one that has finished its work.
    if allocation.DesiredStatus == "evict":
        return _PREEMPTED
    return _MOVED if was_killed(allocation) else ""


def was_killed(allocation: Allocation) -> bool:
    """Return whether Nomad moved the allocation off its client before the tasks had ended by themselves."""
    if allocation.DesiredTransition is None or not allocation.DesiredTransition.Migrate:
        return False
    states = (allocation.TaskStates or {}).values()
    has_ended = allocation.ClientStatus == "complete"
    is_killed = any(event.Type in {"Killing", "Killed"} for state in states for event in state.Events or ())
    return allocation.DesiredStatus == "stop" and (is_killed or not has_ended)
