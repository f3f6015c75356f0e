"""The violations that the judge reports."""

from dataclasses import dataclass
from enum import Enum

from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import Subject


class Breach(Enum):
    """A way to break a promise. The value is its name in a report."""

    MISSED = "missed page"
    FALSE_DOWN = 'false "down"'
    FALSE_CAUSE = "false cause"
    FALSE_OVER = 'false "resolved"'
    NO_END = "never resolved"
    NOT_OPEN = "outage without an incident"
    SILENT_PAGE = "page that does not ring"
    FALSE_PAGE = "false page"
    PAGED_TWICE = "paged twice"
    NO_NEWS = "update without news"
    EXCEPTION = "exception in serve"


@dataclass(frozen=True, slots=True, kw_only=True)
class Violation:
    """A broken promise. What led to it began at *since*."""

    breach: Breach
    since: float
    at: float
    what: str
    subject: Subject | None = None
    notification: Notification | None = None
    """The message that is wrong, or that has no end."""

    def __str__(self) -> str:
        subject = f" of {self.subject}" if self.subject else ""
        return f"{self.breach.value}{subject} at {self.at:.0f} s: {self.what}"


def about(
    notification: Notification, breach: Breach, subject: Subject | None, what: str, since: float | None = None
) -> Violation:
    """Return the violation that *notification* is."""
    return Violation(
        breach=breach,
        since=notification.at if since is None else since,
        at=notification.at,
        what=f"{notification.title!r} came, but {what}",
        subject=subject,
        notification=notification,
    )
