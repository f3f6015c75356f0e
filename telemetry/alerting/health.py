"""The health of an alert's subject. `telemetry/watching/present.py` decides it."""

from enum import Enum, auto
from typing import NamedTuple

from telemetry.alerting.records import Ending

RECOVERED_SECONDS = 30.0
"""A run this long is steady, and ends an outage. A task that runs for only seconds has not recovered."""


class Doubt(Enum):
    """A subject that is not known to be good."""

    BAD = auto()
    UNKNOWN = auto()
    """Outrider cannot see it, or has not watched it work for long enough. That is never news, and ends nothing."""


class Good(NamedTuple):
    """The subject has worked, or has not been wanted, *since* this time."""

    since: float
    ending: Ending = Ending.RECOVERED


BAD = Doubt.BAD
UNKNOWN = Doubt.UNKNOWN
Health = Doubt | Good
