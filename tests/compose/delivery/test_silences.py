"""A silence in Alertmanager covers the planned work, and nothing else."""

import pytest

from compose.alertmanager_api.api import Matcher
from compose.alertmanager_api.maintenance import Where, plan_agent
from compose.settings.file import parse_settings
from telemetry.alerting.alerts import AT_RISK, QUORUM_LOST
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import AlertEvidence
from telemetry.alerting.results import Finding
from tests.compose.delivery.world import LOST, PAGE_SECONDS, SETTINGS, TURN, World

THREE = SETTINGS.replace(
    '4646"}]', '4646"}, {name: s2, address: "127.0.0.2:4646"}, {name: s3, address: "127.0.0.3:4646"}]'
)


def test_a_silence_on_the_first_job_hides_no_other_job(world):
    world.alertmanager.silence("a")

    assert ["b/"] == world.down("a", cause=LOST).wait(5).down("b", cause=LOST).wait(TURN).got()


def test_a_silenced_job_delays_no_update(world):
    world.alertmanager.silence("b")
    world.down("a", cause=LOST).wait(5).down("b", cause=LOST).wait(40)

    assert ["a/", "a c/"] == world.down("c", cause=LOST).wait(45).got()


def blame(world, *servers, **fields):
    world.findings[AT_RISK][0] = Finding(evidence=AlertEvidence(servers), age_seconds=1_000, **fields)
    return world


@pytest.mark.parametrize("missing", [("s3",), ("s2", "s3")], ids=["instead", "too"])
def test_the_silenced_risk_of_a_server_does_not_cover_another_server(world, missing):
    for serve in world.serves:
        serve.start(text=THREE)
    for _, matchers in plan_agent(parse_settings(THREE), "s2", Where(), with_risk=True).silences:
        world.alertmanager.model.silence(matchers, 3_600)
    assert [] == blame(world, "s2").wait(100).got()

    blame(world, *missing, replaces_record=True).wait(1)

    assert ["NomadQuorumAtRisk/"] == blame(world, *missing).wait(60).got()


@pytest.mark.parametrize("phase", range(0, 12, 3))
def test_a_warning_that_begins_and_ends_under_a_lost_quorum_sends_nothing(phase):
    world = World().wait(20)
    world.findings[QUORUM_LOST][0] = Finding(age_seconds=1_000)
    blame(world.wait(30)).wait(100 + phase).findings[AT_RISK].clear()
    world.wait(10).findings[QUORUM_LOST].clear()

    assert ["NomadQuorumLost/", "/NomadQuorumLost"] == world.wait(400).got()


def test_silenced_jobs_do_not_delay_the_first_page_of_their_incident(world):
    world.alertmanager.silence("a")
    world.wait(20).down("a", cause=LOST).wait(15)

    assert ["b/"] == world.down("b", cause=LOST).wait(PAGE_SECONDS).got()


@pytest.mark.parametrize("phase", [0, 15, 30])
def test_a_shared_incident_pages_soon_after_a_person_has_expired_its_silence(world, phase):
    silence_id = world.alertmanager.model.silence([Matcher("namespace", "default")], 3_600)
    assert [] == world.wait(20).down("a", "b", cause=LOST).wait(100 + phase).got()

    world.alertmanager.end_silence(silence_id)

    assert ["a b/"] == world.wait(15).got()


def test_a_silence_that_cannot_be_read_again_holds_back_no_alert():
    world = World()
    world.alertmanager.silence("a")
    assert [] == world.wait(20).down("a", cause=LOST).wait(30).alertmanager.firing()

    world.alertmanager.allows_reads = False

    assert 1 == len(world.wait(30).alertmanager.firing())


def test_an_outage_that_outlasts_its_silence_while_alertmanager_is_away_is_reported():
    world = World()
    world.alertmanager.silence("a", 100)
    world.wait(20).down("a", cause=LOST).wait(30).alertmanager.model.stop()
    world.wait(100).up("a").wait(60).alertmanager.restart()

    assert ["a/", "/a"] == world.wait(200).got()


def test_a_job_that_outlasts_its_silenced_cause_ends_once_as_recovered():
    world = World().down("db").wait(30).down("a", "b", cause=Cause(CauseKind.JOB, "db", namespace="default")).wait(60)
    world.alertmanager.model.silence([Matcher("caused_by", "default/db")], 400)
    world.up("db", "b").wait(380).up("a").wait(200)

    ends = [alert for each in world.alertmanager.notifications for alert in each.flush.resolved]
    assert ["RESOLVED"] == [alert.annotations["ending"] for alert in ends if alert.labels["exported_job"] == "a"]


@pytest.mark.parametrize("seconds", range(1, 9))
def test_a_silence_that_begins_around_a_shared_page_does_not_repeat_it_for_the_other_jobs(world, seconds):
    world.wait(20).down("a", "b", "c", cause=LOST).wait(seconds).alertmanager.silence("a")

    assert world.wait(200).got() in (["a b c/"], ["b c/"])


def test_a_swallowed_end_is_not_posted_again_once_its_job_has_paged_again():
    world = World().down("a", "b", cause=LOST).wait(60)
    world.alertmanager.silence("a", 200)
    world.wait(20).up("a").wait(100).down("a").wait(200)

    assert ["a b/", "a/", "/a"] == world.up("a").wait(200).got()
