"""Draws the steps on clients, servers, the network and the monitoring.

Scenes do not overlap, so each page about the cluster has time to fire and resolve. Two scenes that blind Outrider
alternate with two that do not. That leaves several minutes in which jobs are judged strictly. Small steps can happen at
any time.
"""

import random
from collections.abc import Callable, Iterator
from enum import Enum
from itertools import count

from msgspec.structs import replace

from tests.drill.randomized.record import CLIENTS, NEW_FIRST, OLD_FIRST, SERVES, WITH_LEADER, ZONES, Kind, Step

ROUND_SECONDS = 2_100
"""Every kind of step is drawn within this time."""
FIRST_LOSS_SECONDS = 48.0
BACK_SECONDS = 25.0
"""For QUORUM_LOST_TWICE: the longest first loss, and the wait between the restart and the second loss."""
_SCALING_ROUNDS = 3
"""A round adds four clients, and a local cluster has ports for 20."""
_SCALING = {Kind.SCALE_OUT, Kind.SCALE_IN, Kind.CLIENTS_REPLACED}
_NEED_FULL_INSTALLATION = {Kind.ONE_SERVE_KILLED, Kind.STATE_LOST, Kind.ANSWERS_DROPPED}
_APART_SECONDS = 15.0
"""Time for a restarted process to recover before another step changes it."""
_RESTART_SECONDS = 27.0
"""The longest time for an election and a restart of all monitoring."""
_TRIES = 500
_RETIRED_SECONDS = 180.0
"""No scene blinds Outrider for long before this time."""

Scene = tuple[float, list[Step]]
"""A length, and steps whose times count from the scene's start."""


class Claim(Enum):
    """Parts of the cluster that only one step at a time may change. The value lists the kinds that change the part."""

    CLIENTS = (
        Kind.CLIENT_KILLED, Kind.CLIENT_PAUSED, Kind.DRAIN, Kind.CLIENTS_LOST, Kind.ZONE_LOST, Kind.CLIENTS_CUT,
        Kind.MACHINE_LOST, *_SCALING,
    )  # fmt: skip
    SERVERS = (
        Kind.LEADER_KILLED, Kind.QUORUM_LOST, Kind.ZONE_LOST, Kind.QUORUM_LOST_TWICE, Kind.CLIENTS_LOST,
        Kind.MACHINE_LOST, Kind.QUORUM_FROZEN,
    )  # fmt: skip
    MONITORING = (
        Kind.TOKEN_REVOKED, Kind.TOKEN_STRIPPED, Kind.EXPORTER_KILLED, Kind.EXPORTER_RESTARTED, Kind.EXPORTER_RELOADED,
        Kind.PROMETHEUS_RESTARTED, Kind.ALERTMANAGER_RESTARTED, Kind.ONE_SERVE_KILLED, Kind.STATE_LOST,
        Kind.MONITORING_RESTARTED, Kind.QUORUM_LOST_TWICE, Kind.PROMETHEUS_FROZEN, Kind.PROMETHEUS_FULL,
        Kind.DELIVERY_CUT,
    )  # fmt: skip
    HEARTBEATS = (Kind.LEADER_KILLED, Kind.CLIENTS_LOST, Kind.CLIENTS_CUT, Kind.CLIENTS_REPLACED)
    """A new leader waits five minutes for missing clients, so it would not list them as down in time."""
    MANY_JOBS = (Kind.MASS_CRASH, Kind.CLIENTS_CUT)


def claims(kind: Kind) -> list[Claim]:
    """Return what a kind of step claims, always in the same order."""
    return [claim for claim in Claim if kind in claim.value]


