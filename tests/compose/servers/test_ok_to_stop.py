"""`ok-to-stop` about servers, and the same verdict in `why`, `top` and `check`."""

import json
import socket
import threading
from random import Random

import pytest

from compose.inspection.check.gather import ask_region
from compose.inspection.servers import stopping
from compose.inspection.servers.choosing import choose, read_clients
from compose.inspection.servers.leader import Leader
from compose.inspection.servers.survey import survey
from telemetry.apis.nomad_api import ApiSettings
from telemetry.nomad.bodies import Node, typed
from telemetry.shared.agent_names import AgentNames, can_mean
from tests.compose.check.fakes import Answer, serving
from tests.compose.servers.fakes import TOKEN, Fake, FakeRegion, resolve

TROUBLES = {
    "refuses connections": {"is_dead": True},
    "has no leader": {"has_leader": False},
    "has no vote": {"suffrage": "Nonvoter"},
    "follows another leader": {"term": 1},
    "has lost contact with the leader": {"contact": "2.5s"},
    "has not caught up": {"index": 99},
    "is not alive in gossip": {"status": "failed"},
}


@pytest.fixture(autouse=True)
def _quick(monkeypatch, tmp_path):
    monkeypatch.setattr(stopping, "SETTLE_SECONDS", 0.03)
    monkeypatch.setattr(stopping, "SLOW_SECONDS", 0.1)
    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.chdir(tmp_path)


def three(**third):
    return FakeRegion(Fake("s1"), Fake("s2", zone="dc2"), Fake("s3", **third))


@pytest.mark.parametrize("trouble", TROUBLES)
def test_an_unhealthy_server_does_not_count_but_may_be_stopped(trouble):
    with three(**TROUBLES[trouble]) as region:
        code, text = region.run("ok-to-stop", "s2")

        assert (1, True) == (code, f": s3 {trouble}. Asked " in text), text
        assert 0 == region.run("ok-to-stop", "s3")[0]


@pytest.mark.parametrize("seed", range(25))
def test_yes_means_that_a_majority_of_the_voters_keeps_working(seed):
    random = Random(seed)
    troubles = [{}, *(random.choice([{}] * 12 + [*TROUBLES.values()]) for _ in range(random.choice((2, 4))))]
    servers = [Fake(f"s{number}", **each) for number, each in enumerate(troubles)]
    stopped = random.sample(servers, random.choice((1, 1, 2)))
    working = [each for each, trouble in zip(servers, troubles, strict=True) if not trouble and each not in stopped]
    # A new server that is stopped may still be promoted.
    voters = [each for each in servers if each.suffrage == "Voter" or each in stopped]

    with FakeRegion(*servers) as region:
        code, text = region.run("ok-to-stop", *(each.name for each in stopped))

    assert (0 if 2 * len(working) > len(voters) else 1) == code, text


def test_a_datacenter_stands_for_all_its_agents():
    with three() as region:
        assert [1, 0] == [region.run("ok-to-stop", "--datacenter", each)[0] for each in ("dc1", "dc2")]
        code, text = region.run("ok-to-stop", "--datacenter", "x")
        assert 2 == code
        assert text.startswith("Error: no agent is in datacenter 'x' in region global; the datacenters are dc1, dc2\n")


def test_any_name_of_a_server_works_and_an_unknown_one_is_no_yes():
    with three() as region:
        third = region.servers[2]

        assert {0} == {region.run("ok-to-stop", each)[0] for each in ("s3.global", third.raft_id, third.address)}
        assert 1 == region.run("ok-to-stop", "127.0.0.1")[0]
        assert 2 == region.run("ok-to-stop", "--wait", "1h", "s4")[0]


def test_without_a_leader_even_a_dead_server_gets_a_no():
    with FakeRegion(Fake("s1", is_dead=True), Fake("s2", has_leader=False), Fake("s3", is_dead=True)) as region:
        code, text = region.run("ok-to-stop", "s3")

    asked = f"Asked cluster at {region.servers[1].url}, region global."
    assert (1, f"No: the region has no leader, and these servers are down: s1, s3. {asked}") == (code, text)


def test_unreadable_evidence_gives_cannot_tell():
    with three(denies=True) as region:
        assert 2 == region.run("ok-to-stop", "s2")[0]
        assert 0 == region.run("ok-to-stop", "s3")[0]
    with three(is_dead=True) as region:
        code, text = region.run("ok-to-stop", "s3", through=region.servers[2].url)

        assert (2, True) == (code, "--address URL" in text)


def test_the_command_can_wait_for_a_yes():
    with three(index=1) as region:
        timer = threading.Timer(0.5, setattr, (region.servers[2], "index", 100))
        timer.start()

        assert 0 == region.run("ok-to-stop", "--wait", "30s", "s2")[0]
        assert 100 == region.servers[2].index
        timer.join()


def test_the_settings_name_other_servers_but_do_not_get_a_token_unasked(tmp_path):
    with three(is_dead=True) as region:
        servers = [{"name": each.name, "address": each.url[7:]} for each in region.servers]
        (tmp_path / "outrider.yaml").write_text(json.dumps({"cluster": "c", "servers": servers}))
        dead = region.servers[2].url

        assert 2 == region.run("ok-to-stop", "s3", through=dead)[0]
        assert [] == region.servers[0].asked
        assert 0 == region.run("ok-to-stop", "s3", "-f", "outrider.yaml", through=dead)[0]
        assert 0 == region.run("ok-to-stop", "s3", through=dead, token="")[0]


