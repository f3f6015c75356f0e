"""Which posts one Alertmanager has, and which it lacks. Not thread-safe."""

import math
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from alert_rules.alertmanager.routes import incident_wait_seconds
from compose.alertmanager.api import ListedAlert
from compose.serve.alertmanager.audience import told_of
from compose.serve.alertmanager.others import RENEWED_SECONDS
from compose.serve.alertmanager.posting import Posting
from compose.serve.alertmanager.roles import NOTIFIED_SECONDS, Outgoing, outgoing_of
from compose.serve.incidents.incident import Fingerprint, Incident, Post, fingerprint_of
from telemetry.alerting.health import Good
from telemetry.alerting.records import Ending
from telemetry.watching.present import Present

RESEND_SECONDS = 60.0
"""The Alerts API expects a firing alert again every 30 s to 3 minutes."""
LISTED_SECONDS = 3.0
"""A list may lack an alert that was posted this recently, as when another replica answers."""
INTERVAL_SECONDS = 18.0
"""The longest `group_interval` of a shared incident."""
SENDING_SECONDS = 3.0
"""Alertmanager sends a group that is due within this time, if its receiver works."""
SETTLE_SECONDS = 90.0
"""With `group_interval`, the time within which a running Alertmanager has notified an end. It covers a start delay."""


class _Sent(NamedTuple):
    at: float
    is_firing: bool
    content: tuple[object, ...] = ()


