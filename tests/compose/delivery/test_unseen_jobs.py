"""No job is called over while `serve` does not know that it works."""

import pytest

from telemetry.alerting.records import Ending
from telemetry.jobs.workload import Workload
from tests.compose.delivery.world import LOST, World


def test_an_update_does_not_resolve_a_job_that_has_stopped_serving_but_has_no_page_yet():
    world = World().down("a", "b", cause=LOST).wait(60).up("a").wait(60)
    world.groups.interrupted.add(("default", "a", "g"))

    assert ["a b/"] == world.wait(300).got()
    world.groups.interrupted.clear()
    assert ["a b/", "b/a"] == world.wait(20).got()


@pytest.mark.parametrize("unevaluated", [None, Workload()], ids=["unread", "just read"])
def test_a_restart_does_not_resolve_a_job_that_has_stopped_serving_but_has_no_page_yet(unevaluated):
    world = World().down("a").wait(60)
    world.groups.interrupted.add(("default", "a", "g"))
    world.up("a").wait(60)

    world.serve.start()
    world.serve.region_state.workload = unevaluated
    assert ["a/"] == world.wait(60).got()
    world.serve.region_state.workload = world.serve.workload
    assert ["a/"] == world.wait(60).got()
    world.groups.interrupted.clear()
    assert ["a/", "/a"] == world.wait(20).got()


def test_an_update_after_a_restart_calls_no_job_over_before_the_jobs_are_read():
    world = World().down("a", "b", cause=LOST).wait(10).down("c", cause=LOST).wait(5).up("c").wait(1)

    world.serve.start()
    world.serve.region_state.workload = None
    assert ["a b/"] == world.wait(400).got()
    world.serve.region_state.workload = world.serve.workload
    assert ["a b/", "a b/c"] == world.wait(20).got()


def test_an_update_about_a_stopped_job_waits_until_it_can_call_the_recovered_ones_over():
    world = World().down("a", "b", "c", cause=LOST).wait(60).up("b").wait(20)

    world.serve.start()
    world.serve.region_state.workload = None
    assert ["a b c/"] == world.end("c", Ending.STOPPED).wait(400).got()
    world.serve.region_state.workload = world.serve.workload
    assert ["a b c/", "a/b c"] == world.wait(20).got()


def test_an_update_about_a_new_job_calls_no_other_job_over_before_the_jobs_are_read():
    world = World().down("a", "b", cause=LOST).wait(60).up("b").wait(20)

    world.serve.start()
    world.serve.region_state.workload = None
    assert ["a b/", "a b c/"] == world.down("c", cause=LOST).wait(45).got() == world.wait(400).got()
    assert not any(
        "outcome" in each.annotations and "leads" in each.annotations for each in world.alertmanager.firing()
    )
    world.serve.region_state.workload = world.serve.workload
    assert ["a c/b"] == world.wait(20).got()[2:]


def test_a_restart_sends_a_stored_recovery_only_once_the_clients_have_had_time_to_report():
    world = World().down("a").wait(60)
    world.groups.interrupted.add(("default", "a", "g"))
    world.up("a").wait(60).groups.interrupted.clear()

    world.serve.start()
    world.serve.region_state.visibility.confirm(frozenset({"default"}), world.now)
    assert ["a/"] == world.wait(14).got()
    assert ["a/", "/a"] == world.wait(20).got()


def test_the_stop_of_a_job_is_sent_before_the_jobs_are_read_again():
    world = World().down("a").wait(60)
    world.serve.region_state.workload = None

    assert ["a/", "/a"] == world.end("a", Ending.STOPPED).wait(60).got()
