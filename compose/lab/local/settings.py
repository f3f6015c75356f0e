"""The settings of a local cluster: its size, ports and intervals, and the agents' configuration.

Pure: it returns file contents and writes nothing.
"""

import json
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path

from compose.tools import TOOLS_FOLDER

LOOPBACK = "127.0.0.1"
LOCAL_FOLDER = Path(".outrider/local")
"""Where a cluster keeps its files, relative to the folder the command is run in."""

PORTS_PER_AGENT = 10
"""The size of each agent's port block. The first four are HTTP, RPC, serf and Raft, in Nomad's order."""
SERVERS_MAX = 9
RAFT_MULTIPLIER_MAX = 10
"""The highest value that an agent's configuration allows."""
CLIENTS_MAX = 20
PORT_MAX = 65_535


class LocalRole(Enum):
    """The role of a local process. The value appears in its name and in the output."""

    SERVER = "server"
    CLIENT = "client"
    PROMETHEUS = "prometheus"
    ALERTMANAGER = "alertmanager"
    RECEIVER = "receiver"
    EXPORTER = "exporter"


@dataclass(frozen=True, slots=True)
class LocalAgent:
    """One agent of the cluster and its ports on loopback."""

    name: str
    role: LocalRole
    http: int
    region: str
    datacenter: str

    @property
    def rpc(self) -> int:
        """The port servers and clients call."""
        return self.http + 1

    @property
    def serf(self) -> int:
        """The port other servers join by."""
        return self.http + 2

    @property
    def raft(self) -> int:
        """The port of the replicated log."""
        return self.http + 3

    @property
    def ports(self) -> dict[str, int]:
        """The ports this agent listens on, by their names in its configuration."""
        if self.role is LocalRole.CLIENT:
            return {"http": self.http}
        return {"http": self.http, "rpc": self.rpc, "serf": self.serf, "raft": self.raft}


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The paths of a TLS cluster's certificates and keys. An agent's files are named after the agent.

    The CA and the client certificate for users and Prometheus have the names that `outrider tls` gives them.
    """

    folder: Path
    region: str

    @property
    def authority(self) -> Path:
        """The certificate of the authority that signed all others."""
        return self.folder / "nomad-agent-ca.pem"

    @property
    def authority_key(self) -> Path:
        """The CA's key, kept for renewals. Anyone who has it can join the cluster."""
        return self.folder / "nomad-agent-ca-key.pem"

    @property
    def command_line(self) -> str:
        """The name of the client certificate and key for users and Prometheus."""
        return f"{self.region}-cli-nomad"

    def certificate(self, name: str) -> Path:
        """Return the file of the certificate of the agent *name*, or of `command_line`."""
        return self.folder / f"{name}.pem"

    def key(self, name: str) -> Path:
        """Return the path of the key for *name*."""
        return self.folder / f"{name}-key.pem"


