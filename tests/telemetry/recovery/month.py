"""The simulated region lives for weeks, with routine work, faults and restarts. No record is stuck, and nothing grows.

`make month SEED=7 DAYS=30` prints a line for each day.
"""

import argparse
import gc
import logging
import sys
from enum import Enum
from itertools import count
from statistics import median
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import NamedTuple

from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.watching.state.saved_state import decoded
from tests.telemetry.recovery.cases import CASES
from tests.telemetry.recovery.incident import Incident
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.network import Network
from tests.telemetry.recovery.region import DAY, HOUR, START, Region
from tests.telemetry.recovery.world import TICK_SECONDS, living

FAULTS_A_DAY = 5
KEPT_SECONDS_MAX = DAY + 2 * HOUR
"""A record expires within a day, and an ended record is kept for a day. Leaps of the clock add to both."""
FILLING_DAYS = 3
"""Nomad keeps a lost client for a day. Its record expires after that, and is kept for another day."""
GROWTH_MAX = {"state_bytes": 4_000, "memory_bytes": 20_000}
"""The faults of each day differ, and so do the sizes. A leak of one entry for each job or run exceeds this in a month."""
MEDIAN_DAYS_MIN = 4
_FAULTS = [
    each
    for each in CASES
    if each.alert in WITH_PROMETHEUS and not (each.loses_data or each.is_inhibited or each.settings)
]
"""The simulation can restore a snapshot only while no other job changes. An inhibited alert reaches nobody."""
_NOT_RETAINED = (type, ModuleType, FunctionType, BuiltinFunctionType, Enum, logging.Logger, Region, Network)


class Day(NamedTuple):
    """The sizes at the end of a day. *uptime_days* is that of the first process."""

    number: int
    uptime_days: float
    records: int
    state_bytes: int
    memory_bytes: int


def deep_size(*roots):
    """Return the bytes of everything that *roots* keep alive, except code and the simulation."""
    seen, waiting, size = set(), list(roots), 0
    while waiting:
        each = waiting.pop()
        if id(each) not in seen and not isinstance(each, _NOT_RETAINED):
            seen.add(id(each))
            size += sys.getsizeof(each)
            waiting += gc.get_referents(each)
            waiting += each if isinstance(each, dict) else ()  # The collector skips keys that are strings.
    return size


class Routine:
    """The work of an ordinary region, in namespace `default`. Jobs and clients get new names all the time."""

    def __init__(self, region):
        self._region, self._numbers = region, count(1)
        self._worker = region.join("worker-0", "workers")
        self._job("cron", "batch", period=HOUR, run_seconds=40.0)
        self._job("agent", "system", pool="workers")
        queue = self._job("queue", "batch", is_parameterized=True, run_seconds=20.0)
        services = [self._job(f"api-{each}", count=2, provider=each) for each in ("nomad", "consul")]
        self._repeat(HOUR / 3, queue.run)
        self._repeat(2 * HOUR, lambda: region.random.choice(services).submit())
        self._repeat(2 * HOUR, self._preview)
        self._repeat(2 * HOUR, self._migration)
        self._repeat(3 * HOUR, self._replace_worker)

    def _repeat(self, seconds, action):
        """Act in each period, unless the region has no leader."""
        self._region.every(seconds, lambda: self._region.leader and action())

    def _job(self, name, kind="service", **options):
        return Job(self._region, name, kind, **{"namespace": "default", "pool": "routine"} | options).submit()

    def _preview(self):
        random = self._region.random
        job = self._job(f"preview-{next(self._numbers)}", provider=random.choice(("nomad", "consul")))
        self._region.after(1.5 * HOUR, random.choice((job.stop, job.purge)))

    def _migration(self):
        """Run a one-off job. One in four fails, and nobody looks at it."""
        number = next(self._numbers)
        crashes = always if self._region.random.random() < 0.25 else never
        self._job(f"migration-{number}", "batch", restarts=0, run_seconds=30.0, crashes=crashes)

    def _replace_worker(self):
        region, old = self._region, self._worker
        self._worker = region.join(f"worker-{next(self._numbers)}", "workers")
        region.retire(old)


