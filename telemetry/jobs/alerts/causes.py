"""Finds a cause of a group's failure that other jobs can share. A cause is reported only with evidence. Pure."""

from collections import defaultdict

from telemetry.alerting.causes import Cause, CauseKind, JobKey, named_clients
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.alerting.shared_causes import CAUSE_SECONDS
from telemetry.jobs.alerts.hosts import measured_disk, without_inodes
from telemetry.jobs.alerts.restarts import is_broken_by_docker, needs_docker
from telemetry.jobs.groups import Group
from telemetry.jobs.intervals import OPEN
from telemetry.jobs.policies.durations import SHUTDOWN_SECONDS, SKEW_SECONDS
from telemetry.jobs.policies.reboots import Break, reboot_behind, start_of_outage
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.jobs.timeline.model import ObservedAllocation, Timeline


def last_break(group: Group) -> Break | None:
    """Return the start of the group's outage, or else its latest failure."""
    timeline = group.timeline
    if group.status.state.is_outage:
        return start_of_outage(timeline, group.status.since)
    if not group.failures.streaks and timeline.counts.serving >= timeline.counts.asked:
        return None
    # A fault from before the slot's last recovery is no cause.
    recovered_at = _last_recoveries(group)
    broken = [each for each in timeline.allocations if _broke_at(each) and _broke_at(each) >= recovered_at[each.slot]]
    if not broken:
        return None
    latest = max(broken, key=_broke_at)
    return Break(_broke_at(latest), [latest])


def shared_cause_of(job: JobKey, group: Group, evidence: ClusterEvidence) -> Cause | None:
    """Return the cause of the group's last failure. Causes that Nomad reports outrank correlation in time or place."""
    timeline = group.timeline
    if drain := _drain(timeline, evidence):
        return drain
    broken = last_break(group)
    if broken is None:
        return None
    if loss := _lost_client(group, broken, evidence):
        return loss
    nodes = _failing_clients(timeline, broken)
    reboot = _reboot(timeline, broken, evidence)
    stated = _stated_cause(timeline, broken, evidence)
    if reboot and stated and stated.kind is CauseKind.DRIVER:
        stated = None  # Nomad can start before Docker. A driver that stays unhealthy is still named.
    cause = _unhealthy_driver(timeline, nodes, evidence) or stated or _full_disk(nodes, evidence)
    cause = cause or without_inodes(nodes, broken.at, evidence)
    docker = None if reboot else _docker_restart(timeline, broken, evidence)
    if cause and docker and cause.key == docker.key:
        return docker
    if cause is not None:
        return cause._replace(since=broken.at)
    variable = evidence.variables.get(job)
    if variable and could_break(variable.since, broken.at) and not _has_own_error(broken):
        return variable
    return reboot if reboot and reboot.since - broken.at <= SHUTDOWN_SECONDS else docker


def _reboot(timeline: Timeline, broken: Break, evidence: ClusterEvidence) -> Cause | None:
    reboot = reboot_behind(timeline, broken, evidence.booted)
    return Cause(CauseKind.REBOOT, reboot.client, reboot.at) if reboot else None


def _docker_restart(timeline: Timeline, broken: Break, evidence: ClusterEvidence) -> Cause | None:
    for allocation in broken.allocations if needs_docker(timeline.spec) else ():
        stopped_at = evidence.docker_stopped.get(allocation.node)
        if stopped_at is not None and is_broken_by_docker(stopped_at, broken.at):
            return Cause(CauseKind.DOCKER_RESTART, allocation.client, stopped_at)
    return None


def _has_own_error(broken: Break) -> bool:
    """Return whether Nomad states an error that a changed variable only brings to light, such as a denied read."""
    return not all(allocation.faults.error.may_come_from_data for allocation in broken.allocations)


def could_break(changed_at: float, broken_at: float) -> bool:
    """Return whether a change came just before a break."""
    return -SKEW_SECONDS <= broken_at - changed_at <= CAUSE_SECONDS


def _last_recoveries(group: Group) -> dict[str, float]:
    """Return the start of each slot's last steady run. A run that goes on counts, unless the slot keeps failing."""
    found: dict[str, float] = defaultdict(float)
    for allocation in group.timeline.allocations:
        keeps_failing = allocation.slot in group.failures.streaks
        for run in allocation.ran:
            if is_steady(run.seconds) and not (run.end == OPEN and keeps_failing):
                found[allocation.slot] = max(found[allocation.slot], run.start)
    return found


