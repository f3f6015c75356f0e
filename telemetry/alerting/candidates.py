"""Chooses the findings that may share an incident, and lets `shared_causes.Grouping` assign them. Pure."""

from collections.abc import Collection, Iterator, Sequence
from functools import partial

from telemetry.alerting.alerts import JOB, JOB_DOWN
from telemetry.alerting.lifecycle import Due
from telemetry.alerting.opening import RELAPSE_SECONDS, is_taken_over
from telemetry.alerting.records import AlertRecord, SharedIncident, Subject
from telemetry.alerting.results import Finding, Result
from telemetry.alerting.shared_causes import WAVE_JOBS, Candidate, Grouping, error_kind
from telemetry.alerting.table import AlertTable
from telemetry.alerting.thresholds import INFO, Thresholds

_JOB = slice(len(JOB))


def waiting_candidates(table: AlertTable, results: Sequence[Result]) -> Iterator[Candidate]:
    """Yield a candidate for each finding in *results* that is going to open a record."""
    waiting = table.waiting()
    for finding in results:
        if isinstance(finding, Finding) and finding.may_open and finding.subject in waiting:
            if finding.owner[1] == INFO:
                continue
            since = waiting[finding.subject].timer.since
            first_line = partial(_first_line, finding) if table.alert is JOB_DOWN else None
            error = error_kind(table.alert, finding.brief)
            yield Candidate(since, finding.subject[_JOB], finding.cause, finding.is_new_version, first_line, error)


def _first_line(finding: Finding) -> str:
    return finding.brief.cause


def shared_incidents(
    table: AlertTable,
    due: Sequence[Due],
    candidates: Sequence[Candidate],
    records: Collection[AlertRecord],
    thresholds: Thresholds,
    now: float,
) -> dict[Subject, SharedIncident]:
    """Return the shared incident of each *due* finding that has one. *records* are those of all alerts."""
    alert = table.alert
    separate = [each for each in (*table.open.values(), *table.ended.values()) if each.job and not each.shared_incident]
    excluded = _notified_separately(separate, candidates, now)
    counted = [candidate for candidate in candidates if candidate.job not in excluded]
    if alert is not JOB_DOWN:
        # Warnings without a `for` open one by one, so recently opened warnings also count towards an incident.
        for_seconds = thresholds.for_seconds(alert)
        counted += (
            Candidate(each.opened_at - for_seconds, each.job, error=error_kind(alert, each.brief))
            for each in separate
            if not each.ended_at and each.owner[1] != INFO
        )
    grouping = Grouping(alert, records, counted, now)

    def is_page(state: Due) -> bool:
        return thresholds.is_page(alert, state.finding.owner[1])

    def is_private(state: Due) -> bool:
        return thresholds.is_private(alert, state.finding.owner)

    incidents = {}
    # A warning can join the incident of a page, but not the reverse. So the pages open their incidents first.
    for state in sorted(due, key=lambda state: (not is_page(state), is_private(state), state.timer.since)):
        finding = state.finding
        if finding.subject[_JOB] in excluded or is_taken_over(alert, state) or finding.owner[1] == INFO:
            continue
        incident = grouping.incident_of(
            finding, state.timer.since, is_page=is_page(state), is_private=is_private(state)
        )
        if incident is not None:
            incidents[finding.subject] = incident
    return incidents


def _notified_separately(separate: Sequence[AlertRecord], candidates: Sequence[Candidate], now: float) -> set[Subject]:
    """Return the jobs that stay out of shared incidents, because they have one of their own.

    That includes a job that has just recovered and fails again without a known cause, unless it is part of a wave.
    Otherwise a late "resolved" could be the last message about the job.
    """
    still_open = {record.job for record in separate if not record.ended_at}
    just_ended = {record.job for record in separate if record.ended_at > now - RELAPSE_SECONDS}
    relapsed = just_ended & {candidate.job for candidate in candidates if not candidate.cause}
    return still_open | relapsed if len(relapsed) < WAVE_JOBS else still_open
