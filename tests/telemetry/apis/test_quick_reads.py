"""A read on an open connection gives the answers and errors of the first read, which `requests` sends."""

import gzip
import socket
from contextlib import closing
from unittest.mock import patch

import pytest

from telemetry.apis import quick_reads
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from tests.certificates import Authority, plain_context
from tests.telemetry.exporting import fake_nomad

OK, PACKED = b"HTTP/1.1 200 OK\r\n", gzip.compress(b"[1]")
CHUNKED, GZIP = OK + b"Transfer-Encoding: chunked\r\n\r\n", OK + b"Content-Encoding: gzip\r\n"


def sized(head, body):
    return b"%sContent-Length: %d\r\n\r\n%s" % (head, len(body), body)


ORDINARY = {
    "headers": sized(OK + b"x-NOMAD-index:7\r\nVary: a\r\nVary: b\r\nConnection: close\r\n", b"[1]"),
    "empty": sized(OK, b""),
    "chunks": CHUNKED + b"1\r\n[\r\nA\r\n123456789]\r\n0\r\n\r\n",
    "gzip": sized(GZIP, PACKED),
    "echoed token": sized(b"HTTP/1.1 403 Forbidden\r\n", b"bad token a-long-secret"),
}
UNUSUAL = {
    "nothing": b"",
    "cut body": sized(OK, b"1234")[:-1],
    "cut chunks": CHUNKED + b"1\r\n1\r\n",
    "cut gzip": sized(GZIP, PACKED[:-9]),
    "two gzips": sized(GZIP, PACKED * 2),
    "no gzip": sized(GZIP, b"[1]"),
    "trailer": CHUNKED + b"1\r\n1\r\n0\r\nA: b\r\n\r\n",
    "no length": OK + b"\r\n[1]",
    "long header": sized(OK + b"A: " + b"a" * 70_000 + b"\r\n", b"1"),
    "redirect": sized(b"HTTP/1.1 302 Found\r\nLocation: /small\r\n", b""),
    "large": sized(OK, b"1" * 200),
    "large gzip": sized(GZIP, gzip.compress(b"1" * 200)),
    "large chunks": CHUNKED + b"1\r\n1\r\n" * 200 + b"0\r\n\r\n",
}


@pytest.fixture
def secured(tmp_path):
    """A server with mutual TLS, and a function that connects to it."""
    files = Authority(tmp_path).certificate("server")
    with closing(fake_nomad.FakeNomad("s1", context=plain_context(files, server_side=True))) as server:
        tls = {"ca_cert": str(files.ca), "client_cert": str(files.certificate), "client_key": str(files.key)}
        given = {
            "address": f"https://{server.target.address}",
            "token": "a-long-secret",
            "tls_server_name": "server.global.nomad",
            **tls,
        }
        server.answers = {"/small": (200, b"{}")}
        yield server, lambda **more: NomadApi(ApiSettings(**given | more))


def outcome(api, path):
    try:
        answer = api.get(path, {"namespace": "a b"}, decode=bytes)
    except ApiFailure as error:
        return type(error), str(error)
    return answer, answer.headers


@pytest.mark.parametrize("name", [*ORDINARY, *UNUSUAL])
def test_a_response_has_the_same_outcome_on_an_open_connection(secured, monkeypatch, name):
    def respond(handler, _):
        handler.close_connection = True
        handler.wfile.write((ORDINARY | UNUSUAL)[name])

    server, connect = secured
    server.events = []
    monkeypatch.setattr(fake_nomad._Handler, "_stream", respond)
    monkeypatch.setattr(quick_reads, "BYTES_MAX", 150)
    with connect() as new, connect() as used:
        used.get("/small")
        with patch.object(used, "_request", wraps=used._request) as slow:
            assert outcome(new, "/v1/event/stream") == outcome(used, "/v1/event/stream")

    assert (name in UNUSUAL) == slow.called


@pytest.mark.parametrize("address", ["https://{}", "https://{}/nomad/", "https://me:pw@{}"])
@pytest.mark.parametrize("path", ["/a%2Fb.c", "/a/../b", "/ä b\r\nA: b", "/a?b=c"])
def test_the_same_request_goes_over_the_same_connection(secured, address, path):
    server, connect = secured
    with connect(address=address.format(server.target.address), http_auth="a:b") as api:
        assert outcome(api, path) == outcome(api, path)

    first, second = (headers | {"Accept-Encoding": "", "Connection": ""} for _, headers, _ in server.requests)
    assert (first, server.seen[0], 1) == (second, server.seen[1], len(server.connections))


def test_a_connection_that_the_server_has_closed_is_replaced(secured):
    server, connect = secured
    with connect() as api:
        api.get("/small")
        server.connections[0].shutdown(socket.SHUT_RDWR)

        assert {} == api.get("/small").value


@pytest.mark.parametrize("wrong", [{"tls_server_name": "other"}, {"ca_cert": ""}, {"ca_cert": "absent.pem"}])
def test_the_token_goes_only_to_a_verified_server(secured, wrong):
    server, connect = secured
    with connect(**wrong) as api:
        assert [ApiUnreachable] * 2 == [outcome(api, "/small")[0] for _ in range(2)]

    assert [] == server.seen


def test_a_read_that_hangs_is_not_repeated_and_its_connection_is_not_reused(secured):
    server, connect = secured
    with connect() as api:
        api.get("/small")
        server.hangs = True
        with pytest.raises(ApiUnreachable, match="deadline"):
            api._send("GET", "/hangs", {}, None, 0.3)
        server.hangs = False

        assert {} == api.get("/small").value

    assert server.seen.count("/hangs") <= 1
    assert 2 == len(server.connections)
