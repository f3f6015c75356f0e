"""The processes of the stacks that watch one cluster, and the faults that hit them."""

import shutil
import signal
import threading
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

import requests

from compose.lab.local.cluster import LocalError, with_start_delay
from compose.lab.local.processes import ProcessTable, Running
from compose.lab.local.settings import LocalSettings
from telemetry.shared.clock import Clock
from telemetry.shared.whole_files import File, write_files
from tests.drill.links import Cut
from tests.drill.network import PROMETHEUS, ScrapeRelays
from tests.drill.observe import Observer, RecordTail
from tests.drill.pause import Pause
from tests.drill.stacks.layout import (
    ALERTMANAGER,
    LOADED_RULES,
    PORTS,
    RECEIVER,
    STORAGE,
    VMALERT,
    Layout,
    scraper_of,
)
from tests.drill.stacks.programs import find_program
from tests.drill.stacks.table import Stack

_READY_SECONDS = 300.0
"""Allows a minute each for the first scrape, the query delay and the first evaluation, on a busy machine."""
_POLL_SECONDS = 1.0
_ASK_SECONDS = 5.0
_LOG_LINES = 5


class RunningStack:
    """The processes of one stack. Its scrapers write through relays that can be cut."""

    def __init__(self, layout: Layout, pause: Pause, clock: Clock) -> None:
        self.layout = layout
        self.name = layout.stack.name
        self.rules = layout.settings().rules
        self.observer = Observer(
            layout.url(layout.ruler), RecordTail(layout.record), clock, _POLL_SECONDS, storage=layout.url(STORAGE)
        )
        self._pause = pause
        self._clock = clock
        self._table = ProcessTable(layout.folder, clock, threading.Event().wait)
        self._writes = ScrapeRelays(dict.fromkeys(layout.hosts, layout.port(STORAGE)), layout.first_relay_port)

    def start(self) -> None:
        """Start every process, without rules. Raises ToolError, or OSError for a port that is taken."""
        layout = self.layout
        commands = layout.commands(partial(find_program, folder=layout.cluster.tools))
        shutil.rmtree(layout.folder, ignore_errors=True)
        write_files(File(layout.folder / name, text) for name, text in layout.files().items())
        self._table.forget()
        self._writes.start()
        for name, command in commands.items():
            self._table.start(name, command)

    def load_rules(self) -> None:
        """Load the rules once every target has series. With an empty storage, the rules would fire false alerts."""
        self._wait(self._has_series, "not every target has series")
        (self.layout.folder / LOADED_RULES).symlink_to("rules")
        self._table.signal(self.layout.ruler, signal.SIGHUP)
        self.observer.start()

    def wait_watchdog(self) -> None:
        """Return once the receiver has got Watchdog, which has passed through every program."""
        self._wait(lambda: self.observer.watchdogs > 0, "the receiver has no Watchdog")

    def stop(self) -> None:
        """Stop every process; idempotent."""
        self.observer.stop()
        self._table.stop(self._table.names)
        self._writes.stop()

    def send(self, target: str, number: signal.Signals) -> None:
        """Send a signal to the processes of *target*: `prometheus`, `alertmanager` or a host."""
        for name in self._processes_of(target):
            self._table.signal(name, number)

    def restart(self, target: str) -> None:
        """Restart the processes of *target* with their existing data."""
        self._table.stop(self._processes_of(target))
        for name in self._processes_of(target):
            self._start_again(name)

    def wait_answers(self, target: str) -> None:
        """Return once the processes of *target* are ready; raises LocalError."""
        names = [name for name in self._processes_of(target) if name in {STORAGE, VMALERT, ALERTMANAGER}]
        self._wait(lambda: all(self._answers(name) for name in names), f"{target} does not answer", names)

    def storage_pid(self) -> int | None:
        """Return the PID of the process that stores the series; None if it has exited."""
        if self._table.state(STORAGE) is Running.DEAD:
            return None
        return self._table.get(STORAGE).pid

    def cut_hosts(self, hosts: Iterable[str]) -> None:
        """Keep the scrapers on *hosts* from writing, as a pulled cable does."""
        self._writes.cut_pairs([(PROMETHEUS, host) for host in hosts if host in self.layout.hosts], Cut.BLACKHOLE)

    def stop_writes(self) -> None:
        """Refuse every remote write. A Prometheus that scrapes for itself is killed instead, until `revive`."""
        self._writes.cut_pairs([(PROMETHEUS, host) for host in self.layout.hosts], Cut.REFUSE)
        if not self.layout.hosts:
            self._table.signal(STORAGE, signal.SIGKILL)

    def mend(self) -> None:
        """Let every scraper write again."""
        self._writes.heal()

    def resume(self) -> None:
        """Let paused processes continue."""
        for name in self._table.names:
            self._table.signal(name, signal.SIGCONT)

    def revive(self) -> None:
        """Restart every dead process with its existing data."""
        for name in self._table.names:
            if self._table.state(name) is Running.DEAD:
                self._start_again(name)

    def _processes_of(self, target: str) -> list[str]:
        """`prometheus` stands for everything that scrapes, stores and evaluates."""
        if target == PROMETHEUS:
            return [name for name in self._table.names if name not in {ALERTMANAGER, RECEIVER}]
        return [name for name in self._table.names if name in {target, scraper_of(target)}]

    def _start_again(self, name: str) -> None:
        command = self._table.get(name).command
        if name == ALERTMANAGER:
            command = with_start_delay(command, self.layout.cluster)
        self._table.restart(name, command)

    def _wait(self, condition: Callable[[], bool], complaint: str, needs: Sequence[str] = ()) -> None:
        """Wait for *condition*. Raise LocalError on a timeout, or if a process in *needs* (default: all) exits."""
        deadline = self._clock.monotonic() + _READY_SECONDS
        while not condition():
            for name in needs or self._table.names:
                if self._table.state(name) is Running.DEAD:
                    lines = "\n".join(f"    {line}" for line in self._table.last_lines(name, _LOG_LINES))
                    raise LocalError(f"{name} of the stack {self.name} ended; the last lines of its log:\n{lines}")
            if self._clock.monotonic() > deadline:
                logs = self.layout.folder / "logs"
                raise LocalError(f"stack {self.name}: {complaint} after {_READY_SECONDS:.0f} s: see {logs}")
            self._pause(_POLL_SECONDS)

    def _has_series(self) -> bool:
        cluster = self.layout.cluster
        wanted = len(cluster.listed_agents) + len(cluster.exporters)
        query = {"query": 'up{role!=""} == 1'}
        if self.layout.stack.delay_seconds:
            query["time"] = str(self._clock.wall() - self.layout.stack.delay_seconds)
        answer = _get(f"{self.layout.url(STORAGE)}/api/v1/query", query)
        return answer is not None and len(answer.json()["data"]["result"]) >= wanted

    def _answers(self, name: str) -> bool:
        return _get(f"{self.layout.url(name)}/-/ready", {}) is not None


