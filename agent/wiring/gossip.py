"""Builds an agent's gossip service from its configuration. Shell."""

import os
import random
from collections.abc import Callable
from pathlib import Path

from agent.config.addresses import expected_servers, server_addresses
from agent.config.schema import AgentConfig
from agent.consensus.replicator import Peer
from agent.consensus.wal_replay import read_vote
from agent.gossip.bootstrap import CLUSTER_TAG
from agent.gossip.service import Gossip, GossipSettings
from agent.gossip.timings import PROFILES, WAN
from agent.server.members import server_tags
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

KEYRING_FILE = "serf.keyring"
"""In the server's directory, as in Nomad."""

KNOWN_FILE = Path("serf") / "local.snapshot"
"""In the server's directory, where Nomad has it too."""


def gossip_of(
    config: AgentConfig,
    peer: Peer,
    version: str,
    folder: Path | None,
    clock: Clock,
    recorder: Recorder,
    on_given_up: Callable[[str], None],
) -> Gossip:
    """Return the gossip of the server that is *peer*; raises ConfigError as `gossip_settings`, and for a wrong keyring."""
    settings = gossip_settings(config, peer, version, folder)
    return Gossip(settings, random.Random(os.urandom(16)), clock, recorder, on_given_up=on_given_up)


def gossip_settings(config: AgentConfig, peer: Peer, version: str, folder: Path | None) -> GossipSettings:
    """Return the gossip settings of the server *peer*. It keeps its state in *folder*; None keeps none.

    Raises ConfigError if the vote file is damaged.
    """
    server = config.server
    return GossipSettings(
        name=f"{config.name}.{config.region}",
        region=config.region,
        bind_host=config.addresses.serf,
        bind_port=config.ports.serf,
        advertise=config.advertise.serf,
        tags={
            **server_tags(peer, config.region, config.datacenter, version, expected_servers(config)),
            **_cluster_tag(folder),
        },
        join=tuple(address.serf for address in server_addresses(config) if not address.is_self),
        retry_interval_seconds=server.server_join.retry_interval_seconds,
        retry_max=server.server_join.retry_max,
        near=PROFILES[server.gossip_timings],
        far=WAN,
        label=server.gossip_label,
        encrypt=server.encrypt,
        keyring_file=folder and folder / KEYRING_FILE,
        known_file=folder and folder / KNOWN_FILE,
        rejoin_after_leave=server.rejoin_after_leave,
    )


def _cluster_tag(folder: Path | None) -> dict[str, str]:
    """Return the tag with the id of the cluster that the log belongs to.

    It is sent from the first message on. Otherwise the leader could add a server of another cluster before its tag
    arrives.
    """
    cluster_id = "" if folder is None else read_vote(folder / "raft").cluster_id
    return {CLUSTER_TAG: cluster_id} if cluster_id else {}
