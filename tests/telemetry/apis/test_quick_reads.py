"""Quick reads give the answers and errors of the ordinary client."""

from contextlib import closing

import pytest

from telemetry.apis.nomad_api import ApiError, ApiSettings, ApiUnreachable, NomadApi
from telemetry.apis.quick_reads import QuickReads
from tests.certificates import Authority, plain_context
from tests.telemetry.exporting.fake_nomad import FakeNomad


@pytest.fixture
def secured(tmp_path):
    """A server with mutual TLS, and a function that connects to it."""
    files = Authority(tmp_path).certificate("server")
    with closing(FakeNomad("s1", context=plain_context(files, server_side=True))) as server:
        tls = {"ca_cert": str(files.ca), "client_cert": str(files.certificate), "client_key": str(files.key)}
        given = {
            "address": f"https://{server.target.address}",
            "token": "t",
            "tls_server_name": "server.global.nomad",
            **tls,
        }
        server.answers = {"/small": (200, b"{}"), "/large": (200, b"x" * 2_000_000)}
        yield server, lambda **more: closing(QuickReads(NomadApi(ApiSettings(**given | more))))


def test_small_reads_share_a_connection_and_others_are_repeated(secured):
    server, connect = secured
    with connect() as reads:
        assert [b"{}"] * 3 == [reads.get("/small", {"namespace": "a b"}) for _ in range(3)]
        assert (["/small?namespace=a+b"] * 3, 1, {"/small"}) == (
            server.seen,
            len(server.connections),
            server.asked_with("t"),
        )
        assert 2_000_000 == len(reads.get("/large", {}))
        with pytest.raises(ApiError, match="404"):
            reads.get("/absent", {})


@pytest.mark.parametrize("wrong", [{"tls_server_name": "other"}, {"ca_cert": ""}, {"ca_cert": "absent.pem"}])
def test_the_token_goes_only_to_a_verified_server(secured, wrong):
    server, connect = secured
    with connect(**wrong) as reads, pytest.raises(ApiUnreachable):
        reads.get("/small", {})

    assert [] == server.seen


def test_a_read_that_hangs_is_not_repeated(secured):
    server, connect = secured
    server.hangs = True
    with connect(timeout_seconds=0.3) as reads, pytest.raises(ApiUnreachable, match="deadline"):
        reads.get("/small", {})

    assert len(server.seen) <= 1
