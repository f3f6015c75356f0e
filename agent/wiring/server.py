"""Builds and starts a server from the agent's configuration: bootstrap, Raft, gossip, the server, its metrics.

A client never imports this file, and so loads no Raft.
"""

import asyncio
import logging
from collections.abc import Callable
from functools import partial

from agent.config.schema import ALL_SCHEDULERS, AgentConfig
from agent.consensus.engine_parts import Compaction
from agent.consensus.pysyncobj_replicator import PysyncobjReplicator, RaftSettings
from agent.consensus.replicator import Peer
from agent.errors import ConfigError
from agent.metrics.collection import Collection
from agent.metrics.server_gauges import Observed, ServerObserver
from agent.server.server import ServerAgent, ServerIdentity
from agent.shared.data_dir import DataDir
from agent.shared.tasks import Tasks
from agent.tls.contexts import TlsKeeper
from agent.wiring.bootstrap import bootstrap_of
from agent.wiring.gossip import gossip_of
from telemetry.catalogue import outrider
from telemetry.metrics.registry import Registry
from telemetry.shared.clock import Clock


class ServerWiring:
    """*fail* stops the agent with a reason. Raises ConfigError if the server's files cannot be used."""

    def __init__(
        self,
        config: AgentConfig,
        server_id: str,
        version: str,
        data_dir: DataDir,
        tls: TlsKeeper | None,
        clock: Clock,
        registry: Registry,
        fail: Callable[[str], None],
    ) -> None:
        self._config, self._clock, self._registry, self._fail = config, clock, registry, fail
        self._loop = asyncio.get_running_loop()
        peer = Peer(server_id, config.name, config.advertise.raft, config.advertise.rpc)
        self._bootstrap = bootstrap_of(config, peer, data_dir.server)
        raft = RaftSettings(
            me=peer,
            bind_address=f"{config.addresses.raft}:{config.ports.raft}",
            data_dir=data_dir.server,
            raft_multiplier=float(config.server.raft_multiplier),
            region=config.region,
            compaction=Compaction(config.server.raft_snapshot_threshold, config.server.raft_trailing_logs),
            tls=tls,
            deferred=True,
        )
        make_replicator = partial(
            PysyncobjReplicator,
            raft.with_peers(self._bootstrap.peers) if self._bootstrap.has_begun else raft,
            recorder=registry,
            clock=clock,
            logger=logging.getLogger("nomad.raft"),
            on_failure=self._on_raft_failure,
        )
        self.gossip = gossip_of(config, peer, version, data_dir.server, clock, registry, fail)
        identity = ServerIdentity(peer, config.advertise.serf, version)
        self.server = ServerAgent(config, identity, make_replicator, clock, registry, tls=tls, gossip=self.gossip)

    async def start(self, tasks: Tasks, collection: Collection) -> None:
        """Start the server, look for its cluster if it has none, and add its metrics; raises ConfigError."""
        config, server, registry = self._config, self.server, self._registry
        await server.start()
        self._bootstrap.tell(self.gossip)
        if not self._bootstrap.has_begun:
            tasks.spawn("bootstrap", self._find_cluster)
        # Histograms start at zero, so that the first observation shows as an increase.
        registry.declare(outrider.PLAN_DURATION_SECONDS, (config.name,))
        registry.declare(outrider.RAFT_COMMIT_DURATION_SECONDS, (config.name,))
        for scheduler in ALL_SCHEDULERS:
            registry.declare(outrider.EVALUATION_DURATION_SECONDS, (config.name, scheduler))
        observed = Observed(
            config.name, server.status, lambda: server.replicated.state, server.duties, server.workers,
            float(config.server.raft_multiplier), not config.telemetry.disable_dispatched_job_summary_metrics,
            config.telemetry.in_memory_collection_interval_seconds, lambda: server.replication.age_seconds,
        )  # fmt: skip
        observer = ServerObserver(observed, self._clock, registry)
        registry.register_sampler(observer.sample, "server")
        registry.register_sampler(lambda: self.gossip.sample(config.name), "gossip")
        collection.parts += [observer.collect, server.health.collect, server.replicator.collect]

    async def _find_cluster(self) -> None:
        try:
            await self._bootstrap.run(self.gossip, self.server.replicator)
        except (ConfigError, OSError) as error:
            self._fail(str(error))

    def _on_raft_failure(self, reason: str) -> None:
        self._loop.call_soon_threadsafe(self._fail, f"the Raft thread stopped: {reason}")
