"""What the parts of the Raft engine share: settings, clock and metrics, and what they need of a transport."""

import logging
import math
import random
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Protocol

from agent.consensus.codec import Hello, Message
from agent.consensus.replicator import Peer
from agent.errors import OutriderError
from telemetry.catalogue.metric import Metric
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

Finish = Callable[[bytes | OutriderError], None]
"""Called once, in the Raft thread, with the result of a request or the reason why it failed."""


@dataclass(frozen=True, slots=True)
class Timing:
    """Raft timeouts in seconds. All servers of a group use the same values."""

    append_seconds: float = 0.1
    election_min_seconds: float = 0.5
    election_max_seconds: float = 1.0
    lease_seconds: float = 0.5
    """A leader steps down after this long without replies from a majority. Never above the minimum election timeout."""
    hurry_seconds: tuple[float, float] = (0.05, 0.25)
    """The election timeout of a follower whose leader closed its connection."""

    def scaled(self, multiplier: float) -> Timing:
        """Return these times multiplied, for slow networks (Nomad's raft_multiplier)."""
        return Timing(
            self.append_seconds * multiplier,
            self.election_min_seconds * multiplier,
            self.election_max_seconds * multiplier,
            self.lease_seconds * multiplier,
            (self.hurry_seconds[0] * multiplier, self.hurry_seconds[1] * multiplier),
        )


@dataclass(frozen=True, slots=True)
class Compaction:
    """Log compaction: take a snapshot every *threshold* applied entries, and keep *trailing* entries."""

    threshold: int = 8_192
    trailing: int = 1_024
    rests: float = 2.0
    """After a snapshot of t seconds, the next waits 2t: a larger state is written less often, at the same cost per write."""

    def __post_init__(self) -> None:
        if self.threshold < 1 or self.trailing < 1:
            raise ValueError(f"threshold={self.threshold} and trailing={self.trailing} are at least 1")


@dataclass
class Context:
    """This server's identity, settings and instruments. `now` reads the monotonic clock."""

    me: Peer
    timing: Timing
    compaction: Compaction
    clock: Clock
    rng: random.Random
    recorder: Recorder
    logger: logging.Logger
    totals: Counter[str] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        self.now = self.clock.monotonic

    def observe_since(self, metric: Metric, began: float, labels: tuple[str, ...] = ()) -> float:
        """Record and return the milliseconds since *began*."""
        took = (self.now() - began) * 1000
        self.recorder.observe(metric, took, labels)
        return took


class RecentWorst:
    """The maximum over the last one to two periods, so that a peak stays visible between reads.

    Times are of the caller's monotonic clock. Not thread-safe.
    """

    def __init__(self, period_seconds: float) -> None:
        self._period_seconds = period_seconds
        self._until = -math.inf
        self._now = 0.0
        self._before = 0.0

    def see(self, value: float, now: float) -> None:
        """Record a non-negative value measured at *now*."""
        if now >= self._until:
            # After a gap of more than one period, the current maximum is too old to keep as the previous one.
            self._before = self._now if now < self._until + self._period_seconds else 0.0
            self._now = 0.0
            self._until = now + self._period_seconds
        self._now = max(self._now, value)

    @property
    def value(self) -> float:
        """The largest value; 0 when there was none."""
        return max(self._now, self._before)


POLL_SECONDS_MAX = 0.25
"""The Raft thread's maximum wait. Its status is never older than this unless the thread hangs."""


class Links(Protocol):
    """What the engine needs of a transport. A node is the address it is dialled at."""

    def send(self, node: str, message: Message) -> bool:
        """Send a message if the node is connected; it may still be lost."""

    def backlog(self, node: str) -> int:
        """Return the number of bytes still buffered for the node."""

    def identity(self, node: str) -> Hello | None:
        """Return the identity from the node's hello."""

    def keep(self, nodes: Collection[str]) -> None:
        """Dial *nodes* and no others from now on."""

    def identify(self, cluster_id: str) -> None:
        """Advertise this cluster id from now on, and reject servers that advertise another."""

    def wake(self) -> None:
        """Wake the Raft thread; thread-safe."""
