"""Runs containers on a Docker engine. Source: Nomad, drivers/docker.

The Engine API pulls, creates and signals. `docker start --attach` runs as a raw_exec task would, so that the logs and
the exit code outlive the agent.
"""

import asyncio
import base64
import contextlib
import dataclasses
import json
import logging
import shutil
import socket
from collections.abc import Sequence
from typing import Any
from urllib.parse import quote

import aiohttp

from agent.client.drivers.base import (
    OWN_STOP_SIGNAL,
    Command,
    DriverError,
    ExitResult,
    TaskHandle,
    TaskSpec,
    TaskUsage,
    config_of,
    status_of,
)
from agent.client.drivers.cgroups import Cgroup
from agent.client.drivers.docker_config import container, flat, hostname_of, name_of, sandbox_of
from agent.client.drivers.raw_exec import RawExec, plain_env
from agent.config.schema import DockerSettings
from agent.config.units import parse_duration
from agent.model.driver_configs import DockerConfig
from agent.model.node import DriverInfo

CALL_SECONDS = 60.0
_LOOK_SECONDS = 0.1


class Docker(RawExec):
    """A `Driver` for containers."""

    name = "docker"
    isolated = True
    inherits_env = False

    def __init__(self, logger: logging.Logger, settings: DockerSettings) -> None:
        super().__init__(logger, enabled=True)
        self._settings = settings
        self._socket = settings.endpoint.removeprefix("unix://")
        self._program = ("docker", f"--host={settings.endpoint}")
        self._cgroups: dict[str, Cgroup] = {}
        self._signals: set[asyncio.Task[None]] = set()

    def fingerprint(self, now_text: str) -> DriverInfo:
        """Report whether an engine is listening and the `docker` program is installed."""
        with socket.socket(socket.AF_UNIX) as probe:
            probe.settimeout(1.0)
            if probe.connect_ex(self._socket):
                return status_of(
                    self.name, now_text, f"Failed to connect to docker daemon at {self._settings.endpoint}"
                )
        return status_of(self.name, now_text, "" if shutil.which("docker") else "the program docker is not on the PATH")

    async def fetch(self, spec: TaskSpec) -> None:
        """Pull the image if it is missing or may have changed; raises DriverError."""
        await self._pull(config_of(DockerConfig, spec))

    async def start(self, spec: TaskSpec) -> TaskHandle:
        """Create the container and start it; raises DriverError."""
        name = name_of(spec.task_id)
        body = container(spec, config_of(DockerConfig, spec), self._settings)
        await self._remove(name)
        await self._ask("POST", "/containers/create", params={"name": name}, json=body)
        outside = dataclasses.replace(spec, user="", env=plain_env(spec))
        handle = await self.launch(outside, [*self._program, "start", "--attach", name], "/")
        while (state := await self._state(name)).get("Status") == "created" and self.is_alive(handle):  # noqa: ASYNC110
            await asyncio.sleep(_LOOK_SECONDS)
        if state.get("Error"):
            await self.wait(handle)
            raise DriverError(f"Failed to start container {name}: {state['Error']}")
        return handle

    async def wait(self, handle: TaskHandle) -> ExitResult:
        """Return how the container ended, and remove it."""
        if not handle.task_id:
            return ExitResult(known=False)
        name = name_of(handle.task_id)
        with contextlib.suppress(OSError):
            self._cgroups[handle.task_id] = Cgroup.of_process((await self._state(name)).get("Pid", 0))
        result = await super().wait(handle)
        self._cgroups.pop(handle.task_id, None)
        state = await self._state(name)
        await self._remove(name)
        if state.get("Status") != "exited":
            return result if not result.successful or not state else ExitResult(known=False)
        return ExitResult(state["ExitCode"], oom_killed=state["OOMKilled"])

    def signal(self, handle: TaskHandle, number: int) -> None:
        """Send signal *number* to the container."""

        async def send() -> None:
            path, chosen = f"/containers/{name_of(handle.task_id)}", str(int(number))
            with contextlib.suppress(DriverError):
                if number == OWN_STOP_SIGNAL:
                    chosen = json.loads(await self._ask("GET", f"{path}/json"))["Config"].get("StopSignal") or "SIGTERM"
                await self._ask("POST", f"{path}/kill", params={"signal": chosen})

        self._signals.add(task := asyncio.create_task(send(), name="client-docker-signal"))
        task.add_done_callback(self._signals.discard)

    def usages(self, handles: Sequence[TaskHandle]) -> dict[str, TaskUsage]:
        """Return the resource use of the containers of *handles*."""
        return {each.task_id: cgroup.usage() for each in handles if (cgroup := self._cgroups.get(each.task_id))}

    def command(self, handle: TaskHandle, spec: TaskSpec, words: Sequence[str], *, terminal: bool) -> Command:
        """Return the command that runs *words* in the container."""
        return [*self._program, "exec", "-it" if terminal else "-i", name_of(handle.task_id), *words], {
            "env": plain_env(spec)
        }

    async def start_sandbox(self, alloc_id: str) -> int:
        """Return the pid of an idle container without a network; Docker joins no other namespace. Raises DriverError."""
        name, image = sandbox_of(alloc_id), self._settings.infra_image
        if not (await self._state(name)).get("Running"):
            await self._pull(DockerConfig(image))
            await self._remove(name)
            body = {
                "Image": image,
                "Hostname": hostname_of(alloc_id),
                "OpenStdin": True,
                "HostConfig": {"NetworkMode": "none"},
            }
            await self._ask("POST", "/containers/create", params={"name": name}, json=body)
            await self._ask("POST", f"/containers/{name}/start")
        if not (pid := (await self._state(name)).get("Pid")):
            raise DriverError(f"the container of infra_image {image} has ended")
        return int(pid)

    async def stop_sandbox(self, alloc_id: str) -> None:
        """Remove the sandbox container."""
        await self._remove(sandbox_of(alloc_id))

    async def _pull(self, config: DockerConfig) -> None:
        image = config.image if ":" in config.image.rpartition("/")[2] else f"{config.image}:latest"
        if not config.force_pull and not image.endswith(":latest"):
            with contextlib.suppress(DriverError):
                await self._ask("GET", f"/images/{quote(image, safe='')}/json")
                return
        auth = {key.replace("_", ""): value for key, value in flat(config.auth).items()}
        headers = {"X-Registry-Auth": base64.urlsafe_b64encode(json.dumps(auth).encode()).decode()}
        try:
            seconds = parse_duration(config.image_pull_timeout)
            progress = await self._ask("POST", "/images/create", seconds, params={"fromImage": image}, headers=headers)
            problem = json.loads(progress.strip().rpartition(b"\n")[2]).get("error")
        except (DriverError, ValueError) as error:
            problem = error
        if problem:
            raise DriverError(f"Failed to pull `{image}`: {problem}")

    async def _state(self, name: str) -> dict[str, Any]:
        try:
            return dict(json.loads(await self._ask("GET", f"/containers/{name}/json"))["State"])
        except DriverError:
            return {}

    async def _remove(self, name: str) -> None:
        with contextlib.suppress(DriverError):
            await self._ask("DELETE", f"/containers/{name}", params={"force": "true", "v": "true"})

    async def _ask(self, method: str, path: str, seconds: float = CALL_SECONDS, **options: Any) -> bytes:
        try:
            async with (
                aiohttp.ClientSession(
                    connector=aiohttp.UnixConnector(self._socket), timeout=aiohttp.ClientTimeout(seconds)
                ) as session,
                session.request(method, f"http://docker{path}", **options) as answer,
            ):
                body = await answer.read()
            if answer.status < 400:
                return body
            problem = json.loads(body).get("message")
        except (OSError, ValueError, aiohttp.ClientError) as error:
            problem = str(error) or f"no answer within {seconds:g} s"
        raise DriverError(f"docker: {problem}")
