"""Draws the jobs and the steps of a drill from a seed.

Each job has one track of faults and one of operations. The steps of a track follow each other, and tracks overlap by
chance. `scenes` draws the steps on clients, servers and the monitoring, and `lasting` the faults of other job types.
"""

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import cycle, islice

from msgspec.structs import replace

from tests.drill.judge.spans import Spans
from tests.drill.randomized import blindness, lasting
from tests.drill.randomized.record import (
    CLIENTS,
    CRITICAL,
    CUTS,
    PRIMARY,
    REPLICA,
    SIDECAR,
    TEAM,
    WARNING,
    Group,
    Job,
    Kind,
    Step,
)
from tests.drill.randomized.scenes import cluster_steps

NAMESPACES = ("default", "prod", "prod-eu")
LATE_NAMESPACE = "late"
"""Created while the drill runs."""
JOBS = 20
WARM_UP_SECONDS = 35.0
"""The delay before the first fault, so that the jobs have started serving."""
_CALM_SECONDS = 60.0
"""If a scene breaks a job, no other step touches that job for this long before and after."""
_WHOLE_SECONDS = 1_800.0
"""A plan of this length has every kind of step."""
_JUDGED_SECONDS = 55.0
"""An outage is judged strictly if Outrider is not blind for this long after its start."""
_AVOIDING_SHARE = 0.75
"""The share of a job's faults that wait for such a time."""
_LATE_SECONDS = 200.0
NAMES = (
    "billing", "search", "mailer", "ledger", "gateway", "resizer", "indexer", "checkout", "catalog", "reports",
    "uploads", "pricing", "tickets", "ratings", 'quo"te', "a&b<c>", "zählung+1", "team/api", "{{.x}}*", "back\\slash",
)  # fmt: skip
_GROUPS = ("frontend", "backend")

_SECONDS: dict[Kind, tuple[float, float]] = {
    Kind.SLOW_DEPLOY: (40, 48),
    Kind.BAD_DEPLOY: (50, 90),
    Kind.REVERT: (20, 70),
    Kind.SCALE: (20, 60),
    Kind.ZERO: (20, 70),
    Kind.REMOVE_GROUP: (20, 70),
    Kind.STOP: (15, 70),
    Kind.PURGE: (15, 70),
    Kind.ALERTS_OFF: (40, 90),
    Kind.SEVERITY: (60, 150),
    Kind.OLD_BROKEN_JOB: (100, 160),
    Kind.CRASH: (50, 110),
    Kind.CRASH_BESIDE_SIDECAR: (60, 110),
    Kind.SIDECAR_CRASH: (40, 80),
    Kind.PRESTART_HANGS: (90, 150),
    Kind.CHECK_FAILS: (60, 110),
}
"""The minimum and maximum duration of each kind of step. Kinds that are not listed have nothing to undo."""


@dataclass(frozen=True, slots=True)
class Abilities:
    """What the agents under test and the machine support."""

    checks: bool = True
    disconnect: bool = True
    pairs: bool = True
    cuts: bool = True
    consul: bool = True

    @property
    def left_out(self) -> list[str]:
        """Names the features that plans for these agents leave out."""
        parts = (
            ("Nomad service checks", self.checks),
            ("primary and replica", self.pairs or not self.checks),
            ("disconnect policies", self.disconnect),
            ("network cuts, which need root, nft, ip and setpriv", self.cuts),
            ("Consul's checks, which need a real Nomad and `compose/fetch-nomad 1.7.3 consul`", self.consul),
        )
        return [name for name, is_supported in parts if not is_supported]


@dataclass(frozen=True, slots=True)
class Plan:
    """The jobs, and the steps in the order of their start."""

    jobs: tuple[Job, ...]
    steps: tuple[Step, ...]
    old_fault: Step
    """Breaks a job before the monitoring starts."""
    others: tuple[Job, ...] = ()
    """The jobs of `lasting`, which have no tracks."""


