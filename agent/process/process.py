"""One agent process: wires server, client, HTTP API and telemetry, and runs them until a signal.

The event loop does all I/O. Raft, schedulers and drivers have their own threads.
"""

import asyncio
import logging
import os
import random
import signal
import ssl
import sys
import threading
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from importlib.metadata import version as distribution_version
from typing import TYPE_CHECKING, Any, NoReturn

from agent.acl.remembered import RememberedRights
from agent.acl.rights import Rights
from agent.client.alloc_files import AllocFiles
from agent.config.load import LoadedConfig
from agent.config.schema import AgentConfig
from agent.consul.agents import own_services
from agent.consul.api import ConsulApi
from agent.consul.registrar import Registrar
from agent.errors import ConfigError, NoClusterLeader, OutriderError, PermissionDenied
from agent.http.api import AgentHealth, AllocTasks, HealthCheck
from agent.http.server import HttpServer
from agent.metrics.bodies import MetricsBodies
from agent.metrics.collection import Collection
from agent.metrics.machine import machine_stats
from agent.model.base import AllocID
from agent.process import banner, certificates
from agent.process.discovery import discover, sources_of
from agent.process.self_info import config_body, runtime_stats, server_stats
from agent.rpc import methods as m
from agent.rpc.caller import Caller
from agent.rpc.client import RpcClient
from agent.shared import logs, pauses
from agent.shared.data_dir import DataDir
from agent.shared.tasks import Tasks
from agent.tls.contexts import TlsKeeper
from telemetry.catalogue import outrider
from telemetry.metrics.filters import Filters
from telemetry.metrics.process import Process
from telemetry.metrics.registry import Registry, Sampled
from telemetry.shared.clock import SystemClock
from telemetry.sinks.choose import check_datadog, lost, senders
from telemetry.sinks.pushing import PushingRegistry
from telemetry.sinks.sender import Sender

if TYPE_CHECKING:
    from agent.client.node import ClientAgent
    from agent.gossip.service import Gossip
    from agent.server.server import ServerAgent

SWITCH_INTERVAL_SECONDS = 0.002
"""How long a busy thread may hold the interpreter while the Raft thread waits. With four busy threads, Raft waits 40 ms
at the 99th percentile, and 100 ms with Python's default of 5 ms. With 0.5 ms, the switches cost a seventh of all writes."""

HEALTH_SECONDS = 5.0
"""How long a health check waits for a leader, as Nomad's."""

START_GRACE_SECONDS = 1.0
"""How long the start may continue after a signal."""

LEAVE_SECONDS = 5.0
"""Leaving may take this long. Then the agent stops anyway."""


