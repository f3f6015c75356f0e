"""Defines a fault: its action, its targets, its cluster sizes, and the notifications that must arrive. Pure.

Fault ── action ──▶ inject(stage), heal(stage)        what is done
  │                    │ who
  │                    ▼
  │                  Who, Clients                      resolved at injection, when the leader is known
  └─── arrives ──▶ judge.Arrival                       the required notifications; all others are forbidden
"""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Protocol

from tests.drill.grading import Arrival

SIZES = (3, 5)
"""The cluster sizes to test: the two that Nomad's users run."""


NEVER = "never"
"""The value of `nomad_since` if no Nomad version has the metrics."""


class Share(Enum):
    """How many of a cluster's servers."""

    ONE = "one"
    MINORITY = "minority"
    """The most servers that can fail without losing the quorum."""
    MAJORITY = "majority"
    """The fewest servers whose failure loses the quorum."""
    ALL = "all"

    def of(self, servers: int) -> int:
        """Return the number for a cluster of *servers*."""
        match self:
            case Share.ONE:
                return 1
            case Share.MINORITY:
                return (servers - 1) // 2
            case Share.MAJORITY:
                return servers // 2 + 1
            case Share.ALL:
                return servers


@dataclass(frozen=True, slots=True)
class Who:
    """Selects a *share* of the servers, with or without the leader."""

    share: Share
    leader: bool

    def choose(self, servers: Sequence[str], leader: str, rng: random.Random) -> tuple[str, ...]:
        """Return the names, the leader first; followers are drawn by *rng*. Raises ValueError when there are too few."""
        followers = sorted(name for name in servers if name != leader)
        wanted = self.share.of(len(servers)) - self.leader
        if wanted > len(followers):
            raise ValueError(f"{self.share.value} of {len(servers)} servers cannot do without the leader")
        return ((leader,) if self.leader else ()) + tuple(rng.sample(followers, wanted))


LEADER = Who(Share.ONE, leader=True)
FOLLOWER = Who(Share.ONE, leader=False)
MINORITY = Who(Share.MINORITY, leader=False)
MINORITY_WITH_LEADER = Who(Share.MINORITY, leader=True)
MAJORITY = Who(Share.MAJORITY, leader=False)
MAJORITY_WITH_LEADER = Who(Share.MAJORITY, leader=True)
ALL_SERVERS = Who(Share.ALL, leader=True)


