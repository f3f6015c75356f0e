"""A live cluster of a real Nomad under the shipped rules: what a receiver gets while it loses its quorum and recovers."""

import pytest

from telemetry.shared.clock import SystemClock
from tests.drill.jobs import job
from tests.figures import record
from tests.harness.cluster import drill_stage
from tests.integration.watch import OF_A_BUSY_MACHINE
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

CHANGES = 10
TOLD_SECONDS_MAX = 240
"""Several times as long as the rules promise: this machine may be busy."""
BROUGHT = {"NomadQuorumAtRisk", "NomadQuorumLost"}
"""By the first and the second dead server, in alphabetical order."""


@pytest.fixture
def stage(tmp_path):
    """A cluster of three servers and two clients, scraped each second."""
    nomad = newest_nomad()
    if nomad is None:
        pytest.skip("there is no real Nomad here: `make nomad` fetches one")
    with drill_stage(tmp_path / "stage", 1, nomad=nomad) as stage:
        yield stage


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
