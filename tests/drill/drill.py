"""Runs a drill: distributes faults to lanes, each with a separate cluster, and collects the scoreboard.

A lane is a thread that runs faults in sequence. It replaces its cluster if a fault needs another size or setup, or if
the cluster did not recover.
"""

import os
import platform
import random
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass
from importlib.metadata import version as distribution_version

import msgspec
import requests

from alert_rules.choices.settings import Times
from compose.lab.local.cluster import LocalError
from telemetry.shared.clock import Clock
from tests.drill.fault import Fault, Unable
from tests.drill.grading import Grade, Judgement
from tests.drill.nomad import check_can
from tests.drill.pause import Pause, Stopped
from tests.drill.runner import FaultRunner, Unquiet, Watched
from tests.drill.scoreboard import FORMAT, Intervals, Run, Scoreboard, Versions, Waiting, overall

_ASK_TIMEOUT_SECONDS = 5.0
_PROGRESS_SECONDS = 60.0
_UNKNOWN = "unknown"
WITHOUT_SERVE = "without-serve"
"""The scoreboard's name for the stack of a fault that runs without `outrider serve`."""
OPENING_MAX = 2
"""How many clusters may start concurrently. Each has a dozen agents, and the machine may have few CPUs."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """One fault to run on one size of cluster, the *number*-th time."""

    fault: Fault
    servers: int
    number: int

    @property
    def key(self) -> tuple[str, int, int]:
        """The job's unique key."""
        return self.fault.name, self.servers, self.number


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillSettings:
    """How a drill is run. *make* creates an unopened stage; *via* is its kind, processes or containers."""

    make: Callable[[Job], Watched]
    via: str
    times: Times
    clients: int
    seed: int
    lanes: int
    nomad: str = ""
    """The version of the real Nomad that runs as every agent; empty for the agent of this suite."""
    stacks: tuple[str, ...] = ()
    """The names of the stacks that watch every stage."""
    progress: Callable[[str], None] = lambda _line: None
    """Gets one line every minute."""


def jobs_of(faults: Sequence[Fault], sizes: Sequence[int], repeat: int) -> tuple[Job, ...]:
    """Return the jobs to run, in scoreboard order."""
    return tuple(
        Job(fault=fault, servers=size, number=number)
        for fault in faults
        for size in fault.sizes
        if size in sizes
        for number in range(1, repeat + 1)
    )


class Queue:
    """The jobs that no lane has taken yet; thread-safe.

    The longest come first, so that no long job is left for the end. A lane prefers jobs that can reuse its cluster.
    """

    def __init__(self, jobs: Sequence[Job]) -> None:
        # The sort is stable: jobs with the same duration and kind of cluster keep their order.
        self._left = sorted(jobs, key=lambda job: (-job.fault.long_seconds, job.servers, job.fault.setup.value))
        self._lock = threading.Lock()

    def take(self, suits: Callable[[Job], bool]) -> Job | None:
        """Return the first job that *suits*, else the first one; None when all are taken."""
        with self._lock:
            job = next((job for job in self._left if suits(job)), self._left[0] if self._left else None)
            if job is not None:
                self._left.remove(job)
            return job


class Drill:
    """Runs jobs on lanes. Calls *finished* after each run, from one thread at a time."""

    def __init__(self, settings: DrillSettings, finished: Callable[[Run], None], pause: Pause, clock: Clock) -> None:
        self.settings = settings
        self.clock = clock
        self._finished = finished
        self._pause = pause
        self._lock = threading.Lock()
        self._opening = threading.BoundedSemaphore(OPENING_MAX)
        self._runs: dict[tuple[str, tuple[str, int, int]], Run] = {}
        self._versions: Versions | None = None
        self.failure: BaseException | None = None
        """The error that ended the drill early, if any."""

    def run(self, jobs: Sequence[Job], waiting: Sequence[Waiting]) -> Scoreboard:
        """Run all jobs and return the scoreboard, which is partial after a stop or an error.

        The error is stored in `failure`: LocalError, ToolError, SettingsError, NoPorts, OSError or Unquiet if no usable
        cluster can be started. Nothing is left running.
        """
        began = self.clock.wall()
        queue = Queue(jobs)
        with ThreadPoolExecutor(self.settings.lanes, thread_name_prefix="drill-lane") as pool:
            lanes = [pool.submit(_Lane(self).run, queue) for _ in range(min(self.settings.lanes, len(jobs)))]
            try:
                while True:
                    done, running = wait(lanes, _PROGRESS_SECONDS, FIRST_EXCEPTION)
                    if not running or any(lane.exception() for lane in done):
                        break
                    self._report_progress(len(jobs), began)
            finally:
                # After an interrupt or the failure of one lane, stop the lanes that are still running.
                if not all(lane.done() for lane in lanes):
                    self._pause.stop()
        self.failure = next((lane.exception() for lane in lanes if lane.exception() is not None), None)
        return self._board(jobs, waiting, began)

    def _report_progress(self, jobs: int, began: float) -> None:
        with self._lock:
            finished, minutes = len({key for _, key in self._runs}), (self.clock.wall() - began) / 60
            self.settings.progress(f"{finished} of {jobs} faults done after {minutes:.0f} min")

    def keep(self, job: Job, run: Run) -> None:
        """Record the run of *job*."""
        key, stack = (run.stack, job.key), run.stack if job.fault.has_serve else WITHOUT_SERVE
        run = msgspec.structs.replace(run, nomad=self.settings.nomad, stack=stack)
        with self._lock:
            self._runs[key] = run
            self._finished(run)

    def open(self, stage: Watched) -> None:
        """Start *stage*. Only a few stages start at a time, because a dozen concurrent starts would time out.

        Errors from starting and waiting propagate. The drill records the program versions of the first stage.
        """
        with self._opening:
            self._pause(0.0)
            stage.open()
        if self._versions is None:
            self._versions = versions_of(stage.prometheus_url, stage.alertmanager_url)

    def _board(self, jobs: Sequence[Job], waiting: Sequence[Waiting], began: float) -> Scoreboard:
        times = self.settings.times
        keys = ((stack, job.key) for stack in self.settings.stacks or ("",) for job in jobs)
        runs = tuple(self._runs[key] for key in keys if key in self._runs)
        return Scoreboard(
            format=FORMAT,
            began=began,
            took_seconds=round(self.clock.wall() - began, 1),
            via=self.settings.via,
            seed=self.settings.seed,
            lanes=self.settings.lanes,
            processors=os.cpu_count() or 1,
            versions=self._versions or versions_of("", ""),
            intervals=Intervals(
                scrape=times.scrape_interval_seconds,
                evaluation=times.evaluation_interval_seconds,
                group_wait=times.group_wait_seconds,
                group_interval=times.group_interval_seconds,
            ),
            verdict=overall(runs),
            runs=runs,
            waiting=tuple(waiting),
        )


