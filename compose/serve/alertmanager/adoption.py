"""Takes over an alert that fires in Alertmanager, and that a peer or an earlier process has posted. Pure."""

from alert_rules.choices.settings import Severity
from alert_rules.queries.dialect import AFTER_LATE, AUDIENCE, FOR_TEAM
from compose.alertmanager.api import ListedAlert
from compose.serve.alertmanager.audience import told_of
from compose.serve.alertmanager.roles import NOTIFIED_SECONDS
from compose.serve.alertmanager.stamps import Stamped
from compose.serve.incidents.incident import Incident, Post, member_id
from compose.serve.incidents.table import IncidentTable, Membership, named_record
from compose.serve.messages.fields import LATE_AND_OVER, began_at
from telemetry.alerting.records import AlertRecord


def adopt(table: IncidentTable, alert: ListedAlert, stamped: Stamped, now: float) -> tuple[Incident, Post]:
    """Make the subject of *alert* a member that was called down, and so are the others that its message has named."""
    record = stamped.record
    is_late = alert.annotations.get("effect", "").startswith(LATE_AND_OVER) and _withdraw_its_outage(table, record)
    incident, member = (_admit_late if is_late else _admit)(table, alert, record)
    incident.after_late = _after_late(alert)
    member.is_page = alert.labels.get("severity") == Severity.CRITICAL.value
    told = told_of(incident)
    told.down.setdefault(member_id(record), stamped.announced_at)
    told.first_at = min(told.first_at or now, stamped.announced_at)
    told.is_page |= member.is_page
    told.is_late |= is_late
    for key in () if is_late else stamped.unposted:
        named = named_record(key, record, is_only_group=True)
        name = member_id(named)
        if named.is_known and name not in told.over and _withdraw(table.incident_of(named), named):
            incident.members.setdefault(name, table.named_member(named, record.opened_at))
            told.down.setdefault(name, stamped.announced_at)
    post = Post(labels=alert.labels, member=member_id(record), starts_at=alert.starts_at.timestamp())
    post.is_owed = abs(now - stamped.announced_at) < NOTIFIED_SECONDS  # Its end would take back the peer's message.
    post.is_late = is_late
    incident.posts.append(post)
    return incident, post


def _admit(table: IncidentTable, alert: ListedAlert, record: AlertRecord) -> Membership:
    is_for_team = alert.labels.get(AUDIENCE) == FOR_TEAM
    if not is_for_team:
        _withdraw(table.incident_of(record), record)
    if AUDIENCE not in alert.labels:
        _withdraw(table.team_copy_of(record), record)  # This alert has reached the team too.
    return table.admit(record, record.opened_at, is_for_team=is_for_team)


def _admit_late(table: IncidentTable, alert: ListedAlert, record: AlertRecord) -> Membership:
    """Its message has called the outage over, so the subject's next outage is another incident."""

    def is_its_incident(incident: Incident) -> bool:
        return told_of(incident).is_late and incident.after_late == _after_late(alert)

    return table.admit_ended(record, is_its_incident, is_for_team=alert.labels.get(AUDIENCE) == FOR_TEAM)


def _after_late(alert: ListedAlert) -> int:
    number = alert.labels.get(AFTER_LATE, "")
    return int(number) if number.isdecimal() else 0


def _withdraw_its_outage(table: IncidentTable, late: AlertRecord) -> bool:
    """Withdraw the subject of a *late* alert, unless it is a member for a later outage. Return False as `_withdraw` does."""
    incident = table.incident_of(late)
    is_later = incident is not None and began_at(incident.members[member_id(late)].record) > late.ended_at
    return is_later or _withdraw(incident, late)


def _withdraw(incident: Incident | None, record: AlertRecord) -> bool:
    """Take the subject out of an incident that would page for it a second time. Return False if one has paged."""
    name = member_id(record)
    if incident is None or name not in incident.members:
        return True
    if name in told_of(incident).down or any(post.member == name for post in incident.posts):
        return False
    del incident.members[name]
    return True
