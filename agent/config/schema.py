"""The configuration of an agent as the rest of the agent sees it: immutable, complete and checked.

All defaults are here. They are Nomad's, unless a comment says why not. The keys of a file are described in schema_keys
and the schema_* modules. Source: Nomad's agent configuration reference.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from agent.tls.settings import TlsSettings
from telemetry.stanza import TelemetryConfig

ALL_SCHEDULERS = ("service", "batch", "system", "sysbatch")
JOB_COUNT_DEFAULT = 50_000


@dataclass(frozen=True, slots=True)
class Ports:
    """The ports listened on; 0 lets the system choose, for tests.

    Raft has its own port, which Nomad does not: a message over gRPC costs 150 to 280 µs of CPU on each side, a frame on
    a socket 4 to 11 µs.
    """

    http: int = 4646
    rpc: int = 4647
    serf: int = 4648
    raft: int = 4649


@dataclass(frozen=True, slots=True)
class Addresses:
    """The hosts bound, without ports; HTTP may have several."""

    http: tuple[str, ...] = ("0.0.0.0",)
    rpc: str = "0.0.0.0"
    serf: str = "0.0.0.0"
    raft: str = "0.0.0.0"


@dataclass(frozen=True, slots=True)
class Advertise:
    """The host:port that others should use."""

    http: str = ""
    rpc: str = ""
    serf: str = ""
    raft: str = ""


@dataclass(frozen=True, slots=True)
class ServerJoin:
    """How the first servers are found. `retry_max` 0 tries for ever."""

    retry_join: tuple[str, ...] = ()
    start_join: tuple[str, ...] = ()
    retry_interval_seconds: float = 30.0
    retry_max: int = 0
    srv_names: tuple[str, ...] = ()
    """The entries of both lists that are names of SRV records."""


@dataclass(frozen=True, slots=True)
class ServerConfig:
    """The server block.

    `bootstrap_expect` 0 means "not set", `num_schedulers` None means one for each core, and `data_dir` None means
    data_dir/server. `gossip_timings` apply within the region; Nomad always uses "wan", and notices a dead server after
    40 s instead of 6. A client's time to live grows above `min_heartbeat_ttl_seconds`, so that all clients together
    stay below `max_heartbeats_per_second`.
    """

    enabled: bool = False
    bootstrap_expect: int = 0
    data_dir: Path | None = None
    num_schedulers: int | None = None
    enabled_schedulers: tuple[str, ...] = ALL_SCHEDULERS
    raft_multiplier: int = 1
    raft_snapshot_threshold: int = 8_192
    raft_trailing_logs: int = 1_024
    heartbeat_grace_seconds: float = 10.0
    min_heartbeat_ttl_seconds: float = 10.0
    max_heartbeats_per_second: float = 50.0
    failover_heartbeat_ttl_seconds: float = 300.0
    rejoin_after_leave: bool = False
    encrypt: str = field(default="", repr=False)
    gossip_timings: str = "lan"
    gossip_label: str = ""
    server_join: ServerJoin = field(default_factory=ServerJoin)
    authoritative_region: str = ""
    oidc_issuer: str = ""
    root_key_rotation_threshold_seconds: float = 720 * 3600.0
    job_gc_interval_seconds: float = 300.0
    node_gc_interval_seconds: float = 300.0
    eval_gc_threshold_seconds: float = 3600.0
    job_gc_threshold_seconds: float = 4 * 3600.0
    node_gc_threshold_seconds: float = 24 * 3600.0
    deployment_gc_threshold_seconds: float = 3600.0
    acl_token_gc_threshold_seconds: float = 3600.0
    job_max_count: int = JOB_COUNT_DEFAULT
    job_max_source_size: int = 1_000_000


@dataclass(frozen=True, slots=True)
class AclSettings:
    """The acl block. A client remembers a token's rights for the shortest of the three `*_ttl`."""

    enabled: bool = False
    replication_token: str = field(default="", repr=False)
    token_ttl_seconds: float = 30.0
    policy_ttl_seconds: float = 30.0
    role_ttl_seconds: float = 30.0
    token_min_expiration_ttl_seconds: float = 60.0
    token_max_expiration_ttl_seconds: float = 24 * 3600.0


@dataclass(frozen=True, slots=True)
class ConsulSettings:
    """The consul block. `enabled` is true if a file has such a block, unless the block only disables Consul."""

    enabled: bool = False
    address: str = "127.0.0.1:8500"
    token: str = field(default="", repr=False)
    auth: str = field(default="", repr=False)
    ssl: bool = False
    verify_ssl: bool = True
    ca_file: Path | None = None
    cert_file: Path | None = None
    key_file: Path | None = None
    timeout_seconds: float = 5.0
    auto_advertise: bool = True
    checks_use_advertise: bool = False
    server_auto_join: bool = True
    client_auto_join: bool = True
    server_service_name: str = "nomad"
    client_service_name: str = "nomad-client"
    tags: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class DefaultIdentity:
    """The `default_identity` block in `vault`; a `ttl_seconds` of 0 never expires."""

    aud: tuple[str, ...] = ()
    ttl_seconds: float = 0.0
    env: bool = False
    file: bool = False
    filepath: str = ""
    extra_claims: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class VaultSettings:
    """The vault block. Servers read `enabled` and `default_identity`; only clients talk to Vault."""

    enabled: bool = False
    address: str = "https://vault.service.consul:8200"
    namespace: str = ""
    create_from_role: str = ""
    jwt_auth_backend_path: str = "jwt-nomad"
    ca_file: Path | None = None
    ca_path: Path | None = None
    cert_file: Path | None = None
    key_file: Path | None = None
    tls_server_name: str = ""
    tls_skip_verify: bool = False
    default_identity: DefaultIdentity | None = None


