"""The last notification of each group. Source: nflog/nflog.go, and the DedupStage in notify/."""

from typing import NamedTuple

from tests.harness.alertmanager_model.silences import RETENTION


class _Entry(NamedTuple):
    firing: set
    resolved: set
    at: float
    expires_at: float


class NotificationLog:
    """*firing* and *resolved* are sets of identities, so a changed annotation is no news."""

    def __init__(self, entries=()):
        self._entries = dict(entries)

    def copy(self):
        return NotificationLog(self._entries)

    def has_news(self, key, firing, resolved, repeats_before):
        """Return whether the group must notify. A notification from before *repeats_before* is repeated."""
        entry = self._entries.get(key)
        if entry is None:
            return bool(firing)
        if not firing:
            return bool(entry.firing)
        return not (firing <= entry.firing and resolved <= entry.resolved) or entry.at < repeats_before

    def record(self, key, firing, resolved, now, repeat_seconds):
        kept_seconds = min(2 * repeat_seconds, RETENTION.total_seconds())
        self._entries[key] = _Entry(firing, resolved, now, now + kept_seconds)

    def collect(self, now):
        self._entries = {key: entry for key, entry in self._entries.items() if now < entry.expires_at}
