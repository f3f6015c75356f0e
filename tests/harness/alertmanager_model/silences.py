"""Silences. Source: silence/silence.go, and the handlers in api/v2/api.go."""

from dataclasses import replace
from datetime import timedelta

from tests.harness.alertmanager_model.refusals import refusal

RETENTION = timedelta(hours=120)


class Silences:
    """An expired silence stays known for `RETENTION`. *ids* yields new ids, and *now* is always a datetime."""

    def __init__(self, ids, version):
        self._ids = ids
        self._version = version
        self._unexpired = {}
        self._expired = {}

    def copy(self):
        copy = Silences(self._ids, self._version)
        copy._unexpired = dict(self._unexpired)
        copy._expired = dict(self._expired)
        return copy

    def listed(self, now):
        """Return the active and pending silences, sorted as the product's client sorts them."""
        self._move_expired(now)
        silences = sorted(self._unexpired.values(), key=lambda silence: (silence.ends_at, silence.id))
        return [replace(silence, state="pending" if now < silence.starts_at else "active") for silence in silences]

    def covering(self, labels, now):
        active = (silence for silence in self._unexpired.values() if silence.starts_at <= now < silence.ends_at)
        return [silence for silence in active if silence.covers(labels)]

    def post(self, silence, now):
        """Add or update *silence*, and return its id. An update that would change the past makes a new silence."""
        _validate(silence, now)
        if silence.id and not self.knows(silence.id):
            raise refusal(404, "unknown silence")
        self._move_expired(now)
        old = self._unexpired.get(silence.id)
        if old and _can_update(old, silence, now):
            self._unexpired[silence.id] = silence
            return silence.id
        if old:
            self.expire(old.id, now)
        return self.add(silence, now)

    def add(self, silence, now):
        silence_id = next(self._ids)
        self._unexpired[silence_id] = replace(silence, id=silence_id, starts_at=max(silence.starts_at, now))
        return silence_id

    def expire(self, silence_id, now):
        """End a silence. It is no error if it has expired already."""
        if not self.knows(silence_id):
            raise refusal(self._version.unknown_silence_status, "unknown silence")
        if silence := self._unexpired.pop(silence_id, None):
            self._expired[silence_id] = min(silence.ends_at, now)

    def collect(self, now):
        self._move_expired(now)
        self._expired = {key: ended_at for key, ended_at in self._expired.items() if now < ended_at + RETENTION}

    def knows(self, silence_id):
        return silence_id in self._unexpired or silence_id in self._expired

    def _move_expired(self, now):
        for silence in list(self._unexpired.values()):
            if silence.ends_at <= now:
                self.expire(silence.id, now)


def _validate(silence, now):
    if silence.ends_at <= silence.starts_at:
        raise refusal(400, "the silence ends before it starts")
    if silence.ends_at <= now:
        raise refusal(400, "the silence has already ended")
    if silence.covers({}):
        raise refusal(400, "the silence covers an alert without labels")


def _can_update(old, new, now):
    if old.matchers != new.matchers:
        return False
    if now < old.starts_at:
        return now <= new.starts_at
    return int(old.starts_at.timestamp()) == int(new.starts_at.timestamp())