def _get(url: str, params: dict[str, str]) -> requests.Response | None:
    with suppress(requests.RequestException), requests.Session() as session:
        session.trust_env = False
        answer = session.get(url, params=params, timeout=_ASK_SECONDS)
        return answer if answer.ok else None
    return None


def layouts(stacks: Sequence[Stack], cluster: LocalSettings, first_port: int) -> list[Layout]:
    """Return the layouts of *stacks*, on the ports from *first_port* on."""
    return [Layout(stack, cluster, first_port + PORTS * number) for number, stack in enumerate(stacks)]


def watched_by(stacks: Sequence[Stack], cluster: LocalSettings, first_port: int = 1) -> LocalSettings:
    """Return *cluster* without built-in monitoring. All stacks scrape one `serve`, which gets the slowest settings."""
    if not stacks:
        return cluster
    watching = layouts(stacks, cluster, first_port)
    slowest = max(watching, key=lambda each: each.settings().rules.times.scrape_interval_seconds)
    settings = {**cluster.more_settings, **slowest.stack.settings}
    if cluster.exporter_port is not None:
        settings["alertmanager"] = [layout.address(ALERTMANAGER) for layout in watching]
        settings["prometheus"] = slowest.address(STORAGE)
    return replace(cluster, has_watchers=False, more_settings=settings)


def wait_watching(stacks: Sequence[RunningStack]) -> None:
    """Load the rules of started stacks, and return once all of them notify. Raises LocalError."""
    for stack in stacks:
        stack.load_rules()
    for stack in stacks:
        stack.wait_watchdog()
