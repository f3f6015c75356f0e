"""A replicator that is made once its peers are known. `RaftSettings.deferred` does the same for the agent."""

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from agent.consensus.pysyncobj_replicator import _NOTHING
from agent.consensus.replicator import Peer, Replicator, ReplicatorStatus
from agent.errors import NotLeader
from telemetry.shared.clock import Clock


class DeferredReplicator:
    """Implements `Replicator`; everything goes to the real one once `form` has made it."""

    def __init__(self, clock: Clock, make: Callable[[Mapping[str, str] | None], Replicator]) -> None:
        self._clock = clock
        self._make = make
        self._inner: Replicator | None = None
        self._stopped = False

    def form(self, peers: Mapping[str, str] | None) -> None:
        """Start with *peers*, the other servers' ids by Raft address; with None, wait to join an existing group.

        Raises ConfigError as `start`. Blocks for the disk.
        """
        inner = self._make(peers)
        if not self._stopped:
            inner.start()
            self._inner = inner
            if self._stopped:  # the event loop stopped it meanwhile
                inner.stop()

    def start(self) -> None:
        """Wait for `form`."""

    def stop(self) -> None:
        """Stop the real replicator, or prevent its creation."""
        self._stopped = True
        if self._inner is not None:
            self._inner.stop()

    async def propose(self, command: bytes, timeout_seconds: float) -> bytes:
        """Replicate *command*; raises NotLeader while there is no group."""
        return await self._formed().propose(command, timeout_seconds)

    async def barrier(self, timeout_seconds: float) -> None:
        """Wait for what was committed; raises NotLeader while there is no group."""
        await self._formed().barrier(timeout_seconds)

    async def confirm_read(self, timeout_seconds: float) -> None:
        """Confirm that this server leads; raises NotLeader while there is no group."""
        await self._formed().confirm_read(timeout_seconds)

    def status(self) -> ReplicatorStatus:
        """Return the newest status; that of a follower without a leader while there is no group."""
        if self._inner is None:
            return replace(_NOTHING, taken_at_seconds=self._clock.monotonic())
        return self._inner.status()

    async def snapshot(self) -> int:
        """Write a snapshot; raises NotLeader while there is no group."""
        return await self._formed().snapshot()

    async def transfer_leadership(self, server_id: str = "") -> bool:
        """Transfer leadership; does nothing while there is no group."""
        return self._inner is not None and await self._inner.transfer_leadership(server_id)

    async def add_server(self, peer: Peer, *, voter: bool, timeout_seconds: float) -> None:
        """Add *peer* to the group; raises NotLeader while there is none."""
        await self._formed().add_server(peer, voter=voter, timeout_seconds=timeout_seconds)

    async def remove_server(self, text: str, timeout_seconds: float) -> None:
        """Take a server out of the group; raises NotLeader while there is none."""
        await self._formed().remove_server(text, timeout_seconds)

    def collect(self) -> None:
        """Emit the gauges; none while there is no group."""
        if self._inner is not None:
            self._inner.collect()

    def counters(self) -> Mapping[str, float]:
        """Return the engine's totals."""
        return {} if self._inner is None else self._inner.counters()

    def _formed(self) -> Replicator:
        if self._inner is None:
            raise NotLeader
        return self._inner
