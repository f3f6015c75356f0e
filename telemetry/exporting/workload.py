"""Everything that is known of a region's jobs: built from lists, kept by events, judged every second. Pure but for its lock.

A job is judged only while the view of its namespace is current. Otherwise its time stands still, and its last verdict stays.
"""

import math
import threading
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial

from telemetry.catalogue import workload as series
from telemetry.exporting.deployments import ROLLED_BACK_SECONDS, Progress, as_intended, versions_as_intended
from telemetry.exporting.groups import Group, GroupKey, StoredGroup
from telemetry.exporting.jobs import COUNTS, PROBLEM_LETTERS_MAX, JobKey, Known, text_of
from telemetry.exporting.origins import last_break
from telemetry.exporting.outages import State
from telemetry.exporting.owner import Default, Owner
from telemetry.exporting.pages import judge_jobs, page_samples
from telemetry.exporting.runs import Runs, lineage
from telemetry.exporting.service_checks import UNREADABLE, Passes
from telemetry.exporting.sight import Blindness, Sight
from telemetry.judging import alerts
from telemetry.judging.causes import Signs
from telemetry.judging.incidents import WAVE_SECONDS
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Subject
from telemetry.metrics import exposition
from telemetry.metrics.registry import Sampled
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Deployment, Evaluation, Event, Job, JobStub

__all__ = ["COUNTS", "GROUPS_MAX", "PROBLEM_LETTERS_MAX", "ROLLED_BACK_SECONDS", "Known", "Progress", "Workload"]

GROUPS_MAX = 10_000
"""Task groups that are followed: 30,000 series while all is well."""
UNWATCHED_MAX = 100
WARM_UP_SECONDS = 45.0
"""How long a process without state ends no page. By then it has read the checks, and has opened its own page."""
_SERVICES = frozenset({"service", "system"})


def _version(stub: JobStub) -> tuple[str, str, int]:
    return stub.Namespace, stub.ID, stub.JobModifyIndex