class Clients(Enum):
    """How many of a cluster's clients."""

    ONE = "one"
    THIRD = "a third"
    ALL = "all"

    def choose(self, clients: Sequence[str], rng: random.Random) -> tuple[str, ...]:
        """Return the names, drawn by *rng*; a third is rounded up."""
        wanted = {Clients.ONE: 1, Clients.THIRD: -(-len(clients) // 3), Clients.ALL: len(clients)}[self]
        return tuple(rng.sample(sorted(clients), wanted))


class Unable(Exception):
    """A fault cannot be injected on this machine. The message has the reason and the remedy."""


class Stage(Protocol):
    """The interface between actions and a monitored cluster: its members and the operations on them.

    The stage tracks every change, so the undo methods need no names. Methods raise LocalError or Unable.
    """

    rng: random.Random
    """The source of all random choices; replaced for each fault."""

    @property
    def servers(self) -> tuple[str, ...]:
        """The servers of the first region."""

    @property
    def clients(self) -> tuple[str, ...]:
        """The clients."""

    def leader(self) -> str:
        """Return the server that leads, waiting for one."""

    def wait(self, seconds: float) -> None:
        """Wait for *seconds*."""

    def kill(self, *names: str) -> None:
        """Kill processes simultaneously, without warning."""

    def revive(self) -> None:
        """Restart every dead process."""

    def pause(self, *names: str) -> None:
        """Freeze processes. Their connections stay open."""

    def resume(self) -> None:
        """Resume all paused processes."""

    def isolate(self, *names: str) -> None:
        """Cut each of *names* from every other server and from all clients, both ways."""

    def unplug(self, *names: str) -> None:
        """Cut *names* from everybody, Prometheus included."""

    def mend(self) -> None:
        """Make every connection possible again."""


class Action(Protocol):
    """A reversible change to a stage."""

    def inject(self, stage: Stage) -> None:
        """Inject the fault."""

    def heal(self, stage: Stage) -> None:
        """Undo the fault, as an operator would."""


class Setup(Enum):
    """The kind of cluster that a fault needs. Faults with different setups run on separate clusters."""

    PLAIN = "plain"
    TWO_REGIONS = "two regions"
    SHARED_ACLS = "two regions that share their ACLs"
    ZONES = "targets with their datacenters"
    DISKS = "disks that can be slowed and filled"
    EXPORTER = "an exporter beside the servers"
    SERVED = "agents with ACLs and `serve`"
    TEST_JOB = "an exporter that runs the test job"
    TEST_JOB_ACLS = "agents with ACLs, and an exporter that runs the test job"
    STAND_INS = "an exporter, and stand-ins for Docker and Vault"
    EXEC = "the exec driver"
    LIMITS = "an exporter, the exec driver, and a client with a small disk"
    FLEET = "a thousand simulated clients"
    TLS = "agents that speak mutual TLS"
    BOTH_ROLES = "agents in both roles"
    OLDER = "agents of an older version"


@dataclass(frozen=True, slots=True)
class SideEffect:
    """An *alert* that is true if the servers of a real Nomad write *logged* at least *times* during the fault."""

    alert: str
    logged: str
    times: int = 1


WITH_EXPORTER = frozenset(
    {Setup.SERVED, Setup.TEST_JOB_ACLS, Setup.EXPORTER, Setup.LIMITS, Setup.TEST_JOB, Setup.STAND_INS}
)
"""The setups that cannot run without `outrider serve`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Limit:
    """A known limit of the product: the wrong notifications that it causes, and its *number* in the manual."""

    number: int
    what: str
    """The part of the limit that this fault meets."""
    arrives: tuple[Arrival, ...]
    only_on_nomad: bool = False
    only_without_serve: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """One fault of the drill.

    *arrives* lists the required notifications per cluster size; all others are forbidden. *lasts_seconds* is the
    duration of a fault that expects no notification. *quiet_seconds* is how long alerts may take to resolve after
    healing. *in_containers* marks a core fault, which also runs in containers. *uses_up* marks a fault that replaces
    agents, so that its cluster cannot be reused.
    """

    name: str
    what: str
    action: Action
    arrives: Mapping[int, tuple[Arrival, ...]]
    setup: Setup = Setup.PLAIN
    lasts_seconds: float = 0.0
    quiet_seconds: float = 420.0
    in_containers: bool = False
    uses_up: bool = False
    nomad_since: str = ""
    """The first Nomad version whose metrics show this fault. The fault is skipped on older versions."""
    lacks: str = ""
    """A required feature that Outrider's agent does not have. If set, the fault is skipped on that agent."""
    note: str = ""
    arrives_on_nomad: Mapping[int, tuple[Arrival, ...]] = field(default_factory=dict)
    """Replaces *arrives* if the fault has another effect on a real Nomad."""
    arrives_without_serve: Mapping[int, tuple[Arrival, ...]] = field(default_factory=dict)
    """Replaces *arrives* if Nomad's metrics alone show the fault differently."""
    side_effects: tuple[SideEffect, ...] = ()
    limit: Limit | None = None
    has_serve: bool = True
    """False for a fault that tests an alert which `outrider serve` replaces."""
    rules: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """Settings for `rules` in outrider.yaml, which shorten a long wait."""

    @property
    def cluster(self) -> tuple[object, ...]:
        """Equal for faults that can share a cluster."""
        is_plain = self.setup in {Setup.PLAIN, Setup.EXPORTER, Setup.SERVED}
        return None if is_plain else self.setup, self.has_serve, self.rules

    def without_serve(self) -> Fault:
        """Return the fault for a cluster that only Prometheus watches."""
        return replace(self, has_serve=False, arrives=self.arrives_without_serve or self.arrives)

    def for_agents(self, *, is_nomad: bool) -> Fault:
        """Return the fault with the notifications that it causes on a real Nomad, or on Outrider's agent."""
        limit = self.limit
        if limit and ((limit.only_on_nomad and not is_nomad) or (limit.only_without_serve and self.has_serve)):
            limit = None
        if is_nomad:
            return replace(self, arrives=self.arrives_on_nomad or self.arrives, limit=limit)
        return replace(self, side_effects=(), limit=limit)

    @property
    def long_seconds(self) -> float:
        """The time needed beyond the alerts' promises: until the fault is detectable, plus until its alerts resolve."""
        needs = (arrival.needs_seconds for arrivals in self.arrives.values() for arrival in arrivals)
        return self.quiet_seconds + max(needs, default=0.0)

    @property
    def sizes(self) -> tuple[int, ...]:
        """The sizes of cluster that it is tried on."""
        return tuple(self.arrives)


@dataclass(frozen=True, slots=True, kw_only=True)
class Later:
    """A fault that cannot be injected yet, because the agent is missing a feature."""

    name: str
    needs: str


NOTHING: tuple[Arrival, ...] = ()


def on(sizes: Sequence[int], *arrivals: Arrival) -> dict[int, tuple[Arrival, ...]]:
    """Expect the same *arrivals* for each of *sizes*."""
    return dict.fromkeys(sizes, arrivals)


def one(*alerts: str, needs_seconds: float = 0.0, at_most: int = 1, region: str = "") -> Arrival:
    """Expect one notification for any of *alerts*."""
    return Arrival(alerts=alerts, needs_seconds=needs_seconds, at_most=at_most, region=region)


def temporary(arrival: Arrival) -> Arrival:
    """Expect *arrival* for a part of a fault that ends by itself, before the drill heals the rest."""
    return replace(arrival, ends_by_itself=True)
