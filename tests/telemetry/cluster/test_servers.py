"""The alerts about servers: single scenarios, and random ones that are compared with what really happened."""

import random
from dataclasses import dataclass

import pytest

from telemetry.alerting import alerts
from telemetry.catalogue import verdicts
from tests.seeds import quick_first
from tests.telemetry.cluster.region import HOLD, Region


def test_one_series_lists_the_servers_that_do_not_answer():
    """It stays while all answer, so that its newest sample never names the servers of an earlier outage."""
    region = Region().see("LLL")

    assert {("s2, s3",): 2} == region.see("nr-").of(verdicts.SERVERS_SILENT)
    assert {("",): 0} == region.see("LLL").of(verdicts.SERVERS_SILENT)


@pytest.mark.parametrize(
    ("servers", "clients", "seconds", "pages"),
    [
        ("nrr", "?", 2, (1, 0, 0)),
        ("rrr", "?", 2, (1, 0, 0)),
        ("n--", "?", 9, (1, 0, 0)),
        ("---", "n", 9, (1, 0, 0)),
        ("nnn", "?", 9, (0, 1, 0)),
        ("nnr", "?", 9, (0, 1, 0)),
        ("nnrrr", "?", 2, (1, 0, 0)),
        ("r", "?", 25, (1, 0, 0)),
        ("nr", "?", 25, (1, 0, 0)),
        ("---", "-", 15, (None, None, 1)),
        ("???", "?", 15, (None, None, 1)),
    ],
)
def test_each_server_outage_is_reported_after_its_own_delay(servers, clients, seconds, pages):
    """Refusals are proof at once. Silence needs an agent that answers, and the time of a failover."""
    region = Region().see("L" * len(servers)).see(servers, seconds, clients=clients)
    before = region.pages()

    assert 1 not in before
    assert pages == region.see(servers, clients=clients).pages()


@pytest.mark.parametrize(("servers", "clients"), [("L--", "?"), ("Lrr", "?"), ("n--", "L"), ("rrr", "L"), ("---", "L")])
def test_nothing_pages_while_any_agent_reports_a_leader(servers, clients):
    """A firewall between the exporter and the servers is no outage."""
    assert (0, 0, 0) == Region().see("LLL").see(servers, 300, clients=clients).pages()


def test_addresses_that_never_answered_do_not_prove_a_lost_quorum():
    """They may be wrong. A restarted exporter exports no 0 either, which would resolve its predecessor's page."""
    assert (None, None, 1) == Region().see("rrr", 300).pages()
    assert (None, None, 0) == Region().see("nrr", 120).pages()
    assert (1, 0, 0) == Region().see("nrr", 121).pages()


def test_the_quorum_is_unknown_if_unlisted_servers_may_hold_it():
    """The only listed server is gone. The settings or the leader say that there are three."""
    assert (None, None, 1) == Region(expected=3).see("L").see("r", 300).pages()
    assert (None, None, 1) == Region().see("L", voters=3).see("r", 300).pages()


def test_a_lost_quorum_ends_only_with_a_leader():
    """Servers that are back and elect nobody neither resolve the page nor open a second one."""
    region = Region().see("LLL").see("nrr", 100).see("nnn", 100)

    assert (1, 0, 0) == region.pages()
    assert (0, 0, 0) == region.see("LLL").pages()


def test_a_pause_of_the_exporter_does_not_count_as_time_without_a_leader():
    """Two elections that are a minute apart do not add up."""
    region = Region().see("LLL").see("nnr", 3)
    region.now += 60

    assert 1 not in region.see("nnr", 3).pages()


@pytest.mark.parametrize(
    ("servers", "healthy", "down", "tolerated"),
    [("LLr", 3, 1, 0), ("LL-", 2, 1, 0), ("LL-", None, 1, 0), ("LL-", 3, 0, 1), ("LLn", 2, 0, 0)],
)
def test_a_silent_server_is_down_unless_autopilot_counts_it(servers, healthy, down, tolerated):
    """The leader reaches a server that the exporter does not reach. A refusal overrides autopilot, which lags."""
    region = Region().see("LLL").see(servers, 131, healthy=healthy)

    assert down == region.of(verdicts.SERVER_DOWN).get(("s3",))
    assert (tolerated, None if tolerated else 1) == (
        region.value(verdicts.FAILURES_TOLERATED),
        region.value(verdicts.QUORUM_AT_RISK),
    )