class Holdings:
    """The state of the Alertmanager at *url*.

    An end is repeated only if Alertmanager may have lost it, or to correct its text while it waits there. Any other
    repeat would turn up in the group's next message.
    """

    def __init__(self, url: str, posting: Posting) -> None:
        self.url = url
        self.started_at = ""
        """Tells one process of the Alertmanager from the next."""
        self._posting = posting
        self._listed: set[Fingerprint] = set()
        self._sent: dict[Fingerprint, _Sent] = {}
        self._seen: set[Fingerprint] = set()
        """The alerts that this process has seen there, also before a restart of the Alertmanager."""
        self._held_since: dict[Fingerprint, float] = {}
        """The owed alerts that this process of the Alertmanager has."""

    def compare(self, started_at: str, listed: Sequence[ListedAlert], now: float) -> None:
        """Note what the Alertmanager has now."""
        posts = self._posting.posts
        if started_at != self.started_at:
            self._sent, self._held_since = {}, {}
        self.started_at = started_at
        # Each step looks up every post here. Its own fingerprint is found without a comparison of the labels.
        fingerprints = (fingerprint_of(alert.labels) for alert in listed)
        self._listed = {posts[each][1].fingerprint if each in posts else each for each in fingerprints}
        self._listed |= {each for each, sent in self._sent.items() if sent.is_firing and now - sent.at < LISTED_SECONDS}
        self._seen = (self._seen | self._listed) & posts.keys()
        listed_incidents = {posts[fingerprint][0].key for fingerprint in self._listed & posts.keys()}
        changes = {key: told_of(each).changed_at for key, each in self._posting.feed.table.incidents.items()}
        before, self._sent = self._sent, {}
        for fingerprint, (incident, post) in posts.items():
            sent, changed_at = before.get(fingerprint), changes.get(incident.key, 0.0)
            if fingerprint in self._listed:
                self._note_held(post, now)
                if sent and sent.is_firing:
                    self._sent[fingerprint] = sent
            elif not post.is_firing and self._has_vanished(post):
                self._follow_end(post, sent, changed_at, now)
            elif self.url in post.end_notified_by and changed_at > (post.resolved_at or now):
                post.holders.pop(self.url, None)  # Alertmanager has restarted, and has a later message by now.
            elif self._has_vanished(post) or (
                post.is_firing and incident.key in listed_incidents and self._is_unseen(post)
            ):
                self._note_missing(incident, post, now)

    def lacking(self, present: Present) -> list[Outgoing]:
        """Return copies of the alerts to send, in order."""
        posting = self._posting
        thresholds = posting.feed.region_state.alert_store.thresholds
        lacking: list[Outgoing] = []
        for incident in posting.feed.table.incidents.values():
            if incident.posts and not self._may_have_been_ended(incident, present):
                withheld = {post.member for post in incident.posts if self._is_withheld(incident, post, present)}
                with_roles = outgoing_of(incident, present, thresholds, posting.others.meets_silence)
                outgoing = (each.without(withheld) for each in with_roles)
                lacking += (each for each in outgoing if self._lacks(each, present))
        copies = (each._replace(post=replace(each.post), member=replace(each.member)) for each in lacking)
        return sorted(copies, key=lambda each: each.order)

    def accepted(self, sent: Iterable[Outgoing], now: float) -> None:
        """Note that the Alertmanager has accepted these alerts."""
        for each in sent:
            fingerprint = each.post.fingerprint
            self._sent[fingerprint] = _Sent(now, each.post.is_firing, each.content)
            if each.post.is_firing:
                self._seen.add(fingerprint)
                self._listed.add(fingerprint)
            else:
                self._listed.discard(fingerprint)
            if known := self._posting.posts.get(fingerprint):
                self._note_held(known[1], now)

    def confirm(self, now: float) -> None:
        """Note that the same process of the Alertmanager still answers. It has notified of the alerts that it has held."""
        for fingerprint, since in list(self._held_since.items()):
            if abs(now - since) >= NOTIFIED_SECONDS:
                del self._held_since[fingerprint]
                if known := self._posting.posts.get(fingerprint):
                    known[1].is_owed = False

    def confirm_before_silences(self, listed: Sequence[ListedAlert], silence_starts: Mapping[str, float]) -> None:
        """Note the first messages that were sent before a silence began. They have waited only for `group_wait`."""
        wait = incident_wait_seconds(self._posting.feed.table.messages.settings) + SENDING_SECONDS
        for alert in (each for each in listed if each.status.silenced_by and not each.status.inhibited_by):
            fingerprint = fingerprint_of(alert.labels)
            known = self._posting.posts.get(fingerprint)
            silenced_at = min(silence_starts.get(each, -math.inf) for each in alert.status.silenced_by or ())
            if known and silenced_at >= self._held_since.get(fingerprint, math.inf) + wait:
                incident, post = known
                told = told_of(incident)
                if incident.shared and told.down.get(post.member) == told.first_at == told.changed_at:
                    post.is_owed = False

    def _follow_end(self, post: Post, sent: _Sent | None, changed_at: float, now: float) -> None:
        """Forget an end once Alertmanager has surely notified it. The incident's last message was at *changed_at*."""
        sent = self._sent[post.fingerprint] = sent if sent and not sent.is_firing else _Sent(now, is_firing=False)
        settle_seconds = SETTLE_SECONDS + self._posting.feed.table.messages.settings.times.group_interval_seconds
        # After a later message, a repeat of this end would notify again.
        is_overtaken = changed_at >= sent.at + INTERVAL_SECONDS
        if now - sent.at >= settle_seconds or is_overtaken:
            del post.holders[self.url]
        elif now - sent.at >= NOTIFIED_SECONDS:
            post.end_notified_by |= {self.url}

    def _note_missing(self, incident: Incident, post: Post, now: float) -> None:
        self._note_held(post, now)  # It was notified, or it would not have been ended.
        self._posting.note_missing(incident, post, self.url)
        if not post.is_firing:
            self._sent[post.fingerprint] = _Sent(now, is_firing=False)

    def _has_vanished(self, post: Post) -> bool:
        """Return whether this process of the Alertmanager has had a post that it no longer lists."""
        return post.holders.get(self.url) == self.started_at

    def _is_unseen(self, post: Post) -> bool:
        """Return whether only this process's file tells of *post*. A peer may have ended it before Alertmanager restarted."""
        is_confirmed = post.fingerprint in self._seen or post.fingerprint in (self._posting.agreed or ())
        return bool(self._posting.other_instances) and not post.is_owed and not is_confirmed

    def _note_held(self, post: Post, now: float) -> None:
        post.holders[self.url] = self.started_at
        if post.is_owed and post.is_firing:
            self._held_since.setdefault(post.fingerprint, now)

    def _may_have_been_ended(self, incident: Incident, present: Present) -> bool:
        """Return whether another process may have sent the end of *incident*, so that posting it would page again."""
        firing = [post for post in incident.posts if post.is_firing]
        if not firing or any(post.fingerprint in self._listed for post in firing):
            return False
        if not all(self._has_vanished(post) or self._is_unseen(post) for post in firing):
            return False
        is_bad = any(present.may_page_again(incident.members[post.member].record) for post in firing)
        has_unsent_update = any(post.is_owed and post.holders.get(self.url) == "" for post in incident.posts)
        return not ((is_bad or has_unsent_update) and self._posting.decides(incident))

    def _is_withheld(self, incident: Incident, post: Post, present: Present) -> bool:
        """Return whether another process has ended a firing *post*, and no unreported failure calls for it again."""
        if not post.is_firing or post.fingerprint in self._listed or not self._has_vanished(post):
            return False
        return not present.may_page_again(incident.members[post.member].record) or self._has_successor(incident, post)

    def _has_successor(self, incident: Incident, post: Post) -> bool:
        """Return whether an alert of a later incident fires for the subject of *post*."""
        later = self._posting.feed.table.incident_of(incident.members[post.member].record)
        if later is None or later is incident or incident.is_for_team:
            return False
        alerts = (each for each in later.posts if each.member == post.member and each.is_firing)
        return any(each.fingerprint in self._listed for each in alerts)

    def _lacks(self, outgoing: Outgoing, present: Present) -> bool:
        post, now = outgoing.post, present.now
        sent = self._sent.get(post.fingerprint)
        decides = self._posting.decides(outgoing.incident)
        if not post.is_firing:
            if not decides:
                return post.fingerprint in self._listed and self._is_left_over(outgoing, present)
            if sent is not None and not sent.is_firing:
                return self._needs_correction(outgoing, sent, now)
            return self.url in post.holders and self._is_true(outgoing, present)
        if not decides:
            return self._is_neglected(post, sent, now)
        is_named = post.member in told_of(outgoing.incident).down
        if post.fingerprint not in self._listed and not is_named and not outgoing.member.is_muted:
            return False  # It would notify now, and not when a message names it.
        if post.fingerprint not in self._listed and self._has_vanished(post):
            return not self._is_withheld(outgoing.incident, post, present)
        # All alerts are repeated in the same moment, which takes one request.
        return sent is None or sent.content != outgoing.content or now // RESEND_SECONDS != sent.at // RESEND_SECONDS

    def _needs_correction(self, end: Outgoing, sent: _Sent, now: float) -> bool:
        """The end of a warning waits for `group_interval`. If its fault returns meanwhile, its text must say so.

        The alert is alone in its group, and Alertmanager never notifies of a group that has only an end that it has sent.
        """
        interval = self._posting.feed.table.messages.settings.times.group_interval_seconds
        return end.is_overtaken and sent.content != end.content and abs(now - sent.at) <= interval

    def _is_true(self, end: Outgoing, present: Present) -> bool:
        """An end that this Alertmanager gets late must not arrive during the subject's next outage."""
        is_just_decided = abs(present.now - (end.post.resolved_at or 0.0)) < NOTIFIED_SECONDS
        if is_just_decided or not end.member.has_left:
            return True
        record = end.member.record
        # The end of a stopped job is sure. But alone, it would close the incident for the jobs that cannot be seen.
        waits_to_see = bool(end.incident.shared and record.job) and not present.is_seen(record.job)
        return isinstance(present.health(record), Good) and (not waits_to_see or record.ending is Ending.EXPIRED)

    def _is_left_over(self, end: Outgoing, present: Present) -> bool:
        """Return whether the process that decides has ended an alert, and has not told this Alertmanager."""
        has_waited = present.now - (end.post.resolved_at or 0.0) >= NOTIFIED_SECONDS
        return has_waited and isinstance(present.health(end.member.record), Good)

    def _is_neglected(self, post: Post, sent: _Sent | None, now: float) -> bool:
        """Return whether the process that decides has not renewed *post*, for example because it is cut off from here."""
        if post.fingerprint not in self._listed:
            return post.holders.get(self.url) != self.started_at and post.fingerprint in self._seen
        signature = self._posting.others.signatures.get(post.fingerprint)
        renewed_at = max(signature.at if signature else 0.0, sent.at if sent else 0.0)
        return bool(renewed_at) and abs(now - renewed_at) > 2 * RENEWED_SECONDS
