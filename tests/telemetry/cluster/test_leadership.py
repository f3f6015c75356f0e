"""Changes of leader, and the warning about a server that led."""

import msgspec
import pytest

from telemetry.alerting import alerts
from telemetry.cluster.leadership import SIGHTINGS_MAX, LeaderChange, leader_changes, with_sighting
from telemetry.cluster.quorum import Quorum, Server
from telemetry.cluster.servers import KnownServer
from telemetry.nomad.answers import Answer
from telemetry.watching.state.status import RegionStatus
from tests.telemetry.cluster.region import Region


def seen(*leaders):
    """Return the sightings after one look every 10 s."""
    sightings = []
    for number, leader in enumerate(leaders):
        sightings = with_sighting(sightings, leader, 10.0 * number)
    return sightings


def test_a_change_has_the_previous_leader_and_the_time_without_one():
    sightings = seen("", "s1", None, "s1", "s2", "", "", "s2", "")

    assert [
        LeaderChange(at=70.0, leader="s2", previous="s2", leaderless_seconds=20.0),
        LeaderChange(at=40.0, leader="s2", previous="s1"),
    ] == leader_changes(sightings, 0.0)
    assert [70.0] == [change.at for change in leader_changes(sightings, 41.0)]


def test_a_flapping_leader_does_not_fill_the_history():
    assert SIGHTINGS_MAX == len(seen(*("s1", "s2") * SIGHTINGS_MAX))


@pytest.mark.parametrize(
    ("leaders", "answer", "sole"),
    [
        (("s1",), Answer.LEADER, "s1"),
        (("s1", "s2"), Answer.LEADER, None),
        ((), Answer.LEADER, None),
        ((), Answer.NO_LEADER, ""),
    ],
)
def test_only_a_sole_leader_is_recorded(leaders, answer, sole):
    """A leader that was frozen claims to lead for a moment after it wakes up."""
    assert sole == RegionStatus(leaders, Quorum({"s1": Server("s1", answer)}), {}, None).sole_leader


@pytest.mark.parametrize(("servers", "was_leader"), [("rLL", True), ("LLr", False)])
@pytest.mark.parametrize("alert", [alerts.AT_RISK, alerts.SERVER_DOWN], ids=lambda alert: alert.name)
def test_the_warning_says_whether_the_dead_server_led(alert, servers, was_leader):
    """Also if `serve` restarts before the warning opens."""
    region = Region().see("LLL").view("s1", leads=True).see("LLL", 20)

    region.see(servers, 5).view("s2", leads=True, term=2).restart().see(servers, 200)

    [cause] = region.open(alert).values()
    assert was_leader == ("It was the leader." in cause)


def test_a_change_of_leader_opens_no_alert_and_a_former_leader_is_not_called_one():
    region = Region().see("LLL").view("s1", leads=True).see("LLL", 20)

    region.view("s1", term=2).view("s2", leads=True, term=2).see("LLL", 300)

    assert [] == region.alert_store.records()
    assert "leader" not in region.see("rLL", 200).open(alerts.SERVER_DOWN)["s1"]


def test_a_server_that_an_older_release_saved_did_not_lead():
    assert not msgspec.json.decode(b'{"member": "s1.global", "zone": "a"}', type=KnownServer).was_leader
