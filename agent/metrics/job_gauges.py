"""The leader's gauges of each job: how many allocations of each group are queued, starting, running and so on.

A server may have ten thousand jobs, of which few change within a second. Changed jobs are recorded at every collection,
the others only often enough that their series do not expire.
"""

import asyncio
from collections.abc import Callable, Iterator
from itertools import chain
from operator import attrgetter

from agent.model.base import JobKey
from agent.model.job import GroupSummary, JobStatus, JobSummary
from agent.state.store import State
from telemetry.catalogue import job
from telemetry.catalogue.metric import Metric
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

SAID_AGAIN_SECONDS = 5.0
"""How old an unchanged value may get: a twelfth of a series' expiry time, and half an interval of the JSON metrics
and of statsd."""

_WORK_AT_ONCE = 500.0
"""Microseconds of work after which other tasks get a turn, estimated from the costs below."""

_LOOK, _SAY, _SAY_FIRST = 1.0, 15.0, 70.0
"""Microseconds for an unchanged job, for a group, and for a group with new series."""

_SHARES = 8

GROUPS_MAX = 12_500
"""At seven series per group, this leaves an eighth of the registry for the other series, which cluster alerts need."""

_STATUSES: tuple[tuple[JobStatus, Metric], ...] = (
    (JobStatus.PENDING, job.STATUS_PENDING),
    (JobStatus.RUNNING, job.STATUS_RUNNING),
    (JobStatus.DEAD, job.STATUS_DEAD),
)

_SUMMARIES = {
    "queued": job.SUMMARY_QUEUED,
    "starting": job.SUMMARY_STARTING,
    "running": job.SUMMARY_RUNNING,
    "complete": job.SUMMARY_COMPLETE,
    "failed": job.SUMMARY_FAILED,
    "lost": job.SUMMARY_LOST,
    "unknown": job.SUMMARY_UNKNOWN,
}
"""The metric that shows each field of a `GroupSummary`."""

_counts_of: Callable[[GroupSummary], tuple[int, ...]] = attrgetter(*_SUMMARIES)


class JobGauges:
    """Records the gauges of all jobs; unchanged jobs only every *again_seconds*."""

    def __init__(
        self, clock: Clock, recorder: Recorder, *, dispatched: bool = True, again_seconds: float = SAID_AGAIN_SECONDS
    ) -> None:
        self._clock = clock
        self._recorder = recorder
        self._dispatched = dispatched
        self._again = min(again_seconds, SAID_AGAIN_SECONDS)
        self._recorded: dict[JobKey, tuple[JobSummary, float]] = {}
        """What was last recorded for a job, and until when that is recent enough."""
        self._groups = 0
        self.left_out = 0
        """Jobs without series, because others have `GROUPS_MAX` groups already."""

    async def collect(self, state: State) -> None:
        """Record what is due; with many jobs, other tasks get a turn in between."""
        for status, metric in _STATUSES:
            self._recorder.set(metric, float(state.count_jobs(status)))
        work = 0.0
        for cost in chain(self._known_jobs(state), self._new_jobs(state)):
            work += cost
            if work >= _WORK_AT_ONCE:
                work = 0.0
                await asyncio.sleep(0)
        self.left_out = len(state.job_summaries()) - len(self._recorded)

    def _known_jobs(self, state: State) -> Iterator[float]:
        """Record the jobs that have series, or forget them; yield the cost of each."""
        now, recorded, summaries = self._clock.monotonic(), self._recorded, state.job_summaries()
        for key in list(recorded):
            before, until = recorded[key]
            summary = summaries.get(key)
            if summary is None:
                self._groups -= len(recorded.pop(key)[0].summary)
            elif summary is before and now < until:
                yield _LOOK
            else:
                self._groups += len(summary.summary) - len(before.summary)
                recorded[key] = summary, now + self._again
                yield _SAY * self._record_counts(state, key, summary)

    def _new_jobs(self, state: State) -> Iterator[float]:
        """Give series to further jobs while there is room, so that jobs beyond the limit cost nothing."""
        now, recorded, summaries = self._clock.monotonic(), self._recorded, state.job_summaries()
        for key, summary in summaries.items():
            if self._groups >= GROUPS_MAX or len(recorded) == len(summaries):
                return
            if key in recorded:
                yield _LOOK
                continue
            self._groups += len(summary.summary)
            # A new leader records everything at once. Spread the next time, so that not everything is due together.
            recorded[key] = summary, now + self._again * (1 + len(recorded) % _SHARES) / _SHARES
            yield _SAY_FIRST * self._record_counts(state, key, summary)

    def _record_counts(self, state: State, key: JobKey, summary: JobSummary) -> int:
        """Record the counts of each group; return how many groups there were."""
        entry = state.job(*key)
        if entry is None or (entry.dispatched and not self._dispatched):
            return 0
        for group, counts in summary.summary.items():
            labels = (entry.id, entry.namespace, group, *entry.child_labels)
            for metric, count in zip(_SUMMARIES.values(), _counts_of(counts), strict=True):
                self._recorder.set(metric, float(count), labels)
        return len(summary.summary)
