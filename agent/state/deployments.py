"""Commands about deployments, and the counts that follow their allocations. Source: Nomad, state store."""

from msgspec.structs import replace

from agent.model.alloc import Allocation, AllocDeploymentStatus
from agent.model.command import RegisterJob, Result, UpdateDeployment
from agent.model.job import Job
from agent.model.records import Deployment, DeploymentStatus, GroupDeployment
from agent.shared.times import rfc3339_nanoseconds
from agent.state import jobs
from agent.state.draft import Draft


def create(draft: Draft, deployment: Deployment) -> None:
    """Insert the deployment of a plan, unless its job has changed meanwhile."""
    job = draft.jobs.get((deployment.namespace, deployment.job_id))
    if job is not None and job.job_modify_index == deployment.job_spec_modify_index:
        groups = {name: _progressed(draft, group) for name, group in deployment.task_groups.items()}
        draft.put(replace(deployment, task_groups=groups, create_time=draft.at, modify_time=draft.at))


def put_alloc(draft: Draft, alloc: Allocation) -> None:
    """Store *alloc*, and count it in its deployment if it has joined it or its health has changed."""
    old = draft.allocs.get(alloc.id)
    draft.put_alloc(alloc)
    deployment = draft.get(Deployment, alloc.deployment_id)
    if deployment is None or (group := deployment.task_groups.get(alloc.task_group)) is None:
        return
    joins = old is None or old.deployment_id != alloc.deployment_id
    before = None if old is None or joins else old.healthy
    if not joins and before == alloc.healthy:
        return
    canaries = [*(group.placed_canaries or ()), alloc.id] if joins and alloc.canary else group.placed_canaries
    group = replace(
        _progressed(draft, group) if alloc.healthy else group,
        placed_allocs=group.placed_allocs + joins,
        placed_canaries=canaries,
        healthy_allocs=group.healthy_allocs + (alloc.healthy is True) - (before is True),
        unhealthy_allocs=group.unhealthy_allocs + (alloc.healthy is False) - (before is False),
    )
    draft.put(replace(deployment, task_groups=deployment.task_groups | {alloc.task_group: group}, modify_time=draft.at))


def with_health(draft: Draft, alloc: Allocation, *, healthy: bool) -> Allocation:
    """Return *alloc* with its health set now."""
    status = AllocDeploymentStatus(healthy, alloc.canary, draft.index, rfc3339_nanoseconds(draft.at))
    return replace(alloc, deployment_status=status, modify_index=draft.index)


def update(draft: Draft, command: UpdateDeployment) -> Result:
    """Set the health of allocations, promote canaries and change the status, in this order."""
    found = draft.get(Deployment, command.deployment_id)
    if found is None:
        return Result(index=draft.index, error="deployment not found", status=404)
    if not found.active:
        return Result(index=draft.index, error=f"can't change terminal deployment: it is {found.status}", status=400)
    if command.check_index not in {None, found.modify_index}:
        return Result(index=draft.index)
    for alloc_id, healthy in command.health.items():
        alloc = draft.allocs.get(alloc_id)
        if alloc is None or alloc.deployment_id != found.id:
            return Result(index=draft.index, error=f'alloc "{alloc_id}" is not part of the deployment', status=400)
        put_alloc(draft, with_health(draft, alloc, healthy=healthy))
    deployment = draft.get(Deployment, found.id) or found
    for name in command.promote:
        if problem := _promote(draft, deployment, name):
            return Result(index=draft.index, error=problem, status=400)
        promoted = replace(_progressed(draft, deployment.task_groups[name]), promoted=True)
        deployment = replace(deployment, task_groups=deployment.task_groups | {name: promoted})
    _set_status(draft, deployment, command)
    if command.eval is not None:
        draft.put_eval(command.eval)
    return Result(index=draft.index)


def _promote(draft: Draft, deployment: Deployment, name: str) -> str:
    """Make the healthy canaries of a group ordinary allocations; return why that is not possible, or ""."""
    group = deployment.task_groups.get(name)
    if group is None or not group.awaits_promotion:
        return f'Task group "{name}" has no canaries to promote'
    found = (draft.allocs.get(alloc_id) for alloc_id in group.placed_canaries or ())
    healthy = [alloc for alloc in found if alloc is not None and alloc.healthy and alloc.serves]
    if len(healthy) < group.desired_canaries:
        return f'Task group "{name}" has {len(healthy)}/{group.desired_canaries} healthy allocations'
    for alloc in healthy:
        status = replace(alloc.deployment_status or AllocDeploymentStatus(), canary=False, modify_index=draft.index)
        # The client must learn of it, because the tags of its services change.
        draft.put_alloc(
            replace(alloc, deployment_status=status, modify_index=draft.index, alloc_modify_index=draft.index)
        )
    return ""


def _set_status(draft: Draft, deployment: Deployment, command: UpdateDeployment) -> None:
    key = (deployment.namespace, deployment.job_id)
    status, groups = command.status or deployment.status, deployment.task_groups
    description = command.description or deployment.status_description
    stable: Job | None = None
    if status == DeploymentStatus.RUNNING:
        description = deployment.running_description
        if deployment.status == DeploymentStatus.PAUSED:
            groups = {name: _progressed(draft, group) for name, group in groups.items()}
    elif status == DeploymentStatus.SUCCESSFUL:
        draft.set_stable(key, deployment.job_version, stable=True)
    elif command.revert:
        stable, outcome = _revert_to(draft.versions[key])
        description += f" - {outcome}"
    draft.put(
        replace(deployment, status=status, status_description=description, task_groups=groups, modify_time=draft.at)
    )
    if stable is not None:
        source = draft.state.source_of(*key, stable.version)
        jobs.register(draft, RegisterJob("", draft.at, replace(stable, submit_time=draft.at), source=source))


def _revert_to(versions: tuple[Job, ...]) -> tuple[Job | None, str]:
    stable = next((job for job in versions if job.stable and not job.stop), None)
    if stable is None:
        return None, "no stable job version to auto revert to"
    if not jobs.spec_changed(versions[0], stable):
        return None, f"not rolling back to stable job version {stable.version} as current job has same specification"
    return stable, f"rolling back to job version {stable.version}"


def _progressed(draft: Draft, group: GroupDeployment) -> GroupDeployment:
    if not group.progress_deadline:
        return group
    return replace(group, require_progress_by=rfc3339_nanoseconds(draft.at + group.progress_deadline))
