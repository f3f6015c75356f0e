"""A live cluster of a real Nomad under the shipped rules: what a receiver gets while it loses its quorum and recovers."""

import random
import shutil
from pathlib import Path

import pytest

from compose.drill.jobs import job
from compose.drill.local_stage import LocalStage, StageSettings
from compose.drill.pause import Pause
from compose.drill.ports import PortBlocks
from compose.drill.runner import times_of
from telemetry.shared.clock import SystemClock
from tests.figures import record
from tests.integration.watch import OF_A_BUSY_MACHINE
from tests.ports import lane

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

PORT_BASE = lane(31_500)
CHANGES = 10
TOLD_SECONDS_MAX = 240
"""Several times as long as the rules promise: this machine may be busy."""
BROUGHT = {"NomadQuorumAtRisk", "NomadQuorumLost"}
"""By the first dead server and by the second, in the order of the alphabet."""


def newest_nomad():
    """Return the newest Nomad that was fetched for this project, else the one on PATH; None without any."""
    fetched = Path(__file__).parents[2].glob(".outrider/nomad/*/bin/nomad")
    by_version = {tuple(int(part) for part in path.parts[-3].split(".")): path for path in fetched}
    return by_version[max(by_version)] if by_version else shutil.which("nomad")


@pytest.fixture
def stage(tmp_path, prometheus_tools):
    """A cluster of three servers and two clients, scraped each second."""
    nomad = newest_nomad()
    if nomad is None:
        pytest.skip("there is no real Nomad here: `make nomad` fetches one")
    clock = SystemClock()
    settings = StageSettings(
        directory=tmp_path / "stage",
        ports=PortBlocks(PORT_BASE).take(),
        servers=3,
        clients=2,
        times=times_of(fast=True),
        resend_delay_seconds=1.0,
        tools=prometheus_tools,
        nomad=Path(nomad),
    )
    made = LocalStage(settings, random.Random(1), Pause(clock), clock)
    try:
        made.open()
        yield made
    finally:
        made.close()


def told(stage):
    """Return when each alert was first received, in seconds since the first server died."""
    return {trace.alert: trace.received_at[0] for trace in stage.observer.traces() if trace.received_at}


def is_over(stage):
    """Tell whether the receiver knows the end of all that the dead servers brought."""
    return not {trace.alert for trace in stage.observer.traces() if trace.resolved_at is None} & BROUGHT


def test_a_real_nomad_loses_its_quorum_and_recovers(stage):
    """
    Jobs that change bring nothing, a dead follower a warning, a second dead server a page; both end when all are back.
    """
    stage.observer.begin(SystemClock().wall())
    for number in range(CHANGES):
        stage.jobs.register(job("changing", count=number % 3, cpu_mhz=20 + number))
        stage.wait(1.0)
    during_churn = told(stage).keys() - OF_A_BUSY_MACHINE

    stage.observer.begin(SystemClock().wall())
    for alert in sorted(BROUGHT):
        leader = stage.leader()
        stage.kill(next(name for name in stage.servers if name != leader and stage.cluster.pid(name) is not None))
        assert stage.until(lambda alert=alert: alert in told(stage), TOLD_SECONDS_MAX), (alert, stage.observer.traces())
    stage.revive()
    recovered = stage.until(lambda: is_over(stage), TOLD_SECONDS_MAX)

    assert set() == during_churn
    assert BROUGHT == told(stage).keys() - OF_A_BUSY_MACHINE
    assert recovered, stage.observer.traces()
    record("real_nomad.quorum_at_risk_received", told(stage)["NomadQuorumAtRisk"])
