"""Reads the webhooks as a pager does: an incident lasts from its first firing alert until none of its alerts fires."""

import math
from collections.abc import Iterable
from dataclasses import dataclass, field

from compose.lab.drill.randomized.record import CRITICAL, Notice


@dataclass(slots=True)
class Incident:
    """The firing notices with one key, alert, job, group and client. `serve` continues a fall-back's incident."""

    notices: list[Notice] = field(default_factory=list)
    closed: float = math.inf
    end: Notice | None = None
    """The notice that closed it."""

    @property
    def first(self) -> Notice:
        """The notice that opened it."""
        return self.notices[0]

    @property
    def alert(self) -> str:
        """The name of its alert."""
        return self.first.alert

    @property
    def subject(self) -> tuple[str, str, str]:
        """Its alert, job and group."""
        return self.alert, self.first.job, self.first.group

    @property
    def opened(self) -> float:
        """When the first notice arrived."""
        return self.first.at

    @property
    def is_flapping(self) -> bool:
        """Whether any of its notices says so."""
        return any(notice.is_flapping for notice in self.notices)

    @property
    def is_fall_back(self) -> bool:
        """Whether Prometheus decided it, and `serve` has not taken it over."""
        return all(notice.is_fall_back for notice in self.notices)

    @property
    def is_page(self) -> bool:
        """Whether it was critical at any time."""
        return any(notice.severity == CRITICAL for notice in self.notices)


def incidents_of(notices: Iterable[Notice]) -> list[Incident]:
    """Return the incidents, oldest first."""
    found: list[Incident] = []
    current: dict[tuple[str, ...], Incident] = {}
    # One webhook can resolve an alert while another of the same incident fires, so the firing ones are read first.
    for notice in sorted(notices, key=lambda notice: (notice.at, not notice.is_firing)):
        key = notice.key, notice.alert, notice.job, notice.group, notice.client
        if notice.is_firing:
            if key not in current:
                current[key] = Incident()
                found.append(current[key])
            current[key].notices.append(notice)
        elif key in current and current[key].notices[-1].at < notice.at:
            ended = current.pop(key)
            ended.closed, ended.end = notice.at, notice
    return found
