"""Faults between a record and the person: a dead `serve`, an absent Alertmanager, a wrong clock and a restore."""

from copy import deepcopy
from datetime import UTC, datetime

import pytest

from compose.alertmanager_api.api import PostedAlert
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.person import LATE
from tests.telemetry.recovery.region import DAY
from tests.telemetry.recovery.world import Delivery, living

PAGE = {"alert": "NomadJobDown", "job": "web"}


@pytest.fixture
def world():
    with living(0) as world:
        world.run(20)
        yield world


def serving(world):
    job = Job(world.region, "web", provider="nomad").submit()
    world.run(60)
    return job


def paged(world):
    job = serving(world)
    job.passes = never
    assert world.run_until(lambda: world.alerts(PAGE), 60)
    return job


def got(world):
    """Return "firing" or "resolved" for each page that the person has received."""
    alerts = (alert for message in world.person.received for alert in message.alerts)
    return ["firing" if alert.is_firing else "resolved" for alert in alerts if alert.get("severity") == "critical"]


# A dead `serve`.


def lose_quorum(world, fallback_name="NomadQuorumLost"):
    kill_majority(world)
    post_fallback(world, fallback_name)


def kill_majority(world):
    for server in world.region.servers[:2]:
        world.region.kill_server(server)
    world.run(30)


def post_fallback(world, fallback_name):
    """Post the alert of Prometheus. It ends after 400 s."""
    start, end = (datetime.fromtimestamp(world.region.now + seconds, UTC) for seconds in (0, 400))
    labels = {"alertname": fallback_name, "cluster": "prod", "region": "global", "severity": "critical"}
    fallback = PostedAlert(labels=labels | {"decided_by": "prometheus"}, annotations={}, starts_at=start, ends_at=end)
    world.alertmanager.post_alerts([fallback])


def has_fallback(world):
    return any(alert.get("decided_by") for alert in world.person.open_alerts())


def hang(world):
    world.first.readers = []


@pytest.mark.parametrize("fault", [lambda world: world.first.stop(), hang], ids=["dead", "hung"])
def test_only_a_running_serve_inhibits_the_fallback(world, fault):
    lose_quorum(world)
    world.run(300)
    assert ["firing"] == got(world)

    fault(world)

    assert world.run_until(lambda: has_fallback(world), 70)
    assert "resolved" not in got(world)


def test_a_fallback_that_has_paged_by_itself_resolves_although_serve_returns(world):
    lose_quorum(world, "NomadNoLeader")
    world.first.stop()
    assert world.run_until(lambda: has_fallback(world), 70)

    world.first.start()
    world.run(400)

    assert not has_fallback(world)


def test_a_peer_that_reads_between_two_posts_joins_the_incident_of_the_fallback(world):
    def post_and_let_the_peer_read(alerts):
        post_alerts(alerts)
        if alerts and waiting:
            waiting.pop().step()

    world.second.start()
    world.run(20)
    world.alertmanager.is_reachable = False
    kill_majority(world)
    world.alertmanager.is_reachable = True
    post_fallback(world, "NomadNoLeader")
    waiting, post_alerts = [world.second.delivery], world.alertmanager.post_alerts
    world.alertmanager.post_alerts = post_and_let_the_peer_read

    world.run(60)

    assert 1 == len(
        {message.key for message in world.person.received if message.alerts[0].get("severity") == "critical"}
    )


def test_a_short_restart_of_serve_repeats_no_page(world):
    lose_quorum(world)
    world.first.stop()
    world.run(20)
    world.first.start()
    world.run(100)

    assert ["firing"] == got(world)


def test_inhibitors_are_not_sent_to_an_alertmanager_without_their_route(world):
    world.alertmanager.process().config.original = "route: {receiver: theirs}"

    lose_quorum(world)

    assert {"NomadQuorumLost"} <= {alert.labels["alertname"] for alert in world.alertmanager.alerts_named(".+")}
    assert not any("inhibits_as" in alert.labels for alert in world.alertmanager.alerts_named(".+"))


# An absent Alertmanager.


@pytest.mark.parametrize("restarts", [False, True], ids=["running", "restarted"])
def test_an_outage_that_ends_while_alertmanager_is_away_arrives_late(world, restarts):
    job = serving(world)
    world.alertmanager.stop()
    job.passes = never
    world.run(60)
    job.passes = always
    world.run(600)
    if restarts:
        world.first.stop()
        world.first.start()

    world.alertmanager.start()
    world.run(60)

    assert ["firing", "resolved"] == got(world)
    assert world.person.received[0].alerts[0].text.startswith(f"{LATE} The alert ended at")


