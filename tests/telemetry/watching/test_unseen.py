"""What happened to a group while no exporter saw it."""

import pytest
from msgspec.structs import replace

from telemetry.catalogue import workload as series
from telemetry.nomad import job_bodies as bodies
from tests.telemetry.watching.test_serving import Stage


def change_group(nomad, **fields):
    """Change the group in the version that was just registered."""
    job = nomad.versions[-1]
    nomad.versions[-1] = job = replace(job, TaskGroups=[replace(job.TaskGroups[0], **fields)])
    nomad.events = [
        bodies.Event(each.Type, each.Index, bodies.Payload(job)) if each.Payload.job else each for each in nomad.events
    ]


def started_with_a_failing_check():
    """The group served before it was scaled to zero, which proves nothing about its next life."""
    stage = Stage(has_check=True)
    stage.nomad.want(0)
    stage.after(10)
    stage.nomad.check_passes = False
    stage.nomad.want(1)
    return stage


@pytest.mark.parametrize(("passes", "state"), [(True, "down"), (False, "serving")])
def test_a_healthy_allocation_proves_that_its_check_passed_unseen(passes, state):
    """The check fails before and after. Nomad calls the allocation healthy only if it passed in between."""
    stage = started_with_a_failing_check()
    nomad = stage.nomad
    stage.after(10)
    stage.watcher.blind_until, nomad.check_passes = nomad.now + 60, passes
    stage.after(55)
    nomad.check_passes = False

    assert not stage.watcher.fires(stage.after(30))
    assert state == stage.state_after(10)[0]


def test_an_allocation_that_was_healthy_proves_nothing_about_a_check_that_is_added_later():
    """Nomad updates it in place, and the check never passes."""
    stage = Stage()
    stage.nomad.has_check, stage.nomad.check_passes = True, False
    stage.nomad.want(1)

    assert ("serving",) == stage.state_after(100)
    assert series.SERVICE_FAILING in stage.results


def test_the_page_of_a_group_that_was_removed_unseen_does_not_come_back():
    """Prometheus still has the page's last sample when the group returns, and a restarted exporter has doubts."""
    stage = Stage()
    nomad, watcher = stage.nomad, stage.watcher
    stage.crash()
    assert watcher.fires(stage.after(35))

    watcher.dead_until = nomad.now + 10
    nomad.want(0)
    nomad.collect()
    change_group(nomad, Name="other")
    assert not watcher.fires(stage.after(300))
    nomad.want(1)
    for _ in range(60):
        watcher.fires(stage.after(1))
    watcher.dead_until = nomad.now + 2
    stage.crash()

    assert not any(watcher.fires(stage.after(1)) for _ in range(20))


def test_a_page_ends_only_after_30_s_of_passing_checks_since_a_pause():
    """The check passes before and after the pause. Nomad keeps no history of it, so it may have failed in between."""
    stage = Stage(has_check=True)
    nomad, watcher = stage.nomad, stage.watcher
    nomad.check_passes = False
    assert watcher.fires(stage.after(60))
    nomad.check_passes = True
    assert watcher.fires(stage.after(10))

    watcher.blind_until = nomad.now + 60

    assert watcher.fires(stage.after(60 + 25))
    assert not watcher.fires(stage.after(10))
