"""What one Alertmanager has got from the outbox, and what it lacks. Pure."""

from collections.abc import Collection, Iterable
from typing import NamedTuple

from msgspec.structs import replace

from compose.serve.alertmanager import bodies
from compose.serve.outbox import timing
from compose.serve.outbox.entries import Fingerprint, OutboxEntry
from compose.serve.outbox.outbox import Outbox
from telemetry.alerting.thresholds import Thresholds

RESEND_SECONDS = 60.0
"""The Alerts API expects a firing alert again every 30 s to 3 minutes."""
SETTLE_SECONDS = 90.0
"""With `group_interval`, the time within which a running Alertmanager has notified an end. It covers a start delay."""
VANISHED_SECONDS = 5.0
"""After a peer has ended an open alert, this process gets this long to learn of the recovery too."""


class Post(NamedTuple):
    """An alert to send. *entry* is a copy, so that it can be written without a lock."""

    fingerprint: Fingerprint
    entry: OutboxEntry
    role: bodies.IncidentRole


class _Content(NamedTuple):
    """The parts of an alert whose change is sent at once."""

    is_end: bool
    opened_at: float
    ended_at: float
    role: tuple[object, ...]


class _Sent(NamedTuple):
    at: float
    content: _Content


def _content(entry: OutboxEntry, role: bodies.IncidentRole) -> _Content:
    return _Content(entry.resolved_at is not None, entry.record.opened_at, entry.record.ended_at, role.content)


class Mirror:
    """The state of the Alertmanager at *url*.

    An end is repeated only if Alertmanager may have lost it. Any other repeat would turn up in the group's next message.
    """

    def __init__(self, url: str) -> None:
        self.url = url
        self.started_at = ""
        """Tells one process of the Alertmanager from the next."""
        self._sent: dict[Fingerprint, _Sent] = {}
        self._seen: set[Fingerprint] = set()
        """The alerts that this process has seen there, also before a restart of the Alertmanager."""
        self._held_since: dict[Fingerprint, float] = {}
        """The owed alerts that this process of the Alertmanager has accepted."""
        self._vanished_at: dict[Fingerprint, float] = {}
        """The alerts that somebody else has ended, although their records are open here."""

    def compare(self, outbox: Outbox, started_at: str, listed: Collection[Fingerprint], now: float) -> None:
        """Note what the Alertmanager has now."""
        if started_at != self.started_at:
            self._sent = {}
            self._held_since = {}
        self.started_at = started_at
        self._sent = {fingerprint: sent for fingerprint, sent in self._sent.items() if fingerprint in outbox.entries}
        self._seen = {*self._seen, *listed} & outbox.entries.keys()
        settle_seconds = SETTLE_SECONDS + outbox.messages.settings.times.group_interval_seconds
        vanished_before = self._vanished_at
        self._vanished_at = {}
        for fingerprint, entry in outbox.entries.items():
            if fingerprint in listed:
                entry.holders[self.url] = started_at
                if entry.resolved_at is not None:
                    self._sent.pop(fingerprint, None)
            elif entry.record.ended_at and entry.holders.get(self.url) == started_at:
                self._note_end(fingerprint, entry, now)
                if now - self._sent[fingerprint].at >= settle_seconds:
                    del entry.holders[self.url]
            else:
                self._sent.pop(fingerprint, None)
                if entry.holders.get(self.url) == started_at:
                    self._vanished_at[fingerprint] = vanished_before.get(fingerprint, now)

    def posts(self, outbox: Outbox, thresholds: Thresholds, now: float) -> list[Post]:
        """Return the alerts to send, in order."""
        firing = {fingerprint: entry for fingerprint, entry in outbox.entries.items() if entry.is_firing}
        going_on = outbox.incidents_going_on()
        doubtful = {each for each in firing if self._may_have_been_ended(outbox, each, going_on, now)}
        # In the group of such an incident, any end would resolve the whole incident.
        hollow = {firing[fingerprint].incident for fingerprint in doubtful}
        hollow -= {"", *(firing[fingerprint].incident for fingerprint in firing.keys() - doubtful)}
        posts = []
        for fingerprint, entry, role in bodies.roles(outbox, now, lambda entry: bodies.is_private(entry, thresholds)):
            is_false_end = not entry.is_firing and (outbox.is_open(entry.record.key) or entry.incident in hollow)
            has_better = outbox.is_left_to_peer(entry) and entry.holders.get(self.url) == self.started_at
            if is_false_end or has_better or fingerprint in doubtful:
                continue
            if self._lacks(fingerprint, entry, role, now):
                posts.append(Post(fingerprint, replace(entry), role))
        return sorted(posts, key=lambda post: bodies.order(post.entry))

    def accepted(self, outbox: Outbox, posts: Iterable[Post], now: float) -> None:
        """Note that the Alertmanager has accepted *posts*."""
        for post in posts:
            self._seen.add(post.fingerprint)
            self._sent[post.fingerprint] = _Sent(now, _content(post.entry, post.role))
            if entry := outbox.entries.get(post.fingerprint):
                entry.holders[self.url] = self.started_at
                if entry.is_owed and post.entry.is_firing:
                    self._held_since.setdefault(post.fingerprint, now)

    def confirm(self, outbox: Outbox, now: float) -> None:
        """Note that the same process of the Alertmanager still answers. It has notified of the alerts that it has held."""
        for fingerprint, since in list(self._held_since.items()):
            if abs(now - since) >= timing.NOTIFIED_SECONDS:
                del self._held_since[fingerprint]
                if entry := outbox.entries.get(fingerprint):
                    entry.is_owed = False

    def _may_have_been_ended(self, outbox: Outbox, fingerprint: Fingerprint, going_on: set[str], now: float) -> bool:
        """Return whether a peer may have sent the end of a firing entry, so that posting it would page again."""
        entry = outbox.entries[fingerprint]
        if not outbox.other_instances:
            return False
        if entry.record.ended_at:
            if entry.is_owed:
                return False
            return entry.incident not in going_on and bool(entry.holders) and fingerprint not in self._seen
        if fingerprint not in self._vanished_at:
            return False
        return bool(entry.record.unknown_since) or abs(now - self._vanished_at[fingerprint]) < VANISHED_SECONDS

    def _note_end(self, fingerprint: Fingerprint, entry: OutboxEntry, now: float) -> None:
        """The Alertmanager had the alert and no longer has it, so this process or a peer has ended it."""
        if entry.resolved_at is None:
            entry.resolved_at = now
        self._held_since.pop(fingerprint, None)
        if not self._has_end(fingerprint):
            self._sent[fingerprint] = _Sent(now, _content(entry, bodies.NO_ROLE))

    def _has_end(self, fingerprint: Fingerprint) -> bool:
        return fingerprint in self._sent and self._sent[fingerprint].content.is_end

    def _lacks(self, fingerprint: Fingerprint, entry: OutboxEntry, role: bodies.IncidentRole, now: float) -> bool:
        if not entry.is_firing:
            return not entry.is_waiting and self.url in entry.holders and not self._has_end(fingerprint)
        sent = self._sent.get(fingerprint)
        # All alerts are repeated in the same moment, which takes one request.
        return (
            sent is None or sent.content != _content(entry, role) or now // RESEND_SECONDS != sent.at // RESEND_SECONDS
        )
