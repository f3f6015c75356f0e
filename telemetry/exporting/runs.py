"""The runs of a batch job: its own, and those of the children that a periodic or parameterized job starts. Pure."""

from collections import deque
from dataclasses import dataclass, field
from typing import NamedTuple

from telemetry.exporting.cron import Cron, CronError
from telemetry.exporting.job_bodies import NANOSECONDS, Allocation, Schedule, failures

SETTLED_SECONDS = 10.0
"""How long after its last allocation ended a run is over: Nomad places another after 5 s, or says that it will."""
FAILED_SECONDS = 3_600.0
USUAL_MIN, USUAL_MAX = 3, 10
ENDED_MAX = 1_000
"""Runs that are known to be over, as Nomad touches their allocations again."""


class FailedRun(NamedTuple):
    """Which run failed, where and why. *job* is the child's ID for a periodic or parameterized job."""

    job: str = ""
    group: str = ""
    reason: str = ""


@dataclass(slots=True)
class Run:
    """One run, by its allocations' names: the state of the newest of each."""

    started_at: float
    changed_at: float
    alive: set[str] = field(default_factory=set)
    failed: dict[str, FailedRun] = field(default_factory=dict)


@dataclass(slots=True)
class Runs:
    """All runs of a job; tell it of every allocation, then ask."""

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
    usual: deque[float] = field(default_factory=lambda: deque(maxlen=USUAL_MAX))
    open: dict[str, Run] = field(default_factory=dict)
    _ended: dict[str, float] = field(default_factory=dict)
    _due: float | None = None

    def schedule(self, periodic: Schedule | None, registered_at: float, now: float) -> None:
        """Take in when the job is to run, by what was registered; a schedule that is not understood is not watched."""
        specs = () if periodic is None or not periodic.Enabled else (periodic.Specs or [periodic.Spec])
        try:
            self.cron = tuple(Cron(spec, periodic.TimeZone) for spec in specs) if periodic is not None else ()
        except CronError:
            self.cron = ()
        self.may_overlap = periodic is None or not periodic.ProhibitOverlap
        self.registered_at, self.known_at, self._due = registered_at, now, None

    def begun(self, at: float) -> None:
        """Take in that a run was started."""
        if at > self.started_at:
            self.started_at, self._due = at, None

    def allocation(self, allocation: Allocation, now: float) -> None:
        """Take in the newest state of an allocation."""
        created, changed = allocation.CreateTime / NANOSECONDS, allocation.ModifyTime / NANOSECONDS
        if created <= self._ended.get(allocation.JobID, 0.0):
            return
        self.begun(created)
        run = self.open.setdefault(allocation.JobID, Run(created, changed))
        run.started_at, run.changed_at = min(run.started_at, created), max(run.changed_at, min(changed, now))
        if allocation.is_wanted:
            run.alive.add(allocation.ID)
            return
        # A failed one that has a follow-up and no successor yet is going to be replaced.
        is_over = bool(allocation.NextAllocation) or not allocation.FollowupEvalID
        (run.alive.discard if is_over else run.alive.add)(allocation.ID)
        if allocation.ClientStatus in {"failed", "lost"} and not allocation.NextAllocation:
            last = max(failures(allocation), default=None)
            reason = (
                last.reason if last is not None and allocation.ClientStatus == "failed" else allocation.ClientStatus
            )
            run.failed[allocation.ID] = FailedRun(allocation.JobID, allocation.TaskGroup, reason)
        else:
            run.failed.pop(allocation.ID, None)

    def look(self, now: float) -> None:
        """Close the runs that are over."""
        for job, run in sorted(self.open.items(), key=lambda item: item[1].started_at):
            if run.alive or now - run.changed_at < SETTLED_SECONDS:
                continue
            del self.open[job]
            self._ended[job] = run.changed_at
            self.ended_at, self._due = max(self.ended_at, run.changed_at), None
            self.duration = run.changed_at - run.started_at
            self.last_failed = bool(run.failed)
            if self.last_failed:
                self.last_failure = min(run.failed.values())
                self.failed.append(run.changed_at)
            else:
                self.usual.append(self.duration)
        while len(self._ended) > ENDED_MAX:
            del self._ended[next(iter(self._ended))]
        self.failed = [at for at in self.failed if now - at < FAILED_SECONDS]

    @property
    def failures(self) -> int:
        """How many failed lately, the last one whenever that was."""
        return max(len(self.failed), int(self.last_failed))

    @property
    def usual_seconds(self) -> float | None:
        """The longest of the last good ones, None before there are some."""
        return max(self.usual) if len(self.usual) >= USUAL_MIN else None

    def running_seconds(self, now: float) -> float:
        """Return how long the oldest one has been running that is not over."""
        return max((now - run.started_at for run in self.open.values() if run.alive), default=0.0)

    def late_seconds(self, now: float) -> float:
        """Return how long ago a run was due that did not start."""
        if not self.cron or (self.open and not self.may_overlap):
            return 0.0
        if self._due is None:
            # Nomad forgets old runs: without any, only what is due from now on can be missed.
            since = max(self.registered_at, self.started_at or self.known_at)
            if not self.may_overlap:
                # Nomad skips the starts that fall into a run, as the job asks.
                since = max(since, self.ended_at)
            self._due = min(cron.next(since) for cron in self.cron)
        return max(0.0, now - self._due)
