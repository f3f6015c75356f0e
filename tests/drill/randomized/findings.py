"""What a drill reports: the judge's violations, the results of its own checks, and the known limits."""

from dataclasses import dataclass
from enum import Enum

from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import Subject
from tests.drill.judge.violations import Breach, Violation


class Flaw(Enum):
    """What the drill's own checks find. The value is its name in a report."""

    TEXT = "wrong text"
    LABELS = "wrong severity or team"
    DOWN_TIME = "wrong down time"
    DELIVERY = "wrong delivery"


class Limit(Enum):
    """A known limit that can mislead a person. A finding that one of them excuses is graded "limit".

    The numbers are those of docs/reference/alerts.md.
    """

    DEAD_CLIENT = "Nomad still reported the tasks of a lost client as running (limit 3)"
    """It covers neither the end of a page, nor a client that died together with the leader."""
    UNREAD_CHECK = "a failing check looked like a slow start (limit 4)"
    HIDDEN_SERVERS = "without `serve`, servers that Prometheus could not scrape looked dead (limit 5)"


LIMITS = frozenset(Limit)


@dataclass(frozen=True, slots=True)
class Finding:
    """A broken promise. Its time line begins at `since`."""

    kind: Breach | Flaw
    since: float
    at: float
    what: str
    subject: Subject | None = None
    receiver: str = ""
    notification: Notification | None = None
    """The message that is wrong, or that has no end."""

    @classmethod
    def of(cls, violation: Violation, receiver: str) -> Finding:
        """Return the judge's *violation* in the notifications of *receiver*."""
        return cls(
            kind=violation.breach,
            since=violation.since,
            at=violation.at,
            what=violation.what,
            subject=violation.subject,
            receiver=receiver,
            notification=violation.notification,
        )

    @property
    def name(self) -> str:
        """The job or client that it is about, if any."""
        return self.subject.name if self.subject else ""
