"""The simulated region, two `serve` processes with the product's code from readers to senders, and the person."""

from collections import deque
from contextlib import contextmanager
from dataclasses import replace
from enum import Enum
from random import Random
from typing import NamedTuple

from compose.settings.backend import Login
from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.thresholds import Thresholds
from telemetry.catalogue.verdicts import SUBJECTS
from telemetry.scrape.description import Target
from telemetry.watching.poller import Poller
from telemetry.watching.polling.evaluators import ClusterEvaluation
from telemetry.watching.polling.peers import state_for_peer, with_peers
from telemetry.watching.polling.readers import Reading
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.journal import Journal
from telemetry.watching.state.region_clock import RegionClock
from telemetry.watching.state.saved_state import SavedState, decoded, encoded
from telemetry.watching.state.series import Expiry
from telemetry.watching.state.settings import ExporterSettings, PrometheusWatch
from telemetry.watching.state.sources import ConsulSettings
from tests.harness.alertmanager_model import Alertmanager
from tests.telemetry.recovery.chat import Chat
from tests.telemetry.recovery.delivery import Direct, Standalone
from tests.telemetry.recovery.installations import ONE_RECEIVER
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.network import CONSUL, Network
from tests.telemetry.recovery.person import Person, Service
from tests.telemetry.recovery.region import START, Region
from tests.telemetry.recovery.webhook import Webhook

TICK_SECONDS = 5.0
"""Each reader steps at most once in a tick. It is also the interval of scrapes and of rule evaluations."""
SETTLE_SECONDS = 30.0
"""After a leap of the clock, a process needs this long to trust its view again."""
EMPTY = encoded(SavedState())
THRESHOLDS = Thresholds(
    {(name, "for"): 60.0 for name, alert in BY_NAME.items() if alert.for_seconds > 120}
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


class Delivery(Enum):
    """The way from a record to the person."""

    DIRECT = "direct"
    NOTIFY = "notify"
    UNINHIBITED = "uninhibited"
    """Through an Alertmanager without inhibit rules, for an alert that a worse one hides."""


class HostClock:
    """The clock of the machine of a `serve`, which can be wrong."""

    def __init__(self, region):
        self.ahead_seconds = 0.0
        self.monotonic = region.monotonic
        self._region = region

    def wall(self):
        return self._region.wall() + self.ahead_seconds


class Process:
    """One `serve`. *state* is the content of its state file. *deliver* starts its delivery from the stored file."""

    def __init__(self, name, network, random, deliver, *, is_standalone=False):
        self.name, self.state, self.region_state, self.readers = name, EMPTY, None, []
        self.address, self.peers = _ADDRESSES[name], set(_ADDRESSES) - {name}
        self.reaches_alertmanager = True
        self.is_disk_full = self.has_stop_mark = False
        self.region, self.host = network.region, HostClock(network.region)
        self.delivery, self._deliver, self._delivery_file = None, deliver, b""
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
            is_standalone=is_standalone,
        )

    def restart_with(self, **settings):
        """Use these fields of `ExporterSettings` from now on. A stopped process stays stopped."""
        self._settings = replace(self._settings, **settings)
        if self.region_state:
            self.stop()
            self.start()

    def start(self, state=None):
        """Start as `RegionExporter` does. The first steps come in any order, as those of threads do.

        With another *state*, the process has lost what it has sent.
        """
        for reader in self._random.sample(self.launch(state), len(self.readers)):
            self.step_reader(reader)

    def launch(self, state=None):
        """Start without a first step, and return the readers."""
        self._network.caller = self.address
        settings = replace(self._settings, saved_state=decoded(state or self.state))
        clock = self.clock = RegionClock(self.host, len(settings.servers))
        region_state = self.region_state = RegionState(
            replace(settings, saved_state=with_peers(settings)), clock.monotonic(), clock.wall()
        )
        readers = [each for _, each in Poller.readers(settings, Reading(region_state, Journal(), clock))]
        self.readers = sorted(readers, key=lambda each: isinstance(each, ClusterEvaluation))
        self._due = dict.fromkeys(self.readers, 0.0)
        self._network.peers[self.address] = lambda query: state_for_peer(region_state, query)
        self.delivery = self._deliver(self, b"" if state else self._delivery_file)
        return readers

    def save(self):
        """Write the files, unless the disk is full."""
        if self.region_state and not self.is_disk_full:
            self.state = self.saved()
            self._delivery_file = self.delivery.saved() if self.delivery else b""

    def stop(self):
        if self.delivery:
            self.delivery.stop()
        self._end()

    def kill(self):
        """End without a clean stop, just after the periodic save."""
        if self.delivery:
            self.delivery.kill()
        self._end()

    def _end(self):
        self.save()
        if self.region_state:
            del self._network.peers[self.address]
            for reader in self.readers:
                reader.close()
        self.region_state, self.readers, self.delivery = None, [], None

    def saved(self):
        return encoded(self.region_state.saved_state())

    def step(self):
        if self.region_state:
            self.shake_hands()
            for name, trouble in self._network.troubles.items():
                setattr(self.region_state.troubles, name, trouble)
        for reader in self.readers:
            self.step_reader(reader)
        if self.delivery:
            self.delivery.step()

    def step_reader(self, reader):
        now = self._region.monotonic()
        if self._due[reader] <= now:
            self._network.caller = self.address
            self._due[reader] = now + reader.step()

    def delay_reader(self, reader, seconds):
        self._due[reader] = self._region.monotonic() + seconds

    def shake_hands(self):
        """Report the certificates as `ServerReader` does. The simulated network has no TLS."""
        ahead = self._region.monotonic() - self._region.wall()
        for server in self._region.servers:
            authority = server.authority_ends_at and server.authority_ends_at + ahead
            is_reached = server.is_up and "network" not in self._network.denied
            expiry = Expiry(server.certificate_ends_at + ahead, authority) if is_reached else None
            self.region_state.certified(server.name, expiry)