def default_agent_command() -> tuple[str, ...]:
    """Return how the installed `outrider` is run: by its script beside the interpreter, else through the module."""
    script = Path(sys.executable).with_name("outrider")
    if script.exists():
        return (str(script),)
    return (sys.executable, "-c", "from compose.cli import main; main()")


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalSettings:
    """All settings of a local cluster. Ports are on 127.0.0.1.

    Blocks of `PORTS_PER_AGENT` ports start at *port_base*: first servers, then clients, then a second region's servers.
    Agents are assigned round-robin to *zones*, their datacenters. With relays, *rpc_routes* has each server's
    advertised RPC port, followed by its serf and Raft ports, and *scrape_routes* has the port at which Prometheus
    reaches each agent. *launchers* maps process names to command prefixes. Raises ValueError for invalid sizes and
    ports.
    """

    directory: Path = LOCAL_FOLDER
    tools: Path = TOOLS_FOLDER
    cluster: str = "local"
    region: str = "global"
    zones: tuple[str, ...] = ("dc1",)
    servers: int = 3
    clients: int = 2
    servers_are_clients: bool = False
    """Whether the servers of the first region run tasks, too, as agents in both roles."""
    far_servers: int = 0
    """Servers of a second region, watched by the same Prometheus."""
    far_region: str = "far"
    acl_token: str = ""
    """If set, ACLs are enabled with this bootstrap token. The second region also replicates with it."""
    labels_zones: bool = False
    """Whether the targets of Prometheus have the label `datacenter`."""
    port_base: int = 4646
    prometheus_port: int = 9090
    alertmanager_port: int = 9093
    receiver_port: int = 9095
    exporter_port: int | None = None
    """The port of `outrider serve`; None to run without it."""
    notify_options: tuple[str, ...] = ()
    """If set, `outrider serve` gets these options and NOMAD_ADDR, and no settings file."""
    second_exporter_port: int | None = None
    """Where a second `outrider serve` listens. It has its own state folder."""
    discovers_clients: bool = False
    """Whether Prometheus gets the clients from `outrider serve`, and outrider.yaml lists only the servers."""
    exporter_token_file: Path | None = None
    receivers: tuple[Mapping[str, object], ...] = ()
    """Entries for `receivers` in outrider.yaml, beside the local receiver."""
    more_settings: Mapping[str, object] = field(default_factory=dict)
    """Extra keys for outrider.yaml. They override the keys generated from the other fields."""
    has_watchers: bool = True
    """Whether Prometheus, Alertmanager and the receiver are processes of the cluster."""
    client_collection_seconds: float = 1.0
    """The `collection_interval` of clients."""
    scrape_interval_seconds: float = 5.0
    evaluation_interval_seconds: float = 5.0
    group_wait_seconds: float = 5.0
    group_interval_seconds: float = 60.0
    resend_delay_seconds: float | None = None
    """How soon Prometheus resends a firing alert to Alertmanager; None keeps its default of one minute."""
    tls: bool = False
    """Whether agents use mutual TLS everywhere, with certificates generated for this cluster."""
    log_level: str = "INFO"
    raft_multiplier: int = 1
    """Scales Raft's timeouts. On a busy machine, a leader can lose its default lease of half a second."""
    leave_on_interrupt: bool = False
    rpc_routes: Mapping[str, int] = field(default_factory=dict)
    scrape_routes: Mapping[str, int] = field(default_factory=dict)
    launchers: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    agent_command: tuple[str, ...] = field(default_factory=default_agent_command)
    nomad: Path | None = None
    """The path of a real Nomad binary to run for every agent; None for our own agent."""
    chroot_files: Mapping[str, str] = field(default_factory=dict)
    """Maps host files to their chroot paths for a real Nomad's exec driver. If empty, that driver is disabled."""
    is_demo: bool = False
    """Whether the advice names the commands of the demo, and every visitor of the web pages may silence."""
    has_test_job: bool = False
    vault_url: str = ""
    """For a real Nomad: the Vault that gives tasks their secrets, and protects the servers' keyring."""
    docker_socket: Path | None = None
    """For a real Nomad: the Docker daemon of the first client."""
    consul_address: str = ""
    """For a real Nomad: the Consul agent of the first client. Clients that share an agent remove each other's services."""

    def __post_init__(self) -> None:
        if not 1 <= self.servers <= SERVERS_MAX:
            raise ValueError(f"--servers {self.servers}: write 1 to {SERVERS_MAX}")
        if not 0 <= self.clients <= CLIENTS_MAX:
            raise ValueError(f"--clients {self.clients}: write 0 to {CLIENTS_MAX}")
        if not 0 <= self.far_servers <= SERVERS_MAX:
            raise ValueError(f"{self.far_servers} servers of a second region: write 0 to {SERVERS_MAX}")
        if not 1 <= self.raft_multiplier <= RAFT_MULTIPLIER_MAX:
            raise ValueError(f"raft_multiplier {self.raft_multiplier}: write 1 to {RAFT_MULTIPLIER_MAX}")
        if self.far_region == self.region or not self.zones:
            raise ValueError(
                f"regions {self.region!r} and {self.far_region!r}, zones {self.zones}: give two different region names "
                "and at least one zone"
            )
        taken: dict[int, str] = {}
        for name, ports in self.ports.items():
            for port in ports:
                if not 0 < port <= PORT_MAX:
                    raise ValueError(
                        f"{name} would listen on port {port}: choose a lower port with {port_option(name)}"
                    )
                if port in taken:
                    raise ValueError(
                        f"{taken[port]} and {name} would both listen on port {port}: choose other ports with "
                        f"{port_option(name)}"
                    )
                taken[port] = name

    @property
    def agents(self) -> tuple[LocalAgent, ...]:
        """Servers first, then clients, then the second region's servers, in the order of their ports."""
        kinds = [
            *((f"server-{number + 1}", LocalRole.SERVER, self.region, number) for number in range(self.servers)),
            *((f"client-{number + 1}", LocalRole.CLIENT, self.region, number) for number in range(self.clients)),
            *(
                (f"{self.far_region}-server-{number + 1}", LocalRole.SERVER, self.far_region, number)
                for number in range(self.far_servers)
            ),
        ]
        return tuple(
            LocalAgent(
                name, role, self.port_base + PORTS_PER_AGENT * place, region, self.zones[number % len(self.zones)]
            )
            for place, (name, role, region, number) in enumerate(kinds)
        )

    @property
    def server_agents(self) -> tuple[LocalAgent, ...]:
        """The servers of the first region alone."""
        return self.servers_of(self.region)

    def servers_of(self, region: str) -> tuple[LocalAgent, ...]:
        """Return the servers of *region*."""
        return tuple(agent for agent in self.agents if agent.role is LocalRole.SERVER and agent.region == region)

    @property
    def client_agents(self) -> tuple[LocalAgent, ...]:
        """Every agent that runs tasks, including servers that are also clients."""
        both = self.server_agents if self.servers_are_clients else ()
        return (*both, *(agent for agent in self.agents if agent.role is LocalRole.CLIENT))

    @property
    def listed_agents(self) -> tuple[LocalAgent, ...]:
        """The agents that outrider.yaml lists."""
        return tuple(agent for agent in self.agents if agent.role is LocalRole.SERVER or not self.discovers_clients)

    @property
    def exporters(self) -> dict[str, int]:
        """The port of each `outrider serve`, by the name of its process."""
        name = LocalRole.EXPORTER.value
        ports = {name: self.exporter_port, f"{name}-2": self.second_exporter_port}
        return {name: port for name, port in ports.items() if port is not None}

    def state_folder(self, exporter: str) -> Path:
        """Return the state folder of one of `exporters`."""
        return self.directory / "data" / exporter.replace(LocalRole.EXPORTER.value, "serve")

    @property
    def tls_files(self) -> TlsFiles | None:
        """The paths of the cluster's certificates; None without TLS."""
        return TlsFiles(self.directory.absolute() / "tls", self.region) if self.tls else None

    @property
    def serve_file(self) -> Path:
        """The settings file of `outrider serve`.

        It has the servers' direct addresses, even if Prometheus uses relays.
        """
        return self.directory / ("serve.yaml" if self.scrape_routes else "outrider.yaml")

    def url(self, agent: LocalAgent) -> str:
        """Return the address of the HTTP API of *agent*."""
        return f"{'https' if self.tls else 'http'}://{LOOPBACK}:{agent.http}"

    @property
    def ports(self) -> dict[str, tuple[int, ...]]:
        """Every port on loopback that the cluster needs, by the name of the process that listens on it."""
        watchers = {
            LocalRole.PROMETHEUS.value: (self.prometheus_port,),
            LocalRole.ALERTMANAGER.value: (self.alertmanager_port,),
            LocalRole.RECEIVER.value: (self.receiver_port,),
        }
        return {
            **{agent.name: tuple(agent.ports.values()) for agent in self.agents},
            **(watchers if self.has_watchers else {}),
            **{name: (port,) for name, port in self.exporters.items()},
        }


