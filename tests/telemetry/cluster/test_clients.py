"""Which clients count as lost, and when a zone is down."""

import pytest

from telemetry.alerting import alerts
from telemetry.alerting.alerts import CLIENT_DOWN, CLIENT_ID_SHARED, MANY_CLIENTS_DOWN, ZONE_DOWN
from telemetry.alerting.evidence import LossReport
from telemetry.alerting.records import Ending
from telemetry.alerting.thresholds import Thresholds
from telemetry.catalogue import verdicts
from telemetry.cluster.clients import CLIENTS_MAX, LISTED_SECONDS
from tests.telemetry.cluster.region import Region


@pytest.fixture
def region():
    """Clients a and b are in zone z1, c and d in z2."""
    return Region().listed("a b").listed("c d", Datacenter="z2").wait(30)


def alerts_of(region):
    """Return the zones that are down, whether many clients are, and the single clients."""
    return [*region.open(ZONE_DOWN)], bool(region.open(MANY_CLIENTS_DOWN)), sorted(region.open(CLIENT_DOWN))


def test_clients_that_die_together_are_one_page_at_once(region):
    """Nomad marks them some seconds apart. The page lasts, also across a restart, and leaves a warning."""
    region.listed("a", "down").wait(18).listed("c", "disconnected").wait()

    assert {"": "Nomad lost 2 of 4 clients: a, c."} == region.open(MANY_CLIENTS_DOWN)
    assert ([], True, []) == alerts_of(region.wait(700).restart().wait())
    assert ([], False, []) == alerts_of(region.listed("a").wait(30))
    assert ([], False, ["c"]) == alerts_of(region.wait(15))


def test_the_loss_of_every_client_pages(region):
    """Their agents may still answer scrapes."""
    assert ([], True, []) == alerts_of(region.listed("a b c d", "down").wait())


def test_a_scale_in_is_silent(region):
    """No list had shown the drain before the clients were down."""
    assert ([], False, []) == alerts_of(region.listed("a b", "down", SchedulingEligibility="ineligible").wait(100))


def test_a_long_dead_client_does_not_count_towards_the_page(region):
    """It died long before, or before the monitoring began."""
    older = Region().listed("a", "down").listed("b c d").wait(5)

    for each in (older, region.listed("a", "down").wait(610)):
        assert ([], False, ["a", "b"]) == alerts_of(each.listed("b", "down").wait(60))


@pytest.mark.parametrize(
    ("ahead", "pool", "pages"), [(20, "default", False), (400, "default", True), (20, "gpu", True)]
)
def test_clients_that_started_just_before_turn_the_page_into_warnings(region, ahead, pool, pages):
    """They make up only for clients of their own node pool."""
    region.listed("e f", NodePool=pool).wait(ahead).listed("a b", "down").wait(60)

    assert ([], pages, [] if pages else ["a", "b"]) == alerts_of(region)


@pytest.mark.parametrize("joins_after", [-30, 10, 100])
def test_a_new_client_neither_hides_a_dead_one_nor_ends_its_warning(region, joins_after):
    if joins_after < 0:
        region.listed("e").wait(-joins_after).listed("a", "down")
    else:
        region.listed("a", "down").wait(joins_after).listed("e")

    [record] = region.wait(60).restart().wait(600).alert_store.records()

    assert (CLIENT_DOWN.name, ("a",), None) == (record.alert, record.subject, record.ending)
    assert record.has_newcomer
    assert {} == region.of(verdicts.CLIENT_REPLACED)


def test_the_warning_names_the_new_client_and_ends_when_nomad_drops_the_dead_one(region):
    region.listed("e").wait(30).listed("a", "down").wait(60)
    assert "Client e is new in its node pool, but may not be a replacement." in region.open(CLIENT_DOWN)["a"]

    assert [Ending.REPLACED] == [each.ending for each in region.listed("a", None).wait().alert_store.records()]


def test_the_same_name_ends_the_warning_although_another_client_came_first(region):
    region.listed("e").wait(30).listed("a", "down").wait(60).listed("x", Name="a").wait()

    assert [Ending.REPLACED] == [each.ending for each in region.alert_store.records()]
    assert {"a"} == region.clients.evidence.with_new_id


def test_a_namesake_replaces_its_own_predecessor_and_no_later_loss(region):
    region.listed("a", "down").wait(5).listed("b", "down").listed("x", Name="a").wait(60)

    assert ([], False, ["b"]) == alerts_of(region)


