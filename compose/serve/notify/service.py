"""What the rest of `serve` knows of a notification service."""

import logging
from typing import Protocol

from compose.serve.notify.notifications import Notification


class NotSent(Exception):
    """A service has not accepted a message. The text says why, and has no part of the URL."""

    def __init__(self, reason: str, status: int | None = None) -> None:
        super().__init__(reason)
        self.status = status


class NotifyService(Protocol):
    """One URL of `--notify`. Its *name* is for people, and its *id* for the state file."""

    name: str
    id: str
    is_pager: bool
    """Whether it opens and closes incidents."""
    pause_seconds: float
    """The time between two messages that its rate limit asks for."""

    def send(self, notification: Notification, *, may_simplify: bool = False) -> None:
        """Send *notification*. With *may_simplify*, try only its title after any failure. Raises NotSent."""


def keep_urls_out_of_the_log() -> None:
    """Mute the libraries that log the URL of a request."""
    for name in ("apprise", "urllib3", "oauthlib", "requests_oauthlib"):
        logger = logging.getLogger(name)
        if logger.propagate:
            logger.propagate = False
            logger.addHandler(logging.NullHandler())
