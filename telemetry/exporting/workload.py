"""Everything that is known of a region's jobs: built from lists, kept by events, asked by scrapes. Pure but for its lock."""

import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from telemetry import exposition
from telemetry.catalogue import workload as series
from telemetry.catalogue.metric import Metric
from telemetry.exporting.groups import Group
from telemetry.exporting.job_bodies import (
    NANOSECONDS,
    Allocation,
    Deployment,
    DeploymentGroup,
    Evaluation,
    Event,
    Job,
    JobStub,
    TaskGroup,
)
from telemetry.exporting.owner import Default, Owner, owner_of, problems
from telemetry.exporting.runs import Runs, lineage
from telemetry.registry import Sampled

GROUPS_MAX = 10_000
"""Task groups that are followed: 30,000 series while all is well, and at most 9 more for each one in trouble."""
ROLLED_BACK_SECONDS = 3_600.0
PROBLEM_LETTERS_MAX = 500
_SERVICES = frozenset({"service", "system"})
_ENDED = frozenset({"successful", "cancelled"})
_UNFINISHED = frozenset({"running", "pending", "paused", "blocked", "unblocking", "initializing"})

COUNTS = (series.WANTED, series.RUNNING, series.PENDING)
"""What is said of every group."""

_Key = tuple[str, str]


@dataclass(slots=True)
class Progress:
    """A job's newest deployment, and when it made its last progress."""

    deployment: Deployment
    at: float

    @property
    def status(self) -> str:
        """Nomad's word, or that it waits for a person."""
        groups = (self.deployment.TaskGroups or {}).values()
        canaries = [group for group in groups if group.DesiredCanaries and not group.Promoted]
        waits = bool(canaries) and all(group.HealthyAllocs >= group.DesiredCanaries for group in canaries)
        return "promotion" if waits and self.deployment.Status == "running" else self.deployment.Status


@dataclass(slots=True)
class Known:
    """What is known of one job; a batch job has runs, any other has groups."""

    modified: int
    owner: Owner
    kind: str
    groups: dict[str, Group] = field(default_factory=dict)
    runs: Runs | None = None
    progress: Progress | None = None
    rolled_back: Progress | None = None
    problems: str = ""
    """What is wrong with the settings in its `meta`."""
    lines: list[str] | None = None

    @property
    def size(self) -> int:
        """How much of `GROUPS_MAX` it takes."""
        return 1 if self.runs is not None else len(self.groups)

    @property
    def is_calm(self) -> bool:
        """Whether there is nothing to say but the counts of its groups."""
        is_deployed = self.rolled_back is None and (self.progress is None or self.progress.status in _ENDED)
        return (
            is_deployed
            and not self.problems
            and self.runs is None
            and all(group.is_calm for group in self.groups.values())
        )

    def counts(self, key: _Key) -> Iterator[Sampled]:
        """Yield the counts of each group."""
        for name, group in self.groups.items():
            for metric, count in zip(COUNTS, (group.asked, group.running, group.pending), strict=True):
                yield Sampled(metric, count, (*key, name))

    def count_lines(self, key: _Key) -> list[str]:
        """Return the lines of each of `COUNTS`, made once a change: most jobs have none between two scrapes."""
        if self.lines is None:
            lines = dict.fromkeys((metric.name for metric in COUNTS), "")
            for metric, count, labels in self.counts(key):
                lines[metric.name] += _line(metric, count, labels)
            self.lines = list(lines.values())
        return self.lines


