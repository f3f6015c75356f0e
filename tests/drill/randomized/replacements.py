"""Finds in the tasks' record whether an earlier replacement of a rollout or drain had failed.

The record has neither placements nor Nomad's verdicts on health. So there are two answers: surely, and possibly.
"""

import math
from collections.abc import Iterator, Mapping, Sequence

from tests.drill.judge.allowances import MARGIN
from tests.drill.judge.spans import Spans
from tests.drill.randomized.margins import ROLLING, SAME_MOMENT, SERVED
from tests.drill.randomized.record import Act, Job, JobType, Kind, Life

_SAME_DRAIN = 60.0
"""A replacement belongs to a drain that stops its next allocation at most this long after the replacement's result."""

DEPLOYING = {
    Kind.DEPLOY, Kind.SLOW_DEPLOY, Kind.BAD_DEPLOY, Kind.REVERT, Kind.ALERTS_OFF, Kind.SEVERITY, Kind.CANARY_WAITS,
}  # fmt: skip
REPLACING = {*DEPLOYING, Kind.ALLOC_STOP, Kind.DRAIN}
_CHANGING = {*REPLACING, Kind.SCALE, Kind.ZERO, Kind.STOP, Kind.PURGE, Kind.REMOVE_GROUP, Kind.RESTART}


class Replacements:
    """The replacements of one group. *running* has the times in which all main tasks of each allocation ran."""

    def __init__(
        self, job: Job, tasks: Sequence[str], lives: Sequence[Life], acts: Sequence[Act], running: Mapping[str, Spans]
    ) -> None:
        self._job = job
        self._lives = sorted(lives, key=lambda life: life.start)
        self._mains = [life for life in self._lives if life.task in tasks]
        self._acts = acts
        self._running = running

    def stopped_at(self, time: float) -> list[Life]:
        """Return the main tasks that ended at *time*, unless one of them crashed."""
        ended = [life for life in self._mains if abs(life.end - time) <= SAME_MOMENT]
        return [] if any(life.crashed for life in ended) else ended

    def is_in_broken_slot(self, life: Life, time: float) -> bool:
        """Return whether *life* is in a slot that had crashed before the stop at *time*, and did not run then."""
        slot = self._slot(life)
        stopped = self.stopped_at(time)
        if not stopped or slot in map(self._slot, stopped):
            return False
        own = [each for each in self._lives if self._slot(each) == slot]
        has_crashed = any(each.crashed and each.end < time + SAME_MOMENT for each in own)
        around = Spans([(time - SAME_MOMENT, time + SAME_MOMENT)])
        return has_crashed and all(around - self._running[each.alloc] for each in own)

    def surely_failed(self, time: float, doubtful: Spans) -> float:
        """Return when an earlier replacement of the operation that stopped the group at *time* failed; else infinity.

        Nothing is sure about *doubtful* times, in which Outrider was blind or a client was away.
        """
        failures = [math.inf]
        for old, last in self._earlier_stops(time):
            new = self._successors(old, time)
            if not new or doubtful.within(old.end - MARGIN, time + MARGIN) or self._may_have_worked(old.end, time):
                continue
            crashes = (life.end for life in new if life.crashed and life in self._mains)
            failed_at = min([old.end + self._job.healthy_deadline, *crashes])
            is_same_drain = self._is_one_drain(old, last) and failed_at >= time - _SAME_DRAIN + 2 * MARGIN
            if failed_at <= time + MARGIN and (is_same_drain or self._is_one_rollout(old, new[0], last)):
                failures.append(failed_at)
        return min(failures)

    def possibly_failed(self, time: float, doubtful: Spans, serving: Mapping[str, Spans]) -> float:
        """Return the earliest time at which such a replacement may have failed; else infinity.

        *serving* has the times in which each allocation surely ran and passed its checks.
        """
        failures = [math.inf]
        for old, last in self._earlier_stops(time):
            new = self._successors(old, time)
            runs = (run for life in new for run in serving[life.alloc].within(old.end, time))
            if any(end - start >= SERVED + MARGIN for start, end in runs) or not self._may_be_related(old, new, last):
                continue
            failures.append(old.end + self._job.healthy_deadline - 2 * MARGIN)
            failures += (life.end for life in new if life.crashed)
            failures += (start for start, _ in doubtful.within(old.end, time))
        return min(failures)

    def _slot(self, life: Life) -> str:
        return life.client if self._job.type is JobType.SYSTEM else str(life.index)

    def _earlier_stops(self, time: float) -> Iterator[tuple[Life, Life]]:
        """Yield the last stop on purpose in each other slot, with a task that was stopped at *time*."""
        stopped = self.stopped_at(time)
        operations = Spans((act.began, act.ended + ROLLING) for act in self._acts if act.kind in REPLACING)
        last_lives = {life.alloc: life for life in self._mains}.values()
        earlier = (life for life in last_lives if not life.crashed and life.end < time and operations.has(life.end))
        by_slot = {self._slot(life): life for life in sorted(earlier, key=lambda life: life.end)}
        for last in stopped:
            yield from ((old, last) for slot, old in by_slot.items() if slot not in map(self._slot, stopped))

    def _successors(self, old: Life, until: float) -> list[Life]:
        in_slot = (life for life in self._lives if self._slot(life) == self._slot(old) and life.alloc != old.alloc)
        return [life for life in in_slot if old.end - SAME_MOMENT <= life.start <= until]

    def _may_have_worked(self, since: float, until: float) -> bool:
        """Return whether an allocation that started after *since* ran long enough to be found healthy."""
        runs = (list(each.within(0.0, until)) for each in self._running.values())
        new = (each for each in runs if each and each[0][0] >= since - SERVED - MARGIN)
        return any(end - start >= SERVED - MARGIN for each in new for start, end in each)

    def _changes(self, old: Life, last: Life) -> list[Act]:
        """Return the operations that may have changed the group between the stops of *old* and *last*."""
        changes = (act for act in self._acts if act.kind in _CHANGING)
        return [act for act in changes if act.began <= last.end + MARGIN and old.end <= act.ended + ROLLING]

    def _is_one_drain(self, old: Life, last: Life) -> bool:
        changes = self._changes(old, last)

        def was_drained(life: Life) -> bool:
            return any(act.target == life.client and act.began <= life.end <= act.undoing for act in changes)

        return all(act.kind is Kind.DRAIN for act in changes) and was_drained(old) and was_drained(last)

    def _is_one_rollout(self, old: Life, new: Life, last: Life) -> bool:
        changes = self._changes(old, last)
        is_only_change = len(changes) == 1 and changes[0].kind in DEPLOYING and changes[0].began <= old.end
        releases = {life.release for life in self._successors(last, last.end + 2 * MARGIN)}
        return is_only_change and releases == {new.release} and new.release != last.release

    def _may_be_related(self, old: Life, new: Sequence[Life], last: Life) -> bool:
        scalings = (act for act in self._acts if act.kind is Kind.SCALE)
        if not new and any(act.began <= last.end and old.start <= act.ended for act in scalings):
            return False  # Its slot was removed.
        last_sign = max([old.end, *(life.start for life in new)])
        is_recent = last.end <= last_sign + self._job.healthy_deadline + _SAME_DRAIN + MARGIN
        is_dead_on_same_drain = old.client == last.client and any(life.crashed for life in new)
        releases = {life.release for life in self._successors(last, last.end + 2 * MARGIN)} - {last.release}
        return is_recent or is_dead_on_same_drain or any(life.release in releases for life in new)
