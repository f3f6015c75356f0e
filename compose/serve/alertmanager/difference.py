"""Gives the alerts that one Alertmanager lacks. Pure.

Alertmanager sends an end only if it remembers the page, and if nothing mutes the alert at that moment. So each of its
processes has an alert as firing before it gets the end, and an end that was muted is posted again.
"""

from collections.abc import Iterator, Sequence
from functools import cached_property

from msgspec.structs import replace

from compose.alertmanager_api.grouping import AlertGroup
from compose.serve.alertmanager.bodies import Outgoing, Outgoings
from compose.serve.alertmanager.holdings import NOTIFIED_SECONDS, Holdings, Sent
from compose.serve.alertmanager.others import RENEWED_SECONDS
from compose.serve.alertmanager.posting import Posting
from compose.serve.incidents.incident import Incident, Post
from compose.serve.incidents.news import health_in
from telemetry.alerting.health import BAD, Good, Health
from telemetry.watching.present import Present

RESEND_SECONDS = 60.0
"""The Alerts API expects a firing alert again every 30 s to 3 minutes."""
JUST_DECIDED_SECONDS = 10.0
"""An end stays true for this long, which covers the lifting of an acknowledgement."""
DOUBT_SECONDS = 45.0
"""A job with checks needs 30 s longer to prove its recovery to a new process than one without."""
EARLIER_ENDS_MAX = 50
"""The most ends that go with each change. In a larger incident, the requests would grow with the square of its jobs."""


def lacking(posting: Posting, holdings: Holdings, present: Present) -> list[Outgoing]:
    """Return copies of the alerts to send, in order."""
    found: list[Outgoing] = []
    for incident in posting.feed.table.incidents.values():
        if incident.posts:
            difference = _Difference(incident, posting, holdings, present)
            found += difference.for_decider() if posting.decides(incident) else difference.for_standby()
    copies = (each._replace(post=replace(each.post), member=replace(each.member)) for each in found)
    return sorted(copies, key=lambda each: each.order)


