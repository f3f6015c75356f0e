"""Finds the faults that warnings report, from what the tasks recorded and what Nomad listed.

As for pages, the record is read twice: a warning must stay open during a *certain* fault, and may during a *possible* one.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, pairwise

from tests.drill.judge.allowances import MARGIN, RECOVERY
from tests.drill.judge.spans import Spans, union
from tests.drill.promises import PROMISES
from tests.drill.randomized.cluster_truth import joins, with_collected
from tests.drill.randomized.record import CLIENTS, CUTS, SIDECAR, Group, Job, JobType, Kind, Life, Record
from tests.drill.randomized.truth import Sight, away_clients, during

BATCH_FAILED, SYSTEM_MISSING = "NomadBatchJobFailed", "NomadSystemJobMissing"
_SUCCESSES = 3
"""A flapping job needs this many successes in a row, and a failure this few runs after another one is flapping."""
_FREQUENT, _STREAK = 6, 5
"""From this many runs on, a job reports only its first failure, and this many in a row: docs/jobs/batch.md."""
_REPLACED_AHEAD = 330.0
"""A client that joins this long before a loss may count as the replacement."""
_FAULTS_OF_TASKS = {Kind.CRASH, Kind.CRASH_ONCE, Kind.CRASH_BESIDE_SIDECAR, Kind.SIDECAR_CRASH, Kind.PRESTART_HANGS}


@dataclass(frozen=True, slots=True, kw_only=True)
class Faults:
    """The faults of one job or client."""

    certain: Spans
    possible: Spans
    due: Spans = field(default_factory=Spans)
    """The certain faults that a warning must report, `within` this time."""
    within: float = 0.0
    unsteady: Spans = field(default_factory=Spans)
    """For a periodic job: from each possible failure until enough runs in a row have succeeded."""
    relapses: Spans = field(default_factory=Spans)
    """For a periodic job: the possible failures that follow a failure and too few successes."""


def of_job(record: Record, job: Job, sight: Sight) -> Faults:
    """Return the faults of a job of any type."""
    lives = sorted((life for life in record.lives if life.job == job.key), key=lambda life: life.end)
    if job.is_periodic:
        return _Runs(record, lives, sight).faults()
    possible = union(_lacking(record, job, group, lives, _wanted(job, group)) for group in job.groups)
    possible |= Spans((life.end, life.end + MARGIN) for life in lives if life.end < record.seconds - MARGIN)
    possible |= Spans((act.began, act.ended) for act in record.acts if act.target == job.key)
    possible |= union(away_clients(record).values())
    if job.type is JobType.SYSTEM:
        return _of_system_job(record, job, lives, sight, possible)
    # An operation may end a warning, and so may the loss of the allocation that the warning is about.
    operations = (act for act in record.acts if act.target == job.key and act.kind not in _FAULTS_OF_TASKS)
    changes = Spans((act.began, act.ended + RECOVERY) for act in operations)
    changes |= during(record, Kind.DRAIN) | union(away_clients(record).values())
    dead = union(_lacking(record, job, group, lives, 1) for group in job.groups)
    return Faults(certain=dead.within(record.watched, math.inf) - changes, possible=possible)


def _wanted(job: Job, group: Group) -> int:
    return len(CLIENTS) if job.type is JobType.SYSTEM else group.count


def _lacking(record: Record, job: Job, group: Group, lives: Sequence[Life], count: int) -> Spans:
    """Return when a main task or the sidecar of a group had fewer than *count* processes."""
    found = []
    for task in (*group.tasks, *[SIDECAR] * group.has_sidecar):
        own = [life for life in lives if (life.job, life.group, life.task) == (job.key, group.name, task)]
        edges = sorted([(0.0, 0), *((life.start, 1) for life in own), *((life.end, -1) for life in own)])
        times = pairwise([*(at for at, _ in edges), record.seconds])
        found += [span for span, runs in zip(times, accumulate(step for _, step in edges), strict=True) if runs < count]
    return Spans(found)


def _of_system_job(record: Record, job: Job, lives: Sequence[Life], sight: Sight, possible: Spans) -> Faults:
    """A crash lasts until the task runs on that client again, the job is deployed, or the client is drained or lost."""
    away, certain = away_clients(record), Spans()
    for client in CLIENTS:
        own = [life for life in lives if life.client == client]
        excused = away[client] | during(record, Kind.DRAIN, target=client)
        ends = [life.start for life in own if life.end - life.start > MARGIN or not life.crashed]
        ends += [act.began for act in record.acts if act.kind is Kind.DEPLOY and act.target == job.key]
        ends += [start for start, _ in excused]
        crashes = (life.end for life in own if life.crashed and not excused.has(life.end))
        certain |= Spans((at, min([record.seconds, *(end for end in ends if end >= at)])) for at in crashes)
    due = Spans((start, end) for start, end in certain if _was_seen(record, sight, start))
    return Faults(certain=certain, possible=possible, due=due, within=PROMISES[SYSTEM_MISSING].seconds + MARGIN)


def _was_seen(record: Record, sight: Sight, time: float) -> bool:
    """Return whether `serve` could read the end of an allocation before Nomad collected it."""
    read = sight.unseen.after(time, RECOVERY)
    return not any(act.kind is Kind.GC and act.began <= read and time <= act.ended for act in record.acts)


class _Runs:
    """The runs of a periodic job. The last task of a run decides its result."""

    def __init__(self, record: Record, lives: Sequence[Life], sight: Sight) -> None:
        self._record, self._sight = record, sight
        self._away = away_clients(record)
        last = {life.run: life for life in lives}.values()
        self._runs = sorted((life for life in last if life.end < record.seconds - MARGIN), key=lambda life: life.end)
        self._ongoing = [life for life in last if life not in self._runs]

    def faults(self) -> Faults:
        failures = [life for life in self._runs if self._has_failed(life)]
        successes = [life.end for life in (*self._runs, *self._ongoing) if life.succeeded]
        # A run can also fail unseen by the drill: on a client that is lost, or because no leader starts it.
        troubles = Spans((life.start, life.end) for life in (*self._runs, *self._ongoing) if not life.succeeded)
        troubles |= union(self._away.values()) | self._sight.leaderless
        sure = [life.end for life in self._runs if life.succeeded and self._is_sure(life)]
        unsteady = [(start, _after(sure, end, _SUCCESSES)) for start, end in troubles]
        possible = ((start, _after(sure, end, _SUCCESSES if self._is_frequent(end) else 1)) for start, end in troubles)
        return Faults(
            certain=self._until_repaired(failures, successes),
            possible=Spans(possible),
            unsteady=Spans(unsteady),
            relapses=troubles & Spans((_after(successes, start, 1), end) for start, end in unsteady),
            due=self._until_repaired([life for life in failures if self._is_news(life)], successes),
            within=PROMISES[BATCH_FAILED].seconds + MARGIN,
        )

    def _until_repaired(self, failures: Sequence[Life], successes: Sequence[float]) -> Spans:
        until_success = Spans((life.end, _after(successes, life.end, 1)) for life in failures)
        return until_success | Spans((life.end, self._steady_at(life)) for life in failures if self._is_flapping(life))

    def _is_frequent(self, at: float) -> bool:
        """A drill is shorter than the hour in which runs count."""
        return sum(life.start <= at + MARGIN for life in (*self._runs, *self._ongoing)) >= _FREQUENT

    def _is_news(self, failure: Life) -> bool:
        so_far = [life for life in self._runs if life.end <= failure.end]
        is_first = all(life.succeeded for life in so_far[:-1])
        is_streak = all(map(self._has_failed, so_far[-_STREAK:]))
        return is_first or is_streak or not self._is_frequent(failure.end)

    def _is_sure(self, life: Life) -> bool:
        """Return whether Nomad learned how a run ended, and `serve` could read it."""
        is_away = self._away.get(life.client, Spans()).within(life.start, life.end + MARGIN)
        return not is_away and _was_seen(self._record, self._sight, life.end)

    def _has_failed(self, life: Life) -> bool:
        is_killed = not life.succeeded and during(self._record, Kind.DRAIN, target=life.client).has(life.end)
        return (life.crashed or is_killed) and self._is_sure(life)

    def _is_flapping(self, life: Life) -> bool:
        before = [each for each in self._runs if each.end < life.end][-_SUCCESSES:]
        return any(
            self._has_failed(one) and other.succeeded and self._is_sure(other) for one, other in pairwise(before)
        )

    def _steady_at(self, life: Life) -> float:
        """Return the earliest time at which enough runs in a row may have succeeded after *life*."""
        in_a_row = 0
        for each in (each for each in (*self._runs, *self._ongoing) if each.end > life.end):
            in_a_row = 0 if self._has_failed(each) else in_a_row + each.succeeded
            if in_a_row == _SUCCESSES:
                return each.end
        return math.inf


def _after(times: Iterable[float], start: float, count: int) -> float:
    """Return the *count*th of *times* after *start*; infinity if there are fewer."""
    return next(iter(sorted(time for time in times if time > start)[count - 1 :]), math.inf)


def of_client(record: Record, client: str) -> Faults:
    """A client is down until it returns, is made ineligible or is replaced. A collection changes nothing."""

    def listed(*statuses: str, is_certain: bool) -> Spans:
        own = (each for each in with_collected(record, is_certain=is_certain) if each.client == client)
        return Spans((each.start, each.end) for each in own if each.status in statuses and each.is_eligible)

    certain = Spans(
        (start, min([end, *(at for at in joins(record) if at > start - _REPLACED_AHEAD)]) - MARGIN)
        for start, end in listed("down", is_certain=True)
    )
    possible = listed("down", "disconnected", "initializing", is_certain=False) | during(record, *CUTS)
    possible |= during(record, Kind.CLIENT_KILLED, Kind.CLIENT_PAUSED, target=client)
    if terminated := during(record, Kind.CLIENT_TERMINATED, target=client):
        possible |= listed("ready", is_certain=False).within(min(start for start, _ in terminated), math.inf)
    return Faults(certain=certain, possible=possible)
