"""Explains why a task group finds no client. Pure."""

from collections.abc import Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import NamedTuple

from telemetry.explaining.allocations import GroupEvidence
from telemetry.nomad.bodies import Node
from telemetry.nomad.diagnosis import Fault, Kind
from telemetry.nomad.job_bodies import NANOSECONDS, Evaluation, Job, PlacementFailure, last_if_failed
from telemetry.nomad.nearest_miss import Miss, failed_evaluation, nearest_miss

EVICTIONS = frozenset({Kind.LOST_CLIENT, Kind.DRAIN, Kind.PREEMPTED})


class Unplaced(NamedTuple):
    """The last failure to find a client, and whether an allocation still waits for one."""

    fault: Fault | None
    is_waiting: bool
    step: str = ""


def unplaced(group: str, failure: PlacementFailure, miss: Miss, job: Job | None = None) -> Fault:
    """Return the *miss* that explains the *failure* of *group*, without a time."""
    kind = Kind.NO_ROOM if failure.DimensionExhausted or failure.QuotaExhausted else Kind.CONSTRAINT
    cause = miss.cause
    if job is None or len(job.TaskGroups or ()) > 1:
        cause = f"{cause.removesuffix('.')} (group {group})."
    if not (failure.NodesEvaluated or failure.ConstraintFiltered or kind is Kind.NO_ROOM):
        cause = f'Group "{group}" has no ready and eligible client in its datacenters and node pool.'
        if job is not None and job.Datacenters:
            cause += f" Datacenters: {', '.join(job.Datacenters)}. Node pool: {job.NodePool or 'default'}."
    return Fault(kind=kind, text=f"{cause} {miss.evidence}".strip())


def unplaced_of(group: GroupEvidence, past: Sequence[Fault]) -> Unplaced:
    """Return the group's placement failure. An eviction among the *past* faults may have caused it."""
    evidence = group.evidence
    failed = [evaluation for evaluation in evidence.evaluations if group.name in (evaluation.FailedTGAllocs or {})]
    failed.sort(key=lambda evaluation: evaluation.CreateIndex)
    recorded = (failed[-1].FailedTGAllocs or {})[group.name] if failed else None
    # Nomad does not update an evaluation's reason while the group waits, so prefer the result of a fresh plan.
    failure = evidence.planned.get(group.name, recorded)
    is_waiting = evidence.queued.get(group.name, 0) > 0
    broken = last_if_failed(evidence.evaluations)
    placed = len(group.wanted)
    if group.is_batch:
        placed += len(group.working)
    is_short = is_waiting or placed < group.timeline.counts.asked
    if broken and is_short and not (failure and is_waiting):
        miss = failed_evaluation(broken)
        fault = Fault(kind=Kind.SCHEDULER, text=miss.cause, at=broken.CreateTime / NANOSECONDS)
        return Unplaced(fault, is_waiting=True, step=miss.step)
    if failure is None:
        if not _has_no_client(group):
            return Unplaced(None, is_waiting)
        failure = PlacementFailure()
        is_waiting = True
    elif group.is_on_every_client and not failure.DimensionExhausted:
        # A system job selects its clients with constraints, so it is normal that some clients are filtered out.
        if group.allocations and not group.timeline.blocked:
            return Unplaced(None, is_waiting)
        is_waiting = True
    failure = failure.with_constraints(_named_constraints(group, failed))
    survey = evidence.room.get(group.name) if is_waiting else None
    miss = nearest_miss(failure, survey, is_system=group.is_on_every_client)
    fault = replace(unplaced(group.name, failure, miss, group.job), at=_waiting_since(group, failed))
    if not is_waiting:
        return Unplaced(fault, is_waiting)
    return Unplaced(_with_eviction(group, fault, past), is_waiting, miss.step)


def _named_constraints(group: GroupEvidence, failed: Sequence[Evaluation]) -> tuple[str, ...]:
    """Return the constraints that an evaluation of the current job version has last named."""
    for evaluation in reversed(failed):
        constraints = (evaluation.FailedTGAllocs or {})[group.name].constraints
        if constraints and evaluation.CreateIndex >= group.job.JobModifyIndex:
            return constraints
    return ()


def _waiting_since(group: GroupEvidence, failed: Sequence[Evaluation]) -> float:
    """Return the time of the first failure after the last placement and submission, or else of the last failure."""
    last_placed = max((allocation.CreateIndex for allocation in group.allocations), default=0)
    for evaluation in failed:
        if evaluation.CreateIndex > last_placed and evaluation.CreateIndex >= group.job.JobModifyIndex:
            return evaluation.CreateTime / NANOSECONDS
    return failed[-1].CreateTime / NANOSECONDS if failed else 0.0


def _has_no_client(group: GroupEvidence) -> bool:
    """Return whether a system job has nowhere to run. The scheduler records no failure for that."""
    evidence = group.evidence
    if not group.is_on_every_client or group.wanted or group.working:
        return False
    if evidence.nodes is None:
        return not evidence.was_placed and {evaluation.Status for evaluation in evidence.evaluations} == {"complete"}
    return not any(_may_run(group.job, node) for node in evidence.nodes.values())


def _may_run(job: Job, node: Node) -> bool:
    is_in_datacenter = any(fnmatchcase(node.Datacenter, pattern) for pattern in job.Datacenters or ("*",))
    return node.takes_work and is_in_datacenter and job.NodePool in {"", "all", node.NodePool}


def _with_eviction(group: GroupEvidence, fault: Fault, past: Sequence[Fault]) -> Fault:
    for eviction in reversed(past):
        if eviction.kind in EVICTIONS and _is_still_evicted(group, eviction):
            text = f"{_eviction_text(group, eviction)} {fault.text.replace('No client', 'No other client')}"
            return replace(eviction, text=text, at=max(eviction.at, fault.at))
    return fault


def _is_still_evicted(group: GroupEvidence, eviction: Fault) -> bool:
    """Return whether a lost or drained allocation has no replacement, and its client is still unavailable."""
    allocation = eviction.allocation
    assert allocation is not None
    nodes = group.evidence.nodes
    if group.successors(allocation):
        return False
    if nodes is None or eviction.kind is Kind.PREEMPTED:
        return eviction.at >= group.job.SubmitTime / NANOSECONDS
    # Garbage collection removes a client that is down.
    return allocation.NodeID not in nodes or not nodes[allocation.NodeID].takes_work


def _eviction_text(group: GroupEvidence, eviction: Fault) -> str:
    nodes = group.evidence.nodes
    if eviction.kind is not Kind.DRAIN or nodes is None or eviction.allocation is None:
        return eviction.text
    node = nodes.get(eviction.allocation.NodeID)
    state = "is draining" if node and node.Drain else "was drained"
    return f'Client "{eviction.allocation.NodeName}" {state}.'
