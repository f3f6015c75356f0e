"""Confirms with ordinary requests that the event stream has delivered every change.

If the stream has reached the Raft index of Nomad's lists, that confirms all jobs at once. Otherwise a proxy may be
holding events back. The few jobs whose alerts wait are then read at once, and the lists soon after.
"""

import logging
import math
from typing import NamedTuple

from telemetry.alerting.read_times import FRESH_SECONDS, ReadTimes
from telemetry.apis.nomad_api import ApiFailure
from telemetry.jobs.jobs import JobKey
from telemetry.jobs.workload import Workload
from telemetry.nomad.bodies import BodyError
from telemetry.shared.clock import Clock
from telemetry.watching.polling.job_lists import JobLists

log = logging.getLogger(__name__)

IDLE_SECONDS = 5.0
"""How often the indexes are read. An outage counts from Nomad's timestamps, so only a shorter `down_after` can be late."""
URGENT_SECONDS = 0.4
"""How often the indexes are read while an alert waits, or a page is nearly due."""
STALLED_SECONDS = 0.4
"""A stream that is behind counts as stalled after this long without an event."""
BEHIND_SECONDS = 5.0
"""How long a stream that keeps delivering may take to reach an index."""
SINGLE_JOBS_MAX = 20
"""A job takes two requests. If more jobs wait, the lists are read."""
PAUSE_FACTOR = 3
PAUSE_SECONDS_MAX = 15.0
"""After reading the lists for t seconds, pause for 3t, but for no more than half the usual wait before a page."""


class Checkpoint(NamedTuple):
    """The highest index of the lists, and when the requests for it began. A proxy can hide the index."""

    raft_index: int | None
    wall: float
    monotonic: float


class FreshReads:
    """Keeps `ReadTimes` current for one connection. Not thread-safe."""

    def __init__(self, probes: JobLists, workload: Workload, read_times: ReadTimes, clock: Clock) -> None:
        self._probes = probes
        self._workload = workload
        self._read_times = read_times
        self._clock = clock
        self._reached = 0
        """The table has every change up to this Raft index."""
        self._unreached: list[Checkpoint] = []
        self._checked_at = -math.inf
        self._streamed_at = -math.inf
        self._retry_at = -math.inf
        self._lists_allowed_at = -math.inf

    def checkpoint(self) -> Checkpoint:
        """Read the indexes. Raises ApiFailure."""
        wall = self._clock.wall()
        self._checked_at = self._clock.monotonic()
        indexes = self._probes.indexes()
        return Checkpoint(max(indexes) if all(indexes) else None, wall, self._checked_at)

    def streamed(self, index: int) -> None:
        """Record that the events up to *index* have been applied."""
        self._streamed_at = self._clock.monotonic()
        self._reached = max(self._reached, index)
        self._confirm_reached()

    def listed(self, before: Checkpoint) -> None:
        """Record that the lists have been read, beginning at the checkpoint *before*."""
        now = self._clock.monotonic()
        self._lists_allowed_at = now + min(PAUSE_FACTOR * (now - before.monotonic), PAUSE_SECONDS_MAX)
        self._reached = max(self._reached, before.raft_index or 0)
        self._workload.listed_index = before.raft_index or 0
        self._read_times.all_read_at = before.wall
        self._unreached = [each for each in self._unreached if each.monotonic > before.monotonic]
        self._confirm_reached()

    def check(self) -> None:
        """Make the reads that are due. A failure must not mark the jobs as stale, because that would delay pages."""
        now = self._clock.monotonic()
        if now < self._retry_at or now - self._checked_at < URGENT_SECONDS:
            return
        is_page_near = abs(self._read_times.next_page_at - self._clock.wall()) <= FRESH_SECONDS
        if now - self._checked_at < IDLE_SECONDS and not is_page_near and not self._waiting():
            return
        try:
            checkpoint = self.checkpoint()
            if checkpoint.raft_index is not None:
                self._unreached.append(checkpoint)
                self._confirm_reached()
            is_done = self._read_single_jobs()
            if checkpoint.raft_index is None and not is_done:
                self._unreached.append(checkpoint)
        except (ApiFailure, BodyError) as error:
            log.warning("cannot confirm that the jobs are current error=%.300r", str(error))
            self._retry_at = self._clock.monotonic() + IDLE_SECONDS

    def needs_lists(self) -> bool:
        """Return whether Nomad has changes that the stream does not deliver."""
        now = self._clock.monotonic()
        if not self._unreached or now < self._lists_allowed_at:
            return False
        behind_since = self._unreached[0].monotonic
        is_stalled = now - max(behind_since, self._streamed_at) >= STALLED_SECONDS
        return is_stalled or now - behind_since >= BEHIND_SECONDS

    def _confirm_reached(self) -> None:
        while self._unreached:
            oldest = self._unreached[0]
            if oldest.raft_index is None or oldest.raft_index > self._reached:
                return
            self._read_times.all_read_at = oldest.wall
            del self._unreached[0]

    def _waiting(self) -> list[JobKey]:
        awaited = self._workload.alert_store.awaited_reads()
        return [job for job, since in awaited.items() if not self._read_times.is_read_since(job, since)]

    def _read_single_jobs(self) -> bool:
        """Read the jobs whose alerts wait, if they are few. Return whether none is left waiting."""
        waiting = self._waiting()
        if len(waiting) > SINGLE_JOBS_MAX:
            return False
        read_times = self._read_times
        awaited = self._workload.alert_store.awaited_reads()
        read_times.job_read_at = {job: at for job, at in read_times.job_read_at.items() if job in awaited}
        deadline = self._clock.monotonic() + FRESH_SECONDS
        for job in waiting:
            if self._clock.monotonic() > deadline:
                break  # This thread must also keep probing the server.
            began = self._clock.wall()
            if self._probes.read_job_into(self._workload, job, began):
                read_times.job_read_at = {**read_times.job_read_at, job: began}
        return not self._waiting()
