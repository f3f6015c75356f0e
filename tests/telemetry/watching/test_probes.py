"""The probes on real sockets: how a refusal, a hang and a client's answer change the alerts about servers."""

import json
from contextlib import closing

import pytest

from telemetry.apis.nomad_api import NomadApi
from telemetry.catalogue import verdicts
from telemetry.watching.polling.check_readers import NomadChecksReader
from telemetry.watching.polling.forwarding import ABANDONED_MAX, HELD_SECONDS
from telemetry.watching.polling.probes import ClientsProbe, ElectionProbe, ServerProbe, ZonesProbe, is_connected
from tests.telemetry.watching.fake_nomad import FakeNomad

LEADER, HEALTH = "/v1/status/leader", "/v1/agent/health"
NO_PATH = 404, b"No path to node"


@pytest.fixture
def client():
    agent = FakeNomad("c1")
    agent.answers[HEALTH] = (200, b"{}")
    yield agent
    agent.close()


@pytest.fixture
def world(make):
    servers = FakeNomad("s1", leads=True), FakeNomad("s2"), FakeNomad("s3")
    return make(*servers, token="a-secret", timeout_seconds=5.0, scrape_seconds=5.0, evaluation_seconds=5.0)


def probe(world, seconds):
    """Take the probes' steps once a second; return the values of the series for a lost and an unknown quorum."""
    probes = [ServerProbe(server.target, world.settings, world.reading) for server in world.servers]
    probes.append(ClientsProbe(world.settings, world.reading))
    for _ in range(seconds):
        world.clock.advance(1.0)
        for each in probes:
            each.step()
        world.values()
    for each in probes:
        each.close()
    return world.of(verdicts.QUORUM_LOST).get(()), world.of(verdicts.UNKNOWN)[()]


def test_servers_that_refuse_connections_have_lost_the_quorum(world, caplog):
    """No other agent has to confirm it, and the log says it once."""
    caplog.set_level("INFO")
    before = probe(world, 1)
    for server in world.servers:
        server.close()

    assert ((0, 0), (1, 0)) == (before, probe(world, 4))
    assert 1 == caplog.text.count("opened alert=NomadQuorumLost")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        ((200, b'"10.0.0.1:4647"'), (0, 0)),
        ((200, b'""'), (1, 0)),
        ((500, b"no servers"), (1, 0)),
        ((0, b""), (1, 0)),
        ((403, b"Forbidden"), (None, 1)),
    ],
)
def test_probing_a_client_distinguishes_an_outage_from_isolation(world, client, answer, expected):
    """It is asked only while no server answers, and never gets the token."""
    listed = world.servers[0].lists["/v1/nodes"][0]
    listed["Status"] = "ready"
    body = json.dumps({"HTTPAddr": client.target.address}).encode()
    world.servers[0].answers[f"/v1/node/{listed['ID']}"] = (200, body)
    client.answers[LEADER] = answer
    probe(world.read_all(), 3)
    asked = list(client.seen)
    for server in world.servers:
        server.answers[LEADER] = (0, b"")

    assert expected == probe(world, 17)
    assert [] == asked
    assert {HEALTH, LEADER} == client.asked_with(None) == set(client.paths())


def test_the_empty_list_of_a_leaderless_server_does_not_clear_a_down_client(world):
    """A server that has just started lists nothing. Once the last good list is old, the series are absent."""
    world.servers[0].lists["/v1/nodes"][0] |= {"Status": "down", "SchedulingEligibility": "eligible"}
    down = world.read_all().of(verdicts.CLIENT_DOWN)
    for server in world.servers:
        server.leader, server.index, server.lists["/v1/nodes"] = "", 1, []
    world.clock.advance(78.0)

    assert [1] == list(down.values())
    assert down == world.read_all().of(verdicts.CLIENT_DOWN)
    world.clock.advance(3.0)
    assert {} == world.of(verdicts.CLIENT_DOWN) == world.of(verdicts.CLIENTS)


@pytest.mark.parametrize("status", [400, 401, 403])
def test_servers_that_refuse_the_login_have_not_lost_the_quorum(world, status):
    """The series is 0, so the rule on failed scrapes stays quiet too."""
    probe(world, 1)
    for server in world.servers:
        server.answers[LEADER] = (status, b"no")

    assert 0 == probe(world, 12)[0]


