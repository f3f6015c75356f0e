"""Starts the cluster of a test, waits until it works, and leaves no process behind.

`watched` runs the cluster of `outrider up`, with Prometheus, Alertmanager and a receiver. `running` runs agents alone,
from files that the test wrote. `drill_stage` opens the drill's own cluster, for the tests of the drill.
"""

import random
from contextlib import contextmanager, suppress
from dataclasses import replace

import psutil

from compose.lab.local.cluster import LocalCluster, tasks_below
from compose.lab.local.settings import PORTS_PER_AGENT, LocalSettings
from telemetry.shared.clock import SystemClock
from tests.drill.local_stage import LocalStage, StageSettings
from tests.drill.network import Network
from tests.drill.pause import Pause
from tests.drill.ports import BLOCK
from tests.drill.runner import times_of
from tests.harness.ports import free_ports
from tests.tools import TOOLS

READY_SECONDS = 180
"""A start takes 2 to 15 s on an idle machine."""
FAST = {
    "scrape_interval_seconds": 1.0,
    "evaluation_interval_seconds": 1.0,
    "group_wait_seconds": 1.0,
    "group_interval_seconds": 2.0,
    "resend_delay_seconds": 1.0,
}
"""The shortest intervals, for `local_settings`. The rules and their `for` stay as shipped."""


def local_settings(folder, *, serve=False, **chosen):
    """Return the settings of a cluster in *folder* on free ports. With *serve*, `outrider serve` watches it too."""
    agents = len(LocalSettings(**chosen).agents)
    prometheus, alertmanager, receiver, exporter, first, *_ = free_ports(4 + PORTS_PER_AGENT * agents)
    return LocalSettings(
        directory=folder,
        tools=TOOLS,
        port_base=first,
        prometheus_port=prometheus,
        alertmanager_port=alertmanager,
        receiver_port=receiver,
        exporter_port=exporter if serve else None,
        **chosen,
    )


@contextmanager
def watched(settings, *, wait=True):
    """Yield the `LocalCluster` of *settings* once Prometheus scrapes all of it; without *wait*, once it is started."""
    cluster = LocalCluster(settings)
    try:
        cluster.start()
        if wait:
            cluster.wait_ready(READY_SECONDS)
        yield cluster
    finally:
        cluster.stop()


def behind_relays(settings, pids):
    """Return *settings* with a relay before each server, and the `Network` that cuts them. *pids* lists the agents."""
    network = Network(settings, free_ports(PORTS_PER_AGENT * len(settings.agents))[0], pids)
    return replace(settings, rpc_routes=network.routes.rpc), network


@contextmanager
def running(*agents):
    """Yield *agents* once each names a leader. At the end they are killed, and so are their tasks."""
    try:
        start_all(agents)
        yield list(agents)
    finally:
        for agent in agents:
            agent.close()
        for folder in {agent.folder for agent in agents}:
            for task in tasks_below(folder):
                with suppress(psutil.NoSuchProcess):
                    task.kill()


def start_all(agents):
    """Start the agents that do not run, resume those that are paused, and wait until each names a leader."""
    for agent in agents:
        if agent.process is None or agent.process.poll() is not None:
            agent.start()
        else:
            agent.resume()
    for agent in agents:
        agent.ready(READY_SECONDS)
    for agent in agents:
        agent.leads(READY_SECONDS)


@contextmanager
def drill_stage(folder, seed, **chosen):
    """Yield the open `LocalStage` of three servers and two clients, with the intervals of `drill --fast`."""
    settings = StageSettings(
        directory=folder,
        ports=free_ports(BLOCK)[0],
        servers=3,
        clients=2,
        times=times_of(fast=True),
        resend_delay_seconds=1.0,
        tools=TOOLS,
        **chosen,
    )
    clock = SystemClock()
    stage = LocalStage(settings, random.Random(seed), Pause(clock), clock)
    stage.open()
    try:
        yield stage
    finally:
        stage.close()
