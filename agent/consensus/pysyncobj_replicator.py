"""The replicated log as the rest of a server sees it: `Replicator`, in front of the Raft thread."""

import asyncio
import contextlib
import dataclasses
import logging
import os
import random
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from agent.consensus.calls import timed_decoder
from agent.consensus.codec import COMMAND_BYTES_MAX, CommandKind
from agent.consensus.configuration import Configuration, first_configuration
from agent.consensus.durable_files import sync_folder
from agent.consensus.engine.engine import Engine
from agent.consensus.engine.writes import Proposal
from agent.consensus.engine_parts import Compaction, Context, Timing
from agent.consensus.identity import hello_of
from agent.consensus.raft_log import RaftLog
from agent.consensus.raft_thread import RaftThread
from agent.consensus.recovery import FILE, read_peers
from agent.consensus.replicator import Fsm, Observer, Peer, RaftState, ReplicatorStatus, Standing
from agent.consensus.resolver import split_address
from agent.consensus.snapshot_store import SnapshotStore
from agent.consensus.transport import TcpTransport, TransportSettings
from agent.consensus.wal import FileLog
from agent.errors import ConfigError, NotLeader, Overloaded, RequestRefused, UnknownOutcome
from agent.tls.contexts import TlsKeeper
from telemetry.catalogue import raft, rpc
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

QUEUE_MAX = 16_384
"""The maximum number of queued proposals. Beyond it, callers must retry later."""

_STOP_SECONDS = 2.0

_NOTHING = ReplicatorStatus(
    state=RaftState.FOLLOWER, term=0, leader=None, last_index=0, commit_index=0, applied_index=0, last_term=0,
    snapshot_index=0, last_contact_seconds=None, peers=(), tick_lateness_seconds=0.0, has_quorum=False,
    taken_at_seconds=0.0, standing=Standing.NONE,
)  # fmt: skip


@dataclass(frozen=True, slots=True, kw_only=True)
class RaftSettings:
    """One server's Raft; raises ConfigError for values that cannot work."""

    me: Peer
    bind_address: str
    peers: tuple[str, ...] = ()  # host:port of the other first voters; later changes are in the log
    data_dir: Path | None = None  # None keeps everything in memory
    raft_multiplier: float = 1.0  # stretches all times
    region: str = "global"
    compaction: Compaction = field(default_factory=Compaction)
    timing: Timing = field(default_factory=Timing)
    tls: TlsKeeper | None = None
    joining: bool = False  # the server waits for a group to add it
    ids: Mapping[str, str] = field(default_factory=dict)  # the server ids at `peers`, where they are known
    deferred: bool = False  # the peers are not known yet: `start` does nothing, and `form` begins

    def with_peers(self, peers: Mapping[str, str] | None) -> RaftSettings:
        """Return these settings with the peers that a bootstrap found, as `Replicator.form` takes them."""
        return dataclasses.replace(
            self, peers=tuple(peers or ()), ids=peers or {}, joining=peers is None, deferred=False
        )

    def __post_init__(self) -> None:
        if not 0 < self.raft_multiplier <= 10:
            raise ConfigError(f"raft_multiplier = {self.raft_multiplier} is not between 0 and 10")
        for address in (self.bind_address, *self.peers):
            try:
                split_address(address)
            except ValueError as error:
                raise ConfigError(f"Raft address {error}; write it as 10.0.0.1:4649") from error
        if len(set(self.peers)) != len(self.peers):
            raise ConfigError(f"a Raft peer stands twice in {', '.join(self.peers)}; name each other server once")
        if self.me.raft_address in self.peers:
            raise ConfigError(f"{self.me.raft_address} is this server itself; name only the others as Raft peers")


