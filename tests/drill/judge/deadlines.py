"""When the messages about one subject are due, and when they are true."""

import math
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

    def of_page(self, outage: Outage) -> float | None:
        """Return when a certain *outage* must have been reported; None if it need not be."""
        obstacles = self._obstacles
        long_enough = obstacles.blind.after(outage.start, self._terms.must_last - _SEEN)
        seen = (outage.down - obstacles.blind).within(long_enough, outage.end)
        return self._of_unseen(outage) if _first_notice(seen) is None else self._of_page_seen(outage, seen)

    def _of_page_seen(self, outage: Outage, seen: Spans) -> float | None:
        """*seen* is the down time that Outrider could see, after the outage had lasted long enough."""
        obstacles = self._obstacles
        noticed = _first_notice(seen)
        if noticed is None:
            return None
        silenced = obstacles.silenced.moved(0, self._terms.delivery)
        deadline = (self.waiting | silenced).after(noticed, self._terms.within - self._terms.must_last)
        if outage.end < deadline and self.truth.released.within(outage.end, deadline):
            return None
        if lost := (obstacles.dropping & obstacles.blind).within(noticed, deadline):
            # Limit 12: the page was lost with the state before it was due. It is sent if the outage is seen again.
            return self._of_page_seen(outage, seen.within(lost.end, outage.end))
        is_delayed = (self.waiting | silenced | obstacles.dropping).within(outage.start, deadline)
        if deadline <= outage.end or not is_delayed:
            return deadline
        if (silenced | obstacles.dropping).within(outage.start, deadline):
            return None
        late = max(deadline, self.of_end(noticed))
        return None if obstacles.dropping.within(deadline, late) else late  # The late message waits in the state.

    def _of_unseen(self, outage: Outage) -> float | None:
        """Return when an outage must have been reported that only task events show. A later outage postpones that."""
        obstacles = self._obstacles
        is_long = (outage.down & self.truth.recorded).seconds >= self._terms.must_last
        if not is_long or not outage.down & obstacles.blind:
            return None
        due = self._extended(self._outages | Spans([(outage.start, outage.end)]), MISSED_WITHIN)
        deadline = next(end for start, end in due if start <= outage.start <= end)
        excuses = obstacles.dropping | obstacles.silenced | self.truth.released
        return None if excuses.within(outage.start, deadline) else deadline

    def may_report_unseen(self, told_at: float, at: float) -> bool:
        """Return whether a long outage began unseen before *at*, and went on after the message of *told_at*."""
        return any(down.within(told_at, at) for down in self._long_and_unseen)

    def may_have_waited_for_another(self, told_at: float) -> bool:
        """Return whether a late message of *told_at* may be about the outage before an unseen one, and had to wait."""
        unseen = (down for down in self._long_and_unseen if down.end < told_at)
        began = max((start for down in unseen for start, _ in list(down)[:1]), default=-math.inf)
        earlier = [outage for outage in self.truth.possible if outage.down and outage.down.end < began]
        return bool(earlier and self._obstacles.undelivered.within(earlier[-1].stopped, told_at))

    @cached_property
    def _long_and_unseen(self) -> list[Spans]:
        """The down time of each long outage that Outrider could not see whole."""
        unseen = (each for each in self.truth.possible if self._obstacles.blind.within(each.stopped, each.end))
        times = (outage.down | self.truth.recorded.within(outage.stopped, outage.end) for outage in unseen)
        return [down for down in times if down.seconds >= self._terms.waits - MARGIN]

    def of_end(self, named_at: float, update_seconds: float = 0.0) -> float:
        """Return when the outage that was called down at *named_at* must have been called over.

        An outage that begins before that time postpones it.
        """
        seconds = self._terms.ends_within + update_seconds
        due = self._extended(self._alerting | self._outages, seconds - self._terms.steady)
        without_outage = self.waiting.after(named_at, seconds)
        next_update = self.waiting.after(named_at, update_seconds + self._terms.delivery)
        return next((max(end, next_update) for start, end in due if start <= named_at <= end), without_outage)

    def of_relapse(self, at: float) -> float:
        """Return when the end is due of an outage whose alert may be open *at* this time; else *at*."""
        due = self._extended(self._alerting | self._outages, self._terms.ends_within - self._terms.steady)
        return next((end for start, end in due if start <= at <= end), at)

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
        """Return the outage that makes it false to call the subject over *at* this time.

        The outage that a message reported at *named_at* lasts until the subject works steadily. A later one counts
        until its repair, once the news has had time to arrive. Blindness excuses neither.
        """
        outages = self.truth.certain if self.truth.unresolvable is None else self.truth.unresolvable
        for outage in outages:
            is_reported = outage.start + max(self._terms.waits - MARGIN, 0.0) <= named_at
            if is_reported and named_at < at < outage.end:
                return outage
            if self._obstacles.held.after(outage.start, self._terms.delivery) < at < outage.down.end:
                return outage
        return None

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
        breaks = ((end, start) for (_, end), (start, _) in pairwise(outage.down - outage.unreported))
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


def _first_notice(seen: Spans) -> float | None:
    return next((start + _SEEN for start, end in seen if end - start >= _SEEN), None)
