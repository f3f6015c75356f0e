"""A seeded story: faults of jobs overlap with troubles of the monitoring, and the judge reads what the person got.

Each actor is a generator that yields the seconds until its next step. `python -m tests.telemetry.recovery.story
--seed 7 --minutes 10` runs the seeds from 7 on.
"""

import argparse
import logging
import math
import sys
import time
from contextlib import contextmanager, suppress
from itertools import count

from compose.serve.notify.answers import NotAnswered
from compose.serve.notify.silences import SilenceKind
from tests.telemetry.recovery.drains import Drainer
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.person import Mood
from tests.telemetry.recovery.region import DAY
from tests.telemetry.recovery.story_judge import Judge
from tests.telemetry.recovery.world import Delivery, living

STORY_SECONDS = 1_800.0
SERVED_SECONDS = 60.0
NAMESPACE = "shop"
JOBS = ("api", "cart", "db", "mail")


class Story:
    """Each job has its own clients, so that its truth does not depend on the other jobs."""

    def __init__(self, world, *, has_operator=False):
        self._has_operator = has_operator
        self.world, self.region, self.random = world, world.region, world.random
        self.judge = Judge(world)
        self._ends_at = self.region.now + STORY_SECONDS
        self._actors = 0
        self._numbers = count(1)
        self._has_snapshot = False
        """While a restore is due, no other job gets a new version, because the simulation could not undo that."""

    def run(self):
        """Live through the story, repair everything, and assert that the person knew what they had to know."""
        world = self.world
        world.watch = self.judge.watch
        for name in JOBS:
            self._start(self._life_of(name))
        self._start(self._repeated([self._restore, self._unseen_purge], pauses=(60, 200)))
        self._start(self._repeated([self._restart, self._step_clock, self._lose_quorum], pauses=(60, 150, 300)))
        problems = [self._annoy_service]
        if world.delivery is Delivery.DIRECT:
            problems += [self._stop_alertmanager, self._cut_alertmanager]
        self._start(self._repeated(problems, pauses=(30, 120, 240)))
        if self._has_operator:
            self._start(self._repeated([self._silence, self._silence, self._answer], pauses=(20, 60, 150)))
        while self._actors:
            world.run(60)
        self.judge.finish()

    def _start(self, actor):
        def step():
            seconds = next(actor, None)
            if seconds is None:
                self._actors -= 1
            else:
                self.region.after(seconds, step)

        self._actors += 1
        step()

    def _repeated(self, scenes, pauses):
        yield SERVED_SECONDS
        while self.region.now < self._ends_at:
            yield self.random.choice(pauses)
            yield from self.random.choice(scenes)()

    def _until(self, condition):
        while not condition():
            yield 1.0

    # Jobs.

    def _submit(self, name):
        clients = [self.region.join(f"{name}-{number}", name) for number in range(2)]
        job = Job(self.region, name, pool=name, count=len(clients), provider="nomad", restarts=math.inf)
        self.judge.follow(job.submit())
        return job

    def _life_of(self, name):
        job = self._submit(name)
        scenes = (self._crash, self._fail_checks, self._drain, self._drain, self._update)
        yield SERVED_SECONDS
        while self.region.now < self._ends_at:
            yield self.random.choice((20, 100, 200, 400))
            yield from self.random.choice(scenes)(job)
            yield from self._until(lambda: self.judge.has_seen_serving(job))

    def _crash(self, job):
        self.world.note(f"{job.name} crashes")
        job.crashes = always
        for allocation in job.live():
            allocation.crash()
        yield self.random.choice((5, 70, 70, 200, 500))
        self.world.note(f"{job.name} is repaired")
        job.crashes = never

    def _fail_checks(self, job):
        self.world.note(f"{job.name} fails its checks")
        job.passes = never
        yield self.random.choice((10, 70, 70, 200, 500))
        self.world.note(f"{job.name} passes its checks")
        job.passes = always

    def _update(self, job):
        """Replace all allocations at once, with ones that start slowly."""
        yield from self._until(lambda: not self._has_snapshot)
        seconds = self.random.choice((10, 120, 250, 450))
        self.world.note(f"{job.name} is updated, and needs {seconds} s")
        self.judge.grant_grace(job)
        job.submit(start_seconds=seconds)
        yield seconds + 15.0
        job.start_seconds = 0.0

    def _drain(self, job):
        """Drain every client of the job, in drains that overlap. The replacements may never pass their checks."""
        old = job.live()
        is_broken = self.random.random() < 0.6
        self.world.note(f"{job.name} is drained" + ", and its replacements fail" * is_broken)
        for _ in old:
            self.region.join(f"{job.name}-{next(self._numbers) + 1}", job.pool)
        if is_broken:
            job.passes = lambda allocation: allocation in old
        drainer = Drainer(job)
        clients = dict.fromkeys(allocation.client for allocation in old)
        for client in self.region.clients.values():
            if client.pool == job.pool and client not in clients and client.created < old[0].body["CreateIndex"]:
                client.is_eligible = False
        for client in clients:
            drainer.drain(client)
            yield self.random.choice((0, 5, 60))
        yield from self._until(lambda: not any(allocation.is_live for allocation in old))
        yield self.random.choice((90, 200))
        self.world.note(f"{job.name} passes its checks")
        job.passes = always
        yield from self._until(lambda: drainer.replacement is None)

    def _new_job(self):
        job = Job(self.region, f"new-{next(self._numbers)}", restarts=math.inf).submit()
        self.judge.follow(job)
        yield from self._until(lambda: self.judge.has_seen_serving(job))
        if self.random.random() < 0.5:
            self.world.note(f"{job.name} crashes")
            job.crashes = always
            job.live()[0].crash()
            yield 90.0
        return job

    def _restore(self):
        """Restore a snapshot that lacks the newest job, and write another job before `serve` can look."""
        self._has_snapshot = True
        job = yield from self._new_job()
        with self._serve_stopped(self.random.random() < 0.5):
            self.world.note(f"a restore loses {job.name}, and somebody submits another job")
            self.region.restore_without(job)
            Job(self.region, f"other-{next(self._numbers)}", "batch", run_seconds=5.0).submit()
            self._has_snapshot = False
            yield 20.0
        yield self.random.choice((120, 300))
        self.world.note(f"{job.name} is submitted again")
        job.submit(crashes=never)
        yield from self._until(lambda: self.judge.has_seen_serving(job))
        yield from self._purge(job)

    def _unseen_purge(self):
        job = yield from self._new_job()
        with self._serve_stopped(self.random.random() < 0.7):
            yield from self._purge(job)

    def _purge(self, job):
        self.world.note(f"{job.name} is purged")
        self.judge.release(job)
        job.purge()
        yield 20.0

    # The monitoring.

    @contextmanager
    def _serve_stopped(self, is_wanted=True):
        process = self.world.first
        stops = is_wanted and process.region_state is not None
        if stops:
            self.world.note("serve stops")
            process.stop()
        yield
        if stops:
            self.world.note("serve starts")
            process.start()

    def _restart(self):
        with self._serve_stopped():
            yield self.random.choice((0, 10, 60, 200))

    def _step_clock(self):
        host = self.world.first.host
        host.ahead_seconds = self.random.choice((-2 * DAY, -2 * DAY, -600.0, 600.0, 2 * DAY))
        self.world.note(f"the clock of serve is {host.ahead_seconds:+.0f} s off")
        if self.random.random() < 0.5:
            yield from self._restart()
        yield self.random.choice((90, 300))
        self.world.note("the clock of serve is right")
        host.ahead_seconds = 0.0

    def _lose_quorum(self):
        self.world.note("the quorum is lost")
        servers = self.random.sample(self.region.servers, 2)
        for server in servers:
            self.region.kill_server(server)
        yield self.random.choice((50, 120))
        self.world.note("the quorum is back")
        for server in servers:
            self.region.start_server(server)
        yield 30.0

    def _annoy_service(self):
        service = self.world.service
        moods = [Mood.IS_DOWN] if self.world.delivery is Delivery.DIRECT else list(Mood)[1:]
        service.mood = self.random.choice(moods)
        if self.world.delivery is Delivery.NOTIFY and self.random.random() < 0.6:
            open_jobs = sorted({alert.get("exported_job") for alert in self.world.person.open_alerts()} - {""})
            service.about = self.random.choice(open_jobs or JOBS)
        self.world.note(f"the service {service.mood.value}" + f" if {service.about} is named" * bool(service.about))
        yield self.random.choice((30, 200, 600))
        self.world.note("the service works")
        service.mood, service.about = Mood.ACCEPTS, ""

    def _silence(self):
        if delivery := self.world.first.delivery:
            job, seconds = self.random.choice(JOBS), self.random.choice((60, 150, 400))
            self.world.note(f"{job} is silenced for {seconds} s")
            answers = delivery.notifier.answers
            answers.add(answers.new_silence(SilenceKind.JOB, (NAMESPACE, job), seconds, "the operator"))
            self.judge.silence(job, seconds)
        yield 0.0

    def _answer(self):
        """Acknowledge every open page. That excuses nothing."""
        delivery = self.world.first.delivery
        for key in sorted(self.world.person.open) if delivery else ():
            with suppress(NotAnswered):
                delivery.notifier.answers.acknowledge(key, "the operator")
                self.world.note("a page is acknowledged")
        yield 0.0

    def _stop_alertmanager(self):
        self.world.note("Alertmanager stops")
        self.world.alertmanager.stop()
        yield self.random.choice((5, 200, 400))
        self.world.note("Alertmanager starts")
        self.world.alertmanager.start()

    def _cut_alertmanager(self):
        self.world.note("serve cannot reach Alertmanager")
        self.world.alertmanager.is_reachable = False
        yield self.random.choice((30, 200, 400))
        self.world.note("serve reaches Alertmanager")
        self.world.alertmanager.is_reachable = True


def tell(seed):
    """Run the story of *seed*, and return its judge. Even seeds use Alertmanager, and odd ones `--notify`.

    In every second story with `--notify`, an operator silences jobs and acknowledges pages.
    """
    with living(seed, Delivery.NOTIFY if seed % 2 else Delivery.DIRECT) as world:
        story = Story(world, has_operator=seed % 4 == 3)
        story.run()
        return story.judge


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--minutes", type=float, default=10.0, help="0 runs one seed")
    options = parser.parse_args()
    logging.disable(logging.ERROR)
    deadline = time.monotonic() + 60 * options.minutes
    outages = messages = failures = 0
    for seed in count(options.seed):
        try:
            judge = tell(seed)
            outages += judge.outages_to_report
            messages += len(judge.world.person.received)
        except AssertionError as error:
            failures += 1
            print(*error.__notes__, f"seed {seed} FAILED: {error}", sep="\n", flush=True)
        if time.monotonic() >= deadline:
            break
    print(f"seeds {options.seed} to {seed}: {outages} outages to report, {messages} messages, {failures} failed")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
