"""Evaluations that could not place all their allocations; the leader keeps them until there may be capacity.

Every change that frees or adds capacity wakes all of them, whatever their node class. Source: Nomad,
nomad/blocked_evals.go.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice, product

from agent.model.base import JobKey
from agent.model.evaluation import Evaluation

JOBS_SHOWN = 1_000
"""How many blocked jobs get their own series. Those that have waited longest are chosen."""

Place = tuple[str, str, str]
"""Data center, node class and node pool."""


@dataclass(frozen=True, slots=True)
class BlockedStats:
    """How many evaluations are blocked; `escaped` are those that cannot be judged by node class."""

    blocked: int
    escaped: int
    quota_limit: int
    by_job: dict[JobKey, tuple[int, int]]
    """The MHz and MB that the blocked evaluations of a job ask for; for `JOBS_SHOWN` jobs at most."""
    by_place: dict[Place, tuple[int, int]]
    """The requested MHz and MB by place. An evaluation counts in full in each place that had no room: Nomad,
    blocked_evals_stats.go."""


class BlockedEvals:
    """At most one blocked evaluation for each job. Not thread-safe."""

    def __init__(self) -> None:
        self._enabled = False
        self._by_job: dict[JobKey, Evaluation] = {}
        self._unblock_index = 0
        self._escaped = self._quota_limit = 0
        self._by_place: dict[Place, tuple[int, int, int]] = {}
        """Evaluations, MHz and MB; kept up to date, because gauges ask every second."""

    def enable(self) -> None:
        """Start accepting evaluations."""
        self._enabled = True

    def disable(self) -> None:
        """Forget everything."""
        self._enabled = False
        self._clear()
        self._unblock_index = 0

    def block(self, evaluation: Evaluation) -> tuple[Evaluation | None, Evaluation | None]:
        """Store *evaluation*; return (the job's older evaluation to cancel, an evaluation to run at once).

        If capacity changed after the evaluation's snapshot, it is returned to run again instead of being stored.
        """
        if not self._enabled:
            return None, None
        older = self._by_job.get(evaluation.job_key)
        if older is not None and older.id == evaluation.id:
            older = None
        self.untrack(evaluation.job_key)
        if evaluation.snapshot_index < self._unblock_index:
            return older, evaluation
        self._by_job[evaluation.job_key] = evaluation
        self._count(evaluation, 1)
        return older, None

    def untrack(self, key: JobKey) -> None:
        """Forget the blocked evaluation of a job that was placed or stopped."""
        if key in self._by_job:
            self._count(self._by_job.pop(key), -1)

    def unblock(self, index: int) -> list[Evaluation]:
        """Return all evaluations in the order of their creation, because capacity changed at *index*."""
        self._unblock_index = max(self._unblock_index, index)
        woken = sorted(self._by_job.values(), key=lambda evaluation: (evaluation.create_index, evaluation.id))
        self._clear()
        return woken

    def stats(self) -> BlockedStats:
        """Return the counts."""
        return BlockedStats(
            blocked=len(self._by_job),
            escaped=self._escaped,
            quota_limit=self._quota_limit,
            by_job={key: _exhausted_resources(self._by_job[key]) for key in sorted(islice(self._by_job, JOBS_SHOWN))},
            by_place={place: sums[1:] for place, sums in sorted(self._by_place.items())},
        )

    def _count(self, evaluation: Evaluation, sign: int) -> None:
        self._escaped += sign * evaluation.escaped_computed_class
        self._quota_limit += sign * bool(evaluation.quota_limit_reached)
        cpu_mhz, memory_mb = _exhausted_resources(evaluation)
        for place in _places(evaluation):
            count, cpu_sum, memory_sum = self._by_place.pop(place, (0, 0, 0))
            if count + sign:
                self._by_place[place] = (count + sign, cpu_sum + sign * cpu_mhz, memory_sum + sign * memory_mb)

    def _clear(self) -> None:
        self._by_job.clear()
        self._by_place.clear()
        self._escaped = self._quota_limit = 0


def _exhausted_resources(evaluation: Evaluation) -> tuple[int, int]:
    asked = [
        resources
        for metric in (evaluation.failed_tg_allocs or {}).values()
        for resources in (metric.resources_exhausted or {}).values()
    ]
    return sum(resources.cpu for resources in asked), sum(resources.memory_mb for resources in asked)


def _places(evaluation: Evaluation) -> Iterator[Place]:
    """Yield the places where *evaluation* found no room; a group for which no class was full has an empty class."""
    metrics = (evaluation.failed_tg_allocs or {}).values()
    datacenters = {name for metric in metrics for name in metric.nodes_available or ()}
    classes = {name for metric in metrics for name in metric.class_exhausted or ("",)}
    return product(datacenters, classes, {metric.node_pool for metric in metrics})
