"""The readers on real sockets: each kind of failure affects only the series of its own server or source."""

import logging
import threading
from operator import attrgetter

import pytest

from telemetry.apis.nomad_api import ApiSettings
from telemetry.catalogue import exporter, outrider
from telemetry.nomad.source import Source
from telemetry.scrape.description import Target
from telemetry.shared.clock import SystemClock
from telemetry.watching.polling.readers import CERTIFICATE_SECONDS, ListsReader, Reading, ServerReader
from telemetry.watching.state.journal import Journal
from telemetry.watching.state.settings import ExporterSettings
from tests.certificates import AUTHORITY_DAYS, DAY_SECONDS, Authority, plain_context
from tests.telemetry.watching.fake_nomad import FakeNomad, csi_plugin, csi_volume

DENIED = (403, b"Permission denied")


def three():
    """Return a leader and two followers."""
    return FakeNomad("s1", leads=True), FakeNomad("s2"), FakeNomad("s3")


def test_every_server_exports_its_own_view(make):
    """The reads are stale reads, because a server without a leader would block any other read for five seconds."""
    world = make(*three())

    pauses = world.poll()

    assert {"s1": 1.0, "s2": 1.0, "s3": 1.0} == world.of(outrider.SERVER_HAS_LEADER)
    assert {"s1": 1.0, "s2": 0.0, "s3": 0.0} == world.of(outrider.SERVER_IS_LEADER)
    assert {"s1": 1.0, "s2": 1.0, "s3": 1.0} == world.of(exporter.SERVER_REACHABLE)
    assert [5.0, 5.0, 5.0] == pauses
    assert {} == world.of(exporter.CERT_EXPIRATION_SECONDS) == world.of(exporter.CA_EXPIRATION_SECONDS)
    assert ["/v1/status/leader?stale="] * 3 == [server.seen[0] for server in world.servers]


@pytest.mark.parametrize("hangs", [True, False])
def test_a_server_that_hangs_or_refuses_loses_only_its_own_series(make, hangs):
    """The read of a hung server times out, and its old values are dropped."""
    world = make(*three())
    world.poll()
    world.hang(0, hangs=hangs)
    if not hangs:
        world.servers[0].close()

    world.poll()

    assert {"s2": 1.0, "s3": 1.0} == world.of(outrider.SERVER_HAS_LEADER)
    assert {"s1": 0.0, "s2": 1.0, "s3": 1.0} == world.of(exporter.SERVER_REACHABLE)
    assert 1.0 == world.of(exporter.READ_FAILURES_TOTAL)["s1", "leader"]


def test_ages_grow_from_the_last_success(make):
    """The age shows for how long a server could not be read."""
    world = make(FakeNomad("s1"), FakeNomad("s2"))
    world.poll()
    world.hang(1)
    world.clock.advance(7.0)

    world.poll()

    assert 0.0 == world.of(exporter.AGE_SECONDS)["s1", "leader"]
    assert 7.0 == world.of(exporter.AGE_SECONDS)["s2", "leader"]


def test_a_stale_view_of_a_server_is_dropped(make):
    """If a reader is stuck, the series of its server disappear after two polls and their timeouts."""
    world = make(FakeNomad("s1"))
    world.poll()

    world.clock.advance(world.settings.view_kept_seconds - 0.1)
    kept = world.of(outrider.SERVER_HAS_LEADER)
    world.clock.advance(0.2)

    assert {"s1": 1.0} == kept
    assert {} == world.of(outrider.SERVER_HAS_LEADER)
    assert {"s1": 0.0} == world.of(exporter.SERVER_REACHABLE)


def test_without_a_leader_servers_are_asked_every_second(make):
    """Otherwise the end of a failover could go unnoticed for a whole poll interval."""
    world = make(FakeNomad("s1", leader=""), FakeNomad("s2", leader=""))

    pauses = world.poll()

    assert {"s1": 0.0, "s2": 0.0} == world.of(outrider.SERVER_HAS_LEADER)
    assert [1.0, 1.0] == pauses


