"""Checks what only `serve --notify` promises: each message reaches both services, its order and volume, and the heartbeat.

ntfy refuses at times, and the webhook never does. Both must end up with the same messages, and with those of each
incident in the same order. Only the webhook gets an update that changes nothing but its list of alerts.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from tests.drill.judge.allowances import MARGIN
from tests.drill.judge.reading import lists_of
from tests.drill.judge.violations import Breach
from tests.drill.randomized.findings import Finding, Flaw
from tests.drill.randomized.message_judging import unconfirmed
from tests.drill.randomized.message_texts import is_about, names, words
from tests.drill.randomized.record import CRITICAL, Kind, Message, Record
from tests.drill.randomized.truth import Sight, during

_LATE = "This message is late."
_HAS_ENDED = "the alert has ended"
_DOWN_AGAIN = " earlier alert only, failing again:"
_LATE_AND_OVER = " (late, now over)"
_HEARTBEAT = 60.0
_FAILING = 120.0
"""The heartbeat stops when a service has failed for this long."""


def findings(record: Record, sight: Sight) -> Iterator[Finding]:
    """Yield the broken promises."""
    yield from _repeats(record, _without_confirmations(record))
    yield from _differences(record, sight)
    yield from _heartbeat(record, sight)


def _content(message: Message) -> tuple[str, ...]:
    title = message.title.replace(_DOWN_AGAIN, "").replace(_LATE_AND_OVER, "")
    return title, *(line for line in message.text.splitlines() if not line.startswith(_LATE))


def _without_confirmations(record: Record) -> list[Message]:
    """Return the webhook's messages, but for the updates that add only alerts of jobs that were already named."""
    kept = []
    earlier: dict[str, Message] = {}
    paged: set[tuple[str, str, str, str]] = set()
    for copy in record.copies:
        notices = [notice for notice in record.notices if notice.at == copy.at]
        alerts = {(each.key, each.alert, each.job, each.group) for each in notices if each.is_firing}
        key = next((notice.key for notice in notices), "")
        added = [job for _, _, job, _ in alerts - paged]
        is_confirmation = added and key in earlier and all(_was_named(job, copy, earlier[key]) for job in added)
        if not is_confirmation or any(_content(message) == _content(copy) for message in record.messages):
            kept.append(copy)
            earlier[key] = copy
        paged = {alert for alert in paged if alert[0] != key} | alerts
    return kept


def _was_named(job: str, copy: Message, earlier: Message) -> bool:
    """Return whether *earlier* has named what *copy* adds. Without a *job*, that is a server or a client."""
    if job:
        return is_about(earlier, job)
    new = lists_of(words(copy.text)).get("New", [])
    return bool(new) and copy.title == earlier.title and names(words(earlier.text), *new)


def _repeats(record: Record, messages: Sequence[Message]) -> Iterator[Finding]:
    """The judge reads only the messages to ntfy."""
    kills = unconfirmed(record)
    for first, second in pairwise(messages):
        if _content(first) == _content(second) and not kills.has(first.at):
            yield Finding(Breach.NO_NEWS, first.at, second.at, f"{first.title!r} came twice to the webhook")


def _once(messages: Sequence[Message]) -> list[Message]:
    return [*messages[:1], *(second for first, second in pairwise(messages) if _content(first) != _content(second))]


def _differences(record: Record, sight: Sight) -> Iterator[Finding]:
    unmatched = _once(record.messages)
    pairs = []
    for copy in _once(_without_confirmations(record)):
        message = next((message for message in unmatched if _content(message) == _content(copy)), None)
        if message is None:
            yield from _lost(record, sight, copy)
        else:
            unmatched.remove(message)
            pairs.append((copy, message))
    for message in unmatched:
        yield from _lost(record, sight, message)
    yield from _order(record, pairs)
    yield from _volumes(record, pairs)


def _lost(record: Record, sight: Sight, message: Message) -> Iterator[Finding]:
    if (sight.mute | sight.no_serve).after(message.at, MARGIN) < record.seconds:
        what = f"{message.title!r} reached only one of the two services"
        yield Finding(Flaw.DELIVERY, message.at, message.at, what)


def _order(record: Record, pairs: Sequence[tuple[Message, Message]]) -> Iterator[Finding]:
    last_places: dict[str, int] = {}
    for copy, message in pairs:
        incident = next((notice.key for notice in record.notices if notice.at == copy.at), "")
        place = record.messages.index(message)
        if place < last_places.get(incident, 0):
            yield Finding(Flaw.DELIVERY, message.at, message.at, f"{message.title!r} came out of order")
        last_places[incident] = place


def _volumes(record: Record, pairs: Sequence[tuple[Message, Message]]) -> Iterator[Finding]:
    paged: set[str] = set()
    for copy, message in pairs:
        alerts = (notice for notice in record.notices if notice.at == copy.at)
        keys = {notice.key for notice in alerts if notice.is_firing and notice.severity == CRITICAL}
        may_be_loud = bool(keys) and _HAS_ENDED not in message.text
        if message.is_loud and not may_be_loud:
            yield Finding(Flaw.DELIVERY, message.at, message.at, f"{message.title!r} was loud")
        if may_be_loud and keys - paged and not message.is_loud:
            yield Finding(Flaw.DELIVERY, message.at, message.at, f"{message.title!r} was quiet")
        paged |= keys


def _heartbeat(record: Record, sight: Sight) -> Iterator[Finding]:
    excused = sight.no_serve | during(record, Kind.RECEIVER_REFUSES).moved(_FAILING, MARGIN)
    for last, following in pairwise((record.watched, *record.heartbeats, record.seconds)):
        if following - last > _HEARTBEAT and not excused.within(last, following):
            yield Finding(Flaw.DELIVERY, last, following, "the dead man's switch got no heartbeat")
