"""Decides a running deployment's next step from the state alone, so that a new leader can resume it.

Source: Nomad, nomad/deploymentwatcher.
"""

from collections import Counter
from typing import Any

from agent.model.command import UpdateDeployment
from agent.model.evaluation import Evaluation, Trigger
from agent.model.job import Job
from agent.model.records import Deployment, DeploymentStatus, GroupDeployment
from agent.shared.times import unix_nanoseconds
from agent.state.store import State

UNHEALTHY = "Failed due to unhealthy allocations"


def change(job: Job, deployment: Deployment, new_id: str, now_ns: int, **what: Any) -> UpdateDeployment:
    """Return the command for *what*, with the evaluation that acts on it."""
    evaluation = Evaluation.of(job, Trigger.DEPLOYMENT_WATCHER, new_id, now_ns, deployment.id)
    return UpdateDeployment(request_id=new_id, at=now_ns, deployment_id=deployment.id, eval=evaluation, **what)


def next_step(state: State, job: Job, deployment: Deployment, now_ns: int) -> dict[str, Any]:
    """Return the fields of the `UpdateDeployment` that is due; none if nothing is."""
    allocs = [alloc for alloc in state.allocs_by_job(*job.key) if alloc.deployment_id == deployment.id]
    groups = deployment.task_groups
    healthy = Counter(alloc.task_group for alloc in allocs if state.is_healthy(alloc))
    behind = [
        group
        for name, group in groups.items()
        if healthy[name] < (group.desired_canaries if group.awaits_promotion else group.desired_total)
    ]
    waiting = [name for name, group in groups.items() if group.awaits_promotion]
    if not behind and not waiting:
        return {"status": DeploymentStatus.SUCCESSFUL, "description": "Deployment completed successfully"}
    if failed := [group for group in behind if group.unhealthy_allocs and not group.progress_deadline]:
        return _failure(failed, UNHEALTHY)
    if late := [group for group in behind if 0 < unix_nanoseconds(group.require_progress_by or "") <= now_ns]:
        return _failure(late, "Failed due to progress deadline")
    if (
        waiting
        and all(groups[name].auto_promote for name in waiting)
        and not any(each.awaits_promotion for each in behind)
    ):
        return {"promote": waiting}
    return {}


def _failure(groups: list[GroupDeployment], description: str) -> dict[str, Any]:
    return {
        "status": DeploymentStatus.FAILED,
        "description": description,
        "revert": any(each.auto_revert for each in groups),
    }
