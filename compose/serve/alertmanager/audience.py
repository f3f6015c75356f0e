"""The Alertmanagers of a region as one audience. They group, wait and inhibit by themselves. Pure."""

import math
from collections.abc import Collection, Hashable, Mapping
from functools import cached_property

from alert_rules.alertmanager.routes import TEAM, receivers_of
from alert_rules.alerts import INHIBITING
from alert_rules.choices.settings import NOBODY, Severity
from alert_rules.model.spec import OUTAGE
from compose.serve.alertmanager.others import OtherAlerts
from compose.serve.incidents.incident import Incident, Member, MemberId, Post, Told, member_id
from compose.serve.incidents.inhibitions import Inhibitions, inhibitors_of
from compose.serve.incidents.news import members_of
from compose.serve.incidents.table import IncidentTable
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.health import BAD
from telemetry.alerting.records import AlertRecord
from telemetry.watching.present import Present

AUDIENCE_ID = "alertmanager"
FLUSH_SECONDS = 30.0
"""How long `serve` may take to lift a silence, and Alertmanager to send a group that is due."""
LONG_OVER_SECONDS = 120.0
"""By then, Prometheus has ended the alerts that the outage had caused."""
FALLBACK_SECONDS = 75.0
"""How long an end waits for that of the fall-back, which would notify as soon as it is no longer inhibited."""


def own_group(record: AlertRecord) -> str:
    """Return the group of a record that is in no shared incident. Only Alertmanager's routes know its company."""
    return repr((record.alert, *record.subject))


def told_of(incident: Incident) -> Told:
    """Return what the Alertmanagers were told."""
    return incident.told.get(AUDIENCE_ID) or incident.told.setdefault(AUDIENCE_ID, Told())


def unposted_of(incident: Incident) -> set[MemberId]:
    """Return the members that were called down, and have no alert of their own."""
    return told_of(incident).down.keys() - {post.member for post in incident.posts if post.is_firing}


def has_team_copy(table: IncidentTable, incident: Incident, member: Member) -> bool:
    """Return whether the team of *member* gets its own alert, so that its page waits for no update."""
    record = member.record
    if incident.shared is None or not record.job or not (member.is_page or record.alert == JOB_DOWN.name):
        return False
    return bool(table.messages.settings.receivers) and bool(table.messages.team(record))


