"""Decides when a group of alerts is notified, with the groups and inhibitions of Outrider's routes. Pure."""

import hashlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec.structs import replace

from alert_rules.alerts import silenced_by
from alert_rules.alerts.blindness import BLIND
from alert_rules.choices.settings import Choice
from compose.serve.notify import texts
from compose.serve.notify.notifications import Notification, NotificationState
from compose.serve.outbox.entries import OutboxEntry
from compose.serve.outbox.outbox import Outbox
from telemetry.alerting.alerts import BY_NAME, JOBS_UNWATCHED
from telemetry.shared.commands import Place

NOTIFIED = "notify"
"""The holder of an entry whose end must be notified."""
GATHER_SECONDS = 2.0
"""Alerts of one group that begin within this time share a message."""
STARTING_SECONDS = 300.0
"""No page repeats this soon after a start. Its outage may have ended while `serve` was stopped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Moment:
    now: float
    place: Place
    is_blind: bool
    firing: frozenset[str]
    """The names of the firing alerts."""
    paging: frozenset[str]


class Written(NamedTuple):
    """A new notification. Unless it *is_news*, it only confirms what the last one has told a person."""

    notification: Notification
    is_news: bool = True


class Groups:
    """Follows *outbox*. *open_groups* has the last notification of each group that has not resolved."""

    def __init__(self, outbox: Outbox, open_groups: dict[str, Notification], now: float) -> None:
        self.open = open_groups
        self._outbox = outbox
        self._started_at = now

    def due(self, now: float, place: Place, *, is_blind: bool) -> Iterator[Written]:
        """Yield the new notifications. *is_blind* means that no job can be read."""
        self._outbox.release(now, [NOTIFIED])
        firing = [entry for entry in self._outbox.entries.values() if entry.is_firing]
        moment = _Moment(
            now=now,
            place=place,
            is_blind=is_blind,
            firing=frozenset(entry.record.alert for entry in firing),
            paging=frozenset(entry.record.alert for entry in firing if entry.is_page),
        )
        groups = defaultdict(list)
        for entry in self._outbox.entries.values():
            groups[_group_of(entry)].append(entry)
        for group in sorted(self.open.keys() - groups.keys()):
            yield Written(texts.expiry_of(self.open.pop(group), now))
        for group, members in groups.items():
            if written := self._next(group, members, moment):
                yield written

    def going_on(self) -> set[str]:
        """Return the notified incidents with an outage that has not ended."""
        down = {_group_of(entry) for entry in self._outbox.entries.values() if self._outbox.is_down(entry)}
        return {last.incident for group, last in self.open.items() if group in down}

    def is_down_again(self, end: Notification) -> bool:
        """Return whether a subject of the ended incident is in a later outage."""
        outbox = self._outbox
        down = {outbox.subject_of(entry.labels) for entry in outbox.entries.values() if not entry.record.ended_at}
        return any(outbox.subject_of(alert.labels) in down for alert in end.alerts)

    def _next(self, group: str, members: Sequence[OutboxEntry], moment: _Moment) -> Written | None:
        last = self.open.get(group)
        change = self._change(members, moment)
        if last is None and not change.new:
            if not any(entry.is_firing for entry in members):
                _forget(change.ended)
            return None
        is_loud = any(map(_is_unannounced_page, change.new)) or self._pages_again(last, change, moment.now)
        if not self._is_due(last, change, members, moment.now, is_loud=is_loud):
            return None
        notification = texts.NotificationWriter(self._outbox, moment.place, moment.now).notification(
            change, members, is_first=last is None
        )
        notification = replace(notification, keys=self._keys(group, last, notification), is_loud=is_loud)
        _forget(change.ended)
        for entry in change.firing:
            entry.holders[NOTIFIED] = ""
        if change.firing:
            self.open[group] = notification
        else:
            del self.open[group]
        return Written(notification, is_news=not _only_confirms(last, notification, change))

    def _change(self, members: Sequence[OutboxEntry], moment: _Moment) -> texts.GroupChange:
        firing = []
        new = []
        ended = []
        for entry in members:
            inhibitors = silenced_by(entry.record.alert)
            if NOTIFIED not in entry.holders:
                if entry.is_firing and not entry.record.ended_at and moment.firing.isdisjoint(inhibitors):
                    firing.append(entry)
                    new.append(entry)
            elif entry.is_firing or not moment.paging.isdisjoint(inhibitors):
                firing.append(entry)  # The end of a warning must not arrive during the page that inhibits it.
            else:
                ended.append(entry)
        is_page = any(entry.is_page or self._is_long_unwatched(entry, moment) for entry in firing)
        return texts.GroupChange(firing=firing, new=new, ended=ended, is_page=is_page)

    def _is_long_unwatched(self, entry: OutboxEntry, moment: _Moment) -> bool:
        """No Prometheus can fire OutriderBlind, so the warning about unwatched jobs becomes the page."""
        record = entry.record
        if record.alert != JOBS_UNWATCHED.name or record.ended_at or not moment.is_blind:
            return False
        choice = self._outbox.messages.settings.choices.get(BLIND.alert, Choice())
        hold_seconds = BLIND.hold_seconds if choice.hold_seconds is None else choice.hold_seconds
        blind_seconds = moment.now - record.opened_at + JOBS_UNWATCHED.for_seconds
        return choice.enabled and blind_seconds >= hold_seconds

    def _pages_again(self, last: Notification | None, change: texts.GroupChange, now: float) -> bool:
        """Return whether a page must be loud although it has no new critical alert."""
        if not change.is_page or all(entry.record.ended_at and not entry.record.culprit for entry in change.firing):
            return False
        if last is None or last.state is not NotificationState.CRITICAL:
            return True
        is_old = abs(now - last.at) >= self._outbox.messages.settings.times.repeat_interval_seconds
        return is_old and abs(now - self._started_at) >= STARTING_SECONDS

    def _is_due(
        self,
        last: Notification | None,
        change: texts.GroupChange,
        members: Sequence[OutboxEntry],
        now: float,
        *,
        is_loud: bool,
    ) -> bool:
        if not change.firing:
            is_going_on = any(entry.incident and entry.resolved_at is None for entry in members)
            return bool(change.ended) and not is_going_on
        if change.new and not any(abs(now - (entry.announced_at or 0.0)) >= self._wait(entry) for entry in change.new):
            return False
        if last is None or is_loud:
            return True
        # The outbox paces a shared incident, and a job has few groups.
        first = change.firing[0]
        is_paced = bool(first.incident or first.record.job)
        has_waited = abs(now - last.at) >= self._outbox.messages.settings.times.group_interval_seconds
        return bool(change.new or change.ended) and (is_paced or has_waited)

    def _wait(self, entry: OutboxEntry) -> float:
        """Return how long *entry* waits for the other alerts of its group, and for one that inhibits it."""
        alert = entry.record.alert
        if silenced_by(alert):
            return self._outbox.messages.settings.times.group_wait_seconds
        return 0.0 if BY_NAME[alert].skips_group_wait and not entry.incident else GATHER_SECONDS

    def _keys(self, group: str, last: Notification | None, notification: Notification) -> tuple[str, ...]:
        """A warning that becomes a page gets a second key, because a pager stays silent about a known incident."""
        messages = self._outbox.messages
        identity = repr((messages.cluster, messages.region, group, notification.at))
        key = "outrider-" + hashlib.sha256(identity.encode()).hexdigest()[:24]
        if last is None:
            return (key,)
        if last.state is NotificationState.WARNING and notification.state is NotificationState.CRITICAL:
            return (*last.keys, key)
        return last.keys


def _group_of(entry: OutboxEntry) -> str:
    record = entry.record
    return entry.incident or repr((record.alert, *record.job, entry.labels.get("incident", "")))


def _is_unannounced_page(entry: OutboxEntry) -> bool:
    """The first page of an incident has already woken somebody for its cause, and for the jobs that it names."""
    record = entry.record
    is_announced = record.shared_incident is not None and (not record.job or record.shared_incident.names(record.job))
    return entry.is_page and (entry.is_relapse or not is_announced)


def _only_confirms(last: Notification | None, update: Notification, change: texts.GroupChange) -> bool:
    """Return whether *update* only adds alerts about what the title or the list of the first message has named.

    That message of a lost client names the jobs that ran there, so it is news if one of them then goes down.
    """
    if last is None or update.is_loud or change.ended or update.title != last.title:
        return False
    if any(entry.record.ended_at for entry in change.firing) or not _is_led_by_job(update, change):
        return False
    return all(_was_named(entry) for entry in change.new)


def _is_led_by_job(update: Notification, change: texts.GroupChange) -> bool:
    return any(entry.record.job and entry.record.alert == update.alert for entry in change.firing)


def _was_named(entry: OutboxEntry) -> bool:
    record = entry.record
    details = record.shared_incident.details if record.shared_incident else None
    return details is not None and not entry.is_relapse and (not record.job or record.job in details.jobs)


def _forget(ended: Sequence[OutboxEntry]) -> None:
    for entry in ended:
        del entry.holders[NOTIFIED]
