"""The simulated region, two `serve` processes with the product's readers and judges, and Prometheus' rule."""

from collections import deque
from contextlib import contextmanager
from dataclasses import replace
from random import Random
from typing import NamedTuple

from compose.settings.backend import Login
from telemetry.catalogue.verdicts import ALERT, ALERT_JUDGED
from telemetry.exporting.poller import Poller
from telemetry.exporting.polling.judges import ClusterJudge
from telemetry.exporting.polling.peers import state_for_peer, with_peers
from telemetry.exporting.polling.readers import Reading
from telemetry.exporting.state.board import Board
from telemetry.exporting.state.journal import Journal
from telemetry.exporting.state.memory import Memory, decoded, encoded
from telemetry.exporting.state.region_clock import RegionClock
from telemetry.exporting.state.settings import ConsulSettings, ExporterSettings, PrometheusWatch
from telemetry.judging.alerts import BY_NAME, MEMORY_SECONDS, Thresholds
from telemetry.scrape.description import Target
from tests.places import PLACE
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.network import CONSUL, Network
from tests.telemetry.recovery.region import START, Region

TICK_SECONDS = 5.0
"""Each reader steps at most once in a tick. It is also the interval of scrapes and of rule evaluations."""
OVERLAP_SECONDS = 15.0
"""`$overlap` of the rules is 12 s at that interval, which is three scrapes."""
SETTLE_SECONDS = 30.0
"""After a leap of the clock, a process needs this long to trust its view again."""
EMPTY = encoded(Memory())
THRESHOLDS = Thresholds(
    {(name, "for"): 60.0 for name, alert in BY_NAME.items() if alert.hold_seconds > 120}
    | {
        ("NomadDeploymentStuck", "promotion"): 90.0,
        ("NomadAllocationNotStarting", "patience"): 60.0,
        ("NomadJobAtMaximum", "patience"): 60.0,
        ("NomadPeriodicJobMissed", "patience"): 30.0,
        ("NomadBatchJobSlow", "least"): 60.0,
        ("NomadBatchJobNotStarting", "patience"): 60.0,
        ("NomadPeriodicJobBlocked", "patience"): 30.0,
    }
)
"""Long waits are shortened, because each simulated second costs processor time."""
_ADDRESSES = {"first": "192.0.2.201:9464", "second": "192.0.2.202:9464"}


class Process:
    """One `serve`. *state* is the content of its state file."""

    def __init__(self, name, network, random):
        self.name, self.state, self.board, self.readers = name, EMPTY, None, []
        self._network, self._random, self._region = network, random, network.region
        self._settings = ExporterSettings(
            servers=tuple(Target(name=each.name, address=f"{each.host}:4646") for each in self._region.servers),
            expected_servers=len(self._region.servers),
            consul=ConsulSettings(server=CONSUL),
            peers=tuple(f"http://{each}/state" for each in _ADDRESSES.values()),
            thresholds=THRESHOLDS,
            prometheus=PrometheusWatch(urls=("http://192.0.2.203:9090",), login=Login(), query="", scraped_seconds=22),
            scrape_seconds=TICK_SECONDS,
            evaluation_seconds=TICK_SECONDS,
        )

    def start(self, state=None):
        """Start as `RegionExporter` does. The first steps come in any order, as those of threads do."""
        settings = replace(self._settings, memory=decoded(state or self.state))
        clock = self._clock = RegionClock(self._region, len(settings.servers))
        board = self.board = Board(replace(settings, memory=with_peers(settings)), clock.monotonic(), clock.wall())
        readers = [each for _, each in Poller.readers(settings, Reading(board, Journal(), clock))]
        self.readers = sorted(readers, key=lambda each: isinstance(each, ClusterJudge))
        self._due = dict.fromkeys(self.readers, 0.0)
        self._network.peers[_ADDRESSES[self.name]] = lambda query: state_for_peer(board, query)
        for reader in self._random.sample(readers, len(readers)):
            self._due[reader] = clock.monotonic() + reader.step()

    def stop(self):
        if self.board:
            self.state = self.saved()
            del self._network.peers[_ADDRESSES[self.name]]
            for reader in self.readers:
                reader.close()
        self.board, self.readers = None, []

    def saved(self):
        return encoded(self.board.memory())

    def step(self):
        now = self._region.monotonic()
        for reader in self.readers:
            if self._due[reader] <= now:
                self._due[reader] = now + reader.step()

    def scrape(self):
        return self.board.records(self._clock.wall()) if self.board else []


class Firing(NamedTuple):
    """What Alertmanager receives. *identity* has the labels that are not empty."""

    identity: frozenset[tuple[str, str]]
    cause: str


