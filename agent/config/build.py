"""Creates an AgentConfig from merged settings, and checks values that depend on each other.

All problems are collected; the caller raises them together.
"""

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from agent.config.addresses import (
    Host,
    advertised,
    client_servers,
    resolve_template,
    server_addresses,
    split_host_port,
    srv_name,
)
from agent.config.gossip_keys import LABEL_BYTES_MAX, BadKey, parse_key
from agent.config.options import read_options
from agent.config.reader import Problem, Setting, Value, show_value
from agent.config.schema import (
    ALL_SCHEDULERS,
    AclSettings,
    Addresses,
    Advertise,
    AgentConfig,
    ArtifactLimits,
    AutopilotSettings,
    ClientConfig,
    ConsulSettings,
    DefaultIdentity,
    DockerSettings,
    HostNetwork,
    Ports,
    Reserved,
    ServerConfig,
    ServerJoin,
    StaticVolume,
    TemplateLimits,
    VaultSettings,
)
from agent.config.schema_agent import AGENT
from agent.config.schema_client import (
    ARTIFACT,
    CLIENT,
    DOCKER,
    DOCKER_VOLUMES,
    HOST_NETWORK,
    HOST_VOLUME,
    RAW_EXEC,
    RESERVED,
    TEMPLATE,
)
from agent.config.schema_keys import BlockSpec, Key, Kind
from agent.config.schema_server import AUTOPILOT, SERVER, SERVER_JOIN
from agent.config.schema_telemetry import TELEMETRY
from agent.config.schema_vault import DEFAULT_IDENTITY, VAULT
from agent.hcl.ast import Position
from agent.tls.settings import TlsSettings
from telemetry.shared.address import join_host_port
from telemetry.stanza import TelemetryConfig

_RAW_EXEC_PATH = "plugin.raw_exec.config.enabled"
_LISTENERS = ("http", "rpc", "serf", "raft")
_JOIN_PREFIX = "server.server_join."
_JOIN_FIELDS = ("retry_join", "start_join", "retry_interval", "retry_max")

Settings = Mapping[str, Setting]


class Problems:
    """Collects problems, each with the place where its value was set."""

    def __init__(self, settings: Settings, source: Position) -> None:
        self.settings = settings
        self.source = source
        self.found: list[Problem] = []

    def add(self, path: str, message: str) -> None:
        """Record a problem at *path*, or for the whole configuration if that value was not set."""
        setting = self.settings.get(path)
        self.found.append(Problem(setting.position if setting else self.source, f"{message}."))

    def where(self, path: str, value: Value | Path | None) -> str:
        """Return "path = value", and whether that is the default."""
        shown = show_value(str(value) if isinstance(value, Path) else value)
        return f"{path}{shown}" if path in self.settings else f"{path}{shown} (the default)"


