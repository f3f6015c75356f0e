"""The promised time of an alert, from the fault to the notification, with the default settings.

The manual prints these times. They are constants, so that a slower rule fails a test and does not move its own deadline.
"""

from dataclasses import dataclass

_SMALL_REGION = 3


@dataclass(frozen=True, slots=True)
class Promise:
    """An alert's time in seconds. It includes `for`, but no threshold such as `patience`."""

    seconds: float
    without_serve: float | None = None
    large_without_serve: float | None = None
    """The time without `serve` in a region of more than three servers."""
    direct: float | None = None
    """The time with direct delivery, on every back end."""
    direct_from_servers: int = 1
    """The fewest servers for which *direct* holds."""

    def of(self, *, servers: int, has_serve: bool, is_direct: bool = False) -> float:
        """Return the time for a region of *servers*."""
        if has_serve and is_direct and self.direct is not None and servers >= self.direct_from_servers:
            return self.direct
        if has_serve:
            return self.seconds
        return (self.large_without_serve if servers > _SMALL_REGION else None) or self.without_serve or self.seconds


NO_PROMISE = Promise(0)