def test_a_page_that_alertmanager_accepts_and_loses_arrives_late(world):
    job = serving(world)
    job.passes = never
    assert world.run_until(lambda: world.alertmanager.alerts_named(".+"), 60)
    world.alertmanager.stop()
    job.passes = always
    world.run(300)

    world.alertmanager.start()
    world.run(60)

    assert ["firing", "resolved"] == got(world)


def test_a_peer_that_was_cut_off_does_not_repeat_an_outage(world):
    world.second.start()
    job = serving(world)
    delivery = world.second.delivery
    step, delivery.step = delivery.step, delivery._sender._posting.follow
    job.passes = never
    world.run(60)
    job.passes = always
    world.run(400)

    delivery.step = step
    world.run(60)

    assert ["firing", "resolved"] == got(world)


@pytest.mark.parametrize("seed", range(3))
def test_a_new_serve_probes_the_client_before_it_resolves_a_page(seed):
    """Nomad lists the task as running until it marks the dead client down, five minutes after an election."""
    with living(seed) as world:
        job = Job(world.region, "web", restarts=0, has_deployments=False).submit()
        world.run(60)
        job.live()[0].crash()
        world.run(50)
        world.first.stop()
        job.submit()
        world.run(40)
        world.region.kill_client(job.live()[0].client)
        world.region.elected_at = world.region.now

        world.first.start()
        world.run(60)

        assert ["firing"] == got(world)


# A wrong clock.


@pytest.mark.parametrize("seconds", [-2 * DAY, 2 * DAY])
def test_a_wrong_clock_neither_ends_a_page_nor_keeps_it_open(world, seconds):
    job = paged(world)

    world.first.host.ahead_seconds = seconds
    world.run(200)
    assert ["firing"] == got(world)
    job.passes = always
    world.run(100)

    assert ["firing", "resolved"] == got(world)


@pytest.mark.parametrize("delivery", [Delivery.DIRECT, Delivery.NOTIFY])
def test_a_clock_that_no_server_has_confirmed_expires_no_page(delivery):
    with living(0, delivery) as world:
        paged(world)
        world.network.deny("network")
        world.run(60)
        world.first.stop()
        world.first.host.ahead_seconds = 2 * DAY
        world.first.start()

        world.run(900)

        assert world.alerts(PAGE)


# A restore.


def unseen(world, act):
    world.first.stop()
    act()
    Job(world.region, "written-afterwards").submit()
    world.run(20)
    world.first.start()
    world.run(90)


@pytest.mark.parametrize("is_paged", [False, True], ids=["healthy", "paged"])
def test_a_job_lost_in_a_restore_pages_even_after_later_writes(world, is_paged):
    job = paged(world) if is_paged else serving(world)

    unseen(world, lambda: world.region.restore_without(job))

    assert ["firing"] == got(world)


def test_a_lost_job_that_is_submitted_again_keeps_its_page_until_it_serves(world):
    job = paged(world)

    unseen(world, lambda: (world.region.restore_without(job), job.submit()))
    assert ["firing"] == got(world)
    job.passes = always
    world.run(100)

    assert ["firing", "resolved"] == got(world)


@pytest.mark.parametrize("pause", [Job.stop, lambda job: job.scale(0)], ids=["stopped", "scaled to zero"])
def test_a_restore_of_a_version_that_did_not_run_ends_no_page(world, pause):
    job = Job(world.region, "web", provider="nomad").submit()
    pause(job)
    in_snapshot = deepcopy(job.body)
    job.submit(count=1)
    world.run(60)
    job.passes = never
    world.run(60)

    def restore():
        world.region.drop(job)
        job.body, job.versions, job.count = in_snapshot, [in_snapshot], 0
        world.region.jobs[job.key] = job

    unseen(world, restore)
    assert ["firing"] == got(world)
    job.stop()
    world.run(100)

    assert ["firing", "resolved"] == got(world)


def test_a_purge_without_its_evaluation_does_not_page_if_a_newer_job_remains(world):
    job = serving(world)
    Job(world.region, "later").submit()
    world.run(60)

    unseen(world, lambda: (job.purge(), world.region.collect(is_forced=True)))

    assert [] == got(world)


def test_a_returning_process_learns_of_a_purge_from_its_peer(world):
    world.second.start()
    job = serving(world)

    unseen(world, lambda: (job.purge(), world.run(10), world.region.collect(is_forced=True)))

    assert [] == got(world)
