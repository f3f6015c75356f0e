"""A pager gets the end of each page once, whatever has happened to Alertmanager meanwhile."""

import pytest

from telemetry.alerting.alerts import AT_RISK, QUORUM_LOST
from telemetry.alerting.results import Finding
from tests.compose.delivery.world import LOST, SETTINGS, TURN, World


def effects(world):
    return [alert.annotations["effect"] for each in world.alertmanager.notifications for alert in each.flush.firing]


def test_an_end_during_a_silence_is_sent_when_that_is_over(world):
    world.down("a").wait(30).alertmanager.silence("a", 200)

    assert ["a/"] == world.wait(30).up("a").wait(160).got()
    assert ["a/", "/a"] == world.wait(30).got() == world.wait(1_000).got()


def test_an_end_that_a_later_silence_catches_is_sent_when_that_is_over(world):
    world.down("a", "b", cause=LOST).wait(55).up("a", "b").wait(2)
    for job in "ab":
        world.alertmanager.silence(job, 200)

    assert ["a b/"] == world.wait(190).got()
    assert ["a b/", "/a b"] == world.wait(30).got()


def test_a_swallowed_end_survives_a_restart_of_serve():
    world = World().down("a").wait(30)
    world.alertmanager.silence("a", 200)
    world.wait(30).up("a").wait(30).serve.is_running = False

    world.wait(300).serve.start()

    assert ["a/", "/a"] == world.wait(30).got()


@pytest.mark.parametrize("away_seconds", [1, 300], ids=["back during the silence", "back after it"])
@pytest.mark.parametrize("alertmanagers", [1, 2])
def test_a_swallowed_end_survives_a_lost_state_and_leaves_no_note(alertmanagers, away_seconds):
    world = World(alertmanagers=alertmanagers).down("a").wait(30)
    for alertmanager in world.alertmanagers:
        alertmanager.silence("a", 200)
    world.wait(30).up("a").wait(30).serve.is_running = False

    world.wait(away_seconds).serve.start(keeps_state=False)

    assert ["a/", "/a"] == world.wait(200).got()
    assert [] == [alert for each in world.alertmanagers for alert in each.model.firing()]


def test_a_swallowed_end_survives_a_lost_state_after_a_restart_of_alertmanager():
    world = World().down("a").wait(30)
    world.alertmanager.silence("a", 200)
    world.wait(30).up("a").wait(30).alertmanager.restart()

    world.wait(10).serve.start(keeps_state=False)

    assert ["a/", "/a"] == world.wait(200).got()


@pytest.mark.parametrize("restarts", [False, True])
def test_an_outage_that_is_silenced_from_its_start_sends_nothing(world, restarts):
    world.wait(10).alertmanager.silence("a", 200)
    world.down("a", "b", cause=LOST).wait(60).up("a").wait(60)
    if restarts:
        world.alertmanager.restart()

    assert ["b/"] == world.wait(400).got()


def test_a_long_silence_does_not_keep_outages_that_were_never_notified():
    world = World().wait(10)
    world.alertmanager.silence("a")

    assert not world.down("a").wait(60).up("a").wait(1_000).serve.table.incidents


def test_a_page_is_sent_again_after_a_silence_that_outlasts_the_memory_of_alertmanager():
    world = World(text=SETTINGS + "repeat_interval: 300s").down("a").wait(30)
    world.alertmanager.silence("a", 1_900)

    assert ["a/", "a/", "/a"] == world.wait(30).up("a").wait(2_000).got()
    assert "(late, now over) a is down" == effects(world)[-1]


def test_a_warning_that_ends_under_a_lost_quorum_is_resolved_after_that_page(world):
    world.wait(20).findings[AT_RISK][0] = Finding(age_seconds=1_000)
    world.wait(100).findings[QUORUM_LOST][0] = Finding(age_seconds=1_000)
    world.wait(30).findings[AT_RISK].clear()
    world.wait(200).findings[QUORUM_LOST].clear()

    expected = ["NomadQuorumAtRisk/", "NomadQuorumLost/", "/NomadQuorumAtRisk", "/NomadQuorumLost"]
    assert sorted(expected) == sorted(world.wait(100).got())


