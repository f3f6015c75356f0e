"""What a person gets while `serve`, its peer and Alertmanager come and go."""

from datetime import UTC, datetime
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from compose.alertmanager.api import AlertmanagerError, AlertmanagerRefused, PostedAlert
from compose.serve.alertmanager.statuses import Statuses
from compose.serve.alertmanager.stamps import STAMP
from telemetry.alerting.alerts import JOB_DOWN, JOBS_UNWATCHED, NO_LEADER, QUORUM_LOST
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import AlertEvidence, Ending
from telemetry.alerting.results import Finding
from telemetry.jobs.workload import Workload
from tests.compose.delivery.world import PAGE_SECONDS, SETTINGS, START, Serve, World

LOST = Cause(CauseKind.CLIENTS, "c1", START)


@pytest.fixture(params=[1, 2], ids=["one serve", "two"])
def world(request):
    return World(serves=request.param)


def test_an_outage_pages_and_resolves_once(world):
    assert ["a/"] == world.down("a").wait(PAGE_SECONDS).got()
    assert ["a/", "/a"] == world.wait(200).up("a").wait(15).got() == world.wait(200).got()
    assert [("a", False)] == [post for post in world.alertmanager.posts if not post[1]]
    assert not any(serve.outbox.entries for serve in world.serves)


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
    before = [alert.annotations | {STAMP: ""} for alert in world.alertmanager.firing()]
    world.serve.start(keeps_state=False)
    world.serve.can_see = False
    world.up(*jobs).wait(100)

    assert {AlertEvidence(("http",), 7)} == {
        record.evidence for record in world.serve.region_state.alert_store.open(JOB_DOWN).values()
    }
    assert before == [alert.annotations | {STAMP: ""} for alert in world.alertmanager.firing()]
    world.serve.can_see = True
    assert [f"{' '.join(jobs)}/", f"/{' '.join(jobs)}"] == world.wait(20).got()


def test_a_serve_without_state_does_not_page_again_under_other_labels():
    world = World().down("a", "b", "c").wait(30)
    world.serve.start(keeps_state=False)

    assert ["a b c/", "/a b c"] == world.wait(100).up("a", "b", "c").wait(20).got()


def test_alerts_of_another_installation_are_left_alone():
    world = World().down("a").wait(30).up("a")
    world.serve.start(keeps_state=False, text=SETTINGS + "external_labels: {site: b}")

    assert ["a/"] == world.wait(100).got()


def test_an_unreadable_stamp_is_logged_once_and_stops_no_page(caplog):
    world = World()
    world.alertmanager.post_alerts([replace(from_prometheus(world, "NomadJobDown"), annotations={STAMP: "[2]"})])

    assert "a/" in world.down("a").wait(60).got()
    assert 1 == caplog.text.count("cannot take over")


@pytest.mark.parametrize("text", [SETTINGS + "alert_labels: {site: b}", SETTINGS.replace("direct", "relay")])
def test_new_settings_neither_end_nor_repeat_a_page(text):
    world = World().down("a").wait(30)
    world.serve.start(text=text)

    assert ["a/"] == world.wait(100).got()
    assert ["a/", "/a"] == world.up("a").wait(20).got()


def test_an_alert_that_is_turned_off_ends():
    world = World().down("a").wait(30)
    world.serve.start(text=SETTINGS + "rules: {NomadJobDown: {enabled: false}}")

    assert ["a/", "/a"] == world.down("b").wait(100).got()


def test_a_page_from_the_relay_keeps_its_labels():
    world = World().down("a").wait(1)
    [sent] = world.alertmanager.firing()
    relayed = replace(
        from_prometheus(world, ""),
        labels=sent.labels | {"site": "b"},
        annotations={"summary": sent.annotations["summary"]},
    )
    world.alertmanager.restart()
    world.alertmanager.post_alerts([relayed])
    world.serve.start(keeps_state=False)

    assert ["a/"] == world.wait(400).got()
    assert ["a/", "/a"] == world.up("a").wait(20).got()


