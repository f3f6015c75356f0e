"""The settings of a job, and the news about its runs, mean the same on both ways of delivery."""

import pytest

from telemetry.alerting.alerts import CLIENT_DOWN, CRASH_LOOPING, JOB_DOWN, RUN_FAILED
from telemetry.alerting.records import AlertEvidence, Brief, Ending
from telemetry.alerting.results import Finding
from tests.compose.delivery import world as with_alertmanager
from tests.compose.notify import world as with_notify

WEB = ("default", "web", "g")
BUILDS = ("default", "build-*")


@pytest.fixture(params=["notify", "one serve", "two serves"])
def world(request):
    if request.param == "notify":
        return with_notify.World()
    return with_alertmanager.World(serves=2 if request.param == "two serves" else 1)


def got(world):
    """Return "fires" or "ends" for each message."""
    if isinstance(world, with_notify.World):
        return ["fires" if each.state.is_firing else "ends" for each in world.phone.got]
    sent = (each for each in world.alertmanager.notifications if each.receiver == "operators")
    return ["fires" if each.firing else "ends" for each in sent]


def down(world, severity):
    world.findings[JOB_DOWN]["web"] = Finding(WEB, "It failed.", owner=("", severity, ""))
    return world


def end(world, alert, subject, ending):
    world.findings[alert].clear()
    world.endings[subject] = ending
    return world


def test_info_notifies_nobody(world):
    down(world, "info").wait(1_000).up("web").wait(100)

    assert [] == got(world)


def test_jobs_with_info_make_no_incident_with_others(world):
    for job in ("a", "b"):
        world.findings[JOB_DOWN][job] = Finding(("default", job, "g"), "It failed.", owner=("", "info", ""))
    down(world, "").wait(60)

    state = world.region_state if isinstance(world, with_notify.World) else world.serve.region_state
    assert not any(record.shared_incident for record in state.alert_store.records())
    assert ["fires"] == got(world)


def test_a_change_to_info_ends_an_open_page_and_sends_nothing_more(world):
    end(down(world, "").wait(60), JOB_DOWN, WEB, Ending.TURNED_OFF).wait(1)
    down(world, "info").wait(1_000).up("web").wait(100)

    assert ["fires", "ends"] == got(world)


@pytest.mark.parametrize("before", ["info", "warning"])
def test_an_open_alert_pages_when_its_job_becomes_critical(world, before):
    end(down(world, before).wait(400), JOB_DOWN, WEB, Ending.REPLACED).wait(1)
    earlier = got(world).count("fires")
    down(world, "critical").wait(60)

    assert (before == "warning", earlier + 1) == (earlier, got(world).count("fires"))


def test_a_streak_is_news_while_the_warning_about_a_failed_run_is_open(world):
    world.findings[RUN_FAILED][""] = Finding(BUILDS, "It failed.", evidence=AlertEvidence(run="build-101"))
    world.wait(100)
    streak = {"evidence": AlertEvidence(run="build-105", usual_share=0.1), "brief": Brief(title="build-* is failing")}
    world.findings[RUN_FAILED][""] = Finding(BUILDS, "Five runs failed.", replaces_record=True, **streak)
    world.wait(1).findings[RUN_FAILED][""] = Finding(BUILDS, "Five runs failed.", **streak)
    world.wait(100)
    assert 2 == got(world).count("fires")
    if not isinstance(world, with_notify.World):
        [replaced] = (alert for each in world.alertmanager.notifications for alert in each.flush.resolved)
        assert "REPLACED" == replaced.annotations.get("ending")

    before = len(got(world))
    end(world, RUN_FAILED, BUILDS, Ending.RECOVERED).wait(400)
    assert {"ends"} == set(got(world)[before:])


def test_each_summary_of_failed_runs_is_news_while_the_last_warning_is_open(world):
    world.findings[RUN_FAILED][""] = Finding(BUILDS, "It failed.", evidence=AlertEvidence(run="build-101"))
    world.wait(100)
    for at in (1.0, 2.0):
        evidence = AlertEvidence(run="build-101", at=at, is_summary=True)
        world.findings[RUN_FAILED][""] = Finding(BUILDS, "More failed.", replaces_record=True, evidence=evidence)
        world.wait(1).findings[RUN_FAILED][""] = Finding(BUILDS, "More failed.", evidence=evidence)
        world.wait(400)

    assert 3 == got(world).count("fires")


def test_a_person_gets_the_end_of_a_failing_family_although_no_run_was_repeated():
    world = with_notify.World()
    world.phone.needs_every_end = False
    evidence = AlertEvidence(usual_share=0.1, may_vanish=True, expires_at=1e12)
    world.findings[RUN_FAILED][""] = Finding(BUILDS, "Five runs failed.", evidence=evidence)
    end(world.wait(100), RUN_FAILED, BUILDS, Ending.EXPIRED).wait(100)

    [_, last] = world.phone.got
    assert "other runs of build-* succeed" in last.subject
    assert "The failed runs were not repeated" in last.lines[0]


@pytest.mark.parametrize(
    ("newcomers", "ending", "messages"),
    [(("c2",), Ending.REPLACED, 1), (("c2",), Ending.RECOVERED, 2), ((), Ending.REPLACED, 2)],
)
def test_a_person_gets_one_message_about_a_client_that_a_new_one_has_followed(newcomers, ending, messages):
    world = with_notify.World()
    world.phone.needs_every_end = False
    world.findings[CLIENT_DOWN][""] = Finding(("c1",), "It is down.", evidence=AlertEvidence(names=newcomers))
    end(world.wait(100), CLIENT_DOWN, ("c1",), ending).wait(200)

    assert (messages, 2) == (len(world.phone.got), len(world.chat.got))


def test_only_programs_get_the_end_of_a_stray_failure():
    world = with_notify.World()
    world.phone.needs_every_end = False
    world.findings[RUN_FAILED][""] = Finding(BUILDS, "It failed.", evidence=AlertEvidence(is_stray=True))
    end(world.wait(100), RUN_FAILED, BUILDS, Ending.RECOVERED).wait(100)

    assert (1, 2) == (len(world.phone.got), len(world.chat.got))


@pytest.mark.parametrize(
    ("alert", "ending", "is_for_a_person"),
    [
        (CRASH_LOOPING, Ending.PURGED, False),
        (CRASH_LOOPING, Ending.STOPPED, False),
        (CRASH_LOOPING, Ending.RECOVERED, True),
        (CRASH_LOOPING, Ending.EXPIRED, True),
        (JOB_DOWN, Ending.PURGED, True),
    ],
)
def test_only_programs_get_the_end_of_a_warning_about_a_job_that_is_gone(alert, ending, is_for_a_person):
    world = with_notify.World()
    world.phone.needs_every_end = False
    world.findings[alert]["web"] = Finding(WEB, "It failed.")
    end(world.wait(100), alert, WEB, ending).wait(100)

    assert (1 + is_for_a_person, 2) == (len(world.phone.got), len(world.chat.got))
    assert not world.notifier.memory.incidents
    assert all(link.end for link in world.notifier.memory.links.values())
