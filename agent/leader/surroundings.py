"""What the leader's duties need from their server."""

import logging
import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from agent.config.schema import AgentConfig
from agent.model.command import AnyCommand, Result
from agent.state.store import State
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

Propose = Callable[[AnyCommand], Awaitable[Result]]


@dataclass(frozen=True, slots=True)
class Surroundings:
    """A server's interface for its duties; everything belongs to one event loop."""

    propose: Propose
    barrier: Callable[[], Awaitable[None]]
    state: Callable[[], State]
    wait_for_index: Callable[[int, float], Awaitable[bool]]
    """Return True once an index is applied here, False if that takes longer than the given seconds."""
    new_id: Callable[[], str]
    clock: Clock
    recorder: Recorder
    logger: logging.Logger
    rng: random.Random
    config: AgentConfig = field(default_factory=AgentConfig)

    def now_ns(self) -> int:
        """Return Unix nanoseconds."""
        return int(self.clock.wall() * 1e9)