def test_a_change_of_leader_is_seen_at_the_next_poll(make, caplog):
    """Autopilot's series move to the new leader, and both changes are logged once."""
    world = make(*three())
    world.poll()
    world.autopilot.step()
    before = world.of(exporter.AUTOPILOT_HEALTHY)
    caplog.set_level(logging.INFO)
    world.servers[0].leads, world.servers[1].leads = False, True

    world.poll()
    world.poll()
    between = world.of(outrider.RAFT_VOTERS_HEALTHY)
    world.autopilot.step()

    assert {"s1": 1.0} == before
    assert {"s2": 1.0} == world.of(exporter.AUTOPILOT_HEALTHY)
    assert {"s1": 0.0, "s2": 1.0, "s3": 0.0} == world.of(outrider.SERVER_IS_LEADER)
    # While autopilot's body is its predecessor's, a new leader says nothing of healthy voters.
    assert {"s1": 2.0, "s3": 2.0} == between
    assert {"s1": 2.0, "s2": 2.0, "s3": 2.0} == world.of(outrider.RAFT_VOTERS_HEALTHY)
    logged = [record.getMessage() for record in caplog.records]
    assert ["server leads no longer server=s1 term=2", "server leads server=s2 term=2"] == logged


def test_an_unhealthy_autopilot_is_not_a_read_failure(make):
    """429 carries the usual body: not healthy, one healthy voter of two."""
    world = make(FakeNomad("s1", leads=True))
    world.servers[0].healthy = False
    world.poll()

    world.autopilot.step()

    assert {"s1": 0.0} == world.of(exporter.AUTOPILOT_HEALTHY)
    assert {"s1": 1.0} == world.of(outrider.RAFT_VOTERS_HEALTHY)
    assert 0.0 == world.of(exporter.READ_FAILURES_TOTAL)["s1", "autopilot"]


def test_without_a_leader_autopilot_is_not_asked(make):
    """The read would hang for five seconds. The series of the former leader are dropped."""
    world = make(FakeNomad("s1", leads=True))
    world.poll()
    world.autopilot.step()
    world.servers[0].leads, world.servers[0].leader = False, ""
    world.poll()
    world.servers[0].seen.clear()

    world.autopilot.step()

    assert [] == world.servers[0].seen
    assert {} == world.of(exporter.AUTOPILOT_HEALTHY)


def test_the_leader_is_preferred_and_another_server_takes_over(make):
    """If the leader fails to return a list, a follower returns it, and the series get the follower's name."""
    follower, leader = FakeNomad("s1"), FakeNomad("s2", leads=True)
    world = make(follower, leader)
    world.poll()
    leader.answers["/v1/nodes"] = (500, b"No cluster leader")

    world.lists.step()

    assert {"s1": 0.0} == world.of(outrider.NODES_DRAINING)
    assert 1.0 == world.of(exporter.READ_FAILURES_TOTAL)["s2", "nodes"]
    # A server that has failed once is asked last for a while.
    assert {"s1"} == {labels[0] for labels in world.of(exporter.JOBS)}


def test_lists_are_read_at_most_every_thirty_seconds(make):
    """A step before that asks only whether the nodes have changed."""
    world = make(FakeNomad("s1", leads=True))
    world.poll()
    pause = world.lists.step()
    asked = len(world.servers[0].seen)
    world.clock.advance(29.9)

    world.lists.step()

    assert 1.0 == pause
    assert ["/v1/nodes"] == world.servers[0].paths()[asked:]


