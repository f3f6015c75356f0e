"""Collects the messages that were sent, and the answers to them, for the incident history."""

from collections import deque
from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from compose.serve.incidents.incident import Incident, Told
from compose.serve.incidents.news import News, members_of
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

    def add(self, news: News) -> None:
        """Note a message that has just been sent."""
        records = [member.record for member in (*news.down, *news.over) if not member.is_only_named]
        self._exchanges.append(Exchange(records, _kind_of(news), self._clock.wall(), is_page=news.is_page))
        self._count(news)

    def add_of_peer(self, incident: Incident, told: Told) -> None:
        """Note the last message of *incident*, which the other process has sent. Only that one counts it."""
        named = [*told.down, *(name for name, at in told.over.items() if at == told.changed_at)]
        records = [member.record for member in members_of(incident, named) if not member.is_only_named]
        kind = MessageKind.FIRST if told.changed_at == told.first_at else MessageKind.UPDATE
        kind = kind if told.down else MessageKind.END
        self._exchanges.append(Exchange(records, kind, told.changed_at, is_page=told.is_page))

    def _count(self, news: News) -> None:
        """Count a message for one alert only, so that the counts add up: the most severe one that has news."""
        for members in (news.new, news.over, news.down):
            if opened := [member for member in members if not member.is_only_named]:
                self._records.append(max(opened, key=lambda member: member.is_page).record)
                return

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