def test_a_proxy_that_allows_only_posts_delivers_and_is_reported():
    world = World()
    world.alertmanager.allows_reads = False

    assert ["a/", "/a"] == world.down("a").wait(30).up("a").wait(30).got()
    assert ("403", 60) == (world.serve.senders[0].problem, world.serve.senders[0].failing_seconds)


@pytest.mark.parametrize(("others", "ends"), [({"serve"}, False), (set(), True)])
def test_the_warning_of_a_peer_ends_only_if_the_peer_is_no_longer_configured(others, ends):
    world = World()
    world.findings[JOBS_UNWATCHED][0] = Finding()
    world.wait(90).findings.clear()
    world.serve.start(keeps_state=False)
    world.serve.outbox.instance, world.serve.outbox.other_instances = "serve-2", others

    assert world.wait(30).alertmanager.firing()
    assert ends != bool(world.wait(90).alertmanager.firing())


@pytest.mark.parametrize("phase", range(10))
def test_a_peer_that_lags_does_not_shorten_the_first_message(phase):
    """It reads Alertmanager's alerts every 10 s, and so may do that just before the first message."""
    world = World(serves=2).wait(20 + phase)
    world.is_split, world.serves[1].can_see = True, False

    world.down("a").down("b", "c", extra_for_seconds=20).wait(5)

    [alert] = world.alertmanager.notifications[0].data["alerts"]
    assert "a, b and c are down" == alert["annotations"]["effect"]


def from_prometheus(world, name, **labels):
    start, end = (datetime.fromtimestamp(world.now + seconds, UTC) for seconds in (0, 240))
    labels |= {"alertname": name, "cluster": "demo", "region": "global", "severity": "critical"}
    return PostedAlert(labels=labels, annotations={}, starts_at=start, ends_at=end)


def test_the_fallback_of_a_frozen_prometheus_does_not_page_after_the_recovery(world):
    world.findings[QUORUM_LOST][0] = Finding()
    world.wait(15).alertmanager.post_alerts([from_prometheus(world, "NomadNoLeader", decided_by="prometheus")])
    world.wait(15).findings[QUORUM_LOST].clear()

    assert ["NomadQuorumLost/", "/NomadQuorumLost"] == world.wait(100).got() == world.wait(300).got()


@pytest.mark.parametrize("pause", [25, 42, 50])
@pytest.mark.parametrize("second", [QUORUM_LOST, NO_LEADER], ids=["the same alert", "another alert"])
def test_the_end_of_an_earlier_outage_leaves_the_fallback_of_the_next_one_inhibited(world, pause, second):
    """Prometheus keeps its alert firing for up to 45 s after each recovery, and sends it again every 15 s."""

    def run(seconds, *, fallback_fires):
        for _ in range(seconds):
            if fallback_fires and world.now % 15 == 0:
                world.alertmanager.post_alerts([from_prometheus(world, "NomadQuorumLost", decided_by="prometheus")])
            world.wait(1)

    for alert, seconds in ((QUORUM_LOST, 30), (second, 20)):
        world.findings[alert][0] = Finding()
        run(5, fallback_fires=False)
        run(seconds - 5, fallback_fires=True)
        world.findings[alert].clear()
        run(pause if seconds == 30 else 45, fallback_fires=True)
    world.wait(300)

    notified = [
        alert["labels"]
        for each in world.alertmanager.notifications
        for alert in each.data["alerts"]
        if alert["status"] == "firing"
    ]
    assert [] == [labels for labels in notified if "decided_by" in labels]
    assert [] == world.alertmanager.firing()


def test_serve_joins_the_group_of_a_fallback_that_has_paged(world):
    world.alertmanager.post_alerts([from_prometheus(world, "NomadNoLeader", decided_by="prometheus")])
    world.wait(15).findings[QUORUM_LOST][0] = Finding()
    notifications = world.wait(400).alertmanager.notifications

    assert 1 == len({each.group for each in notifications})
    assert all(each.firing for each in notifications)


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


