"""How the gaps in a group's service count for its availability. Pure.

A gap begins when the service stopped, and ends with the start of the next steady run. It is down time, unless Nomad
replaced the group on purpose and the replacement succeeded within its grace period. A run continues across planned
restarts, so only their own gaps count.
"""

from collections.abc import Iterator, Sequence
from enum import Enum
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.jobs.intervals import OPEN, Interval, overlap
from telemetry.jobs.policies.grace import grace_after
from telemetry.jobs.policies.page import GroupState, GroupStatus, Situation, without_boot_wait
from telemetry.jobs.policies.shortfall import unreadable_providers
from telemetry.jobs.policies.steadiness import has_served, is_steady, steady_at
from telemetry.jobs.timeline.model import Timeline


class Rating(Enum):
    """How a gap counts."""

    DOWN = "down"
    FORGIVEN = "a replacement that has not failed"
    DOUBTFUL = "a replacement that may have succeeded unseen, or of a group that may have been down already"
    UNKNOWN = "a disconnected client, or checks that were not read or have never passed"


class Gap(NamedTuple):
    """A gap in the service. It has an *end* once the group runs again, but the group may still fail again."""

    rating: Rating
    start: float
    end: float = OPEN
    settled_at: float = 0.0
    """The time before this is settled, so a late report cannot move *start* there."""
    confirmed_until: float = 0.0
    """The timeline cannot erase the gap before this time: a page was open, or only a hidden canary ran."""


class Account(NamedTuple):
    """The gap that can still change, and the gaps that have just become final."""

    current: Gap | None = None
    settled: tuple[Gap, ...] = ()


def account_of(last: Gap | None, status: GroupStatus, situation: Situation) -> Account:
    """Return the gaps of a group that has served. They replace *last*, the current gap of the previous account."""
    status = without_boot_wait(status)  # The wait delays only the page.
    unknown_since = _unknown_since(status, situation)
    if last is not None and last.rating is Rating.UNKNOWN:
        if unknown_since != OPEN:
            return Account(last)
        after = _known_gaps(None, status, situation, settled_at=situation.now)
        return Account(after.current, (last._replace(end=situation.now),))
    if last is not None and _is_end_forgotten(last, situation.timeline) and unknown_since == OPEN:
        after = _known_gaps(None, status, situation, settled_at=situation.now)
        return Account(after.current, (last,))
    if unknown_since == OPEN:
        account = _known_gaps(last, status, situation, settled_at=last.settled_at if last else 0.0)
        was_forgiven = last is not None and last.rating is Rating.FORGIVEN
        return _with_unwatched_start(account, situation) if was_forgiven else account
    unknown = Gap(Rating.UNKNOWN, unknown_since)
    if last is None:
        return Account(unknown)
    if last.rating is Rating.FORGIVEN and last.end == OPEN:
        # Nobody can tell now whether the replacement succeeds.
        return Account(Gap(Rating.UNKNOWN, min(last.start, unknown_since)))
    return Account(unknown, (last._replace(end=min(last.end, unknown_since)),))


def abandoned(gap: Gap, now: float) -> Gap:
    """Return the last gap of a group that a person has stopped. A replacement that never served is not forgiven."""
    if gap.rating is Rating.FORGIVEN and gap.end == OPEN:
        return gap._replace(rating=Rating.DOWN, end=now)
    return gap._replace(end=min(gap.end, now))


def _is_end_forgotten(gap: Gap, timeline: Timeline) -> bool:
    """Return whether the run that has ended *gap* is gone from Nomad's records. Only a failure may reopen a gap.

    The run of a lost allocation is not forgotten: its end was moved back to when its client died.
    """
    if gap.end == OPEN:
        return False
    for allocation in timeline.allocations:
        if any(run.start <= gap.end <= run.end for run in allocation.ran):
            return False
        if allocation.is_lost and allocation.created_at <= gap.end <= allocation.changed_at:
            return False
    return True


def _known_gaps(last: Gap | None, status: GroupStatus, situation: Situation, *, settled_at: float) -> Account:
    """There can be several gaps, because the group may have recovered and failed again while it was not watched."""
    timeline = situation.timeline
    last = last and _before_promotion(last, timeline)
    start = last.start if last else OPEN
    is_confirmed = last is not None and last.confirmed_until > 0
    if status.state is not GroupState.SERVING and not is_confirmed:
        start = max(settled_at, min(start, status.stopped_at))
    settled = []
    end = OPEN
    joined = situation.across_restarts().timeline.runs
    for run in _runs_after(last, timeline):
        if run.start <= start:
            start = max(start, run.end)  # A client has reported that the run went on.
            continue
        if run.end == OPEN and status.state is not GroupState.SERVING:
            end = run.start
            break
        rating = _rating(Interval(start, run.start), last, status, situation)
        is_successful_replacement = rating is not Rating.DOWN and has_served(timeline, run, situation.now)
        if is_successful_replacement or _is_recovery(run, status, timeline) or _is_in_service(run, joined, status):
            settled.append(Gap(rating, start, run.start))
            settled_at = run.start
            start = run.end
    if start == OPEN:
        return Account(None, tuple(settled))
    rating = _rating(Interval(start, end), last, status, situation)
    confirmed_until = last.confirmed_until if last and not settled else 0.0
    if status.state is GroupState.DOWN and rating is Rating.DOWN and end == OPEN:
        confirmed_until = situation.now
    return Account(Gap(rating, start, end, settled_at, confirmed_until), tuple(settled))


