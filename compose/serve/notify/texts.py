"""Prints the messages of a group of alerts as one notification. `message.tmpl` does the same in Alertmanager. Pure."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from compose.serve.notify.notifications import Notification, NotificationState, NotifiedAlert
from compose.serve.outbox.entries import OutboxEntry
from compose.serve.outbox.incident_message import shortened
from compose.serve.outbox.leads import incident_lead
from compose.serve.outbox.message import LATE_AND_OVER, Message, minute, name_of
from compose.serve.outbox.outbox import Outbox
from telemetry.alerting.records import Ending
from telemetry.shared.commands import Place
from telemetry.shared.durations import short_duration

ALERTS_MAX = 100
"""The most alerts in the JSON of one notification."""
LATE_SECONDS = 60.0
DOWN_AGAIN = "earlier alert only, failing again:"


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupChange:
    """The alerts of one group. *new* is the part of *firing* that no message has reported."""

    firing: Sequence[OutboxEntry]
    new: Sequence[OutboxEntry]
    ended: Sequence[OutboxEntry]
    is_page: bool
    reminder: str = ""
    """Why the message is sent although no alert has changed."""


@dataclass(frozen=True, slots=True)
class NotificationWriter:
    """Writes the notifications of one region. Their commands go to *place*."""

    outbox: Outbox
    place: Place
    now: float

    def notification(self, change: GroupChange, members: Sequence[OutboxEntry], *, is_first: bool) -> Notification:
        """Return the notification about *change* in the group of *members*, still without its keys."""
        shown = sorted(change.firing or change.ended, key=_order)
        lead, message = self._lead(shown, members, is_first=is_first)
        others = [] if message.is_of_incident else [entry for entry in shown if entry is not lead]
        if change.firing or message.end is None:
            state = NotificationState.CRITICAL if change.is_page else NotificationState.WARNING
            word, headline = "", message.effect
            lines = self._firing(message, others, change, is_first=is_first)
        else:
            state = NotificationState.EXPIRED if message.end.word == Ending.EXPIRED.word else NotificationState.RESOLVED
            word, headline = message.end.word, message.end.outcome
            lines = self._ended(message, message.end.detail, others)
        more = f", and {len(others)} more" if others else ""
        place = f" in {message.place}" if message.place else ""
        alerts = [_listed(entry, "firing") for entry in change.firing]
        alerts += [_listed(entry, "resolved") for entry in change.ended]
        return Notification(
            keys=(),
            at=self.now,
            state=state,
            word="" if word == state.value else word,
            subject=_one_line(headline + more + place),
            lines=tuple(_one_line(line) for line in lines if line),
            link=f"{message.link}&fired={int(lead.starts_at)}" if message.link else "",
            alert=message.alert,
            alerts=tuple(alerts[:ALERTS_MAX]),
        )

    def _lead(
        self, shown: Sequence[OutboxEntry], members: Sequence[OutboxEntry], *, is_first: bool
    ) -> tuple[OutboxEntry, Message]:
        """Return the entry that the notification begins with, and its message."""
        if not shown[0].incident:
            return shown[0], self._message(shown[0])
        lead = incident_lead(self.outbox, members, shown, is_first=is_first)
        return lead.entry, lead.widened(self._message(lead.entry))

    def _firing(
        self, lead: Message, others: Sequence[OutboxEntry], change: GroupChange, *, is_first: bool
    ) -> Iterator[str]:
        yield lead.first_line
        yield lead.step
        yield f"`{lead.command}`" if lead.command else ""
        over = self._over(change)
        new = change.new if lead.is_of_incident and not is_first else ()
        lists = [
            _list("New", (name_of(entry.record) for entry in sorted(new, key=_order) if entry.record.subject)),
            _list("Over", over),
            _affected(lead),
            _list("Also", (name_of(entry.record) for entry in others)),
        ]
        yield from lists if any(lists) else [lead.evidence]
        yield from lead.other_causes
        yield f"{change.reminder} It began {short_duration(self.now - lead.since)} ago." if change.reminder else ""
        yield f"Since: {minute(lead.since)}"

    def _over(self, change: GroupChange) -> list[str]:
        """Return the names of what has ended, unless another alert of the group still fires for it."""
        down = set()
        over = list(change.ended)
        for entry in change.firing:
            if entry.incident and not self.outbox.is_down(entry):
                over.append(entry)
            else:
                down.add(name_of(entry.record))
        ended = (entry for entry in sorted(over, key=lambda entry: entry.record.subject) if entry.record.subject)
        return [self._message(entry).name_with_end for entry in ended if name_of(entry.record) not in down]

    def _ended(self, lead: Message, detail: str, others: Sequence[OutboxEntry]) -> Iterator[str]:
        yield detail
        yield f"It was: {lead.first_line}" if lead.cause else ""
        yield _affected(lead)
        yield _list("Also", (self._message(entry).name_with_end for entry in others))

    def _message(self, entry: OutboxEntry) -> Message:
        return self.outbox.messages.message(entry.record, self.place, self.outbox.instance)


def expiry_of(last: Notification, now: float) -> Notification:
    """Return the end of a group whose alerts were lost with a damaged file."""
    lines = (Ending.EXPIRED.explanation,)
    return replace(last, at=now, state=NotificationState.EXPIRED, lines=lines, is_loud=False, alerts=())


def as_sent(notification: Notification, now: float, *, is_over: bool, is_down_again: bool) -> Notification:
    """Return *notification* as it goes out at *now*.

    An outage that is already over wakes nobody. An end can arrive after the next page, and must not read as its end.
    """
    late = f"This message is late. It was written at {minute(notification.at)}"
    if notification.state.is_firing and is_over:
        lines = (f"{late}, and the alert has ended.", *notification.lines)
        subject = f"{LATE_AND_OVER} {notification.subject}"
        return replace(notification, subject=subject, lines=lines, is_loud=False, is_outdated=True)
    if is_down_again:
        lines = (f"{late}, and a new alert has opened.", *notification.lines)
        return replace(notification, subject=f"{DOWN_AGAIN} {notification.subject}", lines=lines)
    if now - notification.at > LATE_SECONDS:
        return replace(notification, lines=(*notification.lines, f"{late}."))
    return notification


def _order(entry: OutboxEntry) -> tuple[bool, tuple[str, ...]]:
    """An end without a recovery comes first, so that the title does not hide it."""
    is_unrecovered = entry.resolved_at is not None and entry.record.ending not in {None, Ending.RECOVERED}
    return not is_unrecovered, entry.record.subject


def _list(label: str, names: Iterable[str]) -> str:
    distinct = list(dict.fromkeys(names))
    return f"{label}: {', '.join(shortened(distinct))}" if distinct else ""


def _affected(message: Message) -> str:
    return f"Affected: {', '.join(message.affected)}" if message.affected else ""


def _listed(entry: OutboxEntry, status: str) -> NotifiedAlert:
    return NotifiedAlert(status=status, labels=entry.labels, cause=entry.record.stated_cause)


def _one_line(text: str) -> str:
    """A name must not add a line, or change the direction of the text."""
    return "".join(letter if letter.isprintable() else " " for letter in text).strip()
