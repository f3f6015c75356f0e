"""The servers' warnings after an alert about an agent, and who may see them."""

import json
import time

import pytest

from compose.serve.evidence import log_reader
from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.evidence.server_logs import Agent, agents_of, entries_of, repeated_errors
from compose.serve.web.open_alerts import open_alerts_answer
from compose.serve.web.views import HIDDEN_LOGS
from telemetry.alerting.records import AlertRecord
from telemetry.alerting.stored import unpacked
from telemetry.apis.nomad_api import ApiSettings, NomadApi
from telemetry.cluster.quorum import Quorum, Server, quorum_of
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import ListedClient
from tests.compose.test_serve_pages import DENIED, NOW, down, nomad, section, serve, without_tags  # noqa: F401
from tests.harness.waiting import wait_until

# ruff: noqa: F811

MONITOR = "/v1/agent/monitor"
CLIENT = Agent("c1", frozenset({"c1", "298f9329-d1af", "10.0.0.2"}))
UNTRUSTED = "tls: failed to verify certificate: x509: certificate signed by unknown authority"
[CLIENT_DOWN] = unpacked([AlertRecord("NomadClientDown", ("c1",), NOW - 5, 1, cause="It hangs.", argument="n1")])
LINK = "incident?alert=NomadClientDown&instance=c1"
SENTENCE = f"Server s1 logged 3 times about c1: failed TLS handshake: {UNTRUSTED}."


def line(message, level="warn", **fields):
    return json.dumps({"@level": level, "@message": message, "@module": "nomad.rpc", **fields}).encode() + b"\n"


def handshake(host):
    """As Nomad 1.11.3 logs it."""
    return line("failed TLS handshake", error=UNTRUSTED, remote_addr={"IP": host, "Port": 48318, "Zone": ""})


def errors(stream, agent=CLIENT):
    return repeated_errors(entries_of("s1", stream), [agent])


def test_only_a_repeated_error_about_the_agent_is_shown():
    once = line("node TTL expired", node_id="298f9329-d1af")
    of_others = handshake("10.0.0.20") * 9 + line("plan was rejected", node="c10") * 9
    noise = b'Permission denied\n[]\n{"@level": []}\n\xff\n' + line("node was registered", "info", node="c1") * 9

    assert (SENTENCE,) == errors(handshake("10.0.0.2") * 3 + once + of_others + noise + handshake("10.0.0.2")[:40])


def test_a_rejected_handshake_from_another_address_is_marked_as_doubtful():
    [sentence] = errors(handshake("10.9.9.9") * 2 + line("plan was rejected", node="c10") * 9)

    assert sentence.startswith("Server s1 logged 2 times, possibly about another agent: failed TLS handshake")


def test_the_log_of_a_server_in_trouble_is_about_itself_and_shows_no_value():
    error = 'Put "https://root:hunter2@vault/v1": token hvs.CAESIJ9x: Vault is sealed'

    [sentence] = errors(line("failed to decrypt", "error", error=error) * 2, Agent("s1", frozenset(), is_server=True))

    assert sentence.startswith("Server s1 logged 2 times: failed to decrypt: ")
    assert (True, False, False) == tuple(words in sentence for words in ("Vault is sealed", "hunter2", "CAES"))


def test_an_address_identifies_an_agent_only_if_no_other_has_it():
    hosts = {"c1": "10.0.0.2", "c2": "10.0.0.2"}
    clients = {(name,): ListedClient(name, f"n{name[1]}", host, "z", "", "down", False) for name, host in hosts.items()}
    servers = Server("s1", Answer.LEADER, address="[::1]:4647"), Server("s2", Answer.SILENT, address="10.0.0.9:4647")

    [client] = agents_of(CLIENT_DOWN, Quorum(), clients)
    [server] = agents_of(AlertRecord("NomadQuorumAtRisk", (), NOW, 1), quorum_of(servers), clients)

    assert ({"c1", "n1"}, {"s2", "10.0.0.9"}) == (client.marks - {""}, server.marks - {""})


