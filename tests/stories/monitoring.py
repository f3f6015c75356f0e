"""What the events do to `serve`, to Alertmanager and to the service, and how people answer."""

from collections import Counter
from contextlib import suppress
from functools import lru_cache
from random import Random

from msgspec.structs import replace

from compose.alertmanager.maintenance import Where, plan_agent, plan_job
from compose.serve.answering.answers import NotAnswered
from compose.serve.answering.links import query_in
from compose.serve.answering.silences import SilenceKind, new_silence
from telemetry.watching.polling.evaluators import ClusterEvaluation
from telemetry.watching.polling.peers import PeerReader
from tests.stories.cluster import NAMESPACE
from tests.stories.events import Kind, Setup
from tests.telemetry.recovery.delivery import SETTINGS
from tests.telemetry.recovery.person import Mood
from tests.telemetry.recovery.world import EMPTY

FIRST_STEP_SECONDS = 3.0
"""After a start, each reader has its first result within this time. The sender does not wait for them."""
STALL_SECONDS = (2.0, 5.0)
CLOCKS_APART_SECONDS = 0.037
UNDONE = "undone acknowledgement"
_PERSON = "the operator"


class Monitoring:
    """*active* counts the events that are in effect, by kind and target. *answers* has those of people that worked."""

    def __init__(self, world, setup):
        self.world = world
        self.processes = {"first": world.first} | ({"second": world.second} if setup is Setup.TWO_SERVES else {})
        world.second.host.ahead_seconds = CLOCKS_APART_SECONDS
        self.active = Counter()
        self.answers = Counter()
        self._setup = setup
        self._has_lost_state = set()
        self._let_senders_race()

    def actions(self):
        troubles = {
            Kind.SERVE_STOPS: self._stop,
            Kind.STATE_LOST: self._stop,
            Kind.SERVICE_FAILS: self._annoy_service,
            Kind.SILENCE_JOB: self._silence,
            Kind.SILENCE_SERVER: self._silence,
            Kind.ACKNOWLEDGE: self._acknowledge,
        }
        switched = (
            Kind.DISK_FULL,
            Kind.CLOCK_WRONG,
            Kind.TOKEN_DENIED,
            Kind.CUT_FROM_NOMAD,
            Kind.CUT_FROM_ALERTMANAGER,
            Kind.PEERS_SPLIT,
            Kind.ALERTMANAGER_STOPS,
        )
        return troubles | dict.fromkeys(switched, self._switch_for_a_while)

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
        process.stop()
        if event.kind is Kind.STATE_LOST:
            self._has_lost_state.add(process)
        yield event.seconds
        self.active[event.kind, event.target] -= 1
        if not self.active[Kind.SERVE_STOPS, event.target] and not self.active[Kind.STATE_LOST, event.target]:
            self.start(process, Random(event.at), EMPTY if process in self._has_lost_state else None)
            self._has_lost_state.discard(process)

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
            case Kind.ALERTMANAGER_STOPS:
                (world.alertmanager.stop if is_on else world.alertmanager.start)()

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

    def _silence(self, event):
        is_added = (
            self._silence_in_serve(event) if self._setup is Setup.NOTIFY else self._silence_in_alertmanager(event)
        )
        if is_added:
            self.answers[event.kind] += 1
            self.active[event.kind, event.target] += 1
            yield event.seconds
            self.active[event.kind, event.target] -= 1

    def _silence_in_serve(self, event):
        if self.world.first.delivery is None:
            return False
        answers = self.world.first.delivery.notifier.answers
        if event.kind is Kind.SILENCE_JOB:
            silence = new_silence(SilenceKind.JOB, (NAMESPACE, event.target), answers.now(), event.seconds, _PERSON)
        else:
            silence = new_silence(SilenceKind.AGENT, (event.target,), answers.now(), event.seconds, _PERSON)
            silence = replace(silence, with_risk=True)
        with suppress(NotAnswered):  # With a full disk, it applies all the same.
            answers.add(silence)
        return True

    def _silence_in_alertmanager(self, event):
        if not self.world.alertmanager.is_running:
            return False
        if event.kind is Kind.SILENCE_JOB:
            plan = plan_job(SETTINGS, NAMESPACE, event.target, Where())
        else:
            plan = plan_agent(SETTINGS, event.target, Where(), with_risk=True)
        for _, matchers in plan.silences:
            self.world.alertmanager.silence(matchers, event.seconds)
        return True

    def _acknowledge(self, event):
        """If the event has a duration, the person then undoes it."""
        person = self.world.person
        links = {message.key: message.link for message in person.received}
        queries = [query_in(links[key]) for key in sorted(person.open)]
        process = Random(event.at).choice(list(self.processes.values()))
        count = self._answer(process, "acknowledge", queries)
        self.answers[event.kind] += count
        self.active[event.kind, event.target] += count
        yield event.seconds
        if event.seconds:
            self.active[event.kind, event.target] -= count
            self.answers[UNDONE] += self._answer(process, "undo_acknowledgement", queries)

    def _answer(self, process, button, queries):
        """Open each link at *process*, and press *button*. Return how often that has worked."""
        count = 0
        for query in queries if process.delivery else ():
            answers = process.delivery.answers
            if state := answers.of_link(query):
                with suppress(NotAnswered):
                    getattr(answers, button)(state.key, _PERSON)
                    count += 1
        return count
