"""When the members of a shared incident are posted and ended."""

from dataclasses import replace

import pytest

from compose.serve.alertmanager.links import LINK
from telemetry.alerting import alerts
from telemetry.alerting.alerts import BY_NAME, JOB_DOWN
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import Brief
from telemetry.alerting.results import Finding
from tests.compose.delivery.world import LOST, PAGE_SECONDS, SETTINGS, START, World, name_of
from tests.compose.notify import world as with_notify


@pytest.mark.slow
def test_200_jobs_that_recover_over_ten_minutes_give_at_most_six_messages(world):
    jobs = [f"job-{number}" for number in range(200)]
    for first in range(0, 200, 20):
        world.down(*jobs[first : first + 20], team="shop" if first == 100 else "", extra_for_seconds=30).wait(1)
    world.wait(60)
    for job in jobs:
        world.up(job).wait(3)
    world.wait(15)

    assert 3 <= len(world.got()) <= 6
    assert [] == world.alertmanager.firing()
    assert sorted(jobs) == sorted(job for text in world.got() for job in text.partition("/")[2].split())
    assert 2 * 20 == len(world.got("shop"))


def test_the_first_update_of_an_incident_comes_within_a_minute_and_its_end_at_once(world):
    assert ["a/", "a b/"] == world.down("a", cause=LOST).wait(5).down("b", cause=LOST).wait(45).got()
    assert ["a/", "a b/"] == world.down("c", cause=LOST).up("a").wait(200).got()
    assert ["b c/a"] == world.wait(100).got()[2:]
    assert ["/b c"] == world.up("b", "c").wait(20).got()[3:]


def test_a_team_is_notified_at_once_and_sees_only_its_own_job(world):
    world.down("a", cause=LOST).wait(5).down("b", team="shop", cause=LOST).wait(PAGE_SECONDS)

    assert (["a/"], ["b/"]) == (world.got(), world.got("shop"))
    lists = {
        each.labels.get("audience"): "affected_jobs" in each.annotations
        for each in world.wait(60).alertmanager.firing()
    }
    assert {None: True, "operators": True, "team": False} == lists
    assert ["b/", "/b"] == world.up("b").wait(15).got("shop")


def test_an_incident_ends_with_its_members_while_its_culprit_has_its_own_page(world):
    cause = Cause(CauseKind.JOB, "db", namespace="default")
    world.down("db").wait(60).down("a", "b", cause=cause).wait(60)

    assert {None, "default/db"} == {each.labels.get("caused_by") for each in world.alertmanager.firing()}
    assert ["db/", "a b/", "/a b"] == world.up("a", "b").wait(20).got() == world.wait(700).got()
    assert ["/db"] == world.up("db").wait(20).got()[3:]


def test_a_job_stays_in_its_incident_while_another_of_its_groups_is_down(world):
    world.down("a", "b", cause=LOST).wait(100)
    world.findings[JOB_DOWN]["other group"] = Finding(("default", "a", "other"), "It failed.")

    assert ["a b/", "a/"] == world.wait(5).up("a").wait(400).got()
    assert {"/a", "/a b"} == set(world.up("other group", "b").wait(20).got()[2:])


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
    world.down("a", "b", "c", cause=LOST).wait(60).up("a", "b").wait(20).down("a").wait(20)
    world.alertmanager.restart()
    for serve in world.serves:
        serve.start()

    assert ["a", "b", "c"] == sorted(name_of(each.labels) for each in world.wait(3).alertmanager.firing())
    assert not any(text.startswith("/") for text in world.up("c").wait(400).got())


def test_a_named_job_is_posted_only_with_an_update(world):
    world.wait(20).down("a", cause=LOST).down("b", cause=LOST, extra_for_seconds=20).wait(400)

    assert ["a/"] == world.got()
    assert ["a/", "a b c/"] == world.down("c", cause=LOST).wait(45).got()
    assert ["a/", "a b c/", "b c/a"] == world.up("a").wait(400).got()


def test_a_named_job_is_posted_for_the_routes_of_an_operator_who_lists_no_receivers():
    world = World()
    world.serve.start(text=SETTINGS.partition("receivers:")[0])

    world.wait(20).down("a", cause=LOST).down("b", cause=LOST, extra_for_seconds=20).wait(25)

    assert ["a", "b"] == sorted(name_of(each.labels) for each in world.alertmanager.firing())


def test_a_team_gets_its_warning_that_the_first_message_has_named(world):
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
    world.wait(20).down("a", "b", "c", cause=LOST).wait(100).up("c").wait(60).down("c").wait(100).up("a").wait(400)

    links = {alert.annotations["incident_url"] for alert in world.alertmanager.firing()}
    numbers = {alert.labels["incident"] for alert in world.alertmanager.firing()}
    assert numbers == {link.partition("&incident=")[2].partition("&")[0] for link in links}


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

    steps = {
        each.annotations["next_step"] for each in world.wait(120).alertmanager.firing() if "leads" in each.annotations
    }

    assert {"Check the new value of app/db."} == steps


def test_a_message_begins_with_the_job_that_the_variable_has_broken_itself():
    cause = Cause(CauseKind.VARIABLE, "app/db", START, namespace="default")
    world = World().down("db", cause=cause).down("api", "shop", cause=cause._replace(through=("default", "db")))

    leads = [
        alert.labels["exported_job"] for alert in world.wait(30).alertmanager.firing() if "leads" in alert.annotations
    ]

    assert ["db"] == leads


def group_down(world, group, **fields):
    finding = Finding(("default", "a", group), "It failed.", brief=Brief(is_only_group=False), **fields)
    world.findings[JOB_DOWN][group] = finding
    return world


def test_an_incident_about_one_group_does_not_wait_for_the_page_of_another_one(world):
    group_down(group_down(world, "api", cause=LOST).wait(100), "web").wait(100)

    [end] = world.up("api").wait(20).alertmanager.notifications[2:]

    assert ["a (group api) works again"] == [alert.annotations["outcome"] for alert in end.flush.resolved]


def test_a_team_is_told_which_group_is_over(world):
    for group in ("web", "api"):
        group_down(world, group, cause=LOST, owner=("shop", "", ""))

    world.wait(100).up("api").wait(30)

    [_, update] = (each for each in world.alertmanager.notifications if each.receiver == "shop")
    assert ["a (group api)"] == [alert.annotations["name_with_end"] for alert in update.flush.resolved]


def test_a_teams_page_keeps_its_link_if_a_record_of_another_incident_takes_its_place():
    world = World().down("a", team="shop", cause=LOST).wait(100)
    world.down("a", team="shop", cause=Cause(CauseKind.DRIVER, "docker"), replaces_record=True).wait(1)
    world.down("a", team="shop", cause=Cause(CauseKind.DRIVER, "docker")).wait(100).up("a").wait(30)

    page, end = (each.flush for each in world.alertmanager.notifications if each.receiver == "shop")

    links = (alert.annotations[LINK].partition("&fired=")[0] for alert in (*page.firing, *end.resolved))
    assert 1 == len(set(links))
