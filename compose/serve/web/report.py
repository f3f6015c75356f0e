"""The path /report of `outrider serve`. The caller gets only what Nomad lets the caller's token read."""

import math
import re
import threading
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import NamedTuple

import msgspec

from compose.inspection.noise import NoiseEvidence, PastAlert, noise_of, with_shared_trait
from compose.inspection.report import (
    AlertCount,
    Noise,
    Report,
    ReportedIncident,
    Reports,
    UnreadRegion,
    UnrecoveredJob,
    teams_of,
    worst_first,
)
from compose.inspection.report_formats import date_of
from compose.inspection.report_period import DEFAULT_SINCE, PERIOD_REFUSED, AskedPeriod, asked_period
from compose.serve.evidence.recorded import KEPT_MAX, RecordedIncident
from compose.serve.evidence.tallies import record_id
from compose.serve.messages.fields import trouble_of
from compose.serve.queries.callers import CallerRefused, asked_regions, cluster_of_caller, in_parallel
from compose.serve.queries.changes import notes_on, with_listed_variables
from compose.serve.running.plan import Key, ServePlan
from compose.serve.running.service import WatchedRegion, WatchedRegions
from compose.serve.web.strip import WEEK_SECONDS
from compose.serve.web.summaries import partial_title
from compose.serve.web.visitors import UNVERIFIED, Rights
from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.records import FLAPPING, AlertRecord, Ending, listed
from telemetry.apis.tokens import can_be_sent
from telemetry.changes.change import OF_AGENTS, Change, ChangeKind
from telemetry.cluster.leadership import leader_changes
from telemetry.history.availability import SERVING_TYPES, FailedRuns, JobAvailability
from telemetry.history.days import KEPT_DAYS
from telemetry.history.job_history import JobHistory
from telemetry.history.long_periods import needs_totals
from telemetry.history.queries import FRESH_SECONDS
from telemetry.history.store import StoreError
from telemetry.history.tables import FAILED_EACH_MAX
from telemetry.jobs.budget import Budget
from telemetry.jobs.intervals import OPEN, Interval
from telemetry.shared.http_server import PLAIN
from telemetry.shared.months import CalendarMonth, day_of, midnight
from telemetry.watching.state.settings import ExporterSettings

