"""The client of a Nomad-compatible API, against a real HTTP server in this process."""

import base64
import hashlib
import io
import json
import socket
from contextlib import closing
from urllib.parse import parse_qs, urlsplit

import pytest

from telemetry.apis import nomad_api
from telemetry.apis.nomad_api import (
    ApiError,
    ApiMalformed,
    ApiSettings,
    ApiUnreachable,
    NomadApi,
    with_overrides,
)
from telemetry.shared.clock import ManualClock
from tests.harness.ports import free_port
from tests.telemetry.speaking import letters, speaking
from tests.telemetry.watching.fake_nomad import FakeNomad


@pytest.fixture
def server():
    with closing(FakeNomad("s1")) as found:
        yield found


@pytest.fixture
def connect(server):
    made = []

    def make(**settings):
        made.append(NomadApi(ApiSettings(address=server.url, **settings)))
        return made[-1]

    yield make
    for api in made:
        api.close()


def test_a_read_returns_the_body_and_its_freshness_headers(server, connect):
    """A read gives the body and what the headers say of its freshness; pages are read until no token comes."""
    headers = {"X-Nomad-Index": "556", "X-Nomad-Knownleader": "false", "X-Nomad-Lastcontact": "11450"}
    server.answers["/v1/jobs"] = (200, {**headers, "X-Nomad-Nexttoken": "default.once"}, b'[{"ID": "web"}]')

    answer = connect().get("/v1/jobs", stale=True)

    assert [{"ID": "web"}] == answer.value
    assert (556, False, 11.45, "default.once") == (
        answer.index, answer.known_leader, answer.last_contact_seconds, answer.next_token,
    )  # fmt: skip
    server.answers["/v1/jobs"] = (200, {}, b"[1, 2]")
    assert [1, 2] == list(connect().pages("/v1/jobs", per_page=2))
    assert ["/v1/jobs?stale=", "/v1/jobs?per_page=2"] == server.seen


@pytest.mark.parametrize(("login", "sent"), [("ops:pa:ss wörd", "ops:pa:ss wörd"), ("ops", "ops:")])
def test_the_login_for_a_proxy_travels_beside_the_token(server, login, sent):
    """NOMAD_HTTP_AUTH is sent as basic authentication, and no text shows it."""
    server.answers["/v1/jobs"] = (200, {}, b"[]")
    settings = ApiSettings.from_environment(
        {"NOMAD_ADDR": server.url, "NOMAD_TOKEN": "5ec7e7", "NOMAD_HTTP_AUTH": login}
    )

    with NomadApi(settings) as api:
        api.get("/v1/jobs")

    headers = server.requests[0][1]
    assert ("5ec7e7", f"Basic {base64.b64encode(sent.encode()).decode()}") == (
        headers["X-Nomad-Token"],
        headers["Authorization"],
    )
    assert "ops" not in repr(settings)


def test_region_namespace_and_token_go_with_every_request(server, connect):
    """Region, namespace and token go with every request, and the token only in its header; no text shows it."""
    server.answers["/v1/jobs"] = (200, {}, b"[]")

    assert "[]" == connect(region="global", namespace="ops", token="5ec7e7").get_text("/v1/jobs", {"format": "x"})
    connect(region="global", namespace="ops", token="5ec7e7").get("/v1/jobs", index=83, wait_seconds=2.0)

    query = parse_qs(urlsplit(server.seen[1]).query)
    assert {"region": ["global"], "namespace": ["ops"], "index": ["83"], "wait": ["2000ms"]} == query
    assert "5ec7e7" == server.requests[1][1]["X-Nomad-Token"]
    assert "5ec7e7" not in repr(ApiSettings(token="5ec7e7"))


@pytest.mark.parametrize(
    ("answer", "failure", "said"),
    [
        ((500, {}, b"No cluster leader"), ApiError, r"^Unexpected response code: 500 \(No cluster leader\)$"),
        # It is not followed, so that the token stays where it was sent.
        ((307, {"Location": "http://127.0.0.1:1/"}, b""), ApiError, "307"),
        ((200, {}, b"<html>"), ApiMalformed, "is not JSON"),
        ((0, {}, b""), ApiUnreachable, "EOF"),
    ],
    ids=["an error", "a redirect", "a page", "a connection that is closed"],
)
def test_each_kind_of_failed_answer_has_its_own_error(server, connect, answer, failure, said):
    """A refusal has its status and body, in the words of Nomad's client. A web page and a closed connection have other errors."""
    server.answers["/v1/jobs"] = answer

    with pytest.raises(failure, match=said) as caught:
        connect(token="t").get("/v1/jobs")

    if failure is ApiError:
        assert (answer[0], answer[2].decode()) == (caught.value.status, caught.value.body)


