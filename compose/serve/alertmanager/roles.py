"""The part of each post in the next notification of its group. Pure."""

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import NamedTuple

from alert_rules.alerts import SPECS, causes_first
from alert_rules.queries.dialect import AUDIENCE, FOR_OPERATORS
from compose.serve.alertmanager.audience import told_of, unposted_of
from compose.serve.incidents import news
from compose.serve.incidents.describing import lead_among
from compose.serve.incidents.incident import Incident, Member, MemberId, Post, member_id
from compose.serve.messages.shared import NAMES_MAX
from telemetry.alerting.health import BAD
from telemetry.alerting.records import RecordKey
from telemetry.alerting.thresholds import Thresholds
from telemetry.watching.present import Present

NEW, MUTED = "new", "muted"
"""The values of the annotation `change`, which the templates of a shared incident read."""
NOTIFIED_SECONDS = 20.0
"""Alertmanager sends a changed group within this time."""
NEW_SECONDS = 120.0
"""How long a job counts as new. A later message is a repeat."""

_RANKS = {spec.alert: rank for rank, spec in enumerate(causes_first(SPECS))}


class Outgoing(NamedTuple):
    """An alert to send."""

    incident: Incident
    post: Post
    member: Member
    announced_at: float = 0.0
    is_late: bool = False
    is_private: bool = False
    """Whether it reaches a team that may not see the other jobs of its incident."""
    change: str = ""
    speaks_for: Sequence[Member] = ()
    """Set if its annotations have the message of the whole incident."""
    is_first: bool = False
    unposted: tuple[RecordKey, ...] = ()
    is_overtaken: bool = False
    """Whether it ends a warning about the whole region, and the next such fault is pending."""

    def without(self, names: Collection[MemberId]) -> "Outgoing":
        """Return it with a message that does not name these members."""
        if not (names and self.speaks_for):
            return self
        return self._replace(speaks_for=[each for each in self.speaks_for if member_id(each.record) not in names])

    @property
    def content(self) -> tuple[object, ...]:
        """What decides the annotations. If it changes, the alert is posted again."""
        record = self.member.record
        others = [(member.record.subject, member.record.ended_at) for member in self.speaks_for]
        role = self.is_late, self.change, self.is_first, self.is_overtaken
        return self.post.is_firing, record.opened_at, record.ended_at, role, others

    @property
    def order(self) -> tuple[bool, int]:
        """Sorts firing alerts before ends, and lets an inhibiting alert begin first and end last.

        A restarted Alertmanager notifies as soon as a group has one alert, and so before it has read the others.
        """
        rank = _RANKS.get(self.member.record.alert, 0)
        return (False, rank) if self.post.is_firing else (True, -rank)


def outgoing_of(
    incident: Incident, present: Present, thresholds: Thresholds, meets_silence: Callable[[Post], bool]
) -> Iterator[Outgoing]:
    """Yield each post of *incident* with its role. *meets_silence* tells if a new one is going to be silenced."""
    told = told_of(incident)
    posts = []
    for post in incident.posts:
        member = incident.members[post.member]
        is_private = post.labels.get(AUDIENCE) != FOR_OPERATORS and thresholds.is_private(
            member.record.definition, member.record.owner
        )
        is_late = told.is_late and post.is_firing and post.member in told.down
        announced_at = told.down.get(post.member, told.first_at)
        is_overtaken = not post.is_firing and not incident.shared and _is_pending_again(member, present)
        posts.append(Outgoing(incident, post, member, announced_at, is_late, is_private, is_overtaken=is_overtaken))
    yield from _with_roles(incident, posts, present, meets_silence) if incident.shared and posts else posts


def _is_pending_again(member: Member, present: Present) -> bool:
    record = member.record
    if member.is_page or record.subject or record.definition.is_own:
        return False
    return present.open_record(record.key) is None and present.health(record) is BAD


def _lead(shown: Sequence[Outgoing], present: Present, meets_silence: Callable[[Post], bool]) -> Member | None:
    """Return the member whose alert has the message of the incident. A notification leaves out a muted one."""
    heard = [each for each in shown if not each.is_private and not (each.post.is_firing and each.member.is_muted)]
    likely = [each for each in heard if not meets_silence(each.post)] or heard
    return lead_among([each.member for each in likely], present) if likely else None


