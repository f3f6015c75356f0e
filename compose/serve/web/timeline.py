"""The timeline of an incident: its alerts, the messages that were sent, and the answers. Pure."""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from compose.serve.evidence.exchanges import StoredExchange
from compose.serve.incidents.sent import AnswerKind, MessageKind
from compose.serve.messages.fields import name_of
from telemetry.alerting.records import AlertRecord, Ending

_TOGETHER_SECONDS = 30.0
"""The changes of one alert in this time share a line, so that a large incident does not bury its messages."""
_NAMES_MAX = 3
_ANSWERS = {
    AnswerKind.ACKNOWLEDGED.value: "Acknowledged by {}",
    AnswerKind.UNDONE.value: "Acknowledgement undone by {}",
    AnswerKind.QUIET.value: "Quiet for 1 hour, set by {}",
    AnswerKind.QUIET_ENDED.value: "Quiet hour ended by {}",
}


class TimelineEntry(NamedTuple):
    """A line of the timeline. *style* is "alert", "message" or "answer"."""

    at: float
    style: str
    text: str


class _AlertChange(NamedTuple):
    at: float
    word: str
    records: list[AlertRecord]


def timeline_of(
    records: Sequence[AlertRecord], exchanges: Sequence[StoredExchange], *, is_standalone: bool
) -> list[TimelineEntry]:
    """Return the lines in order. Unless `serve` *is_standalone*, it knows only that Alertmanager got a message."""
    alerts = [TimelineEntry(change.at, "alert", _change_text(change)) for change in _changes(records)]
    answers = [
        TimelineEntry(each.at, "answer", _ANSWERS[each.kind].format(each.person))
        for each in exchanges
        if each.kind in _ANSWERS
    ]
    messages = _messages(exchanges, "sent" if is_standalone else "sent to Alertmanager")
    return sorted((*alerts, *messages, *dict.fromkeys(answers)), key=lambda entry: entry.at)


def ending_words(record: AlertRecord) -> str:
    """Return how a record ended."""
    if record.ending is None or record.ending is Ending.RECOVERED:
        return "resolved"
    if record.ending is Ending.EXPIRED:
        return "expired without a recovery"
    return f"ended ({record.ending.value})"


def _changes(records: Sequence[AlertRecord]) -> list[_AlertChange]:
    starts = [_AlertChange(record.opened_at, "fired", [record]) for record in records]
    ends = [_AlertChange(record.ended_at, ending_words(record), [record]) for record in records if record.ended_at]
    joined: list[_AlertChange] = []
    for change in sorted((*starts, *ends), key=lambda change: change.at):
        if joined and _is_alike(joined[-1], change):
            joined[-1].records.extend(change.records)
        else:
            joined.append(change)
    return joined


def _is_alike(first: _AlertChange, later: _AlertChange) -> bool:
    is_same = (first.word, first.records[0].alert) == (later.word, later.records[0].alert)
    return is_same and later.at - first.at <= _TOGETHER_SECONDS


def _change_text(change: _AlertChange) -> str:
    first = change.records[0]
    if first.is_of_unreachable_region:
        return "The region stopped answering" if change.word == "fired" else "The region has a leader again"
    if not first.subject:
        return f"{first.alert} {change.word}"
    names = list(dict.fromkeys(map(name_of, change.records)))
    more = f" and {len(names) - _NAMES_MAX} more" if len(names) > _NAMES_MAX else ""
    return f"{first.alert} {change.word} for {', '.join(names[:_NAMES_MAX])}{more}"


def _messages(exchanges: Iterable[StoredExchange], sent: str) -> Iterator[TimelineEntry]:
    was_page = None
    for exchange in exchanges:
        has_risen = exchange.is_page and was_page is False
        if exchange.kind == MessageKind.END.value:
            name = "Notification of the end"
        elif exchange.kind == MessageKind.FIRST.value or has_risen:
            name = "Critical notification" if exchange.is_page else "Warning"
        elif exchange.kind == MessageKind.UPDATE.value:
            name = "Update"
        elif exchange.kind == MessageKind.REMINDER.value:
            name = "Reminder"
        else:
            continue
        was_page = exchange.is_page
        yield TimelineEntry(exchange.at, "message", f"{name} {sent}")
