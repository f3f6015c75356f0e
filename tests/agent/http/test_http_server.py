"""The server bounds what strangers may cost, and stops cleanly."""

import asyncio
import gc
import logging
from contextlib import suppress

import pytest
from aiohttp import web

from agent.errors import ConfigError
from agent.http.server import HttpServer
from agent.rpc import methods as rpc
from telemetry.catalogue.http import CONNECTIONS
from tests.agent.http.conftest import hang_up_after, uncollected
from tests.hostile.inputs import http_requests

REQUEST = b"GET /v1/regions HTTP/1.1\r\nHost: a\r\n\r\n"
LOGGER = logging.getLogger("test.http")


class LastValues:
    """A recorder that keeps every gauge written."""

    def __init__(self):
        self.values = []

    def add(self, metric, amount=1.0, labels=(), expansion=""):
        raise AssertionError(metric)

    def set(self, metric, value, labels=(), expansion=""):
        self.values.append((metric, value))

    def observe(self, metric, value, labels=(), expansion=""):
        raise AssertionError(metric)


async def read_head(reader):
    return await reader.readuntil(b"\r\n\r\n")


async def read_to_end(reader):
    """Return what comes until the server closes. The kernel resets a connection that is closed with unread bytes."""
    received = b""
    with suppress(ConnectionError):
        while part := await reader.read(4096):
            received += part
    return received


async def test_port_in_use(agent, serve):
    """
    A port that is taken stops the start with one sentence that names it and the remedy; such a server can be stopped.
    """
    async with serve() as first:
        second = HttpServer(agent, "127.0.0.1", first.port, LastValues(), LOGGER)
        with pytest.raises(ConfigError, match=rf"127\.0\.0\.1:{first.port} is already in use.*ports"):
            await second.start()
        await second.stop()


async def test_connections_are_counted(serve):
    """The gauge follows the connections that are open, and says 0 from the start."""
    recorder = LastValues()

    async with serve(recorder=recorder) as server:
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(REQUEST)
        await read_head(reader)
        during = server.connections
        writer.close()
        while server.connections:  # noqa: ASYNC110 - bounded by the timeout of serve
            await asyncio.sleep(0)
        assert 1 == during
    assert [(CONNECTIONS, value) for value in (0.0, 1.0, 0.0)] == recorder.values[:3]


async def test_too_many_connections(serve):
    """A client above its number of connections gets 429 and is closed; the others go on."""
    async with serve(connections_per_client_max=1) as server:
        first_reader, first = await asyncio.open_connection("127.0.0.1", server.port)
        first.write(REQUEST)
        await read_head(first_reader)
        second_reader, second = await asyncio.open_connection("127.0.0.1", server.port)
        refused = await second_reader.read()
        first.write(REQUEST)
        again = await first_reader.readuntil(b"200 OK")
        first.close()
        second.close()

    assert refused.startswith(b"HTTP/1.1 429 Too Many Requests\r\n")
    assert again.endswith(b"200 OK")


async def test_headers_that_trickle_keep_nobody_out(serve):
    """
    Whoever sends a header byte by byte is dropped when its time is up, be it the first one or the next on a connection
    that had an answer; others are served meanwhile.
    """

    async def trickle(server, *, after_another):
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        if after_another:
            writer.write(REQUEST)
            await reader.readuntil(b"200 OK")
        ended = asyncio.create_task(read_to_end(reader))
        writer.write(b"GET /v1/regions HTTP/1.1\r\nX-Slow: ")
        sent = 0
        while not ended.done():
            writer.write(b"a")
            sent += 1
            await asyncio.sleep(0.02)
        writer.close()
        return sent, ended.result()

    async with serve(header_timeout_seconds=1.0) as server:
        slow = [asyncio.create_task(trickle(server, after_another=after)) for after in (False, True)]
        await asyncio.sleep(0.1)
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(REQUEST)
        answer = await reader.readuntil(b"200 OK")
        writer.close()
        still = [not each.done() for each in slow]
        sent = await asyncio.gather(*slow)

    assert answer.endswith(b"200 OK")
    assert [True, True] == still
    assert [True, True] == [many < 500 for many, _ in sent]
    assert b"" == sent[0][1], "nothing is said to it"


