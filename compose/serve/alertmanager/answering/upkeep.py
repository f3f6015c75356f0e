"""Decides what becomes of the silence of an answer. Pure.

Alertmanager drops whatever it has to say about a silenced alert, also its end. So an answer's silence applies only
while its incident's group has no news: it pauses for each message, and is lifted before the end.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from alert_rules.choices.settings import Severity, Times
from alert_rules.model.spec import OUTAGE
from compose.alertmanager.api import Silence
from compose.serve.alertmanager.answering.groups import AlertGroups
from compose.serve.alertmanager.answering.silenced import LabelWriter, SilencedAnswer, acknowledged_matchers, moment
from compose.serve.alertmanager.audience import told_of
from compose.serve.alertmanager.roles import NOTIFIED_SECONDS
from compose.serve.answering.answers import in_force
from compose.serve.incidents import news
from compose.serve.incidents.incident import Incident, Post
from telemetry.watching.present import Present

VALID_SECONDS = 120.0
"""An acknowledgement outlasts a restart of `serve`, and expires this soon after `serve` has died."""
RENEW_SECONDS = 30.0
PEER_SECONDS = 15.0
"""A second Alertmanager waits this long before it notifies in place of the first."""
COLLECTION_SECONDS = 900.0
"""Alertmanager drops the expired entries of its notification log at this interval from its start, and when it stops."""
_MARGIN_SECONDS = 5.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Upkeep:
    """One moment. Alertmanager's clock is *ahead_seconds* ahead of that of the incidents."""

    present: Present
    groups: AlertGroups
    labels_of: LabelWriter
    times: Times
    ahead_seconds: float

    def earliest_start(self, incident: Incident) -> float:
        """Return from when a silence hides no message about *incident*, on Alertmanager's clock."""
        return max(self.present.now, self._notified_at(incident)) + self.ahead_seconds

    def new_acknowledgement(self, incident: Incident, person: str, comment: str) -> Silence:
        """Return the silence that acknowledges *incident*."""
        starts_at = self.earliest_start(incident)
        return Silence(
            matchers=acknowledged_matchers(incident, self.labels_of),
            starts_at=moment(starts_at),
            ends_at=moment(starts_at + VALID_SECONDS),
            created_by=person,
            comment=comment,
        )

    def applies(self, answer: SilencedAnswer, incident: Incident) -> bool:
        """Return whether the acknowledgement *answer* still covers *incident*."""
        told = told_of(incident)
        if told.is_late or not any(post.is_firing for post in incident.posts):
            return False
        severities = (matcher.value for matcher in answer.silence.matchers if matcher.name == "severity")
        has_risen = told.is_page and not any(Severity.CRITICAL.value in value for value in severities)
        return not has_risen and in_force(answer.acknowledgement, incident, self.present) is not None

    def of_acknowledgement(self, answer: SilencedAnswer, incident: Incident) -> Silence | None:
        """Return the silence as it should be now, or None if it must be lifted."""
        if not self.applies(answer, incident):
            return None
        silence = answer.silence
        wanted = self.new_acknowledgement(incident, silence.created_by, silence.comment)
        if set(wanted.matchers) != set(silence.matchers) or self._must_pause(silence, self._notified_at(incident)):
            return replace(wanted, id=silence.id)
        if (wanted.ends_at - silence.ends_at).total_seconds() >= RENEW_SECONDS:
            return replace(silence, ends_at=wanted.ends_at)
        return silence

    def of_quiet(self, answer: SilencedAnswer, posts: Sequence[tuple[Incident, Post]]) -> Silence | None:
        """Return one silence of a quiet hour as it should be now, or None. *posts* are those of the whole region."""
        silence = answer.silence
        resumes_at = 0.0
        for incident, post in posts:
            is_heard_end = not post.is_firing and post.member in told_of(incident).over
            is_outage = post.labels.get("alertname") in OUTAGE
            may_matter = is_heard_end or post.is_forgotten or is_outage or not incident.shared
            if not may_matter or not silence.covers(post.labels):
                continue
            is_heard = was_heard(answer, incident, post)
            # Nothing hides the first page about a lost quorum or leader.
            if post.is_forgotten or (is_outage and post.is_firing and not is_heard):
                return None
            if is_heard_end:
                resumes_at = max(resumes_at, (post.resolved_at or 0.0) + self._pause_seconds(incident))
            elif is_heard:
                resumes_at = max(resumes_at, self._others_notified_at(incident))
        if not self._must_pause(silence, resumes_at):
            return silence
        starts_at = moment(resumes_at + self.ahead_seconds)
        return replace(silence, starts_at=starts_at) if starts_at < silence.ends_at else None

    def is_end_lost(self, answer: SilencedAnswer, incident: Incident, started_at: float | None) -> bool:
        """Return whether *incident* is over, and the Alertmanager that has *started_at* may not know of its page.

        Alertmanager forgets a notification after twice `repeat_interval`, and then sends no "resolved" for it.
        """
        told = told_of(incident)
        down = news.members_of(incident, told.down)
        if told.is_late or not down or not all(news.is_good(incident, member, self.present) for member in down):
            return False
        repeat_seconds = self.times.repeat_interval_seconds
        expires_at = max(told.changed_at, answer.at - repeat_seconds) + 2 * repeat_seconds
        ends_at = self.present.now + self.times.group_interval_seconds + NOTIFIED_SECONDS
        if started_at is None or started_at - self.ahead_seconds > expires_at:
            return ends_at > expires_at
        collected_at = ends_at - (ends_at + self.ahead_seconds - started_at) % COLLECTION_SECONDS
        return collected_at > expires_at

    def _must_pause(self, silence: Silence, until: float) -> bool:
        starts_at = silence.starts_at.timestamp() - self.ahead_seconds
        return until > max(self.present.now, starts_at) + _MARGIN_SECONDS

    def _notified_at(self, incident: Incident) -> float:
        """Return by when Alertmanager has sent the last message of the group of *incident*."""
        told = told_of(incident)
        wait = self._pause_seconds(incident)
        if told.changed_at == told.first_at:
            wait = self.times.group_wait_seconds + _MARGIN_SECONDS
        return max(told.changed_at + wait, self._others_notified_at(incident))

    def _others_notified_at(self, incident: Incident) -> float:
        """Without the alert of *incident*, the end of the last other alert would close the whole group."""
        gathered_at = told_of(incident).first_at + self.times.group_wait_seconds
        changes = (told_of(other).changed_at for other in self.groups.others(incident))
        changed_at = max(changes, default=0.0)
        return changed_at + self._pause_seconds(incident) if changed_at > gathered_at else 0.0

    def _pause_seconds(self, incident: Incident) -> float:
        """Only the group of a warning waits for `group_interval`."""
        is_slow = not incident.shared and not any(member.is_page for member in incident.members.values())
        return NOTIFIED_SECONDS + PEER_SECONDS + (self.times.group_interval_seconds if is_slow else 0.0)


def was_heard(answer: SilencedAnswer, incident: Incident, post: Post) -> bool:
    """Return whether a message had called the member of *post* down before the person gave *answer*."""
    told = told_of(incident)
    return post.member in told.down and told.down[post.member] <= answer.at
