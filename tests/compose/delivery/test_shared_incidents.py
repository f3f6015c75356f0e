"""When the members of a shared incident are posted and ended."""

from dataclasses import replace

import pytest

from compose.serve.alertmanager.links import LINK
from compose.serve.evidence.recorded import IncidentHistory
from telemetry.alerting import alerts
from telemetry.alerting.alerts import BY_NAME, JOB_DOWN
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import Brief
from telemetry.alerting.results import Finding
from tests.compose.delivery.world import LOST, PAGE_SECONDS, START, TURN, World, name_of
from tests.compose.notify import world as with_notify


@pytest.mark.slow
def test_200_jobs_that_recover_over_ten_minutes_give_one_message_for_each_turn(world):
    jobs = [f"job-{number}" for number in range(200)]
    for first in range(0, 200, 20):
        world.down(*jobs[first : first + 20], team="shop" if first == 100 else "", extra_for_seconds=30).wait(1)
    world.wait(60)
    for job in jobs:
        world.up(job).wait(3)
    world.wait(TURN)

    assert 3 <= len(world.got()) <= 2 + 660 // 40
    assert [] == world.alertmanager.firing()
    assert set(jobs) == {job for text in world.got() for job in text.partition("/")[2].split()}
    assert 2 * 20 == len(world.got("shop"))


def test_the_route_joins_the_changes_of_one_turn(world):
    assert ["a/", "a b/"] == world.down("a", cause=LOST).wait(5).down("b", cause=LOST).wait(45).got()
    assert ["b c/a"] == world.down("c", cause=LOST).wait(10).up("a").wait(200).got()[2:]
    assert ["/b c"] == world.up("b", "c").wait(TURN).got()[3:]


def test_a_team_is_notified_at_once_by_the_same_alert_and_sees_only_its_own_job(world):
    world.down("secret", cause=LOST).wait(5).down("b", team="shop", cause=LOST).wait(PAGE_SECONDS)

    assert (["secret/"], ["b/"]) == (world.got(), world.got("shop"))
    alerts = {name_of(each.labels): each for each in world.wait(60).alertmanager.firing()}
    assert ({"secret", "b"}, False) == (alerts.keys(), "secret" in repr(alerts["b"]))
    assert ["b/", "/b"] == world.up("b").wait(15).got("shop")


def test_an_incident_ends_with_its_members_while_its_culprit_has_its_own_page(world):
    cause = Cause(CauseKind.JOB, "db", namespace="default")
    world.down("db").wait(60).down("a", "b", cause=cause).wait(60)

    assert {None, "default/db"} == {each.labels.get("caused_by") for each in world.alertmanager.firing()}
    assert ["db/", "a b/", "/a b"] == world.up("a", "b").wait(TURN).got() == world.wait(700).got()
    assert ["/db"] == world.up("db").wait(20).got()[3:]


def test_a_job_stays_in_its_incident_while_another_of_its_groups_is_down(world):
    world.down("a", "b", cause=LOST).wait(100)
    world.findings[JOB_DOWN]["other group"] = Finding(("default", "a", "other"), "It failed.")

    assert ["a b/", "a/"] == world.wait(5).up("a").wait(400).got()
    assert {"/a", "/a b"} == set(world.up("other group", "b").wait(TURN).got()[2:])


def test_a_job_that_an_update_resolved_is_announced_again_within_a_minute(world):
    world.down("a", cause=LOST).wait(5).down("b", cause=LOST).up("a").wait(50)

    assert ["a/", "b/a", "a b/"] == world.down("a", cause=LOST).wait(45).got()


def test_a_reboot_of_the_monitoring_resolves_an_incident_once_and_not_its_culprit(world):
    cause = Cause(CauseKind.JOB, "db", namespace="default")
    world.down("db").wait(60).down("a", "b", cause=cause).wait(60).up("a").wait(260).up("b").wait(10)
    world.alertmanager.restart()
    for serve in world.serves:
        serve.start()

    assert ["db/", "a b/", "b/a", "/b"] == world.wait(200).got()
    assert ["/db"] == world.up("db").wait(30).got()[4:]


def test_a_reboot_of_the_monitoring_does_not_resolve_a_job_that_is_down_again(world):
    world.down("a", "b", "c", cause=LOST).wait(60).up("a", "b").wait(10).down("a", cause=LOST).wait(10)
    world.alertmanager.restart()
    for serve in world.serves:
        serve.start()

    assert ["a b c/", "a/b c"] == world.up("c").wait(400).got()


