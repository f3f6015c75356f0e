"""Keeps a note in Alertmanager of each end that it still needs. Pure.

Alertmanager lists only firing alerts. While an end is muted or waits for a slow group, a `serve` that loses its state
would find no trace of the open page. So each alert is listed until its end is on its way: as itself, or as a note.
A note has the name of the inhibitors, so their route sends it to nobody. It inhibits nothing.
"""

import hashlib
from collections.abc import Iterable, Sequence
from typing import NamedTuple

import msgspec

from alert_rules.choices.settings import Severity
from alert_rules.queries.dialect import END_OF, INHIBITOR
from compose.alertmanager_api.api import ListedAlert, PostedAlert
from compose.alertmanager_api.grouping import Fingerprint, Grouping, fingerprint_of
from compose.serve.alertmanager.stamps import STAMP, Signature, Stamped, stamp_of
from compose.serve.answering.silenced import moment
from compose.serve.incidents.incident import Incident, Post
from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.watching.state.region_clock import SKEW_SECONDS

RENEW_SECONDS = 3_600.0
"""A note is valid for a day, like an alert, and a silence can last longer."""
_LABELS = {"alertname": INHIBITOR, "severity": Severity.NONE.value}
_CONTENT = "__outrider_end__"
_SUMMARY = "`outrider serve` notes here that it may have to post the end of an alert again. This notifies nobody."


class _NotedEnd(msgspec.Struct, frozen=True):
    post: Post
    stamp: str


class OwedEnd(NamedTuple):
    """A listed *note*, with the ended *post* and the *stamped* record that it is about."""

    note: ListedAlert
    post: Post
    stamped: Stamped


def would_notify(grouping: Grouping) -> bool:
    """Return whether these routes may send a note to somebody. Such an Alertmanager gets none."""
    return bool(grouping.groups_of(fingerprint_of(_LABELS | {END_OF: "any"})))


def note_of(incident: Incident, post: Post, signature: Signature, place: tuple[str, str], now: float) -> PostedAlert:
    """Return the note about the end of *post*. *now* is on Alertmanager's clock."""
    record = incident.as_labelled(incident.members[post.member].record)
    stamp = stamp_of(Stamped(record, post.posted_at, signature), "", place)
    content = msgspec.json.encode(_NotedEnd(post, stamp)).decode()
    digest = hashlib.sha256(repr(sorted(post.labels.items())).encode()).hexdigest()[:24]
    return PostedAlert(
        labels=_LABELS | {END_OF: digest},
        annotations={"summary": _SUMMARY, _CONTENT: content},
        starts_at=moment(now - SKEW_SECONDS),
        ends_at=moment(now + RETENTION_SECONDS),
    )


def end_of_note(note: ListedAlert) -> PostedAlert:
    """Return what removes *note*."""
    return PostedAlert(labels=note.labels, annotations={}, starts_at=note.starts_at, ends_at=note.starts_at)


def noted_in(note: ListedAlert) -> tuple[Post, ListedAlert] | None:
    """Return the post of a note, and its alert with the stamp. Any other alert, or an unreadable note, has none."""
    if _CONTENT not in note.annotations:
        return None
    try:
        content = msgspec.json.decode(note.annotations[_CONTENT], type=_NotedEnd)
    except msgspec.MsgspecError:
        return None
    alert = ListedAlert(labels=content.post.labels, annotations={STAMP: content.stamp}, starts_at=note.starts_at)
    return content.post, alert


class Notes:
    """The notes that this process has posted to one Alertmanager. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._posted_at: dict[Fingerprint, float] = {}

    def lacking(self, owed: Sequence[Post], listed: Sequence[OwedEnd], now: float) -> list[Post]:
        """Return the *owed* ends whose note is not *listed*, or is old."""
        self._posted_at = {each: at for each, at in self._posted_at.items() if now - at < RENEW_SECONDS}
        current = {each.post.fingerprint for each in listed} & self._posted_at.keys()
        return [post for post in owed if post.fingerprint not in current]

    def posted(self, posts: Iterable[Post], now: float) -> None:
        """Note that the Alertmanager has accepted the notes of *posts*."""
        self._posted_at |= {post.fingerprint: now for post in posts}
