"""Evaluates a region's jobs every second, and renders their series. Pure apart from its lock.

A job is evaluated only while the view of its namespace is current. Otherwise it keeps its last status.
"""

import logging
import math
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache, partial
from operator import itemgetter

from telemetry.alerting import alerts
from telemetry.alerting.causes import Cause
from telemetry.alerting.evidence import ClusterEvidence, Variable
from telemetry.alerting.read_times import SHORT_GAP_SECONDS
from telemetry.alerting.records import AlertRecord, Subject
from telemetry.alerting.results import Finding
from telemetry.alerting.shared_causes import WAVE_SECONDS
from telemetry.alerting.store import AlertStore
from telemetry.alerting.thresholds import JobRules
from telemetry.catalogue import workload as series
from telemetry.jobs import skipped
from telemetry.jobs.alerts.cases import JobCase, Moment
from telemetry.jobs.alerts.causes import last_break
from telemetry.jobs.alerts.dependencies import upstream_causes
from telemetry.jobs.alerts.endings import Register
from telemetry.jobs.alerts.missed import MissedOutages
from telemetry.jobs.alerts.overdue import evaluate_overdue, follow_expectations
from telemetry.jobs.alerts.pages import evaluate_pages, follow_pages, page_samples
from telemetry.jobs.alerts.present import present_page, present_warning
from telemetry.jobs.alerts.restarts import Container, needs_docker
from telemetry.jobs.alerts.suspects import Suspect, suspect_of
from telemetry.jobs.alerts.symptoms import shared_symptoms
from telemetry.jobs.alerts.warnings import evaluate_warnings, follow_crash_loops
from telemetry.jobs.budget import Budgets, BudgetSource
from telemetry.jobs.consul_coverage import CONSUL, ConsulCoverage, coverage_of, is_read
from telemetry.jobs.consul_results import ByAllocation
from telemetry.jobs.deployments import Progress
from telemetry.jobs.evaluated import EVERY_NAMESPACE, EvaluatedJobs, Recorder
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.job_table import JobTable
from telemetry.jobs.jobs import COUNTS, PROBLEM_LETTERS_MAX, JobKey, JobState, text_of
from telemetry.jobs.observations.checks import Passes
from telemetry.jobs.observations.delays import PAUSE_SECONDS
from telemetry.jobs.offers import Offer
from telemetry.jobs.owner import Default
from telemetry.jobs.policies.durations import ROLLED_BACK_SECONDS, WARM_UP_SECONDS
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.policies.shortfall import unreadable_providers
from telemetry.jobs.residents import Residents, residents_of, stray_services
from telemetry.jobs.runs import StoredRuns
from telemetry.jobs.skipped import GROUPS_MAX, Skip
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.jobs.task_watch import RecoveringAllocation
from telemetry.jobs.timeline.model import ObservedAllocation
from telemetry.jobs.unwatched import JobCoverage
from telemetry.jobs.upstream_changes import note_upstream_changes
from telemetry.jobs.vanished import VanishedGroup, collected_while_down, vanished_findings, vanished_schedules
from telemetry.jobs.visibility import StaleReason, Visibility
from telemetry.metrics import exposition
from telemetry.metrics.registry import Sampled
from telemetry.nomad.group_bodies import TaskGroup
from telemetry.nomad.job_bodies import NANOSECONDS, Registration

__all__ = ["COUNTS", "GROUPS_MAX", "PROBLEM_LETTERS_MAX", "ROLLED_BACK_SECONDS", "Progress", "Workload"]

log = logging.getLogger(__name__)

UNWATCHED_MAX = 100
NO_CONSUL = "no consul"
UNREADABLE = "unreadable"
"""The reasons why a service is not watched."""
_MAY_RECOVER = frozenset({GroupState.RECOVERING, GroupState.BOOTING})


