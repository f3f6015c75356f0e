"""`--notify` and Outrider's templates for Alertmanager print the same messages."""

import json
import re

import pytest

from alert_rules.notifications.templates import message_templates
from telemetry.alerting import alerts
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import Brief, Ending
from telemetry.alerting.results import Finding
from tests.compose.delivery import world as with_alertmanager
from tests.compose.notify import world as with_notify
from tests.telemetry.recovery.chat import text_of
from tests.tools import find_or_explain

AMTOOLS, ABSENT = find_or_explain("amtool")
NO_VOLUME = Brief(cause="Host volume validation error: missing pgdata.", step="Restore it.", is_only_group=True)
START_S2 = "Start s2: only it can restore the quorum."
DB = Cause(CauseKind.JOB, "db", namespace="default")
DRIVER = Cause(CauseKind.DRIVER, "docker")


def one_job(world):
    world.down("db", brief=NO_VOLUME, age_seconds=30).wait(100).up("db").wait(100)


def a_bad_version(world):
    world.down("api", revert_to=3).wait(100).end("api", Ending.TURNED_OFF).wait(100)


def a_wave(world):
    world.down("shop", "admin", "api").wait(100).up("shop", "admin", "api").wait(100)


def jobs_with_different_errors(world):
    world.down("db", "shop", brief=NO_VOLUME).down("api", brief=Brief(cause="Exit code 1.", is_only_group=True))
    world.wait(100)


def a_job_that_others_need(world):
    world.down("db", "api", "shop", cause=DB).wait(100).up("db", "api", "shop").wait(100)


def jobs_that_come_and_go(world):
    world.down(*"abcde", cause=DRIVER).wait(20).down("late", cause=DRIVER).wait(100).up("a").end("b", Ending.STOPPED)
    world.wait(400).up(*"cde", "late").wait(100)


def group_down(world, job, group):
    finding = Finding(("default", job, group), "It failed.", cause=DRIVER, brief=Brief(is_only_group=False))
    world.findings[alerts.JOB_DOWN][job, group] = finding
    return world


def two_groups_of_one_job(world):
    group_down(group_down(world, "shop", "api"), "shop", "web").wait(100).up(("shop", "api"), ("shop", "web")).wait(100)


def a_second_group_fails_for_three_minutes(world):
    group_down(world.down("a", cause=DRIVER), "shop", "api").wait(20).down("b", cause=DRIVER).wait(30)
    group_down(world, "shop", "web").wait(180).up(("shop", "web")).wait(600)


def two_clients(world):
    for name in ("c1", "c2"):
        world.findings[alerts.CLIENT_DOWN][name] = Finding((name,), "It is down.", "1d", age_seconds=100)
    world.wait(100).findings[alerts.CLIENT_DOWN].clear()
    world.wait(200)


def a_lost_quorum(world):
    brief = Brief(remedy=START_S2, cause="Server s2 times out.")
    found = Finding((), START_S2, "Quorum lost: 2 of 3 servers are down", has_survivor=True, brief=brief)
    world.findings[alerts.QUORUM_LOST][""] = found
    world.wait(100).findings[alerts.QUORUM_LOST].clear()
    world.wait(100)


TITLES = {
    one_job: ["CRITICAL: db is down", "RESOLVED: db works again"],
    a_bad_version: ["CRITICAL: api is down", "ALERTS OFF: api is still down"],
    a_wave: ["CRITICAL: admin, api and shop are down", "RESOLVED: admin, api and shop work again"],
    jobs_with_different_errors: ["CRITICAL: api, db and shop are down"],
    a_job_that_others_need: ["CRITICAL: db is down, and 2 jobs that need it", "RESOLVED: api, db and shop work again"],
    jobs_that_come_and_go: [
        "CRITICAL: a, b and 3 more are down",
        "CRITICAL: a, b and 4 more are down",
        "CRITICAL: c, d and 2 more are down",
        "RESOLVED: c, d and 2 more work again",
    ],
    two_groups_of_one_job: ["CRITICAL: shop (group api) is down", "RESOLVED: shop works again"],
    a_second_group_fails_for_three_minutes: [
        "CRITICAL: a and shop are down",
        "CRITICAL: a, b and shop are down",
        "CRITICAL: a, b and shop are down",
    ],
    two_clients: ["WARNING: Client c1 is down, and 1 more", "RESOLVED: Client c1 is back, and 1 more"],
    a_lost_quorum: ["CRITICAL: Quorum lost: 2 of 3 servers are down", "RESOLVED: Nomad has a leader again"],
}


def comparable(lines):
    """Alertmanager chooses the order of the alerts. The end of a job does not list its groups there."""
    kept = (line for line in lines if not line.startswith("Incident: "))
    if lines[0] == "RESOLVED: shop works again":
        kept = (line for line in kept if not line.startswith("Affected: "))
    return [
        sorted(re.findall(r"[\w()]+", line)) if line.startswith(("RESOLVED", "Affected")) else line for line in kept
    ]


def rendered(amtool, folder, data, template='{{ template "outrider.ntfy.title" . }}\n{{ template "outrider.ntfy" . }}'):
    (folder / "outrider.tmpl").write_text(message_templates(with_notify.SETTINGS.rules))
    (folder / "data.json").write_text(json.dumps(data))
    options = (f"--template.glob={folder}/outrider.tmpl", f"--template.data={folder}/data.json")
    done = amtool.run("template", "render", *options, f"--template.text={template}")
    assert 0 == done.returncode, done.stderr
    return done.stdout


