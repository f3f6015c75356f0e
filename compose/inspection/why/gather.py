"""Reads the evidence about a job from Nomad, with the caller's token.

Every request names one job or allocation, so the time does not grow with the number of jobs. All reads are stale,
because a cluster without a leader must be explained, too. The only other request is a plan, which changes nothing.
"""

from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

from compose.inspection.consul import ConsulHealth, no_consul
from compose.inspection.why.answer import moment
from compose.inspection.why.families import families_in, has_failed, job_to_explain
from compose.inspection.why.history import HistorySource, noted
from compose.inspection.why.open_alerts import OpenAlerts
from telemetry.apis.nomad_api import ApiError, ApiFailure
from telemetry.explaining.evidence import JobEvidence
from telemetry.history.records import History, merged
from telemetry.jobs.families import WILDCARD
from telemetry.nomad.bodies import BodyError, Node, typed
from telemetry.nomad.capacity import PlacementSurvey, read_rooms, read_surveys
from telemetry.nomad.check_results import CheckResult, passes_of
from telemetry.nomad.diagnosis import Kind, faults_of
from telemetry.nomad.host_stats import HostStats, suspected_in
from telemetry.nomad.job_bodies import (
    NANOSECONDS,
    Allocation,
    Deployment,
    Evaluation,
    GroupSummary,
    JobStub,
    JobVersions,
    PlacementFailure,
    Registration,
    Summaries,
)
from telemetry.nomad.plans import Plan
from telemetry.nomad.reader import Reader, stderr_of
from telemetry.nomad.refusals import is_refusal
from telemetry.shared.terminal import printable

TIMEOUT_SECONDS = 10.0
CLIENT_SECONDS = 3.0
"""Timeout for logs and checks, which a server fetches from a client that may hang."""
PLAN_SECONDS = 1.0
"""A plan needs the leader. Without one, Nomad would hold the request for 5 s."""
MEASURED_SECONDS = 3_600.0
"""A client's present figures say nothing about an older failure. Nomad reschedules at least once an hour by default."""
CHECKED_MAX = 8
"""Checks are read for this many allocations per group, and for the others only if a service fails on all of these."""
THREADS = 8


class CannotExplain(Exception):
    """No evidence could be read. The message has the reason and the remedy."""