def test_a_silence_on_the_first_job_delays_no_other_job(world):
    world.alertmanager.silence("a")

    assert ["b/"] == world.down("a", cause=LOST).wait(5).down("b", cause=LOST).wait(15).got()


def test_an_incident_is_open_while_its_culprit_is_down(world):
    cause = Cause(CauseKind.JOB, "db", namespace="default")
    world.down("db").wait(60).down("a", "b", cause=cause).wait(60).up("a", "b").wait(700)

    assert ["db/", "a b/"] == world.got()
    assert {None, "default/db"} == {each.labels.get("caused_by") for each in world.alertmanager.firing()}
    assert {"/db", "/a b"} == set(world.up("db").wait(20).got()[2:])


def test_a_job_stays_in_its_incident_while_another_of_its_groups_is_down(world):
    world.down("a", "b", cause=LOST).wait(100)
    world.findings[JOB_DOWN]["other group"] = Finding(("default", "a", "other"), "It failed.")

    assert ["a b/", "a/"] == world.wait(5).up("a").wait(400).got()
    assert {"/a", "/a b"} == set(world.up("other group", "b").wait(20).got()[2:])


def test_a_job_that_an_update_resolved_is_announced_again_within_a_minute(world):
    world.down("a", cause=LOST).wait(5).down("b", cause=LOST).up("a").wait(50)

    assert ["a/", "b/a", "a b/"] == world.down("a", cause=LOST).wait(45).got()


def test_a_silenced_job_does_not_use_up_the_early_update(world):
    world.alertmanager.silence("b")
    world.down("a", cause=LOST).wait(5).down("b", cause=LOST).wait(40)

    assert ["a/", "a c/"] == world.down("c", cause=LOST).wait(45).got()


def test_a_reboot_of_the_monitoring_does_not_resolve_an_incident_whose_culprit_is_down(world):
    cause = Cause(CauseKind.JOB, "db", namespace="default")
    world.down("db").wait(60).down("a", "b", cause=cause).wait(60).up("a").wait(260).up("b").wait(10)
    world.alertmanager.restart()
    for serve in world.serves:
        serve.start()

    assert not any(text.startswith("/") for text in world.wait(200).got())
    assert 2 == sum(text.startswith("/") for text in world.up("db").wait(30).got())


def test_a_reboot_of_the_monitoring_does_not_resolve_a_job_that_is_down_again(world):
    world.down("a", "b", "c", cause=LOST).wait(60).up("a", "b").wait(20).down("a").wait(20)
    world.alertmanager.restart()
    for serve in world.serves:
        serve.start()

    assert 4 == len(world.wait(3).alertmanager.firing())
    assert not any(text.startswith("/") for text in world.up("c").wait(400).got())


def test_an_update_does_not_resolve_a_job_that_has_stopped_serving_but_has_no_page_yet():
    world = World().down("a", "b", cause=LOST).wait(60).up("a").wait(60)
    interrupted = {("default", "a", "g")}
    world.serve.region_state.workload = Mock(is_interrupted=interrupted.__contains__)

    assert ["a b/"] == world.wait(300).got()
    interrupted.clear()
    assert ["a b/", "b/a"] == world.wait(20).got()


@pytest.mark.parametrize("unevaluated", [None, Workload()], ids=["unread", "just read"])
def test_a_restart_does_not_resolve_a_job_that_has_stopped_serving_but_has_no_page_yet(unevaluated):
    world = World().down("a").wait(60)
    interrupted = {("default", "a", "g")}
    workload = world.serve.region_state.workload = Mock(is_interrupted=interrupted.__contains__)
    world.up("a").wait(60)

    world.serve.start()
    world.serve.region_state.workload = unevaluated
    assert ["a/"] == world.wait(60).got()
    world.serve.region_state.workload = workload
    assert ["a/"] == world.wait(60).got()
    interrupted.clear()
    assert ["a/", "/a"] == world.wait(20).got()


