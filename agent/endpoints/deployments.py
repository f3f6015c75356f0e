"""Reads deployments, and applies operators' changes to them. Source: nomad/deployment_endpoint.go."""

from typing import Any

from agent.endpoints.context import Context, Handlers, asked_of
from agent.errors import NotFound, RequestRefused
from agent.leader.deployment import UNHEALTHY, change
from agent.model.alloc import AllocStub
from agent.model.records import Deployment, DeploymentStatus
from agent.rpc import records as r
from agent.rpc.methods import AllocListResponse
from agent.state.store import State, Table


class DeploymentEndpoint:
    """`Deployment.*`, and the deployments of a job."""

    def __init__(self, context: Context) -> None:
        self._context = context

    def handlers(self) -> Handlers:
        finder = self._context.finder
        return {
            r.DEPLOYMENT_LIST: finder(Deployment, lambda state, asked: asked_of(state, Deployment, asked)),
            r.DEPLOYMENT_GET: finder(Deployment, lambda state, asked: [state.get(Deployment, asked.key)]),
            r.JOB_DEPLOYMENTS: finder(Deployment, _of_job),
            r.JOB_LATEST_DEPLOYMENT: finder(Deployment, lambda state, asked: _of_job(state, asked)[:1]),
            r.DEPLOYMENT_ALLOCATIONS: self.allocations,
            r.DEPLOYMENT_CHANGE: self.change,
        }

    async def allocations(self, request: r.Asked) -> AllocListResponse:
        """Return the allocations of a deployment."""

        def build(state: State) -> AllocListResponse:
            found = state.get(Deployment, request.key)
            allocs = state.allocs_by_job(found.namespace, found.job_id) if found else []
            return AllocListResponse(
                allocs=[AllocStub.of(each) for each in allocs if each.deployment_id == request.key]
            )

        return await self._context.read(request, (Table.ALLOCS,), build)

    async def change(self, request: r.DeploymentRequest) -> r.DeploymentResponse:
        """Carry out an operator's change; raises RequestRefused."""
        context, before = self._context, self._context.state
        deployment = before.get(Deployment, request.key)
        job = before.job(deployment.namespace, deployment.job_id) if deployment else None
        if deployment is None or job is None:
            raise NotFound("deployment not found")
        if not deployment.active:
            # Clients such as python-nomad compare this text.
            verb = "set health of allocations for a" if request.operation == "allocation-health" else request.operation
            raise RequestRefused(f"can't {verb} terminal deployment", 400)
        command = change(job, deployment, context.new_id(), context.now_ns(), **_fields(request, deployment))
        result = await context.propose(command)
        after = context.state.job(*job.key)
        stable = (each.version for each in before.job_versions(*job.key) if each.stable)
        reverted = next(stable, None) if after and after.job_modify_index == result.index else None
        return context.fresh(
            r.DeploymentResponse(eval_id=command.request_id, reverted_job_version=reverted), result.index
        )


def _of_job(state: State, request: r.Asked) -> list[Deployment]:
    job = state.job(request.namespace, request.key)
    return state.deployments_of(job) if job else []


def _fields(request: r.DeploymentRequest, deployment: Deployment) -> dict[str, Any]:
    groups = deployment.task_groups
    failed = {"status": DeploymentStatus.FAILED, "revert": any(group.auto_revert for group in groups.values())}
    match request.operation:
        case "fail":
            return failed | {"description": "Deployment marked as failed"}
        case "pause":
            return {"status": DeploymentStatus.PAUSED, "description": "Deployment is paused"}
        case "resume":
            return {"status": DeploymentStatus.RUNNING}
        case "promote":
            names = request.groups or [name for name, group in groups.items() if group.awaits_promotion]
            if not names:
                raise RequestRefused("no canaries to promote", 400)
            return {"promote": names}
        case _ if not request.health:
            raise RequestRefused("must specify at least one healthy/unhealthy allocation ID", 400)
        case _ if all(request.health.values()):
            return {"health": request.health}
        case _:
            return failed | {"health": request.health, "description": UNHEALTHY}
