"""Finds what can be removed from the state.

A dead job can go if it was stopped or is of a type that ends, and all its evaluations and allocations are old. Ended
evaluations and allocations can go earlier, except those that a scheduler still needs: a failed allocation without a
replacement, and a batch job's allocations, which show that its work is done.

Source: Nomad, nomad/core_sched.go.
"""

from dataclasses import dataclass

from agent.model.acl import Token
from agent.model.alloc import Allocation, DesiredStatus
from agent.model.base import AllocID, EvalID, JobKey, NodeID
from agent.model.job import SECOND_NS, Job, JobStatus, JobType
from agent.model.node import NodeStatus
from agent.model.records import Deployment
from agent.shared.times import unix_nanoseconds
from agent.state.store import State

_ENDING = frozenset({JobType.BATCH, JobType.SYSBATCH})


@dataclass(frozen=True, slots=True)
class Ages:
    """Minimum ages in ns, Nomad's defaults. Zeros remove everything that can go."""

    ended: int = 3600 * SECOND_NS
    job: int = 4 * 3600 * SECOND_NS
    node: int = 24 * 3600 * SECOND_NS
    deployment: int = 3600 * SECOND_NS
    token: int = 3600 * SECOND_NS


def dead_jobs(state: State, now_ns: int, ages: Ages) -> list[JobKey]:
    """Return the dead jobs that can go, sorted."""
    before = now_ns - ages.job
    return [
        job.key
        for job in state.jobs()
        if job.status == JobStatus.DEAD
        and (job.stop or job.type in _ENDING)
        and all(found.terminal and found.modify_time <= before for found in state.evals_by_job(*job.key))
        and all(_over(alloc, before) for alloc in state.allocs_by_job(*job.key))
    ]


def ended(state: State, now_ns: int, ages: Ages) -> tuple[list[EvalID], list[AllocID]]:
    """Return the evaluations and allocations that can go, sorted; allocations keep their evaluation."""
    before = now_ns - ages.ended
    allocs = {
        alloc.id
        for alloc in state.allocs()
        if _over(alloc, before) and _spent(alloc, state.job(alloc.namespace, alloc.job_id))
    }
    evals = [
        found.id
        for found in state.evals()
        if found.terminal
        and found.modify_time <= before
        and all(alloc.id in allocs for alloc in state.allocs_by_eval(found.id))
    ]
    return evals, sorted(allocs)


def old_deployments(state: State, now_ns: int, ages: Ages) -> list[str]:
    """Return the removable ended deployments. That of a job's current version is kept for the scheduler."""
    return [
        each.id
        for each in state.all(Deployment)
        if not each.active and each.modify_time <= now_ns - ages.deployment
        if (job := state.job(each.namespace, each.job_id)) is None or job.version != each.job_version
    ]


def lost_nodes(state: State, now_ns: int, ages: Ages) -> list[NodeID]:
    """Return the nodes that have been down for long, and on which nothing is left to replace."""
    return [
        node.id
        for node in state.nodes()
        if node.status == NodeStatus.DOWN and node.status_updated_at * SECOND_NS <= now_ns - ages.node
        if all(alloc.terminal for alloc in state.allocs_by_node(node.id))
    ]


def expired_tokens(state: State, now_ns: int, ages: Ages) -> list[Token]:
    """Return the tokens that expired long ago."""
    before = now_ns - ages.token
    return [
        each for each in state.all(Token) if each.expiration_time and unix_nanoseconds(each.expiration_time) <= before
    ]


def _over(alloc: Allocation, before: int) -> bool:
    """Return whether the client reported the allocation's end, and nothing changed after *before*."""
    return alloc.client_terminal and alloc.modify_time <= before


def _spent(alloc: Allocation, job: Job | None) -> bool:
    """Return whether no scheduler needs an ended allocation any more."""
    if job is None:
        return True
    if job.type in _ENDING:
        return False
    return alloc.desired_status != DesiredStatus.RUN or bool(alloc.next_allocation)
