"""Plays a plan on the simulated region, with the code of `serve` from its readers to its senders."""

import traceback
from dataclasses import replace
from functools import partial
from itertools import zip_longest
from pathlib import Path
from random import Random

from telemetry.watching.polling.peers import PeerReader
from tests.drill.judge.spans import Spans
from tests.drill.judge.violations import Breach
from tests.stories.cluster import DEPENDANTS, FLEET, Cluster
from tests.stories.events import FOREVER, Setup
from tests.stories.monitoring import Monitoring
from tests.stories.observer import Fact, Observer
from tests.stories.people import People
from tests.stories.prometheus import Prometheus
from tests.stories.record import OPERATORS, Record
from tests.stories.routes import installation_of
from tests.stories.verdict import Verdict
from tests.telemetry.recovery.installations import ONE_RECEIVER, TEAM
from tests.telemetry.recovery.world import Delivery, World

WARM_SECONDS = 40.0
SHORT_STEP = (0.1, 0.7)
LONG_STEP = (2.0, 5.0)
CHANGE_SECONDS = 2.5
"""The steps are short for this long after a change."""
WAY_OF_PAGE_SECONDS = 45.0
CALM_SECONDS = (120.0, 1_200.0)
"""After the last event, a story goes on for this long: at least, and while the judge awaits a message."""
LOOK_SECONDS = 30.0
START_DELAY_SECONDS = 5
"""`--dispatch.start-delay` in compose.yaml."""
_WITHOUT_SHORT_STEPS = {Fact.SERVES, Fact.CRASHES, Fact.JOINED, Fact.QUIET}
"""The tasks of a crash loop start and end all the time."""


def tell(plan):
    """Play *plan* and a calm period, and return the verdict.

    Each long step can add its length to the way of a page. If that may be all that is wrong with a page, the story is
    played again with short steps before its deadline, which stays as it is.
    """
    verdict = _played(plan, Spans())
    if late := [each.at for each in verdict.findings if _is_barely_late(each, verdict)]:
        return _played(plan, Spans((at - WAY_OF_PAGE_SECONDS, at) for at in late))
    return verdict


def _is_barely_late(finding, verdict):
    reports = (duty.reported_at for duty in verdict.duties() if duty.subject == finding.subject)
    return finding.breach is Breach.MISSED and any(0 < at - finding.at <= 2 * max(LONG_STEP) for at in reports)


def _played(plan, exact):
    world = _world_of(plan)
    with world.network.installed(), world.webhook.installed():
        try:
            return _Story(world, plan, exact).play()
        except Exception as error:
            error.add_note(f"in the story of {plan}")
            raise
        finally:
            for process in (world.first, world.second):
                process.stop()


def _world_of(plan):
    if plan.setup is Setup.NOTIFY:
        return World(plan.seed, Delivery.NOTIFY, ONE_RECEIVER)
    return World(
        plan.seed,
        Delivery.DIRECT,
        installation_of(plan.routes),
        start_delay_seconds=START_DELAY_SECONDS,
        flushes_first_alert_alone=Random(plan.seed).random() < 0.5,
    )


def _reads_a_peer(thread):
    return isinstance(thread, partial) and isinstance(thread.args[0], PeerReader)