class Gatherer:
    """Asks one Nomad, and the history if there is one. Safe to use from several threads."""

    def __init__(
        self,
        nomad: Reader,
        history: HistorySource | None,
        now: Callable[[], float],
        consul: Callable[[], ConsulHealth] = no_consul,
    ) -> None:
        self._consul = consul
        self.nomad = nomad
        self.now = now
        # An outrider.yaml that happens to be in the directory must not decide where the token goes.
        self._history = history if history and (history.is_named or not nomad.api.token) else None
        self._to_read_history = history.how_to_name("outrider.yaml") if history else "add --history URL"

    @property
    def has_history(self) -> bool:
        """Whether `outrider serve` is asked, too."""
        return self._history is not None

    def open_alerts(self, region: str) -> OpenAlerts | None:
        """Return the open alerts of `outrider serve`, or None if it is not asked."""
        return self._history.open_alerts(self.nomad.api, region) if self._history else None

    def evidence(self, namespace: str, name: str) -> JobEvidence:
        """Return everything about a job. Raises CannotExplain."""
        try:
            with ThreadPoolExecutor(THREADS, thread_name_prefix="why") as threads:
                return self._evidence(namespace, name, threads)
        except ApiFailure as error:
            if not is_refusal(error):
                raise CannotExplain(f"cannot read the job from Nomad: {error}") from error
            problem = "Nomad refused your token" if self.nomad.api.token else "Nomad needs a token"
            raise CannotExplain(
                f'{problem}; set NOMAD_TOKEN to a valid token that has `read-job` in namespace "{namespace}"'
            ) from error

    def stderr(self, allocation: Allocation, task: str) -> tuple[str, str]:
        """Return the end of a task's stderr, or else a note."""
        nomad = self.nomad.within(CLIENT_SECONDS)
        try:
            return nomad.ask(lambda api: stderr_of(api, allocation.Namespace, allocation.ID, task)), ""
        except ApiFailure as error:
            return "", cannot_read("the task's stderr", "read-logs", error)

    def _of_job[T](self, namespace: str, job: str, part: str, kind: type[T], **params: str) -> T | None:
        return self.nomad.find(f"/v1/job/{quote(job, safe='')}/{part}", kind, {"namespace": namespace, **params})

    def _evidence(self, namespace: str, name: str, threads: ThreadPoolExecutor) -> JobEvidence:
        # Query Nomad first, so that a token that it rejects is not sent anywhere else.
        found = self._of_job(namespace, name, "versions", JobVersions, diffs="true") or JobVersions()
        if not found.Versions and WILDCARD in name and (members := self._family(namespace, name)):
            member, later_runs = job_to_explain(members)
            return replace(
                self._evidence(namespace, member.ID, threads), name=name, run=member.ID, later_runs=later_runs
            )
        history = threads.submit(self._kept, namespace, name)
        staleness = threads.submit(self._staleness)
        versions = tuple(found.Versions or ())
        evidence = JobEvidence(
            namespace=namespace, name=name, now=self.now(), versions=versions, diffs=tuple(found.Diffs or ())
        )
        job = evidence.job
        notes: list[str] = []
        if job is None or job.Periodic is not None or job.ParameterizedJob is not None:
            run, later_runs = self._run(namespace, name, history.result(), notes)
            evidence = replace(evidence, run=run, later_runs=later_runs)

        evidence, summary = self._with_present_state(evidence, threads)
        is_waiting = job is not None and not job.Stop and any(evidence.queued.values())
        plan = threads.submit(self._plan, namespace, evidence.run or name) if is_waiting else None
        evidence = replace(self._with_history(evidence, history.result()), now=self.now())
        nodes = threads.submit(self._nodes, evidence, notes)
        evidence = self._with_checks(evidence, threads, notes)
        evidence = self._with_consul(evidence, notes)
        evidence = replace(evidence, preemptors=self._preemptors(evidence, notes))
        self._measure(evidence, notes)
        if self._history is None and _has_lost_evidence(summary, evidence):
            notes.append(
                "Nomad's garbage collector has removed failed allocations of this job. `outrider serve` still has their events. "
                f"To read the events of the removed allocations, {self._to_read_history}."
            )
        if plan is not None:
            planned, problem = plan.result()
            notes += _about_old_reason(evidence, planned, problem)
            evidence = replace(evidence, planned=planned)
            evidence = replace(evidence, room=self._room(evidence, notes))
        evidence = replace(evidence, nodes=nodes.result(), catalog=self._catalog(evidence, notes))
        return replace(evidence, notes=tuple(dict.fromkeys((*staleness.result(), *notes, *history.result().notes))))

    def _family(self, namespace: str, family: str) -> list[JobStub]:
        """Return the jobs of a family that Nomad still has."""
        pattern = family.partition(" (")[0]
        params = {"namespace": namespace, "prefix": pattern.partition(WILDCARD)[0]}
        return families_in(self.nomad.find("/v1/jobs", list[JobStub], params) or ()).get((namespace, pattern), [])

    def _with_present_state(self, evidence: JobEvidence, threads: ThreadPoolExecutor) -> tuple[JobEvidence, Summaries]:
        """Add what Nomad has about the job, or about its chosen run."""
        namespace = evidence.namespace
        subject = evidence.run or evidence.name
        allocations = threads.submit(self._of_job, namespace, subject, "allocations", list[Allocation])
        evaluations = threads.submit(self._of_job, namespace, subject, "evaluations", list[Evaluation])
        deployment = threads.submit(self._of_job, namespace, subject, "deployment", Deployment)
        summary = self._of_job(namespace, subject, "summary", Summaries) or Summaries()
        groups = summary.Summary or {}
        evidence = replace(
            evidence,
            allocations=tuple(allocations.result() or ()),
            evaluations=tuple(evaluations.result() or ()),
            deployment=deployment.result(),
            queued={name: group.Queued for name, group in groups.items()},
            was_placed=any(group != GroupSummary() for group in groups.values()),
        )
        return evidence, summary

    def _with_history(self, evidence: JobEvidence, history: History) -> JobEvidence:
        subject = evidence.run or evidence.name
        kept = [allocation for allocation in history.allocations if allocation.JobID == subject]
        if evidence.job is None and not kept and not history.evaluations:
            raise CannotExplain(self._no_such_job(evidence.namespace, evidence.name, history))
        allocations = {allocation.ID: allocation for allocation in evidence.allocations}
        collected = frozenset(allocation.ID for allocation in kept if allocation.ID not in allocations)
        for allocation in kept:
            allocations[allocation.ID] = merged(allocation, allocations.get(allocation.ID, allocation))
        kept_evaluations = (evaluation for evaluation in history.evaluations if evaluation.JobID == subject)
        return replace(
            evidence,
            allocations=tuple(allocations.values()),
            collected=collected,
            evaluations=(*kept_evaluations, *evidence.evaluations),
            remembered=tuple(history.groups),
            culprit=history.culprit,
            needed_job=history.needed_job,
            open_alerts=history.open_alerts,
            changes=tuple(history.changes),
            logs={(log.allocation, log.task): log.text for log in history.logs},
        )

    def _staleness(self) -> list[str]:
        notes: list[str] = []
        if optional("the leader", "", notes, lambda: self.nomad.find("/v1/status/leader", str)) == "":
            notes.append(
                "Nomad has no leader, so this is the last state that it knew. To explain the cluster, leave out the job."
            )
        return notes

    def _catalog(self, evidence: JobEvidence, notes: list[str]) -> tuple[Registration, ...] | None:
        job = evidence.job
        if job is None or job.Type.endswith("batch") or not any(each.registrations for each in job.TaskGroups or ()):
            return None
        path, params = f"/v1/job/{quote(job.ID, safe='')}/services", {"namespace": job.Namespace}
        found = optional("the catalog", "read-job", notes, lambda: self.nomad.get(path, list[Registration], params))
        return None if found is None else tuple(found)

    def _plan(self, namespace: str, name: str) -> tuple[dict[str, PlacementFailure | None], str]:
        """Return what the scheduler would do with the job now, or else a sentence about why that is unknown."""
        path, params = f"/v1/job/{quote(name, safe='')}", {"namespace": namespace}
        try:
            body = {"Job": self.nomad.find(path, dict[str, Any], params)}
            answer = self.nomad.within(PLAN_SECONDS).ask(lambda api: api.put(f"{path}/plan", body, params))
            return typed(answer.value, Plan).tried, ""
        except (ApiFailure, BodyError) as error:
            if is_refusal(error):
                return {}, "To see why placement fails now, use a token that has `submit-job`."
            return {}, f"Cannot ask Nomad why placement fails now: {error}"

    def _room(self, evidence: JobEvidence, notes: list[str]) -> dict[str, PlacementSurvey]:
        recorded = (failure for each in evidence.evaluations for failure in (each.FailedTGAllocs or {}).values())
        if not any(evidence.planned.values() or recorded):
            return {}
        job = evidence.namespace, evidence.run or evidence.name
        rooms = optional("the free room", "node:read", notes, lambda: read_rooms(self.nomad))
        surveys = optional("the job", "read-job", notes, lambda: read_surveys(self.nomad, *job, rooms))
        return {group: replace(survey, names_any_job=True) for group, survey in (surveys or {}).items()}

    def _preemptors(self, evidence: JobEvidence, notes: list[str]) -> dict[str, tuple[str, str]]:
        """Return the job that has last preempted each group. Nomad lists only what the token may read."""
        by_age = sorted(evidence.allocations, key=lambda allocation: allocation.CreateIndex)
        last = {allocation.TaskGroup: allocation.preempted_by for allocation in by_age if allocation.preempted_by}
        found = {}
        for taker in sorted(set(last.values()))[:THREADS]:
            read = partial(self.nomad.find, "/v1/allocations", list[Allocation], {"namespace": "*", "prefix": taker})
            for allocation in optional("the job that took the room", "read-job", notes, read) or ():
                found[allocation.ID] = allocation.Namespace, allocation.JobID
        return found

    def _measure(self, evidence: JobEvidence, notes: list[str]) -> None:
        """Add a note with the figures of a client, if the last failure points at its disk or memory."""
        faults = (fault for allocation in evidence.allocations for fault in faults_of(allocation) if fault.task)
        fault = max(faults, key=lambda fault: fault.at, default=None)
        suspected = suspected_in(fault) if fault and evidence.now - fault.at <= MEASURED_SECONDS else None
        if fault is None or fault.allocation is None or suspected is None:
            return
        client = fault.allocation.NodeName
        params = {"node_id": fault.allocation.NodeID}
        nomad = self.nomad.within(CLIENT_SECONDS)
        what = f'the figures of client "{client}"'
        stats = optional(what, "node:read", notes, lambda: nomad.find("/v1/client/stats", HostStats, params))
        if stats and (text := stats.text(suspected, client)):
            notes.append(text)

    def _kept(self, namespace: str, name: str) -> History:
        return self._history.read(self.nomad.api, self.nomad.region(), namespace, name) if self._history else noted()

    def _run(self, namespace: str, parent: str, history: History, notes: list[str]) -> tuple[str, int]:
        """Return the run of *parent* to explain, and the number of later runs that have finished.

        The run to explain is the newest failed run, or the newest run if none has failed.
        """
        params = {"namespace": namespace, "prefix": f"{parent}/"}
        stubs = optional("the runs", "list-jobs", notes, lambda: self.nomad.find("/v1/jobs", list[JobStub], params))
        runs = {each.ID: each for each in stubs or () if each.ParentID == parent}
        began = {each.ID: each.SubmitTime for each in runs.values()}
        failed = {name for name, stub in runs.items() if has_failed(stub)}
        for each in history.allocations:
            is_final = each.ClientStatus == "failed" and not each.NextAllocation and not each.FollowupEvalID
            if is_final and each.JobID != parent and each.JobID not in runs:
                began[each.JobID] = each.CreateTime
                failed.add(each.JobID)
        run = max(failed or began, key=lambda name: (began[name], name), default="")
        return run, sum(
            each.Status == "dead" and not each.Stop and each.SubmitTime > began[run] for each in runs.values()
        )

    def _nodes(self, evidence: JobEvidence, notes: list[str]) -> dict[str, Node] | None:
        """Return the clients if their state may explain the job's problem."""
        faults = (fault for each in evidence.allocations for fault in faults_of(each))
        is_system = evidence.job is not None and evidence.job.Type in {"system", "sysbatch"}
        runs_nowhere = is_system and not any(each.is_wanted for each in evidence.allocations)
        if not runs_nowhere and not any(fault.kind in {Kind.LOST_CLIENT, Kind.DRAIN} for fault in faults):
            return None
        nodes = optional("the clients", "node:read", notes, lambda: self.nomad.find("/v1/nodes", list[Node]))
        return None if nodes is None else {each.ID: each for each in nodes}

    def _with_checks(self, evidence: JobEvidence, threads: ThreadPoolExecutor, notes: list[str]) -> JobEvidence:
        """Add the results of Nomad's own checks, beginning with the newest running allocations of each group."""
        answers: dict[str, tuple[CheckResult, ...] | None] = {}

        def read(allocations: list[Allocation]) -> None:
            found = threads.map(lambda allocation: self._checks_of(allocation, notes), allocations)
            answers.update(zip((allocation.ID for allocation in allocations), found, strict=True))

        groups = _checked_allocations(evidence, "nomad")
        read([allocation for group in groups for allocation in group[:CHECKED_MAX]])
        for group in groups:
            if _has_failing_service(answers[allocation.ID] or () for allocation in group[:CHECKED_MAX]):
                read(group[CHECKED_MAX:])
        checks = {allocation: results for allocation, results in answers.items() if results is not None}
        return replace(evidence, checks=checks, unread_checks=answers.keys() - checks.keys())

    def _checks_of(self, allocation: Allocation, notes: list[str]) -> tuple[CheckResult, ...] | None:
        path = f"/v1/client/allocation/{allocation.ID}/checks"
        try:
            found = self.nomad.within(CLIENT_SECONDS).find(
                path, dict[str, CheckResult], {"namespace": allocation.Namespace}
            )
        except ApiFailure as error:
            notes.append(cannot_read(f'the checks on client "{allocation.NodeName}"', "read-job", error))
            return None
        return tuple((found or {}).values())

    def _with_consul(self, evidence: JobEvidence, notes: list[str]) -> JobEvidence:
        allocations = [allocation for group in _checked_allocations(evidence, "consul") for allocation in group]
        if not allocations:
            return evidence
        health = self._consul()
        results = {each.ID: health.results[each.ID] for each in allocations if each.ID in health.results}
        if health.problem:
            notes.append(f"The job's health checks in Consul were not read. {health.problem}.")
        elif not results:
            notes.append(
                "Consul lists no health check of this job. Look in Consul whether its services are registered."
            )
        return replace(evidence, consul=results, is_consul_unread=health.is_unread)

    def _no_such_job(self, namespace: str, name: str, history: History) -> str:
        params = {"namespace": "*", "prefix": name, "per_page": "5"}
        similar = optional("", "", [], lambda: self.nomad.find("/v1/jobs", list[JobStub], params))
        text = f'there is no job "{name}" in namespace "{namespace}"'
        if similar:
            text += (
                "; did you mean "
                + " or ".join(f'"{each.ID}" with --namespace {each.Namespace}' for each in similar[:5])
                + "?"
            )
        elif self._history is None:
            text += (
                ". If the job was purged, `outrider serve` may still have a record of its failures. To read the"
                " job's history, "
            ) + self._to_read_history
        return "\n".join(map(printable, (text, *history.notes)))