def test_an_update_after_a_restart_calls_no_job_over_before_the_jobs_are_read():
    world = World().down("a", "b", cause=LOST).wait(10).down("c", cause=LOST).wait(5).up("c").wait(1)
    workload = world.serve.region_state.workload

    world.serve.start()
    world.serve.region_state.workload = None
    assert ["a b/"] == world.wait(400).got()
    world.serve.region_state.workload = workload
    assert ["a b/", "a b/c"] == world.wait(20).got()


def test_an_update_about_a_stopped_job_waits_until_it_can_call_the_recovered_ones_over():
    world = World().down("a", "b", "c", cause=LOST).wait(60).up("b").wait(20)
    workload = world.serve.region_state.workload

    world.serve.start()
    world.serve.region_state.workload = None
    assert ["a b c/"] == world.end("c", Ending.STOPPED).wait(400).got()
    world.serve.region_state.workload = workload
    assert ["a b c/", "a/b c"] == world.wait(20).got()


def test_an_update_about_a_new_job_marks_no_other_job_as_over_before_the_jobs_are_read():
    world = World().down("a", "b", cause=LOST).wait(60).up("b").wait(20)
    workload = world.serve.region_state.workload

    def over():
        firing = world.alertmanager.firing()
        return [each.labels["exported_job"] for each in firing if each.annotations.get("change") == "over"]

    world.serve.start()
    world.serve.region_state.workload = None
    assert ["a b/", "a b c/"] == world.down("c", cause=LOST).wait(45).got()
    assert [] == over()
    world.serve.region_state.workload = workload
    world.wait(70)
    assert ["b"] == over()


def test_a_restart_sends_a_stored_recovery_only_once_the_clients_have_had_time_to_report():
    world = World().down("a").wait(60)
    world.serve.region_state.workload = Mock(is_interrupted=lambda _: True)
    world.up("a").wait(60)

    world.serve.start()
    world.serve.region_state.visibility.confirm(frozenset({"default"}), world.now)
    assert ["a/"] == world.wait(14).got()
    assert ["a/", "/a"] == world.wait(20).got()


def test_the_stop_of_a_job_is_sent_before_the_jobs_are_read_again():
    world = World().down("a").wait(60)
    world.serve.region_state.workload = None

    assert ["a/", "/a"] == world.end("a", Ending.STOPPED).wait(60).got()


@pytest.mark.parametrize(("attribute", "value"), [("can_see", False), ("sees_no_fault", True)])
def test_two_copies_that_cannot_reach_each_other_do_not_flap(attribute, value):
    world = World(serves=2).down("a").wait(70)
    world.is_split = True
    setattr(world.serves[1], attribute, value)

    assert ["a/"] == world.wait(300).got()
    assert ["a/", "/a"] == world.up("a").wait(300).got()


def test_a_large_outage_fits_through_a_proxy():
    assert 1 == len(World().down(*(f"job-{number}" for number in range(500))).wait(3).got())


def test_a_page_does_not_wait_for_a_list_that_times_out():
    world = World()
    world.alertmanager.alerts_named = Mock(side_effect=AlertmanagerError("timed out"))

    assert ["a/"] == world.down("a").wait(PAGE_SECONDS).got()


@pytest.mark.parametrize("lost_requests", range(4, 8))
def test_a_page_from_prometheus_is_continued_after_lost_requests(lost_requests):
    world = World().wait(3)
    world.alertmanager.post_alerts([from_prometheus(world, "NomadNoLeader", decided_by="prometheus")])
    world.wait(3).findings[QUORUM_LOST][0] = Finding()
    world.alertmanager._admit = Mock(side_effect=[AlertmanagerError("timed out")] * lost_requests + [None] * 100)
    world.wait(25)

    assert 2 == len(world.alertmanager.firing())
    assert 1 == len({each.group for each in world.alertmanager.notifications})


