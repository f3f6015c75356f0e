"""Draws 15 minutes of a busy cluster, with dozens of events that overlap.

Faults at random times would rarely meet the moments in which Outrider decides. So most troubles of the monitoring
are aimed at a page, an update or a recovery, and most relapses at such a trouble.
"""

from tests.stories.cluster import CACHING, DEPENDANTS, DRAINED, ON_EDGE, ON_SPOT, OTHERS, SPOT_CLIENTS
from tests.stories.dice import EARLY_UPDATE_SECONDS, PAGE_SECONDS, UPDATE_SECONDS, Dice
from tests.stories.events import FOREVER, Kind, Setup
from tests.telemetry.recovery.person import Mood
from tests.telemetry.recovery.region import DAY

FIRST, LAST = 30.0, 700.0
"""When normal work begins and ends."""
_TROUBLES = {
    Kind.SERVE_STOPS: 6,
    Kind.SERVE_CRASHES: 2,
    Kind.QUORUM_LOST: 7,
    Kind.TOKEN_DENIED: 2,
    Kind.STATE_LOST: 1,
    Kind.DISK_FULL: 1,
    Kind.CUT_FROM_NOMAD: 1,
    Kind.CLOCK_WRONG: 1,
    Kind.SERVER_DIES: 1,
    Kind.SERVICE_FAILS: 1,
}
_OF_ALERTMANAGER = {
    Kind.ALERTMANAGER_STOPS: 1,
    Kind.ALERTMANAGER_CRASHES: 1,
    Kind.ALERTMANAGER_RELOADS: 1,
    Kind.CUT_FROM_ALERTMANAGER: 2,
}
_TROUBLES_OF = {
    Setup.NOTIFY: _TROUBLES | {Kind.SERVICE_FAILS: 3},
    Setup.ONE_SERVE: _TROUBLES | _OF_ALERTMANAGER,
    Setup.TWO_SERVES: _TROUBLES | _OF_ALERTMANAGER | {Kind.PEERS_SPLIT: 2},
}
"""The weight of each trouble of the monitoring."""


