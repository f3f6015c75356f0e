"""The task drivers of a client in the node list. Pure."""

from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple

import msgspec

NAME_LETTERS_MAX = 253
"""Maximum length of a client's name label. It equals the longest valid host name."""


class Driver(msgspec.Struct, frozen=True, gc=False):
    """What a client reports about one driver."""

    Detected: bool = False
    Healthy: bool = False
    HealthDescription: str = ""


class Drivers(NamedTuple):
    """All drivers of a client. `ListedClient` explains the last three fields."""

    by_name: Mapping[str, Driver | None]
    detected: tuple[str, ...]
    undetected: tuple[tuple[str, str], ...]
    unhealthy: tuple[str, ...]


def drivers_of(reported: Mapping[str, Driver | None] | None) -> Drivers:
    """Return the *reported* drivers by their state. Clients with equal drivers share the result."""
    return _drivers_of(tuple((reported or {}).items()))


@lru_cache(maxsize=256)
def _drivers_of(reported: tuple[tuple[str, Driver | None], ...]) -> Drivers:
    drivers = {name[:NAME_LETTERS_MAX]: driver for name, driver in reported if driver}
    undetected = tuple(
        (name, driver.HealthDescription[:NAME_LETTERS_MAX] or "undetected")
        for name, driver in drivers.items()
        if not driver.Detected and driver.HealthDescription != "disabled"
    )
    detected = tuple(name for name, driver in drivers.items() if driver.Detected)
    unhealthy = tuple(name for name in detected if not drivers[name].Healthy)
    return Drivers(by_name=dict(reported), detected=detected, undetected=undetected, unhealthy=unhealthy)
