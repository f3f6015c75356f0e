"""Two processes watch one region, and one of them decides its messages."""

import pytest

from compose.serve.alertmanager.others import RENEWED_SECONDS
from telemetry.alerting.alerts import JOB_DOWN, JOBS_UNWATCHED
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.results import Finding
from telemetry.watching.state.peer_views import PeerViews
from tests.compose.delivery.world import LOST, PAGE_SECONDS, START, RecordedAlertmanager, World

HANDOVER_SECONDS = 10
"""The longest time by which a handover may delay a page."""


@pytest.mark.parametrize(("others", "ends"), [({"serve"}, False), (set(), True)])
def test_the_warning_of_a_peer_ends_only_if_the_peer_is_no_longer_configured(others, ends):
    world = World()
    world.findings[JOBS_UNWATCHED][0] = Finding()
    world.wait(90).findings.clear()
    world.serve.start(keeps_state=False)
    world.serve.posting.instance, world.serve.posting.other_instances = "serve-2", others

    assert world.wait(30).alertmanager.firing()
    assert ends != bool(world.wait(90).alertmanager.firing())


@pytest.mark.parametrize("phase", range(0, 10, 3))
def test_a_peer_that_lags_does_not_shorten_the_first_message(phase):
    """It reads Alertmanager's alerts every 10 s, and so may do that just before the first message."""
    world = World(serves=2).wait(20 + phase)
    world.is_split, world.serves[1].can_see = True, False

    assert ["a b c/"] == world.down("a").down("b", "c", extra_for_seconds=8).wait(100).got()


@pytest.mark.parametrize(("attribute", "value"), [("can_see", False), ("sees_no_fault", True)])
def test_two_copies_that_cannot_reach_each_other_do_not_flap(attribute, value):
    world = World(serves=2).down("a").wait(70)
    world.is_split = True
    setattr(world.serves[1], attribute, value)

    assert ["a/"] == world.wait(300).got()
    assert ["a/", "/a"] == world.up("a").wait(300).got()


@pytest.mark.parametrize("earlier", [0, 1])
def test_two_processes_that_open_an_incident_in_the_same_moment_page_once(earlier):
    """Each has dated the loss by its own probe, and neither finds the other's alert in Alertmanager in time."""
    world = World(serves=2).wait(20)
    world.alertmanager.allows_reads = False
    for number, serve in enumerate(world.serves):
        world.down("a", cause=Cause(CauseKind.CLIENTS, "c1", START + number))
        findings = list(world.findings[JOB_DOWN].values())
        serve.region_state.alert_store.evaluate({JOB_DOWN: findings}, world.now - 0.2 * (number == earlier))
    for serve in world.serves:
        serve.senders[0].step()
    world.alertmanager.allows_reads = True

    assert ["a/"] == world.wait(5).got()
    assert ["a/", "/a"] == world.wait(60).up("a").wait(60).got()


def deciders(world, seconds):
    """Return who decides at the end. Fail if both do at any moment."""
    for _ in range(seconds):
        world.advance(1)
        for serve in (each for each in world.serves if each.is_running):
            serve.tick()
            assert not all(each.decides for each in world.serves)
        world.alertmanager.model.step()
    return [each.name for each in world.serves if each.decides]


@pytest.mark.parametrize("order", [1, -1])
def test_one_of_two_processes_that_start_together_decides(order):
    world = World(serves=2)
    for serve in world.serves[::order]:
        serve.start()

    assert 1 == len(deciders(world.down("a"), PAGE_SECONDS + HANDOVER_SECONDS))
    assert ["a/"] == world.got() == world.wait(100).got()


def test_only_the_older_process_decides_if_their_first_requests_cross():
    older, younger = (PeerViews(started_at, has_peers=True) for started_at in (1.0, 2.0))
    of_older, of_younger = older.standing(), younger.standing()

    older.note("younger", 3.0, 2.0, of_younger)
    younger.note("older", 3.0, 1.0, of_older)

    assert (True, False) == (older.decides, younger.decides)


def test_the_peer_takes_over_from_a_silent_process_and_keeps_deciding():
    world = World(serves=2).down("a").wait(60)
    assert ["serve"] == deciders(world, 1)
    world.serve.is_running = False

    assert ["peer"] == deciders(world.down("b"), PAGE_SECONDS + HANDOVER_SECONDS)
    assert ["a/", "b/"] == world.got()
    # The silent process may only be cut off, so its last post holds the end for a while.
    assert ["a/", "b/", "/a"] == world.up("a").wait(round(RENEWED_SECONDS)).got()
    world.serve.start()
    assert ["peer"] == deciders(world, 100)
    assert ["a/", "b/", "/a", "/b"] == world.up("b").wait(30).got()


