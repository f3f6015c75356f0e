"""The promised time of an alert, from the fault to the notification, with the default settings.

The manual prints these times. They are constants, so that a slower rule fails a test and does not move its own deadline.
"""

from dataclasses import dataclass

_SMALL_REGION = 2


@dataclass(frozen=True, slots=True)
class Promise:
    """An alert's time in seconds. It includes `for`, but no threshold such as `patience`."""

    seconds: float
    without_serve: float | None = None
    """The time of the fall-back in an installation without `serve`."""
    in_small_region: float | None = None
    """The time with `serve` in a region of one or two servers."""

    def of(self, *, servers: int, has_serve: bool) -> float:
        """Return the time for a region of *servers*."""
        if not has_serve:
            return self.without_serve or self.seconds
        if servers <= _SMALL_REGION:
            return self.in_small_region or self.seconds
        return self.seconds


NO_PROMISE = Promise(0)
