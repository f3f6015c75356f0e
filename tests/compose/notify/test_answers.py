"""Silences, acknowledgements and reminders of `serve --notify`, judged by what the phone receives."""

from urllib.parse import parse_qsl, urlsplit

import pytest
from msgspec.structs import replace

from compose.serve.answering.answers import NotAnswered
from compose.serve.answering.silences import SilenceKind, new_silence
from compose.serve.messages.writer import Messages
from compose.serve.notify.answers import SILENCES_MAX
from compose.settings.file import parse_settings
from telemetry.alerting import alerts
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import AlertEvidence
from telemetry.alerting.results import Finding
from tests.compose.delivery.world import SETTINGS
from tests.compose.notify.world import World

MINUTE, HOUR, DAY = 60, 3_600, 86_400
DRIVER = Cause(CauseKind.DRIVER, "docker")
DB = Cause(CauseKind.JOB, "db", namespace="default")


@pytest.fixture
def world():
    return World()


def silence(world, kind, *subject, seconds=HOUR, **more):
    answers = world.notifier.answers
    added = replace(new_silence(kind, subject, answers.now(), seconds, "ada"), **more)
    answers.add(added)
    return added


def silence_job(world, job, seconds=HOUR):
    return silence(world, SilenceKind.JOB, "default", job, seconds=seconds)


def linked(world, message=None):
    query = dict(parse_qsl(urlsplit((message or world.phone.got[-1]).link).query))
    return world.notifier.answers.of_link(query)


def titles(world):
    return [message.title for message in world.phone.got]


def minutes(recorder):
    return [round((at - recorder.times[0]) / MINUTE) for at in recorder.times]


def finds(world, alert, *subject, **fields):
    world.findings[alert][subject] = Finding(subject, "It is bad.", age_seconds=1_000, **fields)
    return world


@pytest.mark.parametrize(("is_pattern", "paged"), [(True, set()), (False, {"CRITICAL: pr-1 is down"})])
def test_a_star_is_a_wildcard_only_in_a_silence_that_was_made_as_a_pattern(world, is_pattern, paged):
    silence(world, SilenceKind.JOB, "default", "pr-*", is_pattern=is_pattern)
    silence(world, SilenceKind.JOB, "other", "*", is_pattern=True)
    assert is_pattern == (b"is_pattern" in world.file.partition(b'"other"')[0])
    world.stop().restart()

    for job in ("pr-*", "pr-1", "proxy"):
        world.down(job).wait(10).up(job).wait(10 * MINUTE, step=5)

    assert {"CRITICAL: proxy is down", *paged} == {title for title in titles(world) if "CRITICAL" in title}


def test_a_silenced_job_sends_nothing_and_another_job_pages(world):
    silence_job(world, "importer")

    world.down("importer", "shop").wait(100).up("importer").wait(2 * HOUR, step=10)

    assert {"CRITICAL: shop is down"} == set(titles(world))


@pytest.mark.parametrize("restarts", [False, True])
def test_a_fault_that_outlasts_its_silence_pages_then(world, restarts):
    silence_job(world, "db")
    world.down("db").wait(100)
    if restarts:
        world.restart()

    assert [] == world.wait(HOUR - 110, step=10).phone.got
    assert ["CRITICAL"] == world.wait(15).phone.states


def test_a_silence_stops_the_repeats_of_a_sent_page_but_not_its_end(world):
    world.down("db").wait(10)
    silence_job(world, "db", 2 * HOUR)

    world.wait(HOUR + 100, step=10).up("db").wait(60)

    assert ["CRITICAL", "resolved"] == world.phone.states


def test_a_sent_page_rings_again_when_its_silence_ends(world):
    world.down("db").wait(400, step=10)
    ended_early = silence_job(world, "db")
    world.wait(10).notifier.answers.end(ended_early.id, "ada")

    assert ["CRITICAL", "CRITICAL"] == world.wait(5).phone.states
    assert "The silence has ended." in " ".join(world.phone.got[-1].lines)


