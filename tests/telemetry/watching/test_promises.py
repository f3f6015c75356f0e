"""The promises about jobs, held against the exporter's state machine under seeded operations and faults.

A failure names its seed. `make properties SEED=7000 SEEDS=500` tries 500 seeds, beginning with 7000.
"""

import os
from collections import Counter
from random import Random

import pytest

from telemetry.alerting.alerts import JOB_DOWN, STEADY
from telemetry.alerting.records import FLAPPING
from telemetry.alerting.store import AlertStore
from telemetry.catalogue import workload as series
from telemetry.jobs.deployments import versions_as_intended
from telemetry.jobs.visibility import StaleReason, Visibility
from telemetry.jobs.workload import Workload
from telemetry.watching.state.saved_state import SavedState, decoded, encoded
from tests.telemetry.watching.simulated_group import DEADLINE, NEVER, START, SimulatedGroup, nanoseconds

FIRST = int(os.environ.get("OUTRIDER_FIRST_SEED", "0"))
SEEDS = range(FIRST, FIRST + int(os.environ.get("OUTRIDER_PROMISE_SEEDS", "30")))
SECONDS = 1_200
KEY = ("default", "web", "g")
KINDS = [
    "crash",
    "crash",
    "break",
    "heal",
    "heal",
    "heal",
    "deploy",
    "deploy",
    "drain",
    "lose",
    "disconnect",
    "check",
    "sidecar",
    "stop",
    "zero",
    "collect",
    "restart",
    "restart",
    "blind",
]
NAMESPACES = frozenset({"default"})


class Watcher:
    """An exporter that may be dead or blind, and the rule NomadJobDown on its scrapes."""

    def __init__(self, nomad, has_file=True):
        self.nomad, self.has_file = nomad, has_file
        self.paged = self.outage_seen = self.namespace_seen = None
        self.pages = set()
        """The labels of each open page. Only a complete evaluation ends a page of an earlier process."""
        self.dead_until = self.blind_until = 0
        self.start()

    def start(self, saved_state=None):
        saved_state = saved_state or SavedState()
        self.workload = Workload(stored=saved_state.groups, alert_store=AlertStore(saved_state.records))
        self.visibility, self.compare_at = Visibility(), 0
        self.started = self.nomad.now

    def saved_state(self):
        return decoded(encoded(SavedState(self.workload.alert_store.records(), self.workload.stored())))

    @property
    def now(self):
        """A moment after all events of this second, which are microseconds apart."""
        return START + self.nomad.now + 0.001

    @property
    def sees(self):
        return self.nomad.now >= max(self.dead_until, self.blind_until)

    def tick(self):
        """Return the series of this second's scrape, by metric."""
        nomad, now = self.nomad, self.now
        events, nomad.events = nomad.events, []
        if nomad.now < self.dead_until:
            self.start(self.saved_state() if self.has_file else None)
            return {}
        if nomad.now < self.blind_until:
            self.visibility.lose(StaleReason.DENIED)
            self.compare_at = 0
        else:
            self.workload.apply(events if self.compare_at else (), now)
            if nomad.now >= self.compare_at:
                self.compare()
            while due := self.workload.next_check(KEY, now):
                self.workload.checked(KEY, due[0], {"web": nomad.check_passes}, now)
            self.visibility.confirm(NAMESPACES, now)
        samples = sorted(self.workload.samples(now, self.visibility), key=lambda sample: sample.value)
        alert_store = self.workload.alert_store
        if JOB_DOWN.name in alert_store.evaluated(now):
            self.pages = set()
        opened = alert_store.open(JOB_DOWN).values()
        self.pages = self.pages | {
            (each.subject, each.incident, each.together, each.owner, each.cause) for each in opened
        }
        return {sample.metric: sample for sample in samples}

    def compare(self):
        nomad, now = self.nomad, self.now
        stubs = [nomad.stub()]
        jobs = [versions_as_intended(nomad.versions)[-1] for _ in self.workload.changed(stubs)]
        self.workload.load(jobs, stubs, map(nomad.body, nomad.allocations), [], now, NAMESPACES)
        for key in self.workload.without_versions(now):
            self.workload.versions(key, nomad.versions)
        self.compare_at = nomad.now + 30

    def fires(self, results):
        """Return whether a page is open. The series about the job must agree."""
        assert bool(self.pages) == self.is_paged_by_series(results), f"second {self.nomad.now}"
        return bool(self.pages)

    def is_paged_by_series(self, results):
        if series.PAGED in results:
            self.paged = results[series.PAGED].value > 0
        if series.OUTAGE_SEEN in results:
            self.outage_seen = results[series.OUTAGE_SEEN].value
        if series.NAMESPACE_SEEN in results:
            self.namespace_seen = results[series.NAMESPACE_SEEN].value
        is_held = self.paged and self.namespace_seen and self.outage_seen >= self.namespace_seen
        return bool(is_held or (series.DOWN in results and results[series.DOWN].value))


