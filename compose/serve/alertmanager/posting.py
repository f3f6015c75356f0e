"""Stores the alerts that every Alertmanager should have for a region, and shares them with a peer. Not thread-safe."""

import logging
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from alert_rules.notifications.routes import INCIDENT_INTERVAL_SECONDS
from alert_rules.queries.dialect import INSTANCE
from compose.alertmanager_api.api import ListedAlert
from compose.alertmanager_api.grouping import Fingerprint, fingerprint_of, grouping_in
from compose.serve.alertmanager import stored
from compose.serve.alertmanager.adoption import adopt, adopt_end
from compose.serve.alertmanager.links import IncidentLinks, PostedLinks
from compose.serve.alertmanager.mutes import Mutes
from compose.serve.alertmanager.others import RENEWED_SECONDS, OtherAlerts, is_of_process
from compose.serve.alertmanager.owed_ends import OwedEnd
from compose.serve.alertmanager.stamps import Stamped
from compose.serve.alertmanager.wanted import AlertChanges, Wanted
from compose.serve.incidents.describing import Describer
from compose.serve.incidents.feed import IncidentFeed
from compose.serve.incidents.incident import Incident, Post
from compose.serve.incidents.news import News, members_of
from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.alerting.records import Ending
from telemetry.watching.present import Present, abilities_of, coverage_of

log = logging.getLogger("outrider.serve")

HANDOVER_SECONDS = 30.0
"""A process that has started, or has stopped deciding, offers its incidents for this long."""


