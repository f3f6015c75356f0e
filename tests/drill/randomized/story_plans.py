"""Draws the two plans that test incidents: cascades with a known cause, and a working day.

In both plans, some failures exist before the monitoring starts.
"""

import random
from collections.abc import Iterator, Sequence
from itertools import cycle

from tests.drill.randomized.plan import NAMES, NAMESPACES, Plan
from tests.drill.randomized.record import CLIENTS, NEW_FIRST, TEAM, ZONES, Cascade, Group, Job, Kind, Step, Story

FIRST_SECONDS = 90.0
"""The delay before the first step, so that the pre-existing failures have been reported."""
_APART_SECONDS = 150.0
_LAST_SECONDS = 370.0
"""The wait after the last cascade, so that its incident update arrives."""
_JOBS = 12
_NEEDS = {2: 0, 4: 0, 6: 2, 10: 6, 3: 1, 5: 3, 9: 5}
"""Which job needs which, by number. Both chains stay in one namespace, and cross clients."""
_GROUP, _TASK = "frontend", "app"


def draw_story(story: Story, seed: int, seconds: float) -> Plan:
    """Return the plan. The same arguments give the same plan."""
    rng, is_day = random.Random(seed), story is Story.WORKING_DAY
    old_name, *names = rng.sample(NAMES, _JOBS + 1)
    groups = (Group(name=_GROUP),)
    old = Job(
        namespace=NAMESPACES[0],
        name=old_name,
        groups=groups,
        restart_mode="fail",
        restart_attempts=0,
        reschedule_delay=None,
    )
    jobs = [
        Job(
            namespace=NAMESPACES[1 + number % 2],
            name=name,
            groups=(Group(name=_GROUP, count=rng.choice((1, 2))),) if is_day else groups,
            team=rng.choice(("", TEAM)),
            client="" if is_day else CLIENTS[number % len(CLIENTS)],
            restart_attempts=5,
            restart_delay=10,
            healthy_deadline=120,
            reads_variable=True,
            reads_consul=not is_day and number % len(CLIENTS) == 0,
            offers="" if is_day else f"service-{number}",
            needs=f"service-{_NEEDS[number]}" if number in _NEEDS and not is_day else "",
        )
        for number, name in enumerate(names)
    ]
    steps = [Step(at=0, kind=Kind.REGISTER, target=job.key) for job in jobs]
    steps += (_working_day if is_day else _cascades)(rng, jobs, seconds)
    return Plan(
        (old, *jobs), tuple(sorted(steps, key=lambda step: step.at)), _crash(old, Kind.OLD_BROKEN_JOB, 0, 2 * seconds)
    )


def _crash(job: Job, kind: Kind, at: float, seconds: float) -> Step:
    return Step(at=at, kind=kind, seconds=seconds, target=job.key, group=_GROUP, part=_TASK, runs=0.2)


def _cascades(rng: random.Random, jobs: Sequence[Job], seconds: float) -> Iterator[Step]:
    at, unrelated = FIRST_SECONDS, None
    for cascade in cycle(rng.sample(list(Cascade), len(Cascade))):
        if at + _LAST_SECONDS > seconds:
            return
        target, victims = _victims(rng, cascade, jobs, unrelated)
        keys = " ".join(job.key for job in victims)
        yield Step(at=at, kind=Kind.CASCADE, seconds=rng.uniform(70, 80), target=target, group=keys, part=cascade.name)
        needed, offered = ({getattr(job, name) for job in victims} for name in ("needs", "offers"))
        apart = (job for job in jobs if job.offers not in needed and job.needs not in offered)
        spared = [job for job in apart if job not in victims and job is not unrelated]
        # Crash no unrelated job during a wave. A wave has no known cause, so that job would look like a part of it.
        unrelated = rng.choice(spared) if spared and cascade is not Cascade.WAVE else None
        if unrelated:
            yield _crash(unrelated, Kind.CRASH, at + rng.uniform(0, 20), 50)
        at += _APART_SECONDS


def _victims(
    rng: random.Random, cascade: Cascade, jobs: Sequence[Job], just_paged: Job | None
) -> tuple[str, list[Job]]:
    """Return a cascade's target and the jobs that it breaks.

    A wave skips the job *just_paged*, because a job that goes down again gets a separate page.
    """
    clients = rng.sample(CLIENTS, {Cascade.CLIENTS: 2, Cascade.CUT: len(CLIENTS)}.get(cascade, 1))
    match cascade:
        case Cascade.VARIABLE:
            namespace = rng.choice(NAMESPACES[1:])
            return namespace, [job for job in jobs if job.namespace == namespace]
        case Cascade.WAVE:
            # A job that fails just before one that needs it would be the cause.
            leaves = [job for number, job in enumerate(jobs) if number not in _NEEDS.values() and job is not just_paged]
            return "", rng.sample(leaves, rng.randint(3, len(leaves)))
        case Cascade.VAULT:
            return "", rng.sample([job for job in jobs if job is not just_paged], rng.randint(3, 8))
        case Cascade.VERSION:
            return "", [rng.choice([job for job in jobs if job is not just_paged])]
        case Cascade.DEPENDENCY | Cascade.STOPPED:
            chains = (_with_dependants(jobs, [jobs[number]]) for number in sorted({*_NEEDS.values()}))
            chain = rng.choice([each for each in chains if just_paged not in each])
            return chain[0].key, chain
        case Cascade.LOST_PROVIDER:
            client = jobs[rng.choice((0, 1))].client
            return client, _with_dependants(jobs, [job for job in jobs if job.client == client])
        case Cascade.REGISTRY | Cascade.DRIVER | Cascade.CONSUL:
            clients = [CLIENTS[0]]  # Only the first client has Docker and Consul.
    target = ZONES[CLIENTS.index(clients[0])] if cascade is Cascade.ZONE else " and ".join(sorted(clients))
    return target, [job for job in jobs if job.client in clients]


def _with_dependants(jobs: Sequence[Job], roots: list[Job]) -> list[Job]:
    """Return *roots* and their dependants. A provider comes before its dependants."""
    found = list(roots)
    for job in jobs:
        found += [job] * (job not in found and any(each.offers == job.needs for each in found))
    return found


def _working_day(rng: random.Random, jobs: Sequence[Job], seconds: float) -> Iterator[Step]:
    chores: list[list[tuple[Kind, str, float, float]]] = [
        *([(Kind.REBOOT, client, rng.uniform(45, 70), 130.0)] for client in rng.sample(CLIENTS, 2)),
        [(Kind.ROLLING_RESTART, "", 0, 130)],
        [(Kind.SERVER_REPLACED, "", 10, 80)],
        [(Kind.SCALE_OUT, "", 30, 50), (Kind.SCALE_IN, "", 10, 50)],
        [(Kind.CLIENTS_REPLACED, "", 10, 70)],
    ]
    at = FIRST_SECONDS
    for kind, target, lasts, takes in (each for chore in rng.sample(chores, len(chores)) for each in chore):
        yield Step(
            at=at, kind=kind, seconds=lasts, target=target, part=NEW_FIRST if kind is Kind.CLIENTS_REPLACED else ""
        )
        at += takes
    for start in range(int(FIRST_SECONDS), int(seconds), 30):
        kind = rng.choice((Kind.DEPLOY, Kind.DEPLOY, Kind.SCALE, Kind.ZERO, Kind.STOP))
        yield Step(at=start, kind=kind, seconds=rng.uniform(30, 60), target=rng.choice(jobs).key, group=_GROUP)
