"""Decides when a person is reminded of an incident whose alerts have not changed. Pure. Times are Unix seconds."""

from enum import Enum

from alert_rules.choices.settings import Times
from compose.serve.notify.notifications import NotificationState, NotifiedIncident
from telemetry.alerting.records import AlertEvidence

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


def repeat_due(incident: NotifiedIncident, times: Times, now: float) -> Reminder | None:
    """Return the repeat that is due *now*, if any."""
    if incident.acknowledged_at:
        return None
    waited = abs(now - incident.reminded_at)
    if incident.told.state is not NotificationState.CRITICAL:
        return Reminder.STILL_OPEN if waited >= WARNING_SECONDS else None
    return Reminder.NOT_ACKNOWLEDGED if waited >= _page_gap(incident, times) else None


def is_for_pagers(reminder: Reminder, incident: NotifiedIncident, times: Times) -> bool:
    """Return whether a pager gets *reminder*. It has its own escalation, so it gets no early repeat."""
    if reminder is Reminder.NOT_ACKNOWLEDGED:
        return times.has_repeat_interval or _page_gap(incident, times) == PAGE_GAPS[-1]
    return reminder is not Reminder.STILL_OPEN


def is_run_due(incident: NotifiedIncident, latest: AlertEvidence, now: float) -> bool:
    """Return whether the *latest* failed run must be reported."""
    if not latest.run or latest.run == incident.run:
        return False
    if latest.cause not in incident.run_causes and len(incident.run_causes) < RUN_CAUSES_MAX:
        return True
    if incident.acknowledged_at:
        return False
    return incident.runs < 2 or abs(now - incident.told.at) >= RUNS_SECONDS


def note_run(incident: NotifiedIncident, latest: AlertEvidence) -> None:
    """Remember that a message has reported the *latest* failed run."""
    if latest.run and latest.run != incident.run:
        incident.run = latest.run
        incident.runs += 1
        incident.run_causes = tuple(dict.fromkeys((*incident.run_causes, latest.cause)))[:RUN_CAUSES_MAX]


def _page_gap(incident: NotifiedIncident, times: Times) -> float:
    if times.has_repeat_interval:
        return times.repeat_interval_seconds
    return PAGE_GAPS[min(incident.repeats, len(PAGE_GAPS) - 1)]
