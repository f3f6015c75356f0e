"""What a person receives from `serve --notify`."""

import random
from urllib.parse import parse_qs

import pytest

from alert_rules.alerts import inhibitions
from compose.serve.messages.fields import DOWN_AGAIN
from compose.serve.notify import memory
from compose.serve.notify.stored import decoded
from telemetry.alerting import alerts
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import Brief, Ending
from telemetry.alerting.results import Finding
from telemetry.jobs.visibility import StaleReason
from tests.compose.notify.world import MESSAGES, Recorder, World
from tests.seeds import quick_first

DRIVER = Cause(CauseKind.DRIVER, "docker")


def fire(world, alert):
    world.findings[alert]["it"] = Finding(tuple("x" for _ in alert.subject), "It failed.", age_seconds=10_000)
    return world


def test_a_page_is_loud_and_self_contained_and_resolves_quietly():
    world = World().down("web").wait(60).up("web").wait(60)

    page, end = world.phone.got
    assert ["CRITICAL", "resolved"] == world.phone.states
    assert ("CRITICAL: web is down", "RESOLVED: web works again") == (page.title, end.title)
    assert "It failed." == page.lines[0]
    assert page.lines[2].startswith("`outrider why -address http://127.0.0.1:4646")
    assert page.keys == end.keys
    assert page.keys != world.down("web").wait(10).phone.got[2].keys


@pytest.mark.parametrize("name", sorted(MESSAGES.rules.keys() - {alerts.PROMETHEUS_UNAVAILABLE.name}))
def test_every_alert_has_its_severity_and_a_text_that_needs_no_prometheus(name):
    alert = alerts.BY_NAME[name]
    world = fire(World(), alert).wait(40)
    world.findings[alert].clear()

    end = "expired" if alert.is_monthly else "resolved"
    assert ["CRITICAL" if alert.is_critical else "warning", end] == world.wait(90).phone.states
    text = " ".join(world.phone.got[0].lines)
    assert "It failed." in text
    assert [] == [word for word in ("outrider check", "generated/", "Prometheus", "{{", "-cluster") if word in text]


@pytest.mark.parametrize(
    ("source", "target"),
    [
        (source, target)
        for source, targets in inhibitions().items()
        for target in targets
        if {source, target} <= alerts.BY_NAME.keys()
    ],
)
def test_an_inhibited_alert_is_sent_only_if_it_outlasts_its_cause(source, target):
    def notified():
        return {alert.labels["alertname"] for message in world.phone.got for alert in message.alerts}

    world = fire(fire(World(), alerts.BY_NAME[source]), alerts.BY_NAME[target]).wait(100)
    assert {source} == notified()

    world.findings[alerts.BY_NAME[source]].clear()
    world.wait(400)
    assert {source, target} == notified()


def test_a_page_does_not_repeat_for_an_outage_that_ends_after_a_long_stop():
    world = World().down("web").wait(30).stop()
    world.now += 8 * 3600

    assert ["CRITICAL", "resolved"] == world.restart().wait(60).up("web").wait(60).phone.states


@pytest.mark.parametrize(("is_clean", "gap", "pages"), [(False, 120, 2), (False, 5, 2), (True, 120, 1)])
def test_a_page_repeats_once_only_after_an_unclean_stop(is_clean, gap, pages):
    world = World().down("web").wait(30)
    if is_clean:
        world.stop()
    world.advance(gap)

    assert (
        ["CRITICAL"] * pages == world.restart().wait(10).phone.states == world.stop().restart().wait(600).phone.states
    )
    assert (pages == 2) == ("cannot tell which" in " ".join(world.phone.got[-1].lines))


def test_a_page_does_not_repeat_for_an_outage_that_has_ended_during_an_unclean_stop():
    world = World().down("web").wait(30).up("web")
    world.advance(120)

    assert ["CRITICAL", "resolved"] == world.restart().wait(60).phone.states


def test_an_outage_that_ends_while_the_service_refuses_wakes_nobody():
    world = World()
    world.phone.refuses = True
    world.down("web").wait(60).up("web").down("db").wait(60).restart().wait(1)
    assert "Unsent: 2 messages" in next(world.notifier.problems()).text

    world.phone.refuses = False
    assert ["CRITICAL", "critical", "resolved"] == sorted(world.wait(10).phone.states)
    assert ["critical", "resolved"] == [state for state in world.phone.states if state != "CRITICAL"]
    assert [] == list(world.notifier.problems())


def test_a_corrected_url_gets_the_unsent_messages_and_an_added_one_the_open_pages():
    world = World()
    world.phone.refuses = True
    world.down("web").wait(60).up("web").wait(60).down("db").wait(10)
    world.services = []
    world.stop().restart().wait(20)
    corrected = Recorder("corrected", world)
    added = Recorder("added", world)

    world.services = [corrected, world.chat]
    world.stop().restart().wait(10)
    world.services.append(added)
    world.stop().restart().wait(10)

    assert ["CRITICAL", "critical", "resolved"] == corrected.states
    assert ["CRITICAL"] == added.states
    assert ["CRITICAL", "resolved", "CRITICAL"] == world.chat.states