def test_a_list_that_did_not_change_is_not_read_again(make):
    """A request for one item shows the index. The whole list is read only if the index is new."""
    world = make(FakeNomad("s1", leads=True))
    world.poll()
    world.lists.step()
    world.servers[0].seen.clear()
    world.clock.advance(30.0)
    world.lists.step()
    unchanged = world.servers[0].paths().count("/v1/nodes")
    world.servers[0].lists["/v1/nodes"][0] |= {"Drain": True, "SchedulingEligibility": "ineligible"}
    world.servers[0].index += 1
    world.servers[0].seen.clear()
    world.clock.advance(30.0)
    assert 30.0 == world.of(exporter.SOURCE_AGE_SECONDS)["nodes"]

    world.lists.step()

    assert 1 == unchanged
    assert 2 == world.servers[0].paths().count("/v1/nodes")
    assert {"s1": 1.0} == world.of(outrider.NODES_DRAINING)
    assert 1.0 == world.of(outrider.NODES)["s1", "ready", "ineligible"]
    assert 0.0 == world.of(exporter.SOURCE_AGE_SECONDS)["nodes"]


def test_a_long_list_is_read_page_by_page(make):
    """450 nodes are three pages, and all are counted."""
    world = make(FakeNomad("s1", leads=True))
    node = world.servers[0].lists["/v1/nodes"][0] | {"Status": "ready", "SchedulingEligibility": "eligible"}
    world.servers[0].lists["/v1/nodes"] = [node | {"ID": f"node-{number}"} for number in range(450)]
    world.poll()

    world.lists.step()

    assert 450.0 == world.of(outrider.NODES)["s1", "ready", "eligible"]
    assert 4 == world.servers[0].paths().count("/v1/nodes")


def test_a_failing_csi_plugin_is_exported_with_its_volumes(make):
    """Only missing instances have a series, and all volumes of a plugin share one.

    The list of volumes is read again although its index stays the same.
    """
    server = FakeNomad("s1", leads=True)
    server.lists["/v1/plugins"] = [csi_plugin("ebs"), csi_plugin("nfs", nodes=(4, 3))]
    server.lists["/v1/volumes"] = [csi_volume("db", "ebs"), csi_volume("logs", "nfs")]
    world = make(server)
    world.read_all()
    well = world.of(exporter.CSI_MISSING), world.of(exporter.CSI_VOLUMES_UNSCHEDULABLE)
    server.lists["/v1/plugins"][0] = csi_plugin("ebs", controllers=(0, 1), nodes=(1, 3))
    server.lists["/v1/volumes"] = [
        csi_volume("db", "ebs", namespace="shop", schedulable=False),
        csi_volume("web", "ebs", schedulable=False),
        csi_volume("cache", "ebs", namespace="shop", schedulable=False),
        csi_volume("logs", "nfs"),
        csi_volume("old", "gone", schedulable=False),
    ]
    world.clock.advance(30.0)

    world.lists.step()

    assert ({}, {}) == well
    assert {("s1", "ebs", "controller"): 1.0, ("s1", "ebs", "node"): 2.0} == world.of(exporter.CSI_MISSING)
    assert {
        ("s1", "ebs", "default", "web"): 3.0,
        ("s1", "gone", "default", "old"): 1.0,
    } == world.of(exporter.CSI_VOLUMES_UNSCHEDULABLE)
    assert "/v1/plugins?type=csi&stale=&per_page=200" in server.seen
    assert "/v1/volumes?namespace=%2A&type=csi&stale=&per_page=200" in server.seen


def test_csi_series_are_bounded(make):
    """However many plugins fail, the same 50 are exported each time."""
    server = FakeNomad("s1", leads=True)
    names = [f"plugin-{number:03}" for number in range(200)]
    server.lists["/v1/plugins"] = [csi_plugin(name, controllers=(0, 1), nodes=(0, 3)) for name in reversed(names)]
    server.lists["/v1/volumes"] = [csi_volume("v", name, schedulable=False) for name in reversed(names)]

    world = make(server).read_all()

    assert set(names[:50]) == {plugin for _, plugin, _ in world.of(exporter.CSI_MISSING)}
    assert 100 == len(world.of(exporter.CSI_MISSING))
    assert set(names[:50]) == {plugin for _, plugin, *_ in world.of(exporter.CSI_VOLUMES_UNSCHEDULABLE)}


