"""A copy of a region's jobs, built from lists and updated by events. Pure apart from its lock."""

import math
import threading
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from msgspec.structs import replace

from telemetry.alerting import alerts
from telemetry.alerting.records import Ending
from telemetry.alerting.thresholds import Thresholds
from telemetry.jobs import auto_reverts, dispatched, skipped
from telemetry.jobs.alerts.expected_jobs import Expectations
from telemetry.jobs.allocation_owners import AllocationOwners
from telemetry.jobs.consul_results import ConsulResults
from telemetry.jobs.deployments import as_intended, versions_as_intended
from telemetry.jobs.events import stop_of, subjects_of
from telemetry.jobs.families import FamilySettings
from telemetry.jobs.family_members import FamilyMembers
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import SERVICE_TYPES, JobKey, JobReading, JobState
from telemetry.jobs.losses import HasTrace, Losses, losses_of, seen_jobs
from telemetry.jobs.offers import JobStop
from telemetry.jobs.owner import NO_OWNER, Default, owner_of
from telemetry.jobs.runs import Runs, StoredRuns, lineage
from telemetry.jobs.skipped import Skip
from telemetry.jobs.stopped import StoppedJobs
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.jobs.vanished import VanishedGroup, VanishedGroups
from telemetry.nomad.job_bodies import Allocation, Deployment, Evaluation, Event, Job, JobStub