def port_option(name: str) -> str:
    """Return the option of `outrider up` that moves the ports of the process *name*."""
    match name:
        case "prometheus" | "alertmanager" | "receiver" | "exporter":
            return f"--{name}-port"
        case _:
            return "--port-base"


def server_config(
    settings: LocalSettings,
    server: LocalAgent,
    *,
    name: str = "",
    prometheus_metrics: bool = True,
    schedules: bool = True,
) -> str:
    """Return the agent file of *server*, called *name* if one is given.

    Without *prometheus_metrics*, the server rejects scrapes. Without *schedules*, it runs no scheduler workers.
    """
    schedulers = "" if schedules else "  num_schedulers   = 0\n"
    raft = "" if settings.raft_multiplier == 1 else f"  raft_multiplier  = {settings.raft_multiplier}\n"
    joins = ", ".join(
        _quote(f"{LOOPBACK}:{settings.rpc_routes[peer.name] + 1 if peer.name in settings.rpc_routes else peer.serf}")
        for peer in settings.agents
        if peer.role is LocalRole.SERVER and peer.name != server.name
    )
    if settings.far_servers:
        raft += f"  authoritative_region = {_quote(settings.region)}\n"
    return f"""{_common(settings, server, name=name, prometheus_metrics=prometheus_metrics)}
server {{
  enabled          = true
  bootstrap_expect = {len(settings.servers_of(server.region))}
{schedulers}{raft}
  server_join {{
    retry_join     = [{joins}]
    retry_interval = "1s"
  }}
}}
{_keyring_block(settings)}{_client_blocks(settings) if settings.servers_are_clients and server.region == settings.region else ""}"""


