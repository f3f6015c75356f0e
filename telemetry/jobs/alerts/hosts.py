"""Compares a failure with the last measurement of its client. No alert waits for one. Pure."""

from collections.abc import Collection
from typing import NamedTuple

from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.jobs.timeline.model import Timeline
from telemetry.nomad.host_stats import HostStats, Shortage

_SHORTAGE_SECONDS = 120.0
"""A shortage that was measured this long before a failure still explains it. A crash loop outruns the reads."""


class HostFigures(NamedTuple):
    """The figures of a client in a sentence, and a step if they change the advice."""

    text: str = ""
    step: str = ""


def measured_disk(cause: Cause, node: str, broken_at: float, evidence: ClusterEvidence) -> Cause | None:
    """Return the *cause* that an error states as the client's figures show it; None if its disks have room."""
    # Clients are measured only at the start of an outage, and its later failures have the same cause.
    at_start = _stats(node, broken_at, Shortage.SPACE, evidence)
    if at_start and at_start.disk_shortage is Shortage.INODES:
        return cause._replace(kind=CauseKind.INODES)
    after = _stats(node, cause.since, Shortage.SPACE, evidence)
    return None if after and after.own_disk and not after.disk_shortage else cause


def without_inodes(nodes: Collection[str], failed_at: float, evidence: ClusterEvidence) -> Cause | None:
    """Return the cause if none of the clients of a failure has a free inode."""
    measured = [_stats(node, failed_at, Shortage.SPACE, evidence) for node in nodes]
    if measured and all(stats and stats.has_no_inodes for stats in measured):
        return Cause(CauseKind.INODES, min(evidence.names.get(node, node) for node in nodes))
    return None


def figures_of(timeline: Timeline, cause: Cause | None, evidence: ClusterEvidence) -> HostFigures:
    """Return the figures of the client of the group's last failure, if that failure or its *cause* points at them."""
    failed = (allocation for allocation in timeline.allocations if allocation.faults.failures)
    allocation = max(failed, key=lambda each: each.last_failure_at, default=None)
    if allocation is None:
        return HostFigures()
    suspected = allocation.faults.error.suspected
    if cause and cause.kind in {CauseKind.DISK, CauseKind.INODES} and not cause.through:
        suspected = Shortage.SPACE
    stats = _stats(allocation.node, allocation.last_failure_at, suspected, evidence) if suspected else None
    if suspected is None or stats is None:
        return HostFigures()
    client = allocation.client or allocation.node[:8]
    step = ""
    if suspected is Shortage.MEMORY and stats.lacks_memory:
        step = f"Free memory on {client:.45}: find the processes that use the most."
    return HostFigures(stats.text(suspected, client), step)


def _stats(node: str, failed_at: float, suspected: Shortage, evidence: ClusterEvidence) -> HostStats | None:
    """Only a measurement after the failure can show that the client had enough."""
    measurement = evidence.hosts.get(node)
    if measurement is None:
        return None
    stats = measurement.stats
    is_short = stats.lacks_memory if suspected is Shortage.MEMORY else stats.disk_shortage is not None
    earliest = failed_at - (_SHORTAGE_SECONDS if is_short else 0.0)
    return stats if measurement.at >= earliest else None
