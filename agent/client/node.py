"""A client agent: wires fingerprints, registration, heartbeats, allocations and telemetry together."""

import asyncio
import logging
import os
import random
from contextlib import suppress
from functools import partial
from typing import Any

import msgspec

from agent.client import identity
from agent.client.alloc_dir import AllocDir
from agent.client.alloc_files import AllocFiles
from agent.client.alloc_stats import alloc_stats, host_stats
from agent.client.allocs import AllocSync
from agent.client.artifacts import remove_unfinished
from agent.client.context import RunnerContext
from agent.client.drivers.base import Driver
from agent.client.drivers.docker import Docker
from agent.client.drivers.exec import Exec
from agent.client.drivers.mock import MockDriver
from agent.client.drivers.raw_exec import RawExec
from agent.client.fingerprint import build
from agent.client.fingerprint.base import HostFiles
from agent.client.runner import AllocRunner
from agent.client.servers import ServerPool
from agent.client.settings import ClientSettings
from agent.client.state import StateStore
from agent.client.sync import NodeSync
from agent.client.telemetry import ClientTelemetry
from agent.client.volumes import Volumes
from agent.config.units import format_duration
from agent.consul.agents import attributes_of
from agent.consul.api import ConsulApi
from agent.consul.registrar import ROUND_SECONDS, Registrar
from agent.errors import ConfigError, OutriderError
from agent.model.alloc import Allocation
from agent.model.base import AllocID
from agent.model.blocks import CONSUL_ATTRIBUTE, VAULT_ATTRIBUTE
from agent.model.node import DriverInfo, Node
from agent.rpc.caller import Caller, WithToken, node_token
from agent.shared.tasks import Tasks
from agent.shared.times import rfc3339
from agent.vault.api import VaultApi
from telemetry.catalogue import client as catalogue
from telemetry.catalogue import outrider, vault
from telemetry.metrics.recorder import Recorder, timed
from telemetry.metrics.registry import Sampled
from telemetry.shared.clock import Clock

LEAVE_SECONDS = 3.0
"""How long a leaving client waits for the servers to accept its last reports."""

FLUSH_SECONDS = 0.5
"""How long a client waits for its last reports if it will restart and can resend them."""