class Month:
    """Lives day by day. Both processes restart at random in the first and last days; between them only the second does."""

    def __init__(self, world, days):
        self._world, self._days, self._names = world, days, count(1)
        self._started_at = world.region.now
        self._waiting = []
        for number in (1, 2):
            world.region.join(f"routine-{number}", "routine")
        Routine(world.region)

    def live(self):
        """Yield each day when it is over."""
        world = self._world
        for number in range(1, self._days + 1):
            may_restart = number < FILLING_DAYS or number > max(FILLING_DAYS, 0.8 * self._days)
            for part in range(1, FAULTS_A_DAY + 1):
                self._fault(may_restart=may_restart)
                world.leap(START + (number - 1 + part / FAULTS_A_DAY) * DAY - world.region.now)
                self._expect_nothing_stuck()
            first, uptime = world.first, (world.region.now - self._started_at) / DAY
            state = first.saved()
            yield Day(
                number, uptime, len(decoded(state).records), len(state), deep_size(first.region_state, first.readers)
            )

    def _fault(self, *, may_restart):
        world, random, region = self._world, self._world.random, self._world.region
        self._waiting = self._waiting or random.sample(_FAULTS, len(_FAULTS))
        case, name = self._waiting.pop(), f"fault-{next(self._names)}"
        incident = Incident(world, case, name)
        incident.open(patience=60.0)
        with incident.unchanged():
            self._restart(world.second)
            if random.random() < 0.3:
                world.note("nomad system gc")
                region.collect(is_forced=True)
            if may_restart:
                self._restart(world.first)
            world.leap(random.choice((60, 600, 2_400)))
        incident.repair()
        incident.expect_end(case.ending, case.ends + 60.0)
        world.second.stop()

        for job in [each for each in region.jobs.values() if each.namespace == "shop" and not each.body["Stop"]]:
            random.choice((job.stop, job.purge))()
        for client in [each for each in region.clients.values() if each.pool == name]:
            region.retire(client)
        region.plugins.clear()
        world.run(2 * TICK_SECONDS)

    def _restart(self, process):
        self._world.note(f"restart the {process.name} process")
        process.stop()
        process.start()
        self._world.run(30)
        if process is self._world.first:
            self._started_at = self._world.region.now

    def _expect_nothing_stuck(self):
        """Between faults, only failed one-off jobs have an alert, and no record is kept for too long."""
        world = self._world
        firing = [dict(each) for each in world.firing]
        firing = [each for each in firing if not each.get("job", "").startswith("migration-")]
        assert [] == firing, f"an alert is stuck: {firing}"
        oldest = world.region.now - KEPT_SECONDS_MAX
        stuck = [each for each in decoded(world.first.saved()).records if (each.ended_at or each.opened_at) < oldest]
        assert [] == stuck, f"a record is stuck: {stuck}"


def expect_level(days):
    """Assert that the last third of *days* is no larger than the first third, once everything has filled up."""
    filled = days[FILLING_DAYS - 1 :]
    longest = max(filled, key=lambda each: each.uptime_days)
    unbroken = [each for each in filled if 0 <= longest.number - each.number <= longest.uptime_days - FILLING_DAYS / 2]
    for what, compared in (("state_bytes", filled), ("memory_bytes", unbroken)):
        sizes = [getattr(each, what) for each in compared]
        if (third := len(sizes) // 3) >= MEDIAN_DAYS_MIN:
            early, late = median(sizes[:third]), median(sizes[-third:])
            assert late - early <= GROWTH_MAX[what], f"{what} grows from {early:,.0f} to {late:,.0f}"


def live(seed, days, show=lambda day: None):
    """Live for *days*. Raises AssertionError."""
    lived = []
    with living(seed) as world:
        for day in Month(world, days).live():
            lived.append(day)
            show(day)
    expect_level(lived)


def _show(day):
    sizes = f"{day.records:3} records, state {day.state_bytes:7,} bytes, memory {day.memory_bytes:9,} bytes"
    print(f"day {day.number:2}: up {day.uptime_days:4.1f} days, {sizes}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--days", type=int, default=30)
    options = parser.parse_args()
    logging.disable(logging.WARNING)
    live(options.seed, options.days, _show)
    print(f"seed {options.seed}: in {options.days} days no record was stuck, and state and memory levelled off")


if __name__ == "__main__":
    main()
