"""What all ways of drawing a story share."""

from tests.stories.cluster import WITH_CHECKS
from tests.stories.events import Event, Kind, Setup

PAGE_SECONDS, EARLY_UPDATE_SECONDS, UPDATE_SECONDS = 32.0, 30.0, 300.0
"""When the product usually sends. A page comes this long after a failure, and an end this long after a repair."""


class Dice:
    """Collects the *events* of a story."""

    def __init__(self, random, setup):
        self.events = []
        self.random, self.setup = random, setup
        self.serves = ("first", "second") if setup is Setup.TWO_SERVES else ("first",)

    def add(self, at, kind, target="", seconds=0.0):
        self.events.append(Event(round(max(at, 1.0), 1), kind, target, round(seconds, 1)))

    def fail(self, at, job, seconds):
        """Let *job* crash, or fail its checks if it has any."""
        self.add(at, Kind.CHECKS_FAIL if job in WITH_CHECKS and self.is_lucky(0.5) else Kind.CRASH, job, seconds)

    def stop_all(self, at, seconds, kind=Kind.SERVE_STOPS):
        for serve in self.serves:
            self.add(at, kind, serve, seconds)

    def between(self, *ranges):
        """Return a number from one of the *ranges*."""
        return self.random.uniform(*self.random.choice(ranges))

    def one_of(self, *choices):
        return self.random.choice(choices)

    def is_lucky(self, chance):
        return self.random.random() < chance
