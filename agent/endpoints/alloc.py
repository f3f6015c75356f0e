"""Read-only allocation RPCs. Source: nomad/alloc_endpoint.go."""

import msgspec

from agent.endpoints.context import Context, Handlers, allocs_asked
from agent.errors import RequestRefused
from agent.model.alloc import Allocation, AllocStub
from agent.model.job import Job
from agent.rpc import methods as m
from agent.rpc.wire import ANSWER_SIZE_MAX, MESSAGE_SIZE_MAX
from agent.state.store import Table


class AllocEndpoint:
    """`Alloc.*`."""

    def __init__(self, context: Context) -> None:
        self._context = context

    def handlers(self) -> Handlers:
        return {
            m.ALLOC_GET_ALLOC: self.get_alloc,
            m.ALLOC_GET_ALLOCS: self.get_allocs,
            m.ALLOC_LIST: self.list_allocs,
        }

    async def get_alloc(self, request: m.AllocSpecificRequest) -> m.AllocResponse:
        """Return one allocation."""
        return await self._context.read(
            request, (Table.ALLOCS,), lambda state: m.AllocResponse(alloc=state.alloc(request.alloc_id))
        )

    async def get_allocs(self, request: m.AllocsGetRequest) -> m.AllocsResponse:
        """Return the requested allocations that exist, in request order. Each one's job has only its own group."""
        return await self._context.read(
            request,
            (Table.ALLOCS,),
            lambda state: m.AllocsResponse(
                allocs=_with_own_group([alloc for alloc in map(state.alloc, request.alloc_ids) if alloc is not None])
            ),
        )

    async def list_allocs(self, request: m.Request) -> m.AllocListResponse:
        """Return the allocations of a namespace, or of all with "*"."""
        return await self._context.read(
            request,
            (Table.ALLOCS,),
            lambda state: m.AllocListResponse(allocs=[AllocStub.of(alloc) for alloc in allocs_asked(state, request)]),
        )


def listed(allocs: list[Allocation]) -> list[Allocation]:
    """Return *allocs* for one response; raises RequestRefused.

    Each allocation embeds its job, so a large job is trimmed to that allocation's group.
    """
    return allocs if _jobs_fit(allocs, MESSAGE_SIZE_MAX) else _with_own_group(allocs)


def _with_own_group(allocs: list[Allocation]) -> list[Allocation]:
    jobs: dict[tuple[int, str], Job | None] = {}
    found = []
    for alloc in allocs:
        key = (id(alloc.job), alloc.task_group)
        if key not in jobs:
            jobs[key] = alloc.job and alloc.job.only(alloc.task_group)
        found.append(msgspec.structs.replace(alloc, job=jobs[key]))
    if not _jobs_fit(found, ANSWER_SIZE_MAX):
        raise RequestRefused(
            f"these {len(allocs)} allocations and their jobs have more than {ANSWER_SIZE_MAX} bytes; "
            "list them without their jobs at /v1/allocations",
            413,
        )
    return found


def _jobs_fit(allocs: list[Allocation], left: int) -> bool:
    sizes: dict[int, int] = {}
    for alloc in allocs:
        if id(alloc.job) not in sizes:
            sizes[id(alloc.job)] = len(msgspec.msgpack.encode(alloc.job))
        left -= sizes[id(alloc.job)]
        if left < 0:
            return False
    return True