class Truth:
    """What happened, by the simulation alone. Each field is the last second at which something held."""

    def __init__(self, nomad):
        self.nomad = nomad
        self.streak = 0
        self.has_served = self.may_have_served = False
        self.served = self.steady = self.unwanted = self.excused = self.blind = self.lost = self.unknown = -NEVER
        self.running = set()
        self.serving = []
        """For each second, the allocations that served. Empty if the service broke within that second."""
        self.replaced, self.was_healthy, self.graced = None, False, -NEVER

    def tick(self, watcher):
        nomad, now = self.nomad, self.nomad.now
        self.streak = self.streak + 1 if nomad.serves else 0
        if nomad.is_stopped or not nomad.wanted:
            self.unwanted, self.has_served, self.may_have_served, self.streak = now, False, False, 0
        # Nomad may have forgotten a run that a blind exporter has not seen.
        self.has_served |= self.streak >= 20 and now - self.blind > 20
        self.may_have_served |= self.streak >= 9 or any(each.runs for each in nomad.allocations)
        self.served = now if nomad.serves else self.served
        self.steady = now if self.streak >= 26 else self.steady
        running = {each for each in nomad.allocations if each.runs}
        self.serving.append(set(running) if self.streak > 1 and not self.has_gap_before(running) else set())
        self.running = running
        self.unknown = now if nomad.is_unknown else self.unknown
        self.blind = self.blind if watcher.sees else now
        if self.replaced is not None:
            has_failed = any(each.has_failed for each in nomad.allocations if each.created >= self.replaced)
            if has_failed or now > self.replaced + DEADLINE or self.streak > 35 or self.unwanted == now:
                self.replaced = None
        if nomad.is_unknown or (self.replaced is not None and nomad.live()):
            self.excused = now
        if (
            self.replaced is not None
            and self.was_healthy
            and any(each.created == self.replaced for each in nomad.live())
        ):
            self.graced = now

    def has_gap_before(self, running):
        """Return whether the last allocation crashed in this second, before the first of *running* started."""
        crashed_at = max((each.time_of_last("Terminated") for each in self.running), default=0)
        started_at = min((each.time_of_last("Started") for each in running), default=0)
        return self.running.isdisjoint(running) and nanoseconds(self.nomad.now) <= crashed_at < started_at

    def lose(self, allocation):
        """Nomad marks an allocation as lost 15 s after its client died."""
        self.lost, self.was_healthy = self.nomad.now, False
        for second in self.serving[-16:]:
            second.discard(allocation)

    @property
    def is_outage(self):
        """Whether the group's last run of 35 s or more ended at least 28 s ago."""
        return "x" * 35 not in "".join("x" if second else " " for second in self.serving[-(35 + 27) :])

    @property
    def must_page(self):
        return self.has_served and self.nomad.now - max(self.served, self.excused, self.blind) > 36


def disturb(random, nomad, watcher, truth, kinds=KINDS):
    """Do one thing that operators, tasks, clients or the exporter do; return its name."""
    live, now = nomad.live(), nomad.now
    one = random.choice(live) if live else None
    kind = random.choice(kinds)
    match kind:
        case "crash" | "sidecar" if one:
            nomad.crash(one, "sidecar" if kind == "sidecar" else random.choice(nomad.mains))
            truth.streak *= nomad.serves  # It may run again within the second.
            truth.was_healthy = False
        case "break":
            nomad.lifetime = random.choice((1, 1, 5, 20))
        case "heal":
            nomad.lifetime, nomad.start_seconds, nomad.has_room, nomad.check_passes = NEVER, 1, True, True
            nomad.reconnect()
            if nomad.is_stopped or not nomad.wanted:
                nomad.want(nomad.count)
        case "deploy" | "drain" if nomad.wanted and not nomad.is_stopped:
            nomad.start_seconds = random.choice((1, 1, 70, NEVER))
            nomad.has_room = kind == "deploy" or random.random() < 0.7
            # A group may still be taken for healthy if it broke within seconds, or if nobody reads its check.
            is_unread = nomad.has_check and not watcher.sees
            truth.replaced = now if now - truth.served < 6 or is_unread else truth.replaced
            # A lost allocation is dated back by 15 s, which can leave a gap before the start of another.
            is_calm = nomad.lifetime == NEVER and now - truth.lost >= 36
            truth.was_healthy = truth.streak >= 36 and not nomad.is_unknown and is_calm
            nomad.replace(is_drain=kind == "drain")
            truth.streak *= nomad.serves  # The replacement may run within the second.
        case "lose" if one:
            nomad.lose(one)
            truth.lose(one)
        case "disconnect" if one:
            nomad.disconnect(one)
        case "check":
            nomad.check_passes = False
            truth.was_healthy = False
        case "stop" | "zero":
            nomad.want(0 if kind == "zero" else nomad.count, is_stopped=kind == "stop")
        case "collect":
            nomad.collect()
        case "restart":
            watcher.dead_until = now + random.choice((2, 2, 60))
        case "blind":
            watcher.blind_until = now + random.choice((10, 100))
    return kind