REPORTS_MAX = 2
"""The limit on concurrent reports. A large one takes a second of processor time, which scrapes need too."""
SLICES_MAX = 5_000
SLICES_IN_ALL_MAX = 600_000
"""30 slices for each of 20,000 jobs, about 60 MB."""
_WAIT_SECONDS = 2.0
DISABLED = "the job history is disabled; see serve.history.enabled in outrider.yaml"
UNREADABLE = "the history file cannot be read; the log of `outrider serve` has the reason"
_WITHHELD = "your token is not known to belong to this cluster; give --cluster and --token, or the settings with -f"
_FLAPPING_NOTE = re.compile(rf"{re.escape(FLAPPING)} This alert ends after [^.]*\. ?")
"""Records store the note as part of their cause."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Choice:
    """What the caller asked for and may read. An empty filter matches everything."""

    rights: Rights
    team: str
    namespace: str
    period: AskedPeriod
    slices: int
    slices_in_all_max: int

    def has_job(self, namespace: str, team: str) -> bool:
        return self.namespace in {"", namespace} and self.team in {"", team} and self.rights.reads_jobs(namespace)

    @property
    def has_servers(self) -> bool:
        return not (self.team or self.namespace) and self.rights.reads_agents

    def has_record(self, record: AlertRecord) -> bool:
        is_namespaced = "namespace" in BY_NAME[record.alert].subject
        is_asked = self.namespace in {"", record.subject[0] if is_namespaced else ""}
        return is_asked and self.team in {"", record.owner[0]} and self.rights.reads(record)


class ReportEndpoint:
    """Answers requests from any thread."""

    def __init__(self) -> None:
        self._slots = threading.BoundedSemaphore(REPORTS_MAX)

    def answer(
        self, service: WatchedRegions, query: Mapping[str, str], token: str, *, needs_token: bool
    ) -> tuple[HTTPStatus, bytes, str]:
        """Return the status, body and type of the answer. *needs_token* is set if a required login is missing."""
        if not self._slots.acquire(blocking=False):
            return HTTPStatus.SERVICE_UNAVAILABLE, b"too many requests for a report; try again\n", PLAIN
        try:
            report = _report(service, query, token, needs_token=needs_token)
            return HTTPStatus.OK, msgspec.json.encode(report), "application/json"
        except CallerRefused as error:
            return error.status, f"{error}\n".encode(errors="replace"), PLAIN
        finally:
            self._slots.release()

    def week(self, plan: ServePlan, key: Key, watched: WatchedRegion, rights: Rights) -> Report:
        """Return the last seven days of one region, for the web page. Raises CallerRefused."""
        if not self._slots.acquire(timeout=_WAIT_SECONDS):
            raise CallerRefused(HTTPStatus.SERVICE_UNAVAILABLE, "too many requests for a report; try again")
        try:
            week = AskedPeriod(seconds=WEEK_SECONDS)
            choice = _Choice(rights=rights, team="", namespace="", period=week, slices=0, slices_in_all_max=0)
            return _assembled(key, watched, plan.regions[key].exporter, choice)
        except StoreError:
            raise CallerRefused(HTTPStatus.SERVICE_UNAVAILABLE, UNREADABLE) from None
        finally:
            self._slots.release()


def _report(service: WatchedRegions, query: Mapping[str, str], token: str, *, needs_token: bool) -> Report | Reports:
    """Return a `Report` if *query* asks about one region. Raises CallerRefused if no region can be read."""
    plan = service.plan
    if not plan.history.enabled:
        raise CallerRefused(HTTPStatus.NOT_FOUND, DISABLED)
    if not can_be_sent(token):
        raise CallerRefused(HTTPStatus.BAD_REQUEST, "the header X-Nomad-Token has no token; send the Secret ID of one")
    try:
        period = asked_period(query.get("since", DEFAULT_SINCE), query.get("until", ""))
    except ValueError as error:
        raise CallerRefused(HTTPStatus.BAD_REQUEST, f"since: {error}") from None
    slices = query.get("slices", "0")
    if not (slices.isascii() and slices.isdecimal() and float(slices) <= SLICES_MAX):
        raise CallerRefused(HTTPStatus.BAD_REQUEST, f"slices is {slices[:40]!r}; write a number up to {SLICES_MAX}")
    keys = asked_regions(service, query)
    own_cluster = cluster_of_caller(service, query)

    def read(key: Key) -> Report | CallerRefused:
        is_withheld = bool(token) and key[0] != own_cluster
        rights = Rights(service, key, "" if is_withheld else token, service.regions[key].history.now())
        try:
            if needs_token:
                _expect_token(rights)
            choice = _Choice(
                rights=rights,
                team=query.get("team", ""),
                namespace=query.get("namespace", ""),
                period=period,
                slices=int(float(slices)),
                slices_in_all_max=SLICES_IN_ALL_MAX // len(keys),
            )
            report = _assembled(key, service.regions[key], plan.regions[key].exporter, choice)
        except StoreError:
            return CallerRefused(HTTPStatus.SERVICE_UNAVAILABLE, UNREADABLE)
        except CallerRefused as error:
            is_denied = error.status not in {HTTPStatus.BAD_REQUEST, PERIOD_REFUSED} and not rights.is_unverified
            return CallerRefused(HTTPStatus.FORBIDDEN, _WITHHELD) if is_denied and is_withheld else error
        if is_withheld:
            report.notes.append("This region was read without your token, which may belong to another cluster.")
        return report

    return _combined(dict(zip(keys, in_parallel(read, keys), strict=True)))


def _combined(results: Mapping[Key, Report | CallerRefused]) -> Report | Reports:
    reports = [result for result in results.values() if isinstance(result, Report)]
    errors = {key: result for key, result in results.items() if isinstance(result, CallerRefused)}
    unread = [UnreadRegion(cluster, region, str(error)) for (cluster, region), error in errors.items()]
    if not reports:
        status = max(error.status for error in errors.values())
        reasons = dict.fromkeys(region.reason.removesuffix(".") for region in unread)
        raise CallerRefused(status, "; ".join(reasons))
    return Reports(regions=reports, unread=unread).as_sent()


def _expect_token(rights: Rights) -> None:
    if not rights.has_token():
        text = "this `outrider serve` has a login; with `-f`, the command sends the one in deploy.password_file"
        if not rights.lacks_acls:
            text += "; an ACL token works too"
        raise CallerRefused(HTTPStatus.UNAUTHORIZED, rights.problem or text)


class _ChosenIncident(NamedTuple):
    """An incident, and those of its *records* that the report has."""

    whole: RecordedIncident
    records: list[AlertRecord]


def _assembled(place: Key, watched: WatchedRegion, settings: ExporterSettings, choice: _Choice) -> Report:
    job_history = watched.history
    kept = job_history.kept()
    totals_from = job_history.totals_from()
    now = job_history.now()
    since, until = _period(choice.period, kept.end, now, has_totals=totals_from is not None)
    alerts_until = OPEN if until == kept.end else until  # An alert can be newer than the last write.

    everything = _availability(job_history, since, until, choice)
    jobs = sorted((job for job in everything if choice.has_job(job.namespace, job.team)), key=worst_first)
    failed = [runs for runs in job_history.failed_runs(since, until) if choice.has_job(runs.namespace, runs.team)]
    incidents = watched.incident_history.incidents(watched.delivery.feed.records())
    changes, notes_on_changes = _changes(watched, choice, jobs, Interval(since, alerts_until))
    chosen = _chosen_incidents(incidents, choice, Interval(since, alerts_until))
    _expect_rights(choice, everything, has_anything=bool(jobs or chosen))

    notes = [
        *_notes_on_start(since, kept.start, totals_from),
        *_notes(choice, everything, jobs, failed),
        *(problem.text for problem in job_history.problems()),
        *_note_on_dropped_alerts(incidents, since),
        *notes_on_changes,
        *(f"At present, {problem}." for problem in watched.exporter.problems()),
    ]
    records = [record for incident in chosen for record in incident.records if not record.is_of_unreachable_region]
    readable = [job for job in everything if choice.rights.reads_jobs(job.namespace)]
    elections = leader_changes(watched.incident_history.leaders, since)
    return Report(
        cluster=place[0],
        region=place[1],
        since=since,
        until=until,
        team=choice.team,
        namespace=choice.namespace,
        notes=notes,
        incidents=[_incident(incident.whole, incident.records, choice.rights, now) for incident in chosen],
        teams=teams_of(job for job in jobs if job.type in SERVING_TYPES),
        jobs=jobs,
        budgets=_budgets(job_history, jobs, CalendarMonth.of(max(since, until - 1))),
        failed_runs=failed,
        changes=changes,
        alerts=_alerts(records, since, min(alerts_until, now)),
        leader_changes=[each for each in elections if each.at <= alerts_until] if choice.has_servers else None,
        noise=_noise(watched, settings, records, readable, max(since, kept.start)),
    )


def _period(asked: AskedPeriod, present: float, now: float, *, has_totals: bool) -> Interval:
    """The daily totals cannot divide a day, so a period that needs them begins at midnight. Raises CallerRefused."""
    since, until = asked.until(present)
    if since > until:
        raise CallerRefused(PERIOD_REFUSED, f"the period has not begun; it is {date_of(present)} UTC")
    if day_of(since) < day_of(now) - KEPT_DAYS:
        oldest = date_of(midnight(day_of(now) - KEPT_DAYS))
        raise CallerRefused(PERIOD_REFUSED, f"Outrider keeps {KEPT_DAYS} days; begin at {oldest} UTC or later")
    if has_totals and needs_totals(since, now):
        since = midnight(day_of(since))
    return Interval(since, until)


def _budgets(job_history: JobHistory, jobs: list[JobAvailability], month: CalendarMonth) -> list[Budget]:
    """Return the budgets of *jobs*, those with the least left first."""
    budgets = job_history.budgets(month, {(job.namespace, job.job) for job in jobs})
    return sorted(budgets, key=lambda budget: budget.left_seconds)


def _availability(job_history: JobHistory, since: float, until: float, choice: _Choice) -> list[JobAvailability]:
    """Return every job of the period. Raises CallerRefused if their slices would take too much memory."""
    jobs = job_history.availability(since, until)
    if not choice.slices:
        return jobs
    if choice.slices * len(jobs) > choice.slices_in_all_max:
        text = f"slices is {choice.slices}, which is too many for this region; ask for fewer"
        raise CallerRefused(HTTPStatus.BAD_REQUEST, text)
    return job_history.availability(since, until, slices=choice.slices)


def _changes(
    watched: WatchedRegion, choice: _Choice, jobs: list[JobAvailability], period: Interval
) -> tuple[list[Change], list[str]]:
    """Return the changes, and notes on what they lack. A drain is listed once, for its client."""
    of_team = {(job.namespace, job.job) for job in jobs}

    def is_chosen(change: Change) -> bool:
        if change.namespace == OF_AGENTS:
            return choice.has_servers
        is_of_team = not choice.team or change.job in of_team
        return is_of_team and choice.has_job(change.namespace, choice.team) and change.kind is not ChangeKind.MIGRATION

    everything = watched.history.changes(*period)
    chosen = list(filter(is_chosen, everything))
    has_variables = any(change.kind is ChangeKind.VARIABLE for change in chosen)
    if has_variables and not choice.rights.is_management():
        chosen = with_listed_variables(chosen, None if choice.rights.is_unverified else choice.rights.nomad)
    return chosen, [
        *watched.change_collector.gaps,
        *notes_on(everything, watched.history.changes_known_since(), period),
    ]


def _chosen_incidents(
    incidents: Iterable[RecordedIncident], choice: _Choice, period: Interval
) -> list[_ChosenIncident]:
    chosen = []
    for incident in incidents:
        in_period = (record for record in incident.records if _was_open_in(record, period))
        records = [record for record in in_period if choice.has_record(record)]
        if records:
            chosen.append(_ChosenIncident(incident, records))
    return chosen


def _was_open_in(record: AlertRecord, period: Interval) -> bool:
    return record.opened_at <= period.end and (record.ended_at or period.end) >= period.start


def _notes_on_start(since: float, details_from: float, totals_from: float | None) -> Iterator[str]:
    kept_from = details_from
    if totals_from is not None and day_of(totals_from) < day_of(details_from):
        kept_from = totals_from
    if max(since, kept_from) + FRESH_SECONDS < details_from:
        yield f"Before {date_of(details_from)} UTC, Outrider has only the availability, and no incidents or runs."
    if since < kept_from:
        yield f"The history begins at {date_of(kept_from)} UTC. The time before that counts as neither up nor down."


def _note_on_dropped_alerts(incidents: Iterable[RecordedIncident], since: float) -> Iterator[str]:
    openings = [record.opened_at for incident in incidents for record in incident.records if record.ended_at]
    if len(openings) >= KEPT_MAX and since < min(openings):
        yield f"Outrider keeps {KEPT_MAX:,} alerts. Those before {date_of(min(openings))} UTC are gone."


def _noise(
    watched: WatchedRegion,
    settings: ExporterSettings,
    records: list[AlertRecord],
    jobs: list[JobAvailability],
    since: float,
) -> Noise:
    """The result names only *records* and *jobs*, which the caller may read."""
    job_history, tallies = watched.history, watched.incident_history.tallies
    workload = watched.exporter.region_state.workload
    past_alerts = []
    for record in sorted(records, key=record_id):
        tally = tallies.get(record_id(record))
        past_alerts.append(PastAlert(record, tally.messages, tally.pool) if tally else PastAlert(record))
    evidence = NoiseEvidence(
        since=since,
        now=job_history.now(),
        past_alerts=past_alerts,
        jobs=jobs,
        failures=job_history.failed_launches(since),
        launches=lambda namespace, job: [run.launched_at for run in job_history.runs(namespace, job).runs],
        with_shared_trait=workload.of_jobs(with_shared_trait, only_restless=True) if workload else (),
        thresholds=settings.thresholds,
        defaults=settings.job_defaults,
        elastic_pools=settings.elastic_pools,
    )
    return noise_of(evidence)


def _expect_rights(choice: _Choice, everything: list[JobAvailability], *, has_anything: bool) -> None:
    """Refuse instead of sending an empty report, which would look like a quiet week."""
    rights = choice.rights
    is_denied = not has_anything and not rights.reads_jobs(choice.namespace or "default")
    is_denied = is_denied and (
        bool(choice.namespace) or not any(rights.reads_jobs(each.namespace) for each in everything)
    )
    if rights.problem:
        raise CallerRefused(HTTPStatus.BAD_GATEWAY, rights.problem)
    if is_denied and rights.is_unverified:
        raise CallerRefused(HTTPStatus.BAD_GATEWAY, UNVERIFIED)
    if is_denied:
        where = f"namespace {choice.namespace[:200]!r}" if choice.namespace else "any namespace"
        text = f"Nomad does not let your token read jobs in {where}; set NOMAD_TOKEN to a token with read-job"
        raise CallerRefused(HTTPStatus.FORBIDDEN, text)


def _notes(
    choice: _Choice, everything: list[JobAvailability], jobs: list[JobAvailability], failed: list[FailedRuns]
) -> Iterator[str]:
    if not jobs and (choice.team or choice.namespace):
        readable = [each for each in everything if choice.rights.reads_jobs(each.namespace)]
        teams, namespaces = {each.team for each in readable} - {""}, {each.namespace for each in readable}
        yield f"No job matches. Teams: {listed(teams) or 'none'}. Namespaces: {listed(namespaces) or 'none'}."
    yield from _left_out(choice, everything)
    if any(each.count >= FAILED_EACH_MAX for each in failed):
        yield f"Outrider keeps {FAILED_EACH_MAX:,} failed runs of each job, so that count is a minimum."


def _left_out(choice: _Choice, everything: list[JobAvailability]) -> Iterator[str]:
    if choice.rights.notice:
        yield choice.rights.notice
        return
    if not choice.namespace and not all(map(choice.rights.reads_jobs, {each.namespace for each in everything})):
        yield "Your token cannot read every namespace. The jobs of the other namespaces are left out."
    if not (choice.team or choice.namespace or choice.rights.reads_agents):
        yield "Your token lacks node:read, so incidents of servers and clients are left out."


def _incident(whole: RecordedIncident, records: list[AlertRecord], rights: Rights, now: float) -> ReportedIncident:
    """Return the part of an incident that *records* are. A shared title can name any of its jobs and clients."""
    first, ended_at = records[0], RecordedIncident(records).ended_at
    title = (first.shared_incident.title if first.shared_incident else first.about.removesuffix(".")) or " ".join(
        (first.alert, *first.subject[:1])
    )
    if first.shared_incident and not (all(map(rights.reads, whole.records)) and rights.reads_cause_of(first)):
        title = partial_title(records)
    return ReportedIncident(
        title=title,
        cause=_with_flapping_last(rights.cause(RecordedIncident(records).main)),
        alerts=sorted({each.alert for each in records}),
        jobs=sorted({(each.job[0], each.job[1]) for each in records if each.job}),
        opened_at=first.opened_at,
        ended_at=ended_at or None,
        duration_seconds=trouble_of(records, now).seconds,
        unrecovered_jobs=_unrecovered_jobs(records),
    )


def _with_flapping_last(cause: str) -> str:
    """Return *cause* with the note on flapping at its end, and without the time until the alert ends."""
    plain, notes = _FLAPPING_NOTE.subn("", cause, count=1)
    return f"{plain.strip()} The job was flapping.".strip() if notes else cause


def _unrecovered_jobs(records: list[AlertRecord]) -> list[UnrecoveredJob]:
    """Return the jobs whose last alert ended although they had not recovered, for example because of a stop."""
    by_end = sorted(records, key=lambda record: record.ended_at or math.inf)
    endings = {record.job: record.ending for record in by_end if record.job}
    return [
        UnrecoveredJob(job[0], job[1], ending.value)
        for job, ending in sorted(endings.items())
        if ending is not None and ending is not Ending.RECOVERED
    ]


def _alerts(records: Iterable[AlertRecord], since: float, until: float) -> list[AlertCount]:
    counts, seconds = Counter[str](), dict[str, float]()
    for each in records:
        counts[each.alert] += 1
        seconds[each.alert] = seconds.get(each.alert, 0.0) + max(
            0.0, min(each.ended_at or until, until) - max(each.opened_at, since)
        )
    return [AlertCount(name, count, seconds[name]) for name, count in counts.most_common()]
