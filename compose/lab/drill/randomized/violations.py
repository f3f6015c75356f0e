"""The violations that the judge reports."""

from dataclasses import dataclass
from enum import Enum


class Promise(Enum):
    """The value names a violation."""

    NO_MISSED_PAGE = "missed page"
    NO_LATE_PAGE = "late page"
    NO_FALSE_RESOLVED = 'false "resolved"'
    NO_FALSE_PAGE = "false page"
    PAGES_END = "never resolved"
    ONE_PAGE = "paged twice"
    KEEPS_LABELS = "wrong severity or team"
    NEVER_BLIND = "blind in silence"
    NAMES_WHAT_BROKE = "wrong text"


@dataclass(frozen=True, slots=True)
class Violation:
    """A broken promise. Its timeline begins at `since`. `job` is empty for a promise about the cluster."""

    promise: Promise
    since: float
    at: float
    what: str
    job: str = ""
