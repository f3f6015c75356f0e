"""Writes a group of alerts as one notification, in the layout of Outrider's templates for Alertmanager. Pure."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from msgspec.structs import replace

from alert_rules.alertmanager.templates import HAS_EXPIRED, INCIDENT_IS_OVER
from compose.serve.notify.notifications import ListedAlert, Notification, NotificationState
from compose.serve.outbox.entries import OutboxEntry
from compose.serve.outbox.outbox import Outbox
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.records import CAUSE_MARK, AlertRecord, Ending
from telemetry.shared.commands import Place
from telemetry.shared.durations import go_duration

ALERTS_MAX = 100
"""The most names in one list, and the most alerts in the JSON of one notification."""
DESCRIBED_MAX = 3
"""How many groups of a job get their own text."""
LATE_SECONDS = 60.0
DOWN_AGAIN = "earlier alert only, failing again:"
_NAME_LETTERS_MAX = 200
_COMMANDS = re.compile(r"(?<=\. )`(?:outrider why|nomad) .*", re.DOTALL)
_WITHOUT_INSTALLATION = {
    "the policy from generated/policy.hcl": "the read-only policy from Outrider's manual",
    " `outrider check` names the missing rules.": "",
    "Run `outrider check`. ": "",
}
"""Advice that needs the full installation, and what takes its place."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupChange:
    """The alerts of one group. *new* is the part of *firing* that no message has reported."""

    firing: Sequence[OutboxEntry]
    new: Sequence[OutboxEntry]
    ended: Sequence[OutboxEntry]
    is_page: bool


class _Text(NamedTuple):
    """The commands about a job have their own line, so that a long cause does not push them out of the message."""

    problem: str
    advice: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class NotificationWriter:
    """Writes the notifications of one region. Their commands go to *place*."""

    outbox: Outbox
    place: Place
    now: float

    def notification(self, change: GroupChange, *, is_first: bool) -> Notification:
        """Return the notification about *change*, still without its keys."""
        shown = sorted(change.firing or change.ended, key=_importance)
        lead = shown[0]
        state = _state(change)
        if not state.is_firing:
            lines = self._end(shown, state)
        elif lead.incident:
            lines = self._incident(shown, change, is_first=is_first)
        else:
            lines = self._alert(shown, change)
        link = self._annotations(lead).get("incident_url")
        alerts = [_listed(entry, "firing") for entry in change.firing]
        alerts += [_listed(entry, "resolved") for entry in change.ended]
        return Notification(
            keys=(),
            at=self.now,
            state=state,
            subject=_one_line(self._subject(shown, state)),
            lines=tuple(map(_one_line, lines)),
            link=f"{link}&fired={int(lead.starts_at)}" if link else "",
            alerts=tuple(alerts[:ALERTS_MAX]),
        )

    def _subject(self, shown: Sequence[OutboxEntry], state: NotificationState) -> str:
        lead = shown[0]
        record = lead.record
        region = f"{self.outbox.messages.cluster}/{self.outbox.messages.region}"
        if lead.incident:
            return f"{record.about} ({region})"
        if title := self._annotations(lead).get("title"):
            more = f", and {len(shown) - 1} more" if len(shown) > 1 else ""
            return f"{title}{more} ({record.alert} in {region})"
        if record.job:
            return _job_subject(shown, state, region)
        if len(shown) > 1:
            return f"{record.alert} ({len(shown)}) in {region}"
        return f"{record.alert} {_name(record)} in {region}" if record.subject else f"{record.alert} in {region}"

    def _alert(self, shown: Sequence[OutboxEntry], change: GroupChange) -> Iterator[str]:
        lead = shown[0]
        if lead.record.job:
            yield from (self._text(entry).problem for entry in shown[:DESCRIBED_MAX])
            yield from _list("More groups", (entry.record.subject[-1] for entry in shown[DESCRIBED_MAX:]))
            yield from _list("Over", (f"group {entry.record.subject[-1]}{_note(entry)}" for entry in change.ended))
        else:
            yield self._text(lead).problem
            if len(shown) > 1:
                yield from _list("Where", (_name(entry.record) for entry in shown))
            yield from _list("Over", (_name(entry.record) + _note(entry) for entry in change.ended))
        yield f"Since: {_minute(min(entry.starts_at for entry in shown))}"
        yield from self._text(lead).advice

    def _incident(self, shown: Sequence[OutboxEntry], change: GroupChange, *, is_first: bool) -> Iterator[str]:
        lead = shown[0].record
        current = [entry.record for entry in shown if self.outbox.is_down(entry)]
        down = [_name(record) for record in current if record.alert == JOB_DOWN.name]
        warned = [_name(record) for record in current if record.job and record.alert != JOB_DOWN.name]
        if (
            is_first
            and lead.shared_incident
            and lead.shared_incident.jobs
            and not set(lead.shared_incident.jobs.split(", ")) <= {*down, *warned}
        ):
            yield f"Affected: {lead.shared_incident.jobs}"
        if not is_first:
            yield from _list("New", (_name(entry.record) for entry in change.new))
        still_named = set(map(_name, current))
        over = (entry for entry in (*shown, *change.ended) if not self.outbox.is_down(entry))
        yield from _list(
            "Over", (_name(entry.record) + _note(entry) for entry in over if _name(entry.record) not in still_named)
        )
        yield from _list("Down", down)
        yield from _list("With warnings", warned)
        if not lead.ended_at:
            is_cause = not lead.job or lead.job == lead.culprit
            text = self._text(shown[0])
            yield text.problem if is_cause else f"For example: {text.problem}"
            yield from text.advice
        yield f"Since: {_minute(_start(shown))}. An update can take five minutes."

    def _end(self, shown: Sequence[OutboxEntry], state: NotificationState) -> Iterator[str]:
        lead = shown[0]
        if state is NotificationState.EXPIRED:
            yield HAS_EXPIRED
        if lead.incident:
            yield INCIDENT_IS_OVER
            yield from _list(
                "Last to end", (_name(entry.record) + _note(entry) for entry in shown if entry.record.subject)
            )
        elif lead.record.job:
            yield from (
                f"It was: {self._annotations(entry)['summary']}{_note(entry)}" for entry in shown[:DESCRIBED_MAX]
            )
        else:
            yield f"It was: {lead.record.title or self._annotations(lead)['summary']}{_note(lead)}"
            if len(shown) > 1:
                yield from _list("Where", (_name(entry.record) for entry in shown))
        start = _start(shown)
        end = max(entry.record.ended_at for entry in shown)
        yield f"Lasted: {_minute(start)} until {_minute(end)} ({go_duration(end - start)})"

    def _text(self, entry: OutboxEntry) -> _Text:
        """A record's own title is more exact than the summary of its alert."""
        annotations = self._annotations(entry)
        description = annotations["description"]
        summary = annotations["summary"]
        if commands := entry.record.job and _COMMANDS.search(description):
            return _Text(f"{summary} {description[: commands.start()]}", (f"What to do: {commands[0]}",))
        for advice, replacement in _WITHOUT_INSTALLATION.items():
            description = description.replace(advice, replacement)
        return _Text(description if entry.record.title else f"{summary} {description}")

    def _annotations(self, entry: OutboxEntry) -> Mapping[str, str]:
        messages = self.outbox.messages
        if entry.record.alert not in messages.rules:
            return {"summary": entry.record.about or entry.record.alert, "description": ""}
        return messages.message(entry.record, self.place, self.outbox.instance).annotations


