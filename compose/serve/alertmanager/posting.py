"""Turns the news of a region's incidents into posts, which every Alertmanager should have. Not thread-safe.

Alertmanager notifies whenever a group changes. So a member is posted, or ended, only together with a message.
"""

import logging
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from alert_rules.alertmanager.routes import TEAM
from alert_rules.queries.dialect import ABOUT, AFTER_LATE, AUDIENCE, DECIDED_BY, FOR_OPERATORS, FOR_TEAM, INSTANCE
from compose.alertmanager.api import ListedAlert
from compose.serve.alertmanager import stored
from compose.serve.alertmanager.adoption import adopt
from compose.serve.alertmanager.audience import (
    LONG_OVER_SECONDS,
    AlertmanagerAudience,
    has_team_copy,
    told_of,
    unposted_of,
)
from compose.serve.alertmanager.lateness import after_late, note_lateness
from compose.serve.alertmanager.links import IncidentLinks, PostedLinks
from compose.serve.alertmanager.muting import drop_inhibited_causes, has_outdated_cause, note_muted, withdraw_unheard
from compose.serve.alertmanager.others import RENEWED_SECONDS, OtherAlerts, is_of_process
from compose.serve.alertmanager.stamps import Stamped
from compose.serve.incidents import news
from compose.serve.incidents.describing import Describer
from compose.serve.incidents.feed import IncidentFeed
from compose.serve.incidents.incident import Fingerprint, Incident, Member, MemberId, Post, fingerprint_of, member_id
from compose.serve.incidents.news import News
from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.alerting.records import Ending
from telemetry.watching.present import Present, abilities_of

log = logging.getLogger("outrider.serve")

