"""Follows which alerts Alertmanager silences or inhibits. Nobody hears of those. Pure."""

import math
from collections.abc import Mapping

from alert_rules.queries.dialect import CAUSED_BY
from compose.serve.alertmanager.audience import told_of
from compose.serve.alertmanager.others import OtherAlerts
from compose.serve.incidents.incident import Fingerprint, Incident, Member, Post
from compose.serve.incidents.news import is_good
from compose.serve.messages.writer import cause_label
from telemetry.alerting.health import BAD
from telemetry.watching.present import Present


def note_muted(incident: Incident, muted: Mapping[Fingerprint, bool], others: OtherAlerts, now: float) -> None:
    """Note which members are *muted*. When a silence or an inhibition ends, Alertmanager notifies by itself."""
    told = told_of(incident)
    firing = [post for post in incident.posts if post.is_firing]
    for post in firing:
        if post.fingerprint in muted:
            _note_silence(post, others)
            _note_listed(incident, post, others, now, is_muted=muted[post.fingerprint])
        elif 0 < post.silenced_until <= now:
            _note_unseen_end_of_silence(incident, post, now)
    if any(post.is_owed for post in firing) and not any(post.member in told.down for post in firing):
        told.down.clear()  # No alert has carried the names of the others.


def _note_silence(post: Post, others: OtherAlerts) -> None:
    post.is_unheard = others.is_silenced(post.fingerprint) and (post.is_owed or post.is_unheard)
    until = others.silenced_until(post.fingerprint)
    post.silenced_until = until if math.isfinite(until) else 0.0


def _note_listed(incident: Incident, post: Post, others: OtherAlerts, now: float, *, is_muted: bool) -> None:
    told, member = told_of(incident), incident.members[post.member]
    if not is_muted:
        if member.is_muted:
            _note_unmuted(incident, post, now)
        return
    is_silenced = others.is_silenced(post.fingerprint)
    # The silence may cover only a cause that is over, so a new alert must follow.
    member.mute(now, is_muted=not (is_silenced and has_outdated_cause(post, member)))
    if post.is_owed or is_silenced:
        told.down.pop(post.member, None)  # The end of one that was heard waits for its inhibitor.


def _note_unmuted(incident: Incident, post: Post, now: float) -> None:
    told, member = told_of(incident), incident.members[post.member]
    member.mute(now, is_muted=False)
    told.down.setdefault(post.member, now)
    told.is_page |= member.is_page
    told.is_late &= not member.is_open


def _note_unseen_end_of_silence(incident: Incident, post: Post, now: float) -> None:
    """Alertmanager has lost the alert, so it could not notify when the silence ended. If nobody has heard, it is news."""
    if post.is_unheard:
        incident.members[post.member].mute(now, is_muted=False)
        post.is_owed, post.is_unheard = True, False
    else:
        _note_unmuted(incident, post, now)
    post.silenced_until = 0.0


def withdraw_unheard(incident: Incident, others: OtherAlerts, present: Present) -> None:
    """End a page that was silenced from its start, while its job seems to work. The silence's end would send it.

    The member stays, and is news if its job fails again before the recovery is proven.
    """
    posted = set()
    for post in (each for each in incident.posts if each.is_firing):
        member = incident.members[post.member]
        is_hidden = post.is_unheard and member.is_muted and not others.fallbacks_of(post.labels)
        if is_hidden and present.seems_to_work(member.record):
            post.resolved_at = present.now
        else:
            posted.add(post.member)
    for name, member in incident.members.items():
        if member.is_muted and member.is_open and name not in posted and present.health(member.record) is BAD:
            member.mute(present.now, is_muted=False)


def drop_inhibited_causes(incident: Incident, present: Present) -> None:
    """End the inhibited alert of a client that is back, while the pages of its jobs carry the incident on.

    Nobody hears of that end. If it waited, the end of its inhibitor could make Alertmanager repeat the last message.
    """
    told = told_of(incident)
    firing = [(post, incident.members[post.member]) for post in incident.posts if post.is_firing]
    if not any(member.is_page and not member.is_muted for _, member in firing):
        return
    for post, member in firing:
        is_cause = not member.record.job and not member.is_page
        if is_cause and member.is_muted and post.member in told.down and is_good(incident, member, present):
            told.over[post.member] = told.down.pop(post.member)
            member.has_left, post.resolved_at = True, present.now


def has_outdated_cause(post: Post, member: Member) -> bool:
    """Return whether the labels of *post* blame a cause that is over."""
    return member.is_open and post.labels.get(CAUSED_BY, "") not in {"", cause_label(member.record, member.caused_by)}