class Firing(NamedTuple):
    """An alert that the person knows as open. *identity* has the labels that are not empty."""

    identity: frozenset[tuple[str, str]]
    cause: str


class World:
    """Steps everything. *watch* is called after each tick."""

    def __init__(self, seed, delivery=Delivery.DIRECT, installation=ONE_RECEIVER, **traits):
        """*traits* are options of the simulated Alertmanager."""
        self.random, self.delivery, self.installation = Random(seed), delivery, installation
        self.region = Region(Random(self.random.random()))
        self.network = Network(self.region)
        self.person, self.team, self.service = Person(), Person(), Service()
        sections = {"inhibit_rules": []} if delivery is Delivery.UNINHIBITED else installation.sections
        chat = Chat(self.service, self.person, self.team)
        rules = None if installation.sections else installation.settings.rules
        self.alertmanager = Alertmanager(rules, self.region, chat.notify, **traits, **sections)
        self.webhook = Webhook(self.region, self.service, self.person)
        self.first, self.second = (
            Process(name, self.network, self.random, self._deliver, is_standalone=delivery is Delivery.NOTIFY)
            for name in _ADDRESSES
        )
        self.firing = {}
        self.watch = lambda: None
        self.steps = deque([f"seed {seed}"], maxlen=400)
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
        return [
            each for each in stored if wanted <= {("alert", each.alert), *zip(SUBJECTS, each.subjects, strict=True)}
        ]

    def _deliver(self, process, file):
        if self.delivery is not Delivery.NOTIFY:
            return Direct(process, file, self.installation, self.alertmanager)
        return Standalone(process, file, self.installation) if process is self.first else None

    def _known_to_the_person(self):
        self.alertmanager.step()
        return {alert.identity: alert.text for alert in self.person.open_alerts()}

    def _tick(self, seconds):
        self.region.advance(seconds)
        for process in (self.first, self.second):
            process.step()
        before, self.firing = self.firing, self._known_to_the_person()
        for word, changed in (("fires", self.firing.keys() - before), ("resolves", before.keys() - self.firing)):
            for each in sorted(changed, key=sorted)[:5]:
                self.note(f"    {word}: {dict(sorted(each))} {self.firing.get(each, ''):.200}")
        self.watch()


@contextmanager
def living(seed, delivery=Delivery.DIRECT, installation=ONE_RECEIVER):
    """Yield a world whose first process runs. A failure shows the seed and the steps."""
    world = World(seed, delivery, installation)
    with world.network.installed(), world.webhook.installed():
        try:
            world.first.start()
            yield world
        except Exception as error:
            error.add_note("\n".join(dict.fromkeys((f"seed {seed}", *world.steps))))
            raise
        finally:
            world.first.stop()