def build(
    settings: Settings, host: Host, source: Position, *, dev: bool
) -> tuple[AgentConfig, list[Problem], list[str]]:
    """Return the configuration, its problems and warnings. With problems, it must not be used.

    *source* is the location reported for problems that have no line.
    """
    problems = Problems(settings, source)
    settings = {path: _expand_templates(path, setting, host, problems) for path, setting in settings.items()}
    ports = Ports(**_fields(settings, "ports.", _block(AGENT, "ports")))
    config = AgentConfig(
        hostname=host.hostname,
        dev=dev,
        ports=ports,
        server=_server(settings, host, problems),
        client=ClientConfig(
            server_join=_join(_fields(settings, "client.server_join.", SERVER_JOIN)),
            reserved=Reserved(**_fields(settings, "client.reserved.", RESERVED)),
            artifact=ArtifactLimits(**_fields(settings, "client.artifact.", ARTIFACT)),
            template=TemplateLimits(**_fields(settings, "client.template.", TEMPLATE)),
            host_volumes={name: StaticVolume(**fields) for name, fields in _by_label(settings, HOST_VOLUME).items()},
            host_networks={name: HostNetwork(**fields) for name, fields in _by_label(settings, HOST_NETWORK).items()},
            **_fields(settings, "client.", CLIENT),
        ),
        docker=DockerSettings(
            **_fields(settings, "plugin.docker.config.", DOCKER),
            **_fields(settings, "plugin.docker.config.volumes.", DOCKER_VOLUMES),
        ),
        acl=AclSettings(**_fields(settings, "acl.", _block(AGENT, "acl"))),
        consul=_consul(settings),
        vault=_vault(settings),
        autopilot=_autopilot(settings),
        telemetry=TelemetryConfig(**_fields(settings, "telemetry.", TELEMETRY)),
        tls=TlsSettings(**_fields(settings, "tls.", _block(AGENT, "tls"))),
        **_fields(settings, "plugin.raw_exec.config.", _block(RAW_EXEC, "config")),
        **_fields(settings, "", AGENT),
    )
    options = read_options(config.client.options)
    enabled = config.raw_exec_enabled if _RAW_EXEC_PATH in settings else options.raw_exec_enabled
    config = replace(config, name=config.name or host.hostname, raw_exec_enabled=enabled and options.raw_exec_allowed)
    for name in options.protective:
        problems.add(
            "client.options",
            f'client.options "{name}" is set: this restriction is not there yet; remove the key, '
            "or do without the raw_exec driver",
        )
    warnings = _warnings(config)
    if _has_only_consul(config) and "consul." not in settings:
        config = replace(config, consul=replace(config.consul, enabled=True))
        warnings.append(
            f"client.servers is empty, so this client looks for its servers in Consul at {config.consul.address}. "
            "A server registers in Consul only if it has a consul block."
        )
    config = _with_addresses(config, settings, host, problems)
    if not problems.found:
        _check_relations(config, problems)
    return config, problems.found, warnings


def _expand_templates(path: str, setting: Setting, host: Host, problems: Problems) -> Setting:
    """Return *setting* with its address templates filled in, if it is an address setting other than a listener's."""
    value = setting.value
    try:
        if path.endswith(("network_interface", ".interface", "consul.address")) and isinstance(value, str):
            return replace(setting, value=resolve_template(value, host))
        if path.endswith(("retry_join", "start_join", "client.servers")) and isinstance(value, tuple):
            return replace(setting, value=tuple(resolve_template(each, host) for each in value))
    except ValueError as error:
        problems.add(path, f"{path}: {error}")
    return setting


def _has_only_consul(config: AgentConfig) -> bool:
    """Return whether the agent is a client that can find servers only through Consul."""
    client = config.client
    return client.enabled and not (config.server.enabled or client.servers or _lists_any(client.server_join))


def _lists_any(join: ServerJoin) -> bool:
    return bool(join.retry_join or join.start_join or join.srv_names)


def without_effect(later: Mapping[str, Position], settings: Settings) -> dict[str, Position]:
    """Return *later*, the keys that Outrider ignores, with the client options that are equivalent to such keys."""
    asked = dict(later)
    options = settings.get("client.options")
    if options is not None and isinstance(options.value, dict):
        for name in read_options(options.value).without_effect:
            asked[f'client.options "{name}"'] = options.position
    return asked


def _block(spec: BlockSpec, name: str) -> BlockSpec:
    """Return the inner block of that name, which the schema is known to have."""
    found = spec.find(name)
    assert isinstance(found, BlockSpec)
    return found


def _fields(settings: Settings, prefix: str, spec: BlockSpec) -> dict[str, Any]:
    """Return the keyword arguments for a block's dataclass: the values that were set, by field name."""
    return {
        key.field: _as_field(settings[prefix + key.name].value, key)
        for key in spec.keys
        if key.field and prefix + key.name in settings
    }


def _by_label(settings: Settings, spec: BlockSpec) -> dict[str, dict[str, Any]]:
    """Return the `_fields` of each of the client's blocks of one kind."""
    prefix = f"client.{spec.name}."
    labels = {path.removeprefix(prefix).rpartition(".")[0] for path in settings if path.startswith(prefix)}
    return {label: _fields(settings, f"{prefix}{label}.", spec) for label in sorted(labels)}


def _as_field(value: Value, key: Key) -> Value | Path | None:
    if key.kind is Kind.PATH:
        return Path(value) if isinstance(value, str) and value else None
    return value


