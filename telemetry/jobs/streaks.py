"""The consecutive failures in each slot of a group. Pure."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from telemetry.jobs.members import Member
from telemetry.jobs.spans import Span, without
from telemetry.nomad.diagnosis import Failure
from telemetry.nomad.job_bodies import NANOSECONDS

WELL_SECONDS = 300.0
"""How long an allocation must run without a failure before its failure count resets."""


@dataclass(slots=True)
class Streak:
    """Consecutive failures in one slot of a group, across replacement allocations."""

    failed: int
    last: Failure


def streaks_of(members: Sequence[Member], forgiven_at: float, now: float) -> dict[str, Streak]:
    """Return each slot's failures after its last healthy run. Skip slots that Nomad no longer fills."""
    if not any(each.failures for each in members):
        return {}
    slots: dict[str, list[Member]] = defaultdict(list)
    for member in members:
        slots[member.standing.slot].append(member)
    found = {}
    for slot, taken in slots.items():
        newest = max(taken, key=lambda each: each.standing.created_at)
        if not newest.replacement and not any(each.desired == "run" and not each.is_collected for each in taken):
            continue
        failed = sorted(failure for each in taken for failure in each.failures)
        # A sidecar may fail while the main tasks keep running, so any task failure interrupts a healthy run.
        moments = [Span(at, at) for failure in failed if (at := failure.at / NANOSECONDS)]
        runs = without((Span(start, min(end, now)) for each in taken for start, end in each.spans), moments)
        well_at = max((start + WELL_SECONDS for start, end in runs if end - start >= WELL_SECONDS), default=0.0)
        if recent := [failure for failure in failed if failure.at / NANOSECONDS >= max(well_at, forgiven_at)]:
            found[slot] = Streak(len(recent), recent[-1])
    return found
