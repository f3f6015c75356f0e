"""Which alerts one Alertmanager has, and which it lacks. Not thread-safe.

Alertmanager sends an end only if it remembers the page, and if nothing mutes the alert at that moment. So each of its
processes has an alert as firing before it gets the end, and an end that was muted is posted again.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec.structs import replace

from compose.alertmanager_api.api import ListedAlert
from compose.alertmanager_api.grouping import AlertGroup, Fingerprint, fingerprint_of
from compose.serve.alertmanager.bodies import Outgoing, Outgoings
from compose.serve.alertmanager.mutes import Mutes
from compose.serve.alertmanager.others import RENEWED_SECONDS
from compose.serve.alertmanager.posting import Posting
from compose.serve.incidents.incident import Incident, Post
from telemetry.alerting.health import BAD, Good
from telemetry.watching.present import Present

RESEND_SECONDS = 60.0
"""The Alerts API expects a firing alert again every 30 s to 3 minutes."""
LISTED_SECONDS = 3.0
"""A list may lack an alert that was posted this recently, as when another replica answers."""
NOTIFIED_SECONDS = 20.0
"""Added to the times of a route. It covers a start delay, or the 15 s that the second Alertmanager of a pair waits."""
KEPT_SECONDS = 900.0
"""A receiver may be failing, so a restarted Alertmanager gets the end of a whole group again for this long."""


@dataclass(slots=True)
class _Sent:
    at: float
    is_firing: bool
    content: tuple[object, ...]
    is_swallowed: bool = False


class _Groups(NamedTuple):
    """The groups with a firing alert that notifies, and those with one that is muted."""

    heard: Collection[AlertGroup] = ()
    muted: Collection[AlertGroup] = ()


class Holdings:
    """The state of the Alertmanager at *url*."""

    def __init__(self, url: str, posting: Posting) -> None:
        self.url = url
        self.started_at = ""
        """Tells one process of the Alertmanager from the next."""
        self._posting = posting
        self._mutes = posting.mutes
        self._groups = _Groups()
        self._listed: set[Fingerprint] = set()
        self._sent: dict[Fingerprint, _Sent] = {}
        self._seen: set[Fingerprint] = set()
        """The alerts that this process has seen there, also before a restart of the Alertmanager."""

    @property
    def awaits_ends(self) -> bool:
        """Whether a silence could swallow an end."""
        posts = (post for _, post in self._posting.posts.values())
        return any(not post.is_firing and self.url not in post.end_notified_by for post in posts)

    def compare(self, started_at: str, listed: Sequence[ListedAlert], now: float) -> None:
        """Note which alerts the Alertmanager has now."""
        posts = self._posting.posts
        self._sent = {
            each: sent for each, sent in self._sent.items() if each in posts and started_at == self.started_at
        }
        self.started_at = started_at
        # Each step looks up every post here. Its own fingerprint is found without a comparison of the labels.
        fingerprints = (fingerprint_of(alert.labels) for alert in listed)
        self._listed = {posts[each][1].fingerprint if each in posts else each for each in fingerprints}
        self._listed |= {each for each, sent in self._sent.items() if sent.is_firing and now - sent.at < LISTED_SECONDS}
        self._seen = (self._seen | self._listed) & posts.keys()

    def note_mutes(self, mutes: Mutes, now: float) -> None:
        """Note what the Alertmanager mutes now, and what it has had for long enough to notify."""
        self._mutes = mutes
        posts = [post for _, post in self._posting.posts.values()]
        firing = [post for post in posts if post.is_firing]
        self._groups = _Groups(
            heard=self._groups_of(post for post in firing if post.fingerprint not in mutes.listed),
            muted=self._groups_of(post for post in firing if post.fingerprint in mutes.listed),
        )
        for post in posts:
            if post.fingerprint in self._listed:
                self._note_held(post, now)
            if self._is_held(post) and now >= post.may_end_at.get(self.url, 0.0):
                post.is_owed = False
            if post.is_firing and post.fingerprint in self._listed:
                is_muted = post.fingerprint in mutes.listed
                if post.is_unheard and not is_muted:
                    post.is_unheard, post.posted_at = False, now
                post.muted_since = (post.muted_since or now) if is_muted else 0.0
            elif not post.is_firing:
                self._follow_end(post, now)
            elif post.is_unheard and not self._is_held(post) and not mutes.cover(post.labels, now):
                # Its mute has ended while the Alertmanager was away, and the outage may have lasted longer.
                post.is_unheard, post.is_owed, post.muted_since = False, True, 0.0

    def unchecked_receipts(self) -> set[str]:
        """Return the receipts that an earlier process of the Alertmanager has issued for ends which it may not have sent."""
        posts = (post for _, post in self._posting.posts.values())
        return {post.receipts[self.url] for post in posts if self.url in post.receipts and not self._is_held(post)}

    def note_receipt(self, receipt: str, *, is_kept: bool) -> None:
        """A process that has kept the receipt remembers the page too, or has sent its end."""
        for _, post in self._posting.posts.values():
            if post.receipts.get(self.url) == receipt and is_kept:
                post.holders[self.url] = self.started_at
                post.end_sent_at.pop(self.url, None)
            elif post.receipts.get(self.url) == receipt:
                del post.receipts[self.url]

    def lacking(self, present: Present) -> list[Outgoing]:
        """Return copies of the alerts to send, in order."""
        lacking: list[Outgoing] = []
        for incident in self._posting.feed.table.incidents.values():
            if incident.posts:
                find = self._for_decider if self._posting.decides(incident) else self._for_standby
                lacking += find(incident, Outgoings(incident, present), present)
        copies = (each._replace(post=replace(each.post), member=replace(each.member)) for each in lacking)
        return sorted(copies, key=lambda each: each.order)

    def accepted(self, sent: Iterable[Outgoing], now: float) -> None:
        """Note that the Alertmanager has accepted these alerts."""
        for each in sent:
            fingerprint = each.post.fingerprint
            _, post = self._posting.posts.get(fingerprint, (None, each.post))
            earlier = self._sent.get(fingerprint)
            if each.is_firing:
                self._sent[fingerprint] = _Sent(now, True, each.content)
                self._seen.add(fingerprint)
                self._listed.add(fingerprint)
                self._note_held(post, now)
                post.is_late |= each.is_late
            elif earlier is None or earlier.is_firing or earlier.is_swallowed:
                self._sent[fingerprint] = _Sent(now, False, each.content, self._mutes.cover(post.labels, now))
                self._listed.discard(fingerprint)
                post.end_sent_at[self.url] = now
            else:
                earlier.content = each.content

    def _for_decider(self, incident: Incident, outgoings: Outgoings, present: Present) -> Iterator[Outgoing]:
        """An end must not reach a group that lacks an alert which is not over, because it would close that group."""
        ends, is_whole = [], True
        firing = [post for post in incident.posts if post.is_firing]
        has_ends = len(firing) < len(incident.posts)
        staying = (
            post
            for post in firing
            if not post.muted_since and present.health(incident.members[post.member].record) is BAD
        )
        going_on = self._groups_of(staying) if has_ends else ()
        for post in incident.posts:
            sent = self._sent.get(post.fingerprint)
            if post.is_firing and (post.fingerprint in self._listed or self._may_post_again(incident, post, present)):
                outgoing = outgoings.firing(post, is_listed=post.fingerprint in self._listed)
                # All alerts are repeated in the same moment, which takes one request.
                is_fresh = sent and present.now // RESEND_SECONDS == sent.at // RESEND_SECONDS
                if not (sent and is_fresh and outgoing.is_listed and sent.content == outgoing.content):
                    yield outgoing
            elif post.is_firing:
                is_whole &= self._is_held(post)
            elif sent and not sent.is_firing and not sent.is_swallowed:
                ends += self._corrected(outgoings, post, sent, present)
            elif self._is_end_due(post, present.now):
                if not self._is_true(incident, post, present):
                    is_whole &= post.fingerprint in self._listed or self._has_successor(incident, post)
                elif self._needs_page(post, going_on):
                    yield outgoings.late(post)
                else:
                    ends.append(outgoings.end(post, is_listed=post.fingerprint in self._listed))
        yield from ends if is_whole else ()

    def _for_standby(self, incident: Incident, outgoings: Outgoings, present: Present) -> Iterator[Outgoing]:
        """Do only what the process that decides has left undone, for example because it is cut off from here."""
        for post in incident.posts:
            if post.fingerprint not in self._listed:
                is_open = post.is_firing and incident.members[post.member].is_open
                if is_open and not self._is_held(post) and post.fingerprint in self._seen:
                    yield outgoings.firing(post, is_listed=False)
            elif post.resolved_at is not None:
                due_at = max(post.resolved_at, post.may_end_at.get(self.url, 0.0)) + NOTIFIED_SECONDS
                is_good = isinstance(present.health(incident.members[post.member].record), Good)
                if present.now >= due_at and is_good and post.fingerprint not in self._mutes.listed:
                    yield outgoings.end(post, is_listed=True)
            else:
                signature, sent = (
                    self._posting.others.signatures.get(post.fingerprint),
                    self._sent.get(post.fingerprint),
                )
                renewed_at = max(signature.at if signature else 0.0, sent.at if sent else 0.0)
                if renewed_at and abs(present.now - renewed_at) > 2 * RENEWED_SECONDS:
                    yield outgoings.firing(post, is_listed=True)

    def _may_post_again(self, incident: Incident, post: Post, present: Present) -> bool:
        """Return whether to post a firing alert that is not listed. Another process may have ended it, or a file be old."""
        record = incident.members[post.member].record
        if self._is_held(post):
            return present.may_page_again(record) and not self._has_successor(incident, post)
        return post.is_owed or post.fingerprint in self._seen or present.health(record) is BAD

    def _is_end_due(self, post: Post, now: float) -> bool:
        if self.url not in post.holders and not (post.is_owed and not post.is_unheard):
            return False
        if post.fingerprint not in self._listed:
            return not self._mutes.cover(post.labels, now)
        if post.fingerprint in self._mutes.listed:
            # If the reason is unknown, only the list of firing alerts can show when it is over.
            return post.is_unheard or self._mutes.cover(post.labels, now)
        return not self._is_held(post) or now >= post.may_end_at.get(self.url, 0.0)

    def _needs_page(self, post: Post, going_on: Collection[AlertGroup]) -> bool:
        """The groups that are *going_on* need no page about an alert that they have reported. They notify anyway."""
        if self._is_held(post) or post.is_unheard or post.end_notified_by or post.fingerprint in self._mutes.listed:
            return False
        groups = self._mutes.grouping.groups_of(post.fingerprint)
        return post.is_owed or not groups or not all(group in going_on for group in groups)

    def _is_true(self, incident: Incident, post: Post, present: Present) -> bool:
        """An end that comes late must not arrive during the subject's next outage."""
        member = incident.members[post.member]
        is_just_decided = abs(present.now - (post.resolved_at or 0.0)) < LISTED_SECONDS
        if is_just_decided or not member.has_left:
            return True
        if post.is_late and self._is_held(post):
            # Its end can say that the job has failed again, but only if that can be seen.
            return (
                not member.record.job
                or present.is_seen(member.record.job)
                or isinstance(present.health(member.record), Good)
            )
        return isinstance(present.health(member.record), Good) or present.is_being_replaced(member.record)

    def _corrected(self, outgoings: Outgoings, post: Post, sent: _Sent, present: Present) -> list[Outgoing]:
        """If the fault returns while its end waits for the group's turn, the text says so until it is good again."""
        groups = self._mutes.grouping.groups_of(post.fingerprint)
        if self.url in post.end_notified_by or any(outgoings.now - sent.at >= each.interval_seconds for each in groups):
            return []  # After a group's turn, it would be one more update.
        end = outgoings.end(post, is_listed=True)
        is_known = bool(end.change) or isinstance(present.health(end.member.record), Good)
        return [end] if is_known and end.content != sent.content else []

    def _has_successor(self, incident: Incident, post: Post) -> bool:
        """Return whether an alert of a later incident has paged for the subject of *post*."""
        later = self._posting.feed.table.incident_of(incident.members[post.member].record)
        if later is None or later is incident:
            return False
        return any(each.member == post.member and each.is_firing and not each.is_owed for each in later.posts)

    def _is_held(self, post: Post) -> bool:
        """Return whether this process of the Alertmanager has had *post* as firing."""
        return post.holders.get(self.url) == self.started_at

    def _note_held(self, post: Post, now: float) -> None:
        """A new group notifies after its wait. A muted one that Alertmanager has already does so at its next turn."""
        if self._is_held(post) or (post.holders.get(self.url) == "" and post.fingerprint not in self._sent):
            return
        was_muted = post.holders.get(self.url) == ""
        waits = [0.0]
        for group in self._mutes.grouping.groups_of(post.fingerprint):
            is_idle = was_muted or (group in self._groups.muted and group not in self._groups.heard)
            waits.append(group.interval_seconds if is_idle else group.wait_seconds)
        post.holders[self.url] = self.started_at
        post.end_sent_at.pop(self.url, None)
        post.may_end_at[self.url] = now + max(waits) + NOTIFIED_SECONDS

    def _follow_end(self, post: Post, now: float) -> None:
        """Note whether an end is swallowed, and forget it once it is of no more use."""
        # In a group that goes on, a needless end would be one more update.
        goes_on = any(group in self._groups.heard for group in self._mutes.grouping.groups_of(post.fingerprint))
        is_sent = self._is_held(post) and self.url in post.end_sent_at and post.fingerprint not in self._listed
        if goes_on and is_sent and not post.muted_since:  # By a peer, or before a restart of this process.
            self._sent.setdefault(post.fingerprint, _Sent(post.end_sent_at[self.url], False, ("",)))
        sent = self._sent.get(post.fingerprint)
        end = sent if sent and not sent.is_firing else None
        is_notified = self.url in post.end_notified_by
        if not is_notified and (self._mutes.cover(post.labels, now) or post.fingerprint in self._mutes.listed):
            post.muted_since = post.muted_since or now
            post.end_sent_at.pop(self.url, None)
            if end:
                end.is_swallowed = True
        elif post.muted_since:
            self._note_unmuted(post, now)
        elif end and not end.is_swallowed and now - end.at >= self._interval_seconds(post) + NOTIFIED_SECONDS:
            post.end_notified_by |= {self.url}
        is_unsent = post.is_unheard and post.fingerprint not in self._listed
        is_old = now - (end.at if end else post.resolved_at or now) >= KEPT_SECONDS
        if (is_notified or is_unsent) and (goes_on or is_old):
            post.holders.pop(self.url, None)

    def _note_unmuted(self, post: Post, now: float) -> None:
        """Let an end follow a new page, if Alertmanager may not know the old one.

        It forgets a page after twice `repeat_interval`, and has repeated it until the mute began.
        """
        repeats = [group.repeat_seconds for group in self._mutes.grouping.groups_of(post.fingerprint)]
        is_forgotten = any(now >= max(post.posted_at, post.muted_since - seconds) + 2 * seconds for seconds in repeats)
        may_be_unsent = post.is_late and post.muted_since < post.may_end_at.get(self.url, 0.0)
        if is_forgotten or may_be_unsent:
            post.holders, post.receipts = dict.fromkeys(post.holders, ""), {}
            self._sent.pop(post.fingerprint, None)
        post.muted_since = 0.0

    def _interval_seconds(self, post: Post) -> float:
        groups = self._mutes.grouping.groups_of(post.fingerprint)
        return max((max(group.wait_seconds, group.interval_seconds) for group in groups), default=0.0)

    def _groups_of(self, posts: Iterable[Post]) -> set[AlertGroup]:
        return {group for post in posts for group in self._mutes.grouping.groups_of(post.fingerprint)}
