"""Namespaces and node pools. Source: nomad/namespace_endpoint.go, nomad/node_pool_endpoint.go."""

import re
from functools import partial

from msgspec.structs import replace

from agent.endpoints.context import Context, Handlers
from agent.errors import RequestRefused
from agent.model.groups import network_of
from agent.model.job import Job
from agent.model.records import BUILT_IN, Capabilities, Named, Namespace, NodePool
from agent.rpc import records as r
from agent.rpc.methods import Response
from agent.state.records import implied
from agent.state.store import State, Table

_NAME = re.compile(r"[a-zA-Z0-9_-]{1,128}")


class NamesEndpoint:
    """`Namespace.*` and `NodePool.*`."""

    def __init__(self, context: Context) -> None:
        self._context = context

    def handlers(self) -> Handlers:
        return {
            r.NAMESPACE_LIST: partial(self._list, Namespace),
            r.NAMESPACE_PUT: self._put,
            r.NAMESPACE_DELETE: partial(self._delete, Namespace, "namespace"),
            r.NODE_POOL_LIST: partial(self._list, NodePool),
            r.NODE_POOL_PUT: self._put,
            r.NODE_POOL_DELETE: partial(self._delete, NodePool, "node pool"),
        }

    async def _list(self, kind: type[Named], request: r.Asked) -> r.Found[Named]:
        def build(state: State) -> r.Found[Named]:
            return r.Found(records=named(state, kind, request.prefix))

        return await self._context.read(request, (Table(kind.table),), build)

    async def _put(self, request: r.Put[Named]) -> Response:
        record = request.record
        if not _NAME.fullmatch(record.name):
            raise RequestRefused(f'invalid name "{record.name[:200]}": use up to 128 letters, digits, - and _', 400)
        if isinstance(record, NodePool) and _is_built_in(NodePool, record.name):
            raise RequestRefused(f'modifying node pool "{record.name}" is not allowed', 400)
        if isinstance(record, Namespace) and record.quota:
            raise RequestRefused("quotas belong to Nomad's commercial edition; leave out the quota", 501)
        return await self._context.put(replace(record, hash=None))

    async def _delete(self, kind: type[Named], noun: str, request: r.Asked) -> Response:
        if _is_built_in(kind, request.key):
            raise RequestRefused(f'deleting {noun} "{request.key}" is not allowed', 400)
        return await self._context.delete(kind, request.key, f"{noun} not found")


def named(state: State, kind: type[Named], prefix: str) -> list[Named]:
    """Return the namespaces or node pools that begin with *prefix*; before the first `Upgrade`, those in use."""
    if state.upgraded:
        return state.all(kind, prefix)
    found = [each for each in implied(state) if isinstance(each, kind) and each.name.startswith(prefix)]
    return sorted(found, key=lambda each: each.name)


def misplaced(state: State, job: Job) -> str:
    """Return why the namespace or the node pool of *job* rejects it, or ""."""
    namespace = state.get(Namespace, job.namespace)
    if namespace is None:
        return f'job "{job.id}" is in nonexistent namespace "{job.namespace}"; create it with `namespace apply`'
    if state.get(NodePool, job.node_pool) is None:
        return f'job "{job.id}" is in nonexistent node pool "{job.node_pool}"; create it with `node pool apply`'
    may = namespace.capabilities or Capabilities()
    for group in job.task_groups if namespace.capabilities else ():
        used = [
            ("task driver", task.driver, may.enabled_task_drivers, may.disabled_task_drivers) for task in group.tasks
        ]
        used.append(
            ("network mode", network_of(group).mode or "host", may.enabled_network_modes, may.disabled_network_modes)
        )
        for what, name, enabled, disabled in used:
            if name in (disabled or ()) or (enabled and name not in enabled):
                return f'used {what} "{name}" is not allowed in namespace "{job.namespace}"'
    return ""


def _is_built_in(kind: type[Named], name: str) -> bool:
    return any(isinstance(each, kind) and each.name == name for each in BUILT_IN)
