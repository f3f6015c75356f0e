"""What an operator asks of the servers as a whole. Source: nomad/system_endpoint.go."""

from agent.endpoints.context import Context, Handlers
from agent.leader.garbage import Ages
from agent.rpc import methods as m
from agent.rpc.job_changes import SYSTEM_GC


class SystemEndpoint:
    """`System.*`."""

    def __init__(self, context: Context) -> None:
        self._context = context

    def handlers(self) -> Handlers:
        """Return what answers which method."""
        return {SYSTEM_GC: self.collect_garbage}

    async def collect_garbage(self, request: m.Request) -> m.Response:
        """Remove everything that may go, however young."""
        del request
        await self._context.duties.collector.collect(Ages(0, 0, 0, 0, 0))
        return self._context.fresh(m.Response(), self._context.state.index)
