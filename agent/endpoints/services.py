"""Nomad's own service discovery. Clients report services with their allocations, so none outlives its allocation."""

from collections.abc import Iterable

from agent.endpoints.context import ALL_NAMESPACES, Context, Handlers
from agent.model.alloc import Allocation
from agent.model.records import ServiceRegistration, scoped
from agent.rpc import records as r
from agent.state.store import State


def handlers(context: Context) -> Handlers:
    kind, finder = ServiceRegistration, context.finder
    return {
        r.SERVICE_LIST: finder(kind, _listed),
        r.SERVICE_GET: finder(kind, lambda state, asked: state.owned(kind, scoped(asked.namespace, asked.key))),
        r.JOB_SERVICES: finder(kind, lambda state, asked: _of(state, state.allocs_by_job(asked.namespace, asked.key))),
        r.ALLOC_SERVICES: finder(kind, lambda state, asked: _of(state, [state.alloc(asked.key)])),
        r.SERVICE_DELETE: lambda asked: context.delete(kind, asked.key, "service registration not found"),
    }


def _listed(state: State, asked: r.Asked) -> list[ServiceRegistration]:
    named = (each for each in state.all(ServiceRegistration) if each.service_name.startswith(asked.prefix))
    return [each for each in named if asked.namespace in {ALL_NAMESPACES, each.namespace}]


def _of(state: State, allocs: Iterable[Allocation | None]) -> list[ServiceRegistration | None]:
    return [state.get(ServiceRegistration, each.id) for alloc in allocs if alloc for each in alloc.services]