@pytest.mark.parametrize("answer", [(404, b""), (400, b"no filters here")])
def test_evaluations_are_counted_locally_if_the_server_cannot_count_them(make, answer):
    """Both ways give the same counts."""
    world = make(FakeNomad("s1", leads=True))
    world.poll()
    world.lists.step()
    counted_there = world.of(exporter.EVALUATIONS)
    world.servers[0].answers["/v1/evaluations/count"] = answer
    world.clock.advance(30.0)

    world.lists.step()

    assert counted_there.items() <= world.of(exporter.EVALUATIONS).items()
    assert 16.0 == counted_there["s1", "complete"]
    assert 5 == len(counted_there)


def test_a_missing_permission_is_logged_once(make, caplog):
    """The line names the policy rule that is needed. Data that needs no token is still exported."""
    caplog.set_level(logging.INFO)
    world = make(*three())
    for server in world.servers:
        server.answers["/v1/agent/self"] = DENIED

    world.poll()
    world.poll()

    logged = [record.getMessage() for record in caplog.records]
    assert 1 == len(logged)
    assert 'agent { policy = "read" }' in logged[0]
    assert {"s1": 1.0, "s2": 1.0, "s3": 1.0} == world.of(outrider.SERVER_HAS_LEADER)
    assert {} == world.of(outrider.SERVER_IS_LEADER)
    assert 1.0 == world.of(exporter.SOURCE_DENIED)["self"]


def test_a_denied_list_is_not_retried_on_other_servers(make):
    """They would deny it too."""
    world = make(*three())
    for server in world.servers:
        server.answers["/v1/nodes"] = DENIED
    world.poll()

    world.lists.step()

    assert [1, 0, 0] == [server.paths().count("/v1/nodes") for server in world.servers]
    assert {} == world.of(outrider.NODES_DRAINING)
    assert {} != world.of(exporter.JOBS)


def test_a_stopped_reader_discards_its_results(make):
    """A late result must not overwrite what its successor has read."""
    world = make(FakeNomad("s1", leads=True))
    stop = threading.Event()
    reading = Reading(world.region_state, Journal(), world.clock, stop)
    late, late_lists = (
        ServerReader(world.servers[0].target, world.settings, reading),
        ListsReader(world.settings, reading),
    )
    stop.set()

    late.step()

    late.close()
    assert 2 == len(world.servers[0].seen)
    assert {"s1": 0.0} == world.of(exporter.SERVER_REACHABLE)
    assert 0.0 == world.of(exporter.READS_TOTAL)["s1", "leader"]
    world.poll()
    assert 1.0 == world.of(exporter.READS_TOTAL)["s1", "leader"]
    late_lists.step()
    late_lists.close()
    assert {} == world.of(outrider.NODES_DRAINING)


def test_requests_to_a_server_use_the_shared_settings_without_region_and_namespace():
    """Scheme, token and timeouts are kept; region and namespace of the environment are not."""
    api = ApiSettings(token="t", region="far", namespace="mine", ca_cert="ca.pem")
    settings = ExporterSettings(servers=(Target(name="a", address="h:1"),), scheme="https", api=api)

    found = settings.api_of(settings.servers[0], 7.0)

    fields = attrgetter("address", "token", "region", "namespace", "ca_cert", "timeout_seconds")(found)
    assert ("https://h:1", "t", "", "", "ca.pem", 7.0) == fields


def test_a_hung_server_is_logged_once_and_again_when_it_recovers(make, caplog):
    """Three polls of a server that hangs are one line, and its return is another."""
    caplog.set_level(logging.INFO)
    world = make(FakeNomad("s1"))
    world.hang(0)
    for _ in range(3):
        world.poll()
    world.hang(0, hangs=False)

    world.poll()

    logged = [
        record.getMessage().partition(" error=")[0]
        for record in caplog.records
        if "server leads" not in record.getMessage()
    ]
    assert ["server does not answer server=s1", "server answers again server=s1"] == logged


