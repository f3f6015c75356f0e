"""Routine operations that must not alert, in a random order that a seed reproduces.

`ChurnPlan` is pure and chooses the operations. `Churn` applies them to a stage and counts the notifications.
"""

import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum

from compose.lab.local.cluster import LocalError
from telemetry.apis.nomad_api import ApiError
from telemetry.shared.clock import Clock
from tests.drill.actions import RollingRestart
from tests.drill.fault import LEADER
from tests.drill.jobs import batch_job, canary_job, checked_job, job, periodic_job, proxy_job
from tests.drill.local_stage import LocalStage
from tests.drill.pause import Stopped

ELECTIONS_MAX = 3
"""The rules tolerate this many elections in ten minutes."""
MEMORY_SECONDS = 630.0
"""The rules' look-back window for elections, plus a margin."""
AWAY_SECONDS = (8.0, 11.0)
"""How long a process stays down. Including startup, it is back within 15 s."""
PAUSE_SECONDS = (5.0, 30.0)
"""The pause between two operations."""
_RESTART_SECONDS = 8.0
_COUNT_MAX = 6
DRAIN_DEADLINE_SECONDS = 30.0
_DRAIN_SECONDS_MAX = 90.0
"""Timeout for a drain: its deadline, plus time for tasks to stop on a busy machine."""
_LAST_SECONDS = 30.0
"""The wait after the last operation. With one-second intervals, any false alert arrives within this time."""


class Deed(Enum):
    """A routine operation. The value is its name in the output."""

    FAIL_OVER = "kill the leader, back soon"
    TRANSFER = "let the leader hand over and return"
    ROLLING_RESTART = "restart every server in turn"
    CLIENT_RESTART = "restart a client"
    CLIENT_CRASH = "kill a client, back soon"
    DEPLOY = "deploy a new version"
    SCALE = "scale a job"
    NEW_JOB = "register a job"
    STOP_JOB = "stop a job"
    DRAIN = "drain a client, and make it eligible again"
    RUN_BATCH = "run a batch job"
    CANARY = "deploy a canary, which is promoted once it is healthy"
    PERIODIC = "register a job that starts every minute"
    PROXIED = "deploy a service with a check, behind a system job"

    @property
    def elections(self) -> int:
        """The maximum number of elections that the operation causes."""
        return 1 if self in {Deed.FAIL_OVER, Deed.TRANSFER, Deed.ROLLING_RESTART} else 0


@dataclass(slots=True)
class ChurnPlan:
    """Chooses the next operation at random; pure, because the caller passes the time.

    The plan allows `ELECTIONS_MAX` elections in ten minutes, enough to restart every server. More would not be healthy.
    """

    rng: random.Random
    elections: list[float] = field(default_factory=list)

    def draw(self, now: float) -> Deed:
        """Return the next operation, which starts at *now* in seconds."""
        recent = sum(moment > now - MEMORY_SECONDS for moment in self.elections)
        deed = self.rng.choice([deed for deed in Deed if recent + deed.elections <= ELECTIONS_MAX])
        self.elections += [now] * deed.elections
        return deed


@dataclass(frozen=True, slots=True, kw_only=True)
class ChurnResult:
    """The operations performed and the alerts received. Watchdog notifications are counted separately."""

    deeds: dict[Deed, int]
    alerts: int
    watchdogs: int
    took_seconds: float
    was_stopped: bool

    @property
    def is_ok(self) -> bool:
        """Whether the run finished and only Watchdog arrived, which proves that notifications work."""
        return self.alerts == 0 and self.watchdogs > 0 and bool(self.deeds) and not self.was_stopped


