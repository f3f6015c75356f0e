"""A client's settings from the agent's configuration, with all paths and switches resolved."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from agent.config.options import PROCESS_GROUP, is_allowed
from agent.config.schema import (
    AgentConfig,
    ArtifactLimits,
    DockerSettings,
    HostNetwork,
    Reserved,
    StaticVolume,
    TemplateLimits,
    VaultSettings,
)

KILL_TIMEOUT_MAX_SECONDS = 30.0
"""The longest kill timeout. Source: Nomad, client.max_kill_timeout."""

DEFAULT_RPC_PORT = 4647


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientSettings:
    """The settings of one client; a total of 0 means the fingerprinted value."""

    node_name: str
    alloc_dir: Path
    state_dir: Path
    region: str = "global"
    datacenter: str = "dc1"
    node_class: str = ""
    node_pool: str = "default"
    meta: Mapping[str, str] = field(default_factory=dict)
    servers: tuple[str, ...] = ()
    http_addr: str = ""
    tls_enabled: bool = False
    network_interface: str = ""
    cpu_total_compute: int = 0
    memory_total_mb: int = 0
    reserved: Reserved = field(default_factory=Reserved)
    raw_exec_enabled: bool = False
    raw_exec_process_group: bool = False
    mock_enabled: bool = False
    kill_timeout_max_seconds: float = KILL_TIMEOUT_MAX_SECONDS
    publish_allocation_metrics: bool = False
    publish_node_metrics: bool = False
    disable_hook_metrics: bool = False
    metadata_as_labels: bool = False
    metadata_keys: tuple[str, ...] = ()
    dev: bool = False
    drivers: tuple[str, ...] = ()
    """The drivers among exec and docker that the operator has not disabled."""
    docker: DockerSettings = field(default_factory=DockerSettings)
    chroot_env: Mapping[str, str] = field(default_factory=dict)
    artifact: ArtifactLimits = field(default_factory=ArtifactLimits)
    secrets_tmpfs: bool = True
    template: TemplateLimits = field(default_factory=TemplateLimits)
    host_volumes: Mapping[str, StaticVolume] = field(default_factory=dict)
    host_volumes_dir: Path | None = None
    host_networks: Mapping[str, HostNetwork] = field(default_factory=dict)
    dynamic_ports: tuple[int, int] = (20_000, 32_000)
    vault: VaultSettings = field(default_factory=VaultSettings)


def settings_of(config: AgentConfig, data_dir: Path) -> ClientSettings:
    """Return the client's settings in *config*; *data_dir* is the agent's, temporary under -dev."""
    client = config.client
    return ClientSettings(
        node_name=config.name or config.hostname,
        alloc_dir=client.alloc_dir or data_dir / "alloc",
        state_dir=client.state_dir or data_dir / "client",
        region=config.region,
        datacenter=config.datacenter,
        node_class=client.node_class,
        node_pool=client.node_pool,
        meta=client.meta,
        servers=(*client.servers, *client.server_join.retry_join, *client.server_join.start_join),
        http_addr=config.advertise.http,
        tls_enabled=config.tls.http,
        network_interface=client.network_interface,
        cpu_total_compute=client.cpu_total_compute,
        memory_total_mb=client.memory_total_mb,
        reserved=client.reserved,
        raw_exec_enabled=config.raw_exec_enabled,
        raw_exec_process_group=client.options.get(PROCESS_GROUP, "").lower() in {"1", "true"},
        mock_enabled=client.options.get("driver.mock_driver.enable", "").lower() in {"1", "true"},
        publish_allocation_metrics=config.telemetry.publish_allocation_metrics,
        publish_node_metrics=config.telemetry.publish_node_metrics,
        disable_hook_metrics=config.telemetry.disable_allocation_hook_metrics,
        metadata_as_labels=config.telemetry.include_alloc_metadata_in_metrics,
        metadata_keys=config.telemetry.allowed_metadata_keys_in_metrics,
        dev=config.dev,
        drivers=tuple(name for name in ("exec", "docker") if is_allowed(client.options, name)),
        docker=config.docker,
        vault=config.vault,
        chroot_env=client.chroot_env,
        artifact=client.artifact,
        secrets_tmpfs=client.secrets_tmpfs,
        template=client.template,
        host_volumes=client.host_volumes,
        host_volumes_dir=client.host_volumes_dir or data_dir / "host_volumes",
        host_networks=client.host_networks,
        dynamic_ports=(client.min_dynamic_port, client.max_dynamic_port),
        kill_timeout_max_seconds=client.max_kill_timeout_seconds,
    )