def test_the_silence_of_a_job_covers_the_outages_that_it_causes(world):
    silence_job(world, "db")

    assert [] == world.down("db", "api", "shop", cause=DB).wait(600, step=5).phone.got


def test_a_silenced_job_is_not_named_in_a_shared_incident_and_rings_after_its_silence(world):
    silence_job(world, "a", 10 * MINUTE)

    world.down("a", "b", "c", cause=DRIVER).wait(11 * MINUTE, step=5)

    assert ["CRITICAL: b and c are down", "CRITICAL: a, b and c are down"] == titles(world)
    assert ["CRITICAL", "CRITICAL"] == world.phone.states


def test_a_silenced_first_job_delays_no_other_job(world):
    silence_job(world, "a")

    world.down("a", cause=DRIVER).wait(60).down("b", cause=DRIVER).wait(5)

    assert ["CRITICAL: b is down"] == titles(world)


def test_the_maintenance_of_a_client_hides_only_that_client(world):
    silence(world, SilenceKind.AGENT, "c1")

    finds(finds(world, alerts.CLIENT_DOWN, "c1"), alerts.DRAIN_STUCK, "c1").wait(300, step=5)
    assert [] == world.phone.got

    assert ["WARNING: Client c2 is down"] == titles(finds(world, alerts.CLIENT_DOWN, "c2").wait(60))


@pytest.mark.parametrize(("with_risk", "states"), [(True, []), (False, ["warning"])])
def test_the_maintenance_of_a_server_hides_the_risk_only_if_asked(world, with_risk, states):
    silence(world, SilenceKind.AGENT, "s2", with_risk=with_risk)

    finds(finds(world, alerts.AT_RISK, evidence=AlertEvidence(("s2",))), alerts.SERVER_DOWN, "s2").wait(600, step=5)

    assert states == world.phone.states


@pytest.mark.parametrize("missing", [("s3",), ("s2", "s3")], ids=["instead", "too"])
def test_the_silenced_risk_of_a_server_does_not_cover_another_server(world, missing):
    silence(world, SilenceKind.AGENT, "s2", with_risk=True)
    assert [] == finds(world, alerts.AT_RISK, evidence=AlertEvidence(("s2",))).wait(100).phone.got

    finds(world, alerts.AT_RISK, evidence=AlertEvidence(missing), replaces_record=True).wait(1)

    assert ["warning"] == finds(world, alerts.AT_RISK, evidence=AlertEvidence(missing)).wait(60).phone.states


@pytest.mark.parametrize("kind", [SilenceKind.AGENT, SilenceKind.REGION, SilenceKind.INCIDENT])
def test_no_silence_hides_a_lost_quorum(world, kind):
    silence(world, kind, "s2", with_risk=True, faults=((alerts.QUORUM_LOST.name,),))

    assert ["CRITICAL"] == finds(world, alerts.QUORUM_LOST).wait(10).phone.states


def test_the_silence_of_a_region_hides_warnings_but_no_page_and_no_blindness(world):
    silence(world, SilenceKind.REGION)

    finds(finds(world, alerts.CLIENT_DOWN, "c1"), alerts.JOBS_UNWATCHED).down("db").wait(200)

    assert ["CRITICAL: db is down", "WARNING: Outrider cannot see the jobs"] == sorted(titles(world))


def test_a_clock_that_is_set_back_does_not_extend_a_silence(world):
    added = silence_job(world, "db")

    assert [True, False, False] == [added.is_active(world.now + seconds) for seconds in (10, HOUR, -DAY)]


def test_an_unacknowledged_page_repeats_after_15_minutes_an_hour_and_every_four_hours(world):
    world.chat.is_pager = True

    world.down("db").wait(10).wait(9 * HOUR + 600, step=20)

    assert [0, 15, 60, 300, 540] == [pytest.approx(each, abs=1) for each in minutes(world.phone)]
    assert {"CRITICAL"} == set(world.phone.states)
    assert [0, 300, 540] == [pytest.approx(each, abs=1) for each in minutes(world.chat)]


