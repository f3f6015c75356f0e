"""What the events do to `serve`, to Alertmanager and to the service."""

from collections import Counter
from functools import lru_cache, partial
from random import Random

from telemetry.watching.polling.evaluators import ClusterEvaluation
from telemetry.watching.polling.peers import PeerReader
from tests.stories.events import Kind, Setup
from tests.telemetry.recovery.person import Mood
from tests.telemetry.recovery.world import EMPTY

FIRST_STEP_SECONDS = 3.0
"""After a start, each reader has its first result within this time. The sender does not wait for them."""
STALL_SECONDS = (2.0, 5.0)
HANG_SECONDS = 20.0
CLOCKS_APART_SECONDS = 0.037
SERVE_AWAY = (Kind.SERVE_STOPS, Kind.SERVE_CRASHES, Kind.SENDER_HANGS, Kind.STATE_LOST)
ALERTMANAGER_AWAY = (Kind.ALERTMANAGER_STOPS, Kind.ALERTMANAGER_CRASHES)


class Monitoring:
    """*active* counts the events that are in effect, by kind and target."""

    def __init__(self, world, setup):
        self.world = world
        self.processes = {"first": world.first} | ({"second": world.second} if setup is Setup.TWO_SERVES else {})
        world.second.host.ahead_seconds = CLOCKS_APART_SECONDS
        self.active = Counter()
        self._has_lost_state = set()
        self._let_senders_race()

    def actions(self):
        switched = (
            Kind.DISK_FULL,
            Kind.CLOCK_WRONG,
            Kind.TOKEN_DENIED,
            Kind.CUT_FROM_NOMAD,
            Kind.CUT_FROM_ALERTMANAGER,
            Kind.PEERS_SPLIT,
        )
        return {
            Kind.SERVICE_FAILS: self._annoy_service,
            Kind.ALERTMANAGER_RELOADS: self._reload_alertmanager,
            **dict.fromkeys(SERVE_AWAY, self._stop),
            **dict.fromkeys(ALERTMANAGER_AWAY, self._stop_alertmanager),
            **dict.fromkeys(switched, self._switch_for_a_while),
        }

    def incidents(self):
        """Return the incidents of the running processes."""
        running = (process for process in self.processes.values() if process.delivery)
        return [incident for process in running for incident in process.delivery.table.incidents.values()]

    def threads(self):
        """Yield the steps of each process, from its readers to its sender."""
        for name, process in self.processes.items():
            readers = [partial(process.step_reader, reader) for reader in process.readers]
            sends = process.delivery and not self.active[Kind.SENDER_HANGS, name]
            yield [*readers, process.delivery.step] if sends else readers

    def start(self, process, random, state=None):
        for reader in process.launch(state):
            process.delay_reader(reader, random.uniform(0.0, FIRST_STEP_SECONDS))

    def stall(self, random):
        """The leader has changed. The requests of one process hang, so it learns of that later than the other."""
        process, seconds = random.choice(list(self.processes.values())), random.uniform(*STALL_SECONDS)
        for reader in process.readers:
            if not isinstance(reader, ClusterEvaluation | PeerReader):
                process.delay_reader(reader, seconds)

    def _let_senders_race(self):
        """Two senders that run in the same step both read Alertmanager before either has posted."""
        alertmanager, region = self.world.alertmanager, self.world.region
        alerts_named = alertmanager.alerts_named
        at_this_step = lru_cache(1)(lambda _, name: alerts_named(name))
        alertmanager.alerts_named = lambda name: at_this_step(region.now, name)

    def _stop(self, event):
        process = self.processes[event.target]
        self.active[event.kind, event.target] += 1
        if event.kind is Kind.SENDER_HANGS:
            yield HANG_SECONDS
        (process.kill if event.kind in {Kind.SERVE_CRASHES, Kind.SENDER_HANGS} else process.stop)()
        if event.kind is Kind.STATE_LOST:
            self._has_lost_state.add(process)
        yield event.seconds
        self.active[event.kind, event.target] -= 1
        if not any(self.active[kind, event.target] for kind in SERVE_AWAY):
            self.start(process, Random(event.at), EMPTY if process in self._has_lost_state else None)
            self._has_lost_state.discard(process)

    def _stop_alertmanager(self, event):
        alertmanager = self.world.alertmanager
        if alertmanager.is_running:
            (alertmanager.crash if event.kind is Kind.ALERTMANAGER_CRASHES else alertmanager.stop)()
        self.active[event.kind, ""] += 1
        yield event.seconds
        self.active[event.kind, ""] -= 1
        if not any(self.active[kind, ""] for kind in ALERTMANAGER_AWAY):
            alertmanager.start()

    def _reload_alertmanager(self, _):
        if self.world.alertmanager.is_running:
            self.world.alertmanager.reload()
        yield 0.0

    def _switch_for_a_while(self, event):
        key = event.kind, event.target
        self.active[key] += 1
        if self.active[key] == 1:
            self._switch(event, is_on=True)
        yield event.seconds
        self.active[key] -= 1
        if not self.active[key]:
            self._switch(event, is_on=False)

    def _switch(self, event, *, is_on):
        world, process = self.world, self.processes.get(event.target)
        match event.kind:
            case Kind.DISK_FULL:
                process.save()
                process.is_disk_full = is_on
            case Kind.CLOCK_WRONG:
                world.first.host.ahead_seconds = float(event.target) if is_on else 0.0
            case Kind.TOKEN_DENIED:
                (world.network.deny if is_on else world.network.allow)("token")
            case Kind.CUT_FROM_NOMAD:
                (world.network.cut_off.add if is_on else world.network.cut_off.discard)(process.address)
            case Kind.CUT_FROM_ALERTMANAGER:
                process.reaches_alertmanager = not is_on
            case Kind.PEERS_SPLIT:
                world.network.is_split = is_on

    def _annoy_service(self, event):
        service = self.world.service
        if service.mood is not Mood.ACCEPTS:
            return
        mood, _, service.about = event.target.partition(" ")
        service.mood = Mood[mood]
        self.active[event.kind, event.target] += 1
        yield event.seconds
        self.active[event.kind, event.target] -= 1
        service.mood, service.about = Mood.ACCEPTS, ""