class Posting:
    """Call `learn` with an Alertmanager's alerts, `follow` to update the members, and then `decide`."""

    def __init__(
        self,
        feed: IncidentFeed,
        *,
        reaches_alertmanager: Callable[[], bool],
        links: dict[str, IncidentLinks] | None = None,
    ) -> None:
        self.feed = feed
        self.links = PostedLinks(feed, {} if links is None else links)
        self.copied_changes = 0
        """How often the peer has begun or ended alerts."""
        self.others = OtherAlerts(feed.table)
        self.mutes = Mutes(grouping_in(""))
        """Those of the Alertmanager that has answered last."""
        self.instance = ""
        """The label `instance` of this process."""
        self.other_instances: Collection[str] = ()
        self.alertmanagers: Sequence[str] = ()
        self.posts: dict[Fingerprint, tuple[Incident, Post]] = {}
        self._table = feed.table
        self._peers = feed.region_state.peers
        self._decided_at = feed.clock.monotonic()
        self._copied = b""
        self._offer_read_at = 0.0
        """When this process last had all that a deciding peer had sent."""
        self._updated_at: dict[str, float] = {}
        """When the timeline of each incident got its last update."""
        self._index()
        self._peers.own_abilities = lambda: abilities_of(feed.region_state, feed.clock, can_send=reaches_alertmanager())
        self._peers.own_coverage = lambda: coverage_of(feed.region_state)
        self._peers.own_incidents = self._offer
        self._peers.copy = self._copy

    def present(self) -> Present:
        """Return what is known now. A peer that does not answer may still reach Alertmanager, so its posts count."""
        now = self.feed.clock.wall()
        with self.feed.lock:
            doubted = () if self._peers.answering(now) else self.others.confirmed(now, self._offer_read_at)
            return self.feed.present(doubted)

    def describer(self) -> Describer:
        """Return the writer of the present texts."""
        return Describer(self._table.messages, self.present(), self.feed.region_state.place(), self.instance)

    def wanted(self, present: Present) -> Wanted:
        """Return what gives the alerts of this moment."""
        return Wanted(
            messages=self._table.messages,
            instance=self.instance,
            present=present,
            others=self.others,
            mutes=self.mutes,
            posts=self.posts,
        )

    def decides(self, incident: Incident) -> bool:
        """Return whether this process decides the alerts of *incident*."""
        return self._peers.decides or _is_of_process(incident)

    def follow(self) -> Present:
        """Bring the members up to date."""
        present = self.present()
        decides = self._peers.is_deciding(present.now)
        if decides:
            self._decided_at, self._copied = self.feed.clock.monotonic(), b""
        self._table.follow(
            present,
            lambda record: decides or is_of_process(record.key),
            by_team=not self._table.messages.settings.receivers,  # The operator's routes may send any alert to a team.
        )
        return present

    def note_news(self, present: Present) -> bool:
        """Return whether `decide` would change anything. A member that is no longer held back is owed a page from now on."""
        wanted, has_news = self.wanted(present), False
        for incident in self._decided():
            changes = wanted.changes_of(incident)
            has_news |= bool(changes)
            for post in changes.new:
                incident.members[post.member].is_muted = False
        return has_news

    @property
    def holds_back(self) -> bool:
        """Whether a member waits for the end of a silence, which a person can expire at any time."""
        members = (member for incident in self._decided() for member in incident.members.values())
        return any(member.is_muted and not member.has_left for member in members)

    def decide(self, present: Present) -> None:
        """Store the wanted alerts. Call it only while an Alertmanager answers, so that a late alert is known as such."""
        wanted = self.wanted(present)
        for incident in self._decided():
            if changes := wanted.changes_of(incident):
                self._apply(incident, changes, present.now)
                if incident.shared and incident.is_over:
                    self.links.note_ends(self.describer())  # `_forget` drops the jobs that recovered earlier.
            self._forget(incident, present.now)
        self._index()
        for post in self.wanted(present).superseded():
            post.is_unheard = True

    def learn(self, listed: Sequence[ListedAlert]) -> None:
        """Take over the alerts that no incident has."""
        now = self.feed.clock.wall()
        stamped = self.others.read(listed, self.instance)
        may_adopt = self._peers.is_deciding(now)
        self._table.index()
        for alert, each in stamped:
            if (may_adopt or is_of_process(each.record.key)) and (theirs := self._unknown(alert, each, now)):
                self._keep(*adopt(self._table, alert, theirs, now))
                self.feed.region_state.alert_store.restore([theirs.record], now)
        self.links.learn(listed, self.posts)

    def learn_ends(self, listed: Sequence[ListedAlert]) -> list[OwedEnd]:
        """Return the notes that this process maintains, and take over their ends if no incident has them."""
        now = self.feed.clock.wall()
        maintained = [owed for owed in self.others.owed_ends(listed) if self._maintains(owed.stamped, now)]
        for owed in maintained:
            if owed.post.fingerprint not in self.posts:
                self._keep(*adopt_end(self._table, owed, now))
                if owed.stamped.record.ended_at:
                    self.feed.region_state.alert_store.restore([owed.stamped.record], now)
        return maintained

    def note_refusal(self, fingerprint: Fingerprint) -> None:
        """Give up on an alert that is refused in every form, a day after its end."""
        _, post = self.posts.get(fingerprint, (None, None))
        if post and post.resolved_at and post.resolved_at < self.feed.clock.wall() - RETENTION_SECONDS:
            log.error("dropping an alert that Alertmanager keeps refusing labels=%r", post.labels)
            post.is_owed, post.holders = False, {}

    def end_all(self) -> None:
        """Let every alert expire, because the region has been removed from the settings."""
        self._peers.decides = True
        self.feed.end_all()
        for _, post in self.posts.values():
            post.resolved_at = post.resolved_at or self.feed.clock.wall()
            post.may_end_at, post.is_unheard = {}, True  # No later step could end it.

    def firing_labels(self, alerts: Collection[str]) -> Iterator[Mapping[str, str]]:
        """Yield the labels of the firing alerts that have one of these names."""
        posts = (post for _, post in self.posts.values() if post.is_firing)
        return (post.labels for post in posts if post.labels["alertname"] in alerts)

    def is_holder(self, url: str) -> bool:
        """Return whether the Alertmanager at *url* has an alert whose end it has not notified."""
        return any(url in post.holders and url not in post.end_notified_by for _, post in self.posts.values())

    def has_member_like(self, labels: Mapping[str, str]) -> bool:
        """Return whether any alert about the same subject fires."""
        subject = self.others.subject_of(labels)
        return any(post.is_firing and self.others.subject_of(post.labels) == subject for _, post in self.posts.values())

    def _maintains(self, stamped: Stamped, now: float) -> bool:
        if is_of_process(stamped.record.key):
            return stamped.signature.instance == self.instance
        return self._peers.is_deciding(now)

    def _decided(self) -> list[Incident]:
        return [incident for incident in self._table.incidents.values() if self.decides(incident)]

    def _index(self) -> None:
        self.posts = {post.fingerprint: (each, post) for each in self._table.incidents.values() for post in each.posts}
        self._updated_at = {key: at for key, at in self._updated_at.items() if key in self._table.incidents}

    def _apply(self, incident: Incident, changes: AlertChanges, now: float) -> None:
        for post in changes.ended:
            post.resolved_at = now
        for member in changes.left:
            member.has_left = True
        for member in changes.held_back:
            member.is_muted = True
        for post in changes.new:
            incident.members[post.member].is_muted = False
            self._keep(incident, post)
        for post, successor in changes.replaced:
            successor.is_owed = post.is_owed or post.is_unheard
            post.is_unheard = True
        self._note_message(incident, changes.new, changes.ended, is_of_peer=False)
        incident.was_attempted |= bool(changes.new)

    def _note_message(
        self, incident: Incident, new: Sequence[Post], ended: Sequence[Post], *, is_of_peer: bool
    ) -> None:
        """Put the message that follows from these changes on the timeline. The route joins those of one interval."""
        new, ended = ([post for post in posts if not post.is_unheard] for posts in (new, ended))
        at = max((post.resolved_at or post.posted_at for post in (*new, *ended)), default=0.0)
        down = members_of(incident, [post.member for post in incident.posts if post.is_firing or post in new[:1]])
        is_first = bool(new) and new[0].posted_at == min(post.posted_at for post in incident.posts)
        is_update = bool(down) and not is_first
        if not at or (is_update and abs(at - self._updated_at.get(incident.key, 0.0)) < INCIDENT_INTERVAL_SECONDS):
            return
        if is_update:
            self._updated_at[incident.key] = at
        joined, over = (members_of(incident, [post.member for post in posts]) for posts in (new, ended))
        self.feed.sent.add(News(down=down, new=joined, over=over, is_first=is_first), at, is_of_peer=is_of_peer)

    def _keep(self, incident: Incident, post: Post) -> None:
        """Alertmanager has one alert for each set of labels, so *post* replaces an earlier one."""
        if (earlier := self.posts.get(post.fingerprint)) is not None:
            earlier[0].posts = [each for each in earlier[0].posts if each is not earlier[1]]
            # A pager may still have the earlier outage, because its end was swallowed.
            post.is_unheard &= earlier[1].is_unheard or bool(earlier[1].end_notified_by)
        incident.posts.append(post)
        self.posts[post.fingerprint] = incident, post

    def _forget(self, incident: Incident, now: float) -> None:
        """Drop the ends that no Alertmanager needs any more, and then the incident. The updates of a shared one repeat them."""
        has_updates = incident.shared is not None and not incident.is_over

        def is_needed(post: Post) -> bool:
            if post.resolved_at is None or ((post.is_owed or has_updates) and not post.is_unheard):
                return True
            is_recent = bool(post.muted_since) or now - post.resolved_at <= RETENTION_SECONDS
            return is_recent and not post.holders.keys().isdisjoint(self.alertmanagers)

        incident.posts = list(filter(is_needed, incident.posts))
        if not incident.posts and incident.is_over:
            del self._table.incidents[incident.key]

    def _unknown(self, alert: ListedAlert, stamped: Stamped, now: float) -> Stamped | None:
        """Return the stamp of *alert* if no incident has its outage, and it is no running peer's own alert."""
        record = stamped.record
        if known := self.posts.get(fingerprint_of(alert.labels)):
            incident, post = known
            if post.is_firing or record.opened_at <= incident.members[post.member].record.ended_at:
                return None
            if not incident.members[post.member].record.ended_at:
                return None  # Another alert has taken its place.
        instance = alert.labels.get(self._table.messages.settings.dialect.label(INSTANCE))
        if not is_of_process(record.key) or instance == self.instance:
            return stamped
        if instance in self.other_instances or abs(now - stamped.signature.at) <= RENEWED_SECONDS:
            return None
        return stamped._replace(record=replace(record, ended_at=now, ending=Ending.REMOVED))

    def _offer(self) -> bytes:
        with self.feed.lock:
            if not self._peers.decides and self.feed.clock.monotonic() - self._decided_at >= HANDOVER_SECONDS:
                return b"null"
            return stored.encoded_for_peer(each for each in self._table.incidents.values() if not _is_of_process(each))

    def _copy(self, content: bytes, are_decided: bool) -> None:
        """If two processes start together, the one whose file is older takes the incidents of the other."""
        if are_decided and content != b"null":
            self._offer_read_at = self.feed.clock.wall()
        if content in {self._copied, b"null"}:
            return
        try:
            theirs = stored.decoded(content)
        except msgspec.MsgspecError as error:
            log.warning("cannot copy the incidents of the other `serve` error=%r", str(error))
            theirs = []  # The stamps in Alertmanager are left.
        with self.feed.lock:
            if not are_decided and _last_change(theirs) <= _last_change(self._table.incidents.values()):
                return
            self._copied = content
            for incident in theirs:
                self._note_copied(incident)
            own = [incident for incident in self._table.incidents.values() if _is_of_process(incident)]
            self._table.incidents = {incident.key: incident for incident in (*own, *theirs)}
            self._index()
            self.feed.restore_records()

    def _note_copied(self, incident: Incident) -> None:
        known = self._table.incidents.get(incident.key)
        changed_at = _changed_at(known) if known else 0.0
        if _changed_at(incident) > changed_at:
            self.copied_changes += 1
            new = [post for post in incident.posts if post.posted_at > changed_at]
            ended = [post for post in incident.posts if post.posted_at <= changed_at < (post.resolved_at or 0.0)]
            self._note_message(incident, new, ended, is_of_peer=True)


def _is_of_process(incident: Incident) -> bool:
    return incident.shared is None and any(is_of_process(member.record.key) for member in incident.members.values())


def _changed_at(incident: Incident) -> float:
    return max((post.resolved_at or post.posted_at for post in incident.posts), default=0.0)


def _last_change(incidents: Iterable[Incident]) -> float:
    shared = [incident for incident in incidents if not _is_of_process(incident)]
    records = (member.record for incident in shared for member in incident.members.values())
    return max((*(record.ended_at or record.opened_at for record in records), *map(_changed_at, shared)), default=0.0)
