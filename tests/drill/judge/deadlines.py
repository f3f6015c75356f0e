"""When the messages about one subject are due, and when they are true."""

import math
from collections.abc import Sequence
from functools import cached_property
from itertools import pairwise

from tests.drill.judge.allowances import MARGIN, MISSED_WITHIN
from tests.drill.judge.spans import Spans, union
from tests.drill.judge.truth import Outage, SubjectTruth

_SEEN = 2.0
"""A client reports changes in batches, so Nomad may never show a shorter break."""


class Deadlines:
    """Applies the terms and the obstacles of a subject to its outages. *restarts* is when a `serve` was stopped."""

    def __init__(self, truth: SubjectTruth, restarts: Spans) -> None:
        self.truth = truth
        self._terms = truth.terms
        self._obstacles = truth.obstacles
        self._restarts = restarts
        self.waiting = truth.obstacles.blind | truth.obstacles.undelivered
        """When no promised delay runs."""
        self.waiting_for_page = self.waiting | truth.obstacles.muted
        self._waiting_for_end = self.waiting | truth.obstacles.silenced

    def of_page(self, outage: Outage, wait: float = 0.0) -> float | None:
        """Return when a certain *outage* must have been reported; None if it need not be.

        An update may take *wait* seconds longer than a first page.
        """
        wait += self._terms.interval
        noticed = self.noticed_at(outage)
        if noticed is None:
            return self._of_unseen(outage, wait)
        deadline = self.waiting_for_page.after(noticed, self._terms.within - self._terms.must_last + wait)
        if self._obstacles.muted.within(noticed, deadline):
            return deadline if deadline <= outage.down.end else None
        if deadline <= outage.end:
            return deadline
        if self.truth.released.within(outage.end, deadline - wait):
            return None
        if self.waiting.within(outage.start, deadline):
            deadline = max(deadline, self.of_end(noticed))  # A late page waits until the recovery is certain.
        return None if self._obstacles.muted.within(noticed, deadline) else deadline

    def noticed_at(self, outage: Outage) -> float | None:
        """Return when Outrider saw a certain *outage* that had lasted long enough; None if it never did."""
        blind = self._obstacles.blind
        long_enough = blind.after(outage.start, self._terms.must_last - _SEEN)
        seen = (outage.down - blind).within(long_enough, outage.end)
        return next((start + _SEEN for start, end in seen if end - start >= _SEEN), None)

    def _of_unseen(self, outage: Outage, wait: float) -> float | None:
        """Return when an outage must have been reported that only task events show. A later outage postpones that."""
        is_long = (outage.down & self.truth.recorded).seconds >= self._terms.must_last
        if not is_long or not outage.down & self._obstacles.blind:
            return None
        outages = self._outages | Spans([(outage.start, outage.end)])
        due = Spans((start, self.waiting.after(end, MISSED_WITHIN + wait)) for start, end in outages)
        deadline = next(end for start, end in due if start <= outage.start <= end)
        excuses = self._obstacles.muted | self.truth.released
        return None if excuses.within(outage.start, deadline) else deadline

    def long_outages(self, start: float, end: float, *, only_unseen: bool) -> int:
        """Return how many outages that may be reported had down time between *start* and *end*."""
        count = 0
        for outage in self.truth.possible:
            down = outage.down | self.truth.recorded.within(outage.stopped, outage.end)
            if only_unseen:
                is_unseen = self._obstacles.blind.within(outage.stopped, outage.end)
                may_report = is_unseen and down.seconds >= self._terms.waits - MARGIN
            else:
                may_report = self.may_page(outage) is not None or down.seconds >= self._terms.waits - MARGIN
            count += bool(may_report and down.within(start, end))
        return count

    def of_end(self, named_at: float, update_seconds: float = 0.0) -> float:
        """Return when the outage that was called down at *named_at* must have been called over.

        An outage that begins before that time postpones it.
        """
        terms = self._terms
        seconds = terms.ends_within + terms.interval + update_seconds
        waiting = self._waiting_for_end | self._obstacles.muted if update_seconds else self._waiting_for_end
        due = self._until_end(seconds, waiting) if update_seconds else self.may_be_open
        without_outage = waiting.after(named_at, seconds)
        next_update = waiting.after(named_at, update_seconds + terms.interval + terms.delivery)
        return next((max(end, next_update) for start, end in due if start <= named_at <= end), without_outage)

    @cached_property
    def may_be_open(self) -> Spans:
        """From the start of each outage until its end is due."""
        return self._until_end(self._terms.ends_within + self._terms.interval, self._waiting_for_end)

    def _until_end(self, seconds: float, waiting: Spans) -> Spans:
        outages = self._alerting | self._outages
        return Spans((start, waiting.after(end, seconds - self._terms.steady)) for start, end in outages)

    def is_in_outage(self, at: float) -> bool:
        """Return whether an outage may be going on *at* this time."""
        return self._outages.has(at)

    def may_page(self, outage: Outage) -> float | None:
        """Return the earliest time at which a page about a possible *outage* is justified."""
        if not self._terms.waits:
            return outage.start
        late_enough = outage.down.within(outage.start + self._terms.waits - MARGIN, outage.end)
        return next((start for start, _ in late_enough), None)

    @cached_property
    def pageable(self) -> Spans:
        """When a page about the subject is justified."""
        return self._extended(self._alerting, self._terms.delivery)

    @cached_property
    def callable_down(self) -> Spans:
        """When a message may call the subject down: while it may page, or has just failed."""
        failing = union(outage.down | Spans([(outage.stopped, outage.start)]) for outage in self.truth.possible)
        return self.pageable | self._extended(failing, self._terms.delivery)

    @cached_property
    def unsteady(self) -> Spans:
        """When a message may keep calling the subject down: also while a short break has not been followed by health."""
        return self.callable_down | self._extended(self._outages, self._terms.delivery)

    @cached_property
    def certainly_down(self) -> Spans:
        """When the subject was in a certain outage."""
        return Spans((outage.stopped, outage.end) for outage in self.truth.certain)

    def same_outage_since(self, at: float) -> float:
        """Return since when every page has been about the same outage as one that arrives *at* this time."""
        present = (outage for outage in self.truth.certain if outage.start <= at <= outage.end)
        # An earlier message may be a late one about the previous outage.
        times = [self.waiting.after(outage.start, max(self._terms.waits - MARGIN, 0.0)) for outage in present]
        # No outage can end, and the next one page, in less time than a recovery takes.
        recently = at - self._terms.steady
        if self._terms.steady and not self._obstacles.undelivered.within(recently - self._terms.delivery, at):
            times.append(recently)
        return min(times, default=math.inf)

    def outage_that_goes_on(self, named_at: float, at: float) -> Outage | None:
        """Return the outage that was reported at *named_at*, unless the subject works steadily *at* this time."""
        waits = max(self._terms.waits - MARGIN, 0.0)
        return next((each for each in self._unresolvable if each.start + waits <= named_at < at < each.end), None)

    def known_outage(self, written_at: float, at: float) -> Outage | None:
        """Return an outage that goes on *at* this time, and of which the news had arrived by *written_at*.

        Blindness excuses nothing, because an end needs evidence. Only an outage that has left no trace ends with its repair.
        """
        known = (each for each in self._unresolvable if each.start + self._terms.delivery < written_at)
        return next((each for each in known if at < (each.end if self._has_trace(each) else each.down.end)), None)

    def _has_trace(self, outage: Outage) -> bool:
        last = outage.down.within(outage.down.end - _SEEN, outage.down.end)
        return bool(last - self._obstacles.blind or last & self.truth.recorded)

    @property
    def _unresolvable(self) -> Sequence[Outage]:
        return self.truth.certain if self.truth.unresolvable is None else self.truth.unresolvable

    @cached_property
    def _outages(self) -> Spans:
        return Spans((outage.stopped, outage.end) for outage in self.truth.possible)

    @cached_property
    def _alerting(self) -> Spans:
        """When the subject's alert may be open."""
        periods: list[tuple[float, float]] = []
        ended = -math.inf
        for outage in self.truth.possible:
            first = outage.stopped if outage.stopped <= ended else self.may_page(outage)
            if first is None:
                continue
            relapse_until = self.waiting.after(ended, self._terms.flapping + self._terms.delivery)
            is_relapse = bool(self._terms.flapping) and (outage.start <= relapse_until or self._may_be_two(outage))
            ended = max(ended, self._steady_at(outage.end) if is_relapse else outage.end)
            periods.append((first, ended))
        return Spans(periods)

    def _may_be_two(self, outage: Outage) -> bool:
        """Return whether a possible *outage* has a period of service that may have ended its alert."""
        first = self.may_page(outage)
        breaks = ((end, start) for (_, end), (start, _) in pairwise(outage.down))
        return first is not None and any(first <= end <= start - self._terms.steady + MARGIN for end, start in breaks)

    def _steady_at(self, recovered: float) -> float:
        """Return when a flapping alert must end."""
        until = self._obstacles.blind.after(recovered, self._terms.flapping)
        for stopped, back in self._restarts:
            if recovered < back and stopped < until:
                until = self._obstacles.blind.after(back, self._terms.flapping)
        # A stop ends the alert at once, if Outrider sees it.
        stops = (self.truth.released - self._obstacles.blind).within(recovered, until)
        return next((start for start, end in stops if end - start >= MARGIN), until)

    def _extended(self, spans: Spans, seconds: float) -> Spans:
        return Spans((start, self.waiting.after(end, seconds)) for start, end in spans)
