"""Which alerts one Alertmanager has, and what it has done with them. Not thread-safe."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from compose.alertmanager_api.api import ListedAlert
from compose.alertmanager_api.grouping import AlertGroup, Fingerprint, fingerprint_of
from compose.serve.alertmanager.bodies import Outgoing
from compose.serve.alertmanager.mutes import Mutes
from compose.serve.alertmanager.posting import Posting
from compose.serve.incidents.incident import Post

LISTED_SECONDS = 3.0
"""A list may lack an alert that was posted this recently, as when another replica answers."""
NOTIFIED_SECONDS = 20.0
"""Added to the times of a route. It covers a start delay, or the 15 s that the second Alertmanager of a pair waits."""
REPLICA_SECONDS = 2.0
"""The replica that notifies first gets an end this long after the last one.

Each replica takes its alerts at its turn, and then waits for those before it. If one of them sends the end meanwhile,
the replica pages again, and sends a second end at its next turn. In the opposite order, the end is sent once.
"""
SLOW_SECONDS = 60.0
"""With a longer `group_interval`, an end waits in Alertmanager's memory for so long that it needs a note until its turn."""
KEPT_SECONDS = 900.0
"""A receiver may be failing, so a restarted Alertmanager gets the end of a whole group again for this long."""
_FORGOTTEN = ""
"""In place of a start time among the `holders` of a post: that Alertmanager may no longer know its page."""


@dataclass(slots=True)
class Sent:
    """The last form of an alert that the Alertmanager has accepted."""

    at: float
    is_firing: bool
    content: tuple[object, ...]
    is_swallowed: bool = False
    repeated_at: float = 0.0


