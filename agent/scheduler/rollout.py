"""When a deployment begins, and how many allocations of a group it may replace now. Source: Nomad, scheduler/reconcile.go."""

from collections.abc import Callable, Sequence

import msgspec

from agent.model.alloc import Allocation
from agent.model.groups import rolling
from agent.model.job import Job, JobType
from agent.model.records import Deployment, GroupDeployment
from agent.scheduler import updates
from agent.state.store import State


def begun(state: State, job: Job, new_id: Callable[[], str]) -> Deployment | None:
    """Return a new deployment if this version of *job* needs one and has none."""
    if not state.upgraded or job.stop or job.type != JobType.SERVICE or state.deployment_of(job) is not None:
        return None
    allocs = state.allocs_by_job(*job.key)
    if any(updates.is_current(alloc, job) for alloc in allocs):
        return None  # Its rollout began in release 0.1.0, which stored no deployments.
    live: dict[str, list[Allocation]] = {}
    for alloc in allocs:
        if not alloc.terminal and not alloc.canary:
            live.setdefault(alloc.task_group, []).append(alloc)
    groups = {}
    for group in job.task_groups:
        update = rolling(group) if group.count else None
        if update is not None:
            needed = updates.Comparison(state, job, group).needed_on_node
            replaces = updates.Update.DESTRUCTIVE in map(needed, live.get(group.name, ()))
            groups[group.name] = GroupDeployment(
                auto_revert=update.auto_revert,
                auto_promote=update.auto_promote,
                progress_deadline=update.progress_deadline,
                desired_canaries=update.canary if replaces else 0,
                desired_total=group.count,
            )
    if not groups:
        return None
    deployment = Deployment(
        id=new_id(), namespace=job.namespace, job_id=job.id, job_version=job.version, job_modify_index=job.modify_index,
        job_spec_modify_index=job.job_modify_index, job_create_index=job.create_index, task_groups=groups,
        eval_priority=job.priority,
    )  # fmt: skip
    return msgspec.structs.replace(deployment, status_description=deployment.running_description)


def next_to_replace(
    state: State, stale: Sequence[Allocation], max_parallel: int, unsettled: int, missing: int
) -> list[Allocation]:
    """Return those of *stale* that may be replaced now.

    *unsettled* new allocations are not healthy yet, and the group lacks *missing* healthy ones. Broken allocations go
    first. A healthy one goes only while the group keeps its count minus *max_parallel*.
    """
    broken = [alloc for alloc in stale if not state.is_healthy(alloc)]
    healthy = [alloc for alloc in stale if state.is_healthy(alloc)]
    return [*broken, *healthy[: max(0, max_parallel - missing)]][: max(0, max_parallel - unsettled)]
