"""Finds the jobs that a drain may have harmed, after Nomad has garbage-collected the drained allocations."""

from collections.abc import Sequence

from compose.inspection.servers.leader import Leader
from telemetry.alerting.causes import JobKey
from telemetry.nomad.bodies import Node
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Evaluation, seconds_of

_DRAIN_BEGAN = "Node drain strategy set"


class _Listed(Allocation, frozen=True):
    JobType: str = "service"


def drained_since(leader: Leader, node: Node, allocations: Sequence[Allocation]) -> float | None:
    """Return when *node* was first drained since it last took work. None if it is eligible, or was never drained."""
    if node.SchedulingEligibility == "eligible" or node.LastDrain is None:
        return None
    last_placement = max((allocation.CreateTime for allocation in allocations), default=0) / NANOSECONDS
    # A second drain overwrites `LastDrain`, although the first one has moved the allocations.
    events = leader.details_of(node.ID).Events or ()
    starts = [seconds_of(event.Timestamp) for event in events if event.Message == _DRAIN_BEGAN]
    return min([node.LastDrain.start, *(start for start in starts if start >= int(last_placement))])


def unsettled_jobs(leader: Leader, since: float) -> set[JobKey]:
    """Return the jobs that have found no place after *since*, or have a newer allocation that is not healthy."""
    allocations = leader.get("/v1/allocations", list[_Listed], namespace="*", task_states="false")
    # Nomad replaces a job's blocked evaluation whenever a drain takes one of the job's allocations.
    blocked = leader.get("/v1/evaluations", list[Evaluation], namespace="*", status="blocked")
    unsettled: list[Allocation | Evaluation] = [*filter(_is_unproven, allocations), *blocked]
    return {(each.Namespace, each.JobID) for each in unsettled if each.CreateTime / NANOSECONDS >= since}


def _is_unproven(allocation: _Listed) -> bool:
    is_healthy = allocation.DeploymentStatus is not None and allocation.DeploymentStatus.Healthy
    return allocation.JobType == "service" and allocation.DesiredStatus == "run" and not is_healthy