class Holdings:
    """The state of the Alertmanager at *url*."""

    def __init__(self, url: str, posting: Posting) -> None:
        self.url = url
        self.started_at = ""
        """Tells one process of the Alertmanager from the next."""
        self.lead = 0.0
        """The share of the other replicas that notify after it."""
        self.mutes = posting.mutes
        self._posting = posting
        self._heard_groups: Collection[AlertGroup] = ()
        """The groups with a firing alert that notifies."""
        self._muted_groups: Collection[AlertGroup] = ()
        self._listed: set[Fingerprint] = set()
        self._sent: dict[Fingerprint, Sent] = {}
        self._seen: set[Fingerprint] = set()

    @property
    def awaits_ends(self) -> bool:
        """Whether a silence could swallow an end."""
        return any(not post.is_firing and self.url not in post.end_notified_by for post in self._posts())

    def is_listed(self, post: Post) -> bool:
        """Return whether *post* fires there."""
        return post.fingerprint in self._listed

    def was_listed(self, post: Post) -> bool:
        """Return whether this `serve` has seen *post* there, also before a restart of the Alertmanager."""
        return post.fingerprint in self._seen

    def is_held(self, post: Post) -> bool:
        """Return whether this process of the Alertmanager has had *post* as firing."""
        return post.holders.get(self.url) == self.started_at

    def sent(self, post: Post) -> Sent | None:
        """Return what this process of the Alertmanager has last accepted of *post*."""
        return self._sent.get(post.fingerprint)

    def sent_end(self, post: Post) -> Sent | None:
        """Return the end of *post* that this process of the Alertmanager has accepted, unless a mute has swallowed it."""
        sent = self.sent(post)
        return sent if sent and not sent.is_firing and not sent.is_swallowed else None

    def groups_of(self, *posts: Post) -> set[AlertGroup]:
        """Return the groups in which *posts* notify somebody."""
        return {group for post in posts for group in self.mutes.grouping.groups_of(post.fingerprint)}

    def awaits_replicas(self, post: Post, now: float) -> bool:
        """Return whether other replicas must get the end of *post* first. One that keeps restarting cannot hold it back."""
        due_at = max(post.resolved_at or 0.0, post.may_end_at.get(self.url, 0.0))
        due_everywhere_at = min(max([due_at, *post.may_end_at.values()]), due_at + NOTIFIED_SECONDS)
        return bool(self.lead) and due_at <= now < due_everywhere_at + self.lead * REPLICA_SECONDS

    def may_have_forgotten(self, post: Post, now: float) -> bool:
        """Alertmanager forgets a page after twice `repeat_interval`, and has repeated it until its mute began."""
        repeats = (group.repeat_seconds for group in self.groups_of(post))
        return any(now >= max(post.posted_at, post.muted_since - seconds) + 2 * seconds for seconds in repeats)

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
        self.mutes = mutes
        firing = [post for post in self._posts() if post.is_firing]
        self._heard_groups = self.groups_of(*(post for post in firing if post.fingerprint not in mutes.listed))
        self._muted_groups = self.groups_of(*(post for post in firing if post.fingerprint in mutes.listed))
        for post in self._posts():
            if self.is_listed(post):
                self._note_held(post, now)
            if self.is_held(post) and now >= post.may_end_at.get(self.url, 0.0):
                post.is_owed = False
            if post.is_firing:
                self._follow_firing(post, now)
            else:
                self._follow_end(post, now)

    def notified_at(self, post: Post) -> float:
        """Return when every group of *post* has had a turn, and this process has had it for long enough to notify."""
        turn = max((group.turn_seconds for group in self.groups_of(post)), default=0.0)
        return max(post.posted_at + turn + NOTIFIED_SECONDS, post.may_end_at.get(self.url, 0.0))

    def pages_without_receipt(self, now: float) -> list[Post]:
        """Return the notified alerts of shared incidents. A late page about one of them would cause a needless update."""
        shared = (post for incident, post in self._posting.posts.values() if incident.shared and post.is_firing)
        heard = (post for post in shared if self.url not in post.receipts and not (post.muted_since or post.is_unheard))
        return [post for post in heard if self.is_held(post) and now >= self.notified_at(post)]

    def owed_ends(self) -> list[Post]:
        """Return the ended alerts that need a note: their end is unsent, was swallowed, or waits for a slow group."""
        decided = (post for incident, post in self._posting.posts.values() if self._posting.decides(incident))
        ended = (post for post in decided if not (post.is_firing or post.is_unheard or self.is_listed(post)))
        needed = (post for post in ended if self.url in post.holders and self.url not in post.end_notified_by)
        return [post for post in needed if not self.sent_end(post) or self._has_slow_group(post)]

    def unchecked_receipts(self) -> set[str]:
        """Return the receipts that an earlier process of the Alertmanager has issued for alerts that have ended."""
        ended = (post for post in self._posts() if not post.is_firing and self.url in post.receipts)
        return {post.receipts[self.url] for post in ended if not self.is_held(post)}

    def note_receipt(self, receipt: str, *, is_kept: bool) -> None:
        """A process that has kept the receipt remembers the page too, or has sent its end."""
        for post in (each for each in self._posts() if each.receipts.get(self.url) == receipt and not each.is_firing):
            if is_kept:
                post.holders[self.url] = self.started_at
                post.end_sent_at.pop(self.url, None)
            else:
                del post.receipts[self.url]

    def accepted(self, sent: Iterable[Outgoing], now: float) -> None:
        """Note that the Alertmanager has accepted these alerts."""
        for each in sent:
            fingerprint = each.post.fingerprint
            _, post = self._posting.posts.get(fingerprint, (None, each.post))
            earlier = self.sent(post)
            if each.is_firing:
                self._sent[fingerprint] = Sent(now, is_firing=True, content=each.content)
                self._seen.add(fingerprint)
                self._listed.add(fingerprint)
                if each.is_late and not self.is_held(post):
                    # A late page is posted only while nothing mutes it, so an earlier mute cannot have swallowed it.
                    post.muted_since = 0.0
                self._note_held(post, now)
                post.is_late |= each.is_late
            elif earlier is None or earlier.is_firing or earlier.is_swallowed:
                is_swallowed = self.mutes.cover(post.labels, now)
                self._sent[fingerprint] = Sent(now, is_firing=False, content=each.content, is_swallowed=is_swallowed)
                self._listed.discard(fingerprint)
                post.end_sent_at[self.url] = now
            else:
                earlier.content, earlier.repeated_at = each.content, now

    def _posts(self) -> Iterable[Post]:
        return (post for _, post in self._posting.posts.values())

    def _has_slow_group(self, post: Post) -> bool:
        return any(group.interval_seconds > SLOW_SECONDS for group in self.groups_of(post))

    def _note_held(self, post: Post, now: float) -> None:
        """A new group notifies after its wait. A muted one that Alertmanager has already does so at its next turn."""
        was_muted = post.holders.get(self.url) == _FORGOTTEN
        if self.is_held(post) or (was_muted and self.sent(post) is None):
            return
        waits = [0.0]
        for group in self.groups_of(post):
            is_idle = group in self._muted_groups and group not in self._heard_groups
            waits.append(group.interval_seconds if was_muted or (is_idle and post.is_owed) else group.wait_seconds)
        post.holders[self.url] = self.started_at
        post.end_sent_at.pop(self.url, None)
        post.receipts.pop(self.url, None)
        post.may_end_at[self.url] = now + max(waits) + NOTIFIED_SECONDS

    def _follow_firing(self, post: Post, now: float) -> None:
        if self.is_listed(post) and post.fingerprint in self.mutes.listed:
            post.muted_since = post.muted_since or now
        elif self.is_listed(post):
            post.muted_since = 0.0
            if post.is_unheard:
                post.is_unheard, post.posted_at = False, now
        elif post.is_unheard and not self.is_held(post) and not self.mutes.cover(post.labels, now):
            # Its mute has ended while the Alertmanager was away, and the outage may have lasted longer.
            post.is_unheard, post.is_owed, post.muted_since = False, True, 0.0

    def _follow_end(self, post: Post, now: float) -> None:
        """An end is swallowed, or on its way, or notified. It is released once no restart would need it."""
        goes_on = any(group in self._heard_groups for group in self.groups_of(post))
        is_notified = self.url in post.end_notified_by
        if goes_on or is_notified:  # A fall-back may fire in the group of an old end.
            self._take_over_end(post)
        sent = self.sent(post)
        end = sent if sent and not sent.is_firing else None
        if not is_notified and self._is_muted(post, now):
            self._note_swallowed(post, end, now)
        elif post.muted_since:
            self._note_unmuted(post, now)
        elif end and self._has_had_its_turn(post, end, now):
            post.end_notified_by |= {self.url}
        is_settled = is_notified or (post.is_unheard and not self.is_listed(post))
        ended_at = end.at if end else post.resolved_at or now
        if is_settled and (goes_on or now - ended_at >= KEPT_SECONDS):
            post.holders.pop(self.url, None)
            post.receipts.pop(self.url, None)

    def _take_over_end(self, post: Post) -> None:
        """Note an end that a peer or an earlier process has posted. Posted again, it would be one more update."""
        is_sent = self.is_held(post) and self.url in post.end_sent_at and not self.is_listed(post)
        if is_sent and not post.muted_since:
            self._sent.setdefault(post.fingerprint, Sent(post.end_sent_at[self.url], is_firing=False, content=("",)))

    def _is_muted(self, post: Post, now: float) -> bool:
        return post.fingerprint in self.mutes.listed or self.mutes.cover(post.labels, now)

    def _has_had_its_turn(self, post: Post, end: Sent, now: float) -> bool:
        turn = max((group.turn_seconds for group in self.groups_of(post)), default=0.0)
        return not end.is_swallowed and now - end.at >= turn + NOTIFIED_SECONDS

    def _note_swallowed(self, post: Post, end: Sent | None, now: float) -> None:
        post.muted_since = post.muted_since or now
        post.end_sent_at.pop(self.url, None)
        if end:
            end.is_swallowed = True

    def _note_unmuted(self, post: Post, now: float) -> None:
        """Let an end follow a new page, if Alertmanager may not know the old one."""
        may_be_unsent = post.is_late and post.muted_since < post.may_end_at.get(self.url, 0.0)
        if may_be_unsent or self.may_have_forgotten(post, now):
            post.holders, post.receipts = dict.fromkeys(post.holders, _FORGOTTEN), {}
            self._sent.pop(post.fingerprint, None)
        post.muted_since = 0.0