class Workload(JobTable):
    """The jobs, with the results of their checks and their alerts."""

    def __init__(
        self,
        defaults: tuple[Default, ...] = (),
        stored: Iterable[StoredGroup] = (),
        alert_store: AlertStore | None = None,
        vanished: Iterable[VanishedGroup] = (),
        runs: Iterable[StoredRuns] = (),
        consul_clients: Iterable[str] = (),
    ) -> None:
        super().__init__(defaults, stored, vanished, runs)
        self._consul.clients.update(consul_clients)
        self._unreachable: Mapping[str, float] = {}
        self.alert_store = alert_store or AlertStore()
        self.alert_store.rules_of = self._rules_of
        self.recorder: Recorder | None = None
        self.budgets: BudgetSource = Budgets
        self.missed = MissedOutages()
        self._warm_up_seconds = 0.0 if any(each.status.since for each in self._stored.values()) else WARM_UP_SECONDS
        self._first_evaluated_at = math.inf
        self._problems: dict[JobKey, list[Sampled]] = {}
        self._pages: list[Sampled] = []
        """The series of the last evaluation."""
        self._last: Moment | None = None
        self._stray_services: set[Offer] = set()

    # Check results.

    def checked_groups(self, *, only_unhealthy: bool) -> list[GroupKey]:
        """Return the groups whose checks Nomad runs: all, or only those of jobs that are changing or in trouble."""
        with self._lock:
            groups = self._restless_checked() if only_unhealthy else self._checked
            return [key for key, group in groups.items() if group.observed.checks.uses("nomad")]

    def _restless_checked(self) -> dict[GroupKey, Group]:
        restless = ((*key, name) for key in self._restless for name in self._jobs[key].groups)
        return {key: self._checked[key] for key in restless if key in self._checked}

    def next_check(self, key: GroupKey, now: float) -> tuple[str, str] | None:
        """Return the allocation of a group whose checks should be read now, and its client."""
        with self._lock:
            if key not in self._checked:
                return None
            observed = self._checked[key].observed
            name = observed.checks.next_read(observed.allocations, now, observed.minimum.number)
            return None if name is None else (name, observed.allocations[name].node)

    def checked(self, key: GroupKey, allocation: str, passes: Passes | None, now: float) -> None:
        """Record the results of an allocation's Nomad checks. *passes* is None if the read failed."""
        with self._lock:
            if key in self._checked and self._checked[key].record_checks("nomad", {allocation: passes}, now):
                self._restless.add(key[:2])

    def checked_in_consul(self, results: ByAllocation, now: float, *, may_hide: bool = False) -> None:
        """Record the results of Consul's checks for all allocations. If it *may_hide* services, their absence proves nothing."""
        with self._lock:
            touched, self._touched = self._touched | self._restless, set()
            self._restless.update(self._consul.record(results, self._checked, touched, now, may_hide=may_hide))

    def consul_results(self) -> ByAllocation | None:
        """Return the last results of Consul's checks, or None if no Consul is read."""
        return self._consul.last if self._consul.is_named or self._consul.is_searched else None

    def consul_coverage(self, now: float) -> ConsulCoverage:
        """Return the watched jobs that have checks in Consul."""
        with self._lock:
            groups = ((key[:2], group) for key, group in self._checked.items())
            return coverage_of(((job, group) for job, group in groups if self._jobs[job].owner.alerts), now)

    def consul_clients(self) -> list[str]:
        """Return the clients whose services Consul has listed."""
        with self._lock:
            return sorted(self._consul.clients)

    def registering(self) -> tuple[list[JobKey], set[JobKey]]:
        """Return the jobs with services in Nomad's catalog, and those of them that are missing an entry."""
        with self._lock:
            groups = (
                (key, each) for key in self._restless & self._registering for each in self._jobs[key].groups.values()
            )
            return list(self._registering), {key for key, each in groups if each.timeline.unregistered}

    def registered(self, key: JobKey, catalog: Sequence[Registration], now: float) -> None:
        """Record a job's catalog entries."""
        with self._lock:
            known = self._jobs.get(key)
            if known is None:
                return
            for group in known.groups.values():
                own = (entry for entry in catalog if entry.AllocID in group.observed.allocations)
                group.record_names("nomad", (entry.ServiceName for entry in own))
                if group.observed.record_catalog(catalog, now):
                    self._restless.add(key)
            self._stray_services |= stray_services(key, known, catalog)

    def take_stray_services(self) -> set[Offer]:
        """Return the services that had an entry without a live allocation after the last call."""
        with self._lock:
            found, self._stray_services = self._stray_services, set()
            return found

    def residents(self) -> Residents:
        """Return what should be in the catalogs."""
        with self._lock:
            return residents_of(self._jobs)

    def breaks(self, since: float) -> list[tuple[float, JobKey, set[str]]]:
        """Return (time, job, clients) for each group whose latest failure was after *since*, newest first."""
        found = []
        with self._lock:
            groups = ((key, group) for key in self._restless for group in self._jobs[key].groups.values())
            for key, group in groups:
                broken = last_break(group)
                if broken is not None and broken.at >= since:
                    allocations = (*broken.allocations, *group.timeline.allocations[-1:])
                    found.append((broken.at, key, {each.node for each in allocations if each.client_status != "lost"}))
        return sorted(found, key=itemgetter(0), reverse=True)

    def containers_on(self, nodes: Collection[str]) -> dict[str, list[Container]]:
        """Return the allocations that need Docker on each of *nodes*."""
        found: dict[str, list[Container]] = {node: [] for node in nodes}
        with self._lock:
            groups = ((key, group) for key, known in self._jobs.items() for group in known.groups.values())
            for key, group in groups if nodes else ():
                for allocation in group.observed.allocations.values():
                    if allocation.node in found and needs_docker(group.spec):
                        found[allocation.node].append(Container(key, allocation))
        return found

    def without_room(self) -> dict[JobKey, int]:
        """Return the service and system jobs that find no client, each with the Raft index of its version."""
        with self._lock:
            jobs = ((key, self._jobs[key]) for key in self._restless if self._jobs[key].owner.alerts)
            return {
                key: known.modified
                for key, known in jobs
                if any(group.timeline.blocked and group.timeline.placement.tally for group in known.groups.values())
            }

    def required_variables(self) -> dict[Variable, set[JobKey]]:
        """Return the variables that templates and secret blocks need, each with its jobs."""
        found = defaultdict(set)
        with self._lock:
            for key, spec in self._watched_specs():
                for path in spec.required_variables(key[0]):
                    found[Variable(key[0], path)].add(key)
        return found

    def _watched_specs(self) -> Iterator[tuple[JobKey, TaskGroup]]:
        for key, known in self._jobs.items():
            for group in known.groups.values():
                if known.owner.alerts and group.spec.Count:
                    yield key, group.spec

    def suspects(self, now: float) -> dict[JobKey, Suspect]:
        """Return the jobs whose new version may have broken them."""
        with self._lock:
            return {key: each for key in self._restless if (each := suspect_of(self._jobs[key], now))}

    def cause(self, key: JobKey) -> Cause | None:
        """Return the cause of a job's failure, if the job's own events cannot show it."""
        with self._lock:
            if self._last is None or key not in self._restless:
                return None
            cause = JobCase(key, self._jobs[key], self._last).cause().cause
        return cause if cause and (cause.through or cause.definition.is_outside_the_job) else None

    def jobs_on(self, nodes: Collection[str], lost_at: float) -> set[JobKey]:
        """Return the service jobs that had an allocation on one of *nodes* until it was lost."""
        found = set()
        with self._lock:
            for key, known in self._jobs.items():
                if known.kind != "service" or not known.owner.alerts:
                    continue
                if any(
                    each.node in nodes and each.ran_until(lost_at - WAVE_SECONDS) for each in _allocations_of(known)
                ):
                    found.add(key)
        return found

    def occupied(self, lost: Mapping[str, float]) -> set[str]:
        """Return the clients that still ran a service when they were *lost*."""
        with self._lock:
            services = (known for known in self._jobs.values() if known.kind == "service")
            on_lost = (each for known in services for each in _allocations_of(known) if each.node in lost)
            return {each.node for each in on_lost if each.ran_until(lost[each.node] - WAVE_SECONDS)}

    def recovering_clients(self) -> set[str]:
        """Return the clients of the `recovering_allocations`."""
        return {allocation.node for allocation in self.recovering_allocations()}

    def recovering_allocations(self) -> list[RecoveringAllocation]:
        """Return the allocations that are about to end a page."""
        with self._lock:
            groups = ((key, group) for key in self._restless for group in self._jobs[key].groups.values())
            recovering = ((key, group) for key, group in groups if group.status.state in _MAY_RECOVER)
            return [
                RecoveringAllocation.of(each, key[0]) for key, group in recovering for each in group.timeline.serving
            ]

    def is_down(self, key: Subject) -> bool:
        """Return False only if the job is known, and none of its groups has an outage that pages."""
        with self._lock:
            known = self._jobs.get((key[0], key[1]))
            return known is None or any(each.status.state.is_paged for each in known.groups.values())

    def has_alerts_off(self, key: JobKey) -> bool:
        """Return whether the job is known, and its alerts are turned off."""
        with self._lock:
            return key in self._jobs and not self._jobs[key].owner.alerts

    @property
    def evaluated_at(self) -> float:
        """When the groups were last evaluated. It does not wait for the lock."""
        return self._last.now if self._last else -math.inf

    def groups_of(self, job: Subject) -> dict[str, Group]:
        """Return the groups of a job that runs and has its alerts on. It does not wait for the lock."""
        known = self._jobs.get((job[0], job[1]))
        return dict(known.groups) if known and known.owner.alerts else {}

    def present_page(self, subject: Subject) -> Finding | None:
        """Return the page that a group would get now, or None if it has no outage."""
        with self._lock:
            return present_page(subject, self._jobs, self._last) if self._last else None

    def present_warning(self, record: AlertRecord) -> Finding | None:
        """Return the warning that the subject of *record* would get now, or None if its fault does not show."""
        with self._lock:
            return present_warning(record, self._jobs, self._last) if self._last else None

    def serving(self, key: JobKey) -> tuple[int, int]:
        """Return how many allocations of a job serve, and how many should."""
        with self._lock:
            groups = self._jobs[key].groups.values() if key in self._jobs else ()
            counts = [group.counts for group in groups]
            return sum(each.serving for each in counts), sum(each.asked for each in counts)

    def long_running(self) -> list[JobKey]:
        """Return the services and system jobs that should have an allocation."""
        with self._lock:
            return [
                key for key, known in self._jobs.items() if any(group.counts.asked for group in known.groups.values())
            ]

    def submitted(self) -> dict[JobKey, float]:
        """Return when each job was last submitted, in Unix seconds."""
        with self._lock:
            return {key: known.submitted / NANOSECONDS for key, known in self._jobs.items()}

    def evaluate(
        self, now: float, visibility: Visibility | None = None, evidence: ClusterEvidence | None = None
    ) -> float:
        """Evaluate the visible jobs, and return when the next page is due. Without *visibility*, all are visible."""
        self.missed.note_view(now, visibility)
        if visibility is not None and visibility.stale_reason(now) is not None:
            if self.recorder:
                self.recorder(EvaluatedJobs(now=now))
            return math.inf
        with self._lock:
            self._first_evaluated_at = min(self._first_evaluated_at, now)
            moment = self._moment(now, evidence or ClusterEvidence())
            register = self._register_of(visibility)
            self._take_evidence(moment.evidence)
            self._restless.update(follow_pages(register, moment, self.alert_store))
            follow_crash_loops(register, moment, self.alert_store)

            seen = {
                key: self._jobs[key] for key in self._restless if visibility is None or key[0] in visibility.watched
            }
            note_upstream_changes(seen, self._jobs)
            longest_pause = SHORT_GAP_SECONDS if self.missed.resumed_at == now else PAUSE_SECONDS
            has_paused = now - self.evaluated_at > longest_pause
            for key, known in seen.items():
                for group in known.groups.values() if has_paused and self._last else ():
                    group.resume(now)
                self._evaluate(key, known, moment)
            self._problems = {key: samples for key, samples in self._problems.items() if key in self._restless}

            unhealthy = {key: known for key, known in seen.items() if key in self._restless}
            upstream = upstream_causes(self._jobs, unhealthy, self._stops, moment.evidence, now)
            self._last = replace(moment, upstream=shared_symptoms(unhealthy, moment.evidence) | upstream)
            self.missed.follow(seen, self._jobs, moment, self.alert_store)
            self._evaluate_alerts(unhealthy, register, self._last, visibility)
            self._record(seen, visibility, now)
            for key in seen.keys() - unhealthy.keys():
                if key in self._jobs:  # A job that could not be evaluated has been removed.
                    seen[key].rest(key)
            return _next_page_at(unhealthy.values(), now)

    def _evaluate_alerts(
        self, unhealthy: Mapping[JobKey, JobState], register: Register, moment: Moment, visibility: Visibility | None
    ) -> None:
        now = moment.now
        cases = [JobCase(key, job, moment) for key, job in unhealthy.items() if job.owner.alerts]
        # A page that waits for the boot times must not look like a recovery.
        is_warm = now - self._first_evaluated_at >= self._warm_up_seconds and not moment.evidence.awaits_boot_times(now)
        lost_groups = vanished_findings(self._vanished, now)
        down = evaluate_pages(cases, register, moment, self.alert_store, is_complete=is_warm, lost=lost_groups)
        lost_schedules = vanished_schedules(self._stored_runs.values(), now)
        is_complete = is_warm or not self.alert_store.awaits_peer
        store, expected = self.alert_store, self._expected
        follow_expectations(expected, unhealthy, register, store, now)
        evaluate_warnings(cases, register, moment, store, down=down, lost=lost_schedules, is_complete=is_complete)
        evaluate_overdue(expected, register, moment, store, is_complete=is_complete)
        self._ends = {}

        fully_seen = frozenset[str]()
        if visibility is not None and is_warm:
            fully_seen = visibility.watched - {namespace for namespace, _ in self._left_out}
        restless = {key: self._jobs[key] for key in self._restless}
        self._pages = list(page_samples(restless, fully_seen, self.alert_store, now))

    def _record(self, seen: Iterable[JobKey], visibility: Visibility | None, now: float) -> None:
        """Pass the jobs that were evaluated, and those that have changed otherwise, to the history."""
        collected = collected_while_down(self.alert_store.open(alerts.JOB_DOWN).values(), self._jobs, now)
        vanished = {each.key[:2]: each for each in (*collected, *self._vanished)}
        keys, self._unrecorded = self._unrecorded.union(seen, vanished), set(vanished)
        if self.recorder is None:
            return
        namespaces = frozenset({EVERY_NAMESPACE})
        if visibility is not None and (visibility.is_partial or visibility.denied):
            namespaces = visibility.watched
            self._unrecorded.update(key for key in keys if key[0] not in namespaces)
            keys = {key for key in keys if key[0] in namespaces}
        self.recorder(
            EvaluatedJobs(
                now=now,
                confirmed_at=min(now, visibility.confirmed_at) if visibility else now,
                namespaces=namespaces,
                jobs={key: self._jobs.get(key) or self._left_out.get(key) or vanished.get(key) for key in keys},
                missed_after_seconds=self.alert_store.thresholds.number(alerts.RUN_MISSED, "patience"),
            )
        )

    def _moment(self, now: float, evidence: ClusterEvidence) -> Moment:
        notified = self.alert_store.notified
        reports_clients = bool(notified(alerts.CLIENT_DOWN, alerts.MANY_CLIENTS_DOWN, alerts.ZONE_DOWN))
        schedules = not notified(alerts.KEYRING_BROKEN, alerts.BROKER_PAUSED)
        return Moment(
            now,
            self.alert_store.thresholds,
            evidence,
            reports_clients,
            schedules,
            last_ended=self.alert_store.last_ended,
            job_of=self._owners.job_of,
            expectations=self._expected.by_job,
            budgets=self.budgets(),
            restless=self._restless,
        )

    def _register_of(self, visibility: Visibility | None) -> Register:
        return Register(
            jobs=self._jobs,
            is_seen=partial(self._is_seen, visibility),
            ends=self._ends,
            stopped=cache(self._stopped.on_purpose),
            listed_at=self._listed_at,
            lost_data_at=self._lost_data_at,
            purged_at=self._purged_at,
            defaults=self._defaults,
        )

    def _rules_of(self, job: Subject) -> JobRules:
        known = self._jobs.get((job[0], job[1]))
        return known.owner.rules if known else ()

    def _is_seen(self, visibility: Visibility | None, key: JobKey) -> bool:
        """Return whether the lists would show the job. A token for all namespaces also shows that one is deleted."""
        is_listed = (
            visibility is None
            or key[0] in visibility.watched
            or not (visibility.is_partial or key[0] in visibility.denied)
        )
        return is_listed and key not in self._left_out

    def _take_evidence(self, evidence: ClusterEvidence) -> None:
        """Wake the jobs on the clients that have become unreachable, and forget the clients that Nomad has dropped."""
        if new := evidence.unreachable.keys() - self._unreachable.keys():
            for key, known in self._jobs.items():
                if any(allocation.node in new for allocation in _allocations_of(known)):
                    self._touch(key)
        self._unreachable = evidence.unreachable
        if len(self._consul.clients) > len(evidence.names) > 0:
            self._consul.clients.intersection_update(evidence.names)

    def _evaluate(self, key: JobKey, known: JobState, moment: Moment) -> None:
        try:
            known.evaluate(moment.now, moment.evidence, self.missed.resumed_at)
            if known.is_calm:
                self._restless.discard(key)
            else:
                self._problems[key] = list(known.problem_samples(key, moment.now))
        except Exception:
            # One bad job must not stop the evaluation of the others.
            log.exception("cannot judge a job namespace=%s job=%.100r", *key)
            self._skip(key, Skip(skipped.UNREADABLE, 0, moment.now))

    # The series.

    def text(self, now: float, visibility: Visibility | None = None) -> str:
        """Evaluate, and return every series in Prometheus' text format."""
        self.evaluate(now, visibility)
        return self.scraped(now, visibility)

    def scraped(self, now: float, visibility: Visibility | None) -> str:
        """Return every series of the last evaluation in Prometheus' text format."""
        with self._lock:
            problems = list(self._samples(now, visibility))
            counts = [known.lines or known.count_lines(key) for key, known in self._jobs.items()]
        lines: list[str] = []
        for column, metric in enumerate(COUNTS if counts else ()):
            lines.append(exposition.header(metric, metric.name))
            lines += map(itemgetter(column), counts)
        lines.append(text_of(problems))
        return "".join(lines)

    def samples(self, now: float, visibility: Visibility | None = None) -> list[Sampled]:
        """Evaluate the jobs and return all series: group counts, ongoing changes and problems."""
        self.evaluate(now, visibility)
        with self._lock:
            problems = self._samples(now, visibility)
            return [*(sample for key, known in self._jobs.items() for sample in known.counts(key)), *problems]

    def stale_reasons(self, now: float, visibility: Visibility) -> list[StaleReason]:
        """Return each reason why something is not watched."""
        with self._lock:
            return self._stale_reasons(now, visibility, list(self._unwatched(now)))

    def view(self, now: float, visibility: Visibility) -> JobCoverage:
        """Return what is watched and what is not."""
        is_warned = self.alert_store.open(alerts.JOBS_UNWATCHED) or self.alert_store.open(alerts.JOBS_SKIPPED)
        with self._lock:
            unread = {
                key[0]
                for key, group in (self._checked.items() if is_warned else ())
                if self._jobs[key[:2]].owner.alerts and _lacks_results(group)
            }
            specs = self._watched_specs() if visibility.is_consul_lost else ()
            return JobCoverage(
                reading_consul={
                    "/".join(key) for key, spec in specs if any(each.watches_consul for each in spec.templates)
                },
                reasons=self._stale_reasons(now, visibility, list(self._unwatched(now, restless_only=True))),
                neglected=list(skipped.neglected(self._left_out, visibility)),
                unread=unread,
                is_current=visibility.stale_reason(now) is None,
            )

    def _samples(self, now: float, visibility: Visibility | None) -> Iterator[Sampled]:
        for samples in self._problems.values():
            yield from samples
        is_blind = visibility is not None and visibility.stale_reason(now) is not None
        yield from (each for each in self._pages if not (is_blind and each.metric is series.NAMESPACE_SEEN))
        yield from (Sampled(series.NAME, 1.0, (*key, known.name)) for key, known in self._jobs.items() if known.name)
        if visibility is None or self._first_evaluated_at != math.inf:
            yield Sampled(series.LEFT_OUT, float(len(self._left_out)))
        for each in skipped.neglected(self._left_out, visibility or Visibility()):
            yield Sampled(series.SKIPPED, float(each.jobs), each[:3])
        if visibility is not None:
            yield from self._visibility_samples(now, visibility)

    def _visibility_samples(self, now: float, visibility: Visibility) -> Iterator[Sampled]:
        unwatched = list(self._unwatched(now))
        for reason in self._stale_reasons(now, visibility, unwatched):
            yield Sampled(series.BLIND, 1.0, (reason.value,))
        if visibility.is_partial:
            yield Sampled(series.PARTIAL, float(len(visibility.watched)))
        for why, count in Counter(labels[-1] for labels in unwatched).items():
            yield Sampled(series.SERVICES_UNWATCHED, float(count), (why,))
        for labels in list(dict.fromkeys(unwatched))[:UNWATCHED_MAX]:
            yield Sampled(series.SERVICE_UNWATCHED, 1.0, labels)
        if visibility.checks_round_seconds is not None:
            yield Sampled(series.CHECKS_ROUND_SECONDS, visibility.checks_round_seconds)

    def _stale_reasons(self, now: float, visibility: Visibility, unwatched: list[tuple[str, ...]]) -> list[StaleReason]:
        if (reason := visibility.stale_reason(now)) is not None:
            return [reason]
        reasons = {
            StaleReason.DENIED: bool(visibility.denied),
            StaleReason.CLOCK: visibility.repeats_the_past,
            StaleReason.CHECKS: any(labels[-1] == UNREADABLE for labels in unwatched),
            StaleReason.CONSUL: visibility.is_consul_lost,
        }
        return [reason for reason, holds in reasons.items() if holds]

    def _unwatched(self, now: float, *, restless_only: bool = False) -> Iterator[tuple[str, ...]]:
        """Yield each service without results. Those of calm jobs can only lack a Consul."""
        groups = self._restless_checked() if restless_only or self._consul.is_named else self._checked
        for key, group in groups.items():
            job = key[:2]
            if not self._jobs[job].owner.alerts:
                continue
            for service in group.observed.checks.services:
                if service.provider == CONSUL and not self._consul.is_named:
                    if not is_read(group, now):
                        yield *key, service.Name, NO_CONSUL
                elif job in self._restless and service.provider in unreadable_providers(group.timeline, now):
                    yield *key, service.Name, UNREADABLE


def _next_page_at(jobs: Iterable[JobState], now: float) -> float:
    statuses = (group.status for job in jobs for group in job.groups.values())
    due = (status.due_at for status in statuses if status.state is GroupState.INTERRUPTED)
    return min((at for at in due if at > now), default=math.inf)


def _allocations_of(job: JobState) -> Iterator[ObservedAllocation]:
    for group in job.groups.values():
        yield from group.observed.allocations.values()


def _lacks_results(group: Group) -> bool:
    """Return whether allocations serve, and the last read of the checks gave results for none of them."""
    timeline = group.timeline
    return timeline.counts.serving > 0 and timeline.services.is_watched and not timeline.services.has_current_result