class JobTable:
    """The jobs of a region. It tolerates duplicate and outdated updates from lists and events."""

    def __init__(
        self,
        defaults: tuple[Default, ...] = (),
        stored: Iterable[StoredGroup] = (),
        vanished: Iterable[VanishedGroup] = (),
        runs: Iterable[StoredRuns] = (),
    ) -> None:
        self._defaults = defaults
        self._stored = {each.key: each for each in stored}
        """The stored groups of namespaces that have not been read yet."""
        self._vanished = VanishedGroups(vanished)
        self._stored_runs = {each.key: each for each in runs}
        """The stored batch jobs that have not been read yet, and the periodic jobs that Nomad has lost."""
        self._ends: dict[JobKey, Ending] = {}
        """The stops and purges that events have reported since the last evaluation."""
        self._stops: dict[JobKey, JobStop] = {}
        """The stops of the last day, which can explain why other jobs fail."""
        self._listed_at = self._lost_data_at = 0.0
        self._purged_at: dict[JobKey, float] = {}
        """When the lists have proven that a person purged a job."""
        indexes = (each.index for each in self._stored_runs.values() if not each.vanished_at)
        self.index = max((*(each.index for each in self._stored.values()), *indexes), default=0)
        """The highest known Raft index of the list of jobs."""
        self.listed_index = 0
        """The last lists had every change up to this Raft index."""
        self.needs_lists = False
        """Whether the lists must be re-read, because a skipped job is watched again and its allocations are unknown."""
        self._streamed: set[str | JobKey] | None = None
        """The keys of the items that events updated while the lists were being read."""
        self._elastic_pools: Collection[str] = ()
        self._consul = ConsulResults()
        self._lock = threading.Lock()
        self._jobs: dict[JobKey, JobState] = {}
        self._members = FamilyMembers(self._jobs, FamilySettings(defaults), self._stored_runs.values())
        self._expected = Expectations(self._stored_runs.values(), self._members)
        self._owners = AllocationOwners(self._jobs)
        self._restless: set[JobKey] = set()
        self._left_out: dict[JobKey, Skip] = {}
        self._registering: set[JobKey] = set()
        self._stopped = StoppedJobs()
        self._sizes: Counter[str] = Counter()
        self._checked: dict[GroupKey, Group] = {}
        self._touched: set[JobKey] = set()
        """Jobs that changed after Consul's last results."""
        self._unrecorded: set[JobKey] = set()
        """Jobs that may be gone or have a new team, and that the history needs even if they are not restless."""

    def configure(
        self,
        defaults: tuple[Default, ...],
        elastic_pools: Collection[str] = (),
        *,
        has_consul: bool,
        finds_consul: bool = False,
        thresholds: Thresholds | None = None,
    ) -> None:
        """Apply the settings, at startup and after a reload."""
        with self._lock:
            self._defaults = defaults
            self._consul.is_named, self._consul.is_searched = has_consul, finds_consul
            self._elastic_pools = elastic_pools
            self._ends |= dict.fromkeys(self._vanished.turn_off(defaults), Ending.TURNED_OFF)
            self._members.settings = FamilySettings(defaults, thresholds or Thresholds())
            for key in list(self._members.misplaced()):
                self._members.remove(key)
                self._forget(key)
                self.needs_lists = True
            for key, known in self._jobs.items():
                before = known.owner
                known.choose(key, defaults, elastic_pools)
                if known.owner != before:  # Recording all jobs again would build 20,000 timelines at once.
                    self._unrecorded.add(key)
                if known.kind == "system" or any(group.has_new_minimum for group in known.groups.values()):
                    self._touch(key)
            for group in self._checked.values():
                group.observed.record_providers(self._consul.providers_of(group))
            for name in self._checked:
                self._touch(name[:2])

    def vanished(self) -> list[VanishedGroup]:
        """Return the groups that Nomad has lost."""
        with self._lock:
            return list(self._vanished)

    def of_jobs[T](self, read: JobReading[T], only: Iterable[JobKey] = (), *, only_restless: bool = False) -> list[T]:
        """Return all that *read* yields for each job. The restless ones are changing, unhealthy or batch jobs."""
        with self._lock:
            keys = self._restless if only_restless else self._jobs.keys()
            return [item for key in (keys & set(only) if only else keys) for item in read(key, self._jobs[key])]

    def stored(self) -> list[StoredGroup]:
        """Return the state to keep across a restart."""
        with self._lock:
            found = list(self._stored.values())
            for key, job in self._jobs.items():
                if job.saved is None or key in self._restless:
                    job.saved = job.stored(key)
                found += job.saved
            return found

    def stored_of(self, key: JobKey) -> list[StoredGroup]:
        """Return the part of `stored` that belongs to one watched job."""
        with self._lock:
            return self._jobs[key].stored(key) if key in self._jobs else []

    def stored_runs(self) -> list[StoredRuns]:
        """Return the state of the batch jobs to keep across a restart."""
        with self._lock:
            jobs = ((key, self._jobs[key]) for key in self._restless)
            watched = (job.runs.stored(key, job.owner) for key, job in jobs if job.runs)
            return self._expected.added_to(self._members.with_memories([*self._stored_runs.values(), *watched]))

    # Updates from Nomad.

    def indexed(self, index: int, stubs: Iterable[JobStub], now: float, has_trace: HasTrace) -> None:
        """Record the job list and its Raft index, before `load`. Notice the jobs that Nomad has lost."""
        listed = {(stub.Namespace, stub.ID): stub for stub in stubs}
        has_older_index = 0 < index < self.index
        with self._lock:
            seen = seen_jobs(self._jobs, self._stored.values(), self._stored_runs.values())
        losses = losses_of(seen, listed, has_trace, has_older_index=has_older_index)
        if losses.lost or losses.older or has_older_index:
            self._note_losses(losses, listed, now)
        expired_until = now - alerts.RETENTION_SECONDS
        with self._lock:
            self.index = index
            self._stops = {key: stop for key, stop in self._stops.items() if stop.at > expired_until}
            self._note_purges(losses, now)
            if gone := losses.purged | losses.lost:
                self._stored = {key: group for key, group in self._stored.items() if key[:2] not in gone}
            if has_older_index:
                self._stored = {}
            self._vanished.follow(listed, self._is_read, now)
            for runs in list(self._stored_runs.values()):
                is_stopped = runs.key in listed and listed[runs.key].Stop
                is_outdated = not runs.vanished_at and (has_older_index or runs.key in losses.purged)
                if is_stopped or is_outdated or 0 < runs.vanished_at <= expired_until:
                    del self._stored_runs[runs.key]

    def _note_purges(self, losses: Losses, now: float) -> None:
        """Remember each proven purge for a day, unless Nomad loses that job afterwards. The caller holds the lock."""
        expired_until = now - alerts.RETENTION_SECONDS
        purged_at = self._purged_at | dict.fromkeys(losses.purged, now)
        doubted = losses.lost | losses.older
        self._purged_at = {key: at for key, at in purged_at.items() if at > expired_until and key not in doubted}

    def _note_losses(self, losses: Losses, listed: Mapping[JobKey, JobStub], now: float) -> None:
        """Remember the groups that had served, and the periodic jobs, that Nomad no longer runs."""
        groups = self.stored()
        missing = losses.lost - listed.keys()
        lost_runs = [runs for runs in self.stored_runs() if runs.owner and runs.key in missing]
        with self._lock:
            self._lost_data_at = now
            self._stored_runs |= {runs.key: replace(runs, vanished_at=now) for runs in lost_runs}
            for group in groups:
                job = group.key[:2]
                owner = self._jobs[job].owner if job in self._jobs else owner_of(*job, {}, self._defaults)
                self._vanished.note(group, owner, losses, listed.get(job), now)

    def _is_read(self, stub: JobStub) -> bool:
        known = self._jobs.get((stub.Namespace, stub.ID))
        return known is not None and known.modified == stub.JobModifyIndex

    def unreadable(self, key: JobKey, now: float) -> None:
        """Skip a job that cannot be read although other jobs can."""
        with self._lock:
            self._skip(key, Skip(skipped.UNREADABLE, 0, now))

    def changed(self, stubs: Sequence[JobStub], now: float = 0.0) -> list[JobStub]:
        """Return the jobs that must be read, because their present version is not known.

        A stopped service job is read once, because only its versions tell whether a person stopped it.
        """
        with self._lock:
            wanted = (
                stub
                for stub in stubs
                if not stub.ParentID and (not stub.Stop or (stub.Type == "service" and stub not in self._stopped))
            )
            to_read = [stub for stub in wanted if self._needs_read(stub, now)]
            return to_read + dispatched.with_unknown_input(stubs, to_read, self._runs_of)

    def _needs_read(self, stub: JobStub, now: float) -> bool:
        key = (stub.Namespace, stub.ID)
        modified = self._members.modified(key) if key not in self._jobs else self._jobs[key].modified
        if modified is not None:
            return modified != stub.JobModifyIndex
        if reason := skipped.reason_for(stub, self._size_of(stub.Namespace) + 1):
            self._skip(key, Skip(reason, stub.JobModifyIndex, now))
            return False
        if (skip := self._left_out.get(key)) and skip.reason in {skipped.FULL, skipped.UNREADABLE}:
            return now - skip.at >= skipped.AGAIN_SECONDS
        return skip is None or skip.modified != stub.JobModifyIndex

    def load(
        self,
        jobs: Iterable[Job],
        stubs: Iterable[JobStub],
        allocations: Iterable[Allocation],
        deployments: Iterable[Deployment],
        now: float,
        namespaces: Collection[str] | None = None,
    ) -> set[str | JobKey]:
        """Load the complete lists of *namespaces* (None means all) and the *jobs* that `changed` selected.

        Return the job keys, allocation IDs and deployment IDs that are new or changed. Iterating over the lists may
        make requests, so the lock is held for one item at a time.
        """

        def is_listed(namespace: str) -> bool:
            return namespaces is None or namespace in namespaces

        streamed: set[str | JobKey] = set()
        self._streamed = streamed
        self.needs_lists = False
        listed = [stub for stub in stubs if is_listed(stub.Namespace)]
        news: set[str | JobKey] = {*self._load_jobs(jobs, listed, is_listed, now)}
        present_jobs = [(stub.Namespace, stub.ID) for stub in listed]
        del listed  # 20,000 stubs take 14 MB, and reading the allocations needs the room.

        present_ids = set()
        for allocation in allocations:
            present_ids.add(allocation.ID)
            with self._lock:
                if is_listed(allocation.Namespace) and self._allocated(allocation, now):
                    news.add(allocation.ID)
        shared = (self._shared(each) for each in deployments if is_listed(each.Namespace))
        ordered = sorted(shared, key=lambda each: each.CreateIndex)
        present_ids.update(deployment.ID for deployment in ordered)

        with self._lock:
            self._streamed = None
            for subject in streamed:
                if isinstance(subject, str):
                    present_ids.add(subject)
                else:
                    present_jobs.append(subject)
            self._collect(is_listed, present_jobs, present_ids, now)
            news.update(deployment.ID for deployment in ordered if self._deployed(deployment, now))
            for key in self._members.revive(self._stored_runs.values(), is_listed, now):
                self._touch(key)
            self._drop_unclaimed_state(is_listed)
            self._vanished.confirm_rolled_back()
            self._listed_at = now
        return news - streamed

    def _shared(self, deployment: Deployment) -> Deployment:
        """Return the known deployment if it is equal. Copies of 20,000 would take 16 MB."""
        known = self._jobs.get((deployment.Namespace, deployment.JobID))
        last = known.progress if known else None
        return last.deployment if last and last.deployment == deployment else deployment

    def _load_jobs(
        self, jobs: Iterable[Job], listed: Sequence[JobStub], is_listed: Callable[[str], bool], now: float
    ) -> set[JobKey]:
        """Add the *jobs*, and forget those that are stopped or not *listed*. Return the jobs that have changed."""
        changed = set()
        for job in jobs:
            with self._lock:
                self._register(job, now, is_followed=False)
            if not (job.Stop or job.ParentID):
                changed.add((job.Namespace, job.ID))
        with self._lock:
            self._stopped.note_list(listed, self._jobs)
            wanted = {(stub.Namespace, stub.ID) for stub in listed if self._is_wanted(stub)}
            wanted.update(key for key, known in self._jobs.items() if known.is_family)
            gone = [key for key in (*self._jobs, *self._left_out) if is_listed(key[0]) and key not in wanted]
            for key in gone:
                # Nomad sends no event when it garbage-collects a finished batch job with its children.
                if key in self._jobs and self._jobs[key].runs is None:
                    changed.add(key)
                self._forget(key)
            for stub in sorted(listed, key=lambda each: len(each.ParentID)):
                self._summarised(stub)
            return changed - self._left_out.keys()

    def _is_wanted(self, stub: JobStub) -> bool:
        """A stopped job is in the table with its present version only if a revert stopped it."""
        if not stub.Stop:
            return True
        known = self._jobs.get((stub.Namespace, stub.ID))
        return known is not None and known.modified >= stub.JobModifyIndex

    def _drop_unclaimed_state(self, is_listed: Callable[[str], bool]) -> None:
        """Drop the saved state of the jobs that the lists would have shown."""

        def is_unread(job: JobKey) -> bool:
            return not is_listed(job[0]) or job in self._left_out

        self._stored = {key: group for key, group in self._stored.items() if is_unread(key[:2])}
        self._stored_runs = {key: runs for key, runs in self._stored_runs.items() if runs.vanished_at or is_unread(key)}

    def without_versions(self, now: float) -> list[JobKey]:
        """Return the jobs whose earlier versions are needed to evaluate them."""
        with self._lock:
            groups = ((key, group) for key in self._restless for group in self._jobs[key].groups.values())
            return list({key for key, group in groups if group.needs_versions(now)})

    def versions(self, key: JobKey, versions: Sequence[Job]) -> bool:
        """Apply a job's version history, and return whether any task roles changed."""
        with self._lock:
            if key not in self._jobs:
                return False
            has_changed = False
            for group in self._jobs[key].groups.values():
                has_changed |= group.record_versions(versions_as_intended(versions))
            self._watch_checks(key)
            return has_changed

    def take(self, items: Iterable[Allocation | Evaluation], now: float) -> None:
        """Apply the allocations and evaluations that were read for one job."""
        with self._lock:
            for item in items:
                if isinstance(item, Allocation):
                    self._allocated(item, now, is_forced=True)
                else:
                    self._evaluated(item, now)

    def refresh(self, job: Job, allocations: Sequence[Allocation], now: float) -> None:
        """Apply a read of one job, in place of events that are late."""
        with self._lock:
            if self._streamed is not None:
                self._streamed.add((job.Namespace, job.ID))
                self._streamed.update(each.ID for each in allocations)
            self._register(job, now, is_followed=True)
            for allocation in allocations:
                self._allocated(allocation, now)

    def apply(self, events: Iterable[Event], now: float) -> None:
        """Apply *events* in order."""
        with self._lock:
            for event in events:
                if self._streamed is not None:
                    self._streamed.update(subjects_of([event]))
                match event.Payload:
                    case _ if event.unreadable_job is not None:
                        self._skip(event.unreadable_job, Skip(skipped.UNREADABLE, 0, now))
                    case payload if payload.job is not None:
                        self._apply_job_event(event, payload.job, now)
                    case payload if payload.allocation is not None:
                        self._allocated(payload.allocation, now, is_forced=True)
                    case payload if payload.deployment is not None:
                        self._deployed(payload.deployment, now)
                    case payload if payload.evaluation is not None:
                        self._evaluated(payload.evaluation, now)

    # Mutations. The caller holds the lock.

    def _apply_job_event(self, event: Event, job: Job, now: float) -> None:
        key = (job.Namespace, job.ID)
        is_by_person = event.Type == "JobDeregistered"  # The garbage collection sends "JobBatchDeregistered".
        ending = Ending.STOPPED if job.Stop else Ending.PURGED
        if not event.Type.endswith("Deregistered"):
            if not self._is_outdated(job, event.Index):
                self._register(job, now, is_followed=True)
        elif runs := self._runs_of(*key) if job.ParentID else self._members.runs_of(key):
            runs.deregistered(job.ID, event.Index)
            if is_by_person and runs.is_family:
                runs.withdraw(job.ID, ending)
        elif key not in self._jobs or self._jobs[key].modified <= event.Index:
            if is_by_person:
                self._note_stop(key, now)
                self._ends[key] = ending
                self._vanished.forget(key)  # The list can be faster than the event.
                self._stored_runs.pop(key, None)
            self._forget(key)

    def _is_outdated(self, job: Job, index: int) -> bool:
        """Return whether a late event would bring back a job that the lists have since shown as stopped or purged."""
        if job.ParentID or job.Stop or (job.Namespace, job.ID) in self._jobs:
            return False
        return 0 < index <= self.listed_index

    def _runs_of(self, namespace: str, job: str) -> Runs | None:
        """Return the `Runs` that *job* belongs to. *job* is a batch job or one of its descendants."""
        for name in lineage(job):
            known = self._jobs.get((namespace, name))
            if known is not None and known.runs is not None and known.runs.has(job):
                return known.runs
        return self._members.runs_of((namespace, job))

    def _register(self, job: Job, now: float, *, is_followed: bool) -> None:
        key = (job.Namespace, job.ID)
        self.index = max(self.index, job.JobModifyIndex)
        if job.ParentID:
            if runs := self._runs_of(job.Namespace, job.ParentID):
                runs.listed(job)
            return
        if self._join_family(job, now):
            return
        earlier_run = self._members.remove(key)
        known = self._jobs.get(key)
        # Nomad also sends an event when only the job's status changes. Data from a list is accepted even with a lower
        # index, which happens after a snapshot restore.
        if known is not None and is_followed and job.JobModifyIndex <= known.modified:
            if known.runs is not None:
                known.runs.register(job, now)
            return
        is_new = known is None or known.created != job.CreateIndex
        if known is not None and is_followed:
            job = as_intended(job, known.submitted)
        reason = "" if job.Stop else self._past_limit(job)
        if key in self._left_out and is_followed and not job.Stop and not reason:
            self._left_out[key] = Skip(self._left_out[key].reason, 0, -math.inf)
            self.needs_lists = True
            return
        self._note_stop(key, now, job)
        if job.Stop or is_new:
            self._forget(key)
        if job.Stop and is_followed:
            self._ends[key] = Ending.STOPPED
        if reason:
            self._skip(key, Skip(reason, job.JobModifyIndex, now))
        elif not job.Stop:
            self._watch(job, now, is_followed=is_followed)
            if runs := self._jobs[key].runs:
                self._members.set_apart(job, runs, earlier_run)

    def _note_stop(self, key: JobKey, now: float, job: Job | None = None) -> None:
        if (key in self._jobs or key not in self._stops) and (stop := stop_of(key, self._jobs.get(key), job, now)):
            self._stops[key] = stop

    def _join_family(self, job: Job, now: float) -> bool:
        """Return whether *job* counts as a run of a family."""
        key = (job.Namespace, job.ID)
        family_key = self._members.place(job)
        is_member = self._members.runs_of(key) is not None
        if family_key is None or (not is_member and (job.Stop or key in self._left_out or self._past_limit(job))):
            return False
        if key in self._jobs:
            self._forget(key)
        self._members.enrol(job, family_key, self._stored_runs.pop(family_key, None), now)
        self._touch(family_key)
        return True

    def _past_limit(self, job: Job) -> str:
        known = self._jobs.get((job.Namespace, job.ID))
        size = self._size_of(job.Namespace) - (known.size if known else 0) + skipped.size_of(job)
        return skipped.reason_for(job, size)

    def _size_of(self, namespace: str) -> int:
        return self._sizes[namespace] + self._members.sizes[namespace]

    def _watch(self, job: Job, now: float, *, is_followed: bool) -> None:
        key = (job.Namespace, job.ID)
        before = auto_reverts.groups_before(job, self._jobs.get(key), self._stored)
        job = auto_reverts.with_alerts_kept(job, before, self._defaults)
        runs = None if job.Type in SERVICE_TYPES else Runs()
        known = self._jobs.get(key) or JobState(job.JobModifyIndex, NO_OWNER, job.Type, runs=runs)
        self._forget(key)
        self._stopped.note_version(job)
        known.register(job, now, is_followed=is_followed)
        known.choose(key, self._defaults, self._elastic_pools)
        self._jobs[key] = known
        self._sizes[key[0]] += known.size
        saved = self._stored_runs.pop(key, None)
        if saved and known.runs and saved.index >= known.created and not saved.vanished_at:
            known.runs.restore(saved, now)
        known.inherit(key, self._stored)
        for name, group in known.groups.items():
            if stored := self._stored.pop((*key, name), None):
                known.restore(stored)
            if group.spec.Count:
                self._vanished.hand_over((*key, name), group)
            if group.spec.registrations:
                self._registering.add(key)
        self._vanished.add(auto_reverts.ended_groups(known, before, now))
        self._watch_checks(key)
        self._touch(key)

    def _watch_checks(self, key: JobKey) -> None:
        for name, group in self._jobs[key].groups.items():
            if group.observed.checks.services:
                group.observed.record_providers(self._consul.providers_of(group))
                self._checked[*key, name] = group

    def _skip(self, key: JobKey, skip: Skip) -> None:
        """Stop watching a job. Its statuses and open alerts stay as they are."""
        for each in self._jobs[key].stored(key) if key in self._jobs else ():
            self._stored[each.key] = each
        if (known := self._jobs.get(key)) and known.runs:
            self._stored_runs[key] = known.runs.stored(key, known.owner)
        self._forget(key)
        self._left_out[key] = skip

    def _forget(self, key: JobKey) -> None:
        known = self._jobs.pop(key, None)
        self._unrecorded.add(key)
        self._left_out.pop(key, None)
        self._registering.discard(key)
        self._restless.discard(key)
        self._touched.discard(key)
        if known is not None:
            self._sizes[key[0]] -= known.size
            for name in known.groups:
                self._checked.pop((*key, name), None)

    def _summarised(self, stub: JobStub) -> None:
        key = (stub.Namespace, stub.ID)
        summaries = (stub.JobSummary.Summary if stub.JobSummary is not None else None) or {}
        for name, group in self._jobs[key].groups.items() if key in self._jobs else ():
            summary = summaries.get(name)
            if summary is not None and group.observed.placement.queued != summary.Queued:
                group.observed.record_queued(summary.Queued)
                self._touch(key)
        if runs := self._runs_of(stub.Namespace, stub.ParentID or stub.ID):
            runs.listed(stub)

    def _collect(self, is_listed: Callable[[str], bool], jobs: list[JobKey], present: set[str], now: float) -> None:
        """Handle items missing from the lists. Garbage collection of allocations and deployments sends no event."""
        for key in self._members.keep_only(set(jobs), is_listed, now):
            self._forget(key)
        children: dict[str, set[str]] = {}
        for namespace, job in jobs:
            children.setdefault(namespace, set()).add(job)
        for key, known in self._jobs.items():
            if is_listed(key[0]) and known.keep_only(children.get(key[0], ()), present, now):
                self._touch(key)

    def _allocated(self, allocation: Allocation, now: float, *, is_forced: bool = False) -> bool:
        """Return whether the allocation of a service or system job is newer than what was known."""
        key = (allocation.Namespace, allocation.JobID)
        known = self._jobs.get(key)
        group = None if known is None else known.groups.get(allocation.TaskGroup)
        if group is None:
            if runs := self._runs_of(*key):
                runs.allocation(allocation, now)
            return False
        before = group.observed.allocations.get(allocation.ID)
        is_news = before is None or before.end.is_collected or allocation.ModifyIndex > before.modified_index
        corrects_version = before is not None and allocation.JobVersion not in {None, before.version}
        if is_news or is_forced or corrects_version:
            group.observed.record_allocation(allocation, now)
            self._touch(key)
        return is_news

    def _deployed(self, deployment: Deployment, now: float) -> bool:
        key = (deployment.Namespace, deployment.JobID)
        is_news = key in self._jobs and self._jobs[key].deployed(deployment, now)
        if is_news:
            self._touch(key)
        return is_news

    def _evaluated(self, evaluation: Evaluation, now: float) -> None:
        key = (evaluation.Namespace, evaluation.JobID)
        # Nomad 1.6 sends no event about a job that is purged, only this evaluation.
        is_stop = evaluation.TriggeredBy == "job-deregister"
        if is_stop and key in self._jobs and evaluation.CreateIndex >= self._jobs[key].modified:
            if not self._jobs[key].may_vanish:  # The garbage collection of some versions makes the same evaluation.
                self._ends[key] = Ending.PURGED
                self._note_stop(key, now)
            self._forget(key)
        elif runs := self._runs_of(*key):
            runs.evaluation(evaluation)
        elif key in self._jobs:
            for group in self._jobs[key].groups.values():
                group.observed.record_evaluation(evaluation)
            self._touch(key)

    def _touch(self, key: JobKey) -> None:
        """Mark a changed job for the next evaluation."""
        self._jobs[key].lines = None
        self._touched.add(key)
        self._restless.add(key)