class AgentProcess:
    """The parts of one agent, and what the HTTP API can ask it (`http.api.AgentApi`)."""

    def __init__(self, loaded: LoadedConfig) -> None:
        self._config = loaded.config
        self._tls = TlsKeeper(loaded.tls) if loaded.tls is not None else None
        self._rpc_tls = self._tls if loaded.config.tls.rpc else None
        self._clock = SystemClock()
        self._logger = logging.getLogger("agent")
        self._sinks = senders(self._config.telemetry)
        self._registry = _registry(self._config, self._clock, self._sinks)
        self._metrics = MetricsBodies(self._registry)
        self._tasks = Tasks(self._logger, self._registry)
        self._process = Process(self._clock)
        server = self._config.server
        self._data_dir = DataDir(self._config.data_dir, server.data_dir, serves=server.enabled)
        self.server_id = self._data_dir.server_id() if server.enabled else ""
        self._server: ServerAgent | None = None
        self._gossip: Gossip | None = None
        self._client: ClientAgent | None = None
        self._consul: Registrar | None = None
        self._remote: RpcClient | None = None
        acl = self._config.acl
        ttl_seconds = (
            0.0 if server.enabled else min(acl.token_ttl_seconds, acl.policy_ttl_seconds, acl.role_ttl_seconds)
        )
        self._rights = RememberedRights(ttl_seconds, self._clock)
        self.acl_enabled = acl.enabled
        self._http: list[HttpServer] = []
        self._collection = Collection(self._registry, self._clock, self._config.telemetry.collection_interval_seconds)
        self.version = distribution_version("outrider")
        self.failed: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        """Set to the reason when the agent cannot continue."""

    # --- lifecycle ------------------------------------------------------------------------------------------------

    def exit_at_once(self) -> NoReturn:
        """End the process without stopping its parts. The temporary directory of -dev is removed first."""
        self._data_dir.remove_if_temporary()
        os._exit(1)

    async def start(self) -> None:
        """Start sinks, server, client, HTTP and collection, in this order.

        Raises ConfigError that says what is not available.
        """
        await self._start_sinks()
        if self._config.consul.enabled:
            self._consul = Registrar(
                ConsulApi(self._config.consul), f"{self._config.name}.{self.region}", self._registry
            )
        if self._config.server.enabled:
            await self._start_server()
        if self._config.client.enabled:
            await self._prepare_client()
        await self._start_http()
        if self._client is not None:
            await self._client.start()
        if self._consul is not None:
            # Start only after the client has restored its tasks: an earlier sync would remove their services.
            self._consul.want("agent", own_services(self._config))
            self._tasks.spawn("consul-sync", self._consul.run, restart=True)
        self._registry.register_sampler(self._sample, "agent")
        self._registry.register_sampler(self._process.sample, "process")
        self._process.watch_collections()
        if self._tls is not None:
            keeper = self._tls
            self._collection.parts.append(lambda: certificates.emit(self._registry, keeper.current, self._clock))
        self._collection.parts.append(lambda: self._process.record_runtime(self._registry, len(asyncio.all_tasks())))
        if isinstance(self._registry, PushingRegistry):
            self._collection.parts.append(self._registry.push_sampled)
        self._tasks.spawn("agent-collection", self._collection.run, restart=True)

    async def stop(self, *, leave: bool) -> None:
        """Stop all parts. With *leave*, first hand over the leadership and leave the cluster."""
        await self._tasks.cancel()
        if leave:
            await self._leave()
        for http in self._http:
            await http.stop()
        if self._client is not None:
            await self._client.stop(leave)
        if self._server is not None:
            await self._server.stop()
        if self._remote is not None:
            await self._remote.close()
        if self._consul is not None:
            await self._consul.close("agent")
        await asyncio.gather(*(asyncio.to_thread(sink.close) for sink in self._sinks))
        self._data_dir.close()

    async def _start_sinks(self) -> None:
        try:
            await asyncio.to_thread(check_datadog, self._config.telemetry)
        except ValueError as error:
            raise ConfigError(f"{error}.") from error
        for sink in self._sinks:
            sink.start()
        self._registry.register_sampler(lambda: lost(self._sinks), "sinks")

    async def _leave(self) -> None:
        if self._server is None:
            return
        self._logger.info("server leaving")
        try:
            async with asyncio.timeout(LEAVE_SECONDS):
                await self._server.leave()
        except (TimeoutError, OutriderError) as error:
            self._logger.warning("leadership not handed over: reason=%r", error)

    def _fail(self, reason: str) -> None:
        if not self.failed.done():
            self.failed.set_result(reason)

    async def _start_server(self) -> None:
        with pauses.unchecked():
            from agent.wiring.server import ServerWiring  # noqa: PLC0415 - a client needs no Raft

        wiring = ServerWiring(
            self._config,
            self.server_id,
            self.version,
            self._data_dir,
            self._rpc_tls,
            self._clock,
            self._registry,
            self._fail,
        )
        self._server, self._gossip = wiring.server, wiring.gossip
        await wiring.start(self._tasks, self._collection)
        self._discover(lambda: wiring.server.status().leader is None, wiring.gossip.join)

    def _discover(self, lacks: Callable[[], bool], use: Callable[[list[str]], Awaitable[object]]) -> None:
        if sources := sources_of(self._config, self._consul.api if self._consul else None):
            self._tasks.spawn("agent-discovery", partial(discover, sources, lacks, use), restart=True)

    async def _prepare_client(self) -> None:
        with pauses.unchecked():
            from agent.client.node import ClientAgent  # noqa: PLC0415
            from agent.client.servers import ServerPool  # noqa: PLC0415 - a server needs no drivers
            from agent.client.settings import settings_of  # noqa: PLC0415

        settings = settings_of(self._config, self._data_dir.path)
        logger = logging.getLogger("client")
        if self._server is not None:
            caller: Caller = self._server.caller
        else:
            self._remote = RpcClient(self._registry, logging.getLogger("client.rpc"), self._rpc_tls)
            caller = pool = ServerPool(
                settings.servers, self._remote, self._clock, random.Random(os.urandom(16)), logger
            )
            self._discover(lambda: not pool.connected(), pool.add)
        self._client = ClientAgent(settings, caller, self._registry, self._clock, logger, consul=self._consul)
        self._registry.register_sampler(self._client.sample, "client")
        self._collection.parts.append(self._client.collect)

    async def _start_http(self) -> None:
        for host in self._config.addresses.http:
            tls = self._tls if self._config.tls.http else None
            http = HttpServer(self, host, self._config.ports.http, self._registry, logging.getLogger("http"), tls=tls)
            await http.start()
            self._http.append(http)
            self._collection.parts.append(http.emit)

    def state_size(self) -> int:
        """Return how many items the server's state has; thread-safe."""
        return 0 if self._server is None else self._server.replicated.state.size

    def _sample(self) -> list[Sampled]:
        roles = [name for name, on in (("server", self.is_server), ("client", self.is_client)) if on]
        labels = (self.version, "+".join(roles), self._config.name, self._config.datacenter)
        return [
            Sampled(outrider.AGENT_INFO, 1.0, labels),
            Sampled(outrider.GC_LONGEST_PAUSE_SECONDS, self._process.longest_pause_seconds),
        ]

    def reload(self, loaded: LoadedConfig, read: certificates.Read) -> Callable[[], object]:
        """Return the SIGHUP handler. It starts a reload that uses *read*, and returns at once."""
        reload = certificates.CertificateReload(loaded, self._tls, read, self._logger)
        return lambda: self._tasks.spawn("agent-reload", reload.run)

    # --- what the HTTP API asks -----------------------------------------------------------------------------------

    @property
    def caller(self) -> Caller:
        """The RPC caller: this agent's server, or the servers that its client knows."""
        if self._server is not None:
            return self._server.caller
        assert self._client is not None, "an agent is a server or a client"
        return self._client.caller

    async def rights(self, token: str, region: str) -> Rights:
        """Return what *token* may do in *region*; raises the errors of an RPC."""
        if self._server is not None and region == self.region:
            with suppress(PermissionDenied):  # a follower may not know a new token yet
                return self._server.context.who(m.Request(auth_token=token)).rights
        return await self._rights.of(self.caller, token, region)

    async def _members(self) -> list[dict[str, Any]]:
        if self._server is not None:
            return self._server.members()
        assert self._client is not None, "an agent is a server or a client"
        return (await self._client.own_caller.call(m.STATUS_MEMBERS, m.Request(self.region), HEALTH_SECONDS)).members

    @property
    def is_server(self) -> bool:
        """Whether the agent runs a server."""
        return self._config.server.enabled

    @property
    def is_client(self) -> bool:
        """Whether the agent runs a client."""
        return self._config.client.enabled

    @property
    def relay_tls(self) -> ssl.SSLContext | None:
        """TLS context for requests to other agents' HTTP APIs; None if this agent's API has no TLS."""
        return self._tls.current.https_client if self._tls is not None and self._config.tls.http else None

    def alloc_files(self, alloc_id: AllocID) -> AllocFiles | None:
        """Return the files of an allocation that this agent's client has, or None."""
        return self._client.alloc_files(alloc_id) if self._client is not None else None

    def alloc_tasks(self, alloc_id: AllocID) -> AllocTasks | None:
        """Return the tasks of an allocation that this agent's client has, or None."""
        return self._client.alloc_tasks(alloc_id) if self._client is not None else None

    async def alloc_stats(self, alloc_id: AllocID) -> dict[str, Any] | None:
        """Return the current resource use of an allocation that this agent's client runs, or None."""
        return await self._client.alloc_stats(alloc_id) if self._client is not None else None

    async def collect_allocs(self, node_id: str) -> bool:
        """Remove the directories of ended allocations; return False if the request is not for this client."""
        return self._client is not None and await self._client.collect_allocs(node_id)

    async def host_stats(self, node_id: str) -> dict[str, Any] | None:
        """Return the host's current resource usage, if the request names this client's node or no node."""
        return await self._client.host_stats(node_id) if self._client is not None else None

    @property
    def allows_exec(self) -> bool:
        """Whether operators may run commands in this client's tasks."""
        return not self._config.client.disable_remote_exec

    @property
    def region(self) -> str:
        """The region of the agent."""
        return self._config.region

    def self_info(self) -> dict[str, Any]:
        """Return the body of /v1/agent/self."""
        stats: dict[str, Any] = {"runtime": runtime_stats(threading.active_count(), os.cpu_count() or 1)}
        member: dict[str, Any] = {}
        if self._server is not None:
            stats["runtime"] = {
                **stats["runtime"],
                **machine_stats(self._config.server.data_dir or self._config.data_dir),
            }
            expect = self._config.server.bootstrap_expect
            serf = self._gossip.stats() if self._gossip is not None else {}
            regions = len(self._server.regions())
            stats.update(server_stats(self._server.status(), self._server.peer, expect, regions, serf))
            name = f"{self._config.name}.{self.region}"
            member = next((body for body in self._server.members() if body["Name"] == name), {})
        if self._client is not None:
            stats["client"] = self._client.stats()
        if self._consul is not None:
            stats["consul"] = {"address": self._config.consul.address, "status": self._consul.trouble or "ok"}
        return {"config": config_body(self._config, self.version), "member": member, "stats": stats}

    async def members(self) -> dict[str, Any]:
        """Return the body of /v1/agent/members."""
        return {
            "ServerName": self._config.name,
            "ServerRegion": self.region,
            "ServerDC": self._config.datacenter,
            "Members": await self._members(),
        }

    async def regions(self) -> list[str]:
        """Return the body of /v1/regions: a client asks a server."""
        from agent.server.members import regions_of  # noqa: PLC0415 - a client needs no gossip

        return regions_of(await self._members(), self.region)

    @property
    def gossip(self) -> Gossip | None:
        """The gossip of the agent's server; None on a client."""
        return self._gossip

    async def health(self) -> AgentHealth:
        """Return the health of server and client: a server must know a leader, a client must know servers."""
        server = await self._server_health() if self._server is not None else None
        client = None
        if self._client is not None:
            known = self._server is not None or bool(self._client.servers())
            client = HealthCheck(known, "ok" if known else "no known servers")
        return AgentHealth(server, client)

    async def _server_health(self) -> HealthCheck:
        try:
            answer = await self.caller.call(m.STATUS_LEADER, m.Request(region=self.region), HEALTH_SECONDS)
        except OutriderError as error:
            return HealthCheck(False, str(error))
        if answer.leader:
            return HealthCheck(True, "ok")
        trouble = "" if self._server is None else self._server.status().disk_trouble
        return HealthCheck(False, str(NoClusterLeader(trouble)))

    def known_servers(self) -> list[str]:
        """Return the gRPC addresses of the servers a client knows."""
        if self._client is not None:
            return self._client.servers()
        return self._server.servers() if self._server is not None else []

    async def metrics_prometheus(self, *, packed: bool) -> bytes | None:
        """Return all series as text, or None when `prometheus_metrics` is off."""
        return await self._metrics.text(packed=packed) if self._config.telemetry.prometheus_metrics else None

    async def metrics_json(self, *, packed: bool) -> bytes:
        """Return the last complete interval as Nomad's JSON."""
        return await self._metrics.json(packed=packed)


