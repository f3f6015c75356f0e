"""`serve` continues, inhibits and ends the alerts that Prometheus has sent."""

from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from compose.alertmanager_api.api import AlertmanagerError
from telemetry.alerting.alerts import NO_LEADER, QUORUM_LOST
from telemetry.alerting.results import Finding
from tests.compose.delivery.world import SETTINGS, World, from_prometheus


def test_a_page_that_the_relay_opened_before_an_upgrade_keeps_its_labels():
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


@pytest.mark.parametrize("lost_requests", range(4, 8))
def test_a_page_from_prometheus_is_continued_after_lost_requests(lost_requests):
    world = World().wait(3)
    world.alertmanager.post_alerts([from_prometheus(world, "NomadNoLeader", decided_by="prometheus")])
    world.wait(3).findings[QUORUM_LOST][0] = Finding()
    world.alertmanager._admit = Mock(side_effect=[AlertmanagerError("timed out")] * lost_requests + [None] * 100)
    world.wait(25)

    assert 2 == len(world.alertmanager.firing())
    assert 1 == len({each.group for each in world.alertmanager.notifications})


@pytest.mark.parametrize("labels", [{"site": "b"}, {"site": "a", "region": "other"}])
def test_labels_are_not_copied_from_the_fallback_of_another_installation_or_region(labels):
    world = World()
    world.serve.start(text=SETTINGS + "external_labels: {site: a}")
    foreign = from_prometheus(world, "NomadQuorumLost", decided_by="prometheus")
    world.alertmanager.post_alerts([replace(foreign, labels=foreign.labels | labels)])
    world.findings[QUORUM_LOST][0] = Finding()

    [(_, post)] = world.wait(3).serve.posting.posts.values()
    assert ("a", "global") == (post.labels["site"], post.labels["region"])
