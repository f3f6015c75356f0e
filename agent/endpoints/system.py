"""Cluster-wide maintenance RPCs. Source: nomad/system_endpoint.go."""

from agent.endpoints.context import Context, Handlers
from agent.leader.garbage import Ages
from agent.rpc import methods as m
from agent.rpc.job_changes import SYSTEM_GC


class SystemEndpoint:
    """`System.*`."""

    def __init__(self, context: Context) -> None:
        self._context = context

    def handlers(self) -> Handlers:
        return {SYSTEM_GC: self.collect_garbage}

    async def collect_garbage(self, request: m.Request) -> m.Response:
        """Remove everything that is eligible for garbage collection, regardless of age."""
        del request
        await self._context.duties.collector.collect(Ages(0, 0, 0, 0, 0))
        return self._context.fresh(m.Response(), self._context.state.index)
