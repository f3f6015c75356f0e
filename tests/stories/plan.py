"""Draws the events of a story from its seed.

Faults at random times would rarely meet the moments in which Outrider decides. So most troubles of the monitoring
are aimed at a page, an update or a recovery, and most relapses at such a trouble.
"""

from random import Random

from tests.stories.cluster import CACHING, DEPENDANTS, DRAINED, ON_EDGE, ON_SPOT, OTHERS, SPOT_CLIENTS, WITH_CHECKS
from tests.stories.events import Event, Kind, Plan, Setup
from tests.telemetry.recovery.person import Mood
from tests.telemetry.recovery.region import DAY

FIRST, LAST = 30.0, 700.0
"""When normal work begins and ends."""
PAGE_SECONDS, EARLY_UPDATE_SECONDS, UPDATE_SECONDS = 32.0, 30.0, 300.0
_TROUBLES = {
    Kind.SERVE_STOPS: 8,
    Kind.QUORUM_LOST: 7,
    Kind.TOKEN_DENIED: 2,
    Kind.STATE_LOST: 1,
    Kind.DISK_FULL: 1,
    Kind.CUT_FROM_NOMAD: 1,
    Kind.CLOCK_WRONG: 1,
    Kind.SERVER_DIES: 1,
    Kind.SERVICE_FAILS: 1,
}
_TROUBLES_OF = {
    Setup.NOTIFY: _TROUBLES | {Kind.SERVICE_FAILS: 3},
    Setup.ONE_SERVE: _TROUBLES | {Kind.ALERTMANAGER_STOPS: 2, Kind.CUT_FROM_ALERTMANAGER: 2},
    Setup.TWO_SERVES: _TROUBLES | {Kind.ALERTMANAGER_STOPS: 1, Kind.CUT_FROM_ALERTMANAGER: 2, Kind.PEERS_SPLIT: 2},
}
"""The weight of each trouble of the monitoring."""


def draw(seed):
    """Return the plan of *seed*. The three set-ups take turns."""
    setup = list(Setup)[seed % len(Setup)]
    planner = _Planner(Random(seed), setup)
    planner.normal_work()
    planner.outages()
    return Plan(seed, setup, tuple(sorted(planner.events, key=lambda event: event.at)))