class _Lane:
    """One worker thread and its current stage."""

    def __init__(self, drill: Drill) -> None:
        self._drill = drill
        self._stage: Watched | None = None
        self._runner: FaultRunner | None = None
        self._cluster: tuple[object, ...] = ()

    def run(self, queue: Queue) -> None:
        """Run jobs until none is left or the drill is told to stop."""
        try:
            while (job := queue.take(self._suits)) is not None:
                self._run(job)
        except Stopped:
            return
        finally:
            self._close()

    def _run(self, job: Job) -> None:
        drill = self._drill
        rng = random.Random(f"{drill.settings.seed}/{job.fault.name}/{job.servers}/{job.number}")
        try:
            runs = self._run_somewhere(job, rng)
        except Unable as error:
            run = skipped(job, drill.settings.clients, drill.clock.wall(), str(error))
            runs = [msgspec.structs.replace(run, stack=stack) for stack in drill.settings.stacks or ("",)]
        for run in runs:
            drill.keep(job, run)
        if any(run.quiet_at is None for run in runs) or job.fault.uses_up:
            self._close()

    def _run_somewhere(self, job: Job, rng: random.Random) -> list[Run]:
        """Run *job* on the current stage or a new one. If that stage is unusable, retry once on a new stage."""
        check_can(self._drill.settings.nomad, job.fault.nomad_since, job.fault.lacks)
        try:
            return self._runner_for(job).runs(job.fault, job.number, rng)
        except LocalError, Unquiet:
            # The cause may be a busy machine or the previous fault. A second failure is a real error.
            self._close()
            return self._runner_for(job).runs(job.fault, job.number, rng)

    def _suits(self, job: Job) -> bool:
        stage = self._stage
        return stage is not None and len(stage.servers) == job.servers and self._cluster == job.fault.cluster

    def _runner_for(self, job: Job) -> FaultRunner:
        """Return a runner whose stage suits *job*, reusing the current stage if possible."""
        if self._runner is None or not self._suits(job):
            self._close()
            self._stage, self._cluster = self._drill.settings.make(job), job.fault.cluster
            self._drill.open(self._stage)
            self._runner = FaultRunner(self._stage, self._drill.clock, self._stage.stacks)
        return self._runner

    def _close(self) -> None:
        if self._stage is not None:
            self._stage.close()
        self._stage = self._runner = None


def skipped(job: Job, clients: int, now: float, why: str) -> Run:
    """Return the result for a fault that cannot be injected here."""
    return Run(
        fault=job.fault.name,
        what=job.fault.what,
        servers=job.servers,
        clients=clients,
        number=job.number,
        began=now,
        healed_at=0.0,
        quiet_at=None,
        judgement=Judgement(verdict=Grade.SKIPPED, lines=(), silent=()),
        note=why,
    )


def versions_of(prometheus: str, alertmanager: str) -> Versions:
    """Return the versions of all programs, querying the two URLs. An unreachable program's version is unknown."""
    return Versions(
        outrider=distribution_version("outrider"),
        python=platform.python_version(),
        prometheus=_fetch_value(f"{prometheus}/api/v1/status/buildinfo", ("data", "version")),
        alertmanager=_fetch_value(f"{alertmanager}/api/v2/status", ("versionInfo", "version")),
    )


def _fetch_value(url: str, path: Sequence[str]) -> str:
    with suppress(requests.RequestException, ValueError, KeyError, TypeError), requests.Session() as session:
        session.trust_env = False
        value = session.get(url, timeout=_ASK_TIMEOUT_SECONDS).json()
        for name in path:
            value = value[name]
        return str(value)
    return _UNKNOWN