_OWNER = ("severity", TEAM)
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
        self.agreed: set[Fingerprint] | None = None
        """The alerts that fired both in the file of this process and in the first offer of its peer."""
        self._missing_at = defaultdict[Fingerprint, set[str]](set)
        self._late: list[Incident] = []
        """The incidents with a late alert. There are few."""
        self._index()
        self._peers.own_abilities = lambda: abilities_of(feed.region_state, feed.clock, can_send=reaches_alertmanager())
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

    def decides(self, incident: Incident) -> bool:
        """Return whether this process decides the messages of *incident*."""
        return self._peers.decides or _is_of_process(incident)

    def follow(self) -> Present:
        """Bring the members up to date."""
        present = self.present()
        table = self._table
        decides = self._peers.is_deciding(present.now)
        if decides:
            self._decided_at, self._copied = self.feed.clock.monotonic(), b""
        opened = table.follow(
            present,
            lambda record: decides or is_of_process(record.key),
            by_team=not table.messages.settings.receivers,  # The operator's own routes may send any alert to a team.
        )
        for incident, member in opened:
            if has_team_copy(table, incident, member) and not self._reaches_all(incident, member):
                table.admit(member.record, present.now, is_for_team=True)
        return present

    def audience(self, present: Present) -> AlertmanagerAudience:
        """Return the Alertmanagers as the audience of one step."""
        firing = {(incident.key, post.member): post for incident, post in self.posts.values() if post.is_firing}
        return AlertmanagerAudience(self._table, self.others, firing, present)

    def has_news(self, present: Present) -> bool:
        """Return whether `decide` would post a message."""
        audience = self.audience(present)
        return any(
            news.next_message(each, told_of(each), audience, present)
            or news.unheard(each, audience, present)
            or audience.unreached(each)
            for each in self._decided()
        )

    def has_unposted(self) -> bool:
        """Return whether a member that was called down, or that an update is going to, has no alert of its own."""
        with self.feed.lock:
            return any(unposted_of(incident) or _has_joined(incident) for incident in self._decided())

    def decide(self, present: Present) -> bool:
        """Post the due messages. Call it only while an Alertmanager answers. Return whether a shared incident had one."""
        audience, now = self.audience(present), present.now
        has_shared_news = False
        for incident in self._decided():
            told = told_of(incident)
            note_lateness(incident, present)
            withdraw_unheard(incident, self.others, present)
            drop_inhibited_causes(incident, present)
            for name in audience.unreached(incident):
                del told.down[name]
            if (found := news.next_message(incident, told, audience, present)) is not None:
                news.note(incident, told, found, now)
                self.feed.sent.add(found)
                self._post(incident, found, now)
                has_shared_news |= bool(incident.shared)
            for member in news.unheard(incident, audience, present):
                member.has_left = True
            for post in incident.posts:
                post.is_late |= told.is_late and post.is_firing
                if post.is_firing and post.member not in told.down and incident.members[post.member].has_left:
                    post.resolved_at = now
            self._forget(incident, now)
        self._index()
        return has_shared_news

    def learn(self, listed: Sequence[ListedAlert]) -> None:
        """Take over the alerts that no incident has, and note which members Alertmanager mutes."""
        now = self.feed.clock.wall()
        stamped = self.others.read(listed, self.instance)
        may_adopt = self._peers.is_deciding(now)
        self._table.index()
        has_adopted = False
        for alert, each in stamped:
            if (may_adopt or is_of_process(each.record.key)) and (theirs := self._unknown(alert, each, now)):
                self._keep(*adopt(self._table, alert, theirs, now))
                self.feed.region_state.alert_store.restore([theirs.record], now)
                has_adopted = True
        if has_adopted:
            self._index()
        self.links.learn(listed, self.posts)
        muted = {fingerprint_of(alert.labels): alert.is_muted for alert in listed}
        for incident in self._decided():
            note_muted(incident, muted, self.others, now)

    def note_missing(self, incident: Incident, post: Post, url: str) -> None:
        """If every Alertmanager that had *post* lacks it, another process has ended it, and no message is left to send."""
        member, told, now = incident.members[post.member], told_of(incident), self.feed.clock.wall()
        self._missing_at[post.fingerprint].add(url)
        is_ended = self._missing_at[post.fingerprint] >= post.holders.keys() & self.alertmanagers
        if is_ended and member.record.ended_at and self.decides(incident):
            for name in (post.member, *_called_over_with(post, incident, self._offer_read_at)):
                told.over[name] = told.down.pop(name, told.first_at)
                incident.members[name].has_left = True
            post.resolved_at = now

    def note_refusal(self, fingerprint: Fingerprint) -> None:
        """Give up on an alert that is refused in every form, a day after its end."""
        incident, post = self.posts.get(fingerprint, (None, None))
        if (
            incident
            and post
            and 0 < incident.members[post.member].record.ended_at < self.feed.clock.wall() - RETENTION_SECONDS
        ):
            log.error("dropping an alert that Alertmanager keeps refusing labels=%r", post.labels)
            post.is_owed = False

    def end_all(self) -> None:
        """Let every alert expire, because the region has been removed from the settings."""
        self._peers.decides = True
        self.feed.end_all()
        for _, post in self.posts.values():
            post.resolved_at = post.resolved_at or self.feed.clock.wall()

    def firing_labels(self, alerts: Collection[str]) -> Iterator[Mapping[str, str]]:
        """Yield the labels of the members with one of these *alerts*, also of those that wait for a message."""
        now = self.feed.clock.wall()
        for incident in self._table.incidents.values():
            posted = {post.member: post.labels for post in incident.posts if post.is_firing}
            for name, member in incident.members.items():
                if name in posted and posted[name]["alertname"] in alerts:
                    # A page about an outage that is long over must not hide the present ones.
                    if not (told_of(incident).is_late and now - member.record.ended_at > LONG_OVER_SECONDS):
                        yield posted[name]
                elif member.record.alert in alerts and member.is_open and incident.is_announced:
                    yield self.labels(incident, member)

    def labels(self, incident: Incident, member: Member) -> dict[str, str]:
        """Return the labels that a new alert about *member* gets."""
        labels = self._table.messages.labels(incident.as_labelled(member.record), self.instance, member.caused_by)
        if incident.after_late:
            labels[AFTER_LATE] = str(incident.after_late)
        if incident.is_for_team:
            return labels | {AUDIENCE: FOR_TEAM}
        return labels | {AUDIENCE: FOR_OPERATORS} if has_team_copy(self._table, incident, member) else labels

    def is_holder(self, url: str) -> bool:
        """Return whether the Alertmanager at *url* has an alert that it has not seen end."""
        return any(url in post.holders for _, post in self.posts.values())

    def has_member_like(self, labels: Mapping[str, str]) -> bool:
        """Return whether any alert about the same subject fires."""
        subject = self.others.subject_of(labels)
        return any(post.is_firing and self.others.subject_of(post.labels) == subject for _, post in self.posts.values())

    def _decided(self) -> list[Incident]:
        return [incident for incident in self._table.incidents.values() if self.decides(incident)]

    def _index(self) -> None:
        self.posts = {post.fingerprint: (each, post) for each in self._table.incidents.values() for post in each.posts}
        self._late = list({each.key: each for each, post in self.posts.values() if post.is_late}.values())
        for fingerprint in self._missing_at.keys() - self.posts.keys():
            del self._missing_at[fingerprint]

    def _post(self, incident: Incident, found: News, now: float) -> None:
        if not incident.posts:
            incident.after_late = after_late(incident, self._late)
        firing = {post.member: post for post in incident.posts if post.is_firing}
        new = {member_id(member.record) for member in found.new}
        # Such an alert would notify by itself if it were muted for a while, or if the real news is silenced.
        implied = {member_id(member.record) for member in found.implied}
        # The alerts of the others must not notify by themselves, so they join only a message that is sure to be sent.
        is_sent = found.is_first or not incident.shared or self._is_audible(incident, found)
        needs_all = is_sent or _loses_its_lead(found, firing)
        for member in found.down:
            name = member_id(member.record)
            post = firing.get(name)
            if post is not None and name in new and self._is_outdated(incident, post, member):
                post.resolved_at, post = now, None
            is_needed = (needs_all or name in new) and name not in implied
            if post is None and is_needed and not member.is_only_named:
                self._keep(incident, self._new_post(incident, member))
        self._post_ends(incident, found, firing, now)

    def _post_ends(self, incident: Incident, found: News, firing: Collection[MemberId], now: float) -> None:
        for member in found.over:
            if member_id(member.record) not in firing and incident.shared:
                # Its end alone makes Alertmanager send the update.
                unsent = dict.fromkeys(self.alertmanagers, "")
                self._keep(incident, replace(self._new_post(incident, member), resolved_at=now, holders=unsent))
        told = told_of(incident)
        for post in incident.posts:
            if post.is_firing and post.member in told.over:
                post.resolved_at = now

    def _is_audible(self, incident: Incident, update: News) -> bool:
        """Return whether *update* has news about a page that nothing mutes."""
        pages = (each for each in (*update.new, *update.over) if each.is_page and not each.is_muted)
        return any(not self.others.may_be_silenced(self.labels(incident, each)) for each in pages)

    def _reaches_all(self, incident: Incident, member: Member) -> bool:
        """Return whether the team gets the alert of *member* too. The next message replaces an outdated one."""
        name = member_id(member.record)
        firing = (post for post in incident.posts if post.member == name and post.is_firing)
        return any(AUDIENCE not in post.labels and not self._is_outdated(incident, post, member) for post in firing)

    def _is_outdated(self, incident: Incident, post: Post, member: Member) -> bool:
        labels = self.labels(incident, member)
        names = _OWNER if member.record.evidence.usual_share is None else (*_OWNER, ABOUT)
        return has_outdated_cause(post, member) or any(post.labels.get(name) != labels.get(name) for name in names)

    def _new_post(self, incident: Incident, member: Member) -> Post:
        """Fire in the group of an alert that has notified already, so that a pager opens no second incident."""
        record, labels = member.record, self.labels(incident, member)
        earlier = None if record.ended_at else self.others.earlier(record, labels, self.instance)
        if earlier is None:
            return Post(labels=labels, member=member_id(record), starts_at=record.opened_at, is_owed=True)
        labels = {name: value for name, value in earlier.labels.items() if name != DECIDED_BY}
        return Post(labels=labels, member=member_id(record), starts_at=earlier.starts_at.timestamp())

    def _keep(self, incident: Incident, post: Post) -> None:
        """Alertmanager has one alert for each set of labels, so *post* replaces an earlier one."""
        if (earlier := self.posts.get(post.fingerprint)) is not None:
            earlier[0].posts = [each for each in earlier[0].posts if each is not earlier[1]]
        if not any(each is post for each in incident.posts[-1:]):
            incident.posts.append(post)
        self.posts[post.fingerprint] = incident, post

    def _forget(self, incident: Incident, now: float) -> None:
        """Drop the ends that no Alertmanager needs any more, and then the incident."""
        incident.posts = [
            post
            for post in incident.posts
            if post.resolved_at is None
            or (not post.holders.keys().isdisjoint(self.alertmanagers) and now - post.resolved_at <= RETENTION_SECONDS)
        ]
        if not incident.posts and incident.is_over and not told_of(incident).down:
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
            return stored.encoded(each for each in self._table.incidents.values() if not _is_of_process(each))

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
            if self.agreed is None:
                firing = {post.fingerprint for incident in theirs for post in incident.posts if post.is_firing}
                self.agreed = firing & self._firing()
            if not are_decided and _last_change(theirs) <= _last_change(self._table.incidents.values()):
                return
            self._copied = content
            for incident in theirs:
                known = self._table.incidents.get(incident.key)
                if told_of(incident).changed_at > (told_of(known).changed_at if known else 0.0):
                    self.feed.sent.add_of_peer(incident, told_of(incident))
            before = self._firing()
            self._replace(theirs)
            if self._firing() != before:
                self.copied_changes += 1
            self.feed.restore_records()

    def _firing(self) -> set[Fingerprint]:
        return {fingerprint for fingerprint, (_, post) in self.posts.items() if post.is_firing}

    def _replace(self, theirs: Sequence[Incident]) -> None:
        own = [incident for incident in self._table.incidents.values() if _is_of_process(incident)]
        self._table.incidents = {incident.key: incident for incident in (*own, *theirs)}
        self._index()


