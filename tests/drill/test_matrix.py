import random
import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from alert_rules.alerts import BY_NAME
from alert_rules.rule_set import rule_set
from tests.drill.command import drill_command, listing
from tests.drill.fault import (
    ALL_SERVERS,
    LEADER,
    MAJORITY,
    MAJORITY_WITH_LEADER,
    MINORITY,
    NEVER,
    SIZES,
    Clients,
    Later,
    Share,
    Who,
)
from tests.drill.grading import promised
from tests.drill.matrix import FAULTS, find, rule_settings


def test_names_are_unique_and_short():
    """No two faults share a name, and each fits its column of the scoreboard."""
    names = [fault.name for fault in FAULTS]

    assert len(names) == len(set(names))
    assert [] == [name for name in names if not re.fullmatch(r"[a-z-]{4,25}", name)]
    assert all(find(name).name == name for name in names)


def test_every_fault_has_a_known_size():
    """At least one of the two sizes."""
    for fault in FAULTS:
        assert set() < set(fault.sizes) <= set(SIZES), fault.name


def test_a_silent_fault_is_left_alone_for_a_while():
    """A fault that must stay silent lasts for several scrapes and evaluations."""
    silent = [fault for fault in FAULTS if not any(fault.arrives.values())]

    assert len(silent) >= 10
    assert all(fault.lasts_seconds >= 20 for fault in silent)


def test_no_fault_waits_an_hour():
    for fault in FAULTS:
        settings = rule_settings(fault, 3)
        for arrival in (each for arrivals in fault.arrives.values() for each in arrivals):
            due = promised(arrival, rule_set(settings), settings.times, "", settings).within_seconds
            assert due + fault.lasts_seconds + fault.quiet_seconds < 2_700, fault.name


def test_a_fault_expects_only_alerts_that_can_fire_on_a_real_nomad():
    """Some alerts need the exporter there, and not on our agent."""
    assert [] == [
        fault.name
        for fault in FAULTS
        if fault.nomad_since != NEVER
        for arrivals in fault.for_agents(is_nomad=True).arrives.values()
        for each in arrivals
        if not BY_NAME[each.alerts[0]].can_fire("1.11.3", has_exporter=fault.has_serve)
    ]


def test_lost_scrapes_are_a_known_limit_only_on_nomad_without_serve():
    faults = find("scrapes-cut"), find("scrapes-cut").without_serve()

    limits = [bool(each.for_agents(is_nomad=is_nomad).limit) for each in faults for is_nomad in (False, True)]

    assert [False, False, False, True] == limits


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ("cut-client", "NomadClientDown within 1m7s"),
        ("cut-client-served", "NomadClientDown within 1m7s"),
        ("cut-client --without-serve", "NomadHeartbeatsMissed within 1m40s"),
        ("job-down --without-serve", "the fault job-down cannot be combined with --without-serve"),
    ],
)
def test_faults_run_with_serve_by_default(arguments, said):
    assert said in CliRunner().invoke(drill_command, ["--list", *arguments.split()]).output


def test_each_fault_expects_the_alerts_of_the_design():
    """
    The lines of the design: back soon is nothing, one of three a risk, one of five a server down, a majority one page.

    A minority of five is a risk until autopilot removes it, and then the cluster has shrunk.
    """
    arrives = {
        (fault.name, size): [arrival.alerts[0] for arrival in arrivals]
        for fault in FAULTS
        for size, arrivals in fault.arrives.items()
    }

    for size in SIZES:
        for name in ("kill-leader-returns", "kill-follower-returns", "rolling-restart", "transfer"):
            assert [] == arrives[name, size]
        for name in ("kill-majority", "kill-majority-with-leader", "kill-all"):
            assert ["NomadQuorumLost"] == arrives[name, size]
        assert ["NomadMetricsMissing"] == arrives["scrapes-cut", size]
    for name in ("kill-leader", "kill-follower", "pause-leader", "leave-follower", "leave-leader", "cut-leader"):
        assert ["NomadQuorumAtRisk"] == arrives[name, 3]
    for name in ("kill-leader", "kill-follower", "pause-leader"):
        assert ["NomadServerDown"] == arrives[name, 5]
    for name in ("kill-minority", "pause-minority", "cut-minority"):
        assert ["NomadQuorumAtRisk", "NomadClusterShrunk"] == arrives[name, 5]
    for name in ("leave-follower", "leave-leader"):
        assert [] == arrives[name, 5]
    assert ["NomadQuorumAtRisk", "NomadClusterShrunk"] == arrives["pruned-to-three", 5]


def test_an_unavailable_fault_says_what_it_needs(monkeypatch):
    """It stands at the end of the list with its reason."""
    monkeypatch.setattr("tests.drill.command.LATER", (Later(name="two-versions", needs="an older agent"),))

    assert re.search(r"^two-versions +not yet: needs an older agent$", listing(FAULTS)[-1])


def test_the_list_shows_every_fault_and_its_alerts():
    """One line a size, and the sentence below."""
    shown = "\n".join(listing(FAULTS))

    assert re.search(r"^kill-leader +3  NomadQuorumAtRisk within \d+m?\d*s?$", shown, re.MULTILINE)
    assert re.search(r"^kill-leader +5  NomadServerDown within ", shown, re.MULTILINE)
    assert re.search(r"^transfer +5  nothing$", shown, re.MULTILINE)
    assert re.search(
        r"^pruned-to-three +5  NomadQuorumAtRisk within .*; NomadClusterShrunk within ", shown, re.MULTILINE
    )
    assert max(len(line) for line in shown.splitlines()) <= 140


@pytest.mark.parametrize(
    ("who", "counts"),
    [(LEADER, (1, 1)), (MINORITY, (1, 2)), (MAJORITY, (2, 3)), (MAJORITY_WITH_LEADER, (2, 3)), (ALL_SERVERS, (3, 5))],
)
def test_servers_are_chosen_by_their_role(who, counts):
    """The number follows the share, and the leader is among them exactly when it should be."""
    for size, count in zip(SIZES, counts, strict=True):
        servers = [f"server-{number}" for number in range(1, size + 1)]

        names = who.choose(servers, "server-2", random.Random(3))

        assert count == len(set(names)) == len(names)
        assert who.leader == ("server-2" in names)


def test_choosing_all_servers_without_the_leader_is_refused():
    """A share that would need the leader and must not have it is an error."""
    with pytest.raises(ValueError, match="cannot do without the leader"):
        Who(Share.ALL, leader=False).choose(["a", "b", "c"], "a", random.Random(1))


@pytest.mark.parametrize(("clients", "counts"), [(3, (1, 1, 3)), (6, (1, 2, 6)), (7, (1, 3, 7))])
def test_clients_are_chosen_by_their_number(clients, counts):
    """One, a third rounded up, or all."""
    names = [f"client-{number}" for number in range(1, clients + 1)]

    assert counts == tuple(len(set(each.choose(names, random.Random(5)))) for each in Clients)


def test_the_same_seed_makes_the_same_choice():
    """A drill can be replayed."""
    servers = ["server-1", "server-2", "server-3", "server-4", "server-5"]

    first, second = (MINORITY.choose(servers, "server-1", random.Random("7/kill-minority/5/1")) for _ in range(2))

    assert first == second


def test_the_page_of_the_drill_names_its_commands():
    """The options in docs/contributing/drill.md exist."""
    page = Path("docs/contributing/drill.md").read_text(encoding="utf-8")
    options = {name for parameter in drill_command.params for name in parameter.opts + parameter.secondary_opts}

    assert set(re.findall(r"`?(--[a-z][a-z-]*)", page)) <= options
