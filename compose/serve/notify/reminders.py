"""Decides when a person is reminded of an incident that has no news. Pure. Times are Unix seconds."""

from collections.abc import Sequence
from enum import Enum

from alert_rules.choices.settings import Times
from compose.serve.answering.answers import in_force
from compose.serve.incidents.incident import Incident, Member, Told
from telemetry.alerting.health import BAD
from telemetry.alerting.records import AlertEvidence
from telemetry.watching.present import Present

PAGE_GAPS = (900.0, 2_700.0, 14_400.0)
"""A page repeats after 15 minutes, after an hour, and then every four hours."""
WARNING_SECONDS = 86_400.0
RUNS_SECONDS = 3_600.0
"""From the third failed run on, runs that fail in a known way are reported this far apart."""
RUN_CAUSES_MAX = 5
"""Limits the messages about a job whose error is different each time."""


class Reminder(Enum):
    """Why a message is sent again. The value is a line of that message."""

    SILENCE_ENDED = "The silence has ended."
    NOT_ACKNOWLEDGED = "Nobody has acknowledged it."
    STILL_OPEN = "It is still open."
    FAILED_RUN = "Another run has failed."
    MAY_BE_NEW = "This is the same outage, or a new one. Outrider was interrupted, and cannot tell which."


def urgent_reminder(incident: Incident, told: Told, audible: Sequence[Member], present: Present) -> Reminder | None:
    """Return why the *audible* members must be reported again, even just after a start."""
    if told.is_doubted and any(_is_surely_down(member, present) for member in audible):
        return Reminder.MAY_BE_NEW
    latest = audible[0].record.evidence
    if not told.run:
        note_run(told, latest)  # An older release has reported it.
    if not latest.run or latest.run == told.run:
        return None
    if latest.cause not in told.run_causes and len(told.run_causes) < RUN_CAUSES_MAX:
        return Reminder.FAILED_RUN
    has_waited = told.runs < 2 or abs(present.now - told.sent_at) >= RUNS_SECONDS
    return Reminder.FAILED_RUN if has_waited and not in_force(incident.acknowledgement, incident, present) else None


def repeat(
    incident: Incident, told: Told, audible: Sequence[Member], present: Present, times: Times, *, is_pager: bool
) -> Reminder | None:
    """Return the repeat that is due, if any. A pager has its own escalation, so it gets no early one."""
    if any(member.unmuted_at > told.sent_at for member in audible):
        return Reminder.SILENCE_ENDED
    if told.is_page:
        # The page of a flapping job stays open while the job works. That is no reason to ring again.
        is_due = any(each.is_page and not present.seems_to_work(each.record) for each in audible)
        is_due &= abs(present.now - told.reminded_at) >= _page_gap(told, times, is_pager=is_pager)
    else:
        is_due = not is_pager and abs(present.now - told.reminded_at) >= WARNING_SECONDS
    if not is_due or in_force(incident.acknowledgement, incident, present):
        return None
    return Reminder.NOT_ACKNOWLEDGED if told.is_page and not incident.acknowledgement else Reminder.STILL_OPEN


def note_run(told: Told, latest: AlertEvidence) -> None:
    """Remember that a message has reported the *latest* failed run."""
    if latest.run and latest.run != told.run:
        told.run = latest.run
        told.runs += 1
        told.run_causes = tuple(dict.fromkeys((*told.run_causes, latest.cause)))[:RUN_CAUSES_MAX]


def _is_surely_down(member: Member, present: Present) -> bool:
    """The message also names the other jobs, so it waits until they can be seen."""
    record = member.record
    return member.is_page and present.health(record) is BAD and (not record.job or present.is_seen(record.job))


def _page_gap(told: Told, times: Times, *, is_pager: bool) -> float:
    if times.has_repeat_interval:
        return times.repeat_interval_seconds
    if is_pager:
        return PAGE_GAPS[-1] if told.repeats else sum(PAGE_GAPS)
    return PAGE_GAPS[min(told.repeats, len(PAGE_GAPS) - 1)]