def _server(settings: Settings, host: Host, problems: Problems) -> ServerConfig:
    """Build the server block, with the join settings from `server_join` or the legacy keys."""
    join = _fields(settings, _JOIN_PREFIX, SERVER_JOIN)
    legacy = {name for name in _JOIN_FIELDS if f"server.{name}" in settings}
    if legacy and any(setting.position.line for path, setting in settings.items() if path.startswith(_JOIN_PREFIX)):
        name = min(legacy)
        problems.add(
            f"server.{name}",
            f"server.{name} and the server_join block are both set: move {name} into server_join",
        )
    for key in SERVER_JOIN.keys:
        if key.name in legacy and f"{_JOIN_PREFIX}{key.name}" not in settings:  # a flag overrides the old key too
            join[key.field] = settings[f"server.{key.name}"].value
    server = ServerConfig(server_join=_join(join), **_fields(settings, "server.", SERVER))
    workers = host.cpu_count if server.num_schedulers is None else server.num_schedulers
    return replace(
        server,
        num_schedulers=workers,
        enabled_schedulers=server.enabled_schedulers or ALL_SCHEDULERS,
        raft_multiplier=server.raft_multiplier or 1,
    )


def _join(fields: dict[str, Any]) -> ServerJoin:
    """Return the block, with the names of SRV records apart from the addresses."""
    join = ServerJoin(**fields)
    return replace(
        join,
        retry_join=tuple(entry for entry in join.retry_join if not srv_name(entry)),
        start_join=tuple(entry for entry in join.start_join if not srv_name(entry)),
        srv_names=tuple(filter(None, map(srv_name, (*join.retry_join, *join.start_join)))),
    )


def _consul(settings: Settings) -> ConsulSettings:
    consul = ConsulSettings(**_fields(settings, "consul.", _block(AGENT, "consul")))
    # Operators disable Consul in Nomad by turning off these three options and setting no address.
    is_wanted = (
        consul.auto_advertise or consul.server_auto_join or consul.client_auto_join or "consul.address" in settings
    )
    return replace(consul, enabled="consul." in settings and is_wanted)


def _vault(settings: Settings) -> VaultSettings:
    prefix = "vault.default_identity."
    identity = DefaultIdentity(**_fields(settings, prefix, DEFAULT_IDENTITY)) if prefix in settings else None
    return VaultSettings(default_identity=identity, **_fields(settings, "vault.", VAULT))


def _no_auto_join(path: str, entry: str) -> str:
    """Do not quote all of *entry*: it may contain cloud credentials."""
    provider = re.search(r"provider=[\w-]*", entry)
    return (
        f"{path} has {provider[0] if provider else entry.partition('=')[0] + '='}: cloud auto-join is not supported; "
        "use addresses, a DNS name, an SRV name such as _serf._tcp.nomad.example.com, or a consul block"
    )


def _autopilot(settings: Settings) -> AutopilotSettings:
    """Return the block with defaults. A number or duration of 0 counts as not set, as in Nomad."""
    given = _fields(settings, "autopilot.", AUTOPILOT)
    return AutopilotSettings(**{name: value for name, value in given.items() if value or isinstance(value, bool)})


def _with_addresses(config: AgentConfig, settings: Settings, host: Host, problems: Problems) -> AgentConfig:
    """Fill in the bound and the advertised addresses."""

    def resolved(path: str, text: str) -> str:
        try:
            return resolve_template(text, host)
        except ValueError as error:
            problems.add(path, f"{path}: {error}")
            return ""

    def given(path: str) -> str:
        value = settings[path].value if path in settings else ""
        return value if isinstance(value, str) else ""

    bind = resolved("bind_addr", config.bind_addr)
    bound = {name: resolved(f"addresses.{name}", given(f"addresses.{name}")) or bind for name in _LISTENERS}
    if not given("addresses.raft"):
        bound["raft"] = bound["rpc"]
    http = tuple(bound["http"].split()) or (bind,)
    announced: dict[str, str] = {}
    for name in _LISTENERS:
        if name in {"serf", "raft"} and not config.server.enabled:
            announced[name] = ""
            continue
        port = getattr(config.ports, name)
        wanted = given(f"advertise.{name}")
        if name == "raft" and not wanted and given("advertise.rpc") and announced["rpc"]:
            wanted = split_host_port(announced["rpc"], 0)[0]
            wanted = f"[{wanted}]" if ":" in wanted else wanted
        try:
            announced[name] = advertised(wanted, http[0] if name == "http" else bound[name], port, host, dev=config.dev)
        except ValueError as error:
            announced[name] = ""
            problems.add(f"advertise.{name}", f"advertise.{name}: {error}")
    return replace(
        config,
        bind_addr=bind,
        addresses=Addresses(http=http, rpc=bound["rpc"], serf=bound["serf"], raft=bound["raft"]),
        advertise=Advertise(**announced),
    )


