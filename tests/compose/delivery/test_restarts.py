"""What a person gets while `serve`, its settings and Alertmanager come and go."""

import re

import pytest
from msgspec.structs import replace

from compose.serve.alertmanager import stored
from compose.serve.alertmanager.stamps import STAMP
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.records import AlertEvidence
from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile
from tests.compose.delivery.world import PAGE_SECONDS, SETTINGS, TURN, World, from_prometheus


def test_an_outage_pages_and_resolves_once(world):
    assert ["a/"] == world.down("a").wait(PAGE_SECONDS).got()
    assert ["a/", "/a"] == world.wait(200).up("a").wait(15).got() == world.wait(200).got()
    assert [("a", False)] == [post for post in world.alertmanager.posts if not post[1]]
    assert not any(serve.table.incidents for serve in world.wait(900).serves)


def test_a_page_that_ends_at_once_is_still_sent(world):
    assert ["a/", "/a"] == world.down("a").wait(1).up("a").wait(40).got()


def test_an_alert_outlives_serve_by_a_day():
    world = World().down("a").wait(5)
    world.serve.is_running = False

    every_four_hours = ["a/"] * 6
    assert every_four_hours == world.wait(86_300).got()
    assert [*every_four_hours, "/a"] == world.wait(200).got()


def test_a_restarted_alertmanager_gets_the_firing_alerts_before_the_resolved_ones():
    world = World().down("a", "b").wait(30).up("a").wait(1)
    world.alertmanager.restart()
    world.alertmanager.posts.clear()

    assert [("b", True), ("a", False)] == world.wait(2).alertmanager.posts
    assert ["a/", "b/", "/a"] == world.wait(200).got()


def test_a_resolved_survives_a_restart_of_serve_and_alertmanager():
    world = World().down("a").wait(30).up("a").wait(1)
    world.alertmanager.restart()
    world.serve.start()

    assert ["a/", "/a"] == world.wait(20).got()


def test_an_alertmanager_that_was_cut_off_gets_the_resolved_when_it_returns():
    world = World(alertmanagers=2).down("a").wait(30)
    world.alertmanager.model.is_reachable = False
    world.up("a").wait(600).alertmanager.model.is_reachable = True

    assert [] == world.wait(2).alertmanager.firing()


@pytest.mark.parametrize("jobs", ["a", "abc"])
def test_a_serve_without_state_takes_over_the_records(jobs):
    world = World().down(*jobs, evidence=AlertEvidence(("http",), 7), revert_to=3).wait(30)
    before = [alert.annotations | {STAMP: "", "rank": ""} for alert in world.alertmanager.firing()]
    world.serve.start(keeps_state=False)
    world.serve.can_see = False
    world.up(*jobs).wait(100)

    assert {AlertEvidence(("http",), 7)} == {
        record.evidence for record in world.serve.region_state.alert_store.open(JOB_DOWN).values()
    }
    assert before == [alert.annotations | {STAMP: "", "rank": ""} for alert in world.alertmanager.firing()]
    world.serve.can_see = True
    assert [f"{' '.join(jobs)}/", f"/{' '.join(jobs)}"] == world.wait(TURN).got()


def test_a_serve_without_state_does_not_page_again_under_other_labels():
    world = World().down("a", "b", "c").wait(30)
    world.serve.start(keeps_state=False)

    assert ["a b c/", "/a b c"] == world.wait(100).up("a", "b", "c").wait(TURN).got()


def test_alerts_of_another_installation_are_left_alone():
    world = World().down("a").wait(30).up("a")
    world.serve.start(keeps_state=False, text=SETTINGS + "external_labels: {site: b}")

    assert ["a/"] == world.wait(100).got()


def test_an_unreadable_stamp_is_logged_once_and_stops_no_page(caplog):
    world = World()
    world.alertmanager.post_alerts([replace(from_prometheus(world, "NomadJobDown"), annotations={STAMP: "[2]"})])

    assert "a/" in world.down("a").wait(60).got()
    assert 1 == caplog.text.count("cannot take over")


def test_new_settings_neither_end_nor_repeat_a_page():
    world = World().down("a").wait(30)
    world.serve.start(text=SETTINGS + "alert_labels: {site: b}")

    assert ["a/"] == world.wait(100).got()
    assert ["a/", "/a"] == world.up("a").wait(20).got()


def test_an_alert_that_is_turned_off_ends():
    world = World().down("a").wait(30)
    world.serve.start(text=SETTINGS + "rules: {NomadJobDown: {enabled: false}}")

    assert ["a/", "/a"] == world.down("b").wait(100).got()


def test_a_stored_alert_of_another_release_ends_and_stops_no_page():
    world = World().down("a").wait(30).up("a")
    # Only the labels keep their name, because Alertmanager has them.
    world.serve.start(file=re.sub(rb'(?<!"alertname":")NomadJobDown', b"NomadOfAnotherRelease", world.serve.saved()))

    assert {"a/", "/a", "b/"} == set(world.down("b").wait(30).got())


def test_a_serve_without_state_does_not_page_a_team_again():
    world = World().down("a", team="shop").wait(300).down("b", team="shop").wait(300).down("c", team="shop").wait(60)
    world.serve.start(keeps_state=False)

    assert ["a/", "b/", "c/"] == world.wait(100).got("shop")


@pytest.mark.parametrize("damage", [(b'"members"', b'"membfrs"'), (b'"member":"Nomad', b'"member":"Nomaf')])
def test_a_stored_alert_that_has_lost_its_member_stops_no_page(damage, tmp_path):
    world = World().down("a").wait(30)
    file = tmp_path / "outbox.json"
    file.write_bytes(world.serve.saved().replace(*damage))

    world.serve.start(file=stored.encoded(StateFile(file, Format.OUTBOX).read(stored.decoded)))

    assert ["a/", "b/", "/a"] == world.down("b").wait(30).up("a").wait(30).got()