class Prometheus:
    """Evaluates `DEFINITION` of tests/alert_rules/test_open_records.py, with which the rules are compared there."""

    def __init__(self):
        self._records = {}
        """The time, the value and the last increase of each series of `outrider_alert`."""
        self._recent = deque()
        self._judged = {}
        """The time and the value of each judgement that is older than the overlap, by alert and process."""

    def scrape(self, instance, samples, now):
        judged = {}
        for metric, value, labels in samples:
            if metric is ALERT:
                before = self._records.get((instance, labels), (now, value))
                self._records[instance, labels] = now, value, value - before[1]
            elif metric is ALERT_JUDGED:
                judged[labels[0], instance] = now, value
        self._recent.append((now, judged))

    def evaluate(self, now):
        """Return the cause of each firing alert, by its identity."""
        while self._recent and self._recent[0][0] <= now - OVERLAP_SECONDS:
            self._judged |= self._recent.popleft()[1]
        self._records = {key: each for key, each in self._records.items() if now - each[0] < MEMORY_SECONDS}
        firing = {}
        for (instance, values), (at, value, increase) in sorted(self._records.items(), key=lambda each: each[1][1]):
            is_own = BY_NAME[values[0]].is_own
            judgements = (
                self._judged.get((values[0], each), (0, 0)) for each in ([instance] if is_own else _ADDRESSES)
            )
            judged = max((each for at, each in judgements if now - at < MEMORY_SECONDS + OVERLAP_SECONDS), default=0)
            if value >= judged or (at == now and increase > 0 and not is_own):
                labels = dict(zip(ALERT.labels, values, strict=True), instance=instance * is_own, argument="", text="")
                cause = labels.pop("cause")
                firing[frozenset(each for each in labels.items() if each[1])] = cause
        return firing


class World:
    """Steps everything. *watch* is called after each evaluation of the rules."""

    def __init__(self, seed):
        self.random = Random(seed)
        self.region = Region(Random(self.random.random()))
        self.network = Network(self.region)
        self.first, self.second = (Process(name, self.network, self.random) for name in _ADDRESSES)
        self.prometheus, self.firing = Prometheus(), {}
        self.watch = lambda: None
        self.steps = deque([f"seed {seed}"], maxlen=200)
        Job(self.region, "bystander", namespace="default").submit()
        self.region.advance(600.0)

    def note(self, text):
        self.steps.append(f"{self.region.now - START:8.0f} s  {text}")

    def run(self, seconds):
        for _ in range(round(seconds / TICK_SECONDS)):
            self._tick(TICK_SECONDS)

    def run_until(self, condition, seconds):
        """Return whether *condition* became true within *seconds*."""
        end = self.region.now + seconds
        while not condition() and self.region.now < end:
            self._tick(TICK_SECONDS)
        return bool(condition())

    def leap(self, seconds, stride=1_800.0):
        """Pass a long time cheaply. The region lives through all of it; the processes wake once in each *stride*."""
        end = self.region.now + seconds
        while (left := end - self.region.now) > 2 * SETTLE_SECONDS:
            self._tick((min(left, stride) - SETTLE_SECONDS) // TICK_SECONDS * TICK_SECONDS)
            self.run(SETTLE_SECONDS)
        self.run(left)

    def alerts(self, labels):
        """Return the firing alerts that have *labels*."""
        return [Firing(*each) for each in self.firing.items() if each[0].issuperset(labels.items())]

    def records(self, labels):
        """Return the first process's stored records that have *labels*."""
        wanted = {each for each in labels.items() if each[0] != "instance"}
        stored = decoded(self.first.saved()).records
        return [each for each in stored if wanted.issubset(zip(ALERT.labels, each.labels(PLACE), strict=True))]

    def _tick(self, seconds):
        self.region.advance(seconds)
        for process in (self.first, self.second):
            process.step()
            self.prometheus.scrape(process.name, process.scrape(), self.region.now)
        before, self.firing = self.firing, self.prometheus.evaluate(self.region.now)
        for word, changed in (("fires", self.firing.keys() - before), ("resolves", before.keys() - self.firing)):
            for each in sorted(changed, key=sorted)[:5]:
                self.note(f"    {word}: {dict(sorted(each))} {self.firing.get(each, '')}")
        self.watch()


@contextmanager
def living(seed):
    """Yield a world whose first process runs. A failure shows the seed and the steps."""
    world = World(seed)
    with world.network.installed():
        try:
            world.first.start()
            yield world
        except Exception as error:
            error.add_note("\n".join(dict.fromkeys((f"seed {seed}", *world.steps))))
            raise