def test_a_server_that_dies_with_the_quorum_is_reported_only_after_the_page():
    """One that was down before stays down. One that died with the quorum gets the time of a restart after the page."""
    region = Region().see("LLL").see("LLr", 140).see("nrr", 300).see("LrL", 120)
    under = Region().see("LLL").see("LLr", 140).see("nrr", 300).of(verdicts.SERVER_DOWN)

    assert {("s1",): 0, ("s2",): 0, ("s3",): 1} == under
    assert 0 == region.of(verdicts.SERVER_DOWN)["s2",]
    assert 1 == region.see("LrL", 11).of(verdicts.SERVER_DOWN)["s2",]


def test_a_crash_loop_puts_the_quorum_at_risk_but_a_rolling_restart_does_not():
    """No failure is tolerated for 90 s in both."""
    rolling, looping = Region().see("LLL"), Region().see("LLL")
    for servers in ("rLL", "LrL", "LLr"):
        rolling.see(servers, 15, healthy=2).see("LLL", 15, healthy=2)
        looping.see("rLL", 15, healthy=2).see("LLL", 15, healthy=2)

    assert (0, 1) == (rolling.value(verdicts.QUORUM_AT_RISK), looping.value(verdicts.QUORUM_AT_RISK))


def test_five_servers_tolerate_a_failure_again_once_autopilot_removes_two_dead_ones():
    """Three voters that are left tolerate a failure again."""
    region = Region(expected=5).see("LLLLL").see("LLLrr", 70, healthy=3, voters=5)
    before = region.value(verdicts.FAILURES_TOLERATED)

    region.see("LLLrr", 70, healthy=3, voters=3)

    assert (0, 1) == (before, region.value(verdicts.FAILURES_TOLERATED))
    assert 0 == region.value(verdicts.QUORUM_AT_RISK)


def test_a_server_is_down_if_autopilot_removed_it_but_not_if_it_left():
    """Also after a restart."""
    left, removed = Region(5).see("LLLLL"), Region(5).see("LLLLL").see("LLLLr", 45, healthy=5)
    for region in (left, removed):
        region.see("LLLLr", 5, healthy=4, voters=4).restart().see("LLLLr", 140, healthy=4, voters=4)

    assert ({}, {"s5"}) == (left.open(alerts.SERVER_DOWN), removed.open(alerts.SERVER_DOWN).keys())


def test_a_follower_that_applies_nothing_puts_the_quorum_at_risk():
    """Autopilot calls it healthy. A follower that is only a little behind does not count."""
    region = Region().see("LLL")
    for index in range(10, 22):
        region.view("s1", index, leads=True).view("s2", index - 1).view("s3", 5).see("LLL", 5, healthy=3)

    assert {"": "Server s3 applies no new log entries. Failures tolerated: 0."} == region.open(alerts.AT_RISK)


def test_a_restart_ends_no_warning_before_every_server_is_read():
    """The first probe of a server that hangs takes two seconds."""
    region = Region().see("LLL").see("LL-", 60, healthy=2)
    before = region.alert_store.open(alerts.AT_RISK)

    assert {} != before == region.restart().see("LL?", 2).see("LL-", 20).alert_store.open(alerts.AT_RISK)


def test_a_region_of_five_with_three_voters_has_shrunk():
    """With four, its majority is the same."""
    region = Region(5).see("LLLLL")

    assert not region.see("LLLLr", 60, healthy=4, voters=4).open(alerts.SHRUNK)
    assert region.see("LLLrr", 46, healthy=3, voters=3).open(alerts.SHRUNK)[""].startswith("Raft has 3 of 5 voters.")


def test_a_server_that_answers_and_is_not_healthy_is_reported():
    """It fires later than the alerts that name a cause."""
    region = Region(5).see("LLLLL").see("LLLLn", 215, healthy=4)

    assert {} == region.open(alerts.SERVER_UNHEALTHY)
    assert "s5 runs, but has no leader" in region.see("LLLLn", healthy=4).open(alerts.SERVER_UNHEALTHY)[""]