@pytest.mark.parametrize(
    ("body", "known"),
    [
        *((body, {"s1": 1.0}) for body in (b"<html>", b"[]", b"null", b"\xff\xfe")),
        (b'{"stats": {"nomad": {"server": "true"}}}', {"s1": 1.0}),
        (b'{"stats": {"client": {}}, "member": {}}', {}),
        (b'{"stats": {}}', {}),
    ],
)
def test_a_malformed_answer_fails_only_its_own_source(make, body, known):
    """The leader is still known, unless the agent is a client. The failure is counted."""
    world = make(FakeNomad("s1"))
    world.servers[0].answers["/v1/agent/self"] = (200, body)

    world.poll()

    assert known == world.of(outrider.SERVER_HAS_LEADER)
    assert {"s1": 1.0} == world.of(exporter.SERVER_REACHABLE)
    assert 1.0 == world.of(exporter.READ_FAILURES_TOTAL)["s1", "self"]
    assert {} == world.of(outrider.RAFT_TERM)


def test_the_token_is_sent_and_never_logged(make, caplog):
    """A secret is in the header of a request and nowhere else."""
    caplog.set_level(logging.DEBUG)
    world = make(FakeNomad("s1"), token="a-secret")
    world.servers[0].answers["/v1/agent/self"] = (500, b"broken")

    world.poll()

    assert "broken" in caplog.text
    assert "a-secret" not in caplog.text
    assert "a-secret" not in repr(world.settings)


def test_changing_the_servers_keeps_the_state_of_those_that_stay(make):
    """A removed server loses its series, and a new one starts as unreachable."""
    first, second, third = three()
    world = make(first, second)
    world.poll()
    later = ExporterSettings(servers=(second.target, third.target))

    world.region_state.watch(later, world.clock.monotonic())

    third.close()
    assert {"s2": 1.0} == world.of(outrider.SERVER_HAS_LEADER)
    assert {"s2": 1.0, "s3": 0.0} == world.of(exporter.SERVER_REACHABLE)
    assert {source.value for source in Source} == {
        source for server, source in world.of(exporter.READS_TOTAL) if server == "s3"
    }


def test_certificate_expiry_is_exported_before_and_after_a_renewal(make, tmp_path):
    """An expired certificate makes the API unreachable, but is still read. A renewal shows within a minute."""
    authority = Authority(tmp_path)
    context = plain_context(authority.expired("server"), server_side=True)
    own = authority.certificate("cli")
    api = ApiSettings(ca_cert=str(own.ca), client_cert=str(own.certificate), client_key=str(own.key))
    world = make(FakeNomad("s1", context=context), scheme="https", api=api)
    world.clock.advance(SystemClock().wall() - world.clock.wall())

    world.poll()
    expired, reachable = world.of(exporter.CERT_EXPIRATION_SECONDS), world.of(exporter.SERVER_REACHABLE)
    renewed = authority.certificate("server", days=3)
    context.load_cert_chain(renewed.certificate, renewed.key)
    world.clock.advance(CERTIFICATE_SECONDS)
    world.poll()

    assert {"s1": 0.0} == reachable
    assert {"s1": pytest.approx(-DAY_SECONDS, abs=60)} == expired
    assert {"s1": pytest.approx(3 * DAY_SECONDS, abs=120)} == world.of(exporter.CERT_EXPIRATION_SECONDS)
    assert {"s1": pytest.approx(AUTHORITY_DAYS * DAY_SECONDS, abs=120)} == world.of(exporter.CA_EXPIRATION_SECONDS)


def test_the_nodes_come_from_the_leader_while_there_is_one(make):
    """A restarted server would list clients as down that were down when it wrote its log."""
    world = make(FakeNomad("s1", leads=True)).read_all()
    asked = [str(each) for each in world.servers[0].seen if "/v1/nodes" in str(each)]

    assert [False, False] == ["stale" in each for each in asked]
