"""A `serve` returns after its peer has paged for an outage."""

import pytest

from telemetry.alerting.alerts import JOB_DOWN
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.world import living

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("reads_peer", [True, False], ids=["with the peer's state", "after a timeout"])
@pytest.mark.parametrize("seconds", [5, 25, 45, 60])
def test_a_returning_serve_does_not_warn_of_failures_that_have_paged(monkeypatch, reads_peer, seconds):
    with living(1) as world:
        world.second.start()
        job = Job(world.region, "web", restarts=1_000, restart_seconds=10).submit()
        world.run(60)
        world.second.stop()
        job.crashes = always
        job.live()[0].crash()
        world.run(60)
        job.crashes = never
        world.run(seconds)
        if not reads_peer:
            monkeypatch.setattr("tests.telemetry.recovery.world.with_peers", lambda settings: settings.saved_state)
        world.second.start()
        world.run(120)

        assert {"NomadJobDown"} == {each.alert for each in world.second.region_state.alert_store.records() if each.job}


@pytest.mark.parametrize("seconds", [25, 35])
def test_a_returning_serve_accepts_the_recovery_that_ended_the_page(seconds):
    """Otherwise the next short failure would count as part of the old outage."""
    with living(1) as world:
        world.second.start()
        job = Job(world.region, "web", provider="nomad", restarts=1_000, restart_seconds=10).submit()
        world.run(60)
        world.second.stop()
        job.crashes = always
        job.live()[0].crash()
        world.run(60)
        job.crashes = never
        world.run(seconds)
        world.second.start()
        world.run_until(lambda: not world.second.region_state.alert_store.open(JOB_DOWN), 60)
        world.run(5)

        region_state = world.second.region_state
        assert not region_state.alert_store.open(JOB_DOWN)
        assert not region_state.workload.is_down(("shop", "web"))


@pytest.mark.parametrize("source", ["namespace", "consul"])
def test_a_serve_hands_over_if_only_its_peer_can_read_a_job(source):
    with living(1) as world:
        world.network.deny_to(world.first.address, source)
        job = Job(world.region, "web", provider="consul").submit()
        world.run(60)
        assert world.first.region_state.peers.decides

        world.second.start()
        world.run(90)
        job.passes = never
        world.run(55)

        assert world.alerts({"alert": JOB_DOWN.name, "job": "web"})
