"""The HTTP API over TLS: who gets in, what the others are told, and new certificates on the run."""

import asyncio
import gc
import logging
import ssl
from asyncio.sslproto import SSLProtocol

import aiohttp
import msgspec
import pytest

from agent.http.server import HttpServer
from agent.model.alloc import Allocation
from agent.model.base import AllocID, EvalID, JobID, NodeID
from agent.model.node import Node
from agent.rpc import methods as m
from agent.tls.contexts import TlsKeeper
from agent.tls.identity import names_in
from telemetry.apis.nomad_api import ApiSettings, ApiUnreachable, NomadApi
from telemetry.metrics.recorder import NullRecorder
from tests.agent.http.conftest import hang_up_after, uncollected
from tests.agent.tls.test_tls_contexts import tls_of
from tests.certificates import Authority, plain_context

ALLOC_ID = "54624495-1c36-932a-c986-29d011b39632"
LOGGER = logging.getLogger("test.http.tls")
REQUEST = b"GET /v1/regions HTTP/1.1\r\nHost: localhost\r\n\r\n"


def trusting(authority):
    return ssl.create_default_context(cafile=authority.file)


async def ask(server, context, requests=1):
    """Return the peer's names and the status lines of *requests* on one connection."""
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=context, server_hostname="localhost")
    statuses = []
    for _ in range(requests):
        writer.write(REQUEST)
        head = await reader.readuntil(b"\r\n\r\n")
        statuses.append(head.split(b"\r\n")[0])
        await reader.readexactly(int(head.lower().split(b"content-length: ")[1].split(b"\r\n")[0]))
    names = names_in(writer.get_extra_info("peercert"))
    writer.close()
    return names, statuses


async def test_a_failed_handshake_leaves_no_buffers(serve, files):
    """Each has 256 KB of them; they are free at once, without the collector of cycles."""
    with uncollected():
        async with serve(tls=TlsKeeper(tls_of(files))) as server:
            await hang_up_after(server, b"GET / HTTP/1.1\r\n\r\n", b"\x16\x03\x01", b"")
            assert [] == [each for each in gc.get_objects() if isinstance(each, SSLProtocol)]


async def test_a_request_is_answered_over_tls(serve, authority, files):
    """To anybody who trusts the CA; requests follow each other on one connection."""
    async with serve(tls=TlsKeeper(tls_of(files))) as server:
        names, statuses = await ask(server, trusting(authority), 2)

    assert "localhost" in names
    assert [b"HTTP/1.1 200 OK"] * 2 == statuses


@pytest.mark.parametrize("who", ["nobody", "stranger", "expired"])
async def test_only_certificates_of_the_ca_get_in_when_asked_for(serve, authority, files, tmp_path, who, caplog):
    """With verify_https_client; each of the others is one line in the log, however often it comes back."""
    match who:
        case "nobody":
            context = trusting(authority)
        case "stranger":
            context = plain_context(
                Authority(tmp_path, "other").certificate("cli"), server_side=False, trusts=authority.file
            )
        case _:
            context = plain_context(authority.expired("cli"), server_side=False)

    async with serve(tls=TlsKeeper(tls_of(files, verify_https_client=True))) as server:
        for _ in range(2):
            # In TLS 1.3 the verdict comes with the first answer.
            with pytest.raises((ssl.SSLError, ConnectionResetError, asyncio.IncompleteReadError)):
                await ask(server, context)
        _, statuses = await ask(server, plain_context(authority.certificate("cli"), server_side=False))

    assert [b"HTTP/1.1 200 OK"] == statuses
    told = [line for line in caplog.messages if line.startswith("http: refused a connection from=127.0.0.1:")]
    assert 1 == len(told), caplog.messages
    assert ("it shows no certificate" in told[0]) is (who == "nobody")


async def test_plain_http_is_told_and_closed(serve, files, caplog):
    """Whoever forgot the s in https gets nothing, and the log says so."""
    async with serve(tls=TlsKeeper(tls_of(files))) as server:
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(REQUEST)
        said = await reader.read()
        writer.close()

    assert b"HTTP/" not in said
    assert ["it does not speak TLS" in line for line in caplog.messages if "refused" in line] == [True]


