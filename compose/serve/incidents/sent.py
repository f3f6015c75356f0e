"""Collects the messages that were sent, and the answers to them, for the incident history."""

from collections import deque
from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from compose.serve.incidents.news import News
from telemetry.alerting.records import AlertRecord

_UNCOLLECTED_MAX = 10_000


class AnswerKind(Enum):
    """What a person did about an incident. The values are stored."""

    ACKNOWLEDGED = "acknowledged"
    UNDONE = "undone"
    QUIET = "quiet"


class GivenAnswer(NamedTuple):
    """A person's answer to the incident whose open records were *records*."""

    records: Sequence[AlertRecord]
    kind: AnswerKind
    person: str
    at: float


class SentMessages:
    """The messages and answers that the incident history has yet to store. Any thread adds, and one thread collects."""

    def __init__(self) -> None:
        self._records = deque[AlertRecord](maxlen=_UNCOLLECTED_MAX)
        self._answers = deque[GivenAnswer](maxlen=_UNCOLLECTED_MAX)

    def add(self, news: News) -> None:
        """Count a message for one alert only, so that the counts add up: the most severe one that has news."""
        for members in (news.new, news.over, news.down):
            if opened := [member for member in members if not member.is_only_named]:
                self._records.append(max(opened, key=lambda member: member.is_page).record)
                return

    def add_answer(self, records: Sequence[AlertRecord], kind: AnswerKind, person: str, at: float) -> None:
        """Note an answer for the timeline. *records* are the open records of the incident."""
        self._answers.append(GivenAnswer(tuple(records), kind, person, at))

    def hand_over(self) -> list[AlertRecord]:
        """Return the record of each message since the last call."""
        return [self._records.popleft() for _ in range(len(self._records))]
