"""Keeps the services of one agent and its tasks in Consul.

Each round compares what Consul has with what is wanted, so Consul may be away, lose its data or be changed by hand.
Services carry their owner's name, so several agents can share a Consul agent.
"""

import asyncio
import contextlib
import hashlib
import logging
from collections.abc import Iterable
from typing import Any

import msgspec

from agent.consul.api import ConsulApi, ConsulError
from agent.model.base import Model
from telemetry.catalogue import consul as catalogue
from telemetry.metrics.recorder import Recorder

ROUND_SECONDS = 2.0
_OWNER, _HASH = "outrider-agent", "outrider-hash"

Registration = dict[str, Any]
"""The body of /v1/agent/service/register."""


class CheckState(Model, frozen=True):
    """A check's last result: "passing", "warning" or "critical"."""

    status: str
    output: str = ""
    service_id: str = ""


class _Service(Model, frozen=True):
    meta: dict[str, str] | None = None


class Registrar:
    """The services of the agent *owner*. Belongs to one event loop."""

    def __init__(self, api: ConsulApi, owner: str, recorder: Recorder) -> None:
        self.api = api
        self.checks: dict[str, CheckState] = {}
        """By id; empty while Consul does not answer."""
        self.trouble = ""
        """Why the last round failed."""
        self._owner = owner
        self._has_run = False
        self._recorder = recorder
        self._logger = logging.getLogger("consul.sync")
        self._wanted: dict[str, list[Registration]] = {}
        self._changed = asyncio.Event()

    def want(self, source: str, services: Iterable[Registration]) -> None:
        """Replace the services of *source*: the agent, or an allocation."""
        marked = [each | {"Meta": each["Meta"] | self._marks(each)} for each in services]
        if marked != self._wanted.pop(source, []):
            self._changed.set()
        if marked:
            self._wanted[source] = marked

    async def run(self) -> None:
        """Sync periodically until cancelled."""
        self._has_run = True
        while True:
            self._changed.clear()
            await self.sync()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(ROUND_SECONDS):
                    await self._changed.wait()

    async def close(self, source: str) -> None:
        """Remove the services of *source*; those of tasks that keep running stay. After a failed start, touch nothing."""
        if self._has_run:
            self.want(source, ())
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self.sync(), ROUND_SECONDS)
        await self.api.close()

    async def sync(self) -> None:
        """Sync once, and log when an error appears, changes or clears."""
        try:
            trouble = await self._round()
        except ConsulError as error:
            trouble, self.checks = str(error), {}
        if trouble:
            self._recorder.add(catalogue.SYNC_FAILURE)
        if trouble and trouble != self.trouble:
            self._logger.warning("services in Consul are not updated; tasks keep running: reason=%r", trouble)
        elif self.trouble and not trouble:
            self._logger.info("services in Consul are up to date")
        self.trouble = trouble

    async def _round(self) -> str:
        """Return the first refusal. A service that Consul refuses does not hold up the others."""
        known = await self.api.get("/v1/agent/services", dict[str, _Service])
        self.checks = await self.api.get("/v1/agent/checks", dict[str, CheckState])
        ours = {
            key: each.meta.get(_HASH)
            for key, each in known.items()
            if each.meta and each.meta.get(_OWNER) == self._owner
        }
        wanted = {each["ID"]: each for some in self._wanted.values() for each in some}
        refusals = [await self._put(f"deregister/{key}", key) for key in ours.keys() - wanted.keys()]
        for key, each in wanted.items():
            if ours.get(key) != each["Meta"][_HASH] or any(
                check["CheckID"] not in self.checks for check in each["Checks"]
            ):
                refusals.append(await self._put("register", key, each))
        self._recorder.set(catalogue.SERVICES, len(wanted))
        self._recorder.set(catalogue.CHECKS, sum(len(each["Checks"]) for each in wanted.values()))
        return next(filter(None, refusals), "")

    async def _put(self, path: str, key: str, body: Registration | None = None) -> str:
        try:
            await self.api.put(
                f"/v1/agent/service/{path}", body, **({"replace-existing-checks": "true"} if body else {})
            )
        except ConsulError as error:
            if not error.status:
                raise
            return f"service {key}: {error}"
        done = "registrations" if body else "deregistrations"
        checks = len(body["Checks"]) if body else sum(each.service_id == key for each in self.checks.values())
        self._recorder.add(catalogue.CHANGES, expansion=f"service_{done}")
        if checks:
            self._recorder.add(catalogue.CHANGES, checks, expansion=f"check_{done}")
        return ""

    def _marks(self, service: Registration) -> dict[str, str]:
        digest = hashlib.sha256(msgspec.json.encode(service, order="deterministic")).hexdigest()[:16]
        return {"external-source": "nomad", _OWNER: self._owner, _HASH: digest}