def _check_relations(config: AgentConfig, problems: Problems) -> None:
    """Report all pairs of values that contradict each other."""
    _check_gossip(config, problems)
    if not (config.server.enabled or config.client.enabled):
        problems.add(
            "",
            "Must specify either server, client or dev mode for the agent: set server { enabled = true } or "
            "client { enabled = true } in a file, or start with -dev",
        )
    _check_directories(config, problems)
    _check_ports(config, problems)
    for key, problem in config.telemetry.problems():
        problems.add(f"telemetry.{key}", f"telemetry.{key} {problem}")
    if config.server.enabled:
        _check_servers(config, problems)
    elif config.server.bootstrap_expect:
        problems.add(
            "server.bootstrap_expect",
            f"server.bootstrap_expect = {config.server.bootstrap_expect}, but server.enabled = false: "
            "enable the server or remove bootstrap_expect",
        )
    if config.client.enabled:
        _check_client(config, problems)


def _check_directories(config: AgentConfig, problems: Problems) -> None:
    if config.data_dir is None and not config.dev:
        problems.add("data_dir", 'Must specify "data_dir": set it to an absolute path, or start with -dev')
    for path, directory in (
        ("data_dir", config.data_dir),
        ("server.data_dir", config.server.data_dir),
        ("client.alloc_dir", config.client.alloc_dir),
        ("client.state_dir", config.client.state_dir),
        *(("client.artifact.local_dirs", Path(each)) for each in config.client.artifact.local_dirs),
    ):
        if directory is not None and not directory.is_absolute():
            problems.add(path, f'{path} = "{directory}" must be an absolute path: begin it with /')


def _check_ports(config: AgentConfig, problems: Problems) -> None:
    """Ports in use must differ. A client without a server does not listen on the serf port."""
    used = ("http", "rpc", "serf", "raft") if config.server.enabled else ("http", "rpc")
    seen: dict[int, str] = {}
    for name in used:
        port = getattr(config.ports, name)
        if port and port in seen:
            first = problems.where(f"ports.{seen[port]}", port)
            problems.add(
                f"ports.{name}", f"{problems.where(f'ports.{name}', port)} and {first} are the same: choose two ports"
            )
        seen.setdefault(port, name)


def _check_gossip(config: AgentConfig, problems: Problems) -> None:
    if config.server.encrypt:
        try:
            parse_key(config.server.encrypt)
        except BadKey as error:
            problems.add("server.encrypt", f"server.encrypt: {error}")
    size = len(config.server.gossip_label.encode())
    if size > LABEL_BYTES_MAX:
        problems.add(
            "server.gossip_label", f"server.gossip_label has {size} bytes, more than {LABEL_BYTES_MAX}: shorten it"
        )


def _check_servers(config: AgentConfig, problems: Problems) -> None:
    """Validate the join addresses, and check them against `bootstrap_expect`."""
    path = "server.server_join.retry_join"
    if path not in problems.settings and "server.retry_join" in problems.settings:
        path = "server.retry_join"
    entries = (*config.server.server_join.retry_join, *config.server.server_join.start_join)
    discovered = [entry for entry in entries if "=" in entry]
    if discovered:
        problems.add(path, _no_auto_join(path, discovered[0]))
        return
    try:
        servers = server_addresses(config)
    except ValueError as error:
        problems.add(path, f"{path}: {error}")
        return
    expected, names = config.server.bootstrap_expect, ", ".join(server.serf for server in servers)
    if expected == 0 and (config.server.server_join.srv_names or (config.consul.enabled and len(servers) == 1)):
        problems.add(
            "server.bootstrap_expect",
            "server.bootstrap_expect is not set, and SRV records or Consul do not say how many servers to wait for: set it, such as to 3",
        )
    elif expected == 0 and len(servers) == 1:
        problems.add(
            "server.bootstrap_expect",
            "server.bootstrap_expect is not set and retry_join names no other server: this one would wait for ever; "
            "set bootstrap_expect = 1 for a cluster of one, or list the others in retry_join",
        )
    elif expected == 1 and len(servers) > 1 and not config.server.authoritative_region:
        me = config.advertise.serf
        remedy = (
            f'where the list names this server, write it as {me}, as its host name "{config.hostname}" or as '
            f'name = "{config.name}", and otherwise set bootstrap_expect = {len(servers)}'
        )
        problems.add(
            "server.bootstrap_expect",
            f"server.bootstrap_expect = {expected}, but {path} and this server, {me}, together are {len(servers)} "
            f"({names}): {remedy}",
        )
    elif 1 < len(servers) >= expected:
        _check_adjacent(config, problems)


