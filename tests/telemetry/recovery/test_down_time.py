"""The down time of each outage, while jobs fail and are replaced at random and `serve` loses its view or its state.

The truth is sampled from the tasks every second, and is judged as in the random drill.
"""

import os

import pytest

from telemetry.history.availability import IntervalKind
from tests.drill.judge.allowances import MARGIN, STEADY
from tests.drill.judge.spans import Spans
from tests.drill.randomized.margins import SERVED
from tests.drill.randomized.report_check import WITHIN
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.test_availability import recording
from tests.telemetry.recovery.world import EMPTY, TICK_SECONDS

pytestmark = pytest.mark.slow

FIRST_SEED = int(os.environ.get("OUTRIDER_FIRST_SEED", "0"))
SEEDS = (
    5,
    30,
    73,
    207,
    213,
    1009,
    1019,
    190218,
    353091,
    751209,
    *range(FIRST_SEED, FIRST_SEED + int(os.environ.get("OUTRIDER_PROMISE_SEEDS", "0")) // 5),
)
"""The fixed seeds restart `serve` during pages, slow deployments and recoveries."""


class Service:
    """A job, what was done to it, and when it did not serve."""

    def __init__(self, world, name):
        self.region, self.random = world.region, world.random
        self.provider = self.random.choice(("", "nomad", "nomad", "consul"))
        self.job = Job(self.region, name, provider=self.provider, restarts=1_000, passes=self._passes).submit()
        self.broken_until = self.ready_at = 0.0
        self.gaps, self.replaced, self.faults, self.steps = [], [], [], []
        self.crashes = []

    def _passes(self, _):
        return self.region.now >= max(self.broken_until, self.ready_at)

    def sample(self):
        if not any(each.passes for each in self.job.live()):
            self.gaps.append((self.region.now - 1, self.region.now))

    def act(self):
        now, seconds = self.region.now, self.random.choice((2, 17, 25, 45, 90))
        action = self.random.choice(("crash", "deploy", "drain", "check" if self.provider else "crash"))
        self.steps.append((now, f"{action} {seconds} s"))
        if action in {"deploy", "drain"}:
            self._replace(action, seconds)
        elif action == "check":
            self.broken_until = max(self.broken_until, now + seconds)
            self.faults.append((now, now + seconds))
        elif self.job.live()[0].runs:
            self.job.live()[0].crash(delay=seconds)
            self.crashes.append(now)
            self.faults.append((now, now + seconds))

    def _replace(self, action, seconds):
        self.replaced.append(self.region.now)
        if action == "deploy":
            self.job.submit()
        else:
            self.job.live()[0].migrate()
            self.job.schedule()
        if self.provider:
            self.ready_at = self.region.now + seconds
        else:
            self.job.waits_for, new = "a template", self.job.live()[0]
            new._later(seconds, new.start)

    def certain(self, unseen):
        """Return the gaps that began with a fault, or in which a task crashed. A replacement hides what was not seen."""
        found = []
        for start, end in Spans(self.gaps):
            hidden = (at for at in self.replaced if start - 1 <= at <= end)
            # Checks are read once a tick, so a replacement may never be seen to pass.
            is_unproven = self.provider and self.replaced and Spans(self.gaps).within(start - 2 * TICK_SECONDS, start)
            if is_unproven or (self.provider and unseen.within(start - 2 * TICK_SECONDS, start + TICK_SECONDS)):
                continue
            has_crashed = any(start <= at < end - 1 for at in self.crashes)
            if (has_crashed and not unseen.within(start, end)) or all(at > start + 2 * TICK_SECONDS for at in hidden):
                # Checks have no history, so nobody can know that a replacement during a blind period never passed.
                unjudged = (at for at in self.replaced if self.provider and start <= at <= end and unseen.has(at))
                found.append((start, min(unjudged, default=end)))
        return Spans(found)

    def possible(self):
        """Return the gaps with the short runs between them, without those of a replacement that surely succeeded."""
        found = []
        gaps = Spans(self.gaps).moved(0, TICK_SECONDS * bool(self.provider))
        for start, end in gaps.moved(0, SERVED + MARGIN).moved(0, -SERVED - MARGIN):
            if found and start - found[-1][1] < STEADY + MARGIN:
                found[-1] = found[-1][0], end
            elif Spans(self.faults).within(start - 1, end) or end - start > self.job.progress_seconds / 2:
                found.append((start, end))
        return Spans(found)


def disturb(past, steps):
    world, action = past.world, past.world.random.random()
    if not world.first.region_state:
        if action < 0.3:
            world.first.state = EMPTY if action < 0.03 else world.first.state
            past.start()
            steps.append((past.region.now, "serve starts" + " without state" * (action < 0.03)))
    elif action < 0.06:
        world.first.stop()
        steps.append((past.region.now, "serve stops"))
    elif action < 0.08:
        world.network.deny("token")
        past.region.after(seconds := world.random.choice((20, 60, 100)), lambda: world.network.allow("token"))
        steps.append((past.region.now, f"denied for {seconds} s"))


def stored(past, service, kind):
    with past.job_history._reading() as database:
        query = "SELECT start, stop FROM stretches, jobs WHERE jobs.id = stretches.job AND jobs.job = ? AND kind = ?"
        return Spans(database.execute(query, (service.job.name, kind)))


@pytest.mark.parametrize("seed", SEEDS)
def test_each_outage_has_its_true_down_time(tmp_path, seed):
    with recording(tmp_path, seed) as past:
        world, steps = past.world, []
        world.second.start()
        services = [Service(world, f"web-{number}") for number in range(8)]
        past.run(90)
        began = past.region.now
        for each in services:
            past.region.every(1.0, each.sample)
        for _ in range(100):
            for each in services:
                if world.random.random() < 0.06:
                    past.region.after(world.random.uniform(0, TICK_SECONDS), each.act)
            disturb(past, steps)
            past.run(TICK_SECONDS)
        world.first.region_state or past.start()
        past.run(180)

        with past.job_history._reading() as database:
            watched = Spans(database.execute("SELECT start, stop FROM seen"))
        wrong = []
        for each in services:
            seen = watched - stored(past, each, IntervalKind.UNKNOWN)
            down, possible = stored(past, each, IntervalKind.DOWN), each.possible()
            certain = each.certain(Spans([(began, past.region.now)]) - seen)
            for start, end in possible | certain | (down & seen):
                least, found, most = ((one.within(start, end) & seen).seconds for one in (certain, down, possible))
                if not least - WITHIN <= found <= most + WITHIN:
                    story = (f"{at - began:.0f} {what}" for at, what in sorted(each.steps + steps) if at < end + 60)
                    wrong.append(
                        f"{each.job.name} ({each.provider}), {start - began:.0f} to {end - began:.0f}: {found:.0f} s"
                        f" down, true are {least:.0f} to {most:.0f} s, after {', '.join(story)}"
                    )
        assert not wrong, "\n".join(wrong)