class _Planner:
    def __init__(self, random, setup):
        self.events = []
        self._random, self._setup = random, setup
        self._serves = ("first", "second") if setup is Setup.TWO_SERVES else ("first",)

    def _add(self, at, kind, target="", seconds=0.0):
        self.events.append(Event(round(max(at, 1.0), 1), kind, target, round(seconds, 1)))

    def _between(self, *ranges):
        return self._random.uniform(*self._random.choice(ranges))

    def _is_lucky(self, chance):
        return self._random.random() < chance

    def normal_work(self):
        """The shares of failures are those of a busy real cluster."""
        random = self._random
        for at in self._times(8):
            self._add(at, Kind.DISPATCH, "fails" if self._is_lucky(0.15) else "succeeds", random.uniform(3, 10))
        for at in self._times(4):
            fate = random.choices(("passes", "fails", "is-cancelled"), (6, 2, 1))[0]
            self._add(at, Kind.BUILD, f"build-{random.getrandbits(32):08x} {fate}", random.uniform(8, 30))
        for at in self._times(1):
            fate = random.choices(("works", "never-works", "breaks"), (3, 1, 1))[0]
            self._add(at, Kind.PREVIEW, f"pr-{random.randint(1000, 9999)} {fate}", random.uniform(150, 250))
        for at in self._times(1):
            self._add(at, Kind.CANARY, "web", random.uniform(20, 90))
            self._add(at + 2, Kind.TEMPLATE_RESTARTS, "proxy", random.choice((0, 0, 0, 80)))
        for at in self._times(1):
            self._add(at, random.choice((Kind.SCALE_OUT, Kind.SCALE_TO_ZERO)), "encoder", random.uniform(30, 120))
        for at in self._times(1):
            self._add(at, Kind.UPDATE, random.choice((*OTHERS, *ON_EDGE)), random.choice((10, 10, 120, 250, 400)))
        self._add(random.uniform(FIRST, 200), random.choice((Kind.DRAIN, Kind.DRAIN, Kind.BROKEN_DRAIN)), DRAINED, 420)

    def _times(self, count):
        return sorted(self._random.uniform(FIRST, LAST) for _ in range(count))

    def outages(self):
        scenes = [
            self._wave,
            self._wave,
            self._dependency,
            self._dependency,
            self._edge_client,
            self._dozen,
            self._one_job,
        ]
        scenes.append(self._restore if self._is_lucky(0.5) else self._any_client)
        at = FIRST
        for scene in dict.fromkeys(self._random.sample(scenes, 3)):
            scene(at)
            at += self._random.uniform(70, 160)
        if self._setup is Setup.TWO_SERVES:
            self._machine(LAST + self._random.uniform(100, 160))

    def _machine(self, at):
        """The leader shares a machine with a client. Each process then finds that client dead by its own probe."""
        self._add(at, Kind.CLIENTS_DIE, "edge-1", 55)
        self._add(at + self._random.uniform(0, 1.5), Kind.LEADER_DIES, seconds=20)

    def _wave(self, at):
        jobs = self._random.sample((*OTHERS, *ON_EDGE, *ON_SPOT), self._random.randint(4, 6))
        starts = [at + self._between((0, 3), (0, 25), (0, 25), (20, 55)) for _ in jobs]
        self._course(at, dict(zip(jobs, starts, strict=True)), back_at=at + 40)

    def _dependency(self, at):
        seconds = self._between((60, 120), (120, 200), (120, 350))
        self._add(at, self._fault_of("db"), "db", seconds)
        starts = {job: at + self._random.uniform(3, 8) for job in DEPENDANTS}
        starts |= {job: at + self._random.uniform(20, seconds - 10) for job in CACHING}
        self._course(at, starts, back_at=at + seconds, cause="db")

    def _edge_client(self, at):
        self._clients(at, "edge-1", ON_EDGE)

    def _dozen(self, at):
        self._clients(at, " ".join(SPOT_CLIENTS), ON_SPOT)

    def _any_client(self, at):
        client = self._random.choice(("store-1", "client-1", "client-2"))
        self._clients(at, client, DEPENDANTS if client == "store-1" else self._random.sample(OTHERS, 2))

    def _clients(self, at, names, jobs):
        seconds = self._between((70, 150), (150, 350))
        self._add(at, Kind.CLIENTS_CUT if self._is_lucky(0.3) else Kind.CLIENTS_DIE, names, seconds)
        if self._is_lucky(0.7 if self._setup is Setup.TWO_SERVES else 0.3):
            self._add(at + self._random.uniform(0, 2), Kind.LEADER_DIES, seconds=self._random.uniform(20, 100))
        elif self._is_lucky(0.5):
            # A job of the client has failed just before, for its own reason.
            self._add(at + self._random.uniform(-15, 0), Kind.CRASH, self._random.choice(jobs), 60)
        self._course(at + 5, {job: at + self._random.uniform(5, 30) for job in jobs}, back_at=at + seconds)

    def _one_job(self, at):
        self._course(at, {self._random.choice(OTHERS): at}, back_at=at + self._between((5, 30), (45, 100)))

    def _restore(self, at):
        self._add(at, Kind.RESTORE, "fresh", self._random.uniform(120, 250))
        if self._is_lucky(0.6):
            self._add(at + 50, Kind.SERVE_STOPS, "first", 30)

    def _fault_of(self, job):
        return Kind.CHECKS_FAIL if job in WITH_CHECKS and self._is_lucky(0.5) else Kind.CRASH

    def _course(self, at, starts, *, back_at, cause=""):
        """Let the jobs fail at their *starts*. From *back_at*, they recover and relapse one by one."""
        paged = at + PAGE_SECONDS
        update = paged + UPDATE_SECONDS + self._random.choice((0.0, EARLY_UPDATE_SECONDS, EARLY_UPDATE_SECONDS))
        latecomers = sorted(start for start in starts.values() if cause and start > paged)
        if latecomers:
            update = latecomers[0] + PAGE_SECONDS + UPDATE_SECONDS
        repairs = {}
        for job, start in starts.items():
            repairs[job] = max(start + 5, back_at + self._between((0, 20), (20, 150), (20, 150), (340, 420)))
            if start in latecomers[1:]:
                repairs[job] = update + self._random.uniform(0, 150)  # Its page waits for the update.
            self._add(start, self._fault_of(job), job, repairs[job] - start)
            if self._is_lucky(0.2):
                stopped = self._random.uniform(paged, max(paged, min(repairs[job], update)))
                self._add(stopped, self._random.choice((Kind.STOP, Kind.SCALE_TO_ZERO)), job, update + 60 - stopped)
            elif self._is_lucky(0.2):
                self._relapse(job, repairs[job] + self._between((10, 35), (35, 50), (50, 200)))
        recoveries = [repair + PAGE_SECONDS for repair in repairs.values()]
        for moment in (self._random.choice((paged, paged + EARLY_UPDATE_SECONDS, *recoveries)), update):
            if moment == update and len(latecomers) > 1 and self._is_lucky(0.6):
                self._relapses(repairs, *self._restart_around(update))
            elif self._is_lucky(0.8):
                self._relapses(repairs, *self._trouble(moment, list(starts)))
        if self._setup is Setup.NOTIFY and self._is_lucky(0.3):
            mood = self._target_of(Kind.SERVICE_FAILS, "", list(starts))
            self._add(at + self._random.uniform(0, 30), Kind.SERVICE_FAILS, mood, self._between((60, 240)))
        self._answers(at, cause or self._random.choice(list(starts)))

    def _relapses(self, repairs, start, end):
        """Let some of the repaired jobs fail again during a trouble."""
        for job in (job for job, repair in repairs.items() if repair + 10 < start and self._is_lucky(0.4)):
            again = self._random.uniform(start, (2 * start + end) / 3)
            self._add(again, self._fault_of(job), job, end - again + self._between((0, 30), (60, 120)))

    def _restart_around(self, moment):
        start, end = moment - self._random.uniform(20, 60), moment + self._random.uniform(10, 40)
        for serve in self._serves:
            self._add(start, Kind.SERVE_STOPS, serve, end - start)
        return start, end

    def _relapse(self, job, at):
        self._add(at, self._fault_of(job), job, self._between((5, 30), (70, 150), (70, 150)))

    def _answers(self, at, job):
        if self._is_lucky(0.3):
            self._add(at + self._between((-20, 20), (20, 200)), Kind.SILENCE_JOB, job, self._between((60, 400)))
        # Another draw from the seed's dice would change all later events.
        dice = self._random if self._setup is Setup.NOTIFY else Random(at)
        if dice.random() < 0.5:
            acknowledged = at + dice.uniform(30, 300)
            undone_after = Random(acknowledged).choice((0, 20, 120))
            self._add(acknowledged, Kind.ACKNOWLEDGE, seconds=undone_after)

    def _trouble(self, moment, jobs):
        """Add a trouble that covers *moment*, or begins or ends close to it. Return its start and its end."""
        weights = _TROUBLES_OF[self._setup]
        [kind] = self._random.choices(list(weights), list(weights.values()))
        seconds = self._between((1, 15), (40, 90), (40, 90), (90, 200))
        if kind in {Kind.SERVER_DIES, Kind.SERVICE_FAILS, Kind.CUT_FROM_ALERTMANAGER, Kind.ALERTMANAGER_STOPS}:
            seconds += self._random.choice((0, 100))
        start = moment - seconds * self._between((0, 0), (1, 1), (0, 1), (0, 1)) + self._between((-3, 8))
        serve = self._random.choice(self._serves)
        self._add(start, kind, self._target_of(kind, serve, jobs), seconds)
        self._companions(kind, serve, start, start + seconds)
        return start, start + seconds

    def _target_of(self, kind, serve, jobs):
        match kind:
            case Kind.CLOCK_WRONG:
                return f"{self._random.choice((-2 * DAY, -2 * DAY, -600, 600, 2 * DAY)):+.0f}"
            case Kind.SERVER_DIES:
                return "server-3"
            case Kind.SERVICE_FAILS if self._setup is Setup.NOTIFY:
                about = self._random.choice(("", *jobs[:1]))
                return f"{self._random.choice(list(Mood)[1:]).name} {about}".strip()
            case Kind.SERVICE_FAILS:
                return Mood.IS_DOWN.name
        return serve if "{}" in kind.value else ""

    def _companions(self, kind, serve, start, end):
        """Add what often comes with a trouble, such as the restart that follows a power cut."""
        if kind in {Kind.QUORUM_LOST, Kind.DISK_FULL, Kind.CLOCK_WRONG, Kind.TOKEN_DENIED} and self._is_lucky(0.6):
            stopped = self._random.uniform(start - 5, (start + end) / 2)
            back = self._random.choice(
                (stopped + 5, end + self._random.uniform(2, 6), end + self._random.uniform(2, 6))
            )
            for each in self._serves if kind is Kind.QUORUM_LOST else (serve,):
                self._add(stopped, Kind.SERVE_STOPS, each, back - stopped)
        elif kind is Kind.SERVE_STOPS and self._setup is Setup.TWO_SERVES and self._is_lucky(0.5):
            other = "first" if serve == "second" else "second"
            self._add(start + self._random.uniform(-2, 2), kind, other, end - start + self._random.uniform(0, 3))
        elif kind is Kind.SERVER_DIES and self._is_lucky(0.6):
            self._add(start - 10, Kind.SILENCE_SERVER, self._random.choice(("server-2", "server-3")), end - start + 20)
