"""Follows each alert through the pager's notices, from when it first fires until it resolves."""

import math
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from tests.drill.judge.truth import Subject, topic_of
from tests.drill.randomized.record import CRITICAL, Notice


@dataclass(slots=True)
class PagerAlert:
    """The firing notices with one key, alert, job, group and client. `serve` continues the alert of a fall-back."""

    notices: list[Notice] = field(default_factory=list)
    end: Notice | None = None
    """The notice that resolved it."""

    @property
    def first(self) -> Notice:
        """The notice that opened it."""
        return self.notices[0]

    @property
    def name(self) -> str:
        """The name of the alert."""
        return self.first.alert

    @property
    def subject(self) -> Subject:
        """Its name, its job or client, and its group."""
        return own_subject(self.first)

    @property
    def opened(self) -> float:
        """When the first notice arrived."""
        return self.first.at

    @property
    def closed(self) -> float:
        """When it was resolved."""
        return self.end.at if self.end else math.inf

    @property
    def flapping_since(self) -> float | None:
        """When a firing notice first said "is flapping"."""
        return next((notice.at for notice in self.notices if notice.is_flapping), None)

    @property
    def is_flapping(self) -> bool:
        """Whether any notice says so. `serve --notify` sends no update for a relapse, so only the end may show it."""
        return self.flapping_since is not None or (self.end is not None and self.end.is_flapping)

    @property
    def is_fall_back(self) -> bool:
        """Whether Prometheus decided it, and `serve` has not taken it over."""
        return all(notice.is_fall_back for notice in self.notices)

    @property
    def is_page(self) -> bool:
        """Whether it was critical at any time."""
        return any(notice.severity == CRITICAL for notice in self.notices)


def own_subject(notice: Notice) -> Subject:
    """Return the alert of *notice*, with its job or client, and its group."""
    return Subject(topic_of(notice.alert), notice.job or notice.client, notice.group)


def alerts_of(notices: Iterable[Notice]) -> list[PagerAlert]:
    """Return the alerts, oldest first."""
    found: list[PagerAlert] = []
    incidents = defaultdict[str, dict[Subject, PagerAlert]](dict)
    for webhook in webhooks_of(notices):
        current = incidents[webhook[0].key]
        firing = [notice for notice in webhook if notice.is_firing]
        for notice in firing:
            if own_subject(notice) not in current:
                found.append(current.setdefault(own_subject(notice), PagerAlert()))
            current[own_subject(notice)].notices.append(notice)
        # One webhook can resolve an alert while another with the same subject fires.
        resolved = {own_subject(notice): notice for notice in webhook}
        for subject in current.keys() - map(own_subject, firing):
            if subject in resolved or not firing:
                current.pop(subject).end = resolved.get(subject, webhook[0])
    return found


def webhooks_of(notices: Iterable[Notice]) -> list[list[Notice]]:
    """Return the notices of each webhook, oldest first. One in which nothing fires closes its whole incident."""
    webhooks = defaultdict[tuple[float, str], list[Notice]](list)
    for notice in notices:
        webhooks[notice.at, notice.key].append(notice)
    return [webhooks[key] for key in sorted(webhooks)]