def draw(seed: int, seconds: float, abilities: Abilities, *, is_standalone: bool = False) -> Plan:
    """Return the plan of a drill of *seconds*. The same arguments give the same plan."""
    rng = random.Random(seed)
    jobs = _jobs(rng, abilities)
    old = rng.choice([job for job in jobs if job.namespace != LATE_NAMESPACE])
    old_fault = _crash(old, Kind.OLD_BROKEN_JOB, 0.0, _seconds(rng, Kind.OLD_BROKEN_JOB))
    is_long = seconds >= lasting.LEAST_SECONDS
    others = (
        lasting.jobs(has_checks=abilities.checks, has_consul=abilities.consul and not is_standalone) if is_long else ()
    )
    drawn = cluster_steps(
        rng,
        WARM_UP_SECONDS,
        seconds,
        lambda scenes: lasting.steps(seed, others, scenes, seconds),
        is_standalone=is_standalone,
    )
    steps = [step for step in drawn if abilities.cuts or step.kind not in CUTS]
    free = [job for job in jobs if job is not old and job.namespace != LATE_NAMESPACE and not job.auto_revert]
    steps += [each for step in steps if step.kind is Kind.STATE_LOST for each in _changes_while_paged(rng, free, step)]
    if not is_standalone:
        steps = blindness.within_share(steps, seconds)
    steps += _crashes_during_outages(rng, free, steps)
    avoided = blindness.predicted(steps).moved(-_JUDGED_SECONDS, 0)
    for job in jobs:
        registered = min(seconds / 5, 120.0) if job.namespace == LATE_NAMESPACE else 0.0
        first = registered + WARM_UP_SECONDS
        taken = [step for step in (old_fault, *steps) if step.target == job.key]
        own = [
            *_track(rng, job, _faults(job), (first + rng.uniform(0, 120), seconds), (60, 200), avoided),
            *_track(rng, job, _operations(job), (first + rng.uniform(0, 300), seconds), (60, 330)),
        ]
        own = [step for step in own if not is_long or step.at + step.seconds < seconds]
        steps += [step for step in own if not any(step.is_near(other, _CALM_SECONDS) for other in taken)]
        if job is not old:
            steps.append(Step(at=registered, kind=Kind.REGISTER, target=job.key))
    steps += _missing(rng, free, steps, seconds) if seconds >= _WHOLE_SECONDS else []
    return Plan(jobs, tuple(sorted(steps, key=lambda step: step.at)), old_fault, others)


def _missing(rng: random.Random, jobs: Sequence[Job], steps: Sequence[Step], end: float) -> list[Step]:
    """Return a step of each kind that no track has drawn, at a time when its job has no other step."""
    added: list[Step] = []
    for job in jobs:
        for choice in (*_faults(job), *_operations(job)):
            if all(step.kind is not choice[0] for step in (*steps, *added)):
                own = [step for step in (*steps, *added) if step.target == job.key]
                tries = _track(rng, job, [choice], (_LATE_SECONDS, end - _LATE_SECONDS), (1, 10))
                added += islice((step for step in tries if not any(step.is_near(other, 0) for other in own)), 1)
    return added


def _crash(job: Job, kind: Kind, at: float, seconds: float) -> Step:
    group = job.groups[0]
    return Step(at=at, kind=kind, seconds=seconds, target=job.key, group=group.name, part=group.tasks[0], runs=0.2)


def _changes_while_paged(rng: random.Random, jobs: Sequence[Job], restart: Step) -> Iterator[Step]:
    """Yield steps that crash two jobs, and change their severity while they page.

    The *restart* that follows loses the saved state, so `serve` then sees only the new `meta`.
    """
    for job, severity in zip(rng.sample(jobs, 2), (CRITICAL, WARNING), strict=True):
        yield _crash(job, Kind.CRASH, max(restart.at - 65, WARM_UP_SECONDS), 150)
        yield Step(at=restart.at - 10, kind=Kind.SEVERITY, seconds=100, target=job.key, part=severity)


def _crashes_during_outages(rng: random.Random, jobs: Sequence[Job], steps: Sequence[Step]) -> list[Step]:
    """Return three crashes for each outage of the monitoring: one ends in it, one begins in it, and one spans it."""
    added: list[Step] = []
    for outage in steps:
        if outage.kind not in {Kind.PROMETHEUS_FROZEN, Kind.PROMETHEUS_FULL, Kind.DELIVERY_CUT, Kind.RECEIVER_REFUSES}:
            continue
        near = (step for step in (*steps, *added) if step.is_near(outage, 2 * _CALM_SECONDS))
        busy = {step.target for step in near}
        idle = [job for job in jobs if job.key not in busy]
        rng.shuffle(idle)
        times = ((-60, 65), (3, 110), (-35, outage.seconds + 45))
        for job, (offset, seconds) in zip(idle, times, strict=False):
            added.append(_crash(job, Kind.CRASH, outage.at + offset, seconds))
    return added


