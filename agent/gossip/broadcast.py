"""Broadcasts that are piggybacked on other packets, each a limited number of times.

Source: SWIM (Das, Gupta, Motivala), section 4.1: after a multiple of log(n) sends nearly every member has the news.
Full exchanges reach the rest.
"""

import math
from dataclasses import dataclass

QUEUE_LENGTH_MAX = 1024
"""The maximum number of queued subjects. Beyond it, the most often sent broadcasts are dropped first."""


@dataclass(slots=True)
class _News:
    payload: bytes
    sends: int
    number: int


class BroadcastQueue:
    """The latest broadcast for each subject, with its send count."""

    def __init__(self, retransmit_multiplier: int) -> None:
        self._multiplier = retransmit_multiplier
        self._news: dict[str, _News] = {}
        self._numbered = 0

    def __len__(self) -> int:
        return len(self._news)

    def count(self, prefix: str) -> int:
        """Return the number of queued subjects that begin with *prefix*."""
        return sum(subject.startswith(prefix) for subject in self._news)

    def put(self, subject: str, payload: bytes) -> None:
        """Queue *payload* as the news about *subject*, replacing older news."""
        self._numbered += 1
        self._news[subject] = _News(payload, 0, self._numbered)
        if len(self._news) > QUEUE_LENGTH_MAX:
            del self._news[max(self._news, key=lambda name: (self._news[name].sends, -self._news[name].number))]

    def drop(self, prefix: str) -> None:
        """Forget the news of all subjects that begin with *prefix*."""
        for subject in [subject for subject in self._news if subject.startswith(prefix)]:
            del self._news[subject]

    def take(self, budget: int, members: int) -> list[tuple[str, bytes]]:
        """Return (subject, payload) pairs, least sent and then newest first, and count them as sent.

        They total at most *budget* bytes. *members* is the size of the group; a broadcast is dropped after `sends_max`
        sends.
        """
        taken: list[tuple[str, bytes]] = []
        limit = sends_max(self._multiplier, members)
        for subject, news in sorted(self._news.items(), key=lambda item: (item[1].sends, -item[1].number)):
            if len(news.payload) > budget:
                continue
            budget -= len(news.payload)
            taken.append((subject, news.payload))
            news.sends += 1
            if news.sends >= limit:
                del self._news[subject]
        return taken


def sends_max(multiplier: int, members: int) -> int:
    """Return how often to send each piece of news in a group of *members*.

    memberlist uses the decimal logarithm: 4 times for 7 members. Then, in one of seven simulated starts, a member
    missed some of the news and had to wait for a full exchange. The natural logarithm costs a few more packets.
    """
    return multiplier * math.ceil(math.log(members + 1))
