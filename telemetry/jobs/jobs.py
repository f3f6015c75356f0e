"""The state of one job, and its series. Pure."""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache

from msgspec.structs import replace

from telemetry.alerting.causes import JobKey as JobKey  # noqa: PLC0414
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.catalogue import workload as series
from telemetry.catalogue.metric import Metric
from telemetry.jobs.deployments import ENDED, UNFINISHED, Progress, progressed_at, rollout_of, steps_of
from telemetry.jobs.group_series import group_samples, trouble_of
from telemetry.jobs.groups import Group, GroupKey, Predecessor
from telemetry.jobs.observations.takeovers import predecessors, wanted_groups
from telemetry.jobs.observations.versions import Lifetime
from telemetry.jobs.owner import PREFIX, Default, Owner, owner_of, problems, public_setting
from telemetry.jobs.policies.durations import ROLLED_BACK_SECONDS
from telemetry.jobs.policies.shortfall import lacks_secrets
from telemetry.jobs.runs import Runs
from telemetry.jobs.skipped import is_long, size_of
from telemetry.jobs.stored_groups import StoredGroup, restore_group, stored_group
from telemetry.jobs.unusable_expectations import unusable_expectations
from telemetry.metrics import exposition
from telemetry.metrics.registry import Sampled
from telemetry.nomad.job_bodies import NANOSECONDS, Deployment, Job

PROBLEM_LETTERS_MAX = 500
SERVICE_TYPES = frozenset({"service", "system"})
COUNTS = (series.WANTED, series.RUNNING, series.PENDING)
"""The metrics exported for every group. They have the same labels."""