@pytest.mark.parametrize(("lag", "messages"), [(8, ["a b/"]), (20, ["a/", "a b/"])])
def test_a_first_page_waits_ten_seconds_for_a_pending_job_with_the_same_cause(world, lag, messages):
    world.wait(20).down("a", cause=LOST).down("b", cause=LOST, extra_for_seconds=lag)

    assert messages[:1] == world.wait(10 + PAGE_SECONDS).got()
    assert messages == world.wait(400).got()


def test_a_team_gets_its_warning_that_joins_later(world):
    warnings = world.wait(20).findings[BY_NAME["NomadJobCrashLooping"]]
    warnings["a"] = Finding(("default", "a", "g"), "It fails.", cause=LOST)
    warnings["b"] = Finding(
        ("default", "b", "g"), "It fails.", cause=LOST, owner=("shop", "", ""), extra_for_seconds=20
    )

    assert ["b/"] == world.wait(400).got("shop")


def fail(world, job, *, team="", severity=""):
    world.findings[JOB_DOWN][job] = Finding(("default", job, "g"), "It failed.", owner=(team, severity, ""), cause=LOST)
    return world


def test_a_warning_that_relapses_as_a_page_is_posted_as_a_page(world):
    for job in "ab":
        fail(world, job, severity="warning")
    world.wait(60).up("b").wait(200)

    fail(world, "b", severity="critical").wait(PAGE_SECONDS)

    severities = [(name_of(each.labels), each.labels["severity"]) for each in world.alertmanager.firing()]
    assert [("a", "warning"), ("b", "critical")] == sorted(severities)


def test_a_job_that_relapses_with_a_team_pages_that_team(world):
    world.down("a", "b", cause=LOST).wait(60).up("b").wait(60)

    assert ["b/"] == fail(world, "b", team="shop").wait(PAGE_SECONDS).got("shop")
    assert ["b/", "/b"] == world.wait(400).up("a", "b").wait(30).got("shop")


def test_every_alert_of_an_incident_links_to_it(world):
    """Alertmanager's templates take the link from whichever alert comes first."""
    world.wait(20).down("a", "b", "c", cause=LOST).wait(100).up("c").wait(60).down("c", cause=LOST).wait(100).up(
        "a"
    ).wait(400)

    links = {alert.annotations["incident_url"] for alert in world.alertmanager.firing()}
    numbers = {alert.labels["incident"] for alert in world.alertmanager.firing()}
    assert numbers == {link.partition("&incident=")[2].partition("&")[0] for link in links}


def recovering(world):
    """Return *world* shortly before its group's next turn. Both of its jobs have paged, and now serve again."""
    world.down("db", "shop", cause=LOST).wait(70)
    world.findings[JOB_DOWN] = {job: replace(found, may_open=False) for job, found in world.findings[JOB_DOWN].items()}
    return world.wait(8)


def test_jobs_that_recover_seconds_apart_get_one_end(world):
    """An update between their ends would call db down, half a minute after its repair."""
    assert ["db shop/", "/db shop"] == recovering(world).up("shop").wait(8).up("db").wait(2 * TURN).got()


def test_an_end_waits_only_seconds_for_a_job_that_is_still_recovering(world):
    assert ["db"] == [name_of(each.labels) for each in recovering(world).up("shop").wait(12).alertmanager.firing()]


def test_the_return_of_a_client_is_no_news_while_its_jobs_are_recovering():
    world = with_notify.World()
    world.findings[alerts.CLIENT_DOWN] = {}
    world.wait(20).findings[alerts.CLIENT_DOWN]["c1"] = Finding(
        ("c1",), "It is down.", cause=LOST, jobs=[("default", "a")]
    )
    world.down("a", "b", cause=LOST)
    world.wait(150).findings[alerts.CLIENT_DOWN].clear()
    world.findings[JOB_DOWN] = {job: replace(found, may_open=False) for job, found in world.findings[JOB_DOWN].items()}
    world.wait(90).up("a", "b").wait(100)

    assert ["CRITICAL", "resolved"] == world.phone.states


@pytest.mark.parametrize("present_cause", [None, Cause(CauseKind.JOB, "a", START, namespace="default")])
def test_a_changed_variable_stays_the_cause_when_its_evidence_is_gone(present_cause):
    """Variables are compared only with the failures of the last two minutes, and not after a restart."""
    cause = Cause(CauseKind.VARIABLE, "app/db", START, namespace="default")
    world = World().down("a", "b", "c", cause=cause, brief=Brief(step=cause.step)).wait(30)
    world.serve.workload.present_page = lambda subject: Finding(subject, "Exit code 1.", cause=present_cause)

    first = max(world.wait(120).alertmanager.firing(), key=lambda alert: alert.annotations["rank"])

    assert "Check the new value of app/db." == first.annotations["next_step"]


