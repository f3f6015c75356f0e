"""Decides when a group of alerts is notified, with the groups and inhibitions of Outrider's routes. Pure."""

import dataclasses
import hashlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple

from msgspec.structs import replace

from alert_rules.alerts import silenced_by
from alert_rules.alerts.blindness import BLIND
from alert_rules.choices.settings import Choice
from compose.serve.notify import links, reminders, texts
from compose.serve.notify.notifications import Notification, NotificationState, NotifiedIncident
from compose.serve.notify.notified import NotifiedIncidents
from compose.serve.notify.reminders import Reminder
from compose.serve.notify.silences import SilenceKind, fault_of
from compose.serve.outbox.entries import OutboxEntry
from compose.serve.outbox.message import began_at
from compose.serve.outbox.outbox import Outbox
from telemetry.alerting.alerts import BY_NAME, JOBS_UNWATCHED
from telemetry.alerting.records import AlertRecord
from telemetry.shared.commands import Place

NOTIFIED = "notify"
"""The holder of an entry whose end must be notified."""
GATHER_SECONDS = 2.0
"""Alerts of one group that begin within this time share a message."""
STARTING_SECONDS = 300.0
"""Nothing repeats this soon after a start. Its outage may have ended while `serve` was stopped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Moment:
    now: float
    place: Place
    is_blind: bool
    firing: frozenset[str]
    """The names of the firing alerts."""
    paging: frozenset[str]


class Recipients(Enum):
    """The services that get a notification."""

    ALL = auto()
    PROGRAMS = auto()
    """It only confirms what the last one has told a person."""
    NOT_PAGERS = auto()


class Written(NamedTuple):
    """A new notification."""

    notification: Notification
    recipients: Recipients = Recipients.ALL
    is_repeat: bool = False
    """Whether it has no news. A service that lacks the earlier message does not need it."""


class Groups:
    """Follows *outbox*. *open_groups* has the last notification of each group that has not resolved."""

    def __init__(
        self, outbox: Outbox, open_groups: dict[str, Notification], notified: NotifiedIncidents, now: float
    ) -> None:
        self.open = open_groups
        self.notified = notified
        self.has_signed_links = True
        self._outbox = outbox
        self._started_at = self._now = now

    def due(self, now: float, place: Place, *, is_blind: bool) -> Iterator[Written]:
        """Yield the new notifications. *is_blind* means that no job can be read."""
        self._now = now
        self.notified.forget_expired(now)
        self._mute()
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
            expiry = texts.expiry_of(self.open.pop(group), now)
            self.notified.note(expiry, now)
            yield Written(expiry)
        for group, members in groups.items():
            if written := self._next(group, members, moment):
                yield written

    def entries_of(self, key: str) -> list[OutboxEntry]:
        """Return the notified entries of the open incident with this *key*."""
        groups = {group for group, last in self.open.items() if last.incident == key}
        entries = self._outbox.entries.values()
        return [entry for entry in entries if NOTIFIED in entry.holders and _group_of(entry) in groups]

    def quiet_until(self, entry: OutboxEntry) -> float:
        """Return when the last silence that covers *entry* ends, or 0."""
        silences = self.notified.covering(entry, self._now, is_notified=NOTIFIED in entry.holders)
        return max((silence.ends_at for silence in silences), default=0.0)

    def going_on(self) -> set[str]:
        """Return the notified incidents with an outage that has not ended."""
        down = {_group_of(entry) for entry in self._outbox.entries.values() if self._outbox.is_down(entry)}
        return {last.incident for group, last in self.open.items() if group in down}

    def is_down_again(self, end: Notification) -> bool:
        """Return whether a subject of the ended incident is in a later outage."""
        outbox = self._outbox
        down = {outbox.subject_of(entry.labels) for entry in outbox.entries.values() if not entry.record.ended_at}
        return any(outbox.subject_of(alert.labels) in down for alert in end.alerts)

    def _mute(self) -> None:
        """Hide the silenced entries that nobody knows of. One that was notified stays, so that its end is sent."""
        silences = self.notified.active(self._now)
        silenced = [entry for entry in self._outbox.entries.values() if self.quiet_until(entry)] if silences else []
        for entry in silenced:
            entry.was_silenced = True
        jobs = [silence.subject for silence in silences if silence.kind is SilenceKind.JOB]
        self._outbox.mute((entry for entry in silenced if NOTIFIED not in entry.holders), jobs)

    def _next(self, group: str, members: Sequence[OutboxEntry], moment: _Moment) -> Written | None:
        last = self.open.get(group)
        change = self._change(members, moment)
        if last is None and not change.new:
            if not any(entry.is_firing for entry in members):
                _forget(change.ended)
            return None
        is_new_page = any(map(_is_unannounced_page, change.new)) or _becomes_page(last, change)
        reminder = None if last is None or is_new_page else self._reminder(self.notified.of(last), change, moment.now)
        if reminder is None and not self._is_due(last, change, members, moment.now, is_loud=is_new_page):
            return None
        visible = [entry for entry in members if not self._outbox.is_muted(entry)]
        change = dataclasses.replace(change, reminder=reminder.value if reminder else "")
        notification = texts.NotificationWriter(self._outbox, moment.place, moment.now).notification(
            change, visible, is_first=last is None
        )
        is_loud = is_new_page or (reminder is not None and change.is_page)
        notification = self._addressed(replace(notification, is_loud=is_loud), group, last)
        recipients = self._recipients(last, notification, change, reminder)
        is_news = is_new_page or (bool(change.new) and recipients is Recipients.ALL)
        self._note(notification, change, reminder, is_news=is_news)
        if change.firing:
            self.open[group] = notification
        else:
            del self.open[group]
        is_repeat = reminder in {Reminder.NOT_ACKNOWLEDGED, Reminder.STILL_OPEN} and not (change.new or change.ended)
        return Written(notification, recipients, is_repeat)

    def _addressed(self, notification: Notification, group: str, last: Notification | None) -> Notification:
        """Return *notification* with its keys, and with its link signed."""
        keys = self._keys(group, last, notification)
        link = notification.link
        if link and self.has_signed_links:
            link = links.signed(link, keys[0], self.notified.secret)
        return replace(notification, keys=keys, link=link)

    def _recipients(
        self, last: Notification | None, update: Notification, change: texts.GroupChange, reminder: Reminder | None
    ) -> Recipients:
        if last is None or reminder is None:
            return Recipients.PROGRAMS if _only_confirms(last, update, change) else Recipients.ALL
        is_for_pagers = reminders.is_for_pagers(reminder, self.notified.of(last), self._outbox.messages.settings.times)
        return Recipients.ALL if is_for_pagers or change.new or change.ended else Recipients.NOT_PAGERS

    def _note(
        self, notification: Notification, change: texts.GroupChange, reminder: Reminder | None, *, is_news: bool
    ) -> None:
        """Record what *notification* tells. Nobody has acknowledged what *is_news*."""
        since = min((began_at(entry.record) for entry in change.firing), default=notification.at)
        incident = self.notified.note(notification, since)
        incident.faults = tuple(sorted({*incident.faults, *(fault_of(entry.record) for entry in change.firing)}))
        if is_news:
            incident.acknowledged_at, incident.acknowledged_by = 0.0, ""
        if notification.is_loud or not change.is_page:
            incident.reminded_at = notification.at
            incident.repeats = incident.repeats + 1 if reminder is Reminder.NOT_ACKNOWLEDGED else 0
        _forget(change.ended)
        for entry in change.firing:
            entry.holders[NOTIFIED] = ""
            entry.was_silenced = bool(self.quiet_until(entry))
            reminders.note_run(incident, entry.record.evidence)

    def _reminder(self, incident: NotifiedIncident, change: texts.GroupChange, now: float) -> Reminder | None:
        """Return why a message about *incident* is due, even if none of its alerts has changed."""
        audible = [entry for entry in change.firing if _goes_on(entry) and not self.quiet_until(entry)]
        if not audible:
            return None
        latest = audible[0].record.evidence
        if not incident.run:
            reminders.note_run(incident, latest)  # An older release has reported it.
        if reminders.is_run_due(incident, latest, now):
            return Reminder.FAILED_RUN
        if abs(now - self._started_at) < STARTING_SECONDS:
            return None
        if any(entry.was_silenced and not entry.record.ended_at for entry in audible):
            return Reminder.SILENCE_ENDED
        if (
            change.is_page
            and not any(entry.is_page for entry in audible)
            and any(each.is_page for each in change.firing)
        ):
            return None  # Its pages are silenced or over.
        return reminders.repeat_due(incident, self._outbox.messages.settings.times, now)

    def _change(self, members: Sequence[OutboxEntry], moment: _Moment) -> texts.GroupChange:
        firing = []
        new = []
        ended = []
        for entry in members:
            inhibitors = silenced_by(entry.record.alert)
            if NOTIFIED not in entry.holders:
                is_held = self._outbox.is_muted(entry) or not moment.firing.isdisjoint(inhibitors)
                if entry.is_firing and not entry.record.ended_at and not is_held:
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
        key = links.KEY_PREFIX + hashlib.sha256(identity.encode()).hexdigest()[:24]
        if last is None:
            return (key,)
        if last.state is NotificationState.WARNING and notification.state is NotificationState.CRITICAL:
            return (*last.keys, key)
        return last.keys


def group_of_record(record: AlertRecord) -> str:
    """Return the name of the group in which *record* is notified."""
    return record.incident if record.together else _own_group(record, record.incident)


def _group_of(entry: OutboxEntry) -> str:
    return entry.incident or _own_group(entry.record, entry.labels.get("incident", ""))


def _own_group(record: AlertRecord, number: str) -> str:
    return repr((record.alert, *record.job, number))


def _goes_on(entry: OutboxEntry) -> bool:
    """An entry whose job works again keeps firing for as long as its culprit is down."""
    return not entry.record.ended_at or bool(entry.record.culprit)


def _becomes_page(last: Notification | None, change: texts.GroupChange) -> bool:
    is_page = change.is_page and any(map(_goes_on, change.firing))
    return is_page and (last is None or last.state is not NotificationState.CRITICAL)


def _is_unannounced_page(entry: OutboxEntry) -> bool:
    """The first page of an incident has already woken somebody for its cause, and for the jobs that it names."""
    record = entry.record
    is_announced = record.shared_incident is not None and (not record.job or record.shared_incident.names(record.job))
    return entry.is_page and (entry.is_relapse or entry.was_silenced or not is_announced)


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
    if details is None or entry.is_relapse or entry.was_silenced:
        return False
    return not record.job or record.job in details.jobs


def _forget(ended: Sequence[OutboxEntry]) -> None:
    for entry in ended:
        del entry.holders[NOTIFIED]
