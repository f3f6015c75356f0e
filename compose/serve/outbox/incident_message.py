"""Writes the one message that speaks for all alerts of a shared incident. Pure."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple

from compose.serve.outbox.message import AlertEnd, Message, began_at, end_of, headline, job_name, name_of
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.causes import counted
from telemetry.alerting.records import AlertRecord, Ending, Subject

NAMES_IN_TITLE = 3
NAMES_MAX = 200
"""It exceeds the number of jobs that `incidents.JOBS_BYTES_MAX` lets a first message name."""


class IncidentMember(NamedTuple):
    """A record of the incident. It can be down although it has ended, because its job has failed again."""

    record: AlertRecord
    is_page: bool
    is_down: bool
    has_left: bool = False
    """Whether its end has been reported. A later outage of its job then belongs to another incident."""


def lead_of(members: Iterable[IncidentMember]) -> IncidentMember:
    """Return the member whose effect and cause come first: a page before a warning, and a cause before its effects."""

    def rank(member: IncidentMember) -> tuple[bool, bool, bool, bool, Subject]:
        record = member.record
        is_cause = not record.job or record.job == record.culprit
        return bool(record.ended_at), not member.is_down, not member.is_page, not is_cause, record.subject

    return min(members, key=rank)


def incident_message(
    members: Sequence[IncidentMember],
    lead: IncidentMember,
    message: Message,
    *,
    is_first: bool,
    muted_jobs: Collection[Subject] = (),
) -> Message:
    """Return the *message* of *lead*, widened to all *members*.

    The first message also names the jobs that have failed, but whose own alerts are still pending, and has each
    job's error. The last one leaves out a job that is down again.
    """
    records = [member.record for member in members]
    message = replace(message, since=min(map(began_at, records)), is_of_incident=True)
    named = [member.record for member in members if member.is_down == lead.is_down]
    if lead.is_down and not lead.has_left:
        named = [member.record for member in members if member.is_down and not member.has_left]
    if not lead.is_down:
        message = replace(message, end=_end(named, lead.record))
    pending = _pending_jobs(lead.record, records) if is_first and lead.is_down else []
    message = _with_jobs(message, lead.record, named, [job for job in pending if job not in muted_jobs])
    return message if is_first else replace(message, other_causes=())


def _with_jobs(
    message: Message, lead: AlertRecord, named: Sequence[AlertRecord], pending: Sequence[Subject]
) -> Message:
    """Put the jobs with the alert of *lead* into the title, and list the jobs unless the title names them all."""
    alike = {record.job for record in named if record.alert == lead.alert}
    in_title = sorted({*alike, *pending}, key=job_name) if lead.job else []
    if len(in_title) > 1:
        message = replace(message, effect=_effect(lead, in_title))
        if _has_no_shared_cause(lead):
            message = _as_example(message, lead, in_title)
    affected = _affected(named, pending, has_job_in_title=bool(lead.job))
    is_counted = len(in_title) > NAMES_IN_TITLE or (len(in_title) > 1 and lead.job == lead.culprit)
    if not is_counted and len(affected) <= len(in_title):
        return message
    if pending and _has_more_jobs(lead):
        affected.append("and more")
    return replace(message, affected=shortened(affected))


def _has_no_shared_cause(lead: AlertRecord) -> bool:
    incident = lead.shared_incident
    return bool(incident and incident.details and not incident.details.kind and lead.definition is JOB_DOWN)


def _as_example(message: Message, lead: AlertRecord, jobs: Collection[Subject]) -> Message:
    """One job's error must not read as that of all jobs."""
    step = "They failed together, cause unknown. Look for something that they share."
    if lead.details and lead.details.revert_to is not None:
        step = f"They failed together. For {message.name}: {message.step}"
    return replace(message, example=message.name, step=step, other_causes=_other_causes(message, lead, jobs))


def _other_causes(message: Message, lead: AlertRecord, jobs: Collection[Subject]) -> tuple[str, ...]:
    """Return why the other *jobs* failed. Jobs with the same error share a line."""
    details = lead.shared_incident.details if lead.shared_incident else None
    jobs_by_line: dict[str, list[Subject]] = {}
    for job, line in zip(details.jobs, details.first_lines, strict=False) if details else ():
        if job in jobs and job != lead.job and line not in {"", message.cause}:
            jobs_by_line.setdefault(line.replace("`", "'"), []).append(job)
    return tuple(f"For {', '.join(map(job_name, alike))}: {line}" for line, alike in jobs_by_line.items())


def _pending_jobs(lead: AlertRecord, records: Sequence[AlertRecord]) -> list[Subject]:
    details = lead.shared_incident.details if lead.shared_incident else None
    alerted = {record.job for record in records}
    return [job for job in details.jobs if job not in alerted] if details else []


def _has_more_jobs(lead: AlertRecord) -> bool:
    return bool(lead.shared_incident and lead.shared_incident.details and lead.shared_incident.details.has_more_jobs)


def _effect(lead: AlertRecord, jobs: Sequence[Subject]) -> str:
    effect = lead.definition.titles.effect
    if lead.job != lead.culprit:
        return headline(effect, lead, _names(jobs, is_open_ended=_has_more_jobs(lead)), is_plural=True)
    others = len(jobs) - 1
    needs = "needs" if others == 1 else "need"
    return f"{headline(effect, lead, job_name(lead.job))}, and {counted(others, 'job')} that {needs} it"


def _end(records: Sequence[AlertRecord], lead: AlertRecord) -> AlertEnd:
    """An alert that has ended without a recovery decides the title, so that the incident does not read as repaired."""
    unrecovered = [record for record in records if record.ending not in {None, Ending.RECOVERED}]
    first = min(unrecovered, key=lambda record: (record.alert != JOB_DOWN.name, record.subject), default=lead)
    alike = [record for record in records if (record.alert, record.ending) == (first.alert, first.ending)]
    jobs = sorted({record.job for record in alike if record.job}, key=job_name)
    if len(jobs) > 1:
        return end_of(alike, _names(jobs), is_plural=True)
    return end_of(alike if jobs else [first], name_of(first))


def _affected(records: Sequence[AlertRecord], pending: Sequence[Subject], *, has_job_in_title: bool) -> list[str]:
    """Return the names of the jobs, those that are down first."""
    paged = {record.job for record in records if record.alert == JOB_DOWN.name}
    warned = {record.job for record in records if record.job} - paged
    note = " (warning)" if paged or not has_job_in_title else ""
    return [*sorted(map(job_name, {*paged, *pending})), *sorted(job_name(job) + note for job in warned)]


def _names(jobs: Sequence[Subject], *, is_open_ended: bool = False) -> str:
    """Return "a and b", "a, b and c", or "a, b and 5 more"."""
    *others, last = map(job_name, jobs)
    if len(jobs) > NAMES_IN_TITLE:
        others = others[: NAMES_IN_TITLE - 1]
        last = f"{'at least ' if is_open_ended else ''}{len(jobs) - len(others)} more"
    return f"{', '.join(others)} and {last}"


def shortened(names: list[str]) -> tuple[str, ...]:
    """Return the first *names*, and the number of the others."""
    if len(names) <= NAMES_MAX:
        return tuple(names)
    return (*names[:NAMES_MAX], f"and {len(names) - NAMES_MAX} more")
