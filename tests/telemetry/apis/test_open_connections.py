"""A read on an open connection gives the answers and errors of the first read."""

import base64
import io
import socket
from contextlib import closing

import pytest

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from tests.certificates import Authority, plain_context
from tests.telemetry.watching import fake_nomad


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


def test_the_path_and_the_login_of_the_address_are_used(secured):
    server, connect = secured
    with connect(address=f"https://me:p%40w@{server.target.address}/nomad/", http_auth="a:b") as api:
        outcome(api, "/v1/a?b=c")

    assert ["/nomad/v1/a?b=c&namespace=a+b"] == server.seen
    assert f"Basic {base64.b64encode(b'me:p@w').decode()}" == server.requests[0][1]["Authorization"]


def test_a_missing_file_is_named(secured):
    with secured[1](ca_cert="absent.pem") as api:
        assert outcome(api, "/small")[1].endswith(": the CA certificate absent.pem does not exist")


def test_a_file_is_sent_with_its_length(secured):
    server, connect = secured
    file = io.BytesIO(b"a snapshot")
    file.seek(2)
    with connect() as api:
        api.upload("/small", file)

    _, headers, body = server.requests[0]
    assert ("8", b"snapshot") == (headers["Content-Length"], body)


def test_a_closed_session_connects_again(secured):
    server, connect = secured
    with connect() as api:
        api.get("/small")
        api.close()

        assert ({}, 2) == (api.get("/small").value, len(server.connections))
