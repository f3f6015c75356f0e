"""The violations that the judge reports."""

from dataclasses import dataclass
from enum import Enum


class Promise(Enum):
    """The value names a violation."""

    NO_MISSED_PAGE = "missed page"
    NO_MISSED_WARNING = "missed warning"
    NO_LATE_PAGE = "late page"
    NO_FALSE_RESOLVED = 'false "resolved"'
    NO_FALSE_PAGE = "false page"
    PAGES_END = "never resolved"
    ONE_PAGE = "paged twice"
    KEEPS_LABELS = "wrong severity or team"
    NEVER_BLIND = "blind in silence"
    NAMES_WHAT_BROKE = "wrong text"
    TRUE_REPORT = "wrong down time"


class Excuse(Enum):
    """A known limit that can mislead a person. A violation that one of them excuses is graded "limit"."""

    DELAYED_PAGE = "the page of an earlier outage came during the next one"
    UNNAMED_CAUSE = "a shared incident paged in time, but its title did not name the lost clients or zone"
    LATE_UPDATE = "an update of an old incident reported a job's new outage"
    LATE_RESOLVED = 'the "resolved" of an old incident came during a new outage'
    DEAD_CLIENT = "Nomad still reported the tasks of a lost client as running"
    """It covers neither the end of a page, nor a client that died together with the leader."""
    UNREAD_CHECK = "a failing check looked like a slow start"
    LOST_RESOLVED = 'a "resolved" was lost when Prometheus and Alertmanager both stopped'
    HIDDEN_SERVERS = "without `serve`, servers that Prometheus could not scrape looked dead"


EXCUSES = frozenset(Excuse)
DIRECT_EXCUSES = frozenset({Excuse.DEAD_CLIENT, Excuse.UNREAD_CHECK, Excuse.HIDDEN_SERVERS})
"""With direct delivery, only what `serve` cannot know is excused, and never a false "resolved"."""


@dataclass(frozen=True, slots=True)
class Violation:
    """A broken promise. Its timeline begins at `since`. `job` is empty for a promise about the cluster."""

    promise: Promise
    since: float
    at: float
    what: str
    job: str = ""
