"""A planned restart does not interrupt a run, as long as the group runs for longer than it is down. Pure.

A restart is planned if a person, a template or a new token requested it, or if the task had finished its work.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from telemetry.jobs.intervals import OPEN, Interval
from telemetry.jobs.policies.durations import SERVED_SECONDS
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.jobs.timeline.model import Reason, Timeline


def across_restarts(timeline: Timeline, now: float, down_after_seconds: float) -> Timeline:
    """Return *timeline* with the runs joined that only planned restarts separate. The intervals keep every gap.

    A gap that is long enough for a page is never closed.
    """
    joined: list[Interval] = []
    waiting: list[Interval] = []  # The runs after `joined[-1]` that have not yet made up for their gaps.
    for run in timeline.runs:
        is_in_time = bool(joined) and run.start - joined[-1].end < down_after_seconds
        if not is_in_time or not _is_restart(timeline, joined[-1], waiting):
            joined += [*waiting, run]
            waiting = []
            continue
        waiting.append(run)
        if _makes_up(timeline, joined[-1].end, waiting, now):
            joined[-1] = Interval(joined[-1].start, run.end)
            waiting = []
    return replace(timeline, runs=(*joined, *waiting))


def stopped_for_replacement(timeline: Timeline, stopped_at: float) -> float:
    """Return when Nomad stopped the group on purpose, if that was in the short run after a restart at *stopped_at*.

    Otherwise return *stopped_at*. That run has had no time to join the one before it, but nothing has failed.
    """
    if timeline.reason_at(stopped_at) is not Reason.RESTARTED:
        return stopped_at
    ran_until = stopped_at
    for interval in timeline.intervals_from(stopped_at):
        if is_steady(interval.start - stopped_at):
            break
        if interval.reason in {Reason.UPDATE, Reason.DRAIN}:
            return ran_until
        if interval.reason is Reason.RUNS:
            ran_until = interval.end
        elif interval.reason not in {Reason.RESTARTED, Reason.NOT_PLACED}:
            break
    return stopped_at


def is_only_restarting(timeline: Timeline, since: float) -> bool:
    """Return whether nothing but planned restarts has interrupted the group from *since* on."""
    return all(interval.reason in {Reason.RUNS, Reason.RESTARTED} for interval in timeline.intervals_from(since))


def _is_restart(timeline: Timeline, before: Interval, waiting: Sequence[Interval]) -> bool:
    """Return whether the gap after the last of these runs belongs to a restart.

    A check keeps its result until the next read. So a task that is still starting can seem to serve, and then to fail.
    """
    last = waiting[-1] if waiting else before
    reason = timeline.reason_at(last.end)
    is_still_starting = bool(waiting) and reason is Reason.CHECKS_FAIL and last.seconds < SERVED_SECONDS
    return reason is Reason.RESTARTED or is_still_starting


def _makes_up(timeline: Timeline, stopped_at: float, runs: Sequence[Interval], now: float) -> bool:
    """Return whether the last of *runs* has worked, and they have lasted as long as the gaps from *stopped_at* on."""
    last = runs[-1]
    end = now if last.end == OPEN else last.end
    has_ended_as_planned = last.end != OPEN and timeline.reason_at(last.end) is Reason.RESTARTED
    if end - last.start < SERVED_SECONDS and not has_ended_as_planned:
        return False
    ran_seconds = sum(min(run.end, end) - run.start for run in runs)
    down_seconds = end - stopped_at - ran_seconds
    return ran_seconds >= down_seconds