def test_a_repeat_interval_in_the_settings_wins_even_if_it_is_the_default(monkeypatch):
    settings = parse_settings(SETTINGS.partition("receivers:")[0] + "repeat_interval: 4h\n")
    monkeypatch.setattr("tests.compose.notify.world.MESSAGES", Messages(settings.rules, "demo", "global", {}))

    world = World().down("db").wait(10).wait(5 * HOUR, step=20)

    assert [0, 240] == minutes(world.phone)


def test_an_open_warning_is_repeated_daily(world):
    finds(world, alerts.CLIENT_DOWN, "c1").wait(60).wait(2 * DAY + HOUR, step=120)

    assert ["warning"] * 3 == world.phone.states


def test_an_acknowledgement_survives_a_restart_and_stops_only_the_repeats(world):
    world.down("a", "b", cause=DRIVER).wait(10)
    world.notifier.answers.acknowledge(linked(world).key, "ada")

    assert ["CRITICAL"] == world.stop().restart().wait(5 * HOUR, step=20).phone.states
    assert "ada" == linked(world).acknowledgement.person
    assert ["CRITICAL", "resolved"] == world.up("a", "b").wait(60).phone.states


def test_an_acknowledgement_ends_after_a_day(world):
    world.down("db").wait(10).notifier.answers.acknowledge(linked(world).key, "ada")

    assert ["CRITICAL"] == world.wait(DAY - 200, step=100).phone.states
    assert ["CRITICAL"] * 2 == world.wait(300, step=100).phone.states
    assert linked(world).acknowledgement is None


def test_an_acknowledgement_can_be_undone(world):
    world.down("db").wait(10).notifier.answers.acknowledge(linked(world).key, "ada")
    assert ["CRITICAL"] == world.wait(HOUR, step=20).phone.states

    world.notifier.answers.undo_acknowledgement(linked(world).key, "ada")

    assert linked(world.restart()).acknowledgement is None
    assert ["CRITICAL"] * 2 == world.wait(6 * MINUTE, step=20).phone.states


def test_an_acknowledgement_does_not_cover_the_next_outage(world):
    world.down("db").wait(10).notifier.answers.acknowledge(linked(world).key, "ada")

    world.up("db").wait(60).down("db").wait(16 * MINUTE, step=5)

    assert ["CRITICAL", "resolved", "CRITICAL", "CRITICAL"] == world.phone.states


@pytest.mark.parametrize(("has_recovered", "pages"), [(False, 1), (True, 2)])
def test_an_acknowledgement_does_not_cover_an_outage_that_began_during_a_stop(world, has_recovered, pages):
    world.down("db").wait(10).notifier.answers.acknowledge(linked(world).key, "ada")
    world.stop().advance(HOUR)
    if has_recovered:
        world.groups.steady_until["default", "db", "g"] = world.now - 10 * MINUTE

    assert ["CRITICAL"] * pages == world.restart().wait(6 * MINUTE, step=5).phone.states


def test_a_full_disk_does_not_let_an_acknowledgement_hide_the_next_outage(world):
    world.down("db").wait(10).notifier.answers.acknowledge(linked(world).key, "ada")
    world.is_disk_full = True
    world.wait(60).up("db").wait(60).down("db")

    assert ["CRITICAL", "resolved", "CRITICAL"] == world.restart().wait(10).phone.states
    assert linked(world).acknowledgement is None


def test_a_new_job_rings_and_needs_a_new_acknowledgement(world):
    world.down("a", "b", cause=DRIVER).wait(10)
    world.notifier.answers.acknowledge(linked(world).key, "ada")

    world.down("c", cause=DRIVER).wait(20 * MINUTE, step=5)

    assert ["CRITICAL"] * 3 == world.phone.states


def test_quiet_for_an_hour_covers_a_relapse_but_no_other_job(world):
    world.down("db").wait(10)
    world.notifier.answers.quiet(linked(world).key, "ada")

    world.up("db").wait(60).down("db", "shop").wait(10 * MINUTE, step=5).up("shop").wait(HOUR - 10 * MINUTE, step=5)

    assert [
        "CRITICAL: db is down",
        "RESOLVED: db works again",
        "CRITICAL: shop is down",
        "RESOLVED: shop works again",
        "CRITICAL: db is down",
    ] == titles(world)


