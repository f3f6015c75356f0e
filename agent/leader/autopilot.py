"""The leader's view of the servers: which are healthy, and which to add, promote or remove.

Source: hashicorp/raft-autopilot; Nomad, operator autopilot health, and nomad/leader.go, reconcileMember.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from agent.model.autopilot import AutopilotConfig
from agent.shared.quorum import failures_tolerated

DEFAULTS = AutopilotConfig()

DEAD_SECONDS = 30.0
"""How long a server must have failed in gossip before it is removed. Gossip notices a failure within 8 s, and a restart
takes about as long; it should not cost a server its vote. Nomad, whose gossip takes 38 s, removed a killed server after
44 s."""

LEFT_SECONDS = 0.3
"""How long a server must have left in gossip before it is removed: a live server refutes a false report within this
time."""

SILENT_SECONDS = 3.0
"""How long a server must be silent in Raft before it is removed, regardless of gossip: anyone can forge unencrypted
gossip. Even with the slowest timings, a live server replies every second. A leaving server requests its own removal."""

INTERVAL_SECONDS = 2.0
"""How often the leader judges the servers, as in Nomad."""


@dataclass(frozen=True, slots=True)
class ServerView:
    """What the leader knows of one server. `last_contact_seconds` is None before the first contact."""

    server_id: str
    voter: bool
    alive: bool
    last_contact_seconds: float | None
    last_index: int
    is_leader: bool = False


@dataclass(frozen=True, slots=True)
class Assessment:
    """The leader's judgement; `healthy_ids` are the healthy servers."""

    healthy: bool
    failure_tolerance: int
    healthy_ids: frozenset[str]


def judge(
    servers: tuple[ServerView, ...],
    leader_last_index: int,
    raft_multiplier: float = 1.0,
    config: AutopilotConfig = DEFAULTS,
) -> Assessment:
    """Return which of *servers* are healthy, and how many more voters may fail before the quorum is lost.

    *raft_multiplier* makes heartbeats that much rarer, so the last contact may be that much older.
    """
    threshold = config.last_contact_threshold / 1e9 * raft_multiplier
    oldest = leader_last_index - config.max_trailing_logs
    healthy = frozenset(server.server_id for server in servers if _healthy(server, oldest, threshold))
    voters = [server for server in servers if server.voter]
    tolerance = failures_tolerated(len(voters), sum(server.server_id in healthy for server in voters))
    return Assessment(len(healthy) == len(servers), tolerance, healthy)


def _healthy(server: ServerView, last_index_min: int, last_contact_seconds_max: float) -> bool:
    if server.is_leader:
        return True
    if not server.alive or server.last_contact_seconds is None:
        return False
    fresh = server.last_contact_seconds <= last_contact_seconds_max
    return fresh and server.last_index >= last_index_min


class Step(Enum):
    """One change of the Raft configuration."""

    ADD = auto()
    """Add the server as a non-voter."""
    PROMOTE = auto()
    REMOVE = auto()


class Word(Enum):
    """A server's state in gossip."""

    ALIVE = "alive"
    LEFT = "left"
    FAILED = "failed"
    UNKNOWN = ""


@dataclass(frozen=True, slots=True)
class Standing:
    """A server of the region, as gossip and Raft know it together.

    `word` is its state in gossip for the last `word_seconds`. `voter` is None if it is not in the Raft configuration,
    and `healthy_seconds` is None while autopilot does not call it healthy. `may_join` is False for a server of another
    cluster, and for one that an operator removed and that has not been away since. `moved` says that gossip knows
    another Raft address than the configuration.
    """

    key: str
    raft_address: str
    word: Word
    word_seconds: float
    voter: bool | None
    healthy_seconds: float | None
    is_leader: bool = False
    may_join: bool = True
    moved: bool = False
    silent_seconds: float = math.inf


@dataclass(frozen=True, slots=True)
class Decision:
    """A change, the server it concerns, and the reason for the log."""

    step: Step
    key: str
    reason: str


def decide(servers: Sequence[Standing], config: AutopilotConfig) -> Decision | None:
    """Return the next change of the Raft configuration, or None: one at a time, removals first."""
    members = [server for server in servers if server.voter is not None and not server.is_leader]
    silent = [server for server in members if server.silent_seconds >= SILENT_SECONDS]
    for server in silent:
        if server.word is Word.LEFT and server.word_seconds >= LEFT_SECONDS:
            return Decision(Step.REMOVE, server.key, "it left")
    newcomers = [s for s in servers if s.voter is None and s.word is Word.ALIVE and s.may_join]
    addresses = {server.raft_address for server in newcomers}
    for server in silent:
        if server.raft_address in addresses and server.word is not Word.ALIVE:
            return Decision(Step.REMOVE, server.key, "another server has its address")
    for server in silent:
        # The server is re-added at its new address. If it still answers Raft at the old one, both addresses are valid.
        if server.moved and server.word is Word.ALIVE and server.healthy_seconds is None:
            return Decision(Step.REMOVE, server.key, "it has another address now")
    dead = _dead(servers, silent, config)
    if dead is not None:
        return Decision(Step.REMOVE, dead.key, "it is dead")
    for server in members:
        healthy = server.healthy_seconds if server.word in {Word.ALIVE, Word.UNKNOWN} else None
        if server.voter is False and healthy is not None and healthy >= config.server_stabilization_time / 1e9:
            return Decision(Step.PROMOTE, server.key, f"healthy for {config.server_stabilization_time / 1e9:g} s")
    for server in newcomers:
        return Decision(Step.ADD, server.key, "gossip found it")
    return None


def _dead(servers: Sequence[Standing], silent: Sequence[Standing], config: AutopilotConfig) -> Standing | None:
    """Return a failed server to remove: non-voters at any time, voters only while fewer than half have failed.

    Source: raft-autopilot, pruneDeadServers: at most (voters - 1) / 2, so that the remaining servers are the majority.
    """
    if not config.cleanup_dead_servers:
        return None
    dead = [
        server
        for server in silent
        if server.word is Word.FAILED and server.word_seconds >= DEAD_SECONDS and server.healthy_seconds is None
    ]
    for server in dead:
        if not server.voter:
            return server
    voters = sum(server.voter is True for server in servers)
    if not dead or len(dead) > (voters - 1) // 2 or voters - 1 < config.min_quorum:
        return None
    return dead[0]