@dataclass(frozen=True, slots=True)
class AutopilotSettings:
    """The autopilot block: a new cluster's initial settings. A `min_quorum` of 0 means no minimum."""

    cleanup_dead_servers: bool = True
    last_contact_threshold_seconds: float = 0.2
    max_trailing_logs: int = 250
    server_stabilization_time_seconds: float = 10.0
    min_quorum: int = 0


@dataclass(frozen=True, slots=True)
class Reserved:
    """What a client keeps back from scheduling: MHz, MiB, MiB, port ranges such as "22,80,8500-8600"."""

    cpu: int = 0
    cores: str = ""
    memory: int = 0
    disk: int = 0
    reserved_ports: str = ""


@dataclass(frozen=True, slots=True)
class StaticVolume:
    """A `host_volume` block."""

    path: Path | None = None
    read_only: bool = False


@dataclass(frozen=True, slots=True)
class HostNetwork:
    """A `host_network` block: the host's first address that matches what is set."""

    cidr: str = ""
    interface: str = ""
    reserved_ports: str = ""


@dataclass(frozen=True, slots=True)
class ArtifactLimits:
    """The `artifact` block, with Nomad's defaults; the last two are Outrider's own. Sizes are bytes; 0 is no limit."""

    http_read_timeout_seconds: float = 1800.0
    git_timeout_seconds: float = 1800.0
    http_max_size: int = 100 * 10**9
    decompression_size_limit: int = 100 * 10**9
    decompression_file_count_limit: int = 4096
    memory_limit: int = 256 << 20
    local_dirs: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class TemplateLimits:
    """The `template` block: the CPU time and the bytes of memory for one rendering of all templates of a task."""

    max_render_time_seconds: float = 2.0
    max_render_memory: int = 256 << 20

    @property
    def data_bytes_max(self) -> int:
        """The size limit for a task's template input, and for its output. Decoded JSON takes several times its size."""
        return self.max_render_memory // 8


@dataclass(frozen=True, slots=True)
class DockerSettings:
    """The `config` of `plugin "docker"`."""

    endpoint: str = "unix:///var/run/docker.sock"
    allow_privileged: bool = False
    volumes_enabled: bool = False
    infra_image: str = "busybox:1.36"
    allow_caps: tuple[str, ...] = (
        "audit_write", "chown", "dac_override", "fowner", "fsetid", "kill", "mknod", "net_bind_service", "setfcap",
        "setgid", "setpcap", "setuid", "sys_chroot",
    )  # fmt: skip


@dataclass(frozen=True, slots=True)
class ClientConfig:
    """The client block. A total of 0 means the fingerprinted value. A directory of None defaults to one in data_dir."""

    enabled: bool = False
    servers: tuple[str, ...] = ()
    server_join: ServerJoin = field(default_factory=ServerJoin)
    node_class: str = ""
    node_pool: str = "default"
    meta: Mapping[str, str] = field(default_factory=dict)
    options: Mapping[str, str] = field(default_factory=dict)
    alloc_dir: Path | None = None
    state_dir: Path | None = None
    network_interface: str = ""
    cpu_total_compute: int = 0  # MHz
    memory_total_mb: int = 0
    reserved: Reserved = field(default_factory=Reserved)
    min_dynamic_port: int = 20_000
    max_dynamic_port: int = 32_000
    max_kill_timeout_seconds: float = 30.0
    disable_remote_exec: bool = False
    chroot_env: Mapping[str, str] = field(default_factory=dict)
    artifact: ArtifactLimits = field(default_factory=ArtifactLimits)
    host_volumes: Mapping[str, StaticVolume] = field(default_factory=dict)
    host_volumes_dir: Path | None = None
    host_networks: Mapping[str, HostNetwork] = field(default_factory=dict)
    secrets_tmpfs: bool = True
    template: TemplateLimits = field(default_factory=TemplateLimits)


@dataclass(frozen=True, slots=True)
class AgentConfig:
    """An agent's complete configuration, with defaults filled in.

    `data_dir` is None only under -dev, where the code that starts the agent makes a temporary one. `addresses` and
    `advertise` are resolved: no templates, no empty values for what is enabled.
    """

    region: str = "global"
    datacenter: str = "dc1"
    name: str = ""
    hostname: str = ""
    data_dir: Path | None = None
    bind_addr: str = "0.0.0.0"
    log_level: str = "INFO"
    log_json: bool = False
    enable_debug: bool = False
    leave_on_interrupt: bool = False
    leave_on_terminate: bool = False
    dev: bool = False
    ports: Ports = field(default_factory=Ports)
    addresses: Addresses = field(default_factory=Addresses)
    advertise: Advertise = field(default_factory=Advertise)
    server: ServerConfig = field(default_factory=ServerConfig)
    client: ClientConfig = field(default_factory=ClientConfig)
    autopilot: AutopilotSettings = field(default_factory=AutopilotSettings)
    telemetry: TelemetryConfig = field(default_factory=TelemetryConfig)
    tls: TlsSettings = field(default_factory=TlsSettings)
    raw_exec_enabled: bool = False
    docker: DockerSettings = field(default_factory=DockerSettings)
    acl: AclSettings = field(default_factory=AclSettings)
    consul: ConsulSettings = field(default_factory=ConsulSettings)
    vault: VaultSettings = field(default_factory=VaultSettings)

    @property
    def authoritative_region(self) -> str:
        """Where policies, roles and global tokens are written."""
        return self.server.authoritative_region or self.region