def optional[T](what: str, right: str, notes: list[str], read: Callable[[], T | None]) -> T | None:
    """Return what *read* returns. If that fails, add a note."""
    try:
        return read()
    except ApiFailure as error:
        notes.append(cannot_read(what, right, error))
        return None


def cannot_read(what: str, right: str, error: ApiFailure) -> str:
    """Return a note that *what* cannot be read. If permission was denied, the note names the missing *right*."""
    name, space, where = right.partition(" ")
    reason = f"your token does not have `{name}`{space}{where}." if is_refusal(error) else str(error)
    if isinstance(error, ApiError) and error.status == HTTPStatus.NOT_FOUND:
        reason = error.body.strip() or reason
    return f"Cannot read {what}: {reason}"


def _about_old_reason(evidence: JobEvidence, planned: Mapping[str, object], problem: str) -> list[str]:
    """Return a note if a placement failure may be outdated, because it comes from an evaluation and not a fresh plan.

    Nomad does not update an evaluation's reason while the group waits.
    """
    unplanned = {group for group, count in evidence.queued.items() if count and group not in planned}
    times = [each.CreateTime for each in evidence.evaluations if unplanned.intersection(each.FailedTGAllocs or ())]
    if not times:
        return []
    when = moment(max(times) / NANOSECONDS, evidence.now)
    return [f"The reason for the placement failure dates from {when} and may be outdated. {problem}".strip()]