@dataclass(slots=True)
class JobState:
    """The state of one job. A batch job has runs, and any other job has groups."""

    modified: int
    owner: Owner
    kind: str
    groups: dict[str, Group] = field(default_factory=dict)
    runs: Runs | None = None
    progress: Progress | None = None
    rolled_back: Progress | None = None
    problems: str = ""
    """What is wrong with the settings in its `meta`."""
    unusable: str = ""
    """Why some of its expectations are not watched."""
    lines: list[str] | None = None
    saved: list[StoredGroup] | None = None
    """`lines` and `saved` are cached until the job changes."""
    created: int = 0
    meta: dict[str, str] = field(default_factory=dict)
    name: str = ""
    """The job's name, or "" if it equals the ID or is too long for a label."""
    submitted: int = 0
    created_at: float | None = None
    """When the job was first submitted. None unless its first version was read."""
    pool: str = ""
    size: int = 0
    """How much the job counts against its namespace's group limit."""
    last_member: str = ""
    """Of a family: the job whose settings it has."""
    severity_since: float = 0.0
    """When this process first evaluated the job with its present severity."""
    _severity: str | None = None

    @property
    def is_family(self) -> bool:
        """Whether it stands for many one-off jobs. Nomad has no job with its name."""
        return self.runs is not None and self.runs.is_family

    @property
    def is_deployed(self) -> bool:
        """Whether no deployment has left allocations of an earlier version running."""
        return self.progress is None or self.progress.status in ENDED

    @property
    def is_calm(self) -> bool:
        """Whether the job is healthy and stable, so that only its group counts need exporting."""
        return (
            self.is_deployed
            and self.rolled_back is None
            and not (self.problems or self.unusable)
            and self.runs is None
            and all(group.is_calm for group in self.groups.values())
        )

    @property
    def may_vanish(self) -> bool:
        """Whether Nomad's garbage collection may remove the job although no person has stopped it."""
        if self.runs is not None:
            return self.runs.may_vanish
        return any(group.observed.is_stopped_by_revert for group in self.groups.values())

    @property
    def unsettled(self) -> Progress | None:
        """The deployment that has failed or is under way. A recent automatic revert comes first."""
        found = (each for each in (self.rolled_back, self.progress) if each is not None)
        return next((each for each in found if each.status in {*UNFINISHED, "promotion", "failed"}), None)

    @property
    def lacks_secrets(self) -> bool:
        """Whether a task waits for Vault, or has failed because of Vault."""
        if self.runs is not None:
            return self.runs.lacks_secrets
        return any(lacks_secrets(group.timeline, group.failures) for group in self.groups.values())

    @property
    def trouble(self) -> series.Trouble | None:
        """The worst trouble of its groups, or that of its last run."""
        if self.runs is not None:
            return series.Trouble.RUN_FAILED if self.runs.last_failed else None
        return max(filter(None, map(trouble_of, self.groups.values())), default=None)

    def register(self, job: Job, now: float, *, is_followed: bool) -> None:
        """Apply a version of the job. *is_followed* means that no earlier version was missed."""
        # An automatic revert keeps the time of the version that it restores.
        submitted_at = job.SubmitTime / NANOSECONDS if job.SubmitTime > self.submitted else now
        self.modified = job.JobModifyIndex
        self.created = job.CreateIndex
        self.submitted = job.SubmitTime
        if job.Version == 0 and job.SubmitTime:
            self.created_at = job.SubmitTime / NANOSECONDS
        self.meta = settings_in(job)
        self.pool = job.NodePool or "default"
        self.size = size_of(job)
        self.name = "" if job.Name == job.ID or is_long(job.Name) else job.Name
        self.note_problems(job)
        if self.runs is not None:
            self.runs.register(job, now)
            return
        before = {name: group.spec for name, group in self.groups.items() if group.spec.Count}
        legacies = {name: self.groups[name].as_predecessor() for name in before}
        after = wanted_groups(job)
        groups = {}
        for spec in job.TaskGroups or ():
            group = self.groups.get(spec.Name)
            if group is None:
                group = Group.first_seen(job, spec, floor=job.JobModifyIndex if is_followed else job.CreateIndex)
            else:
                group.record_version(job, spec)
            if spec.Count:
                group.take_over((legacies[name] for name in predecessors(spec, before, after)), submitted_at)
            if not is_followed:
                group.observed.record_lifetime(Lifetime(was_stable=None if job.Version else job.Stable))
            groups[spec.Name] = group
        self.groups = groups

    def note_problems(self, job: Job) -> None:
        """Check the `meta` of *job*, which must already be in `meta`."""
        self.problems = "; ".join(problems(self.meta))[:PROBLEM_LETTERS_MAX]
        self.unusable = " ".join(unusable_expectations(job, self.meta))[:PROBLEM_LETTERS_MAX]

    def choose(self, key: JobKey, defaults: tuple[Default, ...], elastic_pools: Container[str] = ()) -> None:
        """Apply the alert settings from the job's `meta` on top of *defaults*."""
        self.owner = owner_of(key[0], self.last_member or key[1], self.meta, defaults)
        if self.runs is not None:
            self.runs.follow_values(self.owner.each if self.owner.alerts else "")
        for group in self.groups.values():
            group.apply(self.owner)
            placement = replace(group.observed.placement, is_elastic=self.pool in elastic_pools)
            group.observed.record_placement(placement)

    def deployed(self, deployment: Deployment, now: float) -> bool:
        """Apply a deployment update, and return whether it is newer than the stored one."""
        last = self.progress
        if last is not None and _order(deployment) <= _order(last.deployment):
            return False
        if last is not None and last.deployment.ID != deployment.ID:
            self.rolled_back = last if last.reverted_to else None
        is_same_step = last is not None and steps_of(last.deployment) == steps_of(deployment)
        at = last.at if last is not None and is_same_step else progressed_at(deployment, self.groups, now) or now
        self.progress = Progress(deployment, at)
        for name, group in self.groups.items():
            group.observed.record_rollout(rollout_of(self.progress, name))
        return True

    def keep_only(self, child_ids: Container[str], present: Container[str], now: float) -> bool:
        """Note the children, allocations and deployments that Nomad has collected. Return whether a group has changed."""
        if self.runs is not None:
            self.runs.keep_only(child_ids, present)
        has_changed = self.progress is not None and self.progress.deployment.ID not in present
        if has_changed:
            self.deployment_collected(now)
        for group in self.groups.values():
            for name in group.observed.allocations:
                if name not in present:
                    group.observed.record_collection(name, now)
                    has_changed = True
        return has_changed

    def deployment_collected(self, now: float) -> None:
        """Forget the newest deployment after Nomad has garbage-collected it, unless its failure still counts.

        Nomad 1.11.3 can collect a deployment seconds after it failed.
        """
        if (last := self.progress) and last.status == "failed":
            is_current = last.deployment.JobSpecModifyIndex == self.modified
            if is_current or (last.reverted_to and now - last.at <= ROLLED_BACK_SECONDS):
                return
        self.progress = None
        for group in self.groups.values():
            group.observed.record_rollout(replace(group.observed.rollout, progress=None))

    def stored(self, key: JobKey) -> list[StoredGroup]:
        """Return the state to keep across a restart."""
        failures = (each for each in (self.progress, self.rolled_back) if each and each.status == "failed")
        failed = next(((replace(each.deployment, TaskGroups=None), each.at) for each in failures), None)
        groups = (stored_group((*key, name), group, failed) for name, group in self.groups.items())
        return [replace(group, submitted=self.submitted, settings=self.meta) for group in groups]

    def restore(self, stored: StoredGroup) -> None:
        """Restore the saved state of one group, unless the job has been recreated."""
        restore_group(self.groups[stored.key[2]], stored)
        if stored.failed and stored.index >= self.created:
            self.progress = Progress(*stored.failed)

    def inherit(self, key: JobKey, stored: Mapping[GroupKey, StoredGroup]) -> None:
        """Let the groups without *stored* state take the place of the stored ones that no longer run."""
        wanted = {name: group for name, group in self.groups.items() if group.spec.Count}
        new = [group for name, group in wanted.items() if not group.evaluated_index and (*key, name) not in stored]
        if not new or self.modified == self.created:
            return
        own = (each for each in stored.values() if each.key[:2] == key and each.index >= self.created)
        ended = [Predecessor(each.status, each.passed) for each in own if each.key[2] not in wanted]
        for group in new:
            group.take_over(ended, self.submitted / NANOSECONDS)

    def evaluate(self, now: float, evidence: ClusterEvidence, resumed_at: float = 0.0) -> None:
        """Evaluate the job's groups at *now*. The last blind period ended at *resumed_at*."""
        self.saved = None
        if self.owner.severity != self._severity:
            self._severity, self.severity_since = self.owner.severity, now
        for group in self.groups.values():
            group.evaluate(now, evidence, resumed_at)
        if self.rolled_back is not None and now - self.rolled_back.at > ROLLED_BACK_SECONDS:
            self.rolled_back = None

    def counts(self, key: JobKey) -> Iterator[Sampled]:
        """Yield the counts of each group."""
        for name, group in self.groups.items():
            for metric, count in _counts_of(group):
                yield Sampled(metric, count, (*key, name))

    def count_lines(self, key: JobKey) -> list[str]:
        """Return the lines for each of `COUNTS`. They are cached, because most jobs do not change between scrapes."""
        if self.lines is None:
            lines = [""] * len(COUNTS)
            for name, group in self.groups.items():
                # `line_of` would keep a second copy of these lines, which takes 15 MB for 20,000 jobs.
                labels = _braces(series.WANTED.labels, (*key, name))
                for column, (metric, count) in enumerate(_counts_of(group)):
                    lines[column] += metric.name + labels + exposition.format_value(count)
            self.lines = lines
        return self.lines

    def rest(self, key: JobKey) -> None:
        """Keep only the lines that scrapes need of a calm job. The timelines of 20,000 groups would take 20 MB."""
        self.count_lines(key)
        for group in self.groups.values():
            group.release_timeline()

    def problem_samples(self, key: JobKey, now: float) -> Iterator[Sampled]:
        """Yield the series for ongoing changes and problems at *now*, except the series of pages."""
        for name, group in self.groups.items():
            yield from group_samples((*key, name), group, self.owner, now)
        if self.problems:
            yield Sampled(series.SETTING_REFUSED, 1.0, (*key, self.problems))
        if self.runs is not None:
            yield from self.runs.samples(key, self.owner, now)
        if (trouble := self.trouble) is not None:
            yield Sampled(series.TROUBLE, float(trouble), key)
        if self.lacks_secrets:
            yield Sampled(series.WITHOUT_SECRETS, 1.0, key)
        if (progress := self.unsettled) is not None and self.owner.alerts:
            labels = (*key, progress.status, progress.reverted_to, *self.owner.labels)
            yield Sampled(series.DEPLOYMENT_SECONDS, max(0.0, now - progress.at), labels)