def _drain(timeline: Timeline, evidence: ClusterEvidence) -> Cause | None:
    """Return the drain whose allocation finds no other client."""
    if not timeline.blocked or evidence.expected is None:
        return None
    by_age = sorted(timeline.allocations, key=lambda allocation: allocation.created_index)
    newest = {allocation.slot: allocation for allocation in by_age}.values()
    moved = [each for each in newest if each.is_migrated and each.desired == "stop" and not each.is_lost]
    drained = [allocation for allocation in moved if allocation.node not in evidence.expected]
    if not drained:
        return None
    latest = max(drained, key=lambda allocation: allocation.changed_at)
    if any(_broke_at(allocation) > latest.changed_at for allocation in newest):
        return None
    return Cause(CauseKind.DRAIN, latest.client or latest.node[:8], latest.end.stopped_at)


def _lost_client(group: Group, broken: Break, evidence: ClusterEvidence) -> Cause | None:
    """A loss explains nothing once the client is back, and a later allocation has failed by itself."""
    lost = next((allocation for allocation in broken.allocations if allocation.is_lost), None)
    if lost is None:
        return None
    lost_at = max(lost.changed_at, broken.at)
    if lost.node in evidence.with_new_id:
        return Cause(CauseKind.NEW_ID, named_clients([lost.client]), lost_at)
    timeline = group.timeline
    is_repaired = not group.status.state.is_outage and timeline.counts.serving >= timeline.counts.asked
    if is_repaired and lost.node not in evidence.gone:
        return None  # Just after a start, the clients may not have been read yet.
    may_be_back = lost.node not in evidence.gone and (lost.node in evidence.names or not evidence.names)
    if may_be_back and _has_failed_since(timeline, broken.at):
        return None
    return evidence.lost.get(lost.node) or Cause(CauseKind.CLIENTS, named_clients([lost.client]), lost_at)


def _has_failed_since(timeline: Timeline, since: float) -> bool:
    """Return whether the tasks or the checks of an allocation have failed that is newer than *since*."""
    later = [allocation for allocation in timeline.allocations if allocation.created_at > since]
    fails_checks = bool(timeline.services.broken) and any(allocation.serves for allocation in later)
    return fails_checks or any(allocation.faults.failures for allocation in later)


def _failing_clients(timeline: Timeline, broken: Break) -> set[str]:
    since = broken.at - SKEW_SECONDS
    failed = [each for each in timeline.allocations if each.faults.failures and _broke_at(each) >= since]
    # An allocation that was stopped for an update says nothing about its client.
    return {each.node for each in (*failed, *broken.allocations) if not each.was_stopped_at(broken.at)}


def _unhealthy_driver(timeline: Timeline, nodes: set[str], evidence: ClusterEvidence) -> Cause | None:
    for driver in sorted({task.Driver for task in timeline.spec.Tasks or ()}):
        if nodes and all((node, driver) in evidence.drivers for node in nodes):
            return Cause(CauseKind.DRIVER, driver)
    return None


def _stated_cause(timeline: Timeline, broken: Break, evidence: ClusterEvidence) -> Cause | None:
    for allocation in timeline.allocations:
        cause = allocation.faults.cause
        if cause and cause.since >= broken.at - SKEW_SECONDS:
            is_of_disk = cause.kind is CauseKind.DISK
            return measured_disk(cause, allocation.node, broken.at, evidence) if is_of_disk else cause
    return None


def _full_disk(nodes: set[str], evidence: ClusterEvidence) -> Cause | None:
    if nodes and all(node in evidence.full_disks for node in nodes):
        return Cause(CauseKind.DISK, min(evidence.names.get(node, node) for node in nodes))
    return None


def _broke_at(allocation: ObservedAllocation) -> float:
    """Return when the allocation last failed or was lost, or 0 if it never did."""
    times = [allocation.last_failure_at]
    if allocation.client_status in {"lost", "unknown"}:
        times.append(allocation.changed_at)
    if allocation.faults.cause:
        times.append(allocation.faults.cause.since)
    return max(times)