class _Difference:
    """The posts of one incident, beside the holdings."""

    def __init__(self, incident: Incident, posting: Posting, holdings: Holdings, present: Present) -> None:
        self._incident = incident
        self._posting = posting
        self._holdings = holdings
        self._present = present
        self._url = holdings.url
        self._mutes = holdings.mutes
        self._now = present.now
        self._outgoings = Outgoings(incident, present, holdings.mutes)

    def for_decider(self) -> list[Outgoing]:
        """An end must not reach a group that lacks an alert which is not over, because it would close that group."""
        forms = (self._firing(post) if post.is_firing else self._ended(post) for post in self._incident.posts)
        due = list(filter(None, forms))
        if self._must_hold_ends(due):
            return [each for each in due if each.is_firing]
        return [*due, *self._earlier_ends(due)]

    def for_standby(self) -> Iterator[Outgoing]:
        """Do only what the process that decides has left undone, for example because it is cut off from here."""
        for post in self._incident.posts:
            if not self._holdings.is_listed(post):
                if self._is_lost_by_restart(post):
                    yield self._outgoings.firing(post, is_listed=False)
            elif not post.is_firing:
                if self._is_end_overdue(post):
                    yield self._outgoings.end(post, is_listed=True)
            elif self._is_renewal_overdue(post):
                yield self._outgoings.firing(post, is_listed=True)

    def _firing(self, post: Post) -> Outgoing | None:
        if not self._holdings.is_listed(post):
            return self._outgoings.firing(post, is_listed=False) if self._may_post_again(post) else None
        outgoing, sent = self._outgoings.firing(post, is_listed=True), self._holdings.sent(post)
        # All alerts are repeated in the same moment, which takes one request.
        is_fresh = sent is not None and self._now // RESEND_SECONDS == sent.at // RESEND_SECONDS
        return None if sent and is_fresh and sent.content == outgoing.content else outgoing

    def _ended(self, post: Post) -> Outgoing | None:
        if sent := self._holdings.sent_end(post):
            return self._corrected(post, sent)
        if not self._is_end_due(post):
            return self._as_late(post) if self._awaits_first_turn(post) and self._is_true(post) else None
        if not self._is_true(post):
            return None
        if self._needs_page(post):
            return self._outgoings.late(post)
        if self._awaits_late_page(post):
            return self._as_late(post)
        return self._outgoings.end(post, is_listed=self._holdings.is_listed(post))

    def _as_late(self, post: Post) -> Outgoing | None:
        """Let a listed alert say that it is over, unless it does so already."""
        late = self._outgoings.late(post)
        sent = self._holdings.sent(post)
        return None if sent and sent.content == late.content else late

    def _awaits_first_turn(self, post: Post) -> bool:
        """Return whether *post* keeps firing after its end, because a group may still have to send its page."""
        last_turn_at = post.may_end_at.get(self._url, 0.0) - NOTIFIED_SECONDS
        return self._holdings.is_listed(post) and self._now < last_turn_at

    def _earlier_ends(self, due: Sequence[Outgoing]) -> list[Outgoing]:
        """Return the ends that the message about *due* must repeat.

        A reload puts the ends that Alertmanager still holds back into their groups. It sends them again, unless the
        group's last message had them all, or has closed it.
        """
        news = [each.post for each in due if self._is_news(each)]
        if not (news and self._incident.shared) or self._incident.is_over:
            return []
        notifying = self._holdings.groups_of(*news)
        posted = {each.post.fingerprint for each in due}
        ends = [
            post for post in self._incident.posts if post.fingerprint not in posted and self._holdings.sent_end(post)
        ]
        if len(ends) > EARLIER_ENDS_MAX:
            return []
        return [self._outgoings.end(post, is_listed=True) for post in ends if self._may_repeat(post, notifying)]

    def _is_news(self, outgoing: Outgoing) -> bool:
        """An end that is posted again may cause no message, and must not cause one through the earlier ends."""
        is_change = outgoing.is_firing != self._holdings.is_listed(outgoing.post)
        return is_change and not self._mutes.cover(outgoing.post.labels, self._now)

    def _may_repeat(self, post: Post, notifying: set[AlertGroup]) -> bool:
        """An end opens each of its groups. In a slow one that has nothing to say, the next page would wait for its turn.

        Alertmanager drops an empty group within 30 s. A job that works now cannot page sooner, so its own group is safe.
        """
        idle = [group for group in self._holdings.groups_of(post) - notifying if not group.is_about_one_job]
        if post.is_firing or post.is_unheard or any(group.interval_seconds > NOTIFIED_SECONDS for group in idle):
            return False
        member = self._incident.members[post.member]
        return member.has_left and isinstance(health_in(self._incident, member, self._present), Good)

    def _must_hold_ends(self, due: Sequence[Outgoing]) -> bool:
        """Return whether the ends among *due* must wait for an alert that the Alertmanager has lost.

        Their message must list each alert that fires. An end that comes later needs only a group that stays open.
        """
        ends = [each.post for each in due if not each.is_firing]
        missing = [post for post in self._incident.posts if self._is_missing(post)] if ends else []
        if not missing:
            return False
        groups_of = self._holdings.groups_of
        if any(post.is_firing for post in missing):
            return True
        posted = {each.post.fingerprint for each in due}
        present = (post for post in self._failing if post.fingerprint in posted or self._holdings.is_listed(post))
        kept_open = groups_of(*(post for post in present if not self._mutes.cover(post.labels, self._now)))
        return not (groups_of(*ends) & groups_of(*missing)) <= kept_open

    def _is_missing(self, post: Post) -> bool:
        """Return whether the Alertmanager has lost *post* in a restart, and gets neither it nor its end for now."""
        if self._holdings.is_listed(post):
            return False
        if post.is_firing:
            return not self._holdings.is_held(post) and not self._may_post_again(post)
        is_withheld = not self._holdings.sent_end(post) and self._is_end_due(post) and not self._is_true(post)
        return is_withheld and not self._has_successor(post)

    def _may_post_again(self, post: Post) -> bool:
        """Return whether to post a firing alert that is not listed. Another process may have ended it, or a file be old."""
        if self._holdings.is_held(post):
            record = self._incident.members[post.member].record
            return self._present.may_page_again(record) and not self._has_successor(post)
        if post.is_owed or self._holdings.was_listed(post) or self._health(post) is BAD:
            return True
        job = self._incident.members[post.member].record.job
        return bool(job) and self._present.is_seen(job) and self._has_waiting_end

    @cached_property
    def _has_waiting_end(self) -> bool:
        """Whether an end has waited for so long that a job which is still in doubt is not merely proving its recovery."""
        old = (
            post for post in self._incident.posts if post.resolved_at and self._now - post.resolved_at > DOUBT_SECONDS
        )
        return any(
            self._is_end_due(post) and not (self._holdings.sent_end(post) or post.end_notified_by) for post in old
        )

    def _is_end_due(self, post: Post) -> bool:
        if self._url not in post.holders and not (post.is_owed and not post.is_unheard):
            return False
        if not self._holdings.is_listed(post):
            return not self._mutes.cover(post.labels, self._now)
        if post.fingerprint in self._mutes.listed:
            # If the reason is unknown, only the list of firing alerts can show when it is over.
            return post.is_unheard or self._mutes.cover(post.labels, self._now)
        if not post.is_unheard and self._holdings.awaits_replicas(post, self._now):
            return False
        return not self._holdings.is_held(post) or self._now >= post.may_end_at.get(self._url, 0.0)

    def _needs_page(self, post: Post) -> bool:
        """A group that goes on needs no page about an alert that it has reported. It notifies anyway."""
        is_known = self._holdings.is_held(post) or bool(post.end_notified_by)
        if is_known or post.is_unheard or post.fingerprint in self._mutes.listed:
            return False
        groups = self._holdings.groups_of(post)
        return post.is_owed or not groups or not groups <= self._going_on

    def _awaits_late_page(self, post: Post) -> bool:
        """An acknowledgement is lifted just after the end. Alertmanager could send that end, and then the late page."""
        is_acknowledged = post.fingerprint in self._mutes.acknowledged and not post.is_unheard
        return is_acknowledged and (post.is_late or self._holdings.may_have_forgotten(post, self._now))

    @cached_property
    def _failing(self) -> list[Post]:
        """The alerts that notify, and are known to be bad."""
        heard = (post for post in self._incident.posts if post.is_firing and not post.muted_since)
        return [post for post in heard if self._health(post) is BAD]

    @cached_property
    def _going_on(self) -> set[AlertGroup]:
        """The groups with a failing alert."""
        return self._holdings.groups_of(*self._failing)

    def _is_true(self, post: Post) -> bool:
        """An end that comes late must not arrive during the subject's next outage."""
        member = self._incident.members[post.member]
        is_just_decided = abs(self._now - (post.resolved_at or 0.0)) < JUST_DECIDED_SECONDS
        if is_just_decided or not member.has_left:
            return True
        if member.record.definition.is_notice and not self._holdings.is_held(post):
            return not self._present.has_outage(member.record.job)  # It would be sent again, and says "now over".
        if isinstance(self._health(post), Good):
            return True
        if post.is_late and self._holdings.is_held(post):
            # Its end can say that the job has failed again, but only if that can be seen.
            return not member.record.job or self._present.is_seen(member.record.job)
        return self._present.is_being_replaced(member.record)

    def _corrected(self, post: Post, sent: Sent) -> Outgoing | None:
        """Repeat an end that waits for its group's turn, because a reload can drop it. If the fault returns, the text says so."""
        intervals = (group.interval_seconds for group in self._holdings.groups_of(post))
        if self._url in post.end_notified_by or any(self._now - sent.at >= seconds for seconds in intervals):
            return None  # After a group's turn, it would be one more update.
        end = self._outgoings.end(post, is_listed=True)
        is_known = bool(end.change) or isinstance(self._health(post), Good)
        is_stale = self._now - max(sent.at, sent.repeated_at) >= RESEND_SECONDS
        return end if is_known and (is_stale or end.content != sent.content) else None

    def _has_successor(self, post: Post) -> bool:
        """Return whether an alert of a later incident has paged for the subject of *post*."""
        later = self._posting.feed.table.incident_of(self._incident.members[post.member].record)
        if later is None or later is self._incident:
            return False
        return any(each.member == post.member and each.is_firing and not each.is_owed for each in later.posts)

    def _is_lost_by_restart(self, post: Post) -> bool:
        is_open = post.is_firing and self._incident.members[post.member].is_open
        return is_open and self._holdings.was_listed(post) and not self._holdings.is_held(post)

    def _is_end_overdue(self, post: Post) -> bool:
        due_at = max(post.resolved_at or 0.0, post.may_end_at.get(self._url, 0.0)) + NOTIFIED_SECONDS
        is_muted = post.fingerprint in self._mutes.listed
        return self._now >= due_at and isinstance(self._health(post), Good) and not is_muted

    def _is_renewal_overdue(self, post: Post) -> bool:
        renewals = self._posting.others.signatures.get(post.fingerprint), self._holdings.sent(post)
        renewed_at = max((each.at for each in renewals if each), default=0.0)
        return bool(renewed_at) and abs(self._now - renewed_at) > 2 * RENEWED_SECONDS

    def _health(self, post: Post) -> Health:
        return self._present.health(self._incident.members[post.member].record)
