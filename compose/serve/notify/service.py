"""What the rest of `serve` knows of a notification service."""

import logging
from enum import Enum, auto
from typing import Protocol

from compose.serve.notify.notifications import Notification


class SendFailure(Enum):
    """How an attempt has failed. It decides what is tried next."""

    UNAVAILABLE = auto()
    """The service would have taken no message: it is down or busy, it redirects, or it refuses the login."""
    REFUSED = auto()
    """It has answered, and may have refused this message for its content."""
    UNANSWERED = auto()
    """It got the request, and did not answer. The message may have arrived."""


class NotSent(Exception):
    """A service has not accepted a message. The text says why, and has no part of the URL."""

    def __init__(self, reason: str, failure: SendFailure) -> None:
        super().__init__(reason)
        self.failure = failure


class NotifyService(Protocol):
    """One URL of `--notify`. Its *name* is for people, and its *id* for the state file."""

    name: str
    id: str
    is_pager: bool
    """Whether it opens and closes incidents."""
    reads_alerts: bool
    """Whether it is a program that gets the list of alerts, so that every change of that list is news."""
    pause_seconds: float
    """The time between two messages that its rate limit asks for."""

    def send(self, notification: Notification, *, is_short: bool = False) -> None:
        """Return once the service has taken *notification*, or only its title. Thread-safe. Raises NotSent."""


def deliver(service: NotifyService, notification: Notification) -> str:
    """Send *notification*, and after a refusal its short form. Return why the full text was refused, or "".

    Raises NotSent.
    """
    try:
        service.send(notification)
    except NotSent as error:
        if error.failure is not SendFailure.REFUSED:
            raise
        service.send(notification, is_short=True)
        return str(error)
    return ""


def keep_urls_out_of_the_log() -> None:
    """Mute the libraries that log the URL of a request."""
    for name in ("apprise", "urllib3", "oauthlib", "requests_oauthlib"):
        logger = logging.getLogger(name)
        if logger.propagate:
            logger.propagate = False
            logger.addHandler(logging.NullHandler())
