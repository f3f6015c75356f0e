"""A cluster of ours that lives through what the dashboards tell of, scraped every 5 s by a real Prometheus.

The steps are those of the catalogue's life (`tests/telemetry/life/steps.py`) without the waits in which its values are
held against others, in an order in which no new leader delays the loss of a client: one that was elected gives every
client five minutes. What a step cannot bring about in its time is said, and the life goes on: the queries that needed it
tell. No step begins after `LIFE_SECONDS_MAX`.
"""

import signal
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from agent.errors import OutriderError
from compose.inspection.check.gather import ask_agent
from compose.lab.local.cluster import LocalCluster
from compose.lab.local.settings import server_config
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.shared.clock import SystemClock
from tests.drill.jobs import FAIL
from tests.drill.jobs import job as failing_job
from tests.harness.cluster import local_settings, watched
from tests.telemetry.life.life import Life, Step
from tests.telemetry.life.steps import STEPS, job

SCRAPE_SECONDS = 5.0
LIFE_SECONDS_MAX = 1_500.0
ATTEMPTS = 2
"""How often a step is tried that a busy machine may disturb."""
WATCH_SECONDS_MAX = 4 * SCRAPE_SECONDS
"""For which a step is watched that only waits: so many scrapes make a rate."""
MANY = 16
"""With this many allocations, each client has some."""
PAGE_SECONDS_MAX = 120.0
TLS_SECONDS = 6 * SCRAPE_SECONDS

_FIRST = ("start", "jobs", "changes", "client-lost", "worker")
_THEN = ("lease", "member-lost", "leader-lost")


_DISTURBED = (SystemExit, ApiFailure, PrometheusFailure, OutriderError, AssertionError, StopIteration)
"""The errors of a step that a busy machine has disturbed."""
_PAGES = 'ALERTS{alertstate="firing", severity="critical"}'


class Watched(Life):
    """A life that Prometheus watches: nothing is held against anything, and what does not come ends its step alone."""

    def __init__(self, cluster: LocalCluster) -> None:
        super().__init__(cluster)
        self.missed: list[str] = []
        """The expected effects that did not occur, by step."""

    def run(self, steps) -> None:
        """Live *steps* until all are lived or the time is over."""
        deadline = self.clock.monotonic() + LIFE_SECONDS_MAX
        for step in steps:
            for left in reversed(range(ATTEMPTS)):
                if self.clock.monotonic() > deadline:
                    self.missed.append(f"{step.name}: the {LIFE_SECONDS_MAX:.0f} s are over")
                    break
                try:
                    self._live(step)
                    break
                except _DISTURBED as error:
                    said = str(error) or f"{step.name}: what it looked for is not there"
                    print(f"  {step.name}: {said}{', once more' if left else ''}", flush=True)
                    if not left:
                        self.missed.append(said)
                    self.revive()
        for each in self.missed:
            print(f"  not lived: {each}", flush=True)

    def revive(self) -> None:
        """Restart the agents that a disturbed step has killed. Otherwise the next kill would lose the quorum for good."""
        for agent in self.cluster.settings.agents:
            if self.cluster.pid(agent.name) is None:
                self.cluster.restart(agent.name)

    def watch(self, seconds: float) -> None:
        """Look for a while, but for no longer than Prometheus needs."""
        super().watch(min(seconds, WATCH_SECONDS_MAX))

    def moment(self, seconds: float = 0.0) -> None:
        """Go on: values are not compared here."""

    def settled(self) -> None:
        """Go on, because missing series are not checked here."""


def steps() -> tuple[Step, ...]:
    """Return what is lived, in its order."""
    by_name = {step.name: step for step in STEPS}
    return (
        *(by_name[name] for name in _FIRST),
        Step("many", "a job runs many times, and the task of another one fails again and again", _many),
        by_name["drain"],
        Step(
            "receiver-lost",
            "the receiver of notifications is killed, before there is something to tell",
            _receiver_lost,
        ),
        *(by_name[name] for name in _THEN),
        Step("no-workers", "servers do not schedule, one says nothing of Raft, and jobs come", _no_workers),
        by_name["leave"],
        Step("quorum-lost", "the followers are paused until a page fires", _quorum_lost),
        Step("receiver-back", "the receiver comes back", _receiver_back),
        Step("watchers-ill", "Alertmanager is away, and rules fail or take too long", _watchers_ill),
    )


def _receiver_lost(life: Life) -> None:
    if life.cluster.pid("receiver") is not None:
        life.cluster.kill("receiver")


def _many(life: Life) -> None:
    """Allocations leave a client one after the other, so that its drain lasts; one that restarts is pending meanwhile."""
    life.register(job("many", MANY, "service", "/bin/sleep", "3600"))
    life.register(failing_job("restless", command=FAIL)["Job"] | {"Datacenters": ["*"]})
    life.until(lambda: _running(life, "many") == MANY, 60, "many of a job")