def _check_adjacent(config: AgentConfig, problems: Problems) -> None:
    """Other servers derive this server's ports from its serf port, so the ports must be neighbours."""
    host, serf = split_host_port(config.advertise.serf, config.ports.serf)
    if (config.ports.rpc, config.ports.raft) == (config.ports.serf - 1, config.ports.serf + 1):
        return  # advertised addresses may belong to separate relays
    for name, port in (("rpc", serf - 1), ("raft", serf + 1)):
        _, actual = split_host_port(getattr(config.advertise, name), 0)
        if actual != port:
            problems.add(
                f"ports.{name}",
                f"the advertised {name} port is {actual}, but the other servers expect {port}, next to the serf port "
                f"{serf} of {join_host_port(host, serf)}: set ports.{name} = {port}",
            )


def _check_client(config: AgentConfig, problems: Problems) -> None:
    if config.client.min_dynamic_port > config.client.max_dynamic_port:
        problems.add(
            "client.min_dynamic_port",
            f"client.min_dynamic_port must not be above max_dynamic_port, {config.client.max_dynamic_port}",
        )
    for name, network in config.client.host_networks.items():
        try:
            ipaddress.ip_network(network.cidr or "::/0", strict=False)
        except ValueError:
            problems.add(
                f"client.host_network.{name}.cidr", f'cidr = "{network.cidr}": write a network such as 10.0.0.0/8'
            )
    if config.vault.enabled and not config.vault.address.lower().startswith(("http://", "https://")):
        problems.add("vault.address", f'vault.address = "{config.vault.address}": begin it with https:// or http://')
    join = config.client.server_join
    discovered = [entry for entry in (*join.retry_join, *join.start_join) if "=" in entry]
    if discovered:
        problems.add(
            "client.server_join.retry_join",
            _no_auto_join("client.server_join", discovered[0]),
        )
        return
    try:
        servers = client_servers(config)
    except ValueError as error:
        problems.add("client.servers", f"client.servers: {error}")
        return
    if not (servers or join.srv_names or (config.consul.enabled and config.consul.client_auto_join)):
        problems.add(
            "client.servers",
            "client.enabled = true, but client.servers and client.server_join.retry_join are empty: "
            'name at least one server, such as servers = ["10.0.0.1:4647"]',
        )


def _warnings(config: AgentConfig) -> list[str]:
    """Return warnings about values that are allowed but rarely intended."""
    found = list(config.telemetry.warnings())
    if config.acl.enabled and not config.tls.rpc and not config.dev:
        found.append(
            "acl is enabled without tls.rpc: anyone who reaches the RPC or Raft port can bypass it; enable TLS."
        )
    if config.acl.enabled and config.authoritative_region != config.region and not config.acl.replication_token:
        found.append(
            f'acl.replication_token is not set, so this region gets no policies: set it to a management token of region "{config.authoritative_region}".'
        )
    if config.tls.rpc and not config.tls.verify_server_hostname:
        found.append(
            "tls.verify_server_hostname = false: whoever has any certificate of the CA, a client's too, may act as a "
            "server; set it to true."
        )
    if config.server.enabled and config.server.bootstrap_expect and config.server.bootstrap_expect % 2 == 0:
        expected = config.server.bootstrap_expect
        found.append(
            f"server.bootstrap_expect = {expected} is even: {expected} servers survive no more losses than "
            f"{expected - 1}."
        )
    return found
