"""Gives the alerts that Alertmanager should have: one for each member, from its joining until it is good. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from alert_rules.alerts import INHIBITING
from alert_rules.choices.settings import Severity
from alert_rules.notifications.routes import TEAM
from alert_rules.queries.dialect import ABOUT, CAUSED_BY, DECIDED_BY, INCIDENT
from compose.alertmanager_api.grouping import AlertGroup, Fingerprint
from compose.serve.alertmanager.mutes import Mutes
from compose.serve.alertmanager.others import OtherAlerts
from compose.serve.incidents import news
from compose.serve.incidents.incident import Incident, Member, MemberId, Post, member_id
from compose.serve.incidents.table import Membership, awaits_company
from compose.serve.messages.writer import Messages, cause_label
from telemetry.alerting.alerts import AT_RISK, OUTAGE
from telemetry.alerting.health import BAD
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.watching.present import Present

FALLBACK_SECONDS = 75.0
"""How long an end waits for that of the fall-back, which would notify as soon as it is no longer inhibited."""
JOINT_END_SECONDS = 10.0
"""How long the end of a job waits for those of the other jobs, if all of them are recovering."""
LATE = "late"
"""Ends the label `incident` of an outage that was over before it could be posted. It then shares no page's group."""


def own_group(record: AlertRecord) -> str:
    """Return the group of a record that is in no shared incident. Only Alertmanager's routes know its company."""
    return repr((record.alert, *record.subject))


def _firing_posts(incident: Incident) -> dict[MemberId, list[Post]]:
    firing = defaultdict[MemberId, list[Post]](list)
    for post in incident.posts:
        if post.is_firing:
            firing[post.member].append(post)
    return firing


def _is_about(post: Post, record: AlertRecord) -> bool:
    return post.posted_at >= record.opened_at or post.labels.get(INCIDENT) == record.incident