class Workload:
    """The jobs of a region. Events may come twice, and older than what a list said already."""

    def __init__(self, defaults: tuple[Default, ...] = ()) -> None:
        self._defaults = defaults
        self._lock = threading.Lock()
        self._jobs: dict[_Key, Known] = {}
        self._restless: set[_Key] = set()
        self._left_out: set[_Key] = set()
        self._size = 0
        self._is_loading = False

    def load(
        self,
        jobs: Iterable[Job],
        stubs: Iterable[JobStub],
        allocations: Iterable[Allocation],
        deployments: Iterable[Deployment],
        now: float,
    ) -> None:
        """Take in what the lists say; called once, before any event."""
        self._is_loading = True
        for job in jobs:
            self._register(job, now)
        for stub in stubs:
            self._summarised(stub)
        for allocation in allocations:
            self._allocated(allocation, now)
        for deployment in sorted(deployments, key=lambda each: each.CreateIndex):
            self._deployed(deployment, now)
        for key, known in self._jobs.items():
            if known.rolled_back is not None and not known.rolled_back.deployment.ModifyTime:
                known.rolled_back = None  # an older Nomad does not say when
            for group in known.groups.values():
                group.look(now)
                group.is_followed = True
            self._settle(key, known)
        self._is_loading = False

    def apply(self, events: Iterable[Event], now: float) -> None:
        """Take in events in their order."""
        with self._lock:
            for event in events:
                match event.Payload:
                    case payload if payload.job is not None:
                        key = (payload.job.Namespace, payload.job.ID)
                        # An operator's "JobDeregistered", or "JobBatchDeregistered" of the garbage collection.
                        if not event.Type.endswith("Deregistered"):
                            self._register(payload.job, now)
                        elif payload.job.ParentID and (runs := self._runs_of(*key)):
                            runs.deregistered(payload.job.ID, event.Index)
                        elif key not in self._jobs or self._jobs[key].modified <= event.Index:
                            self._forget(key)
                    case payload if payload.allocation is not None:
                        self._allocated(payload.allocation, now)
                    case payload if payload.deployment is not None:
                        self._deployed(payload.deployment, now)
                    case payload if payload.evaluation is not None:
                        self._evaluated(payload.evaluation)

    def text(self, now: float) -> str:
        """Return every series in Prometheus' text format."""
        with self._lock:
            troubles = self._troubles(now)
            counts = [known.count_lines(key) for key, known in self._jobs.items()]
        rows = {metric.name: [exposition.header(metric, metric.name)] for metric in COUNTS}
        for lines, column in zip(rows.values(), zip(*counts, strict=True), strict=False):
            lines.extend(column)
        for metric, value, labels in troubles:
            if metric.name not in rows:
                rows[metric.name] = [exposition.header(metric, metric.name)]
            rows[metric.name].append(_line(metric, value, labels))
        return "".join([line for lines in rows.values() for line in lines])

    def samples(self, now: float) -> list[Sampled]:
        """Return every series: the counts of all groups, and what is under way or in trouble."""
        with self._lock:
            counts = [sample for key, known in self._jobs.items() for sample in known.counts(key)]
            return [*counts, *self._troubles(now)]

    def _troubles(self, now: float) -> list[Sampled]:
        found = [Sampled(series.LEFT_OUT, float(len(self._left_out)))]
        for key in list(self._restless):
            known = self._jobs[key]
            for name, group in known.groups.items():
                group.look(now)
                found += _group_samples((*key, name), group, known.owner, now)
            if known.problems:
                found.append(Sampled(series.SETTING_REFUSED, 1.0, (*key, known.problems)))
            found += _deployment_samples(key, known, now)
            if known.runs is not None:
                found += known.runs.samples(key, known.owner, now)
            self._settle(key, known)
        return found

    def _runs_of(self, namespace: str, job: str) -> Runs | None:
        """Return the runs of the batch job that *job* is, or descends from."""
        for name in lineage(job):
            known = self._jobs.get((namespace, name))
            if known is not None and known.runs is not None and known.runs.has(job):
                return known.runs
        return None

    def _register(self, job: Job, now: float) -> None:
        key = (job.Namespace, job.ID)
        if job.ParentID:
            if runs := self._runs_of(job.Namespace, job.ParentID):
                runs.listed(job)
            return
        known = self._jobs.get(key)
        # Nomad tells of a job each time its status changes, too.
        if known is not None and job.JobModifyIndex <= known.modified:
            if known.runs is not None:
                known.runs.register(job, now)
            return
        if job.Stop:
            self._forget(key)
            return
        named = {group.Name: group for group in job.TaskGroups or ()}
        if known is None:
            if self._size + max(1, len(named)) > GROUPS_MAX:
                self._left_out.add(key)
                return
            self._left_out.discard(key)
            known = self._jobs[key] = Known(job.JobModifyIndex, Owner(), job.Type)
            known.runs = None if job.Type in _SERVICES else Runs()
            self._size += known.size
        known.modified = job.JobModifyIndex
        known.problems = "; ".join(problems(job.Meta or {}))[:PROBLEM_LETTERS_MAX]
        known.owner = owner_of(job.Namespace, job.ID, job.Meta or {}, self._defaults)
        if known.runs is not None:
            known.runs.register(job, now)
        else:
            self._regroup(known, named, now, is_stable=job.Stable)
            for name, group in known.groups.items():
                since = group.at_maximum_since or job.SubmitTime / NANOSECONDS
                group.at_maximum_since = since if named[name].is_at_maximum else None
        self._settle(key, known)

    def _regroup(self, known: Known, named: dict[str, TaskGroup], now: float, *, is_stable: bool) -> None:
        self._size += len(named) - len(known.groups)
        for group in known.groups.values():
            group.up_at = now  # what was just changed has the time to start
        known.groups = {
            name: known.groups.get(name) or Group(known.kind, group.Count, is_followed=not self._is_loading)
            for name, group in named.items()
        }
        for name, group in known.groups.items():
            group.wanted = named[name].Count
            group.ran = group.ran or is_stable
            if not group.wanted:
                group.streaks.clear()

    def _forget(self, key: _Key) -> None:
        known = self._jobs.pop(key, None)
        self._left_out.discard(key)
        self._restless.discard(key)
        if known is not None:
            self._size -= known.size

    def _summarised(self, stub: JobStub) -> None:
        known = self._jobs.get((stub.Namespace, stub.ID))
        summary = stub.JobSummary.Summary if stub.JobSummary is not None else None
        for name, group in (known.groups if known is not None else {}).items():
            group.queued = (summary or {})[name].Queued if name in (summary or {}) else 0
        if runs := self._runs_of(stub.Namespace, stub.ParentID or stub.ID):
            runs.listed(stub)

    def _allocated(self, allocation: Allocation, now: float) -> None:
        key = (allocation.Namespace, allocation.JobID)
        if runs := self._runs_of(*key):
            runs.allocation(allocation, now)
            return
        known = self._jobs.get(key)
        if known is None:
            return
        group = known.groups.get(allocation.TaskGroup)
        if group is not None:
            group.allocation(allocation, now)
        self._settle(key, known)

    def _deployed(self, deployment: Deployment, now: float) -> None:
        key = (deployment.Namespace, deployment.JobID)
        known = self._jobs.get(key)
        if known is None:
            return
        last = known.progress.deployment if known.progress is not None else None
        if last is not None and (deployment.CreateIndex, deployment.ModifyIndex) < (last.CreateIndex, last.ModifyIndex):
            return
        if last is not None and last.ID != deployment.ID:
            was_rolled_back = last.Status == "failed" and "rolling back" in last.StatusDescription
            known.rolled_back = known.progress if was_rolled_back else None
        if last is None or _progress(last) != _progress(deployment):
            known.progress = Progress(deployment, deployment.ModifyTime / NANOSECONDS or now)
        elif known.progress is not None:
            known.progress.deployment = deployment
        for name, group in known.groups.items():
            state = (deployment.TaskGroups or {}).get(name, DeploymentGroup())
            is_under_way = deployment.Status in _UNFINISHED and state.HealthyAllocs < max(state.DesiredTotal, 1)
            group.look(now)
            group.deployment = state if is_under_way else None
            group.deployed_at = known.progress.at if known.progress is not None else now
        self._settle(key, known)

    def _evaluated(self, evaluation: Evaluation) -> None:
        key = (evaluation.Namespace, evaluation.JobID)
        if runs := self._runs_of(*key):
            runs.evaluation(evaluation)
            return
        known = self._jobs.get(key)
        if known is None or evaluation.QueuedAllocations is None:
            return
        for name, queued in evaluation.QueuedAllocations.items():
            if name in known.groups:
                known.groups[name].queued = queued
        self._settle(key, known)

    def _settle(self, key: _Key, known: Known) -> None:
        """Remember whether a scrape has to look at the job, after a change."""
        known.lines = None
        (self._restless.discard if known.is_calm else self._restless.add)(key)