def client_config(settings: LocalSettings, client: LocalAgent) -> str:
    """Return the agent file of *client*; raw_exec is on, because this cluster is a demonstration on loopback."""
    socket = settings.docker_socket if client == settings.client_agents[0] else None
    endpoint = _quote(f"unix://{socket}")
    docker = f'\nplugin "docker" {{\n  config {{\n    endpoint = {endpoint}\n  }}\n}}\n' if socket else ""
    consul = settings.consul_address if client == settings.client_agents[0] else ""
    return f"""{_common(settings, client, prometheus_metrics=True, consul=consul)}
{_client_blocks(settings, has_docker=socket is not None, has_consul=bool(consul))}{docker}"""


def _vault_block(settings: LocalSettings) -> str:
    if not settings.vault_url:
        return ""
    return f"""
vault {{
  enabled = true
  address = {_quote(settings.vault_url)}

  default_identity {{
    aud = ["vault.io"]
    ttl = "1h"
  }}
}}
"""


def _keyring_block(settings: LocalSettings) -> str:
    if not settings.vault_url:
        return ""
    return f"""
keyring "transit" {{
  active          = true
  address         = {_quote(settings.vault_url)}
  token           = "drill"
  disable_renewal = "true"
  mount_path      = "transit/"
  key_name        = "nomad"
}}
"""


def _client_blocks(settings: LocalSettings, *, has_docker: bool = False, has_consul: bool = False) -> str:
    """Return the configuration blocks that make an agent a client."""
    servers = ", ".join(_quote(_rpc_address(settings, server)) for server in settings.server_agents)
    return f"""client {{
  enabled = true
  servers = [{servers}]
  network_interface = "lo"
{"" if settings.nomad is None else _alone(settings, has_docker=has_docker, has_consul=has_consul)}}}

plugin "raw_exec" {{
  config {{
    enabled = true
  }}
}}
"""


def _quiet(consul: str) -> str:
    """Return the options that disable a real Nomad's update check and its peer discovery through Consul."""
    address = f"  address          = {_quote(consul)}\n" if consul else ""
    return f"""
disable_update_check = true

consul {{
{address}  auto_advertise   = false
  client_auto_join = false
  server_auto_join = false
}}
"""


_IMPATIENT_TEMPLATES = """  template {
    consul_retry {
      attempts = 4
    }
  }
"""
"""A template gives up on Consul after four seconds, not five minutes."""