def test_an_accepted_status_returns_its_body(server, connect):
    """A status that the caller accepts is a success with a body."""
    server.answers["/v1/operator/autopilot/health"] = (429, {}, b'{"Healthy": false}')

    answer = connect().get("/v1/operator/autopilot/health", accept={429})

    assert (429, {"Healthy": False}) == (answer.status, answer.value)


def test_a_closed_port_is_unreachable():
    """The error has the words of Nomad's client."""
    port = free_port()

    with NomadApi(ApiSettings(address=f"http://127.0.0.1:{port}")) as api, pytest.raises(ApiUnreachable) as caught:
        api.get("/v1/jobs", {"prefix": "we"})

    assert (
        f'Get "http://127.0.0.1:{port}/v1/jobs?prefix=we": dial tcp 127.0.0.1:{port}: connect: connection refused'
        == str(caught.value)
    )


def test_a_silent_server_times_out():
    """A server that accepts and says nothing is given up after the timeout."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        settings = ApiSettings(address=f"http://127.0.0.1:{silent.getsockname()[1]}", timeout_seconds=0.05)
        with NomadApi(settings) as api, pytest.raises(ApiUnreachable, match="context deadline exceeded"):
            api.get("/v1/jobs")


def test_a_body_that_ends_early_is_no_answer():
    """Fewer bytes than were announced."""
    head = b"HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n"
    with speaking(head, b"[]") as address, NomadApi(ApiSettings(address=address)) as api, pytest.raises(ApiUnreachable):
        api.get("/v1/jobs")


def test_a_file_may_come_slowly_once_its_header_is_there(monkeypatch):
    """The time limit of a transfer is for each part of the body, which may take longer than that as a whole."""
    monkeypatch.setattr(nomad_api, "TRANSFER_SECONDS", 0.4)
    digest = base64.b64encode(hashlib.sha256(b"0123456789").digest())
    head = b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\nDigest: sha-256=" + digest + b"\r\n\r\n"
    into = io.BytesIO()
    with (
        speaking(head, *letters(b"0123456789"), pause_seconds=0.1) as address,
        NomadApi(ApiSettings(address=address)) as api,
    ):
        api.download("/v1/operator/snapshot", into)

    assert b"0123456789" == into.getvalue()


def test_reads_are_tried_again_and_writes_are_not():
    """Within its deadline a read is sent again; a write is sent once."""
    clock = ManualClock()
    pauses = []

    def pause(seconds):
        pauses.append(seconds)
        clock.advance(seconds)

    settings = ApiSettings(address=f"http://127.0.0.1:{free_port()}", retry_seconds=1.0)
    with NomadApi(settings, clock=clock, pause=pause) as api:
        with pytest.raises(ApiUnreachable):
            api.get("/v1/jobs")
        reads = len(pauses)
        with pytest.raises(ApiUnreachable):
            api.put("/v1/jobs", {})

    assert (4, 4) == (reads, len(pauses))


def test_writes_send_json(server, connect):
    """A write sends its body as JSON and its method."""
    server.answers["/v1/jobs"] = (200, {"X-Nomad-Index": "7"}, b'{"EvalID": "e"}')

    answer = connect().put("/v1/jobs", {"Job": {"ID": "web"}})

    assert ({"EvalID": "e"}, 7) == (answer.value, answer.index)
    ((method, _, body),) = server.requests
    assert ("PUT", {"Job": {"ID": "web"}}) == (method, json.loads(body))


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"address": "127.0.0.1:4646"}, "is not the URL of an agent"),
        ({"address": "unix:///run/nomad.sock"}, "is not the URL of an agent"),
        ({"client_cert": "a.pem"}, "set both or neither"),
    ],
)
def test_contradictory_settings_are_refused(settings, message):
    """Settings that cannot work are refused when they are made."""
    with pytest.raises(ValueError, match=message):
        ApiSettings(**settings)


def test_options_override_the_environment():
    """Nomad's variables are read, and what is set beside them wins."""
    settings = ApiSettings.from_environment({"NOMAD_ADDR": "https://a:1", "NOMAD_SKIP_VERIFY": "true"})

    changed = with_overrides(settings, {"address": "http://b:2", "region": None, "token": ""})

    assert ("https://a:1", True) == (settings.address, settings.tls_skip_verify)
    assert ("http://b:2", "", "") == (changed.address, changed.region, changed.token)