class PysyncobjReplicator:
    """One server's replicated log; see `Replicator` for what each method promises.

    *on_failure* is called from the Raft thread when it cannot go on (the disk failed, a bug): the process should stop.
    """

    def __init__(
        self,
        settings: RaftSettings,
        fsm: Fsm,
        observer: Observer,
        recorder: Recorder,
        clock: Clock,
        logger: logging.Logger,
        on_failure: Callable[[str], None] | None = None,
    ) -> None:
        self._settings, self._fsm, self._observer = settings, fsm, observer
        self._recorder, self._clock, self._log = recorder, clock, logger
        self._on_failure = on_failure
        self._raft: RaftThread | None = None
        self._transport: TcpTransport | None = None
        self._thread: threading.Thread | None = None
        self._stopped = False

    def form(self, peers: Mapping[str, str] | None) -> None:
        """Start with the peers that the bootstrap found."""
        self._settings = self._settings.with_peers(peers)
        self.start()
        if self._stopped:  # the event loop stopped it meanwhile
            self.stop()

    def start(self) -> None:
        """Load what is on disk, listen, and start the thread."""
        settings, me, multiplier = self._settings, self._settings.me, self._settings.raft_multiplier
        if settings.deferred or self._stopped:
            return
        rng, timing = random.Random(os.urandom(8)), settings.timing.scaled(multiplier)
        context = Context(me, timing, settings.compaction, self._clock, rng, self._recorder, self._log)
        listening = TransportSettings(
            hello_of(me.server_id, me.name, (me.raft_address, me.rpc_address), settings.region),
            settings.bind_address,
            settings.peers,
            (0.3 * multiplier, 0.5 * multiplier),
            settings.tls,
            decode=timed_decoder(self._clock, self._recorder),
            taken=lambda: self._recorder.add(rpc.RPC_RAFT_HANDOFF),
        )
        try:
            with contextlib.ExitStack() as undo:
                transport = undo.enter_context(contextlib.closing(TcpTransport(listening, self._clock, rng, self._log)))
                engine = self._load(context, transport, undo)
                transport.bind(engine, engine.admits)
                undo.pop_all()
        except OSError as error:
            raise ConfigError(f"{settings.data_dir}: the Raft log cannot be opened or written: {error}") from error
        running = RaftThread(engine)
        thread = threading.Thread(target=self._run, args=(running, transport), name="raft", daemon=True)
        self._raft, self._transport = running, transport
        thread.start()
        self._thread = thread

    def _load(self, context: Context, transport: TcpTransport, undo: contextlib.ExitStack) -> Engine:
        settings = self._settings
        folder = settings.data_dir and settings.data_dir / "raft"
        log = FileLog(folder, self._clock, logger=self._log) if folder else RaftLog(self._clock)
        undo.callback(log.close)
        others = None if settings.joining else {node: settings.ids.get(node, "") for node in settings.peers}
        first, snapshots = first_configuration(settings.me, others), SnapshotStore(folder and folder / "snapshot")
        engine = Engine(context, first, log, snapshots, transport, self._fsm, self._observer)
        if folder and (forced := read_peers(folder / FILE, settings.me)) is not None:
            engine.recover(forced)
            (folder / FILE).unlink()
            sync_folder(folder)
        if engine.votes_alone:
            engine.storage.healing.require_peers()
        return engine

    def _run(self, running: RaftThread, transport: TcpTransport) -> None:
        if (failure := running.run(transport)) and self._on_failure is not None:
            self._on_failure(failure)

    def stop(self) -> None:
        """Stop the thread, which closes the files."""
        self._stopped = True
        if self._raft is not None:
            self._raft.stopping.set()
        if self._transport is not None:
            self._transport.wake()
        if self._thread is not None and self._thread is not threading.current_thread():
            self._thread.join(_STOP_SECONDS)

    async def propose(self, command: bytes, timeout_seconds: float) -> bytes:
        """Replicate *command*; also raises RequestRefused if it is longer than 512 KiB."""
        if len(command) > COMMAND_BYTES_MAX:
            raise RequestRefused(f"a command of {len(command)} bytes is above the limit of {COMMAND_BYTES_MAX}", 413)
        return await self._submit(CommandKind.REGULAR, command, timeout_seconds)

    async def barrier(self, timeout_seconds: float) -> None:
        """Replicate an empty entry."""
        await self._submit(CommandKind.NO_OP, b"", timeout_seconds)

    async def _submit(self, kind: CommandKind, command: bytes, timeout_seconds: float) -> bytes:
        running = self._leading()
        if len(running.engine.writes.queue) >= QUEUE_MAX:
            raise Overloaded(f"{QUEUE_MAX} writes wait for the Raft thread already")
        future, finish = running.outcome()
        proposal = Proposal(kind, command, finish)
        running.engine.submit(proposal)
        try:
            async with asyncio.timeout(timeout_seconds):
                return await future
        except TimeoutError:
            if proposal.claim():
                raise Overloaded(f"the Raft thread did not take the write within {timeout_seconds:.1f} s") from None
            raise UnknownOutcome(f"the write was not committed within {timeout_seconds:.1f} s") from None
        except asyncio.CancelledError:
            proposal.claim()
            raise

    async def confirm_read(self, timeout_seconds: float) -> None:
        """Wait for a round that confirms the leadership."""
        running = self._leading()
        if running.engine.reads.waiting >= QUEUE_MAX:
            raise Overloaded(f"{QUEUE_MAX} reads wait for the Raft thread already")
        future, finish = running.outcome()
        running.engine.confirm_read(finish)
        try:
            async with asyncio.timeout(timeout_seconds):
                await future
        except TimeoutError:
            raise self._not_leader() from None

    def status(self) -> ReplicatorStatus:
        """Return the newest status; before the start, that of a follower without a leader."""
        return self._raft.status if self._raft else replace(_NOTHING, taken_at_seconds=self._clock.monotonic())

    async def snapshot(self) -> int:
        """Write a snapshot now; raises UnknownOutcome if that takes over 60 s."""
        storage = self._running().engine.storage
        wanted = storage.applied_index
        storage.force_snapshot()
        for _ in range(1200):
            if self.status().snapshot_index >= wanted:
                return self.status().snapshot_index
            await asyncio.sleep(0.05)
        raise UnknownOutcome(f"the snapshot of index {wanted} was not finished within 60 s")

    async def transfer_leadership(self, server_id: str = "") -> bool:
        """Ask a follower to take over. True only says that it was asked; writes under way may end in UnknownOutcome."""
        if self._raft is None:
            return False
        running = self._running()
        future, finish = running.outcome()
        running.engine.run_soon(lambda: finish(b"asked" if running.engine.transfer_leadership(server_id) else b""))
        return bool(await asyncio.wait_for(future, _STOP_SECONDS))

    async def add_server(self, peer: Peer, *, voter: bool, timeout_seconds: float) -> None:
        """Add *peer* to the group, or change its vote."""
        await self._reconfigure(lambda servers: servers.with_server(peer, voter=voter), timeout_seconds)

    async def remove_server(self, text: str, timeout_seconds: float) -> None:
        """Remove the server with the id or address *text*."""
        await self._reconfigure(lambda servers: servers.without(servers.find(text).peer), timeout_seconds)

    async def _reconfigure(self, change: Callable[[Configuration], Configuration], seconds: float) -> None:
        running = self._running()
        future, finish = running.outcome()
        running.engine.run_soon(lambda: running.engine.reconfigure(change, finish))
        try:
            async with asyncio.timeout(seconds):
                await future
        except TimeoutError:
            raise UnknownOutcome(f"the change of the servers was not committed within {seconds:.1f} s") from None

    def counters(self) -> Mapping[str, float]:
        """Return the totals of engine and transport."""
        return self._raft.engine.context.totals + self._transport.counters if self._raft and self._transport else {}

    def collect(self) -> None:
        """Emit the gauges; none before the start."""
        if self._raft is not None:
            status = self._raft.status
            self._recorder.set(raft.APPLIED_INDEX, status.applied_index)
            self._recorder.set(raft.LAST_INDEX, status.last_index)
            if status.state is RaftState.LEADER:
                self._recorder.set(raft.LEADER_OLDEST_LOG_AGE, self._raft.engine.log.oldest_age_seconds() * 1000)

    def _running(self) -> RaftThread:
        if self._raft is None or self._raft.stopping.is_set():
            raise NotLeader
        return self._raft

    def _leading(self) -> RaftThread:
        running = self._running()
        if not running.engine.leads:  # not the status, which is a tick old: a new leader must be able to write at once
            raise self._not_leader()
        return running

    def _not_leader(self) -> NotLeader:
        leader = self.status().leader
        return NotLeader(leader.rpc_address if leader else "")