class AlertmanagerAudience:
    """Build one for each step. *firing* has the firing posts by their incident's key and their member."""

    def __init__(
        self, table: IncidentTable, others: OtherAlerts, firing: Mapping[tuple[str, MemberId], Post], present: Present
    ) -> None:
        self._present = present
        self._table = table
        self._settings = table.messages.settings
        self._others = others
        self._firing = firing
        self._inhibitions = Inhibitions(table.incidents.values())
        self._receivers: dict[tuple[bool, str], Collection[str]] = {}

    def gather_seconds(self, incident: Incident, member: Member) -> float:
        """Return no wait, because the routes have `group_wait`. Only a page that is about to end holds back a warning.

        If that page inhibited it, Alertmanager would not look at the warning again for a whole `group_interval`.
        """
        is_held = member.is_open and not incident.shared and not self._ending_outages.isdisjoint(inhibitors_of(member))
        return math.inf if is_held else 0.0

    def update_seconds(self, incident: Incident) -> float | None:
        """Without receivers, the operator's own routes apply. They may send each alert to another person."""
        return None if incident.shared and self._settings.receivers else 0.0

    def may_end(self, incident: Incident, member: Member, good_seconds: float) -> bool:
        """An alert fires until it was notified, and while its end would release an alert that it inhibits."""
        alert = member.record.alert
        post = self._firing.get((incident.key, member_id(member.record)))
        if post is not None and self._others.is_silenced(post.fingerprint):
            return post.is_unheard or not self._has_no_other_alert(incident)
        is_heard = member_id(member.record) in told_of(incident).down
        if post is not None and member.is_muted and not is_heard and not self._others.fallbacks_of(post.labels):
            return True  # Otherwise it would notify when its inhibitor ends.
        # An alert that no message names is not sent, and would be owed for ever.
        if post is not None and post.is_owed and (is_heard or member.is_muted) and alert in self._table.messages.rules:
            return False
        if is_heard and self._inhibitions.hold_end(incident, member):
            return False  # Alertmanager would drop the end of an inhibited alert.
        return good_seconds >= self._end_wait_seconds(incident, member, post)

    def receivers(self, incident: Incident, member: Member) -> Collection[Hashable]:
        """Return who gets the alert of *member* in the group of *incident*."""
        if not self._settings.receivers:
            return (member.record.key,)
        team = "" if has_team_copy(self._table, incident, member) else self._table.messages.team(member.record)
        if (member.is_page, team) not in self._receivers:
            severity = Severity.CRITICAL if member.is_page else Severity.WARNING
            labels = {"cluster": self._table.messages.cluster, TEAM: team}
            names = receivers_of(self._settings, member.record.alert, severity.value, labels)
            self._receivers[member.is_page, team] = set(names) - {NOBODY}
        return self._receivers[member.is_page, team]

    def has_later_page(self, incident: Incident, member: Member) -> bool:  # noqa: ARG002
        """Return False: a member leaves only with a message that Alertmanager gets."""
        return False

    def unreached(self, incident: Incident) -> list[MemberId]:
        """Return the named members whose own receivers have no alert that speaks for them, so that they need one.

        A person who has silenced that alert has heard of them, and so is reminded only when a repeat is due.
        """
        told = told_of(incident)
        posted = {post.member for post in incident.posts if post.is_firing}
        unposted = [name for name in unposted_of(incident) if incident.members[name].is_open]
        if not unposted:
            return []
        is_repeat_due = abs(self._present.now - told.changed_at) >= self._settings.times.repeat_interval_seconds
        speaking = [each for each in members_of(incident, posted) if not each.is_muted]
        speaking += (each for each in incident.members.values() if each.is_muted and not is_repeat_due)
        reached = {receiver for member in speaking for receiver in self.receivers(incident, member)}
        lacking = (
            each for each in members_of(incident, unposted) if not reached.issuperset(self.receivers(incident, each))
        )
        # A peer, or a process whose file was not written, may have ended the incident. So only a sure failure pages.
        return [member_id(each.record) for each in lacking if self._present.health(each.record) is BAD]

    @cached_property
    def _ending_outages(self) -> set[str]:
        """The pages about a lost leader that still fire, or are about to, although the region has one again."""
        return {
            member.record.alert
            for incident in self._table.incidents.values()
            for name, member in incident.members.items()
            if member.record.alert in OUTAGE
            and self._present.now - member.record.ended_at <= LONG_OVER_SECONDS
            and (not member.has_left or (incident.key, name) in self._firing)
        }

    def _has_no_other_alert(self, incident: Incident) -> bool:
        """Return whether only silenced alerts fire for the members that were called down. They keep the incident open."""
        down = told_of(incident).down
        return bool(down) and not any((incident.key, name) in self._firing for name in down)

    def _end_wait_seconds(self, incident: Incident, member: Member, post: Post | None) -> float:
        """Return how long *member* must have been good before its end."""
        interval = self._settings.times.group_interval_seconds
        # After a silence, Alertmanager is about to call it down.
        is_just_unmuted = abs(self._present.now - member.unmuted_at) <= interval
        wait = 0.0 if is_just_unmuted and not member.is_page else self._outlasting_seconds(member.record.alert)
        if post is None:
            return wait
        if post.is_forgotten and not (member.is_page or incident.shared):
            wait += interval + FLUSH_SECONDS
        # The fall-back's own `keep_firing_for` begins only when Prometheus has seen the recovery.
        return max(FALLBACK_SECONDS, 2 * wait) if self._others.fallbacks_of(post.labels) else wait

    def _outlasting_seconds(self, alert: str) -> float:
        """An alert that inhibits alerts of Prometheus must last until Prometheus has seen the recovery too."""
        rule = self._table.messages.rules.get(alert)
        if rule is None:
            return 0.0
        times = self._settings.times
        lag = times.delay_seconds + times.scrape_interval_seconds + 2 * times.evaluation_interval_seconds
        return max(rule.keep_firing_seconds, lag if alert in INHIBITING else 0.0)