async def run(loaded: LoadedConfig, read: certificates.Read) -> int:
    """Run an agent until a signal and return the exit code. *read* reads the configuration again on SIGHUP.

    Prints the banner when everything listens. The first signal stops the agent; it leaves the cluster first if
    `leave_on_interrupt` or `leave_on_terminate` is set for that signal. A second signal ends the process at once.

    The exit code is 0 after leaving and after SIGTERM, which service managers use to stop a service, else 1. Raises
    ConfigError if the agent cannot start; then everything is stopped again.
    """
    sys.setswitchinterval(SWITCH_INTERVAL_SECONDS)
    aside = pauses.keep_short()
    config = loaded.config
    for line in banner.opening(loaded.files, loaded.warnings, exposed=banner.is_exposed(config)):
        print(line, flush=True)  # noqa: T201 - the banner is not a log
    log = logs.GatedLog(config.log_level, as_json=config.log_json)
    logger = logging.getLogger("agent")
    # Install the handlers first, so that a signal cannot leave anything running.
    first_signal = _first_signal()
    process = AgentProcess(loaded)
    aside.items = process.state_size
    asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, process.reload(loaded, read))
    await _start(process, first_signal)
    for line in [*banner.configuration(config, process.server_id, process.version), banner.STARTED, ""]:
        print(line, flush=True)  # noqa: T201
    log.release()
    await _either(first_signal, process.failed)
    if process.failed.done():
        logger.error(
            "the agent stops after a fatal error; fix the cause and start it again: reason=%s", process.failed.result()
        )
        await process.stop(leave=False)
        return 1
    received = first_signal.result()
    leave = (received is signal.SIGINT and config.leave_on_interrupt) or (
        received is signal.SIGTERM and config.leave_on_terminate
    )
    logger.info("caught signal: signal=%s leave=%s", received.name, leave)
    await process.stop(leave=leave)
    return 0 if leave or received is signal.SIGTERM else 1


