"""Writes the records of due findings: their numbers, their texts, and the labels of their incidents. Pure."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime

from msgspec.structs import replace

from telemetry.alerting.alerts import JOB
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.health import RECOVERED_SECONDS
from telemetry.alerting.lifecycle import Due
from telemetry.alerting.records import (
    ALL_SPENT,
    CAUSE_LETTERS_MAX,
    CAUSE_MARK,
    FLAPPING,
    AlertRecord,
    Brief,
    CauseDetails,
    Ending,
    SharedIncident,
    Subject,
)
from telemetry.alerting.results import Finding
from telemetry.alerting.table import AlertTable
from telemetry.shared.durations import duration_in_words

RELAPSE_SECONDS = 120.0
"""A job that fails again within this time keeps its incident number.

With a new number, the page could arrive before the previous "resolved".
"""
_LETTERS_BEFORE_REVERT = CAUSE_LETTERS_MAX - 127
"""Leaves room for `CAUSE_MARK`, and for the sentences on flapping and on the revert."""
_JOB = slice(len(JOB))


def records_of(
    table: AlertTable,
    due: Sequence[Due],
    incidents: Mapping[Subject, SharedIncident],
    steady_seconds_of: Callable[[Subject], float],
    now: float,
) -> list[AlertRecord]:
    """Return a record for each of the *due* findings. *incidents* has those that share one."""
    alert = table.alert
    earlier = (*table.ended.values(), *table.open.values())
    latest = {record.subject[_JOB]: record for record in earlier}
    records = []
    for state in due:
        subject = state.finding.subject
        steady_seconds = steady_seconds_of(subject)
        number = _number(alert, latest.get(subject[_JOB]), now)
        is_flapping = _is_flapping(alert, state, table.ended.get(subject), steady_seconds)
        record = _record(alert, state, number, steady_seconds if is_flapping else 0.0, now)
        if subject in incidents:
            record = record.in_shared_incident(incidents[subject])
        elif not is_taken_over(alert, state):
            record = _in_own_incident(record)
        records.append(record)
    return records


def is_taken_over(alert: AlertDefinition, state: Due) -> bool:
    """Return whether the fall-back may have reported this finding already, without incident labels."""
    return alert.has_fallback and not state.timer.is_start_seen


def _number(alert: AlertDefinition, last: AlertRecord | None, now: float) -> int:
    """Return the number of the incident after *last*.

    Alertmanager drops the resolution of a silenced alert, so without a number it would treat the next incident as a
    repeat.
    """
    if last is None:
        return 1
    if not last.ended_at:
        return last.number
    may_relapse = alert.is_of_job and last.ending is not Ending.EXPIRED
    if may_relapse and last.ended_at > now - RELAPSE_SECONDS:
        return last.number
    return last.number + 1


def _is_flapping(alert: AlertDefinition, state: Due, last: AlertRecord | None, steady_seconds: float) -> bool:
    """Return whether the finding began soon after a recovery. Outages that the cluster causes do not count.

    A finding that began before the recovery was complete disproves it: a client has reported its failures late.
    """
    if not steady_seconds or last is None or last.ending is not Ending.RECOVERED:
        return False
    cause = state.finding.cause
    keys = {each.key for each in (cause, last.shared_incident) if each}
    culprit = cause.job if cause else last.culprit
    is_of_jobs = all(key.partition(" ")[0] == alert.name for key in keys) or (len(keys) == 1 and bool(culprit))
    return is_of_jobs and 0 <= state.timer.since - _recovery_completed_at(last) < steady_seconds


def _recovery_completed_at(record: AlertRecord) -> float:
    """The record ends later if it was flapping, or if `serve` could not see the recovery."""
    recovered_at = record.brief.recovered_at
    if recovered_at <= (record.brief.since or record.opened_at):
        return record.ended_at  # Checks have no history, so after a restart a task can seem to have served all along.
    return min(record.ended_at, recovered_at + RECOVERED_SECONDS)


def restated(record: AlertRecord, finding: Finding) -> AlertRecord:
    """Return *record* with the texts of a later *finding*."""
    note = f"{FLAPPING} " if record.is_flapping else ""
    details = _details(finding, note, record.opened_at)
    details = replace(details, brief=replace(details.brief, since=record.brief.since))
    text = _text(finding, note + CAUSE_MARK * finding.names_cause)
    return replace(record, cause=text, argument=finding.argument, details=details)


def _record(alert: AlertDefinition, state: Due, number: int, steady_seconds: float, now: float) -> AlertRecord:
    """Return the record without an incident. *steady_seconds* is 0 unless the subject is flapping."""
    finding = state.finding
    note = f"{FLAPPING} This alert ends after {duration_in_words(steady_seconds)} of health. " if steady_seconds else ""
    return AlertRecord(
        alert=alert.name,
        subject=finding.subject,
        opened_at=now,
        number=number,
        owner=finding.owner,
        cause=_text(finding, note + CAUSE_MARK * finding.names_cause),
        argument=finding.argument,
        zone=finding.zone,
        evidence=finding.evidence,
        is_flapping=bool(steady_seconds),
        details=_details(finding, note, state.timer.since),
    )


def _details(finding: Finding, flapping_note: str, pending_since: float) -> CauseDetails:
    cause = finding.cause
    return CauseDetails(
        namespaces=cause.namespaces if cause else (),
        revert_to=finding.revert_to,
        has_logs=finding.has_logs,
        has_survivor=finding.has_survivor,
        is_of_family=finding.is_of_family,
        unmarked=_text(finding, flapping_note) if finding.names_cause else "",
        caused_by=_blamed_job(cause) if cause else (),
        is_indirect=bool(cause and cause.through),
        brief=_brief(finding.brief, flapping_note, pending_since),
    )


def _blamed_job(cause: Cause) -> Subject:
    """A changed variable is work on the job that reads it, so that job's silence covers its dependants."""
    return cause.job or (cause.through if cause.kind is CauseKind.VARIABLE else None) or ()


