"""Runs the allocations that the servers assign to this node, and reports their state.

Source: Nomad, client/client.go, watchAllocations, runAllocs and allocSync.
"""

import asyncio
import itertools
import random
from collections.abc import Callable, Iterable, Mapping

import msgspec

from agent.client.context import RunnerContext
from agent.client.heartbeat import after_failure
from agent.client.predecessors import Predecessors
from agent.client.runner import AllocRunner
from agent.errors import OutriderError, Unreachable
from agent.model.alloc import Allocation, ClientStatus, DesiredStatus
from agent.model.base import AllocID, NodeID
from agent.rpc import methods as m
from agent.rpc.caller import Caller

WAIT_SECONDS = 60.0
"""The wait time of the blocking query. With Nomad's 5 minutes, a dead connection would go unnoticed longer."""

CALL_SECONDS = 5.0

BATCH_SECONDS = 0.2
"""Changes within this time are sent together. Source: Nomad, allocSyncIntv."""

FETCH_MAX = 64
"""Allocations in one call, in either direction. With jobs of 50 KB the message stays well below its limit."""


class AllocSync:
    """The runners of this node, one for each allocation, and the loops that exchange state with the servers."""

    def __init__(self, node_id: NodeID, caller: Caller, context: RunnerContext, rng: random.Random) -> None:
        """*context* is shared by the runners; its `on_change` should be this object's `queue`."""
        self._node_id = node_id
        self._region = context.settings.region
        self._caller = caller
        self._context = context
        self._logger = context.logger
        self._rng = rng
        self._runners: dict[AllocID, AllocRunner] = {}
        self._index = 0
        self._updates: dict[AllocID, Allocation] = {}
        self._updated = asyncio.Event()
        self._failures = 0
        self._is_leaving = False

    @property
    def runners(self) -> Mapping[AllocID, AllocRunner]:
        return self._runners

    @property
    def queue_depth(self) -> int:
        """Allocations with changes that the servers have not accepted yet."""
        return len(self._updates)

    def restore(self) -> None:
        """Continue with the allocations of an earlier agent; raises OSError."""
        records = self._context.store.load()
        for record in records:
            self._runners[record.alloc.id] = AllocRunner(self._context, record.alloc, record.tasks)
        for record in records:
            self._runners[record.alloc.id].resume(Predecessors(self._replaced_by(record.alloc)))

    def begin_anew(self) -> None:
        """Fetch everything again, from the leader: the node has registered, and the cluster state may differ."""
        self._index = 0

    def queue(self, alloc: Allocation) -> None:
        """Report *alloc* with the next batch; a later change replaces an earlier one."""
        self._updates[alloc.id] = msgspec.structs.replace(
            alloc, job=None, resources=None, task_resources={}, shared_resources=None, metrics=None
        )
        self._updated.set()

    async def watch(self) -> None:
        """Fetch and apply the desired allocations, until cancelled."""
        failures = 0
        while True:
            try:
                await self._follow()
            except OutriderError as error:
                failures += 1
                if failures & (failures - 1) == 0:
                    self._logger.warning("allocations not fetched: failures=%d reason=%s", failures, error)
                await asyncio.sleep(after_failure(failures, 0.0, self._rng))
            else:
                failures = 0

    async def push(self) -> None:
        """Report changes to the servers, until cancelled."""
        while True:
            await self._updated.wait()
            await asyncio.sleep(BATCH_SECONDS)
            try:
                await self.flush(CALL_SECONDS)
            except OutriderError as error:
                self._failures += 1
                if self._failures & (self._failures - 1) == 0:
                    self._logger.warning("allocations not updated: failures=%d reason=%s", self._failures, error)
                await asyncio.sleep(after_failure(self._failures, 0.0, self._rng))
            else:
                self._failures = 0

    async def flush(self, timeout_seconds: float) -> None:
        """Report all changes now; raises OutriderError, and keeps the changes that were not accepted."""
        self._updated.clear()
        for part in list(_parts(self._updates, FETCH_MAX)):
            sent = {alloc_id: self._updates[alloc_id] for alloc_id in part}
            request = m.AllocUpdateRequest(region=self._region, allocs=list(sent.values()))
            try:
                await self._caller.call(m.NODE_UPDATE_ALLOC, request, timeout_seconds)
            except OutriderError:
                # A report is a state, not an instruction, so sending it again does no harm.
                self._updated.set()
                raise
            for alloc_id, alloc in sent.items():
                if self._updates.get(alloc_id) is alloc:
                    del self._updates[alloc_id]

    async def stop_all(self, timeout_seconds: float) -> None:
        """Stop every task, and wait up to *timeout_seconds* for it. No allocation starts from now on."""
        self._is_leaving = True
        for runner in self._runners.values():
            runner.interrupt()
        await self._until(lambda: all(runner.done for runner in self._runners.values()), timeout_seconds)

    def detach(self) -> None:
        """Stop watching the tasks, which keep running."""
        for runner in self._runners.values():
            runner.detach()

    async def _follow(self) -> None:
        """Ask the servers once, and apply the answer."""
        index = self._index
        request = m.NodeSpecificRequest(
            region=self._region,
            node_id=self._node_id,
            min_query_index=index,
            max_query_time_seconds=WAIT_SECONDS,
            # The first answer decides which restored tasks may continue, so only the leader may give it.
            allow_stale=index > 0,
        )
        response = await self._caller.call(m.NODE_GET_CLIENT_ALLOCS, request, CALL_SECONDS)
        if self._index != index:
            return
        if response.index < index:
            # This server is behind. Allocations that it does not know yet were not removed.
            raise Unreachable(f"the server stands at {response.index}, before {index}")
        await self._context.volumes.follow(response.volumes)
        await self._take(response.allocs)
        if self._index == index:
            self._index = max(response.index, 1)

    async def _take(self, wanted: Mapping[AllocID, int]) -> None:
        changed = [
            alloc_id
            for alloc_id, version in sorted(wanted.items())
            if alloc_id not in self._runners or self._runners[alloc_id].alloc_modify_index < version
        ]
        for part in _parts(changed, FETCH_MAX):
            for alloc in await self._fetch(part, wanted):
                self._apply(alloc)
        for alloc_id in [alloc_id for alloc_id in self._runners if alloc_id not in wanted]:
            self._remove(alloc_id)

    async def _fetch(self, alloc_ids: list[AllocID], wanted: Mapping[AllocID, int]) -> list[Allocation]:
        """Return the allocations in the wanted versions; raises Unreachable if not even the leader has them."""
        for stale in (True, False):
            request = m.AllocsGetRequest(region=self._region, alloc_ids=alloc_ids, allow_stale=stale)
            response = await self._caller.call(m.ALLOC_GET_ALLOCS, request, CALL_SECONDS)
            found = {alloc.id: alloc for alloc in response.allocs}
            if all(
                alloc_id in found and found[alloc_id].alloc_modify_index >= wanted[alloc_id] for alloc_id in alloc_ids
            ):
                return [found[alloc_id] for alloc_id in alloc_ids]
        raise Unreachable(f"the servers do not have {len(alloc_ids)} allocations in the version they named")

    def _apply(self, alloc: Allocation) -> None:
        runner = self._runners.get(alloc.id)
        if runner is not None:
            runner.update(alloc)
            if runner.is_interrupted:
                self._context.background.spawn(
                    f"client-alloc-settle:{alloc.id[:8]}", lambda: self._settle(runner, alloc)
                )
            elif runner.done and not alloc.client_terminal:
                # The servers have forgotten that it ended: an older snapshot was restored. Report it again.
                self.queue(runner.alloc)
        elif not alloc.terminal:
            self._start(alloc)
        elif alloc.desired_status != DesiredStatus.RUN and not alloc.client_terminal:
            # It was stopped before it started here. The servers still wait for a terminal status.
            description = "Stopped before this client had begun it"
            self.queue(
                msgspec.structs.replace(
                    alloc, client_status=ClientStatus.COMPLETE, client_description=description, task_states={}
                )
            )

    def _start(self, alloc: Allocation) -> None:
        if self._is_leaving:
            return
        self._logger.info("allocation received: alloc=%s job=%s group=%s", alloc.id, alloc.job_id, alloc.task_group)
        may_wait = alloc.ports or alloc.preempted_allocations
        before = [other for other in self._runners.values() if other.is_in_the_way_of(alloc)] if may_wait else []
        self._runners[alloc.id] = runner = AllocRunner(self._context, alloc)
        runner.start(Predecessors(self._replaced_by(alloc), before))

    def _replaced_by(self, alloc: Allocation) -> list[AllocRunner]:
        """Return the previous allocation, and the earlier ones that may have the data because it has never started."""
        chain = []
        while (previous := self._runners.get(AllocID(alloc.previous_allocation))) is not None:
            chain.append(previous)
            if any(state.started_at for state in previous.states.values()):
                break
            alloc = previous.alloc
        return chain

    async def _settle(self, runner: AllocRunner, alloc: Allocation) -> None:
        """Run an interrupted allocation again if the servers still want it. Otherwise report how its tasks ended."""
        await runner.until_cleaned_up()
        if self._runners.get(alloc.id) is not runner or runner.alloc_modify_index != alloc.alloc_modify_index:
            return  # The servers have changed it again.
        if alloc.terminal:
            self.queue(runner.alloc)
        elif not self._is_leaving:
            del self._runners[alloc.id]
            self._context.store.remove(alloc.id)
            self._start(alloc)

    def _remove(self, alloc_id: AllocID) -> None:
        """Stop an allocation that the servers no longer know, and remove its data once its tasks are dead."""
        runner = self._runners[alloc_id]
        if runner.done:
            del self._runners[alloc_id]
            self._updates.pop(alloc_id, None)
            self._context.background.spawn(
                f"client-alloc-destroy:{alloc_id[:8]}", lambda: asyncio.to_thread(runner.destroy)
            )
        elif not runner.stopping:
            runner.kill()
            self._context.background.spawn(f"client-alloc-remove:{alloc_id[:8]}", lambda: self._remove_later(alloc_id))

    async def _remove_later(self, alloc_id: AllocID) -> None:
        runner = self._runners[alloc_id]
        await runner.until_ended()
        if alloc_id in self._runners:
            self._remove(alloc_id)

    async def _until(self, reached: Callable[[], bool], timeout_seconds: float) -> bool:
        """Wait until *reached* returns True; return whether it did in time."""
        for _ in range(int(timeout_seconds / _LOOK_SECONDS) + 1):
            if reached():
                return True
            await asyncio.sleep(_LOOK_SECONDS)
        return reached()


_LOOK_SECONDS = 0.05


def _parts(items: Iterable[AllocID], size: int) -> Iterable[list[AllocID]]:
    iterator = iter(list(items))
    while part := list(itertools.islice(iterator, size)):
        yield part