@pytest.mark.parametrize(("address", "warned"), [("10.0.0.1", []), ("10.0.0.3", ["worker"])])
def test_a_name_that_several_clients_have_needs_the_same_address(region, address, warned):
    region.listed("v", Name="worker", Address="10.0.0.1").listed("w", Name="worker", Address="10.0.0.2").wait(30)

    region.listed("x", Name="worker", Address=address).listed("v", "down").wait(60)

    assert ([], False, warned) == alerts_of(region)


def test_a_process_without_state_knows_a_new_id_by_the_name_and_the_address():
    region = Region().listed("a b", "down", Address="10.0.0.1").listed("x", Name="a", Address="10.0.0.1").wait()

    assert {"a"} == region.clients.evidence.with_new_id


def test_clients_of_a_forming_cluster_are_not_replacements():
    """Those that were there before the monitoring can be replaced right after its start."""
    forming, running = Region().listed("").wait().listed("a b").wait(4), Region().listed("a b").wait(4)

    assert [True, False] == [
        alerts_of(each.listed("c d").wait().listed("a b", "down").wait())[1] for each in (forming, running)
    ]


def test_a_new_client_replaces_one_lost_client_for_good(region):
    """Also when it is drained later."""
    region.listed("a b c", "down").wait(5)

    assert ([], True, []) == alerts_of(region.listed("e").wait(5).listed("e").restart().wait(5))
    assert ([], False, []) == alerts_of(region.listed("f g").wait())
    assert ([], False, []) == alerts_of(region.listed("e f g", None).wait(60))


def test_a_replaced_client_is_exported_until_it_is_back(region):
    """The fall-back reads this series when `serve` dies."""
    region.clients.elastic_pools = ("default",)
    region.listed("a", "down").listed("e").wait(20).listed("b", "down").restart()
    region.clients.elastic_pools = ("default",)
    region.wait()

    assert {("a",): 1} == region.of(verdicts.CLIENT_REPLACED)
    assert {} == region.listed("a b").wait().of(verdicts.CLIENT_REPLACED)


def test_a_reinstalled_machine_is_not_down(region):
    """It has a new ID and the same name."""
    assert ([], False, []) == alerts_of(region.listed("a", "down").listed("x", Name="a", NodePool="gpu").wait(60))


def test_a_reinstalled_machine_that_dies_is_not_exported_as_replaced(region):
    """The fall-back knows only its name."""
    region.listed("a", "down").listed("x", Name="a").wait(60).listed("x", "down", Name="a").wait(60)

    assert {} == region.of(verdicts.CLIENT_REPLACED)


def test_an_elastic_pool_gets_no_warning_but_still_pages(region):
    """Capacity that is not replaced is lost."""
    region.clients.elastic_pools = ("default",)

    assert ([], False, []) == alerts_of(region.listed("a", "down").wait(60))
    assert ([], True, []) == alerts_of(region.listed("b", "down").wait())


@pytest.mark.parametrize(("setting", "value"), [("clients", 3), ("share", 0.6), ("enabled", 0)])
def test_without_the_page_each_client_gets_its_warning(region, setting, value):
    """The operator has changed the page's settings."""
    region.alert_store.thresholds = Thresholds({(MANY_CLIENTS_DOWN.name, setting): value})

    assert ["a", "b"] == alerts_of(region.listed("a b", "down").wait(25))[2]


def test_a_warning_names_the_target_of_a_listed_client(region):
    """Silences use that name."""
    region.clients.hosts = {"worker-1": "10.0.0.7"}

    assert ["worker-1"] == alerts_of(region.listed("a", "down", Address="10.0.0.7").wait(25))[2]


def test_the_page_stays_open_without_a_list_of_clients(region):
    """There is no current list."""
    region.listed("a b", "down").wait().counts = None

    assert ([], True, []) == alerts_of(region.wait(100))
    assert not region.alert_store.is_evaluated(MANY_CLIENTS_DOWN)


@pytest.mark.parametrize(("reached", "zones"), [({"z2": False}, ["z2"]), ({"z2": True}, []), ({}, [])])
def test_a_zone_is_down_before_nomad_marks_its_clients(region, reached, zones):
    """Its clients must have been probed, and none may answer."""
    region.clients.reached = reached

    assert (zones, False, []) == alerts_of(region.see("LrL", 16))


def test_a_zone_is_one_page_until_its_server_is_back(region):
    """Clients that do not follow within the time of a restart then page for themselves."""
    region.see("LrL", 10).listed("c d", "down")

    assert (["z2"], False, []) == alerts_of(region.see("LrL", 700).restart().see("L?L", 2))
    assert ([], False, []) == alerts_of(region.wait(15))
    assert ([], True, []) == alerts_of(region.wait(10))