def _is_of_process(incident: Incident) -> bool:
    return incident.shared is None and any(is_of_process(member.record.key) for member in incident.members.values())


def _has_joined(incident: Incident) -> bool:
    down = told_of(incident).down
    joined = (name for name, member in incident.members.items() if member.is_open and not member.is_muted)
    return bool(incident.shared and down) and any(name not in down for name in joined)


def _last_change(incidents: Iterable[Incident]) -> float:
    shared = [incident for incident in incidents if not _is_of_process(incident)]
    records = (member.record for incident in shared for member in incident.members.values())
    times = [
        *(record.ended_at or record.opened_at for record in records),
        *(told_of(each).changed_at for each in shared),
    ]
    return max(times, default=0.0)


def _called_over_with(post: Post, incident: Incident, sent_after: float) -> list[MemberId]:
    """Return the members without an alert that another process has called over, in the message that has ended *post*."""
    member, unposted = incident.members[post.member], sorted(unposted_of(incident))
    if member.is_muted or not post.is_firing:
        return []
    if not any(each.is_firing and each is not post for each in incident.posts):
        return unposted  # An update would have posted the others, so it was the end of the incident.
    sent_after = max(sent_after, member.record.ended_at)
    return [name for name in unposted if 0 < incident.members[name].record.ended_at <= sent_after]


def _loses_its_lead(update: News, firing: Collection[MemberId]) -> bool:
    """Return whether the *firing* alerts may be unable to speak for the incident after *update* has ended some members."""
    if not (update.over and update.down):
        return False
    has_posted_end = any(member_id(member.record) in firing for member in update.over)
    can_lead = (member for member in update.down if member.is_page == update.is_page and not member.is_muted)
    return has_posted_end or not any(member_id(member.record) in firing for member in can_lead)