class BusyCluster(Dice):
    def normal_work(self):
        """The shares of failures are those of a busy real cluster."""
        random = self.random
        for at in self._times(8):
            self.add(at, Kind.DISPATCH, "fails" if self.is_lucky(0.15) else "succeeds", random.uniform(3, 10))
        for at in self._times(4):
            fate = random.choices(("passes", "fails", "is-cancelled"), (6, 2, 1))[0]
            self.add(at, Kind.BUILD, f"build-{random.getrandbits(32):08x} {fate}", random.uniform(8, 30))
        for at in self._times(1):
            fate = random.choices(("works", "never-works", "breaks"), (3, 1, 1))[0]
            self.add(at, Kind.PREVIEW, f"pr-{random.randint(1000, 9999)} {fate}", random.uniform(150, 250))
        for at in self._times(1):
            self.add(at, Kind.CANARY, "web", random.uniform(20, 90))
            self.add(at + 2, Kind.TEMPLATE_RESTARTS, "proxy", random.choice((0, 0, 0, 80)))
        for at in self._times(1):
            self.add(at, random.choice((Kind.SCALE_OUT, Kind.SCALE_TO_ZERO)), "encoder", random.uniform(30, 120))
        for at in self._times(1):
            self.add(at, Kind.UPDATE, random.choice((*OTHERS, *ON_EDGE)), random.choice((10, 10, 120, 250, 400)))
        self.add(random.uniform(FIRST, 200), random.choice((Kind.DRAIN, Kind.DRAIN, Kind.BROKEN_DRAIN)), DRAINED, 420)

    def _times(self, count):
        return sorted(self.random.uniform(FIRST, LAST) for _ in range(count))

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
        scenes.append(self._restore if self.is_lucky(0.5) else self._any_client)
        at = FIRST
        for scene in dict.fromkeys(self.random.sample(scenes, 3)):
            scene(at)
            at += self.random.uniform(70, 160)
        self.fail(self.between((LAST - 200, LAST)), self.one_of(*OTHERS, *ON_SPOT), FOREVER)
        if self.is_lucky(0.3):
            self.add(self.between((FIRST, LAST)), Kind.CLIENT_LAGS, self.one_of(*OTHERS), self.between((60, 200)))
        if self.setup is Setup.TWO_SERVES:
            self._machine(LAST + self.random.uniform(100, 160))

    def _machine(self, at):
        """The leader shares a machine with a client. Each process then finds that client dead by its own probe."""
        self.add(at, Kind.CLIENTS_DIE, "edge-1", 55)
        self.add(at + self.random.uniform(0, 1.5), Kind.LEADER_DIES, seconds=20)

    def _wave(self, at):
        jobs = self.random.sample((*OTHERS, *ON_EDGE, *ON_SPOT), self.random.randint(4, 6))
        starts = [at + self.between((0, 3), (0, 25), (0, 25), (20, 55)) for _ in jobs]
        self._course(at, dict(zip(jobs, starts, strict=True)), back_at=at + 40)

    def _dependency(self, at):
        seconds = self.between((60, 120), (120, 200), (120, 350))
        self.fail(at, "db", seconds)
        starts = {job: at + self.random.uniform(3, 8) for job in DEPENDANTS}
        starts |= {job: at + self.random.uniform(20, seconds - 10) for job in CACHING}
        self._course(at, starts, back_at=at + seconds, cause="db")

    def _edge_client(self, at):
        self._clients(at, "edge-1", ON_EDGE)

    def _dozen(self, at):
        self._clients(at, " ".join(SPOT_CLIENTS), ON_SPOT)

    def _any_client(self, at):
        client = self.random.choice(("store-1", "client-1", "client-2"))
        self._clients(at, client, DEPENDANTS if client == "store-1" else self.random.sample(OTHERS, 2))

    def _clients(self, at, names, jobs):
        seconds = self.between((70, 150), (150, 350))
        self.add(at, Kind.CLIENTS_CUT if self.is_lucky(0.3) else Kind.CLIENTS_DIE, names, seconds)
        if self.is_lucky(0.7 if self.setup is Setup.TWO_SERVES else 0.3):
            self.add(at + self.random.uniform(0, 2), Kind.LEADER_DIES, seconds=self.random.uniform(20, 100))
        elif self.is_lucky(0.5):
            # A job of the client has failed just before, for its own reason.
            self.add(at + self.random.uniform(-15, 0), Kind.CRASH, self.random.choice(jobs), 60)
        self._course(at + 5, {job: at + self.random.uniform(5, 30) for job in jobs}, back_at=at + seconds)

    def _one_job(self, at):
        self._course(at, {self.random.choice(OTHERS): at}, back_at=at + self.between((5, 30), (45, 100)))

    def _restore(self, at):
        self.add(at, Kind.RESTORE, "fresh", self.random.uniform(120, 250))
        if self.is_lucky(0.6):
            self.add(at + 50, Kind.SERVE_STOPS, "first", 30)

    def _course(self, at, starts, *, back_at, cause=""):
        """Let the jobs fail at their *starts*. From *back_at*, they recover and relapse one by one."""
        paged = at + PAGE_SECONDS
        update = paged + UPDATE_SECONDS + self.random.choice((0.0, EARLY_UPDATE_SECONDS, EARLY_UPDATE_SECONDS))
        latecomers = sorted(start for start in starts.values() if cause and start > paged)
        if latecomers:
            update = latecomers[0] + PAGE_SECONDS + UPDATE_SECONDS
        repairs = {}
        for job, start in starts.items():
            repairs[job] = max(start + 5, back_at + self.between((0, 20), (20, 150), (20, 150), (340, 420)))
            if start in latecomers[1:]:
                repairs[job] = update + self.random.uniform(0, 150)  # Its page waits for the update.
            self.fail(start, job, repairs[job] - start)
            if self.is_lucky(0.2):
                stopped = self.random.uniform(paged, max(paged, min(repairs[job], update)))
                self.add(stopped, self.random.choice((Kind.STOP, Kind.SCALE_TO_ZERO)), job, update + 60 - stopped)
            elif self.is_lucky(0.2):
                self._relapse(job, repairs[job] + self.between((10, 35), (35, 50), (50, 200)))
        recoveries = [repair + PAGE_SECONDS for repair in repairs.values()]
        for moment in (self.random.choice((paged, paged + EARLY_UPDATE_SECONDS, *recoveries)), update):
            if moment == update and len(latecomers) > 1 and self.is_lucky(0.6):
                self._relapses(repairs, *self._restart_around(update))
            elif self.is_lucky(0.8):
                self._relapses(repairs, *self._trouble(moment, list(starts)))
        if self.setup is Setup.NOTIFY and self.is_lucky(0.3):
            mood = self._target_of(Kind.SERVICE_FAILS, "", list(starts))
            self.add(at + self.random.uniform(0, 30), Kind.SERVICE_FAILS, mood, self.between((60, 240)))
        self._answers(at, cause or self.random.choice(list(starts)))

    def _relapses(self, repairs, start, end):
        """Let some of the repaired jobs fail again during a trouble."""
        for job in (job for job, repair in repairs.items() if repair + 10 < start and self.is_lucky(0.4)):
            again = self.random.uniform(start, (2 * start + end) / 3)
            self.fail(again, job, end - again + self.between((0, 30), (60, 120)))

    def _restart_around(self, moment):
        start, end = moment - self.random.uniform(20, 60), moment + self.random.uniform(10, 40)
        for serve in self.serves:
            self.add(start, Kind.SERVE_STOPS, serve, end - start)
        return start, end

    def _relapse(self, job, at):
        self.fail(at, job, self.between((5, 30), (70, 150), (70, 150)))

    def _answers(self, at, job):
        if self.is_lucky(0.3):
            kind = self.one_of(Kind.SILENCE_JOB, Kind.SILENCE_JOB, Kind.SILENCE_BY_HAND)
            self.add(at + self.between((-20, 20), (20, 200)), kind, job, self.between((60, 400)))
        if self.is_lucky(0.4):
            self.add(at + self.between((30, 300)), Kind.ACKNOWLEDGE, seconds=self.one_of(0, 20, 120))
        elif self.is_lucky(0.3):
            self.add(at + self.between((30, 300)), Kind.QUIET, job, self.between((100, 400)))

    def _trouble(self, moment, jobs):
        """Add a trouble that covers *moment*, or begins or ends close to it. Return its start and its end."""
        weights = _TROUBLES_OF[self.setup]
        [kind] = self.random.choices(list(weights), list(weights.values()))
        seconds = self.between((1, 15), (40, 90), (40, 90), (90, 200))
        if kind in {Kind.SERVER_DIES, Kind.SERVICE_FAILS, Kind.CUT_FROM_ALERTMANAGER, Kind.ALERTMANAGER_STOPS}:
            seconds += self.random.choice((0, 100))
        start = moment - seconds * self.between((0, 0), (1, 1), (0, 1), (0, 1)) + self.between((-3, 8))
        serve = self.random.choice(self.serves)
        self.add(start, kind, self._target_of(kind, serve, jobs), seconds)
        self._companions(kind, serve, start, start + seconds)
        return start, start + seconds

    def _target_of(self, kind, serve, jobs):
        match kind:
            case Kind.CLOCK_WRONG:
                return f"{self.random.choice((-2 * DAY, -2 * DAY, -600, 600, 2 * DAY)):+.0f}"
            case Kind.SERVER_DIES:
                return "server-3"
            case Kind.SERVICE_FAILS if self.setup is Setup.NOTIFY:
                about = self.random.choice(("", *jobs[:1]))
                return f"{self.random.choice(list(Mood)[1:]).name} {about}".strip()
            case Kind.SERVICE_FAILS:
                return Mood.IS_DOWN.name
        return serve if "{}" in kind.value else ""

    def _companions(self, kind, serve, start, end):
        """Add what often comes with a trouble, such as the restart that follows a power cut."""
        if kind in {Kind.QUORUM_LOST, Kind.DISK_FULL, Kind.CLOCK_WRONG, Kind.TOKEN_DENIED} and self.is_lucky(0.6):
            stopped = self.random.uniform(start - 5, (start + end) / 2)
            back = self.random.choice((stopped + 5, end + self.random.uniform(2, 6), end + self.random.uniform(2, 6)))
            for each in self.serves if kind is Kind.QUORUM_LOST else (serve,):
                self.add(stopped, Kind.SERVE_STOPS, each, back - stopped)
        elif kind is Kind.SERVE_STOPS and self.setup is Setup.TWO_SERVES and self.is_lucky(0.5):
            other = "first" if serve == "second" else "second"
            self.add(start + self.random.uniform(-2, 2), kind, other, end - start + self.random.uniform(0, 3))
        elif kind is Kind.SERVER_DIES and self.is_lucky(0.6):
            self.add(start - 10, Kind.SILENCE_SERVER, self.random.choice(("server-2", "server-3")), end - start + 20)