def _brief(brief: Brief, flapping_note: str, pending_since: float) -> Brief:
    evidence = f"{flapping_note}{brief.evidence}".strip() if brief.cause else ""
    return replace(
        brief,
        cause=brief.cause[:CAUSE_LETTERS_MAX],
        step=brief.step[:CAUSE_LETTERS_MAX],
        evidence=evidence[:CAUSE_LETTERS_MAX],
        since=round(brief.since or pending_since),
    )


def _text(finding: Finding, prefix: str) -> str:
    text = finding.text
    if finding.revert_to is not None:
        text = f"{text[:_LETTERS_BEFORE_REVERT]} To go back, revert to version {finding.revert_to}."
    return (prefix + text)[:CAUSE_LETTERS_MAX].replace("\t", " ")


def _phrase_of(record: AlertRecord) -> str:
    """Alertmanager groups by the phrase, so each summary of failed runs and each warning about a budget needs another one."""
    evidence = record.evidence
    if evidence.spent == ALL_SPENT:
        return "has spent all of its error budget"
    if evidence.usual_share is not None:
        return "is failing"
    if evidence.is_summary and evidence.each:
        return f"{record.definition.phrase} as of {datetime.fromtimestamp(record.opened_at, UTC):%Y-%m-%d %H:%M:%S} UTC"
    if evidence.is_summary:
        return f"had a failed run at {datetime.fromtimestamp(evidence.at, UTC):%Y-%m-%d %H:%M:%S} UTC"
    return record.definition.phrase


def _in_own_incident(record: AlertRecord) -> AlertRecord:
    alert = record.definition
    phrase = _phrase_of(record)
    title = f"Job {'/'.join(record.job):.200} {phrase}." if phrase else ""
    is_numbered = record.number != 1 and not alert.is_own
    return replace(record, incident=str(record.number) if is_numbered else "", about=title)