def expiry_of(last: Notification, now: float) -> Notification:
    """Return the end of a group whose alerts were lost with a damaged file."""
    return replace(last, at=now, state=NotificationState.EXPIRED, lines=(HAS_EXPIRED,), is_loud=False, alerts=())


def as_sent(notification: Notification, now: float, *, is_over: bool, is_down_again: bool) -> Notification:
    """Return *notification* as it goes out at *now*.

    An outage that is already over wakes nobody. An end can arrive after the next page, and must not read as its end.
    """
    late = f"This message is late. It was written at {_minute(notification.at)}"
    if notification.state.is_firing and is_over:
        lines = (f"{late}, and the alert has ended.", *notification.lines)
        return replace(notification, lines=lines, is_loud=False, is_outdated=True)
    if is_down_again:
        lines = (f"{late}, and a new alert has opened.", *notification.lines)
        return replace(notification, subject=f"{DOWN_AGAIN} {notification.subject}", lines=lines)
    if now - notification.at > LATE_SECONDS:
        return replace(notification, lines=(f"{late}.", *notification.lines))
    return notification


def _state(change: GroupChange) -> NotificationState:
    if change.firing:
        return NotificationState.CRITICAL if change.is_page else NotificationState.WARNING
    has_expired = any(entry.record.ending is Ending.EXPIRED for entry in change.ended)
    return NotificationState.EXPIRED if has_expired else NotificationState.RESOLVED


def _importance(entry: OutboxEntry) -> tuple[bool, bool, bool, tuple[str, ...]]:
    """Sort open alerts first, and among them the cause and the pages."""
    record = entry.record
    is_cause = not record.job or record.job == record.culprit
    return bool(record.ended_at), not is_cause, not entry.is_page, record.subject


def _job_subject(shown: Sequence[OutboxEntry], state: NotificationState, region: str) -> str:
    """An end names its group, because another group can be down in a shared incident."""
    record = shown[0].record
    subject = f"{record.alert} {_name(record)}"
    if len(shown) > 1:
        subject += f" ({len(shown)} groups)"
    elif not state.is_firing and record.subject != record.job:
        subject += f" (group {record.subject[-1][:_NAME_LETTERS_MAX]})"
    if state.is_firing and record.is_flapping:
        subject += " is flapping"
    subject += f" in {region}"
    if state.is_firing and record.details and record.details.unmarked:
        culprit = record.cause.partition(CAUSE_MARK)[2].partition(". ")[0]
        subject += f": {culprit.removesuffix('.')[:_NAME_LETTERS_MAX]}"
    return subject


def _name(record: AlertRecord) -> str:
    return "/".join(record.job or record.subject[:1])[:_NAME_LETTERS_MAX] or record.alert


def _note(entry: OutboxEntry) -> str:
    ending = entry.record.ending
    return "" if ending is None or ending is Ending.RECOVERED else f" ({ending.value}, not recovered)"


def _list(label: str, names: Iterable[str]) -> Iterator[str]:
    distinct = list(dict.fromkeys(names))
    if distinct:
        more = f" and {len(distinct) - ALERTS_MAX} more" if len(distinct) > ALERTS_MAX else ""
        yield f"{label}: {', '.join(distinct[:ALERTS_MAX])}{more}"


def _listed(entry: OutboxEntry, status: str) -> ListedAlert:
    return ListedAlert(status=status, labels=entry.labels, cause=entry.record.stated_cause)


def _start(shown: Sequence[OutboxEntry]) -> float:
    return min(
        entry.record.shared_incident.opened_at if entry.record.shared_incident else entry.starts_at for entry in shown
    )


def _minute(seconds: float) -> str:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M} UTC"


def _one_line(text: str) -> str:
    """A name must not add a line, or change the direction of the text."""
    return "".join(letter if letter.isprintable() else " " for letter in text).strip()