@pytest.mark.parametrize(("how", "messages"), [("stop", ["a/", "/a"]), ("crash", ["a/", "a/", "/a"])])
def test_an_outage_that_ends_while_alertmanager_is_away_is_resolved(world, how, messages):
    getattr(world.down("a").wait(30).alertmanager.model, how)()
    world.up("a").wait(60).alertmanager.restart()

    assert messages == world.wait(100).got()
    assert effects(world)[1:] == ["(late, now over) a is down"] * (how == "crash")


@pytest.mark.parametrize("seconds", range(1, 30, 4))
@pytest.mark.parametrize("how", ["stop", "crash"])
def test_a_restart_just_after_an_end_loses_no_end_and_only_a_crash_pages_again(how, seconds):
    world = World().down("a").wait(30).up("a").wait(seconds)
    getattr(world.alertmanager.model, how)()
    world.alertmanager.restart()

    first, *between, last = world.wait(100).got()

    assert ("a/", "/a") == (first, last)
    assert how == "crash" or not between


def test_an_end_reaches_a_failing_receiver_although_alertmanager_restarts():
    world = World().down("a").wait(30)
    world.alertmanager.is_receiver_down = True
    world.up("a").wait(300).alertmanager.restart()
    world.alertmanager.is_receiver_down = False

    assert ["a/", "/a"] == world.wait(30).got()


def test_an_outage_that_was_never_posted_touches_no_page():
    world = World().down("a", cause=LOST).wait(30)
    world.alertmanager.model.is_reachable = False
    world.down("b", cause=LOST).wait(60).up("b").wait(60).alertmanager.model.is_reachable = True

    assert ["a/", "b/", "/b"] == world.wait(2 * TURN).got()
    page, late, _ = world.alertmanager.notifications
    assert (page.group != late.group, effects(world)[-1]) == (True, "(late, now over) b is down")


def test_a_relapse_pages_although_a_late_page_has_just_called_the_same_alert_over():
    world = World().down("a", cause=LOST).wait(30)
    world.alertmanager.model.crash()
    world.up("a").wait(30).alertmanager.restart()

    world.wait(10).down("a", cause=LOST).wait(150)

    assert ["a is down", "(late, now over) a is down", "a is down"] == effects(world)
    assert world.alertmanager.notifications[-1].firing


def seconds_until_the_end(world):
    """Return for how long each Alertmanager still has a firing alert."""
    seconds = [0] * len(world.alertmanagers)
    for _ in range(100):
        for number, each in enumerate(world.wait(1).alertmanagers):
            seconds[number] += bool(each.firing())
    return seconds


@pytest.mark.parametrize("leads", [(1.0, 0.0), (0.0, 1.0), (0.5, 1.0, 0.0)], ids=str)
def test_the_replica_that_notifies_first_gets_an_end_last(leads):
    """Otherwise the next one can page again after the end, as tests/integration/test_two_copies.py shows."""
    world = World(alertmanagers=len(leads))
    for each, lead in zip(world.alertmanagers, leads, strict=True):
        each.model.lead = lead

    seconds = seconds_until_the_end(world.down("a").wait(60).up("a"))

    assert [2 * lead for lead in leads] == [each - min(seconds) for each in seconds]
    assert ["a/", "/a"] == world.got()


def test_the_first_replica_keeps_an_alert_while_a_restarted_one_must_still_have_it():
    world = World(alertmanagers=2)
    world.alertmanager.model.lead = 1.0
    world.down("a").wait(60).alertmanagers[1].restart()

    first, second = seconds_until_the_end(world.wait(10).up("a"))

    assert 10 < second < first


def test_a_replica_that_keeps_restarting_does_not_hold_back_the_end():
    world = World(alertmanagers=2)
    world.alertmanager.model.lead = 1.0
    world.down("a").wait(60).up("a")

    for _ in range(9):
        world.alertmanagers[1].restart()
        world.wait(5)

    assert ["a/", "/a"] == world.got()