def _checked_allocations(evidence: JobEvidence, provider: str) -> list[list[Allocation]]:
    """Return the running allocations of each group whose checks *provider* runs, the newest first."""
    wanted = (each for each in evidence.allocations if each.is_wanted and each.ID not in evidence.collected)
    running = sorted((each for each in wanted if each.ClientStatus == "running"), key=lambda each: -each.CreateIndex)
    return [
        [allocation for allocation in running if allocation.TaskGroup == group.Name]
        for group in (evidence.job and evidence.job.TaskGroups) or ()
        if evidence.checked_services(group.Name, provider)
    ]


def _has_failing_service(of_allocations: Iterable[Iterable[CheckResult]]) -> bool:
    results = [result for checks in of_allocations for result in passes_of(checks).items()]
    passing = {service for service, is_passing in results if is_passing}
    return any(service not in passing for service, _ in results)


def _has_lost_evidence(summary: Summaries, evidence: JobEvidence) -> bool:
    """Return whether Nomad has removed the job's earliest failed allocations, or all of them."""
    had_some = any(each.Failed or each.Lost for each in (summary.Summary or {}).values())
    left = [each for each in evidence.allocations if each.ClientStatus in {"failed", "lost"}]
    return had_some and (not left or evidence.follows_a_gap(min(left, key=lambda each: each.CreateIndex)))
