"""Draws the faults that are easy to mistake for health, each on a job that has no other steps.

Nomad forgets a failed run and a failed system allocation in a collection. It reports a canary without traffic, an
instance that Consul does not list, and a task that died with the leader as running.
"""

import random
from collections.abc import Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from tests.drill.randomized.record import CLIENTS, CUTS, TEAM, Group, Job, JobType, Kind, Step
from tests.drill.randomized.scenes import Claim, fits

WHAT = "system and periodic jobs, canaries that wait, Consul's checks, and the wait for the last alert"
LEAST_SECONDS = 600.0
"""A shorter drill has no room for these faults."""
_FIRST_SECONDS = 50.0
_APART_SECONDS = 45.0
"""Time for the repair between two faults of one job."""
_TRIES = 300
_FIRST_PREVIEW = 1_000_000
"""Far above the numbers of other releases."""
_GROUP, _TASK, _SERVICE = "frontend", "app", "storefront"
_SYSTEM, _SYNC, _BACKUP, _DUMP, _PREVIEWED, _IN_CONSUL = "shipper", "sync", "backup", "dump", "landing", "wiki"
_DISTURBING = {*Claim.CLIENTS.value, *Claim.SERVERS.value, *Claim.MONITORING.value, *CUTS}


def jobs(*, has_checks: bool, has_consul: bool) -> tuple[Job, ...]:
    """Return the jobs. The last ones are tied to a client each, so that any lost machine takes a job down."""
    job = partial(
        Job, namespace="default", groups=(Group(name=_GROUP),), restart_attempts=5, restart_delay=10, is_spared=True
    )
    once = partial(job, restart_attempts=0, restart_mode="fail", reschedule_delay=None)
    checked = partial(job, groups=(Group(name=_GROUP, services=(_SERVICE,)),))
    return (
        once(name=_SYSTEM, type=JobType.SYSTEM),
        once(name=_SYNC, type=JobType.MINUTELY),
        once(name=_BACKUP, type=JobType.NIGHTLY),
        once(name=_DUMP, type=JobType.NIGHTLY, client=CLIENTS[-1]),
        *[checked(name=_PREVIEWED, has_canary_tags=True)] * has_checks,
        *[checked(name=_IN_CONSUL, uses_consul=True, client=CLIENTS[0])] * has_consul,
        *(job(name=f"cart{number}", client=client, team=TEAM) for number, client in enumerate(CLIENTS, 1)),
    )


def steps(seed: int, own: Sequence[Job], scenes: Sequence[Step], seconds: float) -> list[Step]:
    """Return the steps on the jobs *own*. Each episode goes where the *scenes* disturb it least."""
    rng = random.Random(f"lasting {seed}")
    keys = {job.key for job in own}
    placed: list[Step] = []
    for number in range(max(round(seconds / 1_800), 1)):
        for episode in _episodes(rng, number):
            if episode[0].target in keys:
                placed += _place(rng, episode, [*scenes, *placed], keys, seconds)
    return [*(Step(at=0, kind=Kind.REGISTER, target=job.key) for job in own), *placed]


def _step(kind: Kind, name: str, seconds: float, part: str = _TASK, at: float = 0.0) -> Step:
    return Step(at=at, kind=kind, seconds=seconds, target=f"default/{name}", group=_GROUP, part=part, runs=0.2)


def _episodes(rng: random.Random, number: int) -> Iterator[list[Step]]:
    """Yield steps that belong together, with times from the episode's start. The first step spans the episode."""
    # The collection comes after both warnings, and leaves time for a false "resolved" before the repair.
    yield [
        _step(Kind.RUNS_FAIL, _BACKUP, 220),
        _step(Kind.DEAD_ON_CLIENT, _SYSTEM, 220, rng.choice(CLIENTS)),
        Step(at=110, kind=Kind.GC),
        Step(at=115, kind=Kind.EXPORTER_RESTARTED),
    ]
    # The drain outlasts its deadline of a minute.
    yield [_step(Kind.RUN_KILLED, _DUMP, 130), Step(at=10, kind=Kind.DRAIN, seconds=70, target=CLIENTS[-1])]
    yield [_step(Kind.RUNS_ALTERNATE, _SYNC, 300)]
    yield [_step(Kind.RUNS_FAIL, _SYNC, 100)]
    kind, part = rng.choice(((Kind.CHECK_FAILS, _SERVICE), (Kind.CRASH, _TASK)))
    yield [
        _step(Kind.CANARY_WAITS, _PREVIEWED, 125, str(_FIRST_PREVIEW + number)),
        _step(kind, _PREVIEWED, 80, part, 30),
    ]
    yield [_step(Kind.LEAVES_CONSUL, _IN_CONSUL, 80, _SERVICE)]
    yield [_step(Kind.CHECK_FAILS, _IN_CONSUL, 80, _SERVICE)]


def _place(rng: random.Random, episode: list[Step], others: list[Step], keys: set[str], end: float) -> list[Step]:
    """Return the episode at the calmest of some random times; nothing if it fits nowhere."""

    def is_free(step: Step) -> bool:
        same = (other for other in others if other.target == step.target and step.target in keys)
        return fits(step, others) and not any(step.is_near(other, _APART_SECONDS) for other in same)

    def disturbed(moved: list[Step]) -> float:
        start, until = moved[0].at - _APART_SECONDS, moved[0].at + moved[0].seconds
        near = (each for each in others if each.kind in _DISTURBING)
        return sum(max(min(each.at + each.seconds, until) - max(each.at, start), 0.0) for each in near)

    starts = (rng.uniform(_FIRST_SECONDS, end - episode[0].seconds) for _ in range(_TRIES))
    tries = ([replace(step, at=start + step.at) for step in episode] for start in starts)
    return min((moved for moved in tries if all(map(is_free, moved))), key=disturbed, default=[])
