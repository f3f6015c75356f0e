"""The promised delays, in seconds. Their source is "Promises" in docs/reference/alerts.md, unless another is named."""

from dataclasses import dataclass

MARGIN = 5.0
"""The error of the measurement: clocks, load and the reports of clients. It applies on either side of a limit."""
STEADY = 30.0
"""A job pages after this much down time, and has recovered after this much service."""
RESOLVED_WITHIN = 100.0
RECOVERY = 15.0
"""Limit 1: Outrider needs this long to see the cluster again."""
DELIVERY = 20.0
"""The part of a job's 50 s that follows its 30 s. A message can be this much older than its arrival."""
MISSED_WITHIN = 100.0
"""Limit 1: an outage that Outrider could not see is reported this long after it is over, and Outrider sees again."""
FLAPPING = 300.0
UPDATE = 300.0
EARLY_UPDATE = 60.0
"""For the first job that joins a shared incident, and for one that fails again: docs/on-call/incidents.md."""
REPEAT = 900.0
"""The earliest repeat of a page: docs/on-call/answer.md."""
COPY_PAUSE, COPY_PAUSE_MAX = 30, 300
"""The growing pause after a message that may have arrived: docs/reference/serve.md."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Terms:
    """What the manual promises about one alert."""

    within: float
    """The time from the start of an outage to its notification."""
    waits: float = 0.0
    """A shorter outage must not be reported."""
    steady: float = 0.0
    """The health that ends an outage."""
    flapping: float = 0.0
    """An outage this soon after another one may stay open for as long again."""
    delivery: float = DELIVERY
    ends_within: float = RESOLVED_WITHIN
    """The time from the repair to the "resolved"."""
    update: float = UPDATE
    """How long a shared incident may hold back a change."""
    early_update: float = EARLY_UPDATE
    interval: float = 0.0
    """The `group_interval` of a user's route. Any message may wait this long for the next turn of its group."""
    is_page: bool = False
    """Whether a warning is not enough to report an outage that goes on."""

    @property
    def must_last(self) -> float:
        """An outage of this length must be reported. A wait has a margin for its start, and one for its end."""
        return min(self.waits + 2 * MARGIN, self.within) if self.waits else self.within


def of_job(within: float) -> Terms:
    """Return the terms of NomadJobDown, which is promised *within* this time."""
    return Terms(within=within, waits=STEADY, steady=STEADY, flapping=FLAPPING, delivery=within - STEADY)
