"""Files and logs of allocations over HTTP, from the agent that has them and by way of one that has not."""

import base64
import json
import logging

import aiohttp
import msgspec
import pytest

from agent.client.alloc_dir import AllocDir
from agent.client.alloc_files import AllocFiles
from agent.http.guard import HttpLimits
from agent.http.server import HttpServer
from agent.model.alloc import Allocation
from agent.model.node import Node
from agent.rpc import methods as rpc
from telemetry.metrics.recorder import NullRecorder
from telemetry.shared.clock import SystemClock

ALLOC_ID = "54624495-1c36-932a-c986-29d011b39632"
LOGS = f"/v1/client/fs/logs/{ALLOC_ID}?task=web&type=stdout"


@pytest.fixture
def directory(agent, tmp_path):
    """The directory of an allocation that the agent runs, whose task has written two lines."""
    found = AllocDir(tmp_path / ALLOC_ID)
    found.build_shared()
    found.build("web", "")
    found.log("web", "stdout").write_text("one\ntwo\n")
    agent.files[ALLOC_ID] = AllocFiles(found, NullRecorder(), SystemClock())
    return found


def test_a_list_has_nomads_shape(ask, body, directory):
    """A directory's list has the fields of the recorded one."""
    answer = ask("GET", f"/v1/client/fs/ls/{ALLOC_ID}?path=/")

    assert [found.keys() for found in body("allocation-fs-ls")] == [found.keys() for found in answer.json]
    assert [("alloc", True), ("web", True)] == [(found["Name"], found["IsDir"]) for found in answer.json]


@pytest.mark.parametrize(
    ("query", "wanted"),
    [
        ("cat/{}?path=alloc/logs/web.stdout.0", "one\ntwo\n"),
        ("readat/{}?path=alloc/logs/web.stdout.0&offset=4&limit=-1", "two\n"),
        ("readat/{}?path=alloc/logs/web.stdout.0&offset=4&limit=99", "two\n"),
        ("logs/{}?task=web&type=stdout&plain=true", "one\ntwo\n"),
        ("logs/{}?task=web&type=stdout&plain=true&origin=end&offset=4", "two\n"),
        ("stream/{}?path=alloc/logs/web.stdout.0&plain=true&follow=false&offset=1", "ne\ntwo\n"),
    ],
)
def test_plain_text(ask, directory, query, wanted):
    """What a task wrote comes as it is, and no browser takes it for a page."""
    answer = ask("GET", f"/v1/client/fs/{query.format(ALLOC_ID)}")

    assert (200, wanted, "nosniff") == (answer.status, answer.text, answer.headers["X-Content-Type-Options"])


def test_frames(ask, directory):
    """Without plain the text comes in Nomad's frames, after one without data."""
    empty, rest = ask("GET", LOGS).text.split("}", 1)

    frame = json.loads(rest)
    assert empty == "{"
    assert (b"one\ntwo\n", "alloc/logs/web.stdout.0", 8) == (
        base64.b64decode(frame["Data"]), frame["File"], frame["Offset"]
    )  # fmt: skip


async def test_what_is_written_later_is_followed(serve, directory):
    """A follower of a silent task gets the header at once, and the next line when it is written."""
    log = directory.log("web", "stderr")
    log.write_text("")

    async with serve() as server:
        url = f"http://127.0.0.1:{server.port}/v1/client/fs/logs/{ALLOC_ID}?task=web&type=stderr&follow=true&plain=true"
        async with aiohttp.ClientSession() as session, session.get(url) as response:
            log.write_text("late\n")
            found = await response.content.readline()

    assert found == b"late\n"


@pytest.mark.parametrize(
    ("path", "status", "text"),
    [
        ("logs/{}?type=stdout", 400, "must provide task name"),
        ("logs/{}?task=web&type=stdout&origin=middle", 400, "origin must be start or end"),
        ("logs/{}?task=web&type=stdout&offset=-1", 400, "error parsing offset"),
        ("cat/{}", 400, "must provide a file name"),
        ("cat/{}?path=nope", 404, "no such file"),
        ("readat/{}?path=alloc", 400, "limit parameter required"),
        ("cat/zz?path=x", 500, "alloc lookup failed"),
    ],
)
def test_refused(ask, directory, path, status, text):
    """What is asked wrongly is told in one line."""
    answer = ask("GET", f"/v1/client/fs/{path.format(ALLOC_ID)}")

    assert status == answer.status
    assert text in answer.text


@pytest.fixture
def alloc(body):
    return msgspec.convert(body("allocation"), Allocation)


def placed(agent, alloc, address):
    """Let the servers say that *alloc* runs on a node whose API is at *address*."""
    agent.answer(rpc.ALLOC_GET_ALLOC, rpc.AllocResponse(alloc=alloc))
    agent.answer(rpc.NODE_GET_NODE, rpc.NodeResponse(node=Node(id=alloc.node_id, name="c1", http_addr=address)))


async def test_another_agent_hands_on(agent, serve, alloc, directory):
    """A server that is asked for the logs of a client's task gives them as the client would, errors too."""
    server_agent = type(agent)()

    async with serve() as client:
        placed(server_agent, alloc, f"127.0.0.1:{client.port}")
        front = HttpServer(
            server_agent, "127.0.0.1", 0, NullRecorder(), logging.getLogger("front"), limits=HttpLimits()
        )
        await front.start()
        found = []
        try:
            async with aiohttp.ClientSession() as session:
                for path in (f"{LOGS}&plain=true", f"/v1/client/fs/cat/{ALLOC_ID}?path=%2Fa%20b"):
                    async with session.get(f"http://127.0.0.1:{front.port}{path}") as response:
                        found.append((response.status, await response.text()))
        finally:
            await front.stop()
        outcome = found

    assert outcome == [(200, "one\ntwo\n"), (404, "/a b: no such file or directory")]


def test_what_cannot_be_handed_on_is_told(agent, ask, alloc):
    """
    An agent that was handed the request already does not hand it on; a client that is away is named; or nobody knows it.
    """
    placed(agent, alloc, "127.0.0.1:1")

    twice = ask("GET", LOGS, headers={"X-Outrider-Relayed": "true"})
    asked = len(agent.caller.asked)
    away = ask("GET", LOGS)
    agent.answer(rpc.ALLOC_GET_ALLOC, rpc.AllocResponse())

    assert (404, f'Unknown allocation "{ALLOC_ID}"', 0) == (twice.status, twice.text, asked)
    assert (500, True) == (away.status, "client c1 at 127.0.0.1:1" in away.text)
    assert 404 == ask("GET", LOGS).status