class _Story:
    def __init__(self, world, plan, exact):
        """All steps are short during the *exact* spans."""
        self._world, self._region, self._plan, self._exact = world, world.region, plan, exact
        self._cluster = Cluster(world.region)
        if any(event.target == FLEET for event in plan.events):
            self._cluster.add_fleet()
        self._monitoring = Monitoring(world, plan.setup)
        self._region.advance(600.0)
        self._people = People(self._monitoring)
        if plan.setup is not Setup.NOTIFY:
            Prometheus(self._monitoring)
        self._observer = Observer(self._cluster, self._monitoring, self._people)
        self._observer.began += WARM_SECONDS
        self._unfinished = len(plan.events)
        self._changed_at = self._region.now
        self._finished_at = self._observer.began + plan.calm_from
        self._said = None
        self._errors = {}
        self._short_steps = 0

    def play(self):
        actions = self._cluster.actions() | self._monitoring.actions() | self._people.actions()
        for event in self._plan.events:
            self._region.after(WARM_SECONDS + event.at, partial(self._go_on, actions[event.kind](event)))
        self._region.watch = self._watch
        self._watch()
        for process in self._monitoring.processes.values():
            self._monitoring.start(process, self._world.random)
        while self._unfinished:
            self._step()
        return self._after_calm_period()

    def _after_calm_period(self):
        seconds, most = CALM_SECONDS
        while True:
            while self._region.now < self._finished_at + seconds:
                self._step()
            verdict = Verdict(self._record())
            if seconds >= most or not verdict.awaits_message(seconds):
                return verdict
            seconds += LOOK_SECONDS

    def _go_on(self, action):
        seconds = next(action, FOREVER)
        if seconds == FOREVER:
            self._unfinished -= 1
            self._finished_at = max(self._finished_at, self._region.now)
        self._region.after(seconds, partial(self._go_on, action))

    def _watch(self):
        changed = self._observer.look()
        if (Fact.SERVES, "db") in changed or (Fact.ON_DEAD_CLIENT, "db") in changed:
            for number, name in enumerate(DEPENDANTS, 1):
                self._region.after(
                    1.5 * number, partial(self._cluster.crash_broken_tasks, self._cluster.services[name])
                )
        if any(fact is Fact.NO_LEADER for fact, _ in changed):
            self._monitoring.stall(self._random())
        if any(fact not in _WITHOUT_SHORT_STEPS for fact, _ in changed):
            self._changed_at = self._region.now

    def _random(self):
        """Return dice that depend only on the time, so that a story changes little if an event is removed."""
        return Random(f"{self._plan.seed} {self._observer.now:.1f}")

    def _step(self):
        """Pass some time, and run each thread that is due. In a short step, the threads run in any order."""
        random = self._random()
        if self._exact.has(self._observer.now):
            self._changed_at = self._region.now
        if self._region.now - self._changed_at >= CHANGE_SECONDS:
            changed_at = self._changed_at
            self._region.advance(random.uniform(*LONG_STEP), until=lambda: self._changed_at != changed_at)
        is_short = self._region.now - self._changed_at < CHANGE_SECONDS
        if is_short:
            self._region.advance(random.uniform(*SHORT_STEP))
        self._short_steps += is_short
        # In a long step, the processes run side by side: from their readers to their senders.
        pairs = zip_longest(*self._monitoring.threads())
        threads = [thread for pair in pairs for thread in pair if thread]
        if is_short:
            random.shuffle(threads)
            # A step can be late by most of a second. The real process reads its peer more punctually than that.
            threads.sort(key=lambda thread: not _reads_a_peer(thread))
        for thread in threads:
            self._run(thread)
        self._world.alertmanager.step()
        self._notice_decisions()

    def _run(self, thread):
        """A real `serve` logs an exception, and takes its next step."""
        try:
            thread()
        except Exception as error:  # noqa: BLE001, it becomes a finding
            place = traceback.extract_tb(error.__traceback__)[-1]
            self._errors.setdefault(
                f"{type(error).__name__} in {place.name} of {Path(place.filename).name}", self._observer.now
            )

    def _notice_decisions(self):
        """A new or ended record of `serve` is a change too. That only chooses the steps, and no verdict depends on it."""
        running = (process for process in self._monitoring.processes.values() if process.region_state)
        said = [(each.key, each.ended_at) for process in running for each in process.region_state.alert_store.records()]
        if said != self._said:
            self._said, self._changed_at = said, self._region.now

    def _record(self):
        world, cluster, began = self._world, self._cluster, self._observer.began

        def timed(changes):
            return [(name, at - began, *rest) for name, at, *rest in changes]

        def sent(messages):
            return [replace(each, at=each.at - began, written_at=each.written_at - began) for each in messages]

        return Record(
            plan=self._plan,
            end=self._observer.now,
            facts=self._observer.facts(),
            needs={name: job.needs for name, job in cluster.services.items()},
            replaced=timed(cluster.replaced),
            restarted=timed(cluster.restarted),
            promoted=timed(cluster.promoted),
            scaled_in=timed(cluster.scaled_in),
            forgotten=frozenset(cluster.forgotten),
            received={OPERATORS: sent(world.person.received), TEAM: sent(world.team.received)},
            attempts=sent(world.webhook.attempts),
            unanswered=sent(world.webhook.unanswered),
            errors=self._errors,
            answers=self._people.answers,
            short_steps=self._short_steps,
        )
