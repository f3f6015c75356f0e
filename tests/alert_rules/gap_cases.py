"""The gaps in Prometheus's view of a world, and which alerts must and may fire afterwards."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import product

from tests.alert_rules.nomad_series import World
from tests.alert_rules.world_cases import BEFORE, FOREVER

BACK = 540
"""When Prometheus is back, or begins to drop series."""
END = BACK + 180

AWAY_SECONDS = (5, 15, 30, 120, 330, 390)
"""Shorter and longer than the windows of the rules, and than the five minutes for which a sample stays current."""
SOURCES = ("nomad", "exporter", "agent")
COUNTERS = "nomad_raft_leader_.*|nomad_raft_rpc_.*|nomad_nomad_eval_.*"
FAMILIES = (
    COUNTERS,
    "nomad_raft_leader_.*|nomad_nomad_eval_.*",
    ".*_count",
    "nomad_raft_.*",
    "nomad_nomad_.*",
    "nomad_.*",
    "outrider_.*",
    ".*",
)
LOST, NO_LEADER, MISSING, AT_RISK = "NomadQuorumLost", "NomadNoLeader", "NomadMetricsMissing", "NomadQuorumAtRisk"
_LOOKBACK_SECONDS = 300
_CLIENTS = ("c1", "c2", "c3", "c4")


@dataclass(frozen=True)
class Gap:
    """A world, and what Prometheus misses of it.

    Prometheus is *away* for so many seconds before BACK, and evaluates rules for *late* seconds before it scrapes.
    From *dropped_from* on it has neither the metrics that match *dropped* nor the targets in *removed*. Each alert of
    *due* fires within so many seconds of BACK and keeps firing; those of *allowed* may fire.
    """

    name: str
    world: World = field(default_factory=World)
    due: Mapping[str, int] = field(default_factory=dict)
    allowed: tuple[str, ...] = ()
    source: str = "nomad"
    away: int = 0
    late: int = 5
    dropped: str = ""
    removed: tuple[str, ...] = ()
    dropped_from: int = BACK

    def __str__(self) -> str:
        return f"{self.name} ({self.source}, away {self.away} s)"


def all_gaps() -> list[Gap]:
    """Return every restart and every loss of series, with each source of metrics."""
    restarts = [
        replace(gap, source=source, away=away)
        for source, away in product(SOURCES, AWAY_SECONDS)
        for gap in (*_healthy(BACK - away), *_broken(BACK - away))
    ]
    return [*restarts, *(gap for source in SOURCES for gap in _drops(source))]


def _led(*changes: tuple[float, str | None], **more: object) -> World:
    return World(leaders=(BEFORE, *changes), **more)  # type: ignore[arg-type]


def _healthy(stop: int) -> Iterator[Gap]:
    """Yield worlds that are healthy when Prometheus, which stopped at *stop*, is back."""
    reboot = _led((stop, None), (stop + 4, "s2"), dead={"s1": ((stop, BACK),)})
    yield Gap("nothing happens")
    # After a longer stop, the new Prometheus records nothing until it scrapes, and so keeps the leader that it had.
    yield Gap("discovery takes half a minute", late=30, allowed=(NO_LEADER,) if BACK - stop == 15 else ())
    yield Gap("the leader restarts", reboot)
    yield Gap("the leader restarts, and the exporter stays away", reboot, dropped="outrider_.*")
    yield Gap("the leader changes", _led((stop, "s2")))
    yield Gap("the leader has just changed", _led((stop - 10, "s2")))
    yield Gap(
        "an election ends, and the exporter stays away", _led((stop - 6, None), (stop, "s2")), dropped="outrider_.*"
    )
    yield Gap("a follower restarts", World(dead={"s2": ((stop, BACK),)}))
    yield Gap("a follower is dead", World(dead={"s3": ((stop, FOREVER),)}), {AT_RISK: 75})
    yield Gap("a follower has just died", World(dead={"s3": ((stop - 10, FOREVER),)}), {AT_RISK: 75})
    yield Gap("a follower has just stopped, and comes back", World(dead={"s3": ((stop - 10, stop),)}))
    yield Gap("clients come back", World(clients=_CLIENTS, dead=dict.fromkeys(_CLIENTS, ((stop - 10, stop),))))
    scaled_in = World(clients=_CLIENTS, dead=dict.fromkeys(_CLIENTS[1:], ((stop - 10, FOREVER),)))
    yield Gap("clients are removed", scaled_in, removed=_CLIENTS[1:])
    # The last samples of dropped series stay current for five minutes, and look like counters that stand still.
    is_current = BACK - stop < _LOOKBACK_SECONDS
    false_page = (NO_LEADER,) if is_current else ()
    yield Gap("the counters are dropped", dropped=COUNTERS, allowed=(MISSING, *false_page))
    yield Gap("everything is dropped", due={} if is_current else {MISSING: 75}, allowed=false_page, dropped=".*")
    yield Gap("the servers are no targets", due={MISSING: 75}, allowed=(LOST, NO_LEADER), removed=("s1", "s2", "s3"))


def _broken(stop: int) -> Iterator[Gap]:
    """Yield worlds that must page when Prometheus, which stopped at *stop*, is back."""
    # Without any current sample, Prometheus counts as new, and the pages give it 30 s for its first scrapes.
    lost, leaderless = (30, 40) if BACK - stop < _LOOKBACK_SECONDS else (35, 50)
    for when, start in (("before", stop - 60), ("meanwhile", stop), ("for hours", -300)):
        two_dead = dict.fromkeys(("s1", "s2"), ((start, FOREVER),))
        yield Gap(f"quorum lost {when}", _led((start, None), dead=two_dead), {LOST: lost})
        yield Gap(f"leader lost {when}", _led((start, None)), {NO_LEADER: leaderless})
    yield Gap(
        "leader lost, and the exporter stays away", _led((stop, None)), {NO_LEADER: leaderless}, dropped="outrider_.*"
    )
    back = dict.fromkeys(("s1", "s2"), ((stop - 60, stop),))
    yield Gap("the servers are back without a leader", _led((stop - 60, None), dead=back), {NO_LEADER: 90}, (LOST,))


def _drops(source: str) -> Iterator[Gap]:
    """Yield a healthy world without each metric and each family, and faults that must page without the counters."""
    names = sorted({each.partition("{")[0] for each in World(own=source != "nomad").input_series()} - {"up"})
    failover = _led((BACK + 60, None), (BACK + 64, "s2"), dead={"s1": ((BACK + 60, BACK + 75),)})
    for dropped in (*names, *FAMILIES):
        gap = Gap(f"without {dropped}", allowed=(MISSING,), source=source, dropped=dropped)
        yield gap
        yield replace(gap, name=f"a fail-over without {dropped}", world=failover, dropped_from=0)
    for dropped in FAMILIES[:3]:
        gap = Gap(f"never any {dropped}", source=source, dropped=dropped, dropped_from=0)
        yield replace(gap, due={MISSING: 0})
        # The gauges of a former leader stay for a minute.
        within = 100 if dropped != FAMILIES[1] else 30
        lost = _led((BACK, None))
        yield replace(gap, name=f"leader lost, {gap.name}", world=lost, due={NO_LEADER: within}, allowed=(MISSING,))
