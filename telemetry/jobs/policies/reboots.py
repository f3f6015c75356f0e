"""Recognises that a group broke with the reboot of its client. Nomad has no event for that. Pure."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from telemetry.jobs.policies.durations import BOOT_SECONDS, SKEW_SECONDS
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.jobs.timeline.model import ObservedAllocation, Timeline


class Break(NamedTuple):
    """When a group last broke, and the allocations that broke then."""

    at: float
    allocations: list[ObservedAllocation]


class Reboot(NamedTuple):
    """The name of a client, and when its machine booted."""

    client: str
    at: float


def start_of_outage(timeline: Timeline, since: float) -> Break:
    """Return the break with which the outage from *since* began."""
    ended = [each for each in timeline.allocations if any(abs(run.end - since) <= SKEW_SECONDS for run in each.ran)]
    return Break(since, ended or timeline.wanted)


def reboot_behind(timeline: Timeline, broken: Break, boot_times: Mapping[str, float]) -> Reboot | None:
    """Return the reboot after which the group has not worked, unless Nomad has given up on the client."""
    if any(allocation.is_lost for allocation in broken.allocations):
        return None
    nodes = {allocation.node for allocation in broken.allocations or timeline.allocations}
    for node in sorted(nodes & boot_times.keys()):
        on_node = [allocation for allocation in timeline.allocations if allocation.node == node]
        if _is_broken_by_boot(on_node, boot_times[node], broken.at):
            return Reboot(on_node[0].client, boot_times[node])
    return None


def _is_broken_by_boot(allocations: Sequence[ObservedAllocation], booted_at: float, broken_at: float) -> bool:
    """Return whether a group's *allocations* on one client predate its boot, and have not worked after it."""
    if broken_at - booted_at > BOOT_SECONDS or any(each.was_stopped_at(broken_at) for each in allocations):
        return False
    later_runs = (run for allocation in allocations for run in allocation.ran if run.start >= booted_at)
    has_worked = any(is_steady(min(run.end, broken_at) - run.start) for run in later_runs)
    return not has_worked and any(allocation.created_at < booted_at for allocation in allocations)
