"""Writes the one message that speaks for all members of a shared incident. Pure."""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from msgspec import structs

from compose.serve.messages.fields import (
    LATE_AND_OVER,
    AlertEnd,
    Message,
    began_at,
    end_of,
    headline,
    job_name,
    name_of,
)
from telemetry.alerting.alerts import JOB_DOWN, JOB_OUTAGES, JOB_WAS_DOWN
from telemetry.alerting.causes import counted
from telemetry.alerting.records import AlertRecord, Ending, IncidentDetails, SharedIncident, Subject
from telemetry.alerting.shared_causes import FIRST_LINES_MAX, shortened_line

NAMES_IN_TITLE = 3
NAMES_MAX = 200
"""It exceeds the number of jobs that `incidents.JOBS_BYTES_MAX` lets a first message name."""


class Mentioned(NamedTuple):
    """A record that the message names. It *is_bad* unless it is recovering, or cannot be seen."""

    record: AlertRecord
    is_page: bool
    is_bad: bool = True

    @property
    def rank(self) -> str:
        """The highest comes first: a page before a warning, and a cause before its effects."""
        record = self.record
        is_cause = not record.job or record.job == record.culprit
        merits = self.is_page, self.is_bad, not record.ended_at, is_cause, not record.follows_another_job
        return "".join(str(int(merit)) for merit in merits)


def lead_of(mentioned: Iterable[Mentioned]) -> Mentioned:
    """Return the one whose effect and cause come first."""
    return max(sorted(mentioned, key=lambda each: each.record.subject), key=lambda each: each.rank)


@dataclass(frozen=True, slots=True, kw_only=True)
class SharedWriter:
    """Writes the messages of one incident."""

    shared: SharedIncident
    message_of: Callable[[AlertRecord], Message]
    restated: Callable[[AlertRecord], AlertRecord] = lambda record: record
    """Gives a record its present cause."""

    def about(self, lead: AlertRecord, down: Sequence[AlertRecord], *, is_first: bool = False) -> Message:
        """Return the message that calls these records *down*. It begins with *lead*, which is one of them."""
        lead = self.restated(lead)
        message = replace(self.message_of(lead), since=min(map(began_at, down)), is_of_incident=True)
        details = self.shared.details or IncidentDetails()
        is_open_ended = is_first and details.has_more_jobs
        has_its_cause = self._has_its_cause(lead)
        in_title = _alike(lead, down)
        culprit = lead.culprit if has_its_cause and lead.culprit in in_title else ()
        if len(in_title) > 1:
            message = replace(message, effect=_effect(lead, in_title, culprit=culprit, is_open_ended=is_open_ended))
            if lead.definition in JOB_OUTAGES and not (details.kind and has_its_cause):
                message = self._as_example(message, lead, down)
        # The warning about a client also names the jobs that it may affect.
        at_risk = details.jobs if is_first and not lead.job and not self.shared.is_page else ()
        affected = _affected(down, at_risk, has_job_in_title=bool(lead.job))
        is_counted = len(in_title) > NAMES_IN_TITLE or (len(in_title) > 1 and bool(culprit))
        if not is_counted and len(affected) <= len(in_title):
            return message
        is_cut = is_open_ended and len(affected) <= len(details.jobs)
        return replace(message, affected=shortened([*affected, *["and more"] * is_cut]))

    def end(self, lead: AlertRecord, over: Sequence[AlertRecord]) -> Message:
        """Return the last message, which calls these records *over*."""
        message = replace(self.about(lead, over), other_causes=())
        if len({record.ending for record in over}) > 1 and len({record.job for record in over} - {()}) > 1:
            # The title then names only those that have not recovered.
            message = replace(message, affected=shortened(_affected(over, (), has_job_in_title=True)))
        return replace(message, end=_end(over, lead))

    def parts(self, member: Mentioned, message: Message, since: float, *, is_late: bool) -> dict[str, str]:
        """Return what `message.tmpl` needs to begin the message about several jobs with *member*.

        *message* is its own one, and the incident's trouble began at *since*. `%s` stands for the names of the jobs.
        """
        record, details = member.record, self.shared.details or IncidentDetails()
        if not record.job:
            at_risk = () if self.shared.is_page else details.jobs
            return {"rank": member.rank, "affected": ", ".join(sorted(map(job_name, at_risk)))}
        titles, late = record.definition.titles, f"{LATE_AND_OVER} " if is_late else ""
        effect = headline(titles.effect, record, "%s", is_plural=True)
        parts = {"rank": member.rank, "job": job_name(record.job), "effect_of_jobs": late + effect}
        has_its_cause = self._has_its_cause(record)
        if has_its_cause and record.culprit == record.job:
            parts["effect_of_culprit"] = late + headline(titles.effect, record, job_name(record.job))
        if record.definition in JOB_OUTAGES and not (details.kind and has_its_cause):
            parts["step_of_jobs"] = self._step(message, record, are_alike=True)
            parts["step_of_unlike_jobs"] = self._step(message, record, are_alike=False)
        if record.ended_at and since:
            end = end_of([record.with_brief(structs.replace(record.brief, since=since))], "%s", is_plural=True)
            parts |= {"outcome_of_jobs": end.outcome, "ended_of_jobs": end.detail}
        return parts

    def _has_its_cause(self, record: AlertRecord) -> bool:
        return record.shared_incident is not None and record.incident == self.shared.incident

    def _as_example(self, message: Message, lead: AlertRecord, down: Sequence[AlertRecord]) -> Message:
        """One job's error must not read as that of all jobs."""
        other_causes = self._other_causes(message, lead, down)
        step = self._step(message, lead, are_alike=not other_causes)
        return replace(message, example=message.name, step=step, other_causes=other_causes)

    def _step(self, message: Message, lead: AlertRecord, *, are_alike: bool) -> str:
        """Return what to do about jobs without a shared cause. Their errors may or may not be *alike*."""
        if lead.definition is JOB_WAS_DOWN:
            return "No repair is needed now. Find out why they failed, because that can happen again."
        if self.shared.details and self.shared.details.kind:
            return f"Each has its own error now. For {message.name}: {message.step}"
        if lead.details and lead.details.revert_to is not None:
            return f"They failed together. For {message.name}: {message.step}"
        if are_alike:
            return "They failed together, cause unknown. Look for something that they share."
        return f"They failed at the same time, with different errors. For {message.name}: {message.step}"

    def _other_causes(self, message: Message, lead: AlertRecord, down: Sequence[AlertRecord]) -> tuple[str, ...]:
        """Return why the other jobs fail. Jobs with the same error share a line."""
        details = self.shared.details or IncidentDetails()
        at_first = dict(zip(details.jobs, details.first_lines, strict=False))
        others = {record.job: record for record in down if record.alert == lead.alert and record.job != lead.job}
        jobs_by_line: dict[str, list[Subject]] = {}
        for job in sorted(others)[: FIRST_LINES_MAX - 1]:
            line = (self.restated(others[job]).brief.cause or at_first.get(job, "")).replace("`", "'")
            if line not in {"", message.cause}:
                jobs_by_line.setdefault(shortened_line(line), []).append(job)
        return tuple(f"For {', '.join(map(job_name, alike))}: {line}" for line, alike in jobs_by_line.items())