@pytest.mark.parametrize(
    ("by_server", "directly", "reached"), [((200, b"{}"), 0, True), (NO_PATH, 200, True), (NO_PATH, 0, False)]
)
def test_a_zone_is_unreachable_only_if_direct_and_forwarded_probes_both_fail(
    world, client, monkeypatch, by_server, directly, reached
):
    """The client gets no token."""
    found = {}
    world.servers[0].answers["/v1/node/n1"] = (200, json.dumps({"HTTPAddr": client.target.address}).encode())
    world.servers[0].answers["/v1/client/stats"], client.answers[HEALTH] = by_server, (directly, b"{}")
    monkeypatch.setattr(world.region_state, "suspects", lambda: {"b": ["n1"]})
    monkeypatch.setattr(world.region_state, "zones_probed", found.update)

    ZonesProbe(world.settings, world.read_all().reading).step()

    assert {"b": reached} == found
    assert client.asked_with(None) == set(client.paths())


@pytest.mark.parametrize(
    ("by_server", "has_route", "reached"),
    [
        (NO_PATH, False, False),
        ((404, b"Unknown node n1"), False, False),
        ((500, b"rpc error: EOF"), False, False),
        ((504, b"Gateway Timeout"), False, False),
        ((403, b"Forbidden"), False, None),
        ((404, b"<h1>Not Found</h1>"), False, None),
        ((429, b"Too Many Requests"), False, None),
        ((500, b"rpc error: ACL token expired"), False, None),
        ((200, b"<h1>Sign in</h1>"), False, None),
        ((403, b"Forbidden"), True, False),
    ],
)
def test_a_client_is_silent_only_if_there_is_a_way_to_ask_it(world, client, monkeypatch, by_server, has_route, reached):
    """A proxy can block the way through the servers, and a firewall the direct one."""
    found = {}
    with closing(FakeNomad("dead")) as dead:
        world.servers[0].answers["/v1/node/n1"] = (200, json.dumps({"HTTPAddr": dead.target.address}).encode())
        world.servers[0].answers["/v1/client/stats"], dead.answers[HEALTH] = by_server, (0, b"")
        world.read_all().region_state.client_addresses = {"n2": (client if has_route else dead).target.address}
        monkeypatch.setattr(world.region_state, "doubted", lambda: ["n1"])
        monkeypatch.setattr(world.region_state, "doubted_probed", lambda answers, *_, **__: found.update(answers))

        ElectionProbe(world.settings, world.reading).step()

    assert {"n1": reached} == found


def test_unanswered_probes_are_capped_until_the_server_has_dropped_them(world):
    """One frozen client does not use up the connections for the others."""
    server = world.servers[0]
    server.answers["/v1/client/stats"] = (0, b"")

    def ask(node):
        return is_connected(world.settings, world.reading, server.target, str(node))

    assert {False} == {ask("same") for _ in range(50)}
    assert [False, None] == [*dict.fromkeys(map(ask, range(200)))]
    assert ABANDONED_MAX == server.paths().count("/v1/client/stats")
    server.answers["/v1/client/stats"] = (200, b"{}")
    world.clock.advance(HELD_SECONDS)
    assert ask("same")


def test_many_frozen_clients_do_not_block_the_checks_of_a_healthy_one(world, client):
    server, path = world.servers[0], "/v1/client/allocation/{}/checks".format
    server.answers |= {path(each): (0, b"") for each in range(30)} | {path("well"): (200, b"{}")}
    server.answers["/v1/node/well"] = (200, json.dumps({"HTTPAddr": client.target.address}).encode())
    api = NomadApi(world.settings.api_of(server.target, 5.0))

    with closing(api), closing(NomadChecksReader(world.settings, world.reading)) as reader:
        found = [reader._read("s1", api, "default", str(each), str(each)) for each in (*range(30), "well")]

    assert found[-1] is not None
    assert ABANDONED_MAX + 1 == len({each for each in server.paths() if each.endswith("/checks")})
