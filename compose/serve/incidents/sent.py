"""Collects the messages that were sent, and the answers to them, for the incident history."""

from collections import deque
from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from compose.serve.incidents.news import News
from telemetry.alerting.records import AlertRecord
from telemetry.shared.clock import Clock

_UNCOLLECTED_MAX = 10_000


class MessageKind(Enum):
    """What a message said about its incident. The values are stored."""

    FIRST = "first"
    UPDATE = "update"
    REMINDER = "reminder"
    END = "end"


class AnswerKind(Enum):
    """What a person did about an incident. The values are stored."""

    ACKNOWLEDGED = "acknowledged"
    UNDONE = "undone"
    QUIET = "quiet"
    QUIET_ENDED = "quiet ended"


class Exchange(NamedTuple):
    """A message about *records*, or a person's answer to it."""

    records: Sequence[AlertRecord]
    kind: MessageKind | AnswerKind
    at: float
    person: str = ""
    is_page: bool = False


class SentMessages:
    """The messages and answers that the incident history has yet to store. Any thread adds, and one thread collects."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._records = deque[AlertRecord](maxlen=_UNCOLLECTED_MAX)
        self._exchanges = deque[Exchange](maxlen=_UNCOLLECTED_MAX)

    def add(self, news: News, at: float | None = None, *, is_of_peer: bool = False) -> None:
        """Note a message that was sent *at* this time, or just now. Only the process that has sent it counts it."""
        records = [member.record for member in (*news.down, *news.over)]
        self._exchanges.append(Exchange(records, _kind_of(news), at or self._clock.wall(), is_page=news.is_page))
        # It counts for one alert only, so that the counts add up: the most severe one that has news.
        if not is_of_peer and (members := news.new or news.over or news.down):
            self._records.append(max(members, key=lambda member: member.is_page).record)

    def add_answer(self, records: Sequence[AlertRecord], kind: AnswerKind, person: str, at: float) -> None:
        """Note an answer for the timeline. *records* are the open records of the incident."""
        self._exchanges.append(Exchange(tuple(records), kind, at, person))

    def hand_over(self) -> list[AlertRecord]:
        """Return the record of each message since the last call."""
        return [self._records.popleft() for _ in range(len(self._records))]

    def hand_over_exchanges(self) -> list[Exchange]:
        """Return the messages and answers since the last call."""
        return [self._exchanges.popleft() for _ in range(len(self._exchanges))]

    @property
    def uncollected(self) -> list[Exchange]:
        """What `hand_over_exchanges` would return. A web page shows an answer before it is stored."""
        return list(self._exchanges.copy())


def _kind_of(news: News) -> MessageKind:
    if not news.down:
        return MessageKind.END
    if news.is_first:
        return MessageKind.FIRST
    return MessageKind.UPDATE if news.new or news.over else MessageKind.REMINDER