def test_a_message_begins_with_the_job_that_the_variable_has_broken_itself():
    cause = Cause(CauseKind.VARIABLE, "app/db", START, namespace="default")
    world = World().down("db", cause=cause).down("api", "shop", cause=cause._replace(through=("default", "db")))

    first = max(world.wait(30).alertmanager.firing(), key=lambda alert: alert.annotations["rank"])

    assert "db" == first.labels["exported_job"]


def group_down(world, group, **fields):
    finding = Finding(("default", "a", group), "It failed.", brief=Brief(is_only_group=False), **fields)
    world.findings[JOB_DOWN][group] = finding
    return world


def test_an_incident_about_one_group_does_not_wait_for_the_page_of_another_one(world):
    group_down(group_down(world, "api", cause=LOST).wait(100), "web").wait(100)

    [end] = world.up("api").wait(TURN).alertmanager.notifications[2:]

    assert ["a (group api) works again"] == [alert.annotations["outcome"] for alert in end.flush.resolved]


def test_a_team_gets_one_end_when_all_groups_of_its_job_work(world):
    for group in ("web", "api"):
        group_down(world, group, cause=LOST, owner=("shop", "", ""))

    assert ["a a/"] == world.wait(100).up("api").wait(100).got("shop")
    assert world.up("web").wait(30).got("shop")[-1].startswith("/a")


def test_a_warning_about_a_job_that_is_down_sends_no_update_until_that_job_serves(world):
    world.down("a", "b", cause=LOST).wait(60)
    world.findings[alerts.CRASH_LOOPING]["a"] = Finding(("default", "a", "g"), "It fails.", cause=LOST)

    assert ["a b/"] == world.wait(200).got()
    assert ["a b/", "a/a b"] == world.up("a", "b").wait(200).got()


def test_a_teams_page_keeps_its_link_if_a_record_of_another_incident_takes_its_place():
    world = World().down("a", team="shop", cause=LOST).wait(100)
    world.down("a", team="shop", cause=Cause(CauseKind.DRIVER, "docker"), replaces_record=True).wait(1)
    world.down("a", team="shop", cause=Cause(CauseKind.DRIVER, "docker")).wait(100).up("a").wait(30)

    page, end = (each.flush for each in world.alertmanager.notifications if each.receiver == "shop")

    links = (alert.annotations[LINK].partition("&fired=")[0] for alert in (*page.firing, *end.resolved))
    assert 1 == len(set(links))


def test_the_history_keeps_a_job_in_the_incident_that_has_notified_it(tmp_path):
    """The next record of `a` has another cause, and opens before any message has called `a` over."""
    world = World().down("a", "b", cause=LOST).wait(100)
    world.down("a", cause=Cause(CauseKind.DRIVER, "docker"), replaces_record=True).wait(1)
    world.down("a", cause=Cause(CauseKind.DRIVER, "docker")).wait(100)
    history, feed = IncidentHistory(tmp_path / "incidents.json"), world.serve.posting.feed
    assert 2 == len({record.incident for record in feed.region_state.alert_store.records()})
    assert 1 == len(history.incidents(feed.records()))

    world.up("a", "b").wait(1_000)
    history.take(feed.records(), world.now)
    world.serve.start()

    assert ["a b/", "/a b"] == world.got()
    assert 1 == len(IncidentHistory(tmp_path / "incidents.json").incidents(world.serve.posting.feed.records()))


@pytest.mark.parametrize("team", ["", "shop"])
def test_a_reload_repeats_no_update_about_recovered_jobs(world, team):
    world.down("a", "b", cause=LOST, team=team).down("c", cause=LOST).wait(60).up("a").wait(100).up("b").wait(100)
    before = world.got(), world.got("shop")

    world.alertmanager.model.reload()

    assert ["a b c/", "b c/a", "c/a b"] == before[0]
    assert before == (world.wait(200).got(), world.got("shop"))


@pytest.mark.parametrize(("kind", "label"), [(CauseKind.VARIABLE, "default/db"), (CauseKind.CLIENTS, None)])
def test_a_jobs_silence_covers_its_dependants_after_a_changed_variable_but_not_after_a_lost_client(kind, label):
    cause = Cause(kind, "x", START, namespace="default")
    world = World().down("db", cause=cause).down("api", cause=cause._replace(through=("default", "db")))

    labels = {name_of(alert.labels): alert.labels.get("caused_by") for alert in world.wait(30).alertmanager.firing()}

    assert {"db": None, "api": label} == labels