def test_a_full_disk_delays_no_page():
    world = World()
    world.is_disk_full = True

    assert ["CRITICAL"] == world.down("web").wait(30).phone.states
    assert "cannot be saved" in next(world.notifier.problems()).text


def test_past_the_limit_only_messages_about_ended_alerts_are_dropped(monkeypatch, caplog):
    monkeypatch.setattr(memory, "UNSENT_MAX", 2)
    world = World()
    world.phone.refuses = True
    world.down("db").wait(200)
    for _ in range(5):
        world.down("web").wait(30).up("web").wait(30)
    world.phone.refuses = False

    assert ["CRITICAL", *["critical"] * 2, *["resolved"] * 2] == sorted(world.wait(40).phone.states)
    assert 3 == caplog.text.count("too many unsent messages")


def test_long_unwatched_jobs_page_as_a_new_incident_and_the_recovery_resolves_both():
    world = fire(World(), alerts.JOBS_UNWATCHED)
    world.region_state.visibility.lose(StaleReason.DENIED)
    assert ["warning"] == world.wait(800).phone.states
    world.wait(100).findings[alerts.JOBS_UNWATCHED].clear()

    assert ["warning", "CRITICAL", "resolved"] == world.wait(30).phone.states
    assert tuple(message.keys[-1] for message in world.phone.got[:2]) == world.phone.got[2].keys


def test_200_jobs_that_recover_over_ten_minutes_send_one_loud_notification():
    jobs = [f"job-{number}" for number in range(200)]
    world = World().down(*jobs, cause=DRIVER).wait(30)
    for job in jobs:
        world.up(job).wait(3, step=3)

    assert ["CRITICAL", "critical", "critical", "resolved"] == world.wait(30).phone.states


def test_a_first_page_waits_for_the_jobs_that_fail_with_the_same_cause():
    world = World()
    world.down("a", cause=DRIVER).down("b", "c", cause=DRIVER, extra_for_seconds=8).wait(200)

    assert ["CRITICAL: a, b and c are down"] == [each.title for each in world.phone.got]
    assert [3] == [len(each.alerts) for each in world.chat.got]
    assert ["CRITICAL", "CRITICAL"] == world.down("d", cause=DRIVER).wait(400).phone.states


def test_a_job_that_was_pending_at_the_first_page_follows_within_a_minute_and_wakes_nobody():
    world = World().down("a", cause=DRIVER).down("b", cause=DRIVER, extra_for_seconds=20)

    assert ["CRITICAL"] == world.wait(12).phone.states
    assert ["CRITICAL", "critical"] == world.wait(48).phone.states
    assert "New: b" in world.phone.got[-1].lines


ENDS = {
    Ending.STOPPED: "STOPPED: web was stopped, not fixed",
    Ending.PURGED: "PURGED: web was purged, not fixed",
    Ending.SCALED_TO_ZERO: "SCALED TO ZERO: web was stopped, not fixed",
    Ending.TURNED_OFF: "ALERTS OFF: web is still down",
    Ending.REMOVED: "REMOVED: web is down",
    Ending.REPLACED: "REPLACED: web is down",
    Ending.EXPIRED: "EXPIRED: web is down",
}


@pytest.mark.parametrize("ending", list(Ending)[1:], ids=str)
def test_an_end_without_a_recovery_does_not_read_as_one(ending):
    end = World().down("web").wait(60).end("web", ending).wait(60).phone.got[-1]

    assert ENDS[ending] == end.title
    assert end.lines[0].startswith("This is no recovery.")


def test_the_time_in_a_message_is_the_start_of_the_outage():
    world = World()
    brief = Brief(since=world.now - 600)

    page, end = world.down("web", brief=brief).wait(60).up("web").wait(60).phone.got

    assert "Since: 2027-01-15 07:50 UTC" == page.lines[-1]
    assert "It was down for 11m 1s, from 2027-01-15 07:50 UTC." == end.lines[0]


def test_a_removed_region_expires_its_pages():
    world = World().down("web").wait(30)
    world.notifier.expire_all()

    assert ["CRITICAL", "expired"] == world.wait(30).phone.states


def named(messages):
    """Return each job that a message has named, with the key of its incident."""
    return {(each.incident, alert.labels["exported_job"]) for each in messages for alert in each.alerts}


def new_pages(messages):
    """Leave out the reminders, whose number depends on when the service has accepted the page."""
    return [each for each in messages if each.is_loud and " The fault began " not in " ".join(each.lines)]


