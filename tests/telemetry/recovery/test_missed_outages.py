"""An outage that was over when `serve` could see again is in the history, and gets one quiet message."""

from dataclasses import replace

import pytest

from telemetry.alerting.thresholds import Thresholds
from telemetry.jobs.owner import Default
from tests.telemetry.recovery.installations import installed
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.person import Mood
from tests.telemetry.recovery.test_availability import near, recording
from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow

LATE = "WARNING: (late, now over) "
END = "RESOLVED: (late, now over) "


@pytest.fixture(params=[Delivery.NOTIFY, Delivery.DIRECT], ids=lambda each: each.value)
def world(request):
    with living(0, request.param) as world:
        world.run(20)
        yield world


def serving(world, *names, **options):
    jobs = [Job(world.region, name, **options).submit() for name in names]
    world.run(60)
    return jobs


def stop_serve(world):
    world.first.stop()
    return world.first.start


def kill_servers(world):
    servers = world.region.servers[:2]
    for server in servers:
        world.region.kill_server(server)
    return lambda: [world.region.start_server(server) for server in servers]


def crash_unseen(world, jobs, blind=stop_serve, *, seconds=60, blind_seconds=150):
    end = blind(world)
    world.run(10)
    for job in jobs:
        job.live()[0].crash(delay=seconds)
    world.run(blind_seconds - 10)
    end()


def about_jobs(world):
    """Return the firing messages about jobs."""
    messages = (each for each in world.person.received if any(alert.get("exported_job") for alert in each.alerts))
    return [message.text for message in messages if message.is_firing]


def all_titles(world):
    """Return the titles of the messages about jobs, with the ends."""
    messages = (each for each in world.person.received if any(alert.get("exported_job") for alert in each.alerts))
    return [message.text.partition("\n")[0] for message in messages]


def titles(world):
    return [text.partition("\n")[0] for text in about_jobs(world)]


@pytest.mark.parametrize("blind", [stop_serve, kill_servers])
@pytest.mark.parametrize("seconds", [60, 135], ids=["long over", "just over"])
def test_an_unseen_outage_gets_one_quiet_message(world, blind, seconds):
    crash_unseen(world, serving(world, "web", provider="nomad"), blind, seconds=seconds)
    world.run(75)
    assert [f"{LATE}shop/web was down"] == titles(world)

    world.run(400)
    [text] = about_jobs(world)
    assert f"Down for {'1m 0s' if seconds == 60 else '2m 15s'} while Outrider could not see it. Exit code 1." in text
    assert "Alert: NomadJobWasDown" in text


def test_a_webhook_gets_the_notice_once_and_then_its_end(world):
    crash_unseen(world, serving(world, "web"))
    world.run(400)

    assert [f"{LATE}shop/web was down", f"{END}shop/web was down"] == all_titles(world)
    assert [] == world.person.open_alerts()


def test_the_end_neither_waits_for_a_new_outage_nor_mentions_it():
    with living(0) as world:
        world.run(20)
        api, web = serving(world, "api", "web")
        crash_unseen(world, [api, web])
        assert world.run_until(lambda: titles(world), 60)

        web.live()[0].crash(delay=600)
        world.run(120)

        both = "shop/api and shop/web were down"
        assert ["CRITICAL: shop/web is down", f"{END}{both}", f"{LATE}{both}"] == sorted(all_titles(world))
        [end] = (message.text for message in world.person.received if not message.is_firing)
        assert "again" not in end
        assert ["NomadJobDown"] == [alert.get("alertname") for alert in world.person.open_alerts()]


def test_a_notice_that_has_waited_for_its_service_leaves_out_a_job_with_a_page():
    with living(0, Delivery.NOTIFY) as world:
        world.run(20)
        api, web = serving(world, "api", "web")
        crash_unseen(world, [api, web])
        world.service.mood = Mood.IS_DOWN
        world.run(40)
        web.live()[0].crash(delay=600)
        world.run(60)

        world.service.mood = Mood.ACCEPTS
        world.run(120)

        assert ["CRITICAL: shop/web is down", f"{LATE}shop/api was down"] == sorted(titles(world))


def test_a_critical_job_gets_only_a_warning(world):
    crash_unseen(world, serving(world, "web", meta={"outrider_severity": "critical"}))
    world.run(75)

    assert [f"{LATE}shop/web was down"] == titles(world)


@pytest.mark.parametrize("alert", ["NomadJobDown", "NomadJobWasDown"])
@pytest.mark.parametrize("scope", ["one job", "all jobs"])
def test_either_alert_turns_the_notice_off(world, alert, scope):
    [job] = serving(world, "web")
    off = {(alert, "enabled"): 0.0}
    if scope == "all jobs":
        chosen = {"thresholds": Thresholds(off)}
    else:
        chosen = {"job_defaults": (Default(job="web", settings={}, rules=tuple(off.items())),)}
    world.first._settings = replace(world.first._settings, **chosen)
    crash_unseen(world, [job])
    world.run(100)

    assert [] == titles(world)


