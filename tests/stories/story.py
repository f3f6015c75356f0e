"""Plays a plan on the simulated region, with the code of `serve` from its readers to its senders."""

from collections import defaultdict
from dataclasses import dataclass
from functools import partial
from itertools import zip_longest
from random import Random

from telemetry.watching.polling.peers import PeerReader
from tests.drill.judge.promises import Judge
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import Truth
from tests.drill.judge.violations import Breach
from tests.stories.cluster import DEPENDANTS, Cluster
from tests.stories.events import Plan, Setup
from tests.stories.limits import Limits
from tests.stories.monitoring import Monitoring
from tests.stories.observer import Fact, Observer
from tests.stories.truth import notification_of, truth_of
from tests.telemetry.recovery.world import Delivery, World

WARM_SECONDS = 40.0
SHORT_STEP = (0.1, 0.7)
LONG_STEP = (2.0, 5.0)
CHANGE_SECONDS = 2.5
"""The steps are short for this long after a change."""
WAY_OF_PAGE_SECONDS = 45.0
SETTLE_SECONDS = (60.0, 900.0)
"""After the last event, a story goes on for this long: at least, and while a page is open."""


@dataclass(frozen=True, kw_only=True)
class Told:
    """A story that has been played. *texts* has the time and the text of each of its *messages*."""

    plan: Plan
    observer: Observer
    limits: Limits
    truth: Truth
    judge: Judge
    violations: list
    texts: list
    messages: list
    answers: dict
    short_steps: int


def tell(plan, until=None):
    """Play *plan* to its end, or *until* that second, and judge it.

    Each long step can add its length to the way of a page. If that may be all that is wrong, the story is played again
    with short steps before those deadlines, which stay as they are.
    """
    told = _played(plan, until, Spans())
    if told.violations and all(_is_barely_late(each, told.judge) for each in told.violations):
        return _played(plan, until, Spans((each.at - WAY_OF_PAGE_SECONDS, each.at) for each in told.violations))
    return told


def _is_barely_late(violation, judge):
    reports = (duty.reported_at for duty in judge.duties() if duty.subject == violation.subject)
    return violation.breach is Breach.MISSED and any(0 < at - violation.at <= 2 * max(LONG_STEP) for at in reports)


def _played(plan, until, exact):
    world = World(plan.seed, Delivery.NOTIFY if plan.setup is Setup.NOTIFY else Delivery.DIRECT)
    with world.network.installed(), world.webhook.installed():
        try:
            return _Story(world, plan, exact).play(until)
        except Exception as error:
            error.add_note(f"in the story of seed {plan.seed}")
            raise
        finally:
            world.first.stop()


def _threads_of(process):
    readers = [partial(process.step_reader, reader) for reader in process.readers]
    return [*readers, process.delivery.step] if process.delivery else readers


def _reads_a_peer(thread):
    return isinstance(thread, partial) and isinstance(thread.args[0], PeerReader)


class _Story:
    def __init__(self, world, plan, exact):
        """All steps are short during the *exact* spans."""
        self._world, self._region, self._plan, self._exact = world, world.region, plan, exact
        self._cluster = Cluster(world.region)
        self._monitoring = Monitoring(world, plan.setup)
        self._region.advance(600.0)
        self._observer = Observer(self._cluster, self._monitoring)
        self._observer.began += WARM_SECONDS
        self._unfinished = len(plan.events)
        self._changed_at = self._finished_at = self._region.now
        self._said = None
        self._short_steps = 0

    def play(self, until):
        actions = self._cluster.actions() | self._monitoring.actions()
        for event in self._plan.events:
            self._region.after(WARM_SECONDS + event.at, partial(self._go_on, actions[event.kind](event)))
        self._region.watch = self._watch
        self._watch()
        for process in self._monitoring.processes.values():
            self._monitoring.start(process, self._world.random)
        while not self._is_over() and (until is None or self._observer.now < until):
            self._step()
        return self._judged()

    def _go_on(self, action):
        seconds = next(action, None)
        if seconds is None:
            self._unfinished -= 1
            self._finished_at = self._region.now
        else:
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
        # The tasks of a crash loop start and end all the time.
        if any(fact not in {Fact.SERVES, Fact.CRASHES} for fact, _ in changed):
            self._changed_at = self._region.now

    def _random(self):
        """Return dice that depend only on the time, so that a story changes little if an event is removed."""
        return Random(f"{self._plan.seed} {self._observer.now:.1f}")

    def _is_over(self):
        least, most = SETTLE_SECONDS
        settled = self._region.now - self._finished_at
        has_pages = any(alert.get("severity") == "critical" for alert in self._world.person.open_alerts())
        return not self._unfinished and settled >= (most if has_pages else least)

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
        pairs = zip_longest(*map(_threads_of, self._monitoring.processes.values()))
        threads = [thread for pair in pairs for thread in pair if thread]
        if is_short:
            random.shuffle(threads)
            # A step can be late by most of a second. The real process reads its peer more punctually than that.
            threads.sort(key=lambda thread: not _reads_a_peer(thread))
        for thread in threads:
            thread()
        self._world.alertmanager.step()
        self._notice_decisions()

    def _notice_decisions(self):
        """A new or ended record of `serve` is a change too. That only chooses the steps, and no verdict depends on it."""
        running = (process for process in self._monitoring.processes.values() if process.region_state)
        said = [(each.key, each.ended_at) for process in running for each in process.region_state.alert_store.records()]
        if said != self._said:
            self._said, self._changed_at = said, self._region.now

    def _company(self):
        """Return the names that have shared an incident with each job, in messages that were or were not delivered."""
        incidents = defaultdict(set)
        for message in self._world.webhook.attempts:
            incidents[message.key] |= {alert.get("exported_job") or alert.get("alertname") for alert in message.alerts}
            incidents[message.key] |= {job for job in self._cluster.services if f"/{job}" in message.text}
        company = defaultdict(set)
        for names in incidents.values():
            for name in names:
                company[name] |= names
        return company

    def _judged(self):
        world, observer = self._world, self._observer
        limits = Limits(observer, self._plan.setup, list(self._monitoring.processes), self._company())
        truth = truth_of(self._cluster, observer, limits)
        received = world.person.received
        judge = Judge(truth, [notification_of(message, self._cluster.services, observer.began) for message in received])
        return Told(
            plan=self._plan,
            observer=observer,
            limits=limits,
            truth=truth,
            judge=judge,
            violations=judge.violations(),
            texts=[(message.at - observer.began, message.text) for message in received],
            messages=received,
            answers=self._monitoring.answers,
            short_steps=self._short_steps,
        )