def _running(life: Life, name: str) -> int:
    allocs = life.ask("Job.Allocations", f"/v1/job/{name}/allocations")
    return sum(each["ClientStatus"] == "running" for each in allocs)


def _no_workers(life: Life) -> None:
    """Restart the servers in turn, the leader last, so that nobody takes what is registered; then as they were."""
    silent = life.followers[0]
    for name in (*life.followers, life.leader):
        _reconfigure(life, name, schedules=False, filtered=_RAFT if name == silent else ())
    for number in range(_WAITING):
        life.register(job(f"waiting-{number}", 1, "batch", "/bin/true"))
    life.watch(WATCH_SECONDS_MAX)
    for name in (*life.followers, life.leader):
        _reconfigure(life, name)


_RAFT = ("nomad.raft", "outrider")
"""The prefixes of Raft's metrics, as filters name them."""
_WAITING = 3


def _reconfigure(life: Life, name: str, *, schedules: bool = True, filtered: tuple[str, ...] = ()) -> None:
    settings = life.cluster.settings
    agent = next(each for each in settings.server_agents if each.name == name)
    text = server_config(settings, agent, schedules=schedules)
    if filtered:
        rules = ", ".join(f'"-{prefix}"' for prefix in filtered)
        text = text.replace("telemetry {", f"telemetry {{\n  prefix_filter = [{rules}]", 1)
    (settings.directory / "agents" / f"{name}.hcl").write_text(text, "utf-8")
    life.cluster.restart(name)
    # The others still name a restarted leader before it listens again.
    url = f"http://127.0.0.1:{agent.http}"
    life.until(lambda: ask_agent(url, ApiSettings(timeout_seconds=5.0), place=name).scrape is not None, 30.0, name)
    life.find_leader()


def _watchers_ill(life: Life) -> None:
    rules = life.cluster.settings.directory / "config/rules/ill.yml"
    rules.write_text(_ILL, "utf-8")
    life.cluster.kill("alertmanager")
    life.cluster.kill("prometheus", signal.SIGHUP)
    life.watch(WATCH_SECONDS_MAX)
    rules.unlink()
    life.cluster.kill("prometheus", signal.SIGHUP)
    life.cluster.restart("alertmanager")


_ILL = """groups:
- name: fails
  rules: [{record: "ill:many_to_many", expr: "up * on (job) up"}]
- name: late
  interval: 1ms
  rules: [{record: "ill:everything", expr: 'count({__name__=~".+"})'}]
"""


def _quorum_lost(life: Life) -> None:
    prometheus = Prometheus(f"http://127.0.0.1:{life.cluster.settings.prometheus_port}")
    paused = life.followers
    life.stopped |= set(paused)
    for name in paused:
        life.cluster.pause(name)
    try:
        life.until(lambda: prometheus.query(_PAGES, life.clock.wall()), PAGE_SECONDS_MAX, "a page")
    finally:
        for name in paused:
            life.cluster.resume(name)
        life.stopped.clear()
    life.find_leader()
    life.watch(SCRAPE_SECONDS)


def _receiver_back(life: Life) -> None:
    life.cluster.restart("receiver")
    life.watch(WATCH_SECONDS_MAX)


@contextmanager
def lived() -> Iterator[tuple[str, float, float]]:
    """Yield the address of the Prometheus that watched a whole life, and when that began and ended, in Unix seconds."""
    with _cluster(clients=2, has_exporter=True, tls=False) as (cluster, address):
        began = SystemClock().wall()
        Watched(cluster).run(steps())
        yield address, began, SystemClock().wall()


@contextmanager
def lived_with_tls(wait: Callable[[float], object]) -> Iterator[tuple[str, float, float]]:
    """Yield the same of one server whose certificates are measured, watched for half a minute."""
    with _cluster(clients=0, has_exporter=False, tls=True) as (_, address):
        began = SystemClock().wall()
        wait(TLS_SECONDS)
        yield address, began, SystemClock().wall()


@contextmanager
def _cluster(*, clients: int, has_exporter: bool, tls: bool) -> Iterator[tuple[LocalCluster, str]]:
    with tempfile.TemporaryDirectory(prefix="dashboards-") as folder:
        settings = local_settings(
            Path(folder) / "cluster",
            servers=3 if clients else 1,
            clients=clients,
            serve=has_exporter,
            scrape_interval_seconds=SCRAPE_SECONDS,
            evaluation_interval_seconds=SCRAPE_SECONDS,
            leave_on_interrupt=True,
            tls=tls,
            # So that something is to be sent whenever Alertmanager is away.
            resend_delay_seconds=SCRAPE_SECONDS,
            # As in the catalogue's script, an unplanned election would disturb its steps.
            raft_multiplier=5,
        )
        with watched(settings) as cluster:
            yield cluster, f"http://127.0.0.1:{settings.prometheus_port}"
