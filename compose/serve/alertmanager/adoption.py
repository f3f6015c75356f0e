"""Takes over an alert that fires in Alertmanager, and that a peer or an earlier process has posted. Pure."""

from msgspec.structs import replace

from alert_rules.choices.settings import Severity
from compose.alertmanager_api.api import ListedAlert
from compose.serve.alertmanager.owed_ends import OwedEnd
from compose.serve.alertmanager.stamps import Stamped
from compose.serve.incidents.incident import Incident, Post, member_id
from compose.serve.incidents.table import IncidentTable
from compose.serve.messages.fields import LATE_AND_OVER, began_at
from telemetry.alerting.records import AlertRecord


def adopt(table: IncidentTable, alert: ListedAlert, stamped: Stamped, now: float) -> tuple[Incident, Post]:
    """Make the subject of *alert* a member, and return its post. A late alert is over, and touches no later outage."""
    record = stamped.record
    is_late = alert.annotations.get("effect", "").startswith(LATE_AND_OVER)
    _withdraw(table, record, until=record.ended_at if is_late else now)
    incident, member = table.admit_ended(record, now) if is_late else table.admit(record, record.opened_at)
    incident.was_attempted = True
    member.is_page = alert.labels.get("severity") == Severity.CRITICAL.value
    return incident, Post(
        labels=alert.labels,
        member=member_id(record),
        starts_at=alert.starts_at.timestamp(),
        posted_at=stamped.posted_at,
        resolved_at=now if is_late else None,
        is_late=is_late,
    )


def adopt_end(table: IncidentTable, owed: OwedEnd, now: float) -> tuple[Incident, Post]:
    """Return the ended post of a note, in an incident of its own."""
    record = owed.stamped.record
    incident, member = table.admit_ended(record, now)
    incident.was_attempted = True
    member.is_page = owed.post.labels.get("severity") == Severity.CRITICAL.value
    return incident, replace(owed.post, member=member_id(record))


def _withdraw(table: IncidentTable, record: AlertRecord, *, until: float) -> None:
    """Take the subject out of an incident that would page for an outage which has begun *until* then a second time."""
    incident, name = table.incident_of(record), member_id(record)
    member = incident.members.get(name) if incident else None
    if incident and member and began_at(member.record) <= until and all(post.member != name for post in incident.posts):
        del incident.members[name]