async def _start(process: AgentProcess, first_signal: asyncio.Future[signal.Signals]) -> None:
    """Start *process*; raises ConfigError after stopping everything again.

    A signal does not interrupt the start, because complete parts stop more cleanly than half-started ones. If the start
    takes longer than START_GRACE_SECONDS, such as while reading a long log, the process exits at once: its files
    survive that.
    """
    starting = asyncio.create_task(process.start(), name="agent: start")
    await _either(starting, first_signal)
    if not starting.done():
        await asyncio.wait({starting}, timeout=START_GRACE_SECONDS)
        if not starting.done():
            process.exit_at_once()
    try:
        await starting
    except (ConfigError, OSError) as error:
        await process.stop(leave=False)
        if isinstance(error, OSError):
            raise ConfigError(f"the agent cannot be started: {error}") from error
        raise


async def _either(*futures: asyncio.Future[Any]) -> None:
    await asyncio.wait(futures, return_when=asyncio.FIRST_COMPLETED)


def _first_signal() -> asyncio.Future[signal.Signals]:
    """Handle the process's signals; return a future that gets the first one that stops the agent."""
    loop = asyncio.get_running_loop()
    received: asyncio.Future[signal.Signals] = loop.create_future()

    def stop(number: signal.Signals) -> None:
        if received.done():
            os._exit(1)
        received.set_result(number)

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGQUIT):
        loop.add_signal_handler(number, stop, number)
    # Until reloading is possible, ignore SIGHUP: by default it would end the process.
    loop.add_signal_handler(signal.SIGHUP, lambda: None)
    return received


def _registry(config: AgentConfig, clock: SystemClock, sinks: Sequence[Sender]) -> Registry:
    telemetry = config.telemetry
    host = config.name if telemetry.use_node_name else None if telemetry.disable_hostname else config.hostname
    filters = Filters.from_rules(telemetry.prefix_filter, filter_default=telemetry.filter_default)
    if not sinks:
        return Registry(clock, host, filters, frame=telemetry.frame)
    in_name = config.name if telemetry.use_node_name and telemetry.disable_hostname else ""
    return PushingRegistry(clock, host, filters, telemetry.frame, sinks=sinks, host_in_name=in_name)
