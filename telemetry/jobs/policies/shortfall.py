"""What a group lacks, as the warnings count it, and the changes that excuse that. Pure."""

from collections import Counter
from dataclasses import dataclass

from telemetry.jobs.policies.durations import FIRST_PROGRESS_SECONDS, REPLACED_SECONDS, UNREADABLE_SECONDS
from telemetry.jobs.policies.failures import Failures
from telemetry.jobs.policies.steadiness import serves_steadily
from telemetry.jobs.timeline.model import Barrier, ObservedAllocation, Timeline
from telemetry.nomad.diagnosis import NO_SECRET


@dataclass(frozen=True, slots=True)
class Change:
    """An ongoing deployment, drain or replacement, and its deadline."""

    kind: str
    deadline: float


def change_of(timeline: Timeline, failures: Failures, now: float) -> Change | None:
    """Return the ongoing change, if it is within its deadline."""
    rollout = timeline.rollout
    if rollout.progress is not None:
        deadline = rollout.progress.deadline or rollout.progressed_at + FIRST_PROGRESS_SECONDS
        if deadline > now:
            return Change("deployment", deadline)
    placed_at = max((allocation.created_at for allocation in _starting(timeline, failures)), default=0.0)
    deadline = placed_at + REPLACED_SECONDS
    if deadline <= now:
        return None
    drained_slots = {allocation.slot for allocation in timeline.allocations if allocation.is_migrated}
    is_drain = any(allocation.is_pending and allocation.slot in drained_slots for allocation in timeline.allocations)
    return Change("drain" if is_drain else "replacement", deadline)


def missing(timeline: Timeline, failures: Failures, now: float) -> int:
    """Return how many allocations are known to be missing or unusable, or 0 during a deployment.

    A drain or replacement excuses only the allocations that are starting, so it hides no other loss.
    """
    change = change_of(timeline, failures, now)
    if change is not None and change.kind == "deployment":
        return 0
    excused = len(_starting(timeline, failures)) if change else 0
    return max(0, timeline.counts.shortfall - timeline.counts.disconnected - excused)


def unstarted(timeline: Timeline, failures: Failures) -> list[ObservedAllocation]:
    """Return the allocations whose main tasks never started, except in slots that have been failing."""
    return [allocation for allocation in _starting(timeline, failures) if not allocation.tasks.have_started]


def pending_seconds(timeline: Timeline, failures: Failures, now: float) -> float:
    """Return the age of the oldest `unstarted` allocation, or 0."""
    return max((now - allocation.created_at for allocation in unstarted(timeline, failures)), default=0.0)


def dead_sidecars(timeline: Timeline) -> Counter[str]:
    """Return the number of running allocations in which each sidecar is down."""
    running = (allocation for allocation in timeline.allocations if allocation.runs)
    return Counter(task for allocation in running for task in allocation.tasks.dead_sidecars)


def lacks_secrets(timeline: Timeline, failures: Failures) -> bool:
    """Return whether a task is waiting for Vault, or the group is short of allocations after a Vault failure."""
    if any(allocation.tasks.waits_for_vault for allocation in timeline.wanted):
        return True
    is_short = timeline.counts.running < timeline.counts.asked
    return is_short and any(streak.last.reason == NO_SECRET for streak in failures.streaks.values())


def lost_clients(timeline: Timeline) -> set[str]:
    """Return the clients with which the missing allocations were lost."""
    served_slots = {allocation.slot for allocation in timeline.serving}
    clients = set()
    last_in_slot = {}
    for allocation in sorted(timeline.allocations, key=lambda each: each.changed_at):
        if allocation.runs and allocation.reach.barrier is Barrier.CLIENT:
            clients.add(allocation.node)
        elif not allocation.is_wanted and allocation.slot not in served_slots:
            last_in_slot[allocation.slot] = allocation
    return clients | {allocation.node for allocation in last_in_slot.values() if allocation.is_lost}


def unreadable_providers(timeline: Timeline, now: float) -> dict[str, float]:
    """Return the providers whose checks have been unreadable for too long, each with the time when that began."""
    unreadable = timeline.services.unreadable_since
    return {provider: since for provider, since in unreadable.items() if now - since > UNREADABLE_SECONDS}


def is_renewed(timeline: Timeline, now: float) -> bool:
    """Return whether the current job version has replaced every allocation, and they all serve steadily."""
    if timeline.counts.shortfall > 0:
        return False
    for allocation in timeline.wanted:
        is_new = allocation.created_index > timeline.version.index
        if not is_new or not (allocation.is_paused or serves_steadily(allocation, now)):
            return False
    return True


def lacks_nothing(timeline: Timeline) -> bool:
    """Return whether every wanted allocation, sidecar and service works, and nothing is changing."""
    services = timeline.services
    if services.failing or services.unreadable_since or services.is_leaving_consul:
        return False
    if timeline.unusable or timeline.blocked or timeline.counts.shortfall > 0:
        return False
    if timeline.rollout.progress is not None or timeline.at_maximum_since is not None:
        return False
    return all((each.serves or each.is_paused) and not each.tasks.dead_sidecars for each in timeline.wanted)


def _starting(timeline: Timeline, failures: Failures) -> list[ObservedAllocation]:
    if not timeline.counts.pending:
        return []
    return [each for each in timeline.allocations if each.is_pending and each.slot not in failures.streaks]
