"""HTTP checks against a small server, and the docker driver against a stand-in for the engine."""

import asyncio
import logging
import signal

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from agent.client.alloc_runner import IMAGE_SIGNAL, rules_of
from agent.client.drivers.base import OWN_STOP_SIGNAL, DriverError, TaskHandle, TaskSpec
from agent.client.drivers.docker import Docker
from agent.client.drivers.docker_config import container
from agent.client.services import probe
from agent.config.schema import DockerSettings
from agent.model.blocks import Check
from agent.model.driver_configs import DockerConfig
from agent.model.job import SECOND_NS, Task
from tests.agent.client.test_environment import ALLOC


@pytest.mark.parametrize(
    ("path", "result"), [("/to/500", (False, 500)), ("/to/to/200", (True, 200)), ("/circle", (False, 0))]
)
async def test_a_check_judges_the_end_of_its_redirects(path, result):
    """A redirect in a circle fails."""

    async def answer(request):
        if request.path[1:].isdigit():
            return web.Response(status=int(request.path[1:]))
        return web.Response(status=302, headers={"Location": request.path.removeprefix("/to")})

    async with RawTestServer(answer) as server:
        found = await probe(Check(type="http", path=path, timeout=60 * SECOND_NS), server.host, server.port)

    assert result == found[:2]


@pytest.mark.parametrize(
    ("config", "number", "sent"),
    [
        ({"StopSignal": "SIGQUIT"}, OWN_STOP_SIGNAL, "SIGQUIT"),
        ({}, OWN_STOP_SIGNAL, "SIGTERM"),
        ({"StopSignal": "SIGQUIT"}, signal.SIGHUP, "1"),
    ],
)
async def test_a_container_is_stopped_with_the_signal_of_its_image(tmp_path, config, number, sent):
    """Only a task without a kill_signal is."""
    kills = asyncio.Queue()

    async def engine(request):
        if request.path.endswith("/kill"):
            kills.put_nowait(request.query["signal"])
        return web.json_response({"Config": config})

    runner = web.ServerRunner(web.Server(engine))
    await runner.setup()
    await web.UnixSite(runner, f"{tmp_path}/s").start()
    driver = Docker(logging.getLogger(), DockerSettings(endpoint=f"unix://{tmp_path}/s"))

    driver.signal(TaskHandle("docker", "a/t/0"), number)

    found = await kills.get()
    await runner.cleanup()
    assert sent == found
    assert [IMAGE_SIGNAL, "SIGHUP"] == [
        rules_of(ALLOC, Task(driver="docker", kill_signal=name), 5).kill_signal for name in ("", "SIGHUP")
    ]


def test_extra_hosts_in_a_bridge_group_come_as_a_file(tmp_path):
    """The engine refuses ExtraHosts for a container in another's network."""
    spec = TaskSpec(
        "abcdefgh-1/t/0", "t", {}, {}, "", tmp_path / "t", *[tmp_path] * 3, network="ns", address="172.26.64.2"
    )

    host = container(spec, DockerConfig("i", extra_hosts=["db:10.0.0.1", "six:::2"]), DockerSettings())["HostConfig"]

    assert ([], "/etc/hosts") == (host["ExtraHosts"], host["Mounts"][-1]["Target"])
    lines = (tmp_path / host["Mounts"][-1]["Source"]).read_text().splitlines()
    assert ["172.26.64.2 abcdefgh", "10.0.0.1 db", "::2 six"] == lines[2:]
    with pytest.raises(DriverError, match='"db"; write NAME:IP_ADDRESS'):
        container(spec, DockerConfig("i", extra_hosts=["db"]), DockerSettings())