def test_only_a_raft_peer_gets_the_token():
    with FakeRegion(Fake("s1"), Fake("s2"), Fake("stranger", suffrage="")) as region:
        found = survey(ApiSettings(token=TOKEN), {region.servers[0].url: ""}).found

    assert [TOKEN, TOKEN, ""] == [each.reply.api.token for each in found.values()]


def test_servers_behind_a_proxy_are_not_called_dead():
    with FakeRegion(*(Fake(f"s{number}", is_dead=True) for number in (1, 2, 3))) as region:
        bodies = region.bodies(region.servers[0])
        with serving({path: Answer(json.dumps(body)) for path, body in bodies.items()}) as proxy:
            assert 2 == region.run("ok-to-stop", "s2", through=proxy)[0]
            assert 0 == region.run("why", through=proxy)[0]


def test_every_command_names_both_dead_servers():
    """Gossip still lists one as alive, and Raft has removed the other."""
    dead = Fake("s2", is_dead=True), Fake("s3", is_dead=True, suffrage="", status="left")
    with FakeRegion(Fake("s1", has_leader=False), *dead) as region:
        why, top = region.run("why")[1], " ".join(region.run("top")[1].split())
        checked = ask_region("global", region.servers[0].url, ApiSettings()).quorum

    assert "Start s2: only it can restore the quorum. Server s2 refuses connections. Server s3 refuses" in why
    assert f"outrider recovery-plan -address {region.servers[0].url} -region global --lost s2 " in why
    assert "1 alive, 2 needed" in top
    assert ({"s2", "s3"}, 1) == (checked.gone, checked.missing)


@pytest.mark.parametrize(("status", "code"), [("alive", 2), ("failed", 1)])
def test_an_unreached_server_is_down_only_if_gossip_agrees(status, code):
    with three(error=504, status=status) as region:
        assert code == region.run("ok-to-stop", "s2")[0]


@pytest.mark.parametrize("error", [401, 500, 504])
def test_a_majority_that_cannot_be_read_may_have_a_leader(error):
    with FakeRegion(Fake("s1", has_leader=False), Fake("s2", error=error), Fake("s3", error=error)) as region:
        code, text = region.run("ok-to-stop", "s1")

    assert (2, False) == (code, "no leader" in text), text


@pytest.mark.parametrize(
    ("word", "hosts", "is_match"),
    [
        ("NOMAD-2", "nomad-2.prod.example.com", True),
        ("nomad-2.prod.example.com.", "Nomad-2", True),
        ("nomad-2.staging.example.com", "nomad-2.prod.example.com", False),
        ("nomad-2.staging.example.com", "nomad-2 nomad-2.prod.example.com:4646", False),
        ("nomad-2", "nomad-20", False),
        ("nomad-2:4646", "nomad-2 10.0.0.2:4646", True),
        ("10.0.0.2:5646", "10.0.0.2:4646", False),
        ("10.0", "10.0.0.2", False),
        ("[FD00:0::2]:4646", "[fd00::2]:4646", True),
        ("fd00::2", "[fd00::2]:4646", True),
        ("", "nomad-2", False),
    ],
)
def test_the_names_of_an_inventory_are_understood(word, hosts, is_match):
    assert is_match == can_mean(word, AgentNames(tuple(hosts.split())))


def test_an_ambiguous_name_means_every_match():
    with FakeRegion(Fake("s1"), Fake("s2.a.example"), Fake("s2.b.example")) as region:
        codes = {"S2": 1, "S2.a.example": 0, "s2.c.example": 2, region.servers[1].url.removeprefix("http://"): 0}

        assert codes == {word: region.run("ok-to-stop", word)[0] for word in codes}


def test_the_gossip_name_in_another_region_is_no_fqdn():
    with FakeRegion(Fake("s1"), Fake("s2"), Fake("s3"), Fake("s2", suffrage="", tags={"region": "eu"})) as region:
        assert [0, 2] == [region.run("ok-to-stop", word)[0] for word in ("s2.lan", "s2.eu")]


@pytest.mark.parametrize(("word", "code"), [("s2.lan", 0), ("s2.staging.example", 2), ("s2.unknown.example", 2)])
def test_an_unknown_domain_must_resolve_to_the_agent(word, code):
    with three() as region:
        answer, text = region.run("ok-to-stop", word)

    assert (code, bool(code)) == (answer, "may belong to another cluster" in text), text


@pytest.mark.parametrize(
    ("word", "ids"), [("127.0.0.2:2", {"2"}), ("C1.prod.example", {"1"}), ("c1.staging.example", set())]
)
def test_a_client_is_known_by_its_port_and_its_host_name(word, ids):
    with three() as region:
        for number in "12":
            node = {"ID": number, "Name": f"c{number}", "Status": "ready", "Address": "127.0.0.2"}
            node["HTTPAddr"] = f"127.0.0.2:{number}"
            node["Attributes"] = {"unique.hostname": f"c{number}.prod.example"}
            region.nodes.append(node)
        api = ApiSettings(address=region.servers[0].url)
        clients = read_clients(Leader(api), typed(region.nodes, list[Node]), [word])

        assert ids == choose([word], [], survey(api, {api.address: ""}), clients).clients