@pytest.mark.skipif(not AMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("scenario", TITLES, ids=lambda scenario: scenario.__name__)
def test_both_ways_of_delivery_print_the_same_text(scenario, tmp_path):
    notifying, posting = with_notify.World(), with_alertmanager.World()
    scenario(notifying)
    scenario(posting)
    direct = [[each.title, *each.lines, f"Alert: {each.alert}"] for each in notifying.phone.got]

    assert TITLES[scenario] == [title for title, *_ in direct]
    for amtool in AMTOOLS:
        texts = (rendered(amtool, tmp_path, each.data) for each in posting.alertmanager.notifications)
        assert list(map(comparable, direct)) == [comparable(text.splitlines()) for text in texts]


def test_an_update_calls_the_job_over_that_its_title_has_called_down():
    world = with_notify.World()
    world.down(*"abc", brief=Brief(is_only_group=False)).wait(100).up("a").wait(400)

    first, update = world.phone.got
    assert "CRITICAL: a, b and c are down" == first.title
    assert "Over: a" in update.lines, "with the name of one group, the others would stay down for the reader"


@pytest.mark.parametrize("scenario", [two_groups_of_one_job, a_second_group_fails_for_three_minutes])
def test_a_message_names_the_second_group_of_a_job_while_it_is_down(scenario):
    world = with_notify.World()
    scenario(world)

    firing = [each for each in world.phone.got if each.title.startswith("CRITICAL")]
    assert any("shop (group web)" in line for each in firing for line in each.lines)


def title_and_lists(text):
    title, *lines = text.splitlines()
    return [title, *(line for line in lines if line.startswith(("New: ", "Over: ", "Affected: ", "Also: ", "Alert: ")))]


@pytest.mark.skipif(not AMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("scenario", TITLES, ids=lambda scenario: scenario.__name__)
def test_the_chat_of_the_stories_prints_the_title_and_the_lists_of_the_template(scenario, tmp_path):
    world = with_alertmanager.World()
    scenario(world)

    for notification in world.alertmanager.notifications:
        imitated = text_of(notification.flush)
        assert title_and_lists(rendered(AMTOOLS[-1], tmp_path, notification.data)) == title_and_lists(imitated)


@pytest.mark.skipif(not AMTOOLS, reason=ABSENT)
def test_an_alert_that_times_out_in_alertmanager_does_not_read_as_a_recovery(tmp_path):
    world = with_alertmanager.World().down("db").wait(10)
    world.serve.is_running = False
    for _ in range(24):
        world.now += alerts.RETENTION_SECONDS / 24
        world.wait(1)

    text = rendered(AMTOOLS[0], tmp_path, world.wait(100).alertmanager.notifications[-1].data)

    assert text.startswith("EXPIRED: db is down\nThis is no recovery.")


@pytest.mark.skipif(not AMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("name", ["ntfy", "markdown", "telegram"])
def test_a_large_incident_with_long_names_fits_the_smallest_receivers(name, tmp_path):
    jobs = [f"{number}-{'<&_*' * 50}" for number in range(300)]
    brief = Brief(cause="<&_*" * 200, step="<&_*" * 200, evidence="<&_*" * 200)
    world = with_alertmanager.World().down(*jobs[:200], cause=DRIVER, brief=brief).wait(20)
    world.down(*jobs[200:], cause=DRIVER, brief=brief).up(*jobs[:100]).wait(60)

    for notification in world.alertmanager.notifications:
        text = rendered(AMTOOLS[-1], tmp_path, notification.data, f'{{{{ template "outrider.{name}" . }}}}')
        assert 500 < len(text.encode()) <= 4_000


def test_a_silenced_job_is_not_in_the_title_of_its_incident():
    world = with_alertmanager.World().down("a", "b", "c", cause=DRIVER)
    world.alertmanager.silence("a")

    world.wait(30).down("d", cause=DRIVER).wait(60)

    assert text_of(world.alertmanager.notifications[-1].flush).startswith("CRITICAL: b, c and d are down\n")


def test_the_remedy_comes_first_and_only_while_the_alert_fires():
    notifying, posting = with_notify.World(), with_alertmanager.World()
    a_lost_quorum(notifying)
    a_lost_quorum(posting)

    page, end = notifying.phone.got
    assert (START_S2, "It was: Server s2 times out.") == (page.lines[0], end.lines[1])
    assert posting.alertmanager.notifications[0].data["alerts"][0]["annotations"]["description"].startswith(START_S2)


@pytest.mark.skipif(not AMTOOLS, reason=ABSENT)
@pytest.mark.parametrize(("recovered", "line"), [("abc", "Silenced: a (over)"), ("bc", "Silenced: a (not over)")])
def test_the_end_of_an_incident_names_its_silenced_job(recovered, line, tmp_path):
    world = with_alertmanager.World().down("a", "b", "c", cause=DRIVER).wait(60)
    world.alertmanager.silence("a")

    end = world.wait(30).up(*recovered).wait(60).alertmanager.notifications[-1]

    title, *lines = rendered(AMTOOLS[-1], tmp_path, end.data).splitlines()
    assert ("RESOLVED: b and c work again", True) == (title, line in lines)


def test_a_team_does_not_learn_the_name_of_a_silenced_job_of_others():
    world = with_alertmanager.World().down("secret", cause=DRIVER).wait(5).down("b", team="shop", cause=DRIVER).wait(60)
    world.alertmanager.silence("secret")

    assert ["b/", "/b"] == world.wait(30).up("b").wait(60).got("shop")
    assert "secret" not in repr([each for each in world.alertmanager.notifications if each.receiver == "shop"])