def _with_roles(
    incident: Incident, posts: Sequence[Outgoing], present: Present, meets_silence: Callable[[Post], bool]
) -> Iterator[Outgoing]:
    told = told_of(incident)
    changed_at = told.changed_at
    is_first = changed_at == told.first_at
    named, shown = _named(incident, posts, present)
    lead = _lead(shown, present, meets_silence)
    unposted = tuple(each.record.key for each in news.members_of(incident, sorted(unposted_of(incident))[:NAMES_MAX]))
    stand_in = None if lead else _stand_in(posts, present)
    is_recent = not is_first and abs(present.now - changed_at) < NEW_SECONDS
    for each in posts:
        change = NEW if is_recent and told.down.get(each.post.member) == changed_at else ""
        change = MUTED if each.member.is_muted and each.post.is_firing else change
        if each.member is lead and each.post.is_firing == shown[0].post.is_firing:
            yield each._replace(change=change, speaks_for=named, is_first=is_first, unposted=unposted)
        elif each is stand_in:
            own = [each.member] if each.member.is_open else []
            yield each._replace(change=change, speaks_for=own, unposted=unposted)
        else:
            yield each._replace(change=change) if change else each


def _stand_in(posts: Sequence[Outgoing], present: Present) -> Outgoing | None:
    """Return the alert that leads while all are silenced, because the silence can end while `serve` is stopped.

    It also tells a process without state which other jobs were named.
    """
    firing = [each for each in posts if each.post.is_firing and not each.is_private]
    lead = lead_among([each.member for each in firing], present) if firing else None
    return next((each for each in firing if each.member is lead), None)


def _still_named(incident: Incident, called_down: Sequence[Member], present: Present) -> list[Member]:
    """Until Alertmanager has sent the last message, that stays as it was decided. A repeat describes the present."""
    told = told_of(incident)
    changed_at = told.changed_at
    is_unsent = abs(present.now - changed_at) < NOTIFIED_SECONDS
    over_before = changed_at if is_unsent else present.now

    def is_named(member: Member) -> bool:
        name = member_id(member.record)
        if is_unsent and name in told.left_out:
            return False
        if is_unsent and told.down[name] == changed_at != member.unmuted_at:
            return True  # It is the news, whenever its record has ended. No later message would tell of a relapse.
        return not 0 < member.record.ended_at <= over_before or news.is_down(incident, member, present)

    return list(filter(is_named, called_down))


def _named(incident: Incident, posts: Sequence[Outgoing], present: Present) -> tuple[list[Member], list[Outgoing]]:
    """Return the members that the notification names, and those of their alerts that Alertmanager shows."""
    if told_of(incident).down:
        return _named_while_open(incident, posts, present)
    return _named_at_end(incident, posts, present)


def _named_while_open(
    incident: Incident, posts: Sequence[Outgoing], present: Present
) -> tuple[list[Member], list[Outgoing]]:
    told = told_of(incident)
    called_down = news.members_of(incident, told.down)
    named = _still_named(incident, called_down, present)
    names = {member_id(member.record) for member in named}
    if shown := [each for each in posts if each.post.is_firing and each.post.member in names]:
        return named, shown
    # Nothing is down any more, and the end follows soon. Until then, the members that recovered last stay named.
    firing = [each for each in posts if each.post.is_firing and each.post.member in told.down]
    last = max((each.member.record.ended_at for each in firing), default=0.0)
    shown = [each for each in firing if told.is_late or each.member.record.ended_at == last]
    return called_down if told.is_late else named or [each.member for each in shown], shown


def _named_at_end(
    incident: Incident, posts: Sequence[Outgoing], present: Present
) -> tuple[list[Member], list[Outgoing]]:
    told = told_of(incident)
    changed_at = told.changed_at
    ended = [each for each in posts if not each.post.is_firing and told.over.get(each.post.member) == changed_at]
    over = [each for each in ended if news.is_good(incident, each.member, present)] or ended
    merged = [each for each in posts if _may_be_merged(each, changed_at, present)]
    return [each.member for each in (*over, *merged)], over


def _may_be_merged(end: Outgoing, ended_at: float, present: Present) -> bool:
    """Return whether only an update has told of this outage, and Alertmanager may send the incident's end in its place."""
    post = end.post
    is_recent = 0 < ended_at - told_of(end.incident).over.get(post.member, 0.0) < NOTIFIED_SECONDS
    return is_recent and post.is_owed and not post.is_firing and news.is_good(end.incident, end.member, present)
