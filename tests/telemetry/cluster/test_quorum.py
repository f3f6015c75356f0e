"""The quorum by Raft ID, a server that hangs, five servers, and the texts of the alerts about servers."""

import pytest

from telemetry.alerting import alerts
from telemetry.alerting.alerts import AT_RISK, QUORUM_LOST, SERVER_DOWN, SHRUNK
from telemetry.apis.nomad_api import ApiError
from telemetry.cluster.servers import KnownServer
from telemetry.nomad.answers import Answer, answer_of
from tests.telemetry.cluster.region import Region

WARNINGS = (AT_RISK, SHRUNK, SERVER_DOWN, alerts.SERVER_UNHEALTHY)


def healthy(size=3):
    names = [f"s{number}" for number in range(1, size + 1)]
    return (
        Region(size)
        .see("L" * size)
        .raft(**{name: name for name in names})
        .see("L" * size, 20, healthy=size, voters=size)
    )


def polled(region, servers, seconds, contact, **evidence):
    """Read autopilot every five seconds. *contact* gives the `LastContact` of s3 for each read."""
    for number in range(seconds // 5):
        region.contacts = {"s3.global": contact(number)}
        region.see(servers, 5, **evidence)
    return region


def test_a_server_that_hangs_puts_the_quorum_at_risk_as_soon_as_a_dead_one():
    region = polled(healthy(), "LL-", 35, lambda _: "12.825086ms", healthy=3, voters=3)
    assert [] == region.titles(AT_RISK)

    assert ["Quorum at risk: server s3 is down"] == polled(
        region, "LL-", 5, lambda _: "12.825086ms", healthy=3, voters=3
    ).titles(AT_RISK)


@pytest.mark.parametrize("contact", [lambda read: f"{read}ms", lambda read: f"{read // 2}ms", lambda _: ""])
def test_a_firewall_in_front_of_serve_opens_no_warning(contact):
    assert [] == polled(healthy(), "LL-", 400, contact, healthy=3, voters=3).titles(*WARNINGS)


def test_two_dead_servers_of_five_warn_before_and_after_autopilot_removes_them():
    region = healthy(5).see("LLLrr", 32, healthy=5, voters=5)
    assert ["Quorum at risk: 2 of 5 servers are down"] == region.titles(*WARNINGS)

    region.raft(s1="s1", s2="s2", s3="s3")
    for _ in range(60):
        assert region.see("LLLrr", healthy=3, voters=3).titles(AT_RISK, SHRUNK)
    assert ["Cluster shrunk: 3 of 5 voters are left"] == region.titles(AT_RISK, SHRUNK)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_new_address_is_not_a_lost_server(restarts):
    region = healthy().see("LLr", 140, healthy=2, voters=3)
    assert ["Quorum at risk: server s3 is down", "Server s3 is down"] == region.titles(*WARNINGS)

    region = region.restart() if restarts else region
    assert [] == region.raft(s1="s1", s2="s2", s3="new").see("LLr", 300, healthy=3, voters=3).titles(*WARNINGS)
    assert region.see("LLr", 45, healthy=2, voters=3).titles(AT_RISK)


def test_a_replacement_server_with_the_same_name_counts_as_a_voter():
    region = healthy().raft(s1="s1", s2="s2", other="new").see("LLr", 100, healthy=3, voters=3)

    assert (1, []) == (region.servers.tolerated, region.titles(AT_RISK))


def test_the_page_names_the_servers_that_must_come_back():
    region = healthy().view("s2", 41).view("s3", 42).view("s1", 43).see("nr-", 12)

    assert ["Quorum lost: 2 of 3 servers are down"] == region.titles(QUORUM_LOST)
    assert {
        "": "Start s2 or s3: any one restores the quorum. Server s2 refuses connections (last answer 03:47:01 UTC, log index"
        " 41). Server s3 times out (last answer 03:47:01 UTC, log index 42). Server s1 has no leader (log index 43)."
    } == region.open(QUORUM_LOST)


def test_a_server_that_raft_has_removed_cannot_bring_the_quorum_back():
    region = healthy().see("LLr", 60, healthy=2, voters=3).raft(s1="s1", s2="s2").see("LLr", 5, healthy=2, voters=2)

    cause = region.see("nrr", 5).open(QUORUM_LOST)[""]

    assert cause.startswith("Start s2: only it can restore the quorum. ")
    assert "Server s3 refuses connections (removed from Raft, " in cause


def test_running_servers_without_a_leader_have_their_own_title():
    assert ["No leader: the servers are running, but elect none"] == healthy().see("nnn", 20).titles(alerts.NO_LEADER)


def test_a_failover_in_a_shrunk_cluster_does_not_page():
    region = healthy(5).raft(s1="s1", s2="s2", s3="s3").see("LLLrr", 60, healthy=3, voters=3)

    assert [] == region.see("nnrrr", 5).titles(QUORUM_LOST, alerts.NO_LEADER)


def test_a_non_voter_does_not_count_towards_the_majority():
    region = healthy().raft(s1="s1", s2="s2").see("LLr", 60, healthy=2, voters=2)

    assert ["Quorum lost: server s2 is down"] == region.see("nrn", 5).titles(QUORUM_LOST)


@pytest.mark.parametrize("status", [502, 503, 504])
def test_servers_that_die_behind_proxies_lose_the_quorum(status):
    assert Answer.PROXY_ERROR is answer_of(ApiError(status, ""))
    assert ["Quorum lost: 2 of 3 servers are down"] == healthy().see("npp", 12).titles(QUORUM_LOST)


@pytest.mark.parametrize(("servers", "clients"), [("Lpp", "?"), ("ppp", "L"), ("ppp", "?")])
def test_broken_proxies_in_front_of_healthy_servers_open_no_alert(servers, clients):
    region = healthy().see(servers, 300, clients=clients, healthy=3, voters=3)

    assert [] == region.titles(QUORUM_LOST, alerts.NO_LEADER, *WARNINGS)


@pytest.mark.parametrize(
    ("answers", "voters", "remedy"),
    [
        ("nrr", "13", "Start s3: only it can restore the quorum."),
        ("rrr", "13", "Start s1 and s3: the quorum needs each of them."),
        ("nnrrr", "12345", "Start s3, s4 or s5: any one restores the quorum."),
        ("nrrrr", "12345", "Start any 2 of s2, s3, s4 and s5 to restore the quorum."),
        ("nrrrr", "145", "Start s4 or s5: any one restores the quorum."),
        ("nrr", "", "Start s2 and s3."),
    ],
)
def test_the_remedy_promises_only_what_rafts_configuration_shows(answers, voters, remedy):
    well = "L" * len(answers)
    region = Region().see(well).raft(**{f"s{number}": f"s{number}" for number in voters}).see(well, 20)

    assert remedy == region.see(answers, 12).alert_store.open(QUORUM_LOST)[()].brief.remedy


def test_the_remedy_leaves_out_a_removed_server_that_has_never_answered():
    region = Region(3)
    region.servers.known["s2"] = KnownServer("", "")
    region.see("LrL").raft(s1="s1", s3="s3").see("LrL", 20, healthy=2, voters=2)

    remedy = region.see("nrr", 12).alert_store.open(QUORUM_LOST)[()].brief.remedy

    assert "Start s3: only it can restore the quorum." == remedy
