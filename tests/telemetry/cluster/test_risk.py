"""The servers that NomadQuorumAtRisk blames, and its next record when they change."""

import json

import pytest

from telemetry.alerting.alerts import AT_RISK, QUORUM_LOST, SERVER_UNHEALTHY
from telemetry.alerting.lifecycle import Pending
from telemetry.alerting.records import Ending
from telemetry.cluster.servers import ServerEvidence
from telemetry.nomad.bodies import Autopilot
from telemetry.watching.state.saved_state import SavedState, decoded, encoded
from tests.telemetry.cluster.region import ANSWERS
from tests.telemetry.cluster.test_quorum import healthy


def warning(region):
    return region.alert_store.open(AT_RISK)[()]


def s3_down():
    return healthy().see("LLr", 60, healthy=2, voters=3)


def with_unhealthy(region, servers, unhealthy, seconds):
    """Let autopilot report the server *unhealthy*, and no failure tolerance."""
    answers = {f"s{number}": ANSWERS[letter] for number, letter in enumerate(servers, 1)}
    members = frozenset((f"{name}.global", name, "unhealthy" if name == unhealthy else "healthy") for name in answers)
    pilot = Autopilot("s1", healthy=False, failure_tolerance=0, voters_healthy=len(servers) - 1, members=members)
    for _ in range(seconds):
        region.now += 1
        region.servers.evaluate(ServerEvidence(servers=answers, voters=len(servers), autopilot=pilot), region.now)
    return region


def test_the_warning_blames_the_servers_that_are_down():
    assert ("s3",) == warning(s3_down()).evidence.names
    assert ("s2", "s5") == warning(healthy(5).see("LrLLr", 60, healthy=3, voters=5)).evidence.names


def test_a_server_that_only_autopilot_blames_has_its_name_of_the_settings():
    record = warning(with_unhealthy(healthy(), "LLL", "s2", 60))

    assert (("s2",), ("autopilot",)) == (record.evidence.names, record.evidence.sources)
    assert "Quorum at risk: server s2 is unhealthy" == record.title


def test_a_dead_and_an_unhealthy_server_of_five_are_both_blamed():
    record = warning(with_unhealthy(healthy(5), "LLLLr", "s2", 60))

    assert ("s2", "s5") == record.evidence.names
    assert record.cause.startswith("Server s2 is unhealthy. Server s5 refuses connections.")


def test_a_returned_server_is_blamed_until_it_votes():
    region = s3_down().raft(s1="s1", s2="s2").see("LLL", 30, healthy=2, voters=2)

    assert (1, ("s3",)) == (warning(region).number, warning(region).evidence.names)


def test_no_server_is_blamed_if_none_shows_a_fault():
    assert () == warning(healthy().see("LLL", 60, healthy=2, voters=3)).evidence.names


def test_a_server_that_only_serve_cannot_reach_is_not_blamed():
    record = warning(s3_down().see("L-r", 60, healthy=2, voters=3))

    assert (1, ("s3",)) == (record.number, record.evidence.names)


@pytest.mark.parametrize("restarts", [False, True])
def test_the_death_of_another_server_replaces_the_warning_at_once(restarts):
    region = s3_down()
    if restarts:
        region.restart().see("LLr", 20, healthy=2, voters=3).see("LLL", healthy=2, voters=3)

    record = warning(with_unhealthy(region, "LrL", "s3", 1))

    assert (2, ("s2",), "Quorum at risk: server s2 is down") == (record.number, record.evidence.names, record.title)
    assert "s3" not in record.cause
    assert [Ending.REPLACED] == [ended.ending for ended in region.alert_store.ended(AT_RISK, 0)]
    assert record.opened_at == warning(region.see("LrL", 60, healthy=2, voters=3)).opened_at


@pytest.mark.parametrize(("before", "dying", "leaderless"), [("LLr", "Lrr", "nrr"), ("LL-", "Lr-", "nr-")])
@pytest.mark.parametrize("voters", [3, 2])
def test_the_death_that_costs_the_quorum_pages_without_another_warning(before, dying, leaderless, voters):
    region = healthy().see(before, 90, healthy=2, voters=voters)

    # The last server still names a leader until its lease ends.
    region.see(dying, 3, healthy=2, voters=voters).see(leaderless, 15)

    assert region.alert_store.open(QUORUM_LOST)
    assert 1 == warning(region).number
    assert "s2" not in warning(region).evidence.names


def test_a_refusing_server_replaces_the_warning_if_the_leader_outlasts_it():
    record = warning(s3_down().see("Lrr", 11, healthy=2, voters=3))

    assert (2, ("s2", "s3")) == (record.number, record.evidence.names)


def test_a_server_that_may_be_running_replaces_the_warning_only_if_its_trouble_lasts():
    region = s3_down().see("L-r", 3).see("LLr", 1)
    assert (1, ("s3",)) == (warning(region).number, warning(region).evidence.names)

    assert 1 == warning(with_unhealthy(region, "LLL", "s2", 10)).number
    record = warning(with_unhealthy(region, "LLL", "s2", 1))
    assert (2, ("s2",)) == (record.number, record.evidence.names)


def test_a_server_that_the_text_names_needs_no_new_record():
    region = healthy(5).see("LLLrr", 60, healthy=3, voters=5)
    assert ("s5",) == warning(region.see("LLLLr", 5, healthy=3, voters=5)).evidence.names

    record = warning(region.see("LLLrr", 5, healthy=3, voters=5))
    assert (1, ("s4", "s5")) == (record.number, record.evidence.names)


def test_a_death_just_after_the_end_of_the_warning_is_pending_at_once():
    region = s3_down().see("LLL", healthy=3, voters=3).see("LrL", healthy=3, voters=3)

    assert isinstance(region.alert_store._tables[AT_RISK.name].states[()], Pending)


def as_in_release_0_6_0(region):
    """Return the saved state with the sources in `names`, and without the servers."""
    content = json.loads(encoded(SavedState(region.alert_store.records(), [], region.servers.known)))
    for record in content["records"]:
        record["basis"] = {"names": record.get("basis", {}).get("sources", [])}
        record["cause"] = record["cause"].replace("s2 is unhealthy", "s2.global is unhealthy")
    return decoded(json.dumps(content).encode())


def test_a_warning_of_release_0_6_0_stays_open():
    region = s3_down()
    region._start(as_in_release_0_6_0(region))

    assert ("s3",) == warning(region).evidence.names
    assert 1 == warning(region.see("LLr", 60, healthy=2, voters=3)).number


def test_a_warning_of_release_0_6_0_keeps_its_sources():
    region = with_unhealthy(healthy(), "LLL", "s2", 600)
    region._start(as_in_release_0_6_0(region))

    region.see("LLL", 60, voters=3)
    for alert in (AT_RISK, SERVER_UNHEALTHY):
        assert ("autopilot",) == region.alert_store.open(alert)[()].evidence.sources
    record = warning(with_unhealthy(region, "LLL", "s2", 60))
    assert (1, ("s2",)) == (record.number, record.evidence.names)