@pytest.mark.parametrize("servers", ["LLr", "nrr"])
def test_a_lone_server_or_a_lost_quorum_is_not_a_zone_outage(region, servers):
    """Zone z3 has no client."""
    region.clients.reached = {"z2": False, "z3": False}

    assert {} == region.see(servers, 60).open(ZONE_DOWN)


@pytest.mark.parametrize(("seconds", "zones"), [(5, []), (17, ["z2"])])
def test_a_server_that_answers_late_after_a_partition_is_not_a_zone_outage_at_once(region, seconds, zones):
    region.listed("c d", "down").see("---", 60, clients="L")

    assert zones == [*region.see("L-L", seconds).open(ZONE_DOWN)]


def test_a_recovered_client_is_exported_as_0_before_its_series_disappears(region):
    """The rules of release 0.2 remember the last value."""
    seen = [region.listed("a", each).wait(100).of(verdicts.CLIENT_DOWN) for each in ("down", "ready", "ready")]

    assert [{("a", "a"): 1}, {("a", "a"): 0}, {}] == seen


def test_the_series_of_down_clients_are_capped_but_their_count_is_not():
    """No cluster can create an unbounded number of series."""
    region = Region().listed(" ".join(f"c{number}" for number in range(CLIENTS_MAX + 5)), "down").wait(41)

    assert CLIENTS_MAX == len(region.of(verdicts.CLIENT_DOWN)) == len(region.open(CLIENT_DOWN))
    assert CLIENTS_MAX + 5 == region.value(verdicts.CLIENTS_DOWN)


def after_an_election(region, seconds, dead, *, has_route=True):
    region.view("s1", leads=True).wait().view("s2", leads=True, term=2).wait()
    for _ in range(seconds):
        region.clients.asked(
            {each: each not in dead for each in region.clients.doubted}, region.now, has_route=has_route
        )
        region.wait()
    return region


@pytest.mark.parametrize(("has_route", "seconds"), [(True, 20), (False, 90)])
def test_clients_that_die_with_the_leader_page_before_nomad_lists_them(region, has_route, seconds):
    """The page is the same one after a restart, and after Nomad has noticed."""
    assert ([], False, []) == alerts_of(after_an_election(region, seconds - 3, "ac", has_route=has_route))
    page = after_an_election(region, 3, "ac", has_route=has_route).alert_store.open(MANY_CLIENTS_DOWN)

    assert page[()].cause.startswith("Nomad lost 2 of 4 clients: a, c. After an election")
    assert page == region.restart().wait(200).listed("a c", "down").wait(30).alert_store.open(MANY_CLIENTS_DOWN)
    assert ([], False, []) == alerts_of(region.listed("a c").wait())


def test_probes_of_unconfirmed_clients_continue_after_a_restart(region):
    after_an_election(region, 5, "ac").restart().view("s2", leads=True, term=2).wait(20)
    region.clients.asked(dict.fromkeys(region.clients.doubted, False), region.now, has_route=True)

    assert {"a", "c"} == region.wait().clients.evidence.unreachable.keys()


def test_nomad_is_believed_again_about_a_client_that_cannot_be_asked(region):
    """A client that was found silent stays lost."""
    after_an_election(region, 25, "a").view("s3", leads=True, term=3).wait()

    def doubted_after(seconds):
        region.wait(seconds).clients.asked(dict.fromkeys("abcd"), region.now, has_route=False)
        return sorted(region.clients.doubted)

    assert (list("abcd"), ["a"]) == (doubted_after(300), doubted_after(int(LISTED_SECONDS) - 300))


def test_an_unconfirmed_client_recovers_when_it_answers_a_probe(region):
    assert ([], False, ["a"]) == alerts_of(after_an_election(region, 45, "a"))
    assert ["z1"] == [each.zone for each in region.alert_store.open(CLIENT_DOWN).values()]
    assert ([], False, []) == alerts_of(after_an_election(region, 1, ""))
    assert {} == region.clients.doubted


@pytest.mark.parametrize(
    ("answers", "title"),
    [
        ((True, True), "Clients a and c are cut off from the servers"),
        ((True, False), "Clients a and c are lost"),
        ((), ""),
    ],
)
def test_the_page_waits_up_to_3_s_to_learn_whether_the_lost_clients_still_run(region, answers, title):
    evidence = region.clients.evidence
    evidence.visits = {}
    assert {} == region.listed("a c", "down").wait().open(MANY_CLIENTS_DOWN)

    evidence.visits = {
        node: LossReport(region.now, frozenset([("ns", node)]), each) for node, each in zip("ac", answers, strict=False)
    }

    assert (title and f"{title}: at least 2 jobs") == region.wait(3).alert_store.open(MANY_CLIENTS_DOWN)[()].about