def _jobs(rng: random.Random, abilities: Abilities) -> tuple[Job, ...]:
    shapes = [
        *[Group(name="")] * 3,
        Group(name="", count=2),
        Group(name="", tasks=("app", "helper")),
        *[Group(name="", has_sidecar=True)] * 2,
        Group(name="", has_prestart=True),
    ]
    if abilities.checks:
        two = (PRIMARY, REPLICA) if abilities.pairs else ("storefront",)
        shapes += [Group(name="", services=("storefront",)), Group(name="", count=2, services=two)]
    groups = _deck(rng, shapes)
    names = rng.sample(NAMES, JOBS)
    # Two jobs share a name, in namespaces whose names begin alike.
    places = [("prod", names[0]), ("prod-eu", names[0]), (LATE_NAMESPACE, names[2]), (LATE_NAMESPACE, names[3])]
    places += [(rng.choice(NAMESPACES), name) for name in names[4:]]
    jobs = []
    for number, (namespace, name) in enumerate(places):
        mode = rng.choice(("delay", "fail"))
        job = Job(
            namespace=namespace,
            name=name,
            groups=tuple(replace(next(groups), name=group) for group in _GROUPS[: 2 if number % 7 == 5 else 1]),
            team=rng.choice(("", TEAM, TEAM, "data")),
            client=rng.choice(CLIENTS) if number % 4 == 0 else "",
            restart_attempts=rng.choice((1, 2)) if mode == "delay" else rng.choice((0, 1)),
            restart_delay=rng.choice((10, 15, 20)),
            restart_mode=mode,
            reschedule_delay=rng.choice((10, 15, 30, None)),
            max_parallel=rng.choice((1, 1, 2, 0)),
            canary=number % 6 == 1,
            auto_revert=number % 5 == 2,
            healthy_deadline=rng.choice((60, 70)),
            disconnects=abilities.disconnect and number % 8 in {0, 3},
        )
        # Canaries and reverts need deployments, which max_parallel 0 turns off.
        jobs.append(replace(job, max_parallel=1) if job.canary or job.auto_revert else job)
    return tuple(jobs)


def _deck(rng: random.Random, cards: Sequence[Group]) -> Iterator[Group]:
    return cycle(rng.sample(cards, len(cards)))


def _faults(job: Job) -> list[tuple[Kind, Group]]:
    found = []
    for group in job.groups:
        kinds = [Kind.CRASH_ONCE, *[Kind.CRASH_BESIDE_SIDECAR if group.has_sidecar else Kind.CRASH] * 3]
        kinds += [Kind.SIDECAR_CRASH] * group.has_sidecar + [Kind.PRESTART_HANGS] * 2 * group.has_prestart
        kinds += [Kind.CHECK_FAILS] * 3 * bool(group.services)
        found += [(kind, group) for kind in kinds]
    return found


def _operations(job: Job) -> list[tuple[Kind, Group]]:
    kinds = [Kind.DEPLOY, Kind.SLOW_DEPLOY, Kind.BAD_DEPLOY, Kind.RESTART, Kind.ALLOC_STOP, Kind.STOP, Kind.PURGE]
    # Skip these operations with `auto_revert`: Nomad would undo them at a time that the drill does not know.
    if not job.auto_revert:
        kinds += [Kind.REVERT, Kind.ZERO, Kind.ALERTS_OFF, Kind.SEVERITY]
        kinds += [Kind.REMOVE_GROUP] * 3 * (len(job.groups) > 1)
    found = [(kind, group) for group in job.groups for kind in kinds]
    return found + [(Kind.SCALE, group) for group in job.groups if PRIMARY not in group.services]


def _track(
    rng: random.Random,
    job: Job,
    choices: list[tuple[Kind, Group]],
    times: tuple[float, float],
    pauses: tuple[float, float],
    avoided: Spans | None = None,
) -> Iterator[Step]:
    at, end = times
    for kind, group in cycle(rng.sample(choices, len(choices))):
        if avoided and rng.random() < _AVOIDING_SHARE:
            # The random wait keeps the postponed faults from looking like one incident.
            while avoided.has(at):
                at += rng.uniform(0, 90)
        if at >= end:
            return
        parts = {Kind.CHECK_FAILS: group.services, Kind.SIDECAR_CRASH: (SIDECAR,), Kind.SEVERITY: (CRITICAL, WARNING)}
        step = Step(
            at=at,
            kind=kind,
            seconds=_seconds(rng, kind),
            target=job.key,
            group=group.name,
            part=rng.choice(parts.get(kind, group.tasks)),
            # Even the longest of these run times is too short to count as a recovery.
            runs=rng.choice((0.2, 0.2, 3.0, 14.0)),
        )
        yield step
        at += step.seconds + rng.uniform(*pauses)


def _seconds(rng: random.Random, kind: Kind) -> float:
    return rng.uniform(*_SECONDS.get(kind, (0, 0)))
