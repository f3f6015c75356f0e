"""`Scaling.*`: the `scaling` blocks of groups, which autoscalers read. They are stored only as parts of their jobs."""

from collections.abc import Iterator

from agent.endpoints.context import ALL_NAMESPACES, Context, Handlers
from agent.model.ids import derived_id
from agent.model.records import ScalingPolicy
from agent.rpc import records as r
from agent.state.store import State, Table


def handlers(context: Context) -> Handlers:
    policies = _Policies()

    def listed(state: State, asked: r.Asked) -> Iterator[ScalingPolicy]:
        for each in policies.of(state).values():
            if asked.namespace in {ALL_NAMESPACES, each.namespace} and each.id.startswith(asked.prefix):
                yield each

    return {
        r.SCALING_LIST: context.finder(ScalingPolicy, listed),
        r.SCALING_GET: context.finder(ScalingPolicy, lambda state, asked: [policies.of(state).get(asked.key)]),
    }


class _Policies:
    """An autoscaler has a blocking query for each policy. When a job changes, all of them share one pass over the jobs."""

    def __init__(self) -> None:
        self._index = -1
        self._by_id: dict[str, ScalingPolicy] = {}

    def of(self, state: State) -> dict[str, ScalingPolicy]:
        if (index := state.table_index(Table.JOBS)) != self._index:
            self._index, self._by_id = index, {each.id: each for each in _all(state)}
        return self._by_id


def _all(state: State) -> Iterator[ScalingPolicy]:
    for job in state.jobs_by_key.values():
        for group in job.task_groups:
            if block := group.scaling:
                yield ScalingPolicy(
                    id=derived_id(f"{job.create_index}\0{job.namespace}\0{job.id}\0{group.name}"),
                    namespace=job.namespace, type=block.type or "horizontal",
                    target={"Namespace": job.namespace, "Job": job.id, "Group": group.name},
                    enabled=block.enabled and not job.stop,
                    min=block.min, max=block.max, policy=block.policy or {},
                    create_index=job.create_index, modify_index=job.job_modify_index,
                )  # fmt: skip
