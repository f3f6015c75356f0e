"""Dynamic host volumes, with the built-in plugin "mkdir". Source: nomad/host_volume_endpoint.go.

A client learns of its volumes with its allocations. It makes or removes the directory, and reports that here.
"""

import asyncio

from msgspec.structs import replace

from agent.endpoints.context import Context, Handlers, asked_of
from agent.errors import NotFound, RequestRefused
from agent.leader.node_evals import evals_for_node
from agent.model.blocks import read_all
from agent.model.command import UpdateEvals
from agent.model.job import Constraint
from agent.model.node import Node
from agent.model.records import HostVolume, VolumeState
from agent.rpc import records as r
from agent.scheduler.feasible import ANY_POOL, meets, nodes_in_pool
from agent.state.store import State


class VolumesEndpoint:
    """`HostVolume.*`."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._writing = asyncio.Lock()

    def handlers(self) -> Handlers:
        listed = self._context.finder(HostVolume, lambda state, asked: asked_of(state, HostVolume, asked))
        return {r.VOLUME_LIST: listed, r.VOLUME_APPLY: self.apply}

    async def apply(self, request: r.Put[HostVolume]) -> r.Found[HostVolume]:
        """Carry out an operator's "create" or "delete", or a client's "done"; raises RequestRefused."""
        context, asked = self._context, request.record
        async with self._writing:
            old = context.state.get(HostVolume, asked.id)
            if request.operation == "create":
                asked = self._placed(asked)
                await context.put(asked)
            elif old is None or old.namespace != asked.namespace:
                raise NotFound("volume not found")
            elif request.operation == "delete":
                if users := _users(context.state, old):
                    raise RequestRefused(f"volume {old.id} is in use by allocations: {', '.join(users)}", 400)
                if context.state.node(old.node_id) is None:
                    await context.delete(HostVolume, old.id, "volume not found")
                else:
                    await context.put(replace(old, state=VolumeState.DELETING))
            elif asked.state == old.state == VolumeState.DELETING:
                await context.delete(HostVolume, old.id, "volume not found")
            elif old.state == VolumeState.PENDING:
                # The client reports only a pending volume, so a cancelled request must still write the evaluations.
                await asyncio.shield(self._ready(replace(old, state=VolumeState.READY, host_path=asked.host_path)))
        found = context.state.get(HostVolume, asked.id)
        return context.fresh(r.Found(records=[found] if found else []), context.state.index)

    async def _ready(self, volume: HostVolume) -> None:
        context = self._context
        await context.put(volume)
        node = context.state.node(volume.node_id)
        if node and (evals := evals_for_node(context.state, node, context.new_id, context.now_ns())):
            await context.propose(UpdateEvals(context.new_id(), context.now_ns(), evals))

    def _placed(self, volume: HostVolume) -> HostVolume:
        state, now_ns = self._context.state, self._context.now_ns()
        if not volume.name or volume.id or volume.plugin_id not in {"", "mkdir"}:
            raise RequestRefused('a new volume needs a name, no id, and plugin_id = "mkdir"', 400)
        for key, value in (volume.parameters or {}).items():
            digits = {"mode": "01234567", "uid": "0123456789", "gid": "0123456789"}.get(key, "")
            if not 0 < len(value) < 10 or value.strip(digits):
                raise RequestRefused(
                    f'parameter {key} = "{value}": mkdir takes the numbers mode (octal), uid and gid', 400
                )
        nodes = nodes_in_pool(
            state.nodes(volume.node_id), volume.node_pool or (ANY_POOL if volume.node_id else "default")
        )
        node = next((node for node in nodes if _may_have(state, node, volume)), None)
        if node is None:
            raise RequestRefused(f'no ready node meets the constraints and has no volume "{volume.name}" yet', 400)
        return replace(
            volume, id=self._context.new_id(), plugin_id="mkdir", node_id=node.id, node_pool=node.node_pool,
            host_path="", capacity_bytes=0, state=VolumeState.PENDING, create_time=now_ns, modify_time=now_ns,
        )  # fmt: skip


def _may_have(state: State, node: Node, volume: HostVolume) -> bool:
    names = {*node.host_volumes, *(each.name for each in state.owned(HostVolume, node.id))}
    wanted = all(meets(each, node) for each in read_all(Constraint, volume.constraints))
    return wanted and volume.name not in names


def _users(state: State, volume: HostVolume) -> list[str]:
    return [
        alloc.id
        for alloc in state.allocs_by_node(volume.node_id)
        if not alloc.client_terminal and alloc.job and (group := alloc.job.group(alloc.task_group))
        if any(each.source == volume.name for each in group.volumes.values())
    ]
