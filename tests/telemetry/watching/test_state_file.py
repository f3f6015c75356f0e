"""What an exporter remembers across a restart."""

import dataclasses
import logging

import pytest
from msgspec.structs import replace

from telemetry.alerting import alerts
from telemetry.alerting.results import Finding
from telemetry.catalogue import workload as series
from telemetry.jobs.workload import Workload
from telemetry.watching.poller import Poller
from telemetry.watching.polling.state_file import StateWriter
from telemetry.watching.state.saved_state import decoded
from tests.harness.waiting import wait_until
from tests.telemetry.watching.fake_nomad import FakeNomad
from tests.telemetry.watching.simulated_group import NEVER
from tests.telemetry.watching.test_serving import Stage
from tests.telemetry.watching.world import World


@pytest.fixture
def world():
    """An exporter with one server."""
    nomad = FakeNomad("s1", leads=True)
    made = World(nomad)
    yield made
    made.close()
    nomad.close()


def test_the_state_is_written_when_the_exporter_stops(world, tmp_path):
    path, poller = tmp_path / "state.json", Poller(world.region_state, world.reading.clock)
    poller.watch(dataclasses.replace(world.settings, state_file=path))
    wait_until(path.exists, 30, "the first write")

    world.region_state.alert_store.evaluate(
        {alerts.RUN_FAILED: [Finding(("shop", "backup"))]}, world.reading.clock.wall()
    )
    poller.stop()

    assert [("shop", "backup")] == [each.subject for each in decoded(path.read_bytes()).records]


@pytest.mark.parametrize(("has_file", "metric"), [(True, series.PAGED), (False, series.SERVICE_FAILING)])
def test_a_check_that_fails_across_two_restarts_pages_only_with_the_state_file(world, tmp_path, has_file, metric):
    """Deployments do not wait for it. The first restart ends before the check has been read."""
    stage, path = Stage(has_check=True), tmp_path / "state.json"
    nomad, watcher = stage.nomad, stage.watcher
    [group] = nomad.versions[-1].TaskGroups
    by_tasks = replace(group, Update=replace(group.Update, HealthCheck="task_states"))
    nomad.versions[-1] = replace(nomad.versions[-1], TaskGroups=[by_tasks])
    nomad.check_passes = False
    for _ in range(2):
        world.region_state.workload = watcher.workload
        StateWriter(path, world.reading).step()
        watcher.start(decoded(path.read_bytes()) if has_file else None)
        watcher.compare()

    assert {metric} == stage.after(35).keys() & {series.PAGED, series.SERVICE_FAILING}


@pytest.mark.parametrize(
    ("has_file", "is_stopped", "is_paged"), [(True, False, True), (False, False, False), (True, True, False)]
)
def test_a_group_whose_allocations_were_collected_pages_only_with_the_state_file(
    world, tmp_path, has_file, is_stopped, is_paged
):
    """It has no deployments, and its allocation is collected while no exporter runs. A stop makes it a new group."""
    stage, path = Stage(), tmp_path / "state.json"
    nomad, watcher = stage.nomad, stage.watcher
    world.region_state.workload = watcher.workload
    StateWriter(path, world.reading).step()
    nomad.has_room = False
    if is_stopped:
        nomad.want(1, is_stopped=True)
        nomad.want(1)
    nomad.allocations, nomad.events = [], []
    nomad.versions = [replace(each, Stable=False) for each in nomad.versions]
    watcher.start(decoded(path.read_bytes()) if has_file else None)

    assert is_paged == watcher.fires(stage.after(35))


@pytest.mark.parametrize(("is_stopped", "fires"), [(True, False), (False, True)])
def test_a_stop_and_start_that_no_exporter_saw_ends_the_page(is_stopped, fires):
    """The job does not serve afterwards either."""
    stage = Stage(has_check=True)
    nomad, watcher = stage.nomad, stage.watcher
    stage.crash()
    assert watcher.fires(stage.after(35))
    saved_state, nomad.start_seconds = watcher.saved_state(), NEVER
    if is_stopped:
        nomad.want(1, is_stopped=True)
        nomad.want(1)
    watcher.start(saved_state)

    assert fires == watcher.fires(stage.after(5))


@pytest.mark.parametrize(("passes_again", "fires"), [(False, True), (True, False)])
def test_a_restart_does_not_reset_the_timer_of_a_failing_check(world, tmp_path, passes_again, fires):
    """It fails for 25 s before two restarts. If it passes at the first read after them, a new failure starts from zero."""
    stage, path = Stage(has_check=True), tmp_path / "state.json"
    nomad, watcher = stage.nomad, stage.watcher
    stage.after(60)
    nomad.check_passes = False
    assert not watcher.fires(stage.after(25))
    for _ in range(2):
        world.region_state.workload = watcher.workload
        StateWriter(path, world.reading).step()
        watcher.start(decoded(path.read_bytes()))
        watcher.compare()
    nomad.check_passes = passes_again
    stage.after(1)
    nomad.check_passes = False

    assert fires == watcher.fires(stage.after(12))


def test_the_saved_state_keeps_jobs_that_this_process_has_not_seen():
    """The job may be stopped, or in a namespace that the token cannot read now."""
    stage = Stage(has_check=True)
    stage.nomad.check_passes = False
    stage.after(10)
    saved_state = stage.watcher.saved_state()

    assert [(1, 1)] == [(len(each.passed), len(each.failing)) for each in saved_state.groups]
    assert saved_state.groups == Workload(stored=saved_state.groups).stored()


def test_a_file_that_cannot_be_written_is_logged_once_and_tried_again(world, tmp_path, caplog):
    """Its folder is a file at first."""
    (tmp_path / "folder").touch()
    world.region_state.workload = Stage(has_check=True).watcher.workload
    writer = StateWriter(tmp_path / "folder/state.json", world.reading)
    with caplog.at_level(logging.WARNING):
        writer.step()
        writer.step()
    (tmp_path / "folder").unlink()
    writer.step()

    assert 1 == caplog.text.count("cannot write the state file")
    assert [("web",)] == [each.passed for each in decoded((tmp_path / "folder/state.json").read_bytes()).groups]


@pytest.mark.parametrize("fault", ["crash", "check", "collected"])
def test_a_page_survives_a_lost_state_if_nomad_had_marked_the_group_healthy(fault):
    """There is no second in which the rule sees its end."""
    stage = Stage(has_check=True)
    nomad, watcher = stage.nomad, stage.watcher
    if fault == "crash":
        stage.crash()
    elif fault == "check":
        nomad.check_passes = False
    else:
        nomad.has_room = False
        nomad.replace(is_drain=True)
        nomad.collect()
    assert watcher.fires(stage.after(40))

    watcher.start()

    assert all(watcher.fires(stage.after(1)) for _ in range(90))


def test_an_open_page_keeps_its_labels_across_a_restart_and_a_change_of_meta():
    """The next outage gets the new team and the next number."""
    stage = Stage(restart_delay=60)
    nomad, watcher = stage.nomad, stage.watcher
    stage.crash()
    stage.after(35)
    [page] = watcher.pages
    nomad.want(1)
    nomad.versions[-1] = replace(nomad.versions[-1], Meta={"outrider_team": "shop"})

    watcher.start(watcher.saved_state())
    stage.after(5)
    assert {page} == watcher.pages

    stage.after(160)
    stage.crash()
    stage.after(35)
    assert [("2", "", "shop")] == [(incident, together, owner[0]) for _, incident, together, owner, _ in watcher.pages]