def _with_unwatched_start(account: Account, situation: Situation) -> Account:
    """Split the gap of a replacement that has just failed. It may have succeeded while its checks were not read."""
    gap = account.current
    if gap is None or gap.rating is not Rating.DOWN:
        return account
    grace = grace_after(situation.timeline, gap.start, situation.now)
    until = min(grace.until, situation.timeline.services.resumed_at)
    if not gap.start < until < gap.end:
        return account
    doubtful = Gap(Rating.DOUBTFUL, gap.start, until)
    return Account(gap._replace(start=until, settled_at=until), (*account.settled, doubtful))


def _before_promotion(gap: Gap, timeline: Timeline) -> Gap:
    """Confirm an outage that was seen before a promotion. The timeline counts a promoted canary from its start."""
    promoted_at = _promoted_at(timeline)
    if gap.rating is not Rating.DOWN or promoted_at <= gap.start:
        return gap
    return gap._replace(confirmed_until=max(gap.confirmed_until, min(gap.end, promoted_at)))


def _runs_after(last: Gap | None, timeline: Timeline) -> Iterator[Interval]:
    """Yield the runs. Neither forgotten results of checks nor a promoted canary may erase a confirmed outage."""
    if last is None or not last.confirmed_until:
        yield from timeline.runs
        return
    doubted_until = max(last.start, _promoted_at(timeline))
    for run in timeline.runs:
        if run.start > doubted_until:
            yield run
        elif run.end > last.confirmed_until:
            yield Interval(max(run.start, last.confirmed_until), run.end)


def _promoted_at(timeline: Timeline) -> float:
    return max((allocation.reach.promoted_at for allocation in timeline.allocations), default=0.0)


def _is_recovery(run: Interval, status: GroupStatus, timeline: Timeline) -> bool:
    if run.end in {OPEN, status.stopped_at}:
        return True  # The page has counted it as service.
    if any(allocation.reach.reconnected_at == run.start for allocation in timeline.allocations):
        return True  # It is dated by the read that found the client again, so it may have begun much earlier.
    if not is_steady(run.seconds):
        return False
    return any(is_steady(part.seconds) for part in overlap([run], _confirmed_runs(timeline)))


def _is_in_service(run: Interval, joined: Sequence[Interval], status: GroupStatus) -> bool:
    """Return whether *run* is one of several that only planned restarts separate, and they count as service."""
    whole = next((each for each in joined if each.start <= run.start and run.end <= each.end), run)
    if whole.end == OPEN:
        return status.state is GroupState.SERVING
    return whole != run and not status.state.is_paged and (whole.end == status.stopped_at or is_steady(whole.seconds))


def _confirmed_runs(timeline: Timeline) -> list[Interval]:
    """Leave out the time after Nomad stopped an allocation, because a returning client reports its end too late."""
    runs = []
    for allocation in timeline.allocations:
        limit = OPEN if allocation.client_status == "failed" else allocation.end.stopped_at
        runs.append([Interval(run.start, min(run.end, limit)) for run in allocation.served if run.start < limit])
    return timeline.with_enough(runs)


def _rating(gap: Interval, last: Gap | None, status: GroupStatus, situation: Situation) -> Rating:
    """Prefer what was decided about the gap, because Nomad may have forgotten how it began."""
    if status.state is not GroupState.SERVING and gap.start <= status.stopped_at < gap.end:
        return Rating.DOWN if status.state.is_outage else Rating.FORGIVEN
    grace = grace_after(situation.timeline, gap.start, situation.now)
    if grace.until == gap.start or grace.until < min(gap.end, situation.now):
        return Rating.DOWN
    if last is not None and last.start == gap.start:
        return last.rating
    # Checks have no history, so a new process cannot tell whether a paged group had recovered before its replacement.
    known_from = situation.timeline.services.known_from
    if status.state.is_paged and status.since < known_from and gap.start < steady_at(known_from):
        return Rating.DOUBTFUL
    return Rating.FORGIVEN


def _unknown_since(status: GroupStatus, situation: Situation) -> float:
    """Return since when it is unknown whether the group serves, or `OPEN`."""
    timeline = situation.timeline
    if status.state is GroupState.UNKNOWN:
        return max(status.since, timeline.disconnected_at, timeline.present.start)
    if status.state is GroupState.SERVING and timeline.services.all_fail and not timeline.services.broken:
        # Either the job or its checks have never worked. A later version may have added the checks.
        return situation.now if timeline.version.number else status.served_from or situation.now
    if status.state is GroupState.DOWN and (replaced_at := _replaced_unread_at(situation)) != OPEN:
        return replaced_at
    is_confirmed_by_other_checks = status.state.is_paged and situation.now <= timeline.services.known_until < OPEN
    if is_confirmed_by_other_checks:
        return OPEN
    return min(unreadable_providers(timeline, situation.now).values(), default=OPEN)


def _replaced_unread_at(situation: Situation) -> float:
    """Return when Nomad stopped an allocation that may have recovered unseen, while its replacement starts; or `OPEN`.

    The page stays open. But the start is down time only if the allocation had not recovered, and nobody knows that.
    """
    timeline = situation.timeline
    if not timeline.after_unread_stop:
        return OPEN
    stopped_at = timeline.after_unread_stop[0].start
    if any(run.end > stopped_at for run in timeline.runs):
        return OPEN
    grace = grace_after(replace(timeline, intervals=timeline.after_unread_stop), stopped_at, situation.now)
    return stopped_at if stopped_at <= situation.now < grace.until else OPEN