async def test_a_connection_may_rest_between_requests(agent, serve):
    """The time of a header begins with its first byte and ends with its last: neither rest nor a slow answer count."""

    async def call(method, request, timeout_seconds):
        await asyncio.sleep(0.6)
        return rpc.NodeListResponse()

    agent.caller.call = call
    async with serve(header_timeout_seconds=0.3) as server:
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        for _ in range(2):
            writer.write(b"GET /v1/nodes HTTP/1.1\r\nHost: a\r\n\r\n")
            assert (await reader.readuntil(b"\r\n\r\n[]")).startswith(b"HTTP/1.1 200 OK")
            await asyncio.sleep(0.4)
        writer.close()


async def test_write_outlives_its_sender(agent, serve):
    """A write whose sender hangs up is carried to its end; a read is given up."""
    ended = []

    async with serve() as server:
        begun, release = asyncio.Event(), asyncio.Event()

        async def call(method, request, timeout_seconds):
            begun.set()
            try:
                await release.wait()
            finally:
                ended.append((method.name, release.is_set()))
            return rpc.JobRegisterResponse()

        agent.caller.call = call
        for data in (b"GET /v1/jobs HTTP/1.1\r\nHost: a\r\n\r\n", b"DELETE /v1/job/web HTTP/1.1\r\nHost: a\r\n\r\n"):
            begun.clear()
            _, writer = await asyncio.open_connection("127.0.0.1", server.port)
            writer.write(data)
            await begun.wait()
            writer.close()
            await writer.wait_closed()
            while server.connections:  # noqa: ASYNC110 - bounded by the timeout of serve
                await asyncio.sleep(0)
        # A cancellation, were there one, takes a few turns of the loop to arrive.
        for _ in range(20):
            await asyncio.sleep(0)
        release.set()
        while len(ended) < 2:  # noqa: ASYNC110 - the same
            await asyncio.sleep(0)

    assert [("Job.List", False), ("Job.Deregister", True)] == ended


async def test_stop_does_not_wait_for_blocking_queries(agent, serve, monkeypatch):
    """A blocking query is cut off when the server stops, however long requests under way are given."""
    from agent.http import server as module

    monkeypatch.setattr(module, "STOP_TIMEOUT_SECONDS", 60.0)
    ended = []

    async with serve() as server:
        begun = asyncio.Event()

        async def call(method, request, timeout_seconds):
            begun.set()
            try:
                await asyncio.Event().wait()
            finally:
                ended.append(method.name)

        agent.caller.call = call
        _, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(b"GET /v1/nodes?index=7&wait=5m HTTP/1.1\r\nHost: a\r\n\r\n")
        await begun.wait()
        await server.stop()
        writer.close()

    assert ["Node.List"] == ended


async def test_bytes_that_are_no_http_are_told_once_and_without_a_traceback(serve, caplog):
    """However often a stranger sends nonsense, and whatever is in it, the log has one line for its host and kind."""
    async with serve() as server:
        answers = []
        for number in range(5):
            reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
            writer.write(b"GET /\xff%d HTTP/1.1\r\nHost: a\r\n\r\n" % number)
            answers.append((await read_head(reader)).split(b"\r\n")[0])
            writer.close()
        found = answers

    assert {b"HTTP/1.0 400 Bad Request"} == set(found)
    told = [record for record in caplog.records if record.levelno >= logging.WARNING]
    assert ["http: refused a request from=127.0.0.1:* reason='it is no HTTP: InvalidURLError'"] == [
        record.getMessage() for record in told
    ]
    assert told[0].exc_info is None


def test_a_body_that_is_not_packed_as_it_says_is_refused(ask, caplog):
    """A damaged gzip body gets one sentence and the status 400; it was an internal error with a traceback."""
    answer = ask("PUT", "/v1/jobs", data=b"\x1f\x8bno", headers={"Content-Encoding": "gzip"})

    assert (400, "the body cannot be read: Can not decode content-encoding: gzip") == (answer.status, answer.text)
    assert [] == [record for record in caplog.records if record.levelno >= logging.WARNING]


@pytest.mark.parametrize("is_cut", [False, True], ids=["whole", "cut"])
async def test_what_a_refused_request_brought_is_free_at_once(agent, serve, is_cut):
    """
    Bombs, nonsense and bodies that break off leave nothing that waits for the collector of cycles, which comes seldom.
    """
    agent.answer(rpc.NODE_LIST, rpc.NodeListResponse(nodes=[]))

    with uncollected():
        async with serve() as server:
            said = (*http_requests(), b"no HTTP at all\r\n\r\n")
            await hang_up_after(server, *(each[: len(each) * 2 // 3] if is_cut else each for each in said))
            assert [] == [each for each in gc.get_objects() if isinstance(each, web.BaseRequest | web.RequestHandler)]