def still_firing(messages):
    last = {message.keys[0]: message for message in messages}
    return {alert.labels["exported_job"] for each in last.values() for alert in each.alerts if alert.status == "firing"}


@pytest.mark.parametrize("seed", quick_first(range(40), 5))
def test_nothing_is_lost_or_falsely_resolved_under_kills_and_refusals(seed):
    rng = random.Random(seed)
    world = World()
    down_since = {}
    kills = 0
    refused_at = 0
    for _ in range(40):
        jobs = rng.sample("abcdef", rng.randint(1, 4))
        match rng.choice(("down", "down", "up", "up", "refuse", "kill", "kill in request")):
            case "down":
                world.down(*(job for job in jobs if job not in down_since), cause=rng.choice((None, DRIVER)))
                down_since = dict.fromkeys(jobs, world.now) | down_since
            case "up":
                world.up(*jobs)
                down_since = {job: since for job, since in down_since.items() if job not in jobs}
            case "refuse":
                world.phone.refuses = not world.phone.refuses
            case "kill":
                world.restart()
            case _:
                world.phone.kills = True
                kills += 1
        start = world.now
        world.wait(rng.choice((1, 3, 12, 40, 150)))
        if world.phone.refuses:
            refused_at = world.now
        # The end that follows a late page says so if the job is down again.
        unqualified = (each for each in world.phone.got if DOWN_AGAIN not in each.title)
        for message in (
            each for each in (*world.chat.got, *unqualified) if each.at > start and not each.state.is_firing
        ):
            assert down_since.keys().isdisjoint(alert.labels["exported_job"] for alert in message.alerts)
        long_down = {job for job, since in down_since.items() if world.now - since > 320}
        assert long_down <= still_firing(world.chat.got)
        assert long_down <= still_firing(world.phone.got) or world.now - refused_at <= 320
    world.phone.refuses = False
    world.up(*"abcdef").wait(150)

    # A service that has refused gets the present state, and so other messages about the same jobs.
    assert named(world.chat.got) == named(world.phone.got)
    assert len(new_pages(world.phone.got)) - len(new_pages(world.chat.got)) <= kills
    assert set() == still_firing(world.chat.got) == still_firing(world.phone.got)
    assert [] == decoded(world.file).incidents


def test_the_first_message_about_jobs_that_fail_together_has_each_error():
    world = World()
    for job, cause in {"a": "Exit code 1.", "b": "No `image`.", "c": "No `image`.", "d": "Exit code 1."}.items():
        world.down(job, brief=Brief(cause=cause, is_only_group=True))

    [page] = world.wait(60).phone.got

    assert "a: Exit code 1." == page.lines[0]
    assert ["For b, c: No 'image'."] == [line for line in page.lines if line.startswith("For ")]


def test_an_incident_does_not_resolve_for_a_job_whose_next_outage_ends_with_a_purge():
    world = World().down("a", "b", cause=DRIVER).wait(100).up("a").wait(5).down("a").wait(60).up("b").wait(400)

    got = world.end("a", Ending.PURGED).wait(60).phone.got

    assert ["CRITICAL", "critical", "resolved"] == world.phone.states
    assert ["CRITICAL: a is down", "PURGED: a was purged, not fixed"] == [each.title for each in got[1:]]


def test_a_job_that_has_left_an_incident_is_not_listed_there_in_its_next_outage():
    world = World().down("a", "b", "c", cause=DRIVER).wait(400).up("a").wait(400).down("a").wait(60)

    got = world.up("b").wait(400).phone.got

    assert ["CRITICAL: c is down"] == [update.title for update in got if "Over: b" in update.lines]


def test_an_open_alert_of_a_later_release_expires_and_holds_back_no_page():
    world = World().down("web").wait(10)
    world.file = world.file.replace(b"NomadJobDown", b"NomadOfLaterRelease")
    world.saved_records = []

    world.up("web").restart().down("db").wait(60)

    _, expiry, page = world.phone.got
    assert expiry.title.startswith("EXPIRED")
    assert "CRITICAL: db is down" == page.title


def test_the_link_keeps_its_incident_when_a_member_fails_again_by_itself():
    world = World().down("a", "b", cause=DRIVER).wait(200).up("a").wait(5).down("a").wait(5).up("b").wait(200)

    page, update = world.phone.got

    assert "CRITICAL: a is down" == update.title
    assert parse_qs(page.link)["incident"] == parse_qs(update.link).get("incident")


def test_an_end_without_a_recovery_still_names_the_other_jobs():
    world = World().down("a", "b", cause=DRIVER).wait(60).up("a").end("b", Ending.PURGED).wait(60)

    assert "PURGED: b was purged, not fixed" == world.phone.got[-1].title
    assert "Affected: a, b" in world.phone.got[-1].lines
    assert world.phone.got[-1].lines[0].endswith("so its alert has ended. a works again.")
