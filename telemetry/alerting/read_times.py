"""When the jobs were last compared with Nomad, and which decisions may rest on that. Times are Unix seconds.

A proxy can hold back events while every other request succeeds. So a page opens, and a job's alert recovers, only
after an ordinary request has confirmed the job. `telemetry/watching/polling/fresh_reads.py` makes those requests.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field

FRESH_SECONDS = 1.0
"""A read this long before a page is due still counts, so that a page usually does not wait at all."""
READ_TIMEOUT_SECONDS = 2.0
"""After this wait, a page opens without a read. A false page is better than a missed one. A recovery keeps waiting."""
SETTLE_SECONDS = 15.0
"""After a server outage, client updates may be missing for this long, because clients retry every 5 to 10 s."""
SHORT_GAP_SECONDS = 5.0
"""A shorter gap is usually a reconnection of `serve`, which the clients have not noticed."""


@dataclass(slots=True)
class ReadTimes:
    """Each field is written by one thread, which replaces the whole value."""

    all_read_at: float = -math.inf
    """The table of jobs has every change that Nomad had at this time."""
    job_read_at: Mapping[tuple[str, ...], float] = field(default_factory=dict)
    """The same for single jobs."""
    next_page_at: float = math.inf
    resumed_at: float | None = None
    """When this process had a current view of the jobs for the first time, or again after a server outage."""
    elected_at: float = -math.inf
    """When this process last noticed an election."""

    def may_miss_relapses(self, now: float) -> bool:
        """Return whether a recovery must wait. Even an outage that is too short to see ends with an election."""
        return self.may_miss_failures(now) or 0 <= now - self.elected_at < SETTLE_SECONDS

    def may_miss_failures(self, now: float) -> bool:
        """Return whether Nomad may still list dead tasks as running. A server outage may also precede a start."""
        return self.resumed_at is not None and 0 <= now - self.resumed_at < SETTLE_SECONDS

    def is_read_since(self, job: tuple[str, ...], since: float) -> bool:
        """Return whether a read that began at *since* or later has confirmed *job*."""
        return max(self.all_read_at, self.job_read_at.get(job, -math.inf)) >= since