def test_a_stored_alert_of_another_release_ends_and_stops_no_page():
    world = World().down("a").wait(30).up("a")
    for entry in world.serve.outbox.entries.values():
        entry.record = replace(entry.record, alert="NomadOfAnotherRelease")
    world.serve.start()

    assert {"a/", "/a", "b/"} == set(world.down("b").wait(30).got())


@pytest.mark.parametrize("labels", [{"site": "b"}, {"site": "a", "region": "other"}])
def test_labels_are_not_copied_from_the_fallback_of_another_installation_or_region(labels):
    world = World()
    world.serve.start(text=SETTINGS + "external_labels: {site: a}")
    foreign = from_prometheus(world, "NomadQuorumLost", decided_by="prometheus")
    world.alertmanager.post_alerts([replace(foreign, labels=foreign.labels | labels)])
    world.findings[QUORUM_LOST][0] = Finding()

    [entry] = world.wait(3).serve.outbox.entries.values()
    assert ("a", "global") == (entry.labels["site"], entry.labels["region"])


@pytest.mark.parametrize("takes_short_form", [True, False])
def test_an_alert_that_a_proxy_refuses_holds_up_no_other(takes_short_form):
    def filtered(alerts):
        for alert in alerts:
            if alert.labels["exported_job"] == "a" and ("description" in alert.annotations or not takes_short_form):
                raise AlertmanagerRefused("403")
        post_alerts(alerts)

    world = World()
    post_alerts, world.alertmanager.post_alerts = world.alertmanager.post_alerts, filtered

    assert (["a/", "b/"] if takes_short_form else ["b/"]) == world.down("a", "b").wait(PAGE_SECONDS).got()
    assert takes_short_form != bool(world.serve.senders[0].problem)


def test_a_page_keeps_its_full_text_after_a_single_refusal():
    def flaky(alerts):
        if alerts and refusals:
            raise refusals.pop()
        post_alerts(alerts)

    world, refusals = World(), [AlertmanagerRefused("502")]
    post_alerts, world.alertmanager.post_alerts = world.alertmanager.post_alerts, flaky

    [alert] = world.down("a").wait(1).alertmanager.firing()
    assert "It failed." in alert.annotations["description"]


def regions_of_one_process(count):
    """Return a world in which only the first region sees the faults."""
    world, statuses = World(), Statuses()
    world.serves += [Serve(world, "serve", set()) for _ in range(count - 1)]
    world.is_split = True
    for region in world.serves:
        region.start(statuses=statuses)
        region.can_see = region is world.serve
        region.outbox.is_of_other_region = lambda _, is_other=not region.can_see: is_other
    return world


@pytest.mark.parametrize("count", [1, 10])
def test_quiet_regions_share_one_status_every_five_seconds(count):
    world = regions_of_one_process(count).wait(100)

    assert 20 == world.alertmanager.status_reads
    assert [0.0] * count == [region.senders[0].failing_seconds for region in world.serves]


@pytest.mark.parametrize("phase", range(5))
def test_a_shared_status_does_not_delay_the_alerts_after_a_restart(phase):
    world = regions_of_one_process(3).down("a").wait(30 + phase)
    world.alertmanager.restart()

    assert 1 == len(world.wait(2).alertmanager.firing())


@pytest.mark.parametrize("earlier", [0, 1])
def test_two_processes_that_open_an_incident_in_the_same_moment_page_once(earlier):
    """Each has dated the loss by its own probe, and neither finds the other's alert in Alertmanager in time."""
    world = World(serves=2).wait(20)
    world.alertmanager.allows_reads = False
    for number, serve in enumerate(world.serves):
        world.down("a", cause=Cause(CauseKind.CLIENTS, "c1", START + number))
        findings = list(world.findings[JOB_DOWN].values())
        serve.region_state.alert_store.evaluate({JOB_DOWN: findings}, world.now - 0.2 * (number == earlier))
    for serve in world.serves:
        serve.senders[0].step()
    world.alertmanager.allows_reads = True

    assert ["a/"] == world.wait(5).got()
    assert ["a/", "/a"] == world.wait(60).up("a").wait(60).got()