def live_through(seed):
    """Return how often each thing was evaluated in the life of *seed*; fails at the first broken promise."""
    random = Random(seed)
    nomad = SimulatedGroup(random)
    watcher, truth = Watcher(nomad), Truth(nomad)
    log, evaluated, opened, ended = [], Counter(), None, -NEVER
    for _ in range(SECONDS):
        if random.random() < 1 / 35:
            log.append((nomad.now, disturb(random, nomad, watcher, truth)))
        nomad.tick()
        truth.tick(watcher)
        results, now = watcher.tick(), nomad.now
        fires, place = watcher.fires(results), f"seed {seed}, second {now}, after {log[-9:]}"
        assert fires or not truth.must_page, f"missed page: {place}"
        assert watcher.sees or not results or series.BLIND in results, f"blind in silence: {place}"
        if fires and opened is None:
            opened, page = now, watcher.pages
            evaluated["pages"] += 1
            assert truth.may_have_served, f"page for a group that never served: {place}"
            # A healthy group gets its grace. A blind exporter may not have seen that it was healthy.
            assert truth.graced < now or truth.blind > truth.replaced - 40, f"page during the grace: {place}"
            assert truth.is_outage, f"false page: {place}"
            assert series.STATE_SECONDS in results, f"no state: {place}"
            assert results[series.STATE_SECONDS].labels[4].endswith("."), f"no cause: {place}"
        elif opened is not None and not fires:
            evaluated["ends"] += 1
            has_returned = nomad.serves and now - truth.unknown < 30  # its tasks ran on without a client
            assert has_returned or max(truth.steady, truth.unwanted) >= opened, f"false resolved: {place}"
            opened, ended = None, now
        assert not fires or page == watcher.pages, f"the page changed its labels: {place}"
        is_flapping = fires and any(cause.startswith(FLAPPING) for *_, cause in page)
        assert not is_flapping or opened - ended < 2 * STEADY["steady"] + 40, f"no relapse: {place}"
        patience = 70 + STEADY["steady"] * is_flapping
        assert not (fires and min(truth.streak, now - truth.blind) > patience), f"page does not end: {place}"
        is_past_its_page = (
            truth.graced == now and not nomad.others and not nomad.has_check and truth.replaced - truth.blind > 0
        )
        assert not (fires and is_past_its_page and not is_flapping), f"page outlives a recovery: {place}"
        evaluated["must"] += truth.must_page
        if truth.blind == now - 1 and nomad.is_unknown and not fires and series.STATE_SECONDS in results:
            evaluated["down without a page after a gap"] += status(results)[0] == "down"
    return evaluated


@pytest.mark.slow
@pytest.mark.parametrize("part", range(3))
def test_every_page_is_true(part):
    """None is missed, false or resolved too early, and the seeds have enough outages to show it."""
    evaluated = sum((live_through(seed) for seed in SEEDS[part::3]), Counter())

    assert min(evaluated["pages"], evaluated["ends"]) >= len(SEEDS) // 6


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1074, 1075, 1091, 1452])
def test_a_page_ends_when_allocations_that_keep_crashing_serve_in_turns(seed):
    """The group serves without a break, although no allocation runs for 30 s."""
    assert live_through(seed)["ends"]


def test_checks_prove_a_recovery_only_from_the_end_of_a_short_blindness():
    assert live_through(89677)["ends"]


def test_an_outage_counts_from_the_first_gap_between_allocations_that_crash_in_turns():
    assert live_through(468109)["pages"]


def test_an_outage_that_ended_unseen_does_not_page_at_the_next_interruption():
    """The group recovers while the exporter is down, and its client disconnects just before the exporter is back."""
    assert live_through(791)["down without a page after a gap"], "this seed no longer has the scenario"


def status(results):
    """Return the state of the group and its age in whole seconds."""
    sample = results.get(series.STATE_SECONDS)
    return sample and (sample.labels[3], round(sample.value))


def compare_with_restarts(seed):
    """Compare an exporter that keeps restarting with a steady one, until Nomad drops the first task event."""
    compared = Counter()
    random = Random(seed)
    nomad = SimulatedGroup(random)
    nomad.has_check = False
    nomad.want(nomad.count)
    steady, restarted, truth = Watcher(nomad), Watcher(nomad), Truth(nomad)
    while nomad.now < 600 and all(len(task.events) < 10 for each in nomad.allocations for task in each.tasks.values()):
        if random.random() < 1 / 35:
            disturb(random, nomad, steady, truth, ("crash", "break", "heal", "deploy", "drain", "stop", "zero"))
        nomad.tick()
        events = list(nomad.events)
        results, nomad.events = steady.tick(), events
        if nomad.now % 20 == 0:
            restarted.start(restarted.saved_state())
        assert status(results) == status(restarted.tick()), f"seed {seed}, second {nomad.now}"
        assert steady.pages == restarted.pages, f"seed {seed}"
        compared[(status(results) or ("serving",))[0]] += 1
    return compared


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_an_exporter_that_keeps_restarting_has_the_same_statuses_and_records():
    compared = sum(map(compare_with_restarts, SEEDS), Counter())

    assert compared.keys() >= {"starting", "serving", "replacing", "interrupted", "down", "recovering"}


def test_a_restart_still_names_the_deadline_that_a_stopped_allocation_has_missed():
    assert compare_with_restarts(968143)["down"], "this seed no longer has the scenario"