@pytest.mark.parametrize("answers", [True, False])
def test_the_warning_points_to_the_log_of_an_agent_that_still_runs(region, answers):
    region.listed("a", "down").wait()
    region.clients.evidence.visits = {"a": LossReport(region.now, answers=answers)}

    [record] = region.wait(60).alert_store.open(CLIENT_DOWN).values()

    assert answers == ("refuse the client" in record.brief.step)


TEN = " ".join(f"c{number}" for number in range(10))


def test_clients_with_one_name_do_not_replace_each_other():
    region = Region().listed(TEN, Name="worker").wait(60)

    assert () != tuple(region.listed(TEN[3:], "down").wait(30).open(alerts.MANY_CLIENTS_DOWN))


@pytest.mark.parametrize("has_allocations", [True, False])
def test_ineligible_clients_count_as_lost_if_they_still_ran_allocations(has_allocations):
    region = Region().listed(TEN).listed(TEN[3:], SchedulingEligibility="ineligible").wait(60)
    region.listed(TEN[3:], "down").wait()
    region.clients.evidence.occupied = set(region.clients.evidence.cordoned) if has_allocations else ()

    assert has_allocations == bool(region.wait(30).restart().wait(30).open(alerts.MANY_CLIENTS_DOWN))


@pytest.mark.parametrize(("lost", "alert"), [("c1", alerts.CLIENT_DOWN), ("c1 c2 c3", alerts.MANY_CLIENTS_DOWN)])
def test_the_alert_about_collected_clients_expires_after_an_hour(lost, alert):
    region = Region().listed(TEN).wait(60).listed(lost, "down").wait(60)

    assert region.listed(lost, None).wait(10).restart().wait(3_580).open(alert)
    assert [Ending.EXPIRED] == [each.ending for each in region.wait(30).alert_store.records()]


def test_an_election_starts_the_probes_also_after_the_term_has_gone_back():
    """The cluster was rebuilt."""
    region = Region().listed(TEN).view("s1", leads=True, term=40).wait().view("s1", leads=True, term=2).wait()
    region.clients.asked(dict.fromkeys(TEN.split(), True), region.now, has_route=True)

    assert 10 == len(region.view("s1", leads=True, term=3).wait().clients.doubted)


def test_clients_of_a_hung_server_get_time_to_reconnect_before_their_zone_is_down(region):
    """Their agents answer, and they connect to another server within 40 s."""
    region.clients.reached = {"z2": True}
    region.see("L-L", 15).listed("c d", "down")

    assert {} == region.see("L-L", 28).open(ZONE_DOWN)
    assert 2 == len(region.clients.suspects()["z2"])
    assert ["z2"] == [*region.see("L-L", 20).open(ZONE_DOWN)]


def shared(region):
    return [(each.subject, each.ending) for each in region.alert_store.records() if each.alert == CLIENT_ID_SHARED.name]


@pytest.mark.parametrize(
    ("change", "warns"),
    [({"Name": "copy", "Address": "10.0.0.2"}, True), ({"Name": "copy"}, False), ({"Address": "10.0.0.2"}, False)],
)
@pytest.mark.parametrize("is_seen", [True, False], ids=["watched", "during a restart"])
def test_an_id_that_changes_its_name_and_its_address_warns(change, warns, is_seen):
    region = Region().listed("a", Address="10.0.0.1").wait(30)

    (region if is_seen else region.restart()).listed("a", **change).wait()

    assert ([(("a",), None)] if warns else []) == shared(region)


@pytest.fixture
def cloned():
    return Region().listed("a", Address="10.0.0.1").wait(30).listed("a", Name="copy", Address="10.0.0.2").wait()


def test_machines_that_take_turns_with_an_id_warn_once_until_each_has_its_own(cloned):
    cloned.listed("a", Name="a", Address="10.0.0.1").wait(30).restart().wait(30)
    assert [(("a",), None)] == shared(cloned)

    assert [(("a",), Ending.RECOVERED)] == shared(cloned.listed("copy", Address="10.0.0.2").wait(30))


def test_the_warning_about_a_machine_that_has_moved_expires_after_a_day(cloned):
    cloned.now += alerts.RETENTION_SECONDS

    assert [(("a",), Ending.EXPIRED)] == shared(cloned.wait(20).listed("b").wait(20))


def test_a_dead_client_is_not_called_back_if_a_copy_takes_its_id():
    region = Region().listed("a", Address="10.0.0.1").listed("b c d").wait(30).listed("a", "down").wait(60)

    region.listed("a", Name="copy", Address="10.0.0.2").wait()

    assert Ending.REPLACED is region.alert_store.last_ended(CLIENT_DOWN, ("a",)).ending