def cluster_steps(
    rng: random.Random,
    first: float,
    end: float,
    beside: Callable[[list[Step]], list[Step]],
    *,
    is_standalone: bool = False,
) -> list[Step]:
    """Return the steps between *first* and *end*. *beside* adds steps to the scenes, before small steps take the room."""
    steps = list(_scenes(rng, first, end, _blinding_standalone if is_standalone else _blinding_installation))
    steps += beside(steps)
    for start in range(0, round(end), ROUND_SECONDS):
        last = min(start + ROUND_SECONDS, end)
        for step in _small_steps(rng):
            if rng.random() < (last - start) / ROUND_SECONDS and start + first + step.seconds < last:
                tries = (replace(step, at=rng.uniform(start + first, last - step.seconds)) for _ in range(_TRIES))
                if found := next((each for each in tries if fits(each, steps)), None):
                    steps.append(found)
    if is_standalone:
        steps = [step for step in steps if step.kind not in _NEED_FULL_INSTALLATION]
    # A collected client's alert stays open for an hour, so an operator first declares that the client is gone for good.
    retired = min([_RETIRED_SECONDS, *(step.at - _APART_SECONDS for step in steps if step.kind is Kind.GC)])
    return [*steps, _step(Kind.CLIENTS_RETIRED, at=retired)]


def fits(step: Step, others: list[Step]) -> bool:
    """Return whether no other step changes the same part of the cluster at about the same time."""
    near = (other for other in others if step.is_near(_whole(other), _APART_SECONDS))
    return not any(other.kind in claim.value for other in near for claim in claims(step.kind))


def _whole(step: Step) -> Step:
    """Return *step* with its full duration.

    QUORUM_LOST_TWICE takes longer than its `seconds`, because the first loss and the restart come before the timed loss.
    """
    if step.kind is not Kind.QUORUM_LOST_TWICE:
        return step
    before = min(FIRST_LOSS_SECONDS, step.seconds) + _RESTART_SECONDS + BACK_SECONDS
    return replace(step, seconds=before + step.seconds)


def _scenes(
    rng: random.Random, at: float, end: float, blinding: Callable[[random.Random], list[Scene]]
) -> Iterator[Step]:
    for number in count():
        decks = [rng.sample(deck, len(deck)) for deck in (_seeing(rng), blinding(rng))]
        for length, steps in (scene for i in range(0, len(decks[0]), 2) for deck in decks for scene in deck[i : i + 2]):
            if at + length > end:
                return
            possible = (step for step in steps if number < _SCALING_ROUNDS or step.kind not in _SCALING)
            yield from (replace(step, at=at + step.at) for step in possible)
            at += length


def _step(kind: Kind, seconds: float = 0.0, *, at: float = 0.0, target: str = "", part: str = "") -> Step:
    return Step(at=at, kind=kind, seconds=seconds, target=target, part=part, runs=0.2)


def _seeing(rng: random.Random) -> list[Scene]:
    """Return the scenes that do not blind Outrider. Each starts with a pause to recover from the previous scene."""
    between = rng.uniform
    lost = _step(Kind.CLIENTS_LOST, between(60, 80), at=20, part=rng.choice(("", WITH_LEADER)))
    zone = _step(Kind.ZONE_LOST, between(65, 80), at=20, target=rng.choice(ZONES))
    cut = _step(Kind.CLIENTS_CUT, between(60, 75), at=20)
    replaced = _step(Kind.CLIENTS_REPLACED, between(55, 65), at=20, part=rng.choice((NEW_FIRST, OLD_FIRST)))
    hidden = _step(Kind.CLIENTS_HIDDEN, between(60, 75), at=15)
    dropped = _step(Kind.ANSWERS_DROPPED, between(50, 65), at=20)
    return [
        (115, [lost]),
        (115, [zone]),
        (125, [cut]),
        (115, [replaced]),
        (120, [_step(Kind.SCALE_OUT, 30, at=10), _step(Kind.SCALE_IN, 10, at=55), dropped]),
        # The machine stays dead for longer than its jobs may take to page. Its client is not in the zone that dies.
        (150, [_step(Kind.MACHINE_LOST, 110, at=20, target=CLIENTS[ZONES.index(zone.target) - 1])]),
        (35, [_step(Kind.GC, at=10), _step(Kind.EXPORTER_RESTARTED, at=15)]),
        (140, [hidden, _step(Kind.STATE_LOST, between(0, 5), at=75, target=rng.choice(SERVES))]),
    ]


