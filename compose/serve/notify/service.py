"""What the rest of `serve` knows of a notification service."""

import logging
from collections.abc import Sequence
from enum import Enum, auto
from typing import Protocol

from compose.serve.incidents.notifications import Notification

FAILURES_BEFORE_SHORTENING = 3
"""With a retry every 5 s, a service that always fails on the full text gets the title after 15 s."""


class SendOutcome(Enum):
    """How an attempt has ended. It decides what is tried next. `failures.py` has the outcome of each code."""

    DELIVERED = auto()
    TRY_AGAIN = auto()
    """The message has not arrived, and the service may take the same one later."""
    REFUSED = auto()
    """The message is too large, or the service refuses its content."""
    UNCONFIRMED = auto()
    """The message may have arrived."""


class NotSent(Exception):
    """A service has not confirmed a message. The text says why, and has no part of the URL.

    *if_repeated* is the outcome once the error keeps coming. *wait_seconds* is the pause that the service asks for.
    """

    def __init__(
        self, reason: str, outcome: SendOutcome, *, if_repeated: SendOutcome | None = None, wait_seconds: float = 0.0
    ) -> None:
        super().__init__(reason)
        self.outcome = outcome
        self.if_repeated = if_repeated or outcome
        self.wait_seconds = wait_seconds

    def outcome_after(self, earlier: Sequence[str]) -> SendOutcome:
        """Return the outcome, given the reasons for which the latest attempts have failed."""
        has_repeated = earlier.count(str(self)) >= FAILURES_BEFORE_SHORTENING
        return self.if_repeated if has_repeated else self.outcome


class NotifyService(Protocol):
    """One URL of `--notify`. Its *name* is for people, and its *id* for the state file."""

    name: str
    id: str
    is_pager: bool
    """Whether it opens and closes incidents."""
    needs_every_end: bool
    """Whether a program reads it that keeps track of open alerts: a pager or a webhook."""
    pause_seconds: float
    """The time between two messages that its rate limit asks for."""

    def send(self, notification: Notification, *, is_short: bool = False) -> None:
        """Return once the service has taken *notification*, or only its title. Thread-safe. Raises NotSent."""


def deliver(service: NotifyService, notification: Notification, earlier: Sequence[str] = ()) -> str:
    """Send *notification*, and after a refusal its short form. Return why the full text was refused, or "".

    *earlier* are the reasons for which the latest attempts have failed. Raises NotSent.
    """
    refusal = _send_in_full(service, notification, earlier)
    if refusal is None:
        return ""
    service.send(notification, is_short=True)
    if refusal.outcome is SendOutcome.TRY_AGAIN:
        # The service may have been down, and have come back between the two requests.
        refusal = _send_in_full(service, notification, earlier)
    return str(refusal or "")


def _send_in_full(service: NotifyService, notification: Notification, earlier: Sequence[str]) -> NotSent | None:
    """Return the refusal, if there is one. Raises NotSent for any other failure."""
    try:
        service.send(notification)
    except NotSent as error:
        if error.outcome_after(earlier) is not SendOutcome.REFUSED:
            raise
        return error
    return None


def keep_urls_out_of_the_log() -> None:
    """Mute the libraries that log the URL of a request."""
    for name in ("apprise", "urllib3", "oauthlib", "requests_oauthlib"):
        logger = logging.getLogger(name)
        if logger.propagate:
            logger.propagate = False
            logger.addHandler(logging.NullHandler())