def _alike(lead: AlertRecord, records: Iterable[AlertRecord]) -> list[Subject]:
    """Return the jobs with the alert of *lead*."""
    return sorted({record.job for record in records if record.alert == lead.alert}, key=job_name) if lead.job else []


def _effect(lead: AlertRecord, jobs: Sequence[Subject], *, culprit: Subject, is_open_ended: bool) -> str:
    effect = lead.definition.titles.effect
    if not culprit:
        return headline(effect, lead, _names(jobs, is_open_ended=is_open_ended), is_plural=True)
    others = len(jobs) - 1
    needs = "needs" if others == 1 else "need"
    return f"{headline(effect, lead, job_name(culprit))}, and {counted(others, 'job')} that {needs} it"


def _end(records: Sequence[AlertRecord], lead: AlertRecord) -> AlertEnd:
    """An alert that has ended without a recovery decides the title, so that the incident does not read as repaired."""
    unrecovered = [record for record in records if record.ending not in {None, Ending.RECOVERED}]
    first = min(unrecovered, key=lambda record: (record.alert != JOB_DOWN.name, record.subject), default=lead)
    alike = [record for record in records if (record.alert, record.ending) == (first.alert, first.ending)]
    jobs = sorted({record.job for record in alike if record.job}, key=job_name)
    if len(jobs) > 1:
        end = end_of(alike, _names(jobs), is_plural=True)
    elif len({record.subject for record in alike}) > 1 and first.job:
        end = end_of(alike, job_name(first.job))
    else:
        end = end_of(alike if jobs else [first], name_of(first))
    paged = {record.job for record in records if record.alert == JOB_DOWN.name}
    recovered = sorted(paged - {record.job for record in unrecovered}, key=job_name)
    if not (unrecovered and recovered):
        return end
    return end._replace(detail=f"{end.detail} {_names(recovered)} {'works' if len(recovered) == 1 else 'work'} again.")


def _affected(records: Sequence[AlertRecord], at_risk: Collection[Subject], *, has_job_in_title: bool) -> list[str]:
    """Return the names of the jobs, those that are down first. A title about one job names only one of its groups."""
    pages = [record for record in records if record.definition in JOB_OUTAGES]
    paged = {record.job for record in pages}
    warned = {record.job for record in records if record.job} - paged
    note = " (warning)" if paged or not has_job_in_title else ""
    others = set(at_risk) - warned
    lists_groups = has_job_in_title and len(paged) == 1 and len(pages) > 1
    down = map(name_of, pages) if lists_groups else map(job_name, paged | others)
    return [*sorted(set(down)), *sorted(job_name(job) + note for job in warned)]


def _names(jobs: Sequence[Subject], *, is_open_ended: bool = False) -> str:
    return listed([job_name(job) for job in jobs], is_open_ended=is_open_ended)


def listed(names: Sequence[str], *, is_open_ended: bool = False) -> str:
    """Return "a", "a and b", "a, b and c", or "a, b and 5 more"."""
    *others, last = names
    if not others:
        return last
    if len(names) > NAMES_IN_TITLE:
        others = others[: NAMES_IN_TITLE - 1]
        last = f"{'at least ' if is_open_ended else ''}{len(names) - len(others)} more"
    return f"{', '.join(others)} and {last}"


def shortened(names: list[str]) -> tuple[str, ...]:
    """Return the first *names*, and the number of the others."""
    if len(names) <= NAMES_MAX:
        return tuple(names)
    return (*names[:NAMES_MAX], f"and {len(names) - NAMES_MAX} more")