def test_all_jobs_share_the_message_although_they_recover_at_different_times(world):
    jobs = serving(world, "api", "db", "mail", "web")
    world.first.stop()
    for job, seconds in zip(jobs, (40, 60, 100, 118), strict=True):
        job.live()[0].crash(delay=seconds)
    world.run(120)
    world.first.start()
    world.run(400)

    [text] = about_jobs(world)
    assert text.startswith(f"{LATE}shop/api, shop/db and 2 more were down\n")
    assert "shop/api, shop/db, shop/mail, shop/web" in text
    assert world.delivery is Delivery.DIRECT or "For shop/mail: Down for 1m 40s" in text


@pytest.mark.parametrize(
    "meta", [{"outrider_alerts": "off"}, {"outrider_severity": "info"}, {"outrider_down_after": "2m"}], ids=str
)
def test_a_job_that_would_not_have_paged_gets_no_message(world, meta):
    crash_unseen(world, serving(world, "web", meta=meta))
    world.run(200)

    assert [] == titles(world)


def test_a_crash_loop_whose_first_events_are_gone_lasted_at_least_so_long(world):
    [job] = serving(world, "web", restarts=100)
    world.first.stop()
    job.crashes = always
    job.live()[0].crash()
    world.run(200)
    job.crashes = never
    world.run(60)
    world.first.start()
    world.run(100)

    [text] = about_jobs(world)
    assert "Down for at least " in text


def crash(world, job, *, down, then_runs):
    job.live()[0].crash(delay=down)
    world.run(down + then_runs)


@pytest.mark.parametrize("blind", [stop_serve, kill_servers])
def test_the_seen_start_of_a_crash_loop_counts_although_nomad_has_dropped_most_of_its_events(world, blind):
    [job] = serving(world, "web", restarts=100)
    crash(world, job, down=12, then_runs=3)
    crash(world, job, down=6, then_runs=3)
    end = blind(world)
    world.run(5)
    for _ in range(10):
        crash(world, job, down=8, then_runs=3)
    world.run(90)
    end()
    world.run(100)

    [text] = about_jobs(world)
    assert text.startswith(f"{LATE}shop/web was down\nDown for at least 42s ")


@pytest.mark.parametrize(
    ("seen_seconds", "title"), [(25, f"{LATE}shop/web was down"), (5, "WARNING: shop/web keeps failing")]
)
def test_the_gap_in_which_serve_stops_counts_as_far_as_it_was_seen(world, seen_seconds, title):
    """Nomad drops the events of that gap, and keeps those of the last 15 s of down time."""
    [job] = serving(world, "web", restarts=100)
    job.live()[0].crash(delay=27)
    world.run(seen_seconds)
    start_serve = stop_serve(world)
    world.run(30 - seen_seconds)
    for _ in range(4):
        crash(world, job, down=5, then_runs=3)
    world.run(90)
    start_serve()
    world.run(100)

    assert [title] == titles(world)


def test_the_healthy_run_of_a_replacement_is_no_down_time_when_nomad_drops_its_start(world):
    [job] = serving(world, "web", restarts=3, reschedule_seconds=5)
    for _ in range(4):
        crash(world, job, down=3, then_runs=2)
    world.run(600)
    before = titles(world)
    start_serve = stop_serve(world)
    for _ in range(4):
        crash(world, job, down=3, then_runs=2)
    world.run(90)
    start_serve()
    world.run(100)

    assert [] == [title for title in titles(world)[len(before) :] if title.startswith(LATE)]


def test_a_start_that_its_client_reports_late_shortens_the_saved_gap(world):
    [job] = serving(world, "web", restarts=100)
    allocation = job.live()[0]
    allocation.crash(delay=5)
    world.run(2)
    allocation.client.report_seconds = 40.0
    world.run(24)
    start_serve = stop_serve(world)
    allocation.client.report_seconds = 0.0
    crash(world, job, down=12, then_runs=90)
    start_serve()
    world.run(100)

    assert [] == titles(world)


@pytest.mark.parametrize("blind", [stop_serve, kill_servers])
def test_a_steady_run_keeps_a_seen_and_an_unseen_gap_apart(world, blind):
    [job] = serving(world, "web", restarts=100)
    crash(world, job, down=20, then_runs=3)
    end = blind(world)
    world.run(90)
    crash(world, job, down=20, then_runs=90)
    end()
    world.run(100)

    assert [] == titles(world)


def test_one_restart_of_a_task_gets_no_message(world):
    crash_unseen(world, serving(world, "web", provider="nomad"), seconds=17)
    world.run(200)

    assert [] == titles(world)


def test_a_stop_a_scaling_or_an_update_gets_no_message(world):
    stopped, scaled, updated, failed = serving(world, "stopped", "scaled", "updated", "failed", restarts=0)
    world.first.stop()
    failed.live()[0].crash()
    world.run(5)
    failed.stop()
    stopped.stop()
    scaled.scale(0)
    updated.submit(start_seconds=80)
    world.run(80)
    failed.submit()
    stopped.submit()
    scaled.scale(1)
    world.run(80)
    world.first.start()
    world.run(200)

    assert [] == titles(world)