def test_a_process_that_sees_less_hands_over():
    world = World(serves=2).down("a", "b", cause=LOST).wait(60)
    world.serve.can_see = False

    assert ["peer"] == deciders(world, 20)
    assert ["a b/", "/a b"] == world.up("a", "b").wait(30).got()
    world.serve.can_see = True
    assert ["peer"] == deciders(world, 60)


def test_a_page_that_only_the_peer_sees_waits_at_most_for_a_handover():
    world = World(serves=2).wait(60)
    world.serve.can_see = False

    deciders(world.down("a"), PAGE_SECONDS + HANDOVER_SECONDS)

    assert ["a/"] == world.got() == world.wait(100).got()


def test_one_process_stops_deciding_when_a_partition_heals():
    world = World(serves=2).down("a").wait(60)
    world.is_split = True
    assert all(each.decides for each in world.wait(30).down("b").wait(30).serves)
    world.is_split = False

    assert 1 == len(deciders(world.wait(1), 100))
    assert ["a/", "b/"] == world.got()
    assert ["/a", "/b"] == sorted(world.up("a", "b").wait(100).got()[2:])


def test_a_peer_that_does_not_say_who_decides_holds_back_no_page():
    world = World(serves=2)
    world.serve.senders = []
    world.serve.region_state.peers.standing = lambda: None

    assert ["a/"] == world.wait(30).down("a").wait(30).got() == world.wait(100).got()


def test_an_end_reaches_an_alertmanager_that_only_the_other_process_reaches():
    world = World(serves=2, alertmanagers=2).wait(20).down("a").wait(60)
    unreachable = RecordedAlertmanager(world)
    unreachable.model.is_reachable = False
    world.serves[0].senders[1].api = world.serves[1].senders[0].api = unreachable

    world.wait(60).up("a").wait(60)

    for alertmanager in world.alertmanagers:
        assert [(["a"], []), ([], ["a"])] == [(each.firing, each.resolved) for each in alertmanager.notifications]


def test_a_follower_with_an_outdated_copy_does_not_end_the_next_outage():
    world = World(serves=2).down("a").wait(40).up("a").wait(25)
    [follower] = (serve for serve in world.serves if not serve.decides)
    follower.region_state.peers.copy = lambda *_: None
    world.down("a").wait(2)
    for serve in world.serves:
        serve.can_see = False
    follower.senders, senders = [], follower.senders
    world.wait(20)

    follower.senders = senders

    assert ["a/", "/a", "a/"] == world.wait(60).got()


@pytest.mark.parametrize("restarted", [[0], [1], [0, 1]])
def test_a_restart_of_all_monitoring_loses_no_end_while_the_other_jobs_are_recovering(restarted):
    world = World(serves=2).wait(20).down("a", "b", "c", cause=LOST).wait(60).up("a").wait(100)
    world.down("b", "c", cause=LOST, may_open=False).wait(5).alertmanager.restart()
    for place in restarted:
        world.serves[place].start()

    assert ["a b c/", "b c/a"] == world.wait(400).got()
    assert "/b c" == world.up("b", "c").wait(100).got()[-1]


def test_the_deciding_process_takes_no_record_of_its_standby():
    world = World(serves=2).wait(20)
    decider, standby = world.serves
    standby.region_state.alert_store.evaluate({JOB_DOWN: [Finding(("default", "a", "g"))]}, world.now)

    decider.read_peers()

    assert (1, []) == (len(standby.region_state.alert_store.records()), decider.region_state.alert_store.records())


def test_a_process_with_an_old_file_waits_for_the_peer_that_restarts_with_it():
    world = World(serves=2).wait(20).down("a").wait(30).up("a").wait(200)
    old, newer = world.serves
    old.is_running = False
    world.down("a").wait(100).alertmanager.restart()
    newer.is_running = False
    old.start(keeps_state=False)

    world.wait(10)
    newer.start()

    assert ["a/", "/a", "a/", "/a"] == world.wait(60).up("a").wait(60).got()


def test_an_update_survives_a_restart_of_all_monitoring_with_a_dead_peer_and_a_job_in_doubt():
    world = World(serves=2).wait(20).down("a", "b", "c", cause=LOST).wait(60)
    world.serves[1].is_running = False
    world.down("c", cause=LOST, may_open=False).wait(30).up("a").wait(2).alertmanager.restart()
    world.serve.start()

    assert ["a b c/", "b c/a"] == world.wait(200).got()
