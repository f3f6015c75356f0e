"""The events of a story. They are plain values, so a story can be cut down, printed and kept as a test."""

from enum import Enum
from typing import NamedTuple

FOREVER = 100_000.0
"""An event of this length goes on through the calm period."""


class Setup(Enum):
    """How a story is watched."""

    NOTIFY = "serve --notify"
    ONE_SERVE = "one serve and Alertmanager"
    TWO_SERVES = "two serve processes and Alertmanager"


class Routes(Enum):
    """Who has written the routes of Alertmanager."""

    GENERATED = "the generated routes"
    OWN_FOR_TEAM = "the team's own route"
    OWN = "only the user's own routes"


class Kind(Enum):
    """The value describes an event, with its target in place of `{}`."""

    CRASH = "{} crashes"
    CHECKS_FAIL = "{} fails its checks"
    BROKEN_DRAIN = "{} is drained, and its replacements fail their checks"
    HALF_CRASH = "half of the allocations of {} crash"
    HALF_FAIL_CHECKS = "half of the allocations of {} fail their checks"
    TOO_LOW_A_COUNT = "{} is scaled below its min_serving"
    RESTORE = "a restored snapshot lacks the new job {}"

    CLIENTS_DIE = "the clients {} die"
    CLIENTS_CUT = "the clients {} are cut off from the servers"
    CLIENT_LAGS = "the task updates of the client of {} arrive a minute late"
    SERVER_DIES = "{} dies"
    LEADER_DIES = "the leader dies"
    QUORUM_LOST = "two servers die"

    SERVE_STOPS = "the {} serve stops"
    SERVE_CRASHES = "the {} serve is killed"
    SENDER_HANGS = "the sender of the {} serve hangs, and the process is soon killed"
    STATE_LOST = "the {} serve stops, and loses its state"
    DISK_FULL = "the state disk of the {} serve is full"
    CLOCK_WRONG = "the clock of the first serve is {} s off"
    TOKEN_DENIED = "the token is denied"
    CUT_FROM_NOMAD = "the {} serve reaches no agent"
    CUT_FROM_ALERTMANAGER = "the {} serve cannot reach Alertmanager"
    PEERS_SPLIT = "the two serve processes cannot reach each other"
    ALERTMANAGER_STOPS = "Alertmanager stops"
    ALERTMANAGER_CRASHES = "Alertmanager is killed"
    ALERTMANAGER_RELOADS = "Alertmanager reloads"
    SERVICE_FAILS = "the service is in the mood {}"

    SILENCE_JOB = "a person silences the job {}"
    SILENCE_SERVER = "a person silences {} with its risk"
    SILENCE_BY_HAND = "a person adds a silence for exported_job={} in Alertmanager"
    ACKNOWLEDGE = "a person acknowledges {}"
    QUIET = "a person asks for a quiet hour about {}"
    """The hour is as long as the event. Without a target, both answer every open incident."""

    STOP = "{} is stopped"
    SCALE_TO_ZERO = "{} is scaled to zero"
    SCALE_OUT = "{} is scaled out"
    UPDATE = "{} is replaced by a version that starts slowly"
    CANARY = "{} has a canary that waits for its promotion"
    DRAIN = "{} is drained"
    TEMPLATE_RESTARTS = "a template keeps restarting {}"
    PREVIEW = "the preview {} exists, and is then purged"
    BUILD = "the build {} runs"
    DISPATCH = "a run is dispatched, which {}"


_WORK = {Kind.UPDATE, Kind.PREVIEW, Kind.BUILD, Kind.DISPATCH}


class Event(NamedTuple):
    """It begins *at* this second of the story, and is undone after *seconds*."""

    at: float
    kind: Kind
    target: str = ""
    seconds: float = 0.0

    def until(self, end):
        """Return it without its part after *end*, unless it is normal work or lasts for good."""
        if self.kind in _WORK or self.seconds == FOREVER:
            return self
        return self._replace(seconds=min(self.seconds, round(end - self.at, 1)))

    def __str__(self):
        text = self.kind.value.format(self.target or "everything")
        if self.seconds == FOREVER:
            return f"{text}, for good"
        return f"{text}, for {self.seconds:g} s" if self.seconds else text

    def __repr__(self):
        seconds = "FOREVER" if self.seconds == FOREVER else f"{self.seconds:g}"
        return f'Event({self.at:g}, Kind.{self.kind.name}, "{self.target}", {seconds})'


class Plan(NamedTuple):
    """*seed* decides the steps of time, and the order of the threads."""

    seed: int
    setup: Setup
    events: tuple[Event, ...]
    routes: Routes = Routes.GENERATED
    calm_from: float = 0.0
    """The calm period begins after the last event, and not before this second."""

    def until(self, end):
        """Return the plan whose calm period begins at *end*. Each fault, trouble and silence is undone by then."""
        begun = (event for event in self.events if event.at < end)
        return self._replace(events=tuple(event.until(end) for event in begun), calm_from=end)

    def __str__(self):
        routes = "" if self.setup is Setup.NOTIFY else f", with {self.routes.value}"
        return f"seed {self.seed}, {self.setup.value}{routes}"