def test_two_leaders_page_until_both_are_seen_to_agree():
    """A server that stops answering may still act as leader."""
    region = Region().see("LLL", 16, leaders=("s1", "s3"))

    assert {"": "Servers that act as leader: s1, s3."} == region.see("LL-", 5, leaders=("s1",)).open(alerts.TWO_LEADERS)
    assert {} == region.see("LLL", leaders=("s1",)).open(alerts.TWO_LEADERS)


def test_a_refused_certificate_neither_opens_nor_ends_the_page():
    """The servers are alive, and nothing shows whether they have a leader."""
    assert (0, None) == Region().see("LLL").see("xxx", 300).pages()[:2]
    assert (1, None) == Region().see("LLL").see("nrr", 5).see("xxx", 300).pages()[:2]


def test_an_outage_that_gets_worse_is_one_page():
    """The person is awake already."""
    assert (0, 1, 0) == Region().see("LLL").see("nnn", 20).see("nrr", 100).pages()


@dataclass
class Second:
    """What was true in one second, and what was exported."""

    has_leader: bool
    is_seen: bool
    page: float | None


def history(seed):
    """Return 1,500 s in which servers die, hang and split, and the exporter is cut off from servers and clients."""
    draw = random.Random(seed)
    size = draw.choice((3, 5))
    region, found = Region(size).see("L" * size), []
    while len(found) < 1_500:
        fates = [draw.choice("r-") if draw.random() < draw.choice((0, 0.4, 1)) else "" for _ in range(size)]
        can_lead = fates.count("") > size // 2 and draw.random() < 0.85
        is_cut = [draw.random() < draw.choice((0, 0, 1)) for _ in range(size + 1)]
        election = draw.randint(0, 4) if found and found[-1].has_leader else 0
        for second in range(draw.choice((6, 20, 90, 200))):
            has_leader = can_lead and second >= election
            *servers, clients = (
                "-" if cut else fate or ("L" if has_leader else "n")
                for cut, fate in zip(is_cut, [*fates, ""], strict=True)
            )
            lost, leaderless, _ = region.see("".join(servers), clients=clients).pages()
            is_seen = bool({*servers, clients} & {"L", "n"}) or servers.count("r") > size // 2
            found.append(Second(has_leader, is_seen, 1 if 1 in {lost, leaderless} else lost))
    return found


@pytest.mark.parametrize("seed", quick_first(range(25), 3))
def test_pages_match_a_random_history_of_faults(seed):
    """No false page, no missed one, and no false end; a scraper that comes once a minute sees each page at any phase."""
    seconds = history(seed)
    paged = False
    for now, second in enumerate(seconds):
        recent = seconds[max(0, now - 9) : now + 1]
        begins = second.page == 1 and not paged and (now == 0 or seconds[now - 1].page != 1)
        if begins:
            assert not any(each.has_leader for each in recent[-3:]), f"false page at {now}"
            assert all(each.page == 1 for each in seconds[now : now + 61]), f"a scrape misses the page of {now}"
        if len(recent) == 10 and all(each.is_seen and not each.has_leader for each in recent):
            assert 1 == second.page, f"missed page at {now}"
        if paged and not (second.has_leader and second.is_seen):
            assert second.page != 0, f"false end at {now}"
        if all(each.has_leader and each.is_seen for each in seconds[max(0, now - HOLD) : now + 1]):
            assert 0 == second.page, f"no end at {now}"
        paged = (paged or begins) and not (second.has_leader and second.is_seen)


@pytest.mark.parametrize(("before", "term", "seconds"), [("LLr", 1, 130), ("LLn", 0, 130), ("LLn", 1, 40)])
def test_a_server_that_is_restarted_or_empty_gets_the_time_to_join(before, term, seconds):
    region = Region().wait(30).see(before, 10).view("s3", term=term)

    assert {} == region.see("LLn", seconds - 12).open(alerts.AT_RISK)
    assert [""] == [*region.see("LLn", 5).open(alerts.AT_RISK)]