type JobReading[T] = Callable[[JobKey, JobState], Iterable[T]]


def _counts_of(group: Group) -> Iterator[tuple[Metric, int]]:
    counts = group.counts
    return zip(COUNTS, (counts.asked, counts.running, counts.pending), strict=True)


def settings_in(job: Job) -> dict[str, str]:
    """Return the part of a job's `meta` that is for Outrider."""
    settings = {name: value for name, value in (job.Meta or {}).items() if name.startswith(PREFIX)}
    return {name: public_setting(name.removeprefix(PREFIX), value) for name, value in settings.items()}


_CACHED_LETTERS_MAX = 500
"""The series of a record has kilobytes of text. With thousands of jobs down, the caches would keep 30 MB."""


def text_of(samples: Iterable[Sampled]) -> str:
    """Return *samples* in Prometheus' text format."""
    rows: dict[str, list[str]] = {}
    for metric, value, labels in samples:
        if metric.name not in rows:
            rows[metric.name] = [exposition.header(metric, metric.name)]
        rows[metric.name].append(line_of(metric, value, labels))
    return "".join([line for lines in rows.values() for line in lines])


def line_of(metric: Metric, value: float, labels: tuple[str, ...]) -> str:
    """Return a series in Prometheus' text format, without its empty labels."""
    if sum(map(len, labels)) > _CACHED_LETTERS_MAX:
        return metric.name + _braces(metric.labels, labels) + exposition.format_value(value)
    return _prefix(metric.name, metric.labels, labels) + exposition.format_value(value)


@lru_cache(maxsize=2**15)
def _prefix(name: str, names: tuple[str, ...], labels: tuple[str, ...]) -> str:
    """Return a line's name and labels. Cached, because escaping labels would dominate a scrape in a large outage."""
    return name + _braces(names, labels)


def _braces(names: tuple[str, ...], labels: tuple[str, ...]) -> str:
    return exposition.braces([pair for pair in zip(names, labels, strict=True) if pair[1]])


def _order(deployment: Deployment) -> tuple[int, int]:
    return deployment.CreateIndex, deployment.ModifyIndex
