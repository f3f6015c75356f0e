"""`Scaling.*`: the `scaling` blocks of groups, which autoscalers read. They are stored only as parts of their jobs."""

from collections.abc import Iterator

from agent.endpoints.context import ALL_NAMESPACES, Context, Handlers
from agent.model.ids import derived_id
from agent.model.records import ScalingPolicy
from agent.rpc import records as r
from agent.state.store import State


def handlers(context: Context) -> Handlers:
    """Return what answers which method."""
    return {
        r.SCALING_LIST: context.finder(
            ScalingPolicy,
            lambda state, asked: (
                each for each in _policies(state, asked.namespace) if each.id.startswith(asked.prefix)
            ),
        ),
        r.SCALING_GET: context.finder(
            ScalingPolicy, lambda state, asked: (each for each in _policies(state) if each.id == asked.key)
        ),
    }


def _policies(state: State, namespace: str = ALL_NAMESPACES) -> Iterator[ScalingPolicy]:
    for job in state.jobs_by_key.values():
        for group in job.task_groups if namespace in {ALL_NAMESPACES, job.namespace} else ():
            if isinstance(block := group.scaling, dict) and block:
                yield ScalingPolicy(
                    id=derived_id(f"{job.create_index}\0{job.namespace}\0{job.id}\0{group.name}"),
                    namespace=job.namespace, type=str(block.get("Type") or "horizontal"),
                    target={"Namespace": job.namespace, "Job": job.id, "Group": group.name},
                    enabled=block.get("Enabled") is not False and not job.stop,
                    min=block.get("Min"), max=block.get("Max"), policy=block.get("Policy") or {},
                    create_index=job.create_index, modify_index=job.job_modify_index,
                )  # fmt: skip