@dataclass(slots=True)
class AlertChanges:
    """How the alerts of one incident differ from those that it should have."""

    new: list[Post] = field(default_factory=list)
    ended: list[Post] = field(default_factory=list)
    left: list[Member] = field(default_factory=list)
    held_back: list[Member] = field(default_factory=list)
    """They get no alert for now, and none afterwards if they recover meanwhile."""
    replaced: list[tuple[Post, Post]] = field(default_factory=list)
    """Each silenced alert that has *ended*, with the *new* one that takes its place in every group. One end is enough."""

    def __bool__(self) -> bool:
        return bool(self.new or self.ended or self.left or self.held_back)


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """One moment. *posts* are those of the whole region, and *instance* names this `serve`."""

    messages: Messages
    instance: str
    present: Present
    others: OtherAlerts
    mutes: Mutes
    posts: Mapping[Fingerprint, tuple[Incident, Post]]

    def changes_of(self, incident: Incident) -> AlertChanges:
        """Return what must change. A member whose health is unknown keeps what it has."""
        changes = AlertChanges()
        if awaits_company(incident, self.present):
            return changes
        firing = _firing_posts(incident)
        is_ending = self._is_about_to_end(incident, firing)
        lacking, staying = [], []
        for name, member in incident.members.items():
            posts = firing.get(name, [])
            if member.has_left:
                changes.ended += posts
            elif self._leaves_now(incident, member, posts, is_ending=is_ending):
                self._take_leave(changes, (incident, member), posts)
            elif kept := self._end_obsolete(changes, member, posts):
                staying += kept
                if self._is_new_outage(member, kept):
                    lacking.append(member)
            else:
                lacking.append(member)
        self._add_alerts(changes, incident, lacking, staying)
        changes.replaced += self._replacements(changes)
        return changes

    def superseded(self) -> list[Post]:
        """Return the ends that nobody needs any more: the subject has paged again, and other alerts close their groups."""
        posts = [post for _, post in self.posts.values() if not post.is_unheard]
        paged = {post.member for post in posts if post.is_firing}
        unlisted = (post for post in posts if not post.is_firing and post.fingerprint not in self.others.listed)
        ends = [post for post in unlisted if post.member in paged]
        going_on = {group for post in posts if post.is_firing for group in self._groups_of(post)} if ends else set()
        return [post for post in ends if going_on.issuperset(self._groups_of(post))]

    def labels(self, incident: Incident, member: Member) -> dict[str, str]:
        """Return the labels that a new alert about *member* gets."""
        return self.messages.labels(incident.as_labelled(member.record), self.instance, member.caused_by)

    def _leaves_now(self, incident: Incident, member: Member, posts: Sequence[Post], *, is_ending: bool) -> bool:
        return self._is_over(incident, member, posts) and not (is_ending and self._has_just_recovered(member, posts))

    def _take_leave(self, changes: AlertChanges, membership: Membership, posts: Sequence[Post]) -> None:
        """End the member's alerts. If it never had one, its outage is reported late."""
        _, member = membership
        changes.ended += posts
        changes.left.append(member)
        if not posts and not member.is_muted:
            changes.new.append(self._late_post(membership))

    def _end_obsolete(self, changes: AlertChanges, member: Member, posts: Sequence[Post]) -> list[Post]:
        """End those of *posts* that are obsolete, and return the others."""
        kept: list[Post] = []
        for post in posts:
            (changes.ended if self._is_obsolete(post, member) else kept).append(post)
        return kept

    def _is_new_outage(self, member: Member, posts: Sequence[Post]) -> bool:
        """Return whether the region needs a page beside *posts*. They stay, because their end would say that it works."""
        record = member.record
        last = self.present.ended_record(record.key) if record.alert in OUTAGE and member.is_open else None
        if last is None or any(_is_about(post, record) for post in posts):
            return False
        has_lasted = record.opened_at - last.ended_at >= self._usual_wait_seconds(record.alert)
        return has_lasted or self.present.may_have_ended_earlier(last)

    def _replacements(self, changes: AlertChanges) -> list[tuple[Post, Post]]:
        successors = {post.member: post for post in changes.new if post.is_firing and not post.is_unheard}
        pairs = ((post, successors[post.member]) for post in changes.ended if post.member in successors)
        return [pair for pair in pairs if self._is_replaced(*pair)]

    def _add_alerts(
        self, changes: AlertChanges, incident: Incident, lacking: Sequence[Member], staying: list[Post]
    ) -> None:
        down = [member for member in lacking if news.is_down(incident, member, self.present)]
        if not down:
            return
        heard = [post for post in staying if post.fingerprint not in self.mutes.by_person]
        implied = news.implied_by(incident, (incident.members[post.member] for post in heard))
        reached = {group for post in heard for group in self._groups_of(post)} if implied else set()
        for member in down:
            post = self._new_post((incident, member))
            adds_nothing = news.is_implied(member, implied) and reached.issuperset(self._groups_of(post))
            if adds_nothing or self._is_held_back(incident, member, post):
                if not member.is_muted:
                    changes.held_back.append(member)
            elif not self._follows_late_page(post):
                changes.new.append(post)

    def _is_replaced(self, post: Post, successor: Post) -> bool:
        is_silenced = post.fingerprint in self.mutes.by_person
        return is_silenced and set(self._groups_of(post)) <= set(self._groups_of(successor))

    def _groups_of(self, post: Post) -> Sequence[AlertGroup]:
        return self.mutes.grouping.groups_of(post.fingerprint)

    def _is_held_back(self, incident: Incident, member: Member, post: Post) -> bool:
        """Nothing holds back a page about a lost quorum or leader. The end of a mute must not page for a job that works."""
        record, present = member.record, self.present
        if present.is_under_page(record):
            return True
        if (member.is_muted or post.is_unheard) and present.seems_to_work(record):
            return True
        if member.is_muted and (present.is_unseen(record) or present.may_have_recovered_unseen(record)):
            return True
        # It would open a group that sends nothing, and the first page would wait for that group's turn.
        if incident.shared and record.job and self.mutes.silence(post.labels, present.now):
            return True
        return record.alert not in OUTAGE and self.mutes.hold_back(post.labels, present.now)

    def _follows_late_page(self, post: Post) -> bool:
        """Alertmanager would take *post* for the alert whose message has just said that the outage is over."""
        _, earlier = self.posts.get(post.fingerprint, (None, None))
        return earlier is not None and earlier.is_late and not earlier.end_notified_by

    def _new_post(self, membership: Membership) -> Post:
        """Fire in the group of an alert that has notified already, so that a pager opens no second incident."""
        record, labels, now = membership[1].record, self.labels(*membership), self.present.now
        earlier = None if record.ended_at else self.others.earlier(record, labels, self.instance)
        if earlier is None:
            return self._first_post(record, labels)
        labels = {name: value for name, value in earlier.labels.items() if name != DECIDED_BY}
        return Post(labels=labels, member=member_id(record), starts_at=earlier.starts_at.timestamp(), posted_at=now)

    def _late_post(self, membership: Membership) -> Post:
        labels = self.labels(*membership)
        labels[INCIDENT] = "-".join(filter(None, (labels.get(INCIDENT), LATE)))
        post = self._first_post(membership[1].record, labels)
        post.resolved_at = self.present.now
        post.is_unheard |= self.mutes.hold_back(self.labels(*membership), self.present.now)
        return post

    def _first_post(self, record: AlertRecord, labels: dict[str, str]) -> Post:
        now = self.present.now
        return Post(
            labels=labels,
            member=member_id(record),
            starts_at=record.opened_at,
            posted_at=now,
            is_owed=True,
            is_unheard=self.mutes.cover(labels, now),
        )

    def _is_obsolete(self, post: Post, member: Member) -> bool:
        """Return whether *post* must end although its member is not over."""
        record = member.record
        if post.is_unheard and post.fingerprint in self.mutes.listed and self.present.seems_to_work(record):
            return True
        if not member.is_open:
            return False
        blamed = post.labels.get(CAUSED_BY, "")
        if post.fingerprint in self.mutes.by_person and blamed not in {"", cause_label(record, member.caused_by)}:
            return True  # The silence may cover only a cause that is over.
        if record.opened_at <= post.posted_at:
            return False  # New settings neither end nor repeat a page.
        if record.alert == AT_RISK.name and blamed and not set(member.caused_by) <= set(blamed.split(",")):
            return True
        is_of_several_runs = record.evidence.usual_share is not None or record.evidence.is_summary
        can_get_worse = is_of_several_runs or record.definition.is_monthly
        is_worse = can_get_worse and post.labels.get(ABOUT, "") != record.about
        owner = (
            self.messages.severity(record),
            self.messages.team(record) or self.messages.external_labels.get(TEAM, ""),
        )
        return is_worse or owner != (post.labels.get("severity"), post.labels.get(TEAM, ""))

    def _is_about_to_end(self, incident: Incident, firing: Iterable[MemberId]) -> bool:
        """Return whether all that is left are recovering jobs. An update would call them down just before their end."""
        left = [member for member in news.members_of(incident, firing) if member.is_open]
        is_recovering = (member.record.job and self.present.health(member.record) is not BAD for member in left)
        return bool(incident.shared and left) and all(is_recovering)

    def _has_just_recovered(self, member: Member, posts: Sequence[Post]) -> bool:
        is_recovery = bool(posts) and member.record.ending in {None, Ending.RECOVERED}
        return is_recovery and news.good_seconds_of(member, self.present) < JOINT_END_SECONDS

    def _is_over(self, incident: Incident, member: Member, posts: Sequence[Post]) -> bool:
        record = member.record
        if not record.ended_at:
            return False
        if self.present.is_being_replaced(record):
            return True  # If the replacement fails, that is a new outage.
        if not news.is_good(incident, member, self.present):
            return False
        listed = [post for post in posts if post.fingerprint in self.others.listed]
        return all(news.good_seconds_of(member, self.present) >= self._end_wait_seconds(post) for post in listed)

    def _end_wait_seconds(self, post: Post) -> float:
        alert, times = post.labels.get("alertname", ""), self.messages.settings.times
        has_fallback = bool(self.others.fallbacks_of(post.labels))
        # The group of a warning may be about to send it for the first time.
        is_fresh = self.present.now - post.posted_at < times.group_interval_seconds
        is_unsent = post.is_unheard or (is_fresh and post.labels.get("severity") != Severity.CRITICAL.value)
        if alert not in self.messages.rules or (is_unsent and not has_fallback):
            return 0.0
        wait = self._usual_wait_seconds(alert)
        # The fall-back's own `keep_firing_for` begins only when Prometheus has seen the recovery.
        return max(FALLBACK_SECONDS, 2 * wait) if has_fallback else wait

    def _usual_wait_seconds(self, alert: str) -> float:
        """An alert that inhibits alerts of Prometheus must last until Prometheus has seen the recovery too."""
        times = self.messages.settings.times
        lag = times.delay_seconds + times.scrape_interval_seconds + 2 * times.evaluation_interval_seconds
        return max(self.messages.rules[alert].keep_firing_seconds, lag if alert in INHIBITING else 0.0)