def _line(metric: Metric, value: float, labels: tuple[str, ...]) -> str:
    named = [pair for pair in zip(metric.labels, labels, strict=True) if pair[1]]
    return exposition.prefix(metric.name, named) + exposition.format_value(value)


def _progress(deployment: Deployment) -> object:
    """Return what changes when a deployment gets on."""
    groups = (deployment.TaskGroups or {}).items()
    return deployment.ID, deployment.Status, [(name, group.HealthyAllocs, group.Promoted) for name, group in groups]


def _group_samples(labels: tuple[str, ...], group: Group, owner: Owner, now: float) -> Iterator[Sampled]:
    change = group.change(now)
    if change is not None:
        yield Sampled(series.CHANGE_DEADLINE, change.deadline, (*labels, change.kind))
    if not owner.alerts:
        return
    owned = (*labels, *owner.labels)
    down = group.down_seconds(now)
    if down is not None:
        is_due = down >= owner.down_after_seconds and not group.is_tried
        group.is_told_down = group.is_told_down or is_due
        yield Sampled(series.DOWN, float(group.wanted if is_due else 0), (*labels, "", *owner.labels))
    if missing := group.missing(now):
        yield Sampled(
            series.MISSING, float(missing), (*labels, group.kind, "client" if group.lost_client else "", *owner.labels)
        )
    if streak := group.worst_streak():
        yield Sampled(
            series.FAILURES, float(streak.failed), (*labels, streak.last.task, streak.last.reason, *owner.labels)
        )
    if group.ooms:
        yield Sampled(series.OOM_KILLS, float(len(group.ooms)), owned)
    if group.at_maximum_since is not None:
        yield Sampled(series.AT_MAXIMUM_SECONDS, max(0.0, now - group.at_maximum_since), owned)
    if waiting := group.pending_seconds(now):
        yield Sampled(series.PENDING_SECONDS, waiting, owned)


def _deployment_samples(key: _Key, known: Known, now: float) -> Iterator[Sampled]:
    if known.rolled_back is not None and now - known.rolled_back.at > ROLLED_BACK_SECONDS:
        known.rolled_back = None
    for progress in (known.rolled_back, known.progress):
        if progress is not None and progress.status in {*_UNFINISHED, "promotion", "failed"} and known.owner.alerts:
            yield Sampled(
                series.DEPLOYMENT_SECONDS, max(0.0, now - progress.at), (*key, progress.status, "", *known.owner.labels)
            )
            return