@pytest.mark.parametrize("has_headers", [True, False])
def test_a_stream_ends_in_time_whether_it_goes_on_or_never_begins(nomad, has_headers):
    nomad.events, nomad.hangs = [], not has_headers
    began = time.monotonic()

    with NomadApi(ApiSettings(address=nomad.url)) as api:
        list(api.follow_for("/v1/event/stream", {"namespace": "*"}, 0.3))

    assert 0.25 < time.monotonic() - began < 10


@pytest.fixture
def pages(serve, monkeypatch):
    monkeypatch.setattr(log_reader, "PAUSE_SECONDS", 0.02)
    started = serve()
    region_state = started.watched.exporter.region_state
    region_state.candidates = lambda: ["s1"]
    region_state.clients = lambda _: {("c1",): ListedClient("c1", "n1", "10.0.0.2", "z", "", "down", False)}
    return started


def read_logs(pages):
    pages.store(CLIENT_DOWN)
    history = pages.watched.incident_history
    wait_until(lambda: pages.watched.keep_incidents() or history.server_logs, 30, "the logs are stored")


def alerts_for(pages, token, *, needs_token=False):
    response = open_alerts_answer(pages.service, {}, token, NOW, needs_token=needs_token)
    return json.loads(response.body) if response.status == 200 else response.status


def test_the_error_is_read_once_stored_and_shown_on_the_page_and_to_why(pages, nomad, tmp_path):
    nomad.answers[MONITOR] = 200, handshake("10.0.0.2") * 3

    read_logs(pages)

    assert SENTENCE in section(pages.get(LINK), "server-logs")
    assert [SENTENCE] == alerts_for(pages, "root")["alerts"][0]["server_logs"]
    assert [(SENTENCE,)] == [logs.errors for logs in IncidentHistory(tmp_path / "incidents@c@global.json").server_logs]
    assert 1 == nomad.paths().count(MONITOR)


def test_a_visitor_needs_agent_read(pages, nomad):
    nomad.answers[MONITOR] = 200, handshake("10.0.0.2") * 3
    read_logs(pages)
    nomad.answers["/v1/agent/self"] = DENIED

    assert "does not have <code>agent:read</code>" in section(pages.get(LINK), "server-logs")
    assert [HIDDEN_LOGS] == alerts_for(pages, "root")["alerts"][0]["server_logs"]
    assert not any("handshake" in pages.get(LINK, visitor) for visitor in ("root", "default", ""))


def test_the_read_stops_at_its_limit(pages, nomad, monkeypatch):
    monkeypatch.setattr(log_reader, "BYTES_MAX", 3 * len(handshake("10.0.0.2")) + 10)
    nomad.answers[MONITOR] = 200, handshake("10.0.0.2") * 1_000

    read_logs(pages)

    assert (SENTENCE,) == pages.watched.incident_history.server_logs[0].lines


@pytest.mark.parametrize("path", [MONITOR, "/v1/agent/self"])
def test_a_denial_is_shown_and_raises_no_alert(pages, nomad, path):
    nomad.answers |= {MONITOR: (200, b""), path: DENIED}

    read_logs(pages)

    del nomad.answers[path]
    assert "The token of outrider serve needs agent:read." in without_tags(section(pages.get(LINK), "server-logs"))
    assert ["NomadClientDown"] == [record.alert for record in pages.watched.exporter.region_state.alert_store.records()]


def test_why_gets_only_the_open_alerts_that_its_token_may_read(pages):
    pages.store(CLIENT_DOWN, down(), down("over", lasted=5.0), down("secret", namespace="other"))

    of_root, of_team = alerts_for(pages, "root"), alerts_for(pages, "default")

    assert (3, True) == (len(of_root["alerts"]), of_root["is_complete"])
    assert ("Client c1 is down", "It hangs.") == (of_root["alerts"][-1]["effect"], of_root["alerts"][-1]["cause"])
    assert ([["default", "bad"]], False) == ([alert["job"] for alert in of_team["alerts"]], of_team["is_complete"])
    assert [403, 403] == [alerts_for(pages, "", needs_token=needs_token) for needs_token in (True, False)]
