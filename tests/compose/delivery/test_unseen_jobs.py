"""No job is called over while `serve` does not know that it works."""

import pytest

from telemetry.alerting.records import Ending
from telemetry.jobs.workload import Workload
from tests.compose.delivery.world import LOST, TURN, World


def test_an_update_does_not_resolve_a_job_that_has_stopped_serving_but_has_no_page_yet():
    world = World().down("a", "b", cause=LOST).wait(60)
    world.groups.interrupted.add(("default", "a", "g"))

    assert ["a b/"] == world.up("a").wait(300).got()
    world.groups.interrupted.clear()
    assert ["a b/", "b/a"] == world.wait(TURN).got()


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


@pytest.mark.parametrize(
    ("change", "update", "then"),
    [
        (lambda world: world, [], "a c/b"),
        (lambda world: world.end("c", Ending.STOPPED), ["a b/c"], "a/b c"),
        (lambda world: world.down("d", cause=LOST), ["a b c d/"], "a c d/b"),
    ],
    ids=["no change", "another job is stopped", "another job joins"],
)
def test_a_restart_calls_no_job_over_before_the_jobs_are_read(change, update, then):
    world = World().down("a", "b", "c", cause=LOST).wait(60)
    world.groups.interrupted.add(("default", "b", "g"))
    world.up("b").wait(20).groups.interrupted.clear()

    world.serve.start()
    world.serve.region_state.workload = None
    assert ["a b c/", *update] == change(world).wait(400).got()
    world.serve.region_state.workload = world.serve.workload
    assert ["a b c/", *update, then] == world.wait(TURN).got()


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