def test_a_check_that_failed_before_the_gap_proves_no_outage(world):
    [job] = serving(world, "web", provider="nomad")
    job.passes = never
    world.run(10)
    world.first.stop()
    job.passes = always
    world.run(150)
    world.first.start()
    world.run(200)

    assert [] == titles(world)


def test_a_job_that_is_still_down_gets_only_its_page_and_in_time(world):
    web, db = serving(world, "web", "db")
    world.first.stop()
    web.live()[0].crash(delay=300)
    db.live()[0].crash(delay=60)
    world.run(150)
    world.first.start()
    world.run(20)  # A new process first waits for its peer.
    assert "CRITICAL: shop/web is down" in titles(world)

    world.run(500)
    assert ["CRITICAL: shop/web is down", f"{LATE}shop/db was down"] == sorted(titles(world))


def test_the_next_outage_pages_as_any_other(world):
    [job] = serving(world, "web")
    crash_unseen(world, [job])
    assert world.run_until(lambda: titles(world), 60)

    job.live()[0].crash(delay=100)
    world.run(50)

    assert [f"{LATE}shop/web was down", "CRITICAL: shop/web is down"] == titles(world)


@pytest.mark.parametrize("after", range(0, 50, 5))
def test_a_restart_neither_loses_nor_repeats_the_message(world, after):
    crash_unseen(world, serving(world, "web"))
    world.run(after)
    world.first.stop()
    world.first.start()
    world.run(200)
    world.first.stop()
    world.first.start()
    world.run(100)

    assert [f"{LATE}shop/web was down"] == titles(world)


@pytest.mark.parametrize("after", range(0, 70, 10))
def test_two_processes_send_it_once_even_if_the_first_dies(after):
    with living(0) as world:
        world.run(20)
        world.second.start()
        crash_unseen(world, serving(world, "web"), kill_servers)
        world.run(after)
        world.first.stop()
        world.run(200)
        world.first.start()
        world.run(100)
        world.second.stop()
        world.run(100)

        assert [f"{LATE}shop/web was down"] == titles(world)


def test_an_outage_that_the_other_process_has_paged_for_is_not_sent_again():
    with living(0) as world:
        world.run(20)
        world.second.start()
        crash_unseen(world, serving(world, "web"), blind_seconds=300)
        world.run(20)
        world.second.stop()
        world.run(200)

        assert ["CRITICAL: shop/web is down"] == titles(world)


TEAMS = """\
receivers:
- {name: operators, webhook: {url: "http://192.0.2.210/"}}
- {name: red, webhook: {url: "http://192.0.2.211/"}, teams: [red]}
"""
OWN_ROUTES = """\
route: {receiver: oncall, group_wait: 5s}
receivers: [{name: oncall, webhook_configs: [{url: "http://192.0.2.210/"}]}]
"""


@pytest.mark.parametrize("files", [(TEAMS,), ("", OWN_ROUTES)], ids=["our routes", "the operator's routes"])
def test_no_alert_that_reaches_a_team_names_the_job_of_another(files):
    with living(0, installation=installed(*files)) as world:
        jobs = [
            Job(world.region, name, meta={"outrider_team": team}).submit()
            for name, team in (("apple", "red"), ("banana", "yellow"))
        ]
        world.run(60)
        crash_unseen(world, jobs)
        assert world.run_until(lambda: titles(world), 60)

        alerts = world.alertmanager.alerts_named("NomadJobWasDown")
        of_teams = [each for each in alerts if each.labels.get("audience") != "operators"]
        assert ["apple", "banana"] == sorted(each.labels["exported_job"] for each in of_teams)
        for each in of_teams:
            other = "banana" if each.labels["team"] == "red" else "apple"
            assert other not in repr((each.labels, each.annotations))


@pytest.mark.parametrize("blind", ["serve", "servers"])
@pytest.mark.parametrize("seconds", [17, 60, 200], ids=["short", "over", "goes on"])
def test_the_history_counts_the_down_time_of_the_gap(tmp_path, blind, seconds):
    with recording(tmp_path) as past:
        other, job = past.job("other"), past.job()
        if blind == "serve":
            crash_unseen(past.world, [job], lambda world: world.first.stop() or past.start, seconds=seconds)
        else:
            crash_unseen(past.world, [job], kill_servers, seconds=seconds)
        past.run(200)

        found = past.of(job)
        assert (near(seconds), 1) == (found.down_seconds, found.outages)
        assert [near(seconds)] == [outage.down_seconds for outage in past.outages(job)]
        assert near(350, 6) == found.up_seconds + found.down_seconds + found.unknown_seconds
        assert (0, True) == (past.of(other).down_seconds, past.of(other).unknown_seconds > 140)
