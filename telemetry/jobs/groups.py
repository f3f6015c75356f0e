"""One task group of a service or system job: its observations, their timeline, and what the policies decided. Pure."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.alerting.evidence import ClusterEvidence
from telemetry.jobs.expectations import ONE_SERVING, MinServing, min_serving_of
from telemetry.jobs.intervals import OPEN, Interval, union
from telemetry.jobs.observations.check_answers import record_checks, record_consul
from telemetry.jobs.observations.checks import Passes
from telemetry.jobs.observations.group import Minimum, Observations
from telemetry.jobs.observations.takeovers import takeover_in
from telemetry.jobs.observations.versions import Lifetime, Versions, lifetime_of, version_in
from telemetry.jobs.owner import Owner
from telemetry.jobs.policies import page
from telemetry.jobs.policies.durations import DOWN_AFTER_SECONDS, MISSED_SECONDS, SERVED_SECONDS
from telemetry.jobs.policies.failures import NO_FAILURES, Failures, failures_of
from telemetry.jobs.policies.page import GroupState, GroupStatus, Situation
from telemetry.jobs.policies.restarts import is_only_restarting
from telemetry.jobs.policies.reverts import is_fixed_by_revert
from telemetry.jobs.policies.shortfall import lacks_nothing
from telemetry.jobs.policies.steadiness import is_steady, serves_steadily
from telemetry.jobs.policies.unseen import (
    MissedOutage,
    missed_outages,
    proven_down_time,
    seen_down_time,
    settled_until,
    without_runs,
)
from telemetry.jobs.timeline.build import timeline_of
from telemetry.jobs.timeline.model import CATALOG, Counts, Timeline
from telemetry.nomad.job_bodies import DEFAULT_PRIORITY, Job, TaskGroup

REMEMBERED_MAX = 200
"""Maximum garbage-collected allocations that an unhealthy group remembers."""
NO_CLUSTER_EVIDENCE = ClusterEvidence()
_NEVER_SERVED = GroupStatus(GroupState.STARTING)

GroupKey = tuple[str, str, str]
"""Namespace, job and group."""


class Predecessor(NamedTuple):
    """What a group passes on to one that takes its place."""

    status: GroupStatus
    passed: Collection[str]
    """The services whose checks have passed."""
    is_failing: bool = False


@dataclass(slots=True)
class Group:
    """Record new observations in *observed*, call `evaluate`, and then read the results."""

    observed: Observations
    down_after_seconds: float = DOWN_AFTER_SECONDS
    min_serving: MinServing = ONE_SERVING
    status: GroupStatus = _NEVER_SERVED
    failures: Failures = NO_FAILURES
    evaluated_index: int = 0
    """The Raft index of the job's version at the last evaluation. Only a stop after it resolves the page."""
    reported_at: float = 0.0
    """The last out-of-memory kill or failed deployment that an alert has reported."""
    followed_at: float = 0.0
    """The opening time of the last page that the group knows of."""
    registered: tuple[tuple[str, str], ...] = ()
    """The provider and the name of its services in the catalogs, if the job file computes a name."""
    fixed_at: float = 0.0
    """The failures before this time no longer count, because a revert has fixed them or they have been reported."""
    is_failing: bool = False
    """Whether it has an outage that is no planned restart, and nothing serves or a crash loop has just started a task."""
    seems_steady: bool = False
    """Whether it has an outage although its run is steady, because the recovery is not proven yet."""
    steady_until: float = 0.0
    """During an outage: when its last steady run ended, if Nomad still shows one."""
    upstream_changed_at: float = 0.0
    """When a service that its templates read was last deployed, scaled or moved."""
    upstream_read_for: float = 0.0
    """The time of the restart for which *upstream_changed_at* was looked up."""
    reviewed_until: float = 0.0
    """No outage before this time is news. It is 0 until the group has served."""
    unseen_down_time: tuple[Interval, ...] = ()
    """The down time after *reviewed_until* that began before the end of the last blind period."""
    unreported_down_time: tuple[Interval, ...] = ()
    """The down time of an open outage without a page. The next process needs it if the outage ends unseen."""
    saved_down_time: tuple[Interval, ...] = ()
    """The *unreported_down_time* that an earlier process has saved. Nomad may have dropped its events."""
    missed: tuple[MissedOutage, ...] = ()
    """The outages that were lately found in such down time. Some may have had a page."""
    _watched_from: float = 0.0
    _timeline: Timeline | None = None
    _timeline_revision: int = 0
    _counts: Counts | None = None

    @classmethod
    def first_seen(cls, job: Job, spec: TaskGroup, floor: int) -> Group:
        """Return the group *spec* of *job*. Allocations before the Raft index *floor* do not count."""
        observed = Observations(job.Type, Versions(version_in(job, spec)), Lifetime(floor, was_stable=False))
        group = cls(observed)
        group.record_version(job, spec)
        return group

    @property
    def has_outage_without_page(self) -> bool:
        """Whether it has an outage for which it knows of no page."""
        return self.status.state.is_outage and self.followed_at < self.status.since

    @property
    def timeline(self) -> Timeline:
        """The timeline of the present observations."""
        if self._timeline is None or self._timeline_revision != self.observed.revision:
            self._timeline = timeline_of(self.observed)
            self._counts = self._timeline.counts
            self._timeline_revision = self.observed.revision
        return self._timeline

    @property
    def counts(self) -> Counts:
        """The counts of the timeline. Ask here about calm jobs, so that their timelines stay released."""
        if self._counts is None or self._timeline_revision != self.observed.revision:
            return self.timeline.counts
        return self._counts

    @property
    def spec(self) -> TaskGroup:
        """The specification in the current job version."""
        return self.observed.spec

    @property
    def floor(self) -> int:
        """The Raft index at which the group was last created, stopped or scaled to zero."""
        return self.observed.lifetime.floor

    @property
    def is_calm(self) -> bool:
        """Whether the group needs no further evaluation until something is reported."""
        state = self.status.state
        is_idle = not self.timeline.counts.asked and not state.is_overdue
        if state is not GroupState.SERVING and not is_idle:
            return False
        return self.failures == NO_FAILURES and lacks_nothing(self.timeline)

    @property
    def has_new_minimum(self) -> bool:
        """Whether the next evaluation asks for another number of allocations."""
        return self.min_serving.of(self.spec.Count) != self.observed.minimum.number

    @property
    def is_restarting(self) -> bool:
        """Whether it is only interrupted by planned restarts, which have not lasted long enough for a page."""
        return self.status.state is GroupState.INTERRUPTED and is_only_restarting(self.timeline, self.status.since)

    @property
    def is_preempted_by_design(self) -> bool:
        """Whether its present outage began with a preemption, which the job accepts by its low priority."""
        has_recovered_unseen = self.steady_until > self.status.since
        is_low = self.observed.versions.current.priority < DEFAULT_PRIORITY
        return is_low and self.status.is_preempted and not has_recovered_unseen

    def evaluate(self, now: float, evidence: ClusterEvidence = NO_CLUSTER_EVIDENCE, resumed_at: float = 0.0) -> None:
        """Apply the policies to the timeline at *now*. The last blind period ended at *resumed_at*."""
        self._follow_minimum(now)
        self.observed.correlate(evidence, now, needs_probe=self.status.state.is_overdue)
        if page.is_emptied_on_purpose(self.status, self.timeline):
            self._begin(max(allocation.created_index for allocation in self.timeline.allocations) + 1)
        elif self.spec.Count:
            self.status = page.advance(self.status, self.situation(now, evidence))
        self.evaluated_index = self.timeline.version.index
        self._count_failures(now)
        if is_fixed_by_revert(self.timeline, self.failures, now):
            self.fixed_at = now
            self._count_failures(now)
        self._describe_outage(now)
        self._review(now, resumed_at)
        self._forget_collected()

    def dismiss_failures(self, until: float, now: float) -> None:
        """Stop counting the failures before *until*, because another message reports them."""
        if until > self.fixed_at:
            self.fixed_at = until
            self._count_failures(now)

    def release_timeline(self) -> None:
        """Free the memory of the timeline. It is built again when it is needed."""
        self._timeline = None

    def situation(self, now: float, evidence: ClusterEvidence = NO_CLUSTER_EVIDENCE) -> Situation:
        """Return the input of the policies."""
        return Situation(
            timeline=self.timeline,
            now=now,
            down_after_seconds=self.down_after_seconds,
            watched_from=self._watched_from,
            last_page_at=self.followed_at,
            boot_times=None if evidence.awaits_boot_times(now) else evidence.booted,
        )

    def follow(self, opened_at: float, services: Collection[str], now: float) -> None:
        """Take over a page that a peer or an earlier process has opened. The group must then recover to end it."""
        self.followed_at = opened_at
        self.observed.record_passed(service for service in services if service != CATALOG)
        if not page.has_seen_page(self.status, opened_at):
            self.status = GroupStatus(GroupState.DOWN, since=opened_at - self.down_after_seconds, due_at=opened_at)
            self._watched_from = now

    def resume(self, now: float) -> None:
        """Note that the evaluations have paused. Checks have no history, so a recovery counts only from *now*."""
        if self.status.state.is_paged and self.observed.checks.is_watched:
            self._watched_from = now

    def apply(self, owner: Owner) -> None:
        """Take the job's settings. The group's own `min_serving` overrides that of its job."""
        self.down_after_seconds = owner.down_after_seconds
        self.min_serving = min_serving_of(self.spec, self.observed.kind, owner.min_serving)

    def record_version(self, job: Job, spec: TaskGroup) -> None:
        """Record the group's specification in the current version of *job*."""
        if not spec.Count or not self.spec.Count:
            self._begin(job.JobModifyIndex)
        has_missed_a_version = job.Version > self.observed.versions.current.number + 1
        self.observed.record_version(job, version_in(job, spec))
        if has_missed_a_version:
            self.note_missed_versions()

    def note_missed_versions(self) -> None:
        """Their counts are unknown, so a share says nothing about the time before the current version."""
        if self.min_serving.percent:
            minimum = self.observed.minimum
            since = max(minimum.since, self.observed.versions.current.submitted_at)
            self.observed.record_minimum(minimum._replace(since=since))

    def as_predecessor(self) -> Predecessor:
        """Return what it passes on to a group that takes its place."""
        status = self.status
        if status.state is GroupState.STARTING and self.observed.took_over_at:  # It has not been evaluated yet.
            status = replace(status, state=GroupState.REPLACING)
        return Predecessor(status, self.observed.checks.passed, self.is_failing)

    def take_over(self, predecessors: Iterable[Predecessor], at: float) -> None:
        """Inherit the right to page from those *predecessors* that had served, which Nomad stopped *at* this time."""
        for status, passed, is_failing in predecessors:
            if status.state is GroupState.STARTING:
                continue
            self.observed.record_takeover(at)
            self.observed.record_passed(passed)
            if is_failing and not status.state.is_paged:
                # Nobody has been paged for that outage yet, and a rollout would not give it a grace period either.
                self.status = replace(status, state=GroupState.INTERRUPTED)

    def needs_versions(self, now: float) -> bool:
        """Return whether the earlier versions are needed, to evaluate an allocation or to tell if the group has served."""
        observed = self.observed
        if not self.spec.Count or observed.lifetime.was_stable is not None:
            return False
        if self.reviewed_until and proven_down_time(self.timeline, self.reviewed_until):
            return True  # A person may have stopped the job meanwhile.
        wanted = self.timeline.wanted
        if any(observed.versions.find(allocation.version) is None for allocation in wanted):
            return True
        return sum(serves_steadily(allocation, now) for allocation in wanted) < self.timeline.counts.asked

    def record_versions(self, jobs: Sequence[Job]) -> bool:
        """Record the versions of the job, oldest first. Return whether the allocations must be read again."""
        lifetime = lifetime_of(self.spec.Name, jobs)
        takeover = takeover_in(self.spec.Name, jobs)
        is_heir = takeover is not None and takeover.at > 0 and (takeover.is_proven or self.observed.took_over_at > 0)
        took_over_at, passed = self.observed.took_over_at, self.observed.checks.passed
        if lifetime.floor > self.evaluated_index:
            self._begin(lifetime.floor)
        if takeover is not None:
            self.observed.record_takeover((took_over_at or takeover.at) if is_heir else 0.0)
            self.observed.record_passed(passed if is_heir else ())
        self.observed.record_lifetime(lifetime)
        return self.observed.record_earlier_versions(jobs)

    def record_checks(self, provider: str, answers: Mapping[str, Passes | None], now: float) -> bool:
        """Record the results of checks by allocation, and return whether anything changed."""
        return record_checks(self.observed, provider, answers, now, self._serving_from())

    def record_consul(self, listed: Mapping[str, Passes], clients: set[str], now: float, *, may_hide: bool) -> bool:
        """Record an answer of Consul, and return whether anything changed."""
        self.record_names("consul", (name for each in self.observed.allocations for name in listed.get(each, ())))
        return record_consul(self.observed, listed, clients, now, self._serving_from(), may_hide=may_hide)

    def record_names(self, provider: str, names: Iterable[str]) -> None:
        """Remember the names in a catalog. They are needed when the group is down, and the catalog has none."""
        if not any("${" in service.Name for service in self.spec.main_services):
            self.registered = ()
        elif found := {(provider, name) for name in names}:
            self.registered = (*(each for each in self.registered if each[0] != provider), *sorted(found))

    def _follow_minimum(self, now: float) -> None:
        """A new minimum says nothing about the past. Without a state, the job's version shows since when it holds."""
        if self.has_new_minimum:
            since = now if self.evaluated_index else min(now, self.observed.versions.current.submitted_at)
            self.observed.record_minimum(Minimum(self.min_serving.of(self.spec.Count), since))

    def _describe_outage(self, now: float) -> None:
        """Other threads read the result, and must not build a timeline."""
        if not self.status.state.is_outage:
            self.is_failing = self.seems_steady = False
            return
        running_since = self.timeline.running_since(now)
        is_between_crashes = bool(self.failures.streaks) and now - running_since < SERVED_SECONDS
        self.is_failing = (running_since == OPEN or is_between_crashes) and not self.is_restarting
        self.seems_steady = is_steady(now - running_since)
        ended = (run for run in self.timeline.runs if run.end != OPEN)
        self.steady_until = max((run.end for run in ended if is_steady(run.seconds)), default=0.0)

    def _review(self, now: float, resumed_at: float) -> None:
        """Look for down time that no evaluation has seen. The review goes on until the group works again."""
        state = self.status.state
        since = self.reviewed_until
        if self.saved_down_time:  # A client may have reported a start only after the save.
            self.saved_down_time = tuple(without_runs(self.saved_down_time, self.timeline))
        saved = self.saved_down_time
        down = union([*saved, *proven_down_time(self.timeline, since)]) if 0 < since < resumed_at else []
        self.unseen_down_time = tuple(
            Interval(start, resumed_at if end == OPEN else end) for start, end in down if start < resumed_at
        )
        seen = seen_down_time(since, self.situation(now)) if since and self.has_outage_without_page else []
        self.unreported_down_time = tuple(union([*self.unseen_down_time, *seen]))
        missed = {outage.start: outage for outage in self.missed if now - outage.found_at < MISSED_SECONDS}
        if self.unseen_down_time and not state.is_outage:
            found = missed_outages(since, resumed_at, self.situation(now), saved)
            missed = {outage.start: outage for outage in found} | missed
            self.saved_down_time = ()
        self.missed = tuple(sorted(missed.values()))
        if state is GroupState.SERVING or (state is not GroupState.STARTING and not self.unseen_down_time):
            self.reviewed_until = max(since, settled_until(self.status, self.timeline))

    def _count_failures(self, now: float) -> None:
        reported_until = max(self.status.recovered_at, self.fixed_at)
        self.failures = failures_of(
            self.timeline,
            self.failures,
            reported_until=reported_until,
            now=now,
            upstream_changed_at=self.upstream_changed_at,
        )

    def _serving_from(self) -> float:
        return self.status.served_from if self.status.state is GroupState.SERVING else 0.0

    def _begin(self, index: int) -> None:
        """Reset the group, because it was absent, stopped or at count zero at Raft *index*. An open page resolves."""
        if index > self.floor:
            self.observed.begin(index)
            self.status = _NEVER_SERVED
            self.reviewed_until = 0.0
            self.saved_down_time = ()

    def _forget_collected(self) -> None:
        """Forget garbage-collected allocations, unless they show how a current problem began or goes on."""
        collected = [allocation for allocation in self.observed.allocations.values() if allocation.end.is_collected]
        is_well = self.status.state is GroupState.SERVING or not self.spec.Count
        if not is_well or self.failures.streaks or self.failures.oom_kills:
            collected.sort(key=lambda allocation: allocation.created_at)
            half = REMEMBERED_MAX // 2
            collected = collected[half:-half]
        if collected:
            self.observed.forget([allocation.id for allocation in collected])