class Churn:
    """Performs operations on *stage*, and reports each to *say*."""

    def __init__(self, stage: LocalStage, rng: random.Random, say: Callable[[str], None], clock: Clock) -> None:
        self._stage = stage
        self._rng = rng
        self._plan = ChurnPlan(rng)
        self._say = say
        self._clock = clock
        self._notifications_seen = 0
        self._version = 0
        self._counts = {"web": 3}
        self._began = 0.0

    def run(self, minutes: float) -> ChurnResult:
        """Perform operations for *minutes*, or until stopped, and return the result.

        Raises LocalError or ApiFailure if the cluster does not recover from an operation.
        """
        stage, clock = self._stage, self._clock
        self._began = clock.monotonic()
        # Notifications from the cluster's startup do not count.
        self._notifications_seen = before = stage.observer.notifications
        alive = stage.observer.watchdogs
        # The cluster's initial election also counts towards the limit.
        self._plan.elections.append(self._began)
        done: Counter[Deed] = Counter()
        was_stopped = False
        try:
            stage.wait(self._rng.uniform(*PAUSE_SECONDS))
            while clock.monotonic() < self._began + minutes * 60.0:
                deed = self._plan.draw(clock.monotonic())
                self._log(deed.value)
                self._do(deed)
                done[deed] += 1
                self._log_alerts()
                stage.wait(self._rng.uniform(*PAUSE_SECONDS))
            stage.wait(_LAST_SECONDS)
        except Stopped:
            was_stopped = True
        self._log_alerts()
        return ChurnResult(
            deeds=dict(done),
            alerts=stage.observer.notifications - before,
            watchdogs=stage.observer.watchdogs - alive,
            took_seconds=clock.monotonic() - self._began,
            was_stopped=was_stopped,
        )

    def drain(self, name: str) -> None:
        """Drain a client and make it eligible again; raises LocalError if the drain times out."""
        nodes = self._stage.nodes
        nodes.drain(name, DRAIN_DEADLINE_SECONDS)
        if not self._stage.until(lambda: not nodes.drains(name), _DRAIN_SECONDS_MAX):
            raise LocalError(f"the drain of {name} is not complete after {_DRAIN_SECONDS_MAX:.0f} s")
        nodes.give_back()

    def _do(self, deed: Deed) -> None:
        stage = self._stage
        match deed:
            case Deed.FAIL_OVER:
                stage.kill(*LEADER.choose(stage.servers, stage.leader(), self._rng))
                self._return_after(self._rng.uniform(*AWAY_SECONDS))
            case Deed.TRANSFER:
                stage.leave(stage.leader())
                self._return_after(0.0)
            case Deed.ROLLING_RESTART:
                RollingRestart(_RESTART_SECONDS).inject(stage)
            case Deed.CLIENT_RESTART:
                stage.terminate(self._rng.choice(stage.clients))
                self._return_after(_RESTART_SECONDS)
            case Deed.CLIENT_CRASH:
                stage.kill(self._rng.choice(stage.clients))
                self._return_after(self._rng.uniform(*AWAY_SECONDS))
            case Deed.DRAIN:
                self.drain(self._rng.choice(stage.clients))
            case Deed.RUN_BATCH:
                self._version += 1
                stage.jobs.register(batch_job(f"batch-{self._version}"))
            case Deed.CANARY:
                self._version += 1
                stage.jobs.register(canary_job("shop", cpu_mhz=20 + self._version % 7))
            case Deed.PERIODIC:
                stage.jobs.register(periodic_job("report"))
            case Deed.PROXIED:
                self._deploy_proxied()
            case Deed.DEPLOY | Deed.SCALE | Deed.NEW_JOB | Deed.STOP_JOB:
                self._change_jobs(deed)

    def _deploy_proxied(self) -> None:
        self._version += 1
        try:
            self._stage.jobs.register(checked_job("api", 20 + self._version % 7))
            self._stage.jobs.register(proxy_job("proxy", "api"))
        except ApiError as error:  # Nomad 1.3 has no checks.
            self._log(f"refused: {error}")

    def _return_after(self, seconds: float) -> None:
        self._stage.wait(seconds)
        self._stage.revive()
        self._stage.wait_well()

    def _change_jobs(self, deed: Deed) -> None:
        name = self._rng.choice(sorted(self._counts))
        self._version += 1
        match deed:
            case Deed.NEW_JOB:
                name = f"job-{self._version}"
                self._counts[name] = 1
            case Deed.STOP_JOB if len(self._counts) > 1:
                del self._counts[name]
                self._stage.jobs.stop(name)
                return
            case Deed.SCALE:
                self._counts[name] = self._rng.randint(0, _COUNT_MAX)
            case _:
                pass
        # Changing a task's resources creates a new version, which replaces the allocations.
        cpu_mhz = 20 + self._version % 7 if deed is Deed.DEPLOY else 20
        self._stage.jobs.register(job(name, count=self._counts[name], cpu_mhz=cpu_mhz))

    def _log(self, text: str) -> None:
        minutes, seconds = divmod(int(self._clock.monotonic() - self._began), 60)
        self._say(f"{minutes:3}:{seconds:02}  {text}")

    def _log_alerts(self) -> None:
        observer = self._stage.observer
        if observer.notifications > self._notifications_seen:
            names = ", ".join(trace.alert for trace in observer.traces() if trace.received_at)
            self._log(
                f"!! {observer.notifications - self._notifications_seen} alerts told to the receiver; so far: {names}"
            )
            self._notifications_seen = observer.notifications


def summary(result: ChurnResult, seed: int) -> list[str]:
    """Summarise the operations and the result in a few lines."""
    deeds = ", ".join(
        f"{count} x {deed.value}" for deed, count in sorted(result.deeds.items(), key=lambda pair: -pair[1])
    )
    verdict = "ok" if result.is_ok else "stopped" if result.was_stopped else "failed"
    return [
        f"done: {deeds or 'nothing'}",
        (
            f"{verdict}: {result.alerts} alerts and {result.watchdogs} signs of life in "
            f"{result.took_seconds / 60:.1f} min; seed {seed}"
        ),
    ]
