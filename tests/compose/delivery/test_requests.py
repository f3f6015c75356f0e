"""The requests to an Alertmanager that is slow, behind a proxy, or shared by regions."""

from itertools import cycle
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from compose.alertmanager_api.api import AlertmanagerError, AlertmanagerRefused
from compose.serve.alertmanager.statuses import Statuses
from tests.compose.delivery.world import PAGE_SECONDS, Serve, World


def test_a_proxy_that_allows_only_posts_delivers_and_is_reported():
    world = World()
    world.alertmanager.allows_reads = False

    assert ["a/", "/a"] == world.down("a").wait(30).up("a").wait(30).got()
    assert ("403", 60) == (world.serve.senders[0].problem, world.serve.senders[0].failing_seconds)


def test_a_large_outage_fits_through_a_proxy():
    assert 1 == len(World().down(*(f"job-{number}" for number in range(500))).wait(3).got())


def test_a_page_does_not_wait_for_a_list_that_times_out():
    world = World()
    world.alertmanager.alerts_named = Mock(side_effect=AlertmanagerError("timed out"))

    assert ["a/"] == world.down("a").wait(PAGE_SECONDS).got()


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
        region.posting.others.is_of_other_region = lambda _, is_other=not region.can_see: is_other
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


def test_an_alertmanager_whose_replicas_answer_in_turn_gets_an_end_once():
    """Mimir answers `/status` from a random replica, each with its own start time."""
    world = World()
    starts, config = cycle(["first", "second", "third"]), world.alertmanager.process().config
    world.alertmanager.process = lambda: SimpleNamespace(started_at=next(starts), config=config, lead=0.0)

    assert ["a/", "/a"] == world.down("a").wait(60).up("a").wait(15).got() == world.wait(200).got()
    assert 1 == world.alertmanager.posts.count(("a", False))
    assert not world.wait(900).serve.table.incidents