def _alone(settings: LocalSettings, *, has_docker: bool, has_consul: bool) -> str:
    """Return the options that isolate a real Nomad client from its environment.

    Fingerprinting clouds, Consul and Vault takes minutes on some networks. The docker driver removes another Nomad's
    containers.
    """
    files = "".join(f"    {_quote(here)} = {_quote(there)}\n" for here, there in settings.chroot_files.items())
    chroot = f"  chroot_env {{\n{files}  }}\n" if files else ""
    return f"""  options = {{
    "driver.allowlist"     = "raw_exec{",exec" if files else ""}{",docker" if has_docker else ""}"
    "fingerprint.denylist" = "{"" if has_consul else "consul,"}env_aws,env_azure,env_digitalocean,env_gce{"" if settings.vault_url else ",vault"}"
  }}
{chroot}{_IMPATIENT_TEMPLATES if has_consul else ""}"""


def _rpc_address(settings: LocalSettings, server: LocalAgent) -> str:
    """Return the RPC address at which other agents reach *server*, through its relay if it has one."""
    return f"{LOOPBACK}:{settings.rpc_routes.get(server.name, server.rpc)}"


def _common(
    settings: LocalSettings, agent: LocalAgent, *, prometheus_metrics: bool, name: str = "", consul: str = ""
) -> str:
    """Return the configuration that servers and clients share."""
    ports = "\n".join(f"  {name} = {port}" for name, port in agent.ports.items() if _knows(settings, name))
    # Like Nomad, our agent advertises a loopback address only if it is set explicitly.
    addresses = dict.fromkeys(_ADVERTISED[agent.role], LOOPBACK)
    if agent.name in settings.rpc_routes:
        # Peers expect an agent's three ports to be consecutive, so all three move.
        rpc = settings.rpc_routes[agent.name]
        addresses |= {name: f"{LOOPBACK}:{port}" for name, port in (("rpc", rpc), ("serf", rpc + 1), ("raft", rpc + 2))}
    advertised = "\n".join(
        f"  {name} = {_quote(address)}" for name, address in addresses.items() if _knows(settings, name)
    )
    leave = "leave_on_interrupt = true\n" if settings.leave_on_interrupt else ""
    collection = settings.client_collection_seconds if agent.role is LocalRole.CLIENT else 1.0
    acl = (
        f"\nacl {{\n  enabled = true\n  replication_token = {_quote(settings.acl_token)}\n}}\n"
        if settings.acl_token
        else ""
    )
    return f"""# Written by `outrider up`; changes are lost at its next start.
name       = {_quote(name or agent.name)}
region     = {_quote(agent.region)}
datacenter = {_quote(agent.datacenter)}
data_dir   = {_quote(str(settings.directory.absolute() / "data" / agent.name))}
bind_addr  = {_quote(LOOPBACK)}
log_level  = {_quote(settings.log_level)}
{leave}
ports {{
{ports}
}}

advertise {{
{advertised}
}}

telemetry {{
  prometheus_metrics         = {str(prometheus_metrics).lower()}
  publish_allocation_metrics = true
  publish_node_metrics       = true
  disable_hostname           = true
  collection_interval        = "{collection:g}s"
}}
{acl}{_tls_block(settings, agent)}{_vault_block(settings)}{"" if settings.nomad is None else _quiet(consul)}"""


def _knows(settings: LocalSettings, port: str) -> bool:
    """Return whether the agents have a port called *port*. A real Nomad runs Raft on its RPC port."""
    return settings.nomad is None or port != "raft"


def _tls_block(settings: LocalSettings, agent: LocalAgent) -> str:
    """Return the `tls` block of *agent*; empty without TLS."""
    files = settings.tls_files
    if files is None:
        return ""
    return f"""
tls {{
  http                   = true
  rpc                    = true
  verify_server_hostname = true
  verify_https_client    = true
  ca_file                = {_quote(str(files.authority))}
  cert_file              = {_quote(str(files.certificate(agent.name)))}
  key_file               = {_quote(str(files.key(agent.name)))}
}}
"""


_ADVERTISED = {
    LocalRole.SERVER: ("http", "rpc", "serf", "raft"),
    LocalRole.CLIENT: ("http", "rpc", "serf"),
}


def _quote(text: str) -> str:
    """Return *text* as an HCL string that is not evaluated further."""
    return json.dumps(text, ensure_ascii=False).replace("${", "$${").replace("%{", "%%{")
