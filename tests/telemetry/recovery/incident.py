"""One case in one world: its fault, the loss of its evidence, and its end."""

from contextlib import contextmanager

from telemetry.alerting.alerts import BY_NAME
from tests.telemetry.recovery.network import SOURCES
from tests.telemetry.recovery.world import EMPTY, TICK_SECONDS

HEALTHY_SECONDS = 50.0
"""Long enough for a group to count as serving, and for a process without state to finish its warm-up."""
FORGOTTEN_SECONDS = 90.0
"""The product keeps no answer of Nomad for this long."""
RESOLVED_SECONDS = 100.0
"""The promised time from a recovery to its "resolved"."""
WARNING_RESOLVED_SECONDS = 125.0
"""A warning can fire for a minute after its end, and its group is notified once a minute."""
FINE_SECONDS = 400.0
"""The clock leaps over the rest of a longer wait."""


class Incident:
    """Sets up the healthy subject of *case*."""

    def __init__(self, world, case, name="web"):
        self.world, self.case = world, case
        world.note(f"set up {case.name} as {name}")
        self._began_at = world.region.now
        for process in (world.first, world.second) if case.settings else ():
            process.restart_with(**case.settings)
        self._script = case.script(world.region, world.network, name)
        self.subject = next(self._script)
        self.labels = case.labels(self.subject)
        if BY_NAME[case.alert].subject:
            self.labels.pop("instance", None)  # Both processes share such an alert.
        world.run(HEALTHY_SECONDS)
        self._healthy_state = world.first.saved()

    def alerts(self):
        return self.world.alerts(self.labels)

    def open(self, patience=0.0):
        """Break the subject, and assert that the alert fires in time, or at most *patience* seconds late."""
        assert [] == self.alerts(), "the alert fires before the fault"
        self.world.note("break")
        next(self._script)
        seconds = self.case.opens + patience
        assert self.world.run_until(self.alerts, seconds), f"no alert within {seconds} s"

    def repair(self):
        self.world.note("repair")
        next(self._script, None)

    def expect_end(self, ending, seconds):
        """Assert that the record ends within *seconds* and says why, and that the person learns of it in time."""
        world = self.world
        fine = min(seconds, FINE_SECONDS)
        if seconds > fine:
            world.leap(seconds - fine)
        has_ended = world.run_until(lambda: [ending] == self._endings(), fine + TICK_SECONDS)
        assert has_ended, f"the alert has not ended after {seconds} s; the stored endings are {self._endings()}"
        delivery_seconds = RESOLVED_SECONDS if BY_NAME[self.case.alert].is_critical else WARNING_RESOLVED_SECONDS
        assert world.run_until(lambda: not self.alerts(), delivery_seconds), 'no "resolved" arrived'
        assert [ending] == self._endings(), f"the stored endings are {self._endings()}"

    def _endings(self):
        return [each.ending for each in self.world.records(self.labels) if each.opened_at >= self._began_at]

    @contextmanager
    def unchanged(self):
        """Assert after each evaluation that the same alerts fire."""
        identities = {each.identity for each in self.alerts()}

        def watch():
            found = {each.identity for each in self.alerts()}
            assert identities <= found, "the alert resolved without a repair"
            assert identities == found, "the fault opened another alert"

        self.world.watch = watch
        yield
        self.world.watch = lambda: None

    def lose_evidence(self):
        """Take every step that removes evidence, in a random order. Up to two happen while an answer is withheld."""
        world, random = self.world, self.world.random
        steps = [self._collect, self._collect, self._restart, self._restart, self._empty_peer, self._stale_peer]
        steps += [self._hand_over]
        random.shuffle(steps)
        blocks = [self._denied(self.case.source), self._denied(random.choice(SOURCES))]
        blocks += [self._crowded()] if self.case.crowd else []
        random.shuffle(blocks)
        for block in blocks:
            self._take(steps, random.randint(0, 2))
            with block:
                end = world.region.now + FORGOTTEN_SECONDS
                world.run(random.choice((0, 10, 35)))
                self._take(steps, random.randint(0, 2))
                world.run(end - world.region.now)
        self._take(steps, len(steps))
        world.run(HEALTHY_SECONDS)

    def _take(self, steps, count):
        for _ in range(min(count, len(steps))):
            steps.pop()()
            self.world.run(self.world.random.choice((5, 20, 35)))

    @contextmanager
    def _denied(self, source):
        network = self.world.network
        is_the_fault = source in network.denied
        self.world.note(f"deny {source}")
        network.deny(source)
        yield
        if not is_the_fault:
            self.world.note(f"allow {source}")
            network.allow(source)

    @contextmanager
    def _crowded(self):
        self.world.note("cut the list")
        self.case.crowd(self.world.region, True)
        yield
        self.world.note("the list is whole again")
        self.case.crowd(self.world.region, False)

    def _collect(self):
        self.world.note("nomad system gc")
        self.world.region.collect(is_forced=True)

    def _restart(self):
        """Restart the first process with only its state file."""
        world = self.world
        world.note("stop both processes")
        world.second.stop()
        world.first.stop()
        world.run(world.random.choice((0, 10, 60)))
        world.note("start the first process")
        world.first.start()

    def _empty_peer(self):
        self._start_peer("no", EMPTY)

    def _stale_peer(self):
        self._start_peer("an old", self._healthy_state)

    def _start_peer(self, adjective, state):
        """Start the second process, either beside the first one or just before it."""
        world, is_ahead = self.world, self.world.random.random() < 0.7
        world.note(f"start the second process with {adjective} state" + ", just before the first" * is_ahead)
        world.second.stop()
        if is_ahead:
            world.first.stop()
        world.second.start(state)
        if is_ahead:
            world.run(TICK_SECONDS)
            world.first.start()

    def _hand_over(self):
        """Restart each process while the other one runs."""
        world = self.world
        world.note("restart the second process")
        world.second.stop()
        world.second.start()
        world.run(10)
        world.note("stop the first process")
        world.first.stop()
        world.run(world.random.choice((5, HEALTHY_SECONDS + 15)))
        world.note("start the first process")
        world.first.start()