def _blinding_installation(rng: random.Random) -> list[Scene]:
    """Return the faults of the monitoring, each little longer than its promise. Some share one recovery."""
    between = rng.uniform
    short, long = rng.sample((Kind.TOKEN_REVOKED, Kind.TOKEN_STRIPPED), 2)
    tokens = [_step(long, 92), _step(Kind.PACKET_LOSS, 60, at=between(0, 40)), _step(short, 7, at=93)]
    # Alertmanager drops the alerts of a silent Prometheus after four minutes.
    outages = rng.sample((Kind.PROMETHEUS_FROZEN, Kind.PROMETHEUS_FULL), 2)
    long_outage = [_step(outages[0], between(255, 270), at=10)]
    short_outage = [_step(outages[1], 120, at=10)]
    quorum = _step(Kind.QUORUM_FROZEN, 25, at=between(70, 90), part=rng.choice(("", WITH_LEADER)))
    rng.choice((long_outage, short_outage)).append(quorum)
    # The quorum is lost after the warning is due. The fall-back pages, and then `serve` takes its page over.
    cut = [_step(Kind.DELIVERY_CUT, 128, at=10), _step(Kind.QUORUM_LOST, 31, at=111)]
    restarts = [
        _step(Kind.MONITORING_RESTARTED, between(0, 3)),
        _step(Kind.ALERTMANAGER_RESTARTED, between(0, 3), at=15),
        _step(Kind.PROMETHEUS_RESTARTED, between(0, 40), at=30),
    ]
    return [
        (120, tokens),
        (75, [_step(Kind.EXPORTER_KILLED, 50), _step(Kind.QUORUM_LOST, 31, at=18)]),
        (100, [_step(Kind.SERVERS_HIDDEN, 30), _step(Kind.MONITORING_CUT, 30, at=30)]),
        (135, [_step(Kind.QUORUM_LOST_TWICE, 24, at=15)]),
        (90, restarts),
        (295, long_outage),
        (145, short_outage),
        (175, cut),
    ]


def _blinding_standalone(rng: random.Random) -> list[Scene]:
    """Return four scenes, which fit into 15 minutes beside four others."""
    between = rng.uniform
    # `serve` dies while it has unsent messages.
    refusal = [_step(Kind.RECEIVER_REFUSES, 55, at=5), _step(Kind.EXPORTER_KILLED, between(0, 3), at=between(30, 50))]
    # It starts without a quorum, and perhaps without the server of NOMAD_ADDR.
    loss = rng.choice((Kind.QUORUM_LOST, Kind.QUORUM_FROZEN))
    outage = [_step(loss, 30, at=10), _step(Kind.EXPORTER_KILLED, at=33)]
    return [
        (85, refusal),
        (75, outage),
        (90, [_step(Kind.MONITORING_CUT, 47, at=15)]),
        (50, [_step(Kind.EXPORTER_KILLED, between(0, 5), at=between(0, 20))]),
    ]


def _small_steps(rng: random.Random) -> Iterator[Step]:
    between = rng.uniform
    yield _step(Kind.ONE_SERVE_KILLED, between(92, 115), target=rng.choice(SERVES))
    yield _step(Kind.EXPORTER_RELOADED)
    for number in range(2):
        yield _step(Kind.ONE_SERVE_KILLED, between(0, 40), target=rng.choice(SERVES))
        yield _step(Kind.MASS_CRASH, between(70, 90))
        if number == 0:
            yield _step(Kind.LEADER_KILLED, between(10, 40))
        yield _step(Kind.CLIENT_KILLED, between(40, 100), target=rng.choice(CLIENTS))
        yield _step(Kind.CLIENT_PAUSED, between(15, 90), target=rng.choice(CLIENTS))
        for _ in range(2):
            yield _step(Kind.DRAIN, between(20, 80), target=rng.choice(CLIENTS))
            yield _step(Kind.GC)