class ClientAgent:
    """The client half of an agent; belongs to one event loop."""

    def __init__(
        self,
        settings: ClientSettings,
        caller: Caller,
        recorder: Recorder,
        clock: Clock,
        logger: logging.Logger,
        rng: random.Random | None = None,
        consul: Registrar | None = None,
    ) -> None:
        """*caller* reaches the servers: a `ServerPool`, or the server in the same process. Nothing starts yet."""
        self._settings = settings
        self._caller = caller
        self.own_caller = WithToken(
            caller, lambda: node_token(self._node.id, self._node.secret_id) if self._node else ""
        )
        """The caller for the client's own RPCs."""
        self._consul = consul
        self._vault: VaultApi | None = None
        self._recorder = recorder
        self._clock = clock
        self._made_at = clock.monotonic()
        self._logger = logger
        self._rng = rng or random.Random()
        self._background = Tasks(logger, recorder)
        raw_exec = RawExec(logger, enabled=settings.raw_exec_enabled, process_group=settings.raw_exec_process_group)
        self._drivers: dict[str, Driver] = {"raw_exec": raw_exec}
        isolating = Exec(logger, enabled=True)
        isolating.chroot = tuple(settings.chroot_env.items()) or isolating.chroot
        self._drivers |= {
            each.name: each for each in (isolating, Docker(logger, settings.docker)) if each.name in settings.drivers
        }
        if settings.mock_enabled:
            self._drivers["mock_driver"] = MockDriver()
        self._telemetry = ClientTelemetry(settings, self._drivers, recorder, clock)
        self._connected = 0
        self._node: Node | None = None
        self._sync: NodeSync | None = None
        self._heartbeats: asyncio.Task[None] | None = None
        self._allocs: AllocSync | None = None

    @property
    def caller(self) -> Caller:
        """The caller for RPCs to the servers; a client agent's HTTP API uses it too."""
        return self._caller

    def servers(self) -> list[str]:
        """Return the addresses of the servers that this client knows; empty if its own agent runs a server."""
        return self._caller.servers if isinstance(self._caller, ServerPool) else []

    def node(self) -> Node:
        """Return the node as the servers know it; only after start()."""
        assert self._node is not None
        assert self._sync is not None
        return msgspec.structs.replace(
            self._node, status=self._sync.node_status, scheduling_eligibility=self._sync.eligibility
        )

    async def start(self) -> None:
        """Fingerprint the host, find the tasks of an earlier agent, and start to register.

        Raises ConfigError if a directory cannot be used. Returns before the servers have answered.
        """
        if os.geteuid() != 0:
            self._logger.warning("client is not root: the exec driver, bridge networks and a task's user will not work")
        who = await asyncio.to_thread(self._prepare)
        self._node = await asyncio.to_thread(self._fingerprint, who)
        self._sync = NodeSync(
            self.node, self._settings.region, self.own_caller, self._clock, self._rng, self._logger, self._know_servers
        )
        if self._consul is not None:
            self._add_attributes({CONSUL_ATTRIBUTE: "true"})
            meeting = self._background.spawn("client-consul", partial(self._meet_consul, self._consul.api))
            await asyncio.wait([meeting], timeout=0.5)
        if self._settings.vault.enabled:
            self._vault = VaultApi(self._settings.vault)
            self._add_attributes({VAULT_ATTRIBUTE: "true"})
            self._background.spawn("client-vault", partial(self._vault.watch, self._add_attributes), restart=True)
        self._allocs = AllocSync(who.node_id, self.own_caller, self._context(), self._rng)
        self._allocs.restore()
        self._sync.on_registered(self._allocs.begin_anew)
        self._heartbeats = self._background.spawn("client-heartbeat", self._sync.run, restart=True)
        self._background.spawn("client-watch-allocs", self._watch, restart=True)
        self._background.spawn("client-push-allocs", self._push, restart=True)

    async def stop(self, leave: bool) -> None:
        """Stop. Tasks keep running, and the next agent of this data directory finds them.

        With *leave*, and under -dev, tasks are stopped and the servers learn that the node is down, so that its work
        moves at once. The next agent runs again what the servers have not moved.
        """
        if self._sync is None or self._allocs is None or self._heartbeats is None:
            return
        if leave or self._settings.dev:
            await self._allocs.stop_all(self._settings.kill_timeout_max_seconds + LEAVE_SECONDS)
        try:
            if self._sync.status().registered:
                await self._allocs.flush(LEAVE_SECONDS if leave else FLUSH_SECONDS)
                if leave:
                    self._heartbeats.cancel()  # A later heartbeat would make the node ready again.
                    await self._sync.leave(LEAVE_SECONDS)
        except OutriderError as error:
            self._logger.warning("cannot notify the servers of the shutdown: reason=%s", error)
        self._allocs.detach()
        await self._background.cancel()
        if self._vault is not None:
            await self._vault.close()

    async def collect(self) -> None:
        """Record a client's metrics; called once per collection interval."""
        # A client with a server in the same agent calls it directly.
        self._connected = self._caller.connected() if isinstance(self._caller, ServerPool) else 1
        if self._allocs is not None:
            await self._telemetry.collect(self.node(), self._allocs.runners)

    def sample(self) -> tuple[Sampled, ...]:
        """Return the current `outrider_*` series of a client; thread-safe, and valid before start()."""
        age, ttl, me = None, 0.0, (self._settings.node_name,)
        if self._sync is not None:
            status = self._sync.status()
            age, ttl = status.last_heartbeat_age_seconds, status.ttl_seconds
        if age is None:
            age = self._clock.monotonic() - self._made_at
        return (
            Sampled(outrider.CLIENT_LAST_HEARTBEAT_SECONDS, age, me),
            Sampled(outrider.CLIENT_HEARTBEAT_TTL_SECONDS, ttl, me),
            Sampled(outrider.CLIENT_SERVERS_CONNECTED, float(self._connected), me),
            *(self._sample_vault(self._vault, me) if self._vault else ()),
        )

    @staticmethod
    def _sample_vault(api: VaultApi, me: tuple[str]) -> tuple[Sampled, ...]:
        return Sampled(vault.UP, float(api.is_up), me), Sampled(vault.FAILING, float(len(api.failing)), me)

    def alloc_files(self, alloc_id: AllocID) -> AllocFiles | None:
        """Return the files of an allocation that this client runs or ran, or None."""
        if self._allocs is None or alloc_id not in self._allocs.runners:
            return None
        return AllocFiles(AllocDir.of(self._settings.alloc_dir, alloc_id), self._recorder, self._clock)

    def alloc_tasks(self, alloc_id: AllocID) -> AllocRunner | None:
        """Return the runner of an allocation that this client runs or ran, or None."""
        return self._allocs.runners.get(alloc_id) if self._allocs is not None else None

    async def alloc_stats(self, alloc_id: AllocID) -> dict[str, Any] | None:
        """Return the current resource use of an allocation's tasks, in the API's shape, or None if it is not here."""
        runner = self.alloc_tasks(alloc_id)
        if runner is None:
            return None
        with timed(self._recorder, catalogue.ALLOCATIONS_STATS, self._clock):
            return await alloc_stats(runner.handles(), self._drivers, self.node(), self._clock)

    async def collect_allocs(self, node_id: str) -> bool:
        """Remove the directories of ended allocations; return False if *node_id* names another node."""
        if self._allocs is None or node_id not in {"", self.node().id}:
            return False
        for runner in list(self._allocs.runners.values()):
            if runner.is_collectable:
                await asyncio.to_thread(runner.remove_files)
        return True

    async def host_stats(self, node_id: str) -> dict[str, Any] | None:
        """Return the current resource use of the host, or None if *node_id* names another node."""
        if self._node is None or node_id not in {"", self._node.id}:
            return None
        with timed(self._recorder, catalogue.CLIENT_STATS_STATS, self._clock):
            return await host_stats(self._node, str(self._settings.alloc_dir), self._clock)

    def stats(self) -> dict[str, str]:
        """Return what `GET /v1/agent/self` shows under stats.client, with Nomad's keys."""
        if self._sync is None or self._allocs is None or self._node is None:
            return {}
        status = self._sync.status()
        age = status.last_heartbeat_age_seconds
        return {
            "node_id": self._node.id,
            "known_servers": ",".join(sorted(self.servers())),
            "num_allocations": str(len(self._allocs.runners)),
            "last_heartbeat": "never" if age is None else format_duration(age),
            "heartbeat_ttl": format_duration(status.ttl_seconds),
            "heartbeat_failures": str(status.failures),
            "task_failures": str(self._background.failures),
        }

    # --- the parts

    def _prepare(self) -> identity.Identity:
        """Make the directories and the identity; blocks."""
        who = identity.load_or_make(self._settings.state_dir)
        try:
            # Tasks that run as other users need to pass through; only the owner may list.
            self._settings.alloc_dir.mkdir(parents=True, exist_ok=True, mode=0o711)
            remove_unfinished(self._settings.alloc_dir)
        except OSError as error:
            raise ConfigError(
                f"client.alloc_dir: cannot use {self._settings.alloc_dir}: {error.strerror}; make it writable for the agent's user"
            ) from error
        for name, volume in self._settings.host_volumes.items():
            if volume.path is None or not volume.path.is_absolute() or not volume.path.exists():
                raise ConfigError(
                    f'client.host_volume "{name}": path is {volume.path}; name an absolute path that exists'
                )
        return who

    def _fingerprint(self, who: identity.Identity) -> Node:
        """Fingerprint this host and return its node; blocks."""
        now = rfc3339(self._clock.wall())
        drivers: dict[str, DriverInfo] = {name: driver.fingerprint(now) for name, driver in self._drivers.items()}
        found = build.findings(self._settings, HostFiles())
        node = build.node_of(self._settings, who.node_id, who.secret_id, found, drivers)
        healthy = sorted(name for name, info in drivers.items() if info.healthy)
        self._logger.info(
            "host fingerprinted: node=%s name=%s cpu=%dMHz memory=%dMB disk=%dMB drivers=%s",
            node.id,
            node.name,
            node.node_resources.cpu.cpu_shares,
            node.node_resources.memory.memory_mb,
            node.node_resources.disk.disk_mb,
            ",".join(healthy) or "none",
        )
        return node

    async def _meet_consul(self, api: ConsulApi) -> None:
        while True:
            with suppress(OutriderError):  # the registrar reports it
                return self._add_attributes(await attributes_of(api))
            await asyncio.sleep(ROUND_SECONDS)

    def _add_attributes(self, attributes: dict[str, str]) -> None:
        assert self._node is not None
        assert self._sync is not None
        self._node = msgspec.structs.replace(self._node, attributes=self._node.attributes | attributes)
        self._sync.register_again()

    def _context(self) -> RunnerContext:
        return RunnerContext(
            settings=self._settings,
            drivers=self._drivers,
            store=StateStore(self._settings.state_dir, self._logger),
            node=self.node,
            clock=self._clock,
            rng=self._rng,
            logger=self._logger,
            background=self._background,
            caller=self.own_caller,
            volumes=Volumes(self._settings, self.own_caller, self._logger),
            consul=self._consul,
            vault=self._vault,
            recorder=self._recorder,
            on_change=self._changed,
            on_tally=self._telemetry.tally,
            on_hook=lambda alloc, hook, seconds: self._telemetry.hook(self.node(), alloc, hook, seconds),
        )

    def _changed(self, alloc: Allocation) -> None:
        if self._allocs is not None:
            self._allocs.queue(alloc)

    def _know_servers(self, addresses: list[str]) -> None:
        if isinstance(self._caller, ServerPool):
            self._caller.refresh(addresses)

    async def _watch(self) -> None:
        assert self._sync is not None
        assert self._allocs is not None
        await self._sync.registered.wait()
        await self._allocs.watch()

    async def _push(self) -> None:
        assert self._sync is not None
        assert self._allocs is not None
        await self._sync.registered.wait()
        await self._allocs.push()
