"""Finds a cause of a group's failure that other jobs can share. A cause is reported only with evidence. Pure."""

from typing import NamedTuple

from telemetry.jobs.groups import Group
from telemetry.jobs.members import RECOVERED_SECONDS, Member
from telemetry.jobs.outages import GroupState
from telemetry.jobs.spans import OPEN
from telemetry.judging.causes import Cause, CauseKind, JobKey, Signs, named_clients
from telemetry.judging.incidents import CAUSE_SECONDS
from telemetry.nomad.job_bodies import NANOSECONDS

SKEW_SECONDS = 2.0
"""Allowed clock skew between servers and clients."""


class Break(NamedTuple):
    """When a group last broke, and the allocations that broke then."""

    at: float
    members: list[Member]


def last_break(group: Group) -> Break | None:
    """Return the start of the group's outage, or else its latest failure."""
    members = group.counted()
    if group.verdict.state.is_paged or group.verdict.state is GroupState.INTERRUPTED:
        at = group.verdict.since
        ended = [each for each in members if any(abs(span.end - at) <= SKEW_SECONDS for span in each.spans)]
        return Break(at, ended or [each for each in members if each.is_wanted])
    # What broke before its slot last recovered explains nothing.
    steady: dict[str, float] = {}
    for each in members:
        slot = each.standing.slot
        runs = (span for span in each.spans if span.end != OPEN or slot not in group.streaks)
        steady[slot] = max([steady.get(slot, 0.0), *(start for start, end in runs if end - start >= RECOVERED_SECONDS)])
    unmended = (each for each in members if _broke_at(each) >= steady[each.standing.slot])
    latest = max(unmended, key=_broke_at, default=None)
    is_troubled = group.streaks or group.serving < group.asked
    return Break(_broke_at(latest), [latest]) if is_troubled and latest and _broke_at(latest) else None


def origin_of(job: JobKey, group: Group, signs: Signs) -> Cause | None:
    """Return the cause of the group's last failure. Causes that Nomad reports outrank correlation in time or place."""
    if drain := _drain(group, signs):
        return drain
    if (broken := last_break(group)) is None:
        return None
    if lost := [each for each in broken.members if each.is_lost]:
        return signs.lost.get(lost[0].node) or Cause(
            CauseKind.CLIENTS, named_clients([lost[0].client]), max(lost[0].since, broken.at)
        )
    failed = [each for each in group.counted() if each.failures and _broke_at(each) >= broken.at - SKEW_SECONDS]
    # An allocation that was stopped for an update says nothing about its client.
    nodes = {each.node for each in (*failed, *broken.members) if not each.was_stopped_at(broken.at)}
    drivers = sorted({task.Driver for task in group.spec.Tasks or ()})
    found = [
        *(
            Cause(CauseKind.DRIVER, name)
            for name in drivers
            if nodes and all((node, name) in signs.drivers for node in nodes)
        ),
        *(each.origin for each in group.counted() if each.origin and each.origin.since >= broken.at - SKEW_SECONDS),
    ]
    if nodes and all(node in signs.full_disks for node in nodes):
        found.append(Cause(CauseKind.DISK, min(signs.names.get(node, node) for node in nodes)))
    if found:
        return found[0]._replace(since=broken.at)
    variable = signs.variables.get(job)
    return variable if variable and could_break(variable.since, broken.at) else None


def _drain(group: Group, signs: Signs) -> Cause | None:
    """Return the drain whose allocation finds no other client."""
    if not group.blocked or signs.expected is None:
        return None
    last = {each.standing.slot: each for each in sorted(group.counted(), key=lambda each: each.created_index)}
    moved = [each for each in last.values() if each.is_migrated and each.desired == "stop" and not each.is_lost]
    latest = max((each for each in moved if each.node not in signs.expected), key=lambda each: each.since, default=None)
    if latest is None or any(_broke_at(each) > latest.since for each in last.values()):
        return None
    return Cause(CauseKind.DRAIN, latest.client or latest.node[:8], latest.stopped_at)


def could_break(changed_at: float, broken_at: float) -> bool:
    """Return whether a change came just before a break."""
    return -SKEW_SECONDS <= broken_at - changed_at <= CAUSE_SECONDS


def _broke_at(member: Member) -> float:
    """Return when the allocation last failed or was lost, or 0 if it never did."""
    failed_at = member.failures[-1].at / NANOSECONDS if member.failures else 0.0
    lost_at = member.since if member.client_status in {"lost", "unknown"} else 0.0
    return max(failed_at, lost_at, member.origin.since if member.origin else 0.0)
