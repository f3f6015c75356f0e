"""The runs of a batch job, including the children of a periodic or parameterized job, or the jobs of a family. Pure.

Results and ages come from Nomad's timestamps, so a restarted exporter gets the same results for every run that Nomad
still has. The last results are also stored, because Nomad collects finished runs.
"""

import math
import re
from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from telemetry.alerting.records import Ending
from telemetry.catalogue import workload as series
from telemetry.jobs.attempts import (
    NO_RUN_ERROR,
    SETTLED_SECONDS,
    FailedRun,
    Result,
    Run,
    RunAttempt,
    RunDelay,
    RunError,
)
from telemetry.jobs.dispatch_values import DispatchValues
from telemetry.jobs.failure_log import FailureLog, StoredFailures
from telemetry.jobs.outcomes import StoredExpectation
from telemetry.jobs.owner import Owner
from telemetry.jobs.work import SAME_WORK, Work, dispatched_work, member_work
from telemetry.metrics.registry import Sampled
from telemetry.nomad.diagnosis import NO_SECRET, is_about_vault
from telemetry.nomad.job_bodies import (
    NANOSECONDS,
    Allocation,
    Evaluation,
    Job,
    JobStub,
    Schedule,
    TaskGroup,
)
from telemetry.shared.cron import Cron, CronError

__all__ = ["SETTLED_SECONDS", "FailedRun", "Run", "Runs", "lineage"]

FAILED_SECONDS = 3_600.0
USUAL_MIN, USUAL_MAX = 3, 10
ENDED_MAX = 1_000
"""Maximum failed runs counted per job in the last hour."""
RUNS_EACH = 20
"""How many of the last runs of a job the history keeps."""
RECENT_RUNS = 100
"""How many of the last runs show the usual share of failures."""
_WAIT_SECONDS_MIN = 5.0
"""Shorter waits are not exported: every run waits briefly, and each would create a new series."""
_LAST_INDEX = 2**64
STEADY_RUNS = 3
"""A periodic job that fails again within this many runs is flapping, and must then succeed this often in a row."""
_RELAPSE = re.compile(rf"Fs{{1,{STEADY_RUNS - 1}}}F+s{{0,{STEADY_RUNS - 1}}}$")
_RESTORED = ""
"""The job ID under which stored results are kept."""


