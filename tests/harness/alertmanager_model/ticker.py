"""Periodic work on a clock that can jump."""


def last_tick(first_at, seconds, now):
    """Return the latest of the times *first_at*, *first_at* + *seconds* and so on that is not after *now*."""
    return first_at + (now - first_at) // seconds * seconds


class Ticker:
    """It is first due one period after *now*."""

    def __init__(self, seconds, now):
        self._seconds = seconds
        self.due_at = now + seconds

    def take(self, now):
        """Return whether a tick is due, and plan the next one."""
        if now < self.due_at:
            return False
        self.due_at = last_tick(self.due_at, self._seconds, now) + self._seconds
        return True
