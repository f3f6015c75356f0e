"""Whether a revert has ended a group's failures. Any other version must run for `WELL_SECONDS` to show that. Pure."""

from telemetry.jobs.policies.durations import REVERTED_MARGIN, REVERTED_SECONDS
from telemetry.jobs.policies.failures import Failures
from telemetry.jobs.policies.shortfall import lacks_nothing
from telemetry.jobs.timeline.model import ObservedAllocation, Timeline


def is_fixed_by_revert(timeline: Timeline, failures: Failures, now: float) -> bool:
    """Return whether the group is back at a version from before its failures, and has outlasted the runs that failed."""
    if not failures.streaks or not lacks_nothing(timeline):
        return False
    failed = [each for each in timeline.allocations if each.slot in failures.streaks and each.faults.failures]
    if not failed or not _goes_back_before(timeline, failed):
        return False
    longest = max((run.seconds for allocation in failed for run in allocation.ran), default=0.0)
    needed = max(REVERTED_SECONDS, REVERTED_MARGIN * longest)
    return bool(timeline.wanted) and all(
        each.version == timeline.version.number and each.serves and now - each.started_at >= needed
        for each in timeline.wanted
    )


def _goes_back_before(timeline: Timeline, failed: list[ObservedAllocation]) -> bool:
    """Nomad does not mark a revert, so compare the tasks with those of the earlier versions."""
    bad = {allocation.version for allocation in failed}
    if max(bad) >= timeline.version.number:
        return False
    checksums = timeline.spec.checksums
    return any(each.number < min(bad) and each.spec.checksums == checksums for each in timeline.earlier_versions)