class StoredFamily(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """A `FamilyMemory`, and the job whose settings the family has. That job is "" if the family is no longer watched."""

    created: dict[str, int]
    submitted_at: float
    last_member: str = ""
    kind: str = ""
    meta: dict[str, str] = {}


class StoredRuns(msgspec.Struct, frozen=True, omit_defaults=True):
    """A batch job's saved state. *index* is the Raft index of its version, and *owner* has team, severity and runbook."""

    key: tuple[str, str]
    index: int
    results: tuple[Result, ...] = ()
    started_at: float = 0.0
    children: int = 0
    owner: tuple[str, str, str] | None = None
    """Set for a periodic job with alerts, whose loss is reported."""
    vanished_at: float = 0.0
    log: StoredFailures | None = None
    family: StoredFamily | None = None
    expected: StoredExpectation | None = None


class Timing(NamedTuple):
    """How long the present runs have waited or taken, in seconds, and how overdue the next one is."""

    wait: RunDelay | None = None
    running: float = 0.0
    late: float = 0.0
    blocked: float = 0.0


def lineage(job: str) -> Iterator[str]:
    """Yield *job* and the IDs that its parents can have: Nomad begins a child's ID with its parent's and a slash."""
    while job:
        yield job
        job = job.rpartition("/")[0]


class _JobResult(NamedTuple):
    """A result, with the job under which it is stored."""

    result: Result
    job: str


class _NewResult(NamedTuple):
    """A result that the log of failures has yet to get."""

    result: Result
    job: str
    work: Work


def _results_of(entries: set[_JobResult]) -> tuple[Result, ...]:
    return tuple(entry.result for entry in sorted(entries))


@dataclass(slots=True)
class Runs:
    """All runs of a job. Pass in the job, then its children, then allocations and evaluations. Repeats are harmless."""

    cron: tuple[Cron, ...] = ()
    may_overlap: bool = True
    started_at: float = 0.0
    ended_at: float = 0.0
    registered_at: float = 0.0
    known_at: float = 0.0
    duration: float | None = None
    last_failed: bool = False
    last_failure: FailedRun = field(default_factory=FailedRun)
    failed: list[float] = field(default_factory=list)
    usual: list[float] = field(default_factory=list)
    open: dict[str, Run] = field(default_factory=dict)
    """The runs that are not over, or that changed since the last `look`."""
    name: str = ""
    problem: str = ""
    """Why the schedule cannot be read."""
    failed_at: float = 0.0
    succeeded_at: float = 0.0
    """When the last failed run and the last successful run ended."""
    is_flapping: bool = False
    timing: Timing = field(default_factory=Timing)
    results: tuple[Result, ...] = ()
    """The last results and the failures that were known at the last change, for the history."""
    specs: dict[str, TaskGroup] = field(default_factory=dict)
    """The job's groups, by name."""
    is_family: bool = False
    recent: tuple[Result, ...] = ()
    """The last runs that succeeded or failed, the oldest first."""
    withdrawn: dict[str, Ending] = field(default_factory=dict)
    """The last jobs of a family that a person has stopped or purged."""
    log: FailureLog = field(default_factory=FailureLog)
    family_log: FailureLog | None = None
    """Of a job that has left its family, because it was submitted again. Its first run stays a run of the family."""
    values: DispatchValues | None = None
    """Set for a parameterized job with `outrider_each`."""
    _new_results: list[_NewResult] = field(default_factory=list)
    _kept: tuple[Result, ...] = ()
    _children: int = 0
    """How many children the job has ever had, as far as they are accounted for."""
    _listed_children: int = 0
    _unseen_at: float = 0.0
    """When it turned out that Nomad has collected a run that this process never saw."""
    _runs: dict[str, Run] = field(default_factory=dict)
    _launchers: set[str] = field(default_factory=set)
    """Dispatched children of a job that is also periodic: they do not run, but start runs."""
    _results: dict[str, list[Result]] = field(default_factory=dict)
    _main_tasks: dict[str, frozenset[str]] = field(default_factory=dict)
    """The main tasks of each group with a count above zero."""
    _modified: int = -1
    _is_parameterized: bool = False
    """Nomad starts a parameterized job only when it is dispatched, regardless of its schedule."""
    _is_summarised: bool = False
    _dequeued_at: float = 0.0
    _due: tuple[float, float] | None = None
    _next_launch: float = 0.0

    @property
    def is_scheduled(self) -> bool:
        """Whether Nomad starts the job by itself, so that a later run can succeed."""
        return bool(self.cron or self.problem) and not self._is_parameterized

    @property
    def is_dispatched(self) -> bool:
        """Whether each run has its own input, so that a success does not make up for a failure."""
        return self._is_parameterized or self.is_family

    @property
    def may_vanish(self) -> bool:
        """Whether Nomad collects the job itself once it has finished."""
        return not (self.is_scheduled or self._is_parameterized)

    def stored(self, key: tuple[str, str], owner: Owner) -> StoredRuns:
        """Return the state to keep across a restart."""
        labels = owner.labels if owner.alerts and self.is_scheduled else None
        return StoredRuns(
            key, self._modified, self._kept, self.started_at, self._children, labels, log=self.log.stored()
        )

    def restore(self, stored: StoredRuns, now: float) -> None:
        """Restore the saved state. Call it before the children are applied."""
        self._results[_RESTORED], self._children = list(stored.results), stored.children
        if self.is_family:
            self._modified = max(self._modified, stored.index)
        else:
            self.log = FailureLog(stored.log)
        self.begun(stored.started_at)
        self._digest(now)

    def follow_values(self, key: str) -> None:
        """Follow the values of this `meta` *key*, or none. With a new key, all runs are read again."""
        if not key or not self._is_parameterized:
            self.values = None
        elif self.values is None or self.values.key != key:
            self.values = DispatchValues(key)
            self.open |= self._runs

    def has(self, job: str) -> bool:
        """Return whether *job* is this job, or descends from it by `ParentID`."""
        return job == self.name or job in self._runs or job in self._launchers

    def register(self, job: Job, now: float) -> None:
        """Apply the job itself, after any change to its specification or status."""
        if job.JobModifyIndex > self._modified:
            self.name, self._modified = job.ID, job.JobModifyIndex
            self._main_tasks = {group.Name: group.main_tasks for group in job.TaskGroups or () if group.Count}
            self.specs = {group.Name: group for group in job.TaskGroups or ()}
            self._is_parameterized = job.ParameterizedJob is not None
            self.schedule(job.Periodic, job.SubmitTime / NANOSECONDS, now)
            if job.Periodic is None and job.ParameterizedJob is None:
                run = self.open[job.ID] = self._runs.setdefault(job.ID, Run(job.ID, self.registered_at))
                run.started_at = self.registered_at
        self.listed(job)

    def enrol(self, job: Job) -> None:
        """Apply a job of this family, after any change to its specification or status."""
        submitted_at = job.SubmitTime / NANOSECONDS
        run = self.open[job.ID] = self._runs.setdefault(job.ID, Run(job.ID, submitted_at))
        self._modified = max(self._modified, job.JobModifyIndex)
        run.status(job)
        run.work = member_work(job)
        if run.is_stopped:
            self.withdraw(job.ID, Ending.STOPPED)
        elif submitted_at >= run.started_at:
            run.started_at, run.specs = submitted_at, {group.Name: group for group in job.TaskGroups or ()}
            self.withdrawn.pop(job.ID, None)

    def withdraw(self, job: str, ending: Ending) -> None:
        """Record that a person has stopped or purged a job of this family."""
        self.withdrawn[job] = ending
        if len(self.withdrawn) > RECENT_RUNS:
            del self.withdrawn[next(iter(self.withdrawn))]

    def drop(self, job: str) -> Run | None:
        """Forget a job that now belongs to another family, or to none. Return what was known about it."""
        self.open.pop(job, None)
        return self._runs.pop(job, None)

    def take_over(self, earlier: Run) -> None:
        """Take the allocations that this job had in its family. The last of them may have no result yet."""
        if run := self._runs.get(earlier.job):
            run.attempts = earlier.attempts | run.attempts
            run.was_placed |= earlier.was_placed

    def lacks_work_of(self, job: str) -> bool:
        """Return whether the input of a dispatched job is not known."""
        run = self._runs.get(job)
        return self._is_parameterized and (run is None or not run.work.key)

    def specs_of(self, job: str) -> Mapping[str, TaskGroup]:
        """Return the groups of a run, by name."""
        run = self._runs.get(job)
        return run.specs if run and run.specs is not None else self.specs

    def _main_tasks_of(self, run: Run) -> Mapping[str, frozenset[str]]:
        if run.specs is None:
            return self._main_tasks
        return {name: group.main_tasks for name, group in run.specs.items() if group.Count}

    def schedule(self, periodic: Schedule | None, registered_at: float, now: float) -> None:
        """Apply the job's schedule. An invalid schedule sets `problem`."""
        self.cron, self.problem = (), ""
        if periodic is not None and periodic.Enabled:
            try:
                self.cron = _crons(periodic)
            except CronError as error:
                self.problem = f"periodic: missed runs are not reported, because {error}"
        self.may_overlap = periodic is None or not periodic.ProhibitOverlap
        self.registered_at, self.known_at, self._due = registered_at, now, None
        self._next_launch = 0.0

    def listed(self, job: Job | JobStub) -> None:
        """Apply the status of this job or of a descendant."""
        if self.name == job.ID:
            if isinstance(job, JobStub) and job.JobSummary is not None and (counts := job.JobSummary.Children):
                self._listed_children, self._is_summarised = counts.Dead + counts.Running + counts.Pending, True
        elif job.Periodic:
            self._launchers.add(job.ID)
        elif job.ID not in self._runs:
            self.open[job.ID] = self._runs[job.ID] = Run(job.ID, job.SubmitTime / NANOSECONDS, is_child=True)
            self._children += job.SubmitTime / NANOSECONDS > self.started_at
            self.begun(job.SubmitTime / NANOSECONDS)
        run = self._runs.get(job.ID)
        if run is not None and self._is_parameterized and isinstance(job, Job):
            run.work = dispatched_work(job)
            if self.values is not None:
                self.values.note_job(job)
        if run is not None and run.status(job):
            self.open[job.ID] = run

    def deregistered(self, job: str, index: int) -> None:
        """Record that a child was stopped, purged or garbage-collected. A finished run keeps its result."""
        run = self.open.get(job)
        if run is not None and run.is_active:
            run.stop(index)

    def begun(self, at: float) -> None:
        """Record the start of a run."""
        self.started_at = max(self.started_at, at)

    def allocation(self, allocation: Allocation, now: float) -> None:
        """Apply an allocation of this job or of a descendant."""
        run = self._runs.get(allocation.JobID)
        if run is not None and run.allocation(allocation, now, self.specs_of(run.job).get(allocation.TaskGroup)):
            self.open[run.job] = run

    def evaluation(self, evaluation: Evaluation) -> None:
        """Apply an evaluation of this job or of a descendant."""
        run = self._runs.get(evaluation.JobID)
        if run is not None and run.evaluation(evaluation):
            self.open[run.job] = run

    def keep_only(self, child_ids: Container[str], allocation_ids: Container[str]) -> None:
        """Forget children and allocations that Nomad no longer has. Both arguments may include other jobs' IDs."""
        self._launchers = {job for job in self._launchers if job in child_ids}
        if self.values is not None:
            self.values.keep_only(child_ids, self.open)
        for job, run in list(self._runs.items()):
            if job != self.name and job not in child_ids:
                self.deregistered(job, _LAST_INDEX)
                del self._runs[job]
            if job not in self.open or run.is_active or run.is_stopped:
                run.attempts = {name: each for name, each in run.attempts.items() if name in allocation_ids}

    def look(self, now: float) -> None:
        """Close the runs that are over, and measure the others."""
        has_changed = False
        for job, run in list(self.open.items()):
            has_changed |= self._evaluate(run, now)
            if run.is_over(now):
                del self.open[job]
        if has_changed:
            self._digest(now)
        self._log_results(now)
        self.failed = [at for at in self.failed if now - at < FAILED_SECONDS]
        if self._listed_children > self._children:
            # Nomad collects finished runs, oldest first. If it has none left, the last start is not known.
            has_finished = any(job not in self.open for job in self._runs)
            self._children, self._unseen_at = self._listed_children, self._unseen_at if has_finished else now
        self.timing = Timing(
            self.longest_wait(), self.running_seconds(now), self.late_seconds(now), self.blocked_seconds(now)
        )

    @property
    def failures(self) -> int:
        """The number of runs that failed in the last hour. At least 1 if the latest run failed, however long ago."""
        return max(len(self.failed), int(self.last_failed))

    @property
    def lacks_secrets(self) -> bool:
        """Whether a run waits for Vault, or the last run failed because of Vault within the last hour."""
        waits = (wait for run in self.open.values() for wait in run.pending(self._main_tasks_of(run)))
        has_failed = self.last_failed and bool(self.failed) and self.last_failure.reason == NO_SECRET
        return has_failed or any(is_about_vault(wait.reason) for wait in waits)

    @property
    def usual_seconds(self) -> float | None:
        """The longest duration among recent successful runs, or None with fewer than `USUAL_MIN` of them.

        The jobs of a family need not do the same work, so it has no usual duration.
        """
        return max(self.usual) if len(self.usual) >= USUAL_MIN and not self.is_family else None

    def running_seconds(self, now: float) -> float:
        """Return the age of the oldest placed run that has not finished."""
        placed = (run.placed_at() for run in self.open.values())
        return max((now - at for at in placed if at is not None), default=0.0)

    def longest_wait(self) -> RunDelay | None:
        """Return the run that has waited longest to start. For queued runs, count from when the queue last advanced."""
        waits: list[RunDelay] = []
        for run in self.open.values():
            waits += run.pending(self._main_tasks_of(run))
            waits += (wait._replace(since=max(wait.since, self._dequeued_at)) for wait in run.unplaced())
        return min(waits, default=None)

    def wait_of_oldest_run(self, now: float) -> RunDelay | None:
        """Return the wait in which the run of `running_seconds` has spent most of its time, if there is one."""
        run = self.open.get(self.oldest_run)
        if run is None or (placed_at := run.placed_at()) is None:
            return None
        wait = min((*run.pending(self._main_tasks_of(run)), *run.unplaced()), default=None)
        halfway = (placed_at + now) / 2
        return wait if wait is not None and wait.since <= halfway else None

    def late_seconds(self, now: float) -> float:
        """Return how overdue the next run is, or 0 if Nomad skipped it because a placed run is still active."""
        if not self.cron or self._is_parameterized:
            return 0.0
        since = max(self.registered_at, self.started_at)
        if not self.may_overlap:
            # With `prohibit_overlap`, Nomad skips launches during a run.
            if any(run.attempts or not run.is_active for run in self.open.values()):
                return 0.0
            since = max(since, self.ended_at)
        unseen_at = self._unseen_at if self._is_summarised or self.ended_at else self.known_at
        return self._overdue_seconds(since if self.open and not self.may_overlap else max(since, unseen_at), now)

    def next_launch(self, now: float) -> float:
        """Return when the schedule next launches a run; infinity if it never does."""
        if self._next_launch <= now:
            crons = () if self._is_parameterized else self.cron
            self._next_launch = min((cron.next(now) for cron in crons), default=math.inf)
        return self._next_launch

    def retries(self) -> tuple[int, FailedRun]:
        """Return the most failures within a run that Nomad keeps retrying, and the last of them."""
        return max((run.retries() for run in self.open.values()), default=(0, FailedRun()))

    def error_behind(self, failed: FailedRun) -> RunError:
        """Return the details of a failure, if its run is still known."""
        run = self._runs.get(failed.job)
        return run.error_behind(failed) if run else NO_RUN_ERROR

    def has_allocation(self, allocation: str) -> bool:
        """Return whether an allocation belongs to one of its runs."""
        return any(allocation in run.attempts for run in self._runs.values())

    def preemptor_of(self, job: str) -> str:
        """Return the allocation that has taken the room of a run's last allocation, or ""."""
        run = self._runs.get(job)
        last = max(run.attempts.values(), key=lambda each: each.created_at, default=None) if run else None
        return last.preempted_by if last else ""

    def last_attempts(self) -> Iterator[tuple[str, RunAttempt]]:
        """Yield the allocations that a message may soon be about, each with its run: the newest that failed in a group."""
        last_failed = self._runs.get(self.last_failure.job) if self.failed else None
        for run in (*self.open.values(), *filter(None, [last_failed])):
            failed = sorted(
                (each for each in run.attempts.values() if each.error.task), key=lambda each: each.created_at
            )
            yield from ((run.job, attempt) for attempt in {each.group: each for each in failed}.values())

    @property
    def oldest_run(self) -> str:
        """The run of `running_seconds`, or ""."""
        placed = ((at, job) for job, run in self.open.items() if (at := run.placed_at()) is not None)
        return min(placed, default=(0.0, ""))[1]

    def is_busy_since(self, moment: float) -> bool:
        """Return whether a run that was placed before *moment* has not finished."""
        return any((at := run.placed_at()) is not None and at <= moment for run in self.open.values())

    def blocked_seconds(self, now: float) -> float:
        """Return the time since Nomad first skipped a launch to avoid overlapping a placed run that is still active."""
        if not self.cron or self.may_overlap:
            return 0.0
        starts = [run.started_at for run in self.open.values() if run.attempts and run.is_active]
        return self._overdue_seconds(min(starts), now) if starts else 0.0

    def samples(self, key: tuple[str, str], owner: Owner, now: float) -> Iterator[Sampled]:
        """Yield the series of the job, whose namespace and ID are *key*."""
        self.look(now)
        if self.started_at:
            yield Sampled(series.RUN_START, self.started_at, key)
        if self.duration is not None:
            yield Sampled(series.RUN_DURATION, self.duration, key)
        if self.succeeded_at:
            yield Sampled(series.RUN_SUCCESS, self.succeeded_at, key)
        if self.usual_seconds is not None:
            yield Sampled(series.RUN_USUAL, self.usual_seconds, key)
        if not owner.alerts:
            return
        if self.problem:
            yield Sampled(series.SETTING_REFUSED, 1.0, (*key, self.problem))
        if self.failures:
            yield Sampled(series.RUNS_FAILED, float(self.failures), (*key, *self.last_failure, *owner.labels))
        if (wait := self.timing.wait) is not None and now - wait.since >= _WAIT_SECONDS_MIN:
            yield Sampled(
                series.RUN_WAITING_SECONDS, now - wait.since, (*key, wait.job, wait.group, wait.reason, *owner.labels)
            )
        for metric, seconds in (
            (series.RUN_SECONDS, self.timing.running),
            (series.LATE_SECONDS, self.timing.late),
            (series.BLOCKED_SECONDS, self.timing.blocked),
        ):
            if seconds > 0:
                yield Sampled(metric, seconds, (*key, *owner.labels))

    def _evaluate(self, run: Run, now: float) -> bool:
        """Recompute the results of *run* from its allocations, and return whether they changed."""
        rounds, is_over = run.rounds(), run.is_over(now)
        if rounds and not run.is_child:
            self.begun(rounds[-1][0].created_at)
        elif rounds and rounds[0][0].created_at - run.started_at >= SETTLED_SECONDS:
            self._dequeued_at = max(self._dequeued_at, rounds[0][0].created_at)
        if not (is_over or run.is_active):
            return False
        before = self._results.get(run.job, [])
        # The earlier runs of a plain job outlive their allocations.
        after = [each for each in before if not rounds or each.ended_at < rounds[0][0].created_at]
        after += [run.result(attempts) for attempts in (rounds if run.placed_at() is None else rounds[:-1])]
        if is_over and not rounds and run.is_stopped:
            self.ended_at = max(self.ended_at, now)  # Nomad does not report when the run was stopped.
        elif is_over and not run.was_placed and (groups := self._main_tasks_of(run)):
            after = [run.never_placed(min(groups))]
        if (family_log := self.family_log) is not None:
            after = [result for result in after if not (result.failures and family_log.has(run.job, result.started_at))]
        if self.values is not None and after:
            self.values.note_result(run.job, after[-1])
        if after != before:
            self._results[run.job] = after
            work = run.work if self.is_dispatched else SAME_WORK
            self._new_results += (_NewResult(result, run.job, work) for result in after if result not in before)
        return after != before

    def _log_results(self, now: float) -> None:
        for result, job, work in sorted(self._new_results):
            self.log.add(job, result, work)
            if self.family_log is not None and not (result.failures or result.was_stopped):
                self.family_log.repair(job, result.ended_at)
        self._new_results = []
        self.log.pass_time(now)

    def _digest(self, now: float) -> None:
        """Sum up the results, and drop those that no longer count."""
        entries = self._entries()
        failed = [entry for entry in entries if entry.result.failures]
        # A run that a person has stopped is neither a success nor a failure.
        counted = [entry for entry in entries if entry.result.failures or not entry.result.was_stopped]
        good = [entry for entry in counted if not entry.result.failures][-USUAL_MAX:]
        recent = counted[-RECENT_RUNS:]
        deciding = recent[-2 * STEADY_RUNS - 1 :]
        lately_failed = [entry for entry in failed if now - entry.result.ended_at < FAILED_SECONDS][-ENDED_MAX:]
        newest = [*failed[-1:], *entries[-1:]]

        self.recent = tuple(entry.result for entry in recent)
        self.results = _results_of({*entries[-RUNS_EACH:], *failed[-ENDED_MAX:]})
        self._kept = _results_of({*good, *deciding, *newest})
        self._results = {}
        for entry in sorted({*good, *lately_failed, *recent, *newest}):
            self._results.setdefault(entry.job, []).append(entry.result)

        self._note_last(entries, failed, good)
        outcomes = "".join("F" if entry.result.failures else "s" for entry in deciding)
        self.last_failed = outcomes.endswith("F")
        self.is_flapping = _RELAPSE.search(outcomes) is not None
        self.failed = [entry.result.ended_at for entry in lately_failed]
        self.usual = [entry.result.ended_at - entry.result.started_at for entry in good]

    def _entries(self) -> list[_JobResult]:
        """Return all results, the oldest first. A restored result is dropped once its run has been seen."""
        entries = [_JobResult(result, job) for job, results in self._results.items() for result in results]
        seen = {entry.result.started_at for entry in entries if entry.job != _RESTORED}
        return sorted(entry for entry in entries if entry.job != _RESTORED or entry.result.started_at not in seen)

    def _note_last(self, entries: list[_JobResult], failed: list[_JobResult], good: list[_JobResult]) -> None:
        """Store the facts about the last run, the last failure and the last success."""
        last = entries[-1].result if entries else None
        self.ended_at = max(self.ended_at, last.ended_at if last else 0.0)
        self.duration = last.ended_at - last.started_at if last else None
        self.failed_at = failed[-1].result.ended_at if failed else 0.0
        self.last_failure = failed[-1].result.failures[0] if failed else FailedRun()
        self.succeeded_at = good[-1].result.ended_at if good else 0.0

    def _overdue_seconds(self, since: float, now: float) -> float:
        """Return how long ago the first start after *since* was due."""
        if self._due is None or self._due[0] != since:
            self._due = since, min(cron.next(since) for cron in self.cron)
        return max(0.0, now - self._due[1])


def _crons(periodic: Schedule) -> tuple[Cron, ...]:
    if periodic.TimeZone == "Local":
        raise CronError(
            "`serve` does not know the leader's time zone, which 'Local' stands for: write the name of the time zone"
        )
    return tuple(Cron(spec, periodic.TimeZone) for spec in periodic.Specs or [periodic.Spec])