class Workload:
    """The jobs of a region. Lists and events may say the same many times, and older things than are known."""

    def __init__(
        self, defaults: tuple[Default, ...] = (), stored: Iterable[StoredGroup] = (), ledger: Ledger | None = None
    ) -> None:
        self.ledger = ledger or Ledger()
        self._defaults = defaults
        self._stored = {each.key: each for each in stored}
        """The stored groups of namespaces that have not been read yet."""
        self._warm_up_seconds = 0.0 if any(each.verdict.since for each in self._stored.values()) else WARM_UP_SECONDS
        self._first_judged_at = math.inf
        self._troubles: dict[JobKey, list[Sampled]] = {}
        self._pages: list[Sampled] = []
        """The series of the last judgement."""
        self._providers = {"nomad"}
        self._lock = threading.Lock()
        self._jobs: dict[JobKey, Known] = {}
        self._restless: set[JobKey] = set()
        self._left_out: set[JobKey] = set()
        self._stopped: set[tuple[str, str, int]] = set()
        """The stopped jobs of the last list, with the Raft index of their version."""
        self._size = 0
        self._checked: dict[GroupKey, Group] = {}
        self._in_consul: Mapping[str, Mapping[str, bool]] = {}
        self._touched: set[JobKey] = set()
        """Jobs that changed after Consul's last results."""

    def configure(self, defaults: tuple[Default, ...], *, has_consul: bool) -> None:
        """Take in the settings, at the start and after a reload."""
        with self._lock:
            self._defaults, self._providers = defaults, {"nomad", "consul"} if has_consul else {"nomad"}
            for key, known in self._jobs.items():
                known.choose(key, defaults)
            for group in self._checked.values():
                group.checks.keep_providers(self._providers)
            for name in self._checked:
                self._touch(name[:2])

    # What Nomad says.

    def changed(self, stubs: Iterable[JobStub]) -> list[JobStub]:
        """Return the jobs that must be read, because their present version is not known.

        A stopped service job is read once, because only its versions tell whether a person stopped it.
        """
        with self._lock:
            wanted = (
                stub
                for stub in stubs
                if not stub.ParentID
                and (not stub.Stop or (stub.Type == "service" and _version(stub) not in self._stopped))
            )
            is_full = self._size >= GROUPS_MAX
            return [
                stub
                for stub in wanted
                if not (is_full and (stub.Namespace, stub.ID) in self._left_out)
                and (
                    (known := self._jobs.get((stub.Namespace, stub.ID))) is None
                    or known.modified != stub.JobModifyIndex
                )
            ]

    def load(
        self,
        jobs: Iterable[Job],
        stubs: Iterable[JobStub],
        allocations: Iterable[Allocation],
        deployments: Iterable[Deployment],
        now: float,
        namespaces: Collection[str] | None = None,
    ) -> set[str | JobKey]:
        """Take in the complete lists of *namespaces*, None for all, and the *jobs* that `changed` names.

        Returns what they had that was not known: the keys of jobs, and the IDs of allocations and deployments. The
        lists may be read as they are iterated, so the lock is held for one item at a time.
        """

        def is_listed(namespace: str) -> bool:
            return namespaces is None or namespace in namespaces

        news: set[str | JobKey] = set()
        listed = [stub for stub in stubs if is_listed(stub.Namespace)]
        for job in jobs:
            with self._lock:
                self._register(job, now, is_followed=False)
            if not job.Stop:
                news.add((job.Namespace, job.ID))
        with self._lock:
            self._stopped = {_version(stub) for stub in listed if stub.Stop}
            alive = {(stub.Namespace, stub.ID) for stub in listed if not stub.Stop}
            # A stopped job is known only if a revert has stopped it.
            alive.update(
                each[:2] for each in self._stopped if (known := self._jobs.get(each[:2])) and known.modified >= each[2]
            )
            gone = [key for key in (*self._jobs, *self._left_out) if is_listed(key[0]) and key not in alive]
            # No event tells that a finished batch job was collected together with its children.
            news.update(key for key in gone if key in self._jobs and self._jobs[key].runs is None)
            for key in gone:
                self._forget(key)
            news -= self._left_out
            for stub in sorted(listed, key=lambda each: len(each.ParentID)):
                self._summarised(stub)
        allocation_ids = set()
        for allocation in allocations:
            allocation_ids.add(allocation.ID)
            with self._lock:
                if is_listed(allocation.Namespace) and self._allocated(allocation, now):
                    news.add(allocation.ID)
        ordered = sorted((each for each in deployments if is_listed(each.Namespace)), key=lambda each: each.CreateIndex)
        with self._lock:
            self._collect(is_listed, listed, allocation_ids, {each.ID for each in ordered}, now)
            news.update(each.ID for each in ordered if self._deployed(each, now))
            self._stored = {key: each for key, each in self._stored.items() if not is_listed(key[0])}
        return news

    def without_versions(self, now: float) -> list[JobKey]:
        """Return the jobs whose earlier versions are needed to judge them."""
        with self._lock:
            groups = ((key, group) for key in self._restless for group in self._jobs[key].groups.values())
            return list({key for key, group in groups if group.needs_versions(now)})

    def versions(self, key: JobKey, versions: Sequence[Job]) -> bool:
        """Take in the versions of a job; return whether they change what its allocations mean."""
        with self._lock:
            has_changed = False
            for group in self._jobs[key].groups.values() if key in self._jobs else ():
                roles = group.roles
                group.versions(versions_as_intended(versions))
                has_changed |= group.roles != roles
            return has_changed

    def take(self, items: Iterable[Allocation | Evaluation], now: float) -> None:
        """Take in allocations and evaluations that were read for one job."""
        with self._lock:
            for item in items:
                if isinstance(item, Allocation):
                    self._allocated(item, now, is_forced=True)
                else:
                    self._evaluated(item)

    def apply(self, events: Iterable[Event], now: float) -> None:
        """Take in events in their order."""
        with self._lock:
            for event in events:
                match event.Payload:
                    case payload if payload.job is not None:
                        key = (payload.job.Namespace, payload.job.ID)
                        # An operator's "JobDeregistered", or "JobBatchDeregistered" of the garbage collection.
                        if not event.Type.endswith("Deregistered"):
                            self._register(payload.job, now, is_followed=True)
                        elif payload.job.ParentID and (runs := self._runs_of(*key)):
                            runs.deregistered(payload.job.ID, event.Index)
                        elif key not in self._jobs or self._jobs[key].modified <= event.Index:
                            self._forget(key)
                    case payload if payload.allocation is not None:
                        self._allocated(payload.allocation, now, is_forced=True)
                    case payload if payload.deployment is not None:
                        self._deployed(payload.deployment, now)
                    case payload if payload.evaluation is not None:
                        self._evaluated(payload.evaluation)

    # What checks say.

    def checked_groups(self, *, in_trouble: bool) -> list[GroupKey]:
        """Return the groups whose checks Nomad runs: all, or only those of jobs that are changing or in trouble."""
        with self._lock:
            keys = (key for key in self._checked if not in_trouble or key[:2] in self._restless)
            return [key for key in keys if self._checked[key].checks.uses("nomad")]

    def next_check(self, key: GroupKey, now: float) -> tuple[str, str] | None:
        """Return the allocation of a group whose checks should be read now, and its client."""
        with self._lock:
            group = self._checked.get(key)
            name = None if group is None else group.checks.next_read(group.members, now)
            return None if group is None or name is None else (name, group.members[name].node)

    def checked(self, key: GroupKey, allocation: str, passes: Passes | None, now: float) -> None:
        """Take in whether each service of an allocation passes Nomad's checks, None if that could not be read."""
        with self._lock:
            if key in self._checked and self._checked[key].checked("nomad", {allocation: passes}, now):
                self._restless.add(key[:2])

    def checked_in_consul(self, results: Mapping[str, Mapping[str, bool]], now: float) -> None:
        """Take in whether each service passes Consul's checks, for every allocation."""
        with self._lock:
            before, self._in_consul = self._in_consul, results
            changed = (
                set()
                if results is before
                else {name for name in {*before, *results} if before.get(name) != results.get(name)}
            )
            jobs, self._touched = self._touched | self._restless, set()
            for key, group in self._checked.items():
                is_same = key[:2] not in jobs and changed.isdisjoint(group.members)
                if not is_same and group.checked("consul", {name: results.get(name) for name in group.members}, now):
                    self._restless.add(key[:2])

    def stored(self) -> list[StoredGroup]:
        """Return what the next process needs to go on."""
        with self._lock:
            groups = (each.stored((*key, name)) for key, job in self._jobs.items() for name, each in job.groups.items())
            return [*self._stored.values(), *groups]

    def breaks(self, since: float) -> list[tuple[float, JobKey, set[str]]]:
        """Return the time, the job and the clients of each group's last break after *since*, the newest first."""
        with self._lock:
            found = (
                (
                    broken.at,
                    key,
                    {each.node for each in (*broken.members, *group.counted()[-1:]) if each.client_status != "lost"},
                )
                for key in self._restless
                for group in self._jobs[key].groups.values()
                if (broken := last_break(group)) and broken.at >= since
            )
            return sorted(found, key=lambda each: -each[0])

    def jobs_on(self, nodes: Collection[str], lost_at: float) -> set[JobKey]:
        """Return the service jobs that had an allocation on one of *nodes* until it was lost."""
        found = set()
        with self._lock:
            for key, known in self._jobs.items():
                groups = known.groups.values() if known.kind == "service" and known.owner.alerts else ()
                for each in (each for group in groups for each in group.members.values() if each.node in nodes):
                    if each.is_wanted or (each.client_status == "lost" and each.since >= lost_at - WAVE_SECONDS):
                        found.add(key)
        return found

    def serving(self, key: JobKey) -> tuple[int, int]:
        """Return how many allocations of a job serve, and how many should."""
        with self._lock:
            groups = self._jobs[key].groups.values() if key in self._jobs else ()
            return sum(each.running for each in groups), sum(each.asked for each in groups)

    def submitted(self) -> dict[JobKey, float]:
        """Return when each job was last submitted, in Unix seconds."""
        with self._lock:
            return {key: known.submitted / NANOSECONDS for key, known in self._jobs.items()}

    def judge(self, now: float, sight: Sight | None = None, signs: Signs | None = None) -> float:
        """Judge the jobs that can be seen; return when the next page is due. Without *sight*, the view counts as current."""
        if sight is not None and sight.blindness(now) is not None:
            return math.inf
        with self._lock:
            self._first_judged_at = min(self._first_judged_at, now)
            seen = {key: self._jobs[key] for key in self._restless if sight is None or key[0] in sight.watched}
            for key, known in seen.items():
                known.look(now)
                if known.is_calm:
                    self._restless.discard(key)
                else:
                    self._troubles[key] = list(known.troubles(key, now))
            self._troubles = {key: samples for key, samples in self._troubles.items() if key in self._restless}
            troubled = {key: (known, self._troubles[key]) for key, known in seen.items() if key in self._restless}
            is_warm = now - self._first_judged_at >= self._warm_up_seconds
            judge_jobs(
                troubled,
                partial(self._is_unseen, sight, now),
                self.ledger,
                now,
                is_complete=is_warm,
                signs=signs or Signs(),
            )
            namespaces = sight.watched - {key[0] for key in self._left_out} if sight and is_warm else ()
            self._pages = list(
                page_samples({key: self._jobs[key] for key in self._restless}, namespaces, self.ledger, now)
            )
            verdicts = (group.verdict for known in seen.values() for group in known.groups.values())
            due = (each.due_at for each in verdicts if each.state is State.INTERRUPTED and each.due_at > now)
            return min(due, default=math.inf)

    def _is_unseen(self, sight: Sight | None, now: float, alert: alerts.Alert, subject: Subject) -> bool:
        """Say whether there is no evidence about a record, although other jobs can be seen."""
        namespace, job = subject[:2]
        if sight is not None and namespace not in sight.watched:
            is_hidden = sight.is_partial and now - self._first_judged_at < alerts.MEMORY_SECONDS
            return is_hidden or namespace in sight.denied
        group = self._checked.get((namespace, job, subject[-1])) if alert is alerts.SERVICE_FAILING else None
        is_unread = group is not None and group.running > 0 and group.checks.first_read_at > now
        return is_unread or (namespace, job) in self._left_out

    # The series.

    def text(self, now: float, sight: Sight | None = None) -> str:
        """Judge, and return every series in Prometheus' text format."""
        self.judge(now, sight)
        return self.scraped(now, sight)

    def scraped(self, now: float, sight: Sight | None) -> str:
        """Return every series of the last judgement in Prometheus' text format."""
        with self._lock:
            troubles = list(self._samples(now, sight))
            counts = [known.count_lines(key) for key, known in self._jobs.items()]
        rows = {metric.name: [exposition.header(metric, metric.name)] for metric in COUNTS if counts}
        for lines, column in zip(rows.values(), zip(*counts, strict=True), strict=False):
            lines.extend(column)
        return "".join([line for lines in rows.values() for line in lines]) + text_of(troubles)

    def samples(self, now: float, sight: Sight | None = None) -> list[Sampled]:
        """Judge, and return every series: the counts of all groups, and what is under way or in trouble."""
        self.judge(now, sight)
        with self._lock:
            troubles = self._samples(now, sight)
            return [*(sample for key, known in self._jobs.items() for sample in known.counts(key)), *troubles]

    def blindness(self, now: float, sight: Sight) -> list[Blindness]:
        """Return each reason why something is not watched."""
        with self._lock:
            return self._blindness(now, sight, list(self._unwatched(now)))

    def _samples(self, now: float, sight: Sight | None) -> Iterator[Sampled]:
        for samples in self._troubles.values():
            yield from samples
        is_blind = sight is not None and sight.blindness(now) is not None
        yield from (each for each in self._pages if not (is_blind and each.metric is series.NAMESPACE_SEEN))
        yield from (Sampled(series.NAME, 1.0, (*key, known.name)) for key, known in self._jobs.items() if known.name)
        if sight is None or self._first_judged_at != math.inf:
            yield Sampled(series.LEFT_OUT, float(len(self._left_out)))
        if sight is not None:
            yield from self._sight_samples(now, sight)

    def _sight_samples(self, now: float, sight: Sight) -> Iterator[Sampled]:
        unwatched = list(self._unwatched(now))
        for reason in self._blindness(now, sight, unwatched):
            yield Sampled(series.BLIND, 1.0, (reason.value,))
        if sight.is_partial:
            yield Sampled(series.PARTIAL, float(len(sight.watched)))
        for why, count in Counter(labels[-1] for labels in unwatched).items():
            yield Sampled(series.SERVICES_UNWATCHED, float(count), (why,))
        for labels in list(dict.fromkeys(unwatched))[:UNWATCHED_MAX]:
            yield Sampled(series.SERVICE_UNWATCHED, 1.0, labels)
        if sight.checks_round_seconds is not None:
            yield Sampled(series.CHECKS_ROUND_SECONDS, sight.checks_round_seconds)

    def _blindness(self, now: float, sight: Sight, unwatched: list[tuple[str, ...]]) -> list[Blindness]:
        if (reason := sight.blindness(now)) is not None:
            return [reason]
        reasons = {
            Blindness.DENIED: bool(sight.denied),
            Blindness.TOO_MANY_JOBS: bool(self._left_out),
            Blindness.CHECKS: any(labels[-1] == UNREADABLE for labels in unwatched),
            Blindness.CONSUL: sight.is_consul_lost,
        }
        return [reason for reason, holds in reasons.items() if holds]

    def _unwatched(self, now: float) -> Iterator[tuple[str, ...]]:
        has_consul = "consul" in self._providers
        for key, group in self._checked.items():
            if key[:2] in self._restless or (not has_consul and group.checks.uses("consul")):
                for service in group.checks.unwatched(group.members, now, has_consul=has_consul):
                    if self._jobs[key[:2]].owner.alerts:
                        yield (*key, *service)

    # Changes, under the lock.

    def _runs_of(self, namespace: str, job: str) -> Runs | None:
        """Return the runs of the batch job that *job* is, or descends from."""
        for name in lineage(job):
            known = self._jobs.get((namespace, name))
            if known is not None and known.runs is not None and known.runs.has(job):
                return known.runs
        return None

    def _register(self, job: Job, now: float, *, is_followed: bool) -> None:
        key = (job.Namespace, job.ID)
        if job.ParentID:
            if runs := self._runs_of(job.Namespace, job.ParentID):
                runs.listed(job)
            return
        known = self._jobs.get(key)
        # Nomad sends an event each time the status of a job changes, too. A list is right even if its index is lower, as
        # after a snapshot was restored.
        if known is not None and is_followed and job.JobModifyIndex <= known.modified:
            if known.runs is not None:
                known.runs.register(job, now)
            return
        is_new = known is None or known.created != job.CreateIndex
        if known is not None and is_followed:
            job = as_intended(job, known.submitted)
        if job.Stop or is_new:
            self._forget(key)
        if job.Stop:
            return
        if known is None or is_new:
            if self._size + max(1, len(job.TaskGroups or ())) > GROUPS_MAX:
                self._left_out.add(key)
                return
            known = Known(job.JobModifyIndex, Owner(), job.Type, runs=None if job.Type in _SERVICES else Runs())
        self._forget(key)
        known.register(job, now, is_followed=is_followed)
        known.choose(key, self._defaults)
        self._jobs[key] = known
        self._size += known.size
        for name, group in known.groups.items():
            if stored := self._stored.pop((*key, name), None):
                group.restore(stored)
            if group.checks.services:
                group.checks.keep_providers(self._providers)
                self._checked[*key, name] = group
        self._touch(key)

    def _forget(self, key: JobKey) -> None:
        known = self._jobs.pop(key, None)
        self._left_out.discard(key)
        self._restless.discard(key)
        self._touched.discard(key)
        if known is not None:
            self._size -= known.size
            for name in known.groups:
                self._checked.pop((*key, name), None)

    def _summarised(self, stub: JobStub) -> None:
        key = (stub.Namespace, stub.ID)
        summaries = (stub.JobSummary.Summary if stub.JobSummary is not None else None) or {}
        for name, group in self._jobs[key].groups.items() if key in self._jobs else ():
            summary = summaries.get(name)
            if summary is not None and group.queued != summary.Queued:
                group.queued = summary.Queued
                self._touch(key)
        if runs := self._runs_of(stub.Namespace, stub.ParentID or stub.ID):
            runs.listed(stub)

    def _collect(
        self,
        is_listed: Callable[[str], bool],
        stubs: list[JobStub],
        allocations: set[str],
        deployments: set[str],
        now: float,
    ) -> None:
        """Take in what the lists no longer have: no event tells that an allocation or a deployment was collected."""
        children: dict[str, set[str]] = {}
        for stub in stubs:
            children.setdefault(stub.Namespace, set()).add(stub.ID)
        for key, known in self._jobs.items():
            if not is_listed(key[0]):
                continue
            if known.runs is not None:
                known.runs.keep_only(children.get(key[0], ()), allocations)
            if known.progress is not None and known.progress.deployment.ID not in deployments:
                known.forget_deployment()
                self._touch(key)
            for group in known.groups.values():
                for name, member in group.members.items():
                    if name not in allocations:
                        member.collect(now)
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
        member = group.members.get(allocation.ID)
        is_news = member is None or member.is_collected or allocation.ModifyIndex > member.standing.modified
        if is_news or is_forced:
            group.allocation(allocation, now)
            self._touch(key)
        return is_news

    def _deployed(self, deployment: Deployment, now: float) -> bool:
        key = (deployment.Namespace, deployment.JobID)
        is_news = key in self._jobs and self._jobs[key].deployed(deployment, now)
        if is_news:
            self._touch(key)
        return is_news

    def _evaluated(self, evaluation: Evaluation) -> None:
        key = (evaluation.Namespace, evaluation.JobID)
        # Nomad 1.6 sends no event about a job that is purged, only this evaluation.
        is_stop = evaluation.TriggeredBy == "job-deregister"
        if is_stop and key in self._jobs and evaluation.CreateIndex >= self._jobs[key].modified:
            self._forget(key)
        elif runs := self._runs_of(*key):
            runs.evaluation(evaluation)
        elif key in self._jobs:
            for group in self._jobs[key].groups.values():
                group.evaluation(evaluation)
            self._touch(key)

    def _touch(self, key: JobKey) -> None:
        """Have the next judgement look at a job that has changed."""
        self._jobs[key].lines = None
        self._touched.add(key)
        self._restless.add(key)