def test_the_link_of_an_ended_incident_knows_of_a_relapse_that_was_kept_quiet(world):
    [page] = world.down("db").wait(10).phone.got
    world.notifier.answers.quiet(linked(world).key, "ada")
    assert [] == linked(world.up("db").wait(60).down("shop").wait(10), page).records

    state = linked(world.down("db").wait(10), page)

    assert [("default", "db")] == [record.job for record in state.records]
    assert state.quiet_until > world.now


def test_quiet_on_a_warning_hides_no_page_of_its_incident(world):
    finds(world, alerts.CLIENT_DOWN, "c1", cause=Cause(CauseKind.CLIENTS, "c1")).wait(60)
    world.notifier.answers.quiet(linked(world).key, "ada")

    world.down("db", cause=Cause(CauseKind.CLIENTS, "c1")).wait(60)

    assert ["warning", "CRITICAL"] == world.phone.states


def test_a_link_works_until_a_day_after_its_incident(world):
    [page] = world.down("db").wait(10).phone.got
    world.up("db").wait(60).restart().wait(DAY - 200, step=100)

    assert "RESOLVED: db works again" == linked(world, page).notified.end.title
    with pytest.raises(NotAnswered, match="has ended"):
        world.notifier.answers.acknowledge(linked(world, page).key, "ada")
    assert linked(world.wait(300, step=100), page) is None


def test_a_signature_fits_only_its_own_link_and_its_own_serve(world):
    db, shop = world.down("db", "shop").wait(10).phone.got
    signature = db.link.partition("&signature=")[2]
    number, _, mac = signature.partition(".")
    forged = (
        f"{shop.link.partition('&signature=')[0]}&signature={signature}",
        db.link.replace(number, shop.incident.removeprefix("outrider-")),
        db.link.replace(mac, mac[::-1]),
        db.link.replace(mac, "\N{SNOWMAN}"),
        db.link.partition("&signature=")[0],
    )

    assert [None] * 5 == [linked(world, replace(db, link=link)) for link in forged]
    assert linked(World().down("db").wait(10), db) is None
    assert db.incident == linked(world, replace(db, link=f"{db.link}&utm_source=mail")).key


def test_the_setting_turns_off_new_and_old_links(world):
    [page] = world.down("db").wait(10).phone.got

    world.notifier.follow(world.services, has_signed_links=False)

    assert linked(world, page) is None
    assert "signature" not in world.down("shop").wait(10).phone.got[-1].link


def test_a_silence_that_cannot_be_saved_says_so(world):
    world.is_disk_full = True

    with pytest.raises(NotAnswered, match="a restart would undo it"):
        silence_job(world, "db")


def test_the_number_of_silences_is_limited(world):
    for number in range(SILENCES_MAX):
        silence_job(world, f"job-{number}")

    with pytest.raises(NotAnswered, match="the limit"):
        silence_job(world, "one-more")


def fails(world, run, cause="Exit code 2."):
    evidence = AlertEvidence(at=world.now, run=f"backup/{run}", cause=cause)
    return finds(world, alerts.RUN_FAILED, "default", "backup", evidence=evidence).wait(10 * MINUTE, step=10)


def test_the_second_failed_run_and_a_new_error_are_reported_and_further_runs_hourly(world):
    for run in range(10):
        fails(world, run, "Exit code 9." if run >= 3 else "Exit code 2.")
    world.wait(3 * HOUR, step=20)

    assert [0, 10, 30, 90] == minutes(world.phone)
    assert ["Exit code 2.", "Exit code 2.", "Exit code 9.", "Exit code 9."] == [
        each.lines[0] for each in world.phone.got
    ]


def test_after_an_acknowledgement_only_a_new_error_is_reported(world):
    world.notifier.answers.acknowledge(linked(fails(world, 1)).key, "ada")

    fails(fails(world, 2), 3, "Exit code 9.")

    assert ["Exit code 2.", "Exit code 9."] == [each.lines[0] for each in world.phone.got]