async def test_who_never_shakes_hands_is_counted_and_dropped(serve, authority, files, caplog):
    """A silent connection takes a place until its time is up, and no more places than a client may have."""
    limits = {"connections_per_client_max": 1, "header_timeout_seconds": 1.5}
    async with serve(tls=TlsKeeper(tls_of(files)), **limits) as server:
        silent = await asyncio.open_connection("127.0.0.1", server.port)
        while not server.connections:  # noqa: ASYNC110 - bounded by the fixture
            await asyncio.sleep(0)
        with pytest.raises(OSError):
            await ask(server, trusting(authority))
        rest = await silent[0].read()
        silent[1].close()
        while server.connections:  # noqa: ASYNC110
            await asyncio.sleep(0)
        (_, statuses) = await ask(server, trusting(authority))

    assert b"" == rest
    assert [b"HTTP/1.1 200 OK"] == statuses


async def test_stopping_does_not_wait_for_handshakes(serve, files):
    """A connection in its handshake is dropped."""
    async with serve(tls=TlsKeeper(tls_of(files))) as server:
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        while not server.connections:  # noqa: ASYNC110
            await asyncio.sleep(0)
        await server.stop()
        rest = await reader.read()
        writer.close()
        assert b"" == rest


@pytest.mark.parametrize(
    ("keys", "words"),
    [
        ({}, "no client certificate was sent"),
        ({"tls_server_name": "server.eu.nomad", "mine": True}, "tls: failed to verify certificate"),
        ({"ca_cert": "", "mine": True}, "tls: failed to verify certificate"),
    ],
)
async def test_the_command_line_s_client_says_what_is_wrong(serve, authority, files, keys, words):
    """No certificate where one is asked for, a wrong name, an unknown CA."""
    cli = authority.certificate("cli")

    async with serve(tls=TlsKeeper(tls_of(files, verify_https_client=True))) as server:
        given = {"ca_cert": str(authority.file), "tls_server_name": "server.global.nomad", **keys}
        if given.pop("mine", False):
            given |= {"client_cert": str(cli.certificate), "client_key": str(cli.key)}
        error = await asyncio.to_thread(get, server.port, given)

    assert isinstance(error, ApiUnreachable)
    assert words in str(error)


def get(port, given):
    settings = ApiSettings(address=f"https://127.0.0.1:{port}", **given)
    with NomadApi(settings) as api:
        try:
            return api.get("/v1/regions").value
        except ApiUnreachable as error:
            return error


async def test_a_folder_of_authorities_is_read_whatever_its_names(serve, authority, files, tmp_path):
    """
    As Nomad's client does; OpenSSL by itself wants names that are hashes. A folder without one trusts nobody else.
    """
    (tmp_path / "cas").mkdir()
    Authority(tmp_path / "cas", "other")
    given = {"ca_path": str(tmp_path / "cas")}

    async with serve(tls=TlsKeeper(tls_of(files))) as server:
        before = await asyncio.to_thread(get, server.port, given)
        (tmp_path / "cas" / "ours.crt").write_bytes(authority.file.read_bytes())
        after = await asyncio.to_thread(get, server.port, given)

    assert "tls: failed to verify certificate" in str(before)
    assert ["global"] == after


@pytest.mark.parametrize(("ca", "status"), [("ca", 404), ("other", 500)])
async def test_an_agent_asks_another_over_tls(agent, serve, authority, files, tmp_path, ca, status):
    """
    What an agent hands on to another goes over mutual TLS, and to nobody whose certificate is not of its own authority.
    """
    own = tls_of(Authority(tmp_path / "own", ca).certificate("server") if ca != "ca" else files)
    node = Node(id=NodeID("n1"), name="c1", tls_enabled=True)
    front = type(agent)(relay_tls=own.https_client)
    alloc = Allocation(AllocID(ALLOC_ID), "web.app[0]", EvalID("e"), node.id, "c1", JobID("web"), "app")
    front.answer(m.ALLOC_GET_ALLOC, m.AllocResponse(alloc=alloc))

    async with serve(tls=TlsKeeper(tls_of(files, verify_https_client=True))) as server:
        address = f"127.0.0.1:{server.port}"
        front.answer(m.NODE_GET_NODE, m.NodeResponse(node=msgspec.structs.replace(node, http_addr=address)))
        plain = HttpServer(front, "127.0.0.1", 0, NullRecorder(), LOGGER)
        await plain.start()
        try:
            path = f"/v1/client/fs/ls/{ALLOC_ID}"
            async with aiohttp.ClientSession(f"http://127.0.0.1:{plain.port}") as session, session.get(path) as answer:
                found = answer.status
        finally:
            await plain.stop()

    assert status == found
