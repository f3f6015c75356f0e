"""Counts the messages that were sent, for the report on noise."""

from collections import deque

from compose.serve.incidents.news import News
from telemetry.alerting.records import AlertRecord

_UNCOLLECTED_MAX = 10_000


class SentMessages:
    """The messages that the incident history has yet to store. Any thread adds, and one thread collects."""

    def __init__(self) -> None:
        self._records = deque[AlertRecord](maxlen=_UNCOLLECTED_MAX)

    def add(self, news: News) -> None:
        """Count a message for one alert only, so that the counts add up: the most severe one that has news."""
        for members in (news.new, news.over, news.down):
            if opened := [member for member in members if not member.is_only_named]:
                self._records.append(max(opened, key=lambda member: member.is_page).record)
                return

    def hand_over(self) -> list[AlertRecord]:
        """Return the record of each message since the last call."""
        return [self._records.popleft() for _ in range(len(self._records))]
