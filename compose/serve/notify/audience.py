"""The groups, waits and inhibitions of Outrider's routes, for a service that `serve` notifies itself. Pure."""

from collections.abc import Sequence

from alert_rules.alerts.blindness import BLIND
from alert_rules.choices.settings import Choice
from compose.serve.answering.silences import LocalSilence
from compose.serve.incidents.incident import Incident, Member, MemberId, member_id
from compose.serve.incidents.table import IncidentTable
from compose.serve.messages.fields import began_at
from compose.serve.notify.inhibitions import Inhibitions, inhibitors_of
from telemetry.alerting.alerts import JOBS_UNWATCHED
from telemetry.alerting.records import AlertRecord
from telemetry.alerting.thresholds import INFO
from telemetry.watching.present import Present

GATHER_SECONDS = 2.0
"""Alerts of one group that begin within this time share a message."""


def own_group(record: AlertRecord) -> str:
    """Return the group of a record that is in no shared incident: its alert, its job and its number."""
    return repr((record.alert, *record.job, record.incident))


class ServiceAudience:
    """Every service is notified in the same way. Build one for each step."""

    def __init__(self, table: IncidentTable) -> None:
        self._table = table
        self._times = table.messages.settings.times
        self._inhibitions = Inhibitions(table.incidents.values())

    def gather_seconds(self, incident: Incident, member: Member) -> float:
        """Return how long a new member waits for others, and for an alert that inhibits it."""
        if inhibitors_of(member):
            return self._times.group_wait_seconds
        return 0.0 if member.record.definition.skips_group_wait and not incident.shared else GATHER_SECONDS

    def update_seconds(self, incident: Incident) -> float | None:
        """Return the time between any two messages. A job has few groups, so their changes need not wait."""
        if incident.shared:
            return None
        return 0.0 if any(each.record.job for each in incident.members.values()) else self._times.group_interval_seconds

    def may_end(self, incident: Incident, member: Member, good_seconds: float) -> bool:
        """Return whether a member that has been good for this long may be called over."""
        if self._inhibitions.hold_end(incident, member):
            return False
        rule = self._table.messages.rules.get(member.record.alert)
        # A rule on metrics keeps firing to bridge gaps in its series, which `serve` does not have.
        return rule is None or not rule.is_judged or good_seconds >= rule.keep_firing_seconds

    def has_later_page(self, incident: Incident, member: Member) -> bool:
        """Return whether each service that lacks the end of *member* has last heard of its next outage from another page."""
        later = self._table.incident_of(member.record) if member.has_left and incident.shared else None
        name = member_id(member.record)
        if later is None or later is incident or not later.members[name].is_page:
            return False
        lacking = {service: told for service, told in incident.told.items() if name in told.down}
        is_paged = all(service in later.told and name in later.told[service].down for service in lacking)
        since = began_at(later.members[name].record)
        return is_paged and all(
            told.last_called_down(name) < max(since, later.told[service].sent_at) for service, told in lacking.items()
        )

    def mute(self, incident: Incident, silences: Sequence[LocalSilence], present: Present) -> None:
        """Note which members are silenced, inhibited or only `info`. One that has ended stays as it was then."""
        now = present.now
        for name, member in incident.members.items():
            is_notified = is_told(incident, name)
            if self._table.messages.severity(member.record) == INFO:
                member.mute(now, is_muted=True)
            elif not member.record.ended_at or (member.record.definition.is_notice and not member.has_left):
                is_silenced = any(each.covers(incident, member, is_notified=is_notified) for each in silences)
                is_inhibited = not is_notified and self._inhibitions.hide(member)
                # A flapping job's alert stays open while the job works. The end of a silence must not page for it.
                stays_muted = member.is_muted and present.seems_to_work(member.record)
                member.mute(now, is_muted=is_silenced or is_inhibited or stays_muted)
            elif member.record.definition.is_notice and not is_notified:
                # The service has refused this notice. It must not call a job over that has a page by now.
                member.is_muted |= present.has_page(member.record.job)
            elif not is_notified and not member.has_left:
                member.is_muted |= member.record.ended_at - member.joined_at < self.gather_seconds(incident, member)

    def escalate(self, incident: Incident, now: float) -> None:
        """Turn a long warning about unwatched jobs into a page, because no Prometheus can fire OutriderBlind."""
        for member in incident.members.values():
            if member.record.alert != JOBS_UNWATCHED.name or member.is_page or not member.is_open:
                continue
            choice = self._table.messages.settings.choices.get(BLIND.alert, Choice())
            hold_seconds = BLIND.hold_seconds if choice.hold_seconds is None else choice.hold_seconds
            if choice.enabled and now - member.record.opened_at + JOBS_UNWATCHED.for_seconds >= hold_seconds:
                member.is_page = True
                incident.acknowledgement = None


def is_told(incident: Incident, name: MemberId) -> bool:
    """Return whether any service knows the member as down."""
    return any(name in told.down for told in incident.told.values())
