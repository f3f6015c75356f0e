"""The replicated state. The Raft thread writes it, everyone can read it, and the event loop is notified of changes."""

import asyncio
from collections import deque
from collections.abc import Callable
from weakref import WeakValueDictionary

from agent.endpoints.preparation import Preparation
from agent.model.base import NodeID
from agent.model.command import (
    AnyCommand,
    ChangeRecords,
    DeleteRecord,
    PutRecord,
    RestoreSnapshot,
    UpdateDeployment,
    decode,
    encode_result,
)
from agent.model.records import HostVolume
from agent.shared import pauses
from agent.shared.wakeups import wakeups_of
from agent.state import fsm
from agent.state.snapshot import Chunks
from agent.state.store import Changes, State, Table
from telemetry.catalogue import acl, calls
from telemetry.catalogue import fsm as fsm_metrics
from telemetry.catalogue.metric import Metric
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

_PREFIX = "nomad_nomad_fsm_"

_TIMERS: dict[str, tuple[Metric, str]] = {
    **{each.name.removeprefix(_PREFIX): (each, "") for each in vars(fsm_metrics).values() if isinstance(each, Metric)},
    **{kind: (acl.APPLY, word) for kind, word in acl.APPLY_WORDS.items()},
    **calls.APPLY_TIMERS,
    "put root_keys": (fsm_metrics.APPLY_WRAPPED_ROOT_KEY_UPSERT, ""),
    "put scheduler_config": (fsm_metrics.APPLY_SCHEDULER_CONFIG, ""),
}


def _kind_of(command: AnyCommand) -> str:
    """Return the kind of *command*. Nomad has a command for each table, and a timer for each command."""
    match command:
        case PutRecord(record=(table, _)) | ChangeRecords(put=[*_, (table, _)]):
            return f"put {table}"
        case DeleteRecord(table=table) | ChangeRecords(remove=[(table, _), *_]):
            return f"delete {table}"
        case UpdateDeployment() if command.promote or command.health:
            return "deployment_promotion" if command.promote else "deployment_health"
        case _:
            return command.kind


class ReplicatedState:
    """The state machine of the replicator, and the source of change events.

    `apply`, `dump` and `load` belong to the Raft thread, everything else to the event loop. `state` can be read
    anywhere, because it is one reference to an immutable value.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, clock: Clock, recorder: Recorder) -> None:
        self._wakeups = wakeups_of(loop)
        self._clock = clock
        self._recorder = recorder
        self._state = State()
        self._chunks: Chunks = {}
        self._changes: deque[Changes] = deque()
        self._wakeup_pending = False
        self._changed = asyncio.Event()
        # The events that blocking queries wait on. A write wakes only the affected queries, because thousands of
        # clients have one each.
        self._tables: WeakValueDictionary[tuple[Table, ...], asyncio.Event] = WeakValueDictionary()
        self._nodes: WeakValueDictionary[NodeID, asyncio.Event] = WeakValueDictionary()
        self._listeners: list[Callable[[Changes], None]] = []
        self._preparation = Preparation()

    @property
    def state(self) -> State:
        """The newest applied state."""
        return self._state

    def listen(self, listener: Callable[[Changes], None]) -> None:
        """Call *listener* on the event loop with every change, in the order of the log."""
        self._listeners.append(listener)

    def apply(self, index: int, command: bytes) -> bytes:
        """Apply one committed command and return its encoded result. Source: consensus.replicator.Fsm."""
        started = self._clock.monotonic()
        index += self._state.index_offset
        prepared = None
        try:
            decoded = decode(command)
        except ValueError:
            applied, kind = fsm.apply_bytes(self._state, index, command), ""
        else:
            if isinstance(decoded, RestoreSnapshot):
                prepared = self._preparation.take(self._state.staged)
            applied, kind = fsm.apply(self._state, index, decoded, prepared), _kind_of(decoded)
        self._state = applied.state
        self._preparation.see(applied.state.staged)
        if timer := _TIMERS.get(kind):
            self._recorder.observe(timer[0], (self._clock.monotonic() - started) * 1000, expansion=timer[1])
        self._announce(applied.changes)
        return encode_result(applied.result)

    def dump(self) -> Callable[[], bytes]:
        """Take a snapshot of the state and return a function that encodes it, on any thread."""
        state = self._state
        return lambda: fsm.dump(state, pauses.Rests(self._clock), self._chunks)

    def load(self, data: bytes) -> None:
        """Replace the state by a dumped one; raises ValueError on damaged data."""
        with pauses.unchecked():
            self._state = fsm.load(data)
        self._announce(Changes(index=self._state.index, tables=frozenset(Table), replaced=True))

    async def wait_for_index(self, index: int, timeout_seconds: float) -> bool:
        """Return True once everything up to *index* is applied here, False if that takes too long."""
        return await self._wait(lambda: self._changed, lambda: self._state.index >= index, timeout_seconds)

    async def until_prepared(self, restore_id: str) -> None:
        """Return once a staged snapshot is decoded, so that activating it takes no time."""
        await self._preparation.until_ready(restore_id)

    async def wait_for_tables(self, tables: tuple[Table, ...], index: int, timeout_seconds: float) -> None:
        """Return once one of *tables* has changed past *index*, or the time is over."""
        await self._wait(
            lambda: self._tables.setdefault(tables, asyncio.Event()),
            lambda: self._state.table_index(*tables) > index,
            timeout_seconds,
        )

    async def wait_for_work(self, node_id: NodeID, index: int, timeout_seconds: float) -> None:
        """Return once the servers have changed an allocation of a node past *index*, or the time is over."""
        await self._wait(
            lambda: self._nodes.setdefault(node_id, asyncio.Event()),
            lambda: self._state.work_index(node_id) > index,
            timeout_seconds,
        )

    async def _wait(self, event: Callable[[], asyncio.Event], is_over: Callable[[], bool], seconds: float) -> bool:
        deadline = self._clock.monotonic() + seconds
        while not is_over():
            waited_for = event()
            try:
                async with asyncio.timeout(deadline - self._clock.monotonic()):
                    await waited_for.wait()
            except TimeoutError:
                return is_over()
        return True

    def _announce(self, changes: Changes) -> None:
        self._changes.append(changes)
        if not self._wakeup_pending:
            # One wake-up for a burst of commands: waking the loop costs more than applying a command.
            self._wakeup_pending = True
            self._wakeups.post(self._publish)

    def _publish(self) -> None:
        self._wakeup_pending = False
        while self._changes:
            changes = self._changes.popleft()
            for listener in self._listeners:
                listener(changes)
            self._wake(changes)
        self._changed.set()
        self._changed.clear()

    def _wake(self, changes: Changes) -> None:
        for tables in [tables for tables in self._tables if not changes.tables.isdisjoint(tables)]:
            _set(self._tables, tables)
        for node_id in list(self._nodes) if changes.replaced else ():
            _set(self._nodes, node_id)
        for record in changes.records:
            if isinstance(record, HostVolume):
                _set(self._nodes, NodeID(record.node_id))
        for alloc in map(self._state.alloc, changes.allocs):
            if alloc is not None and alloc.alloc_modify_index >= changes.index:
                _set(self._nodes, alloc.node_id)


def _set[K](events: WeakValueDictionary[K, asyncio.Event], key: K) -> None:
    event = events.pop(key, None)
    if event is not None:
        event.set()
