"""Addresses: parses host:port, resolves go-sockaddr templates, and lists the configured servers.

Source: net.SplitHostPort for the forms, go-sockaddr for the templates; normalizeAdvertise of Nomad's agent for the
order in which an advertised address is chosen.
"""

import ipaddress
import re
from collections.abc import Callable
from dataclasses import dataclass

from agent.config.schema import AgentConfig, Ports
from agent.config.sockaddr import Interface, fill
from telemetry.shared.address import join_host_port


@dataclass(frozen=True, slots=True)
class Host:
    """This machine's addresses. `interface_addresses` returns (interface, IP), and is only called when needed.

    The interface of the default route comes first, IPv4 before IPv6.
    """

    hostname: str
    cpu_count: int
    interface_addresses: Callable[[], tuple[tuple[str, str], ...]]
    describe: Callable[[str, str], Interface] = Interface
    """Returns the details of an (interface, IP) pair."""

    def private_ip(self) -> str:
        """Return the first address for private use (RFC 6890) that other machines can use, or an empty string."""
        for _, address in self.interface_addresses():
            ip = ipaddress.ip_address(address)
            if not (ip.is_global or ip.is_loopback or ip.is_link_local or ip.is_unspecified or ip.is_multicast):
                return address
        return ""

    def public_ip(self) -> str:
        """Return the first address that the Internet can reach, or an empty string."""
        return next((text for _, text in self.interface_addresses() if ipaddress.ip_address(text).is_global), "")

    def interface_ip(self, interface: str) -> str:
        """Return the first address of an interface, or an empty string."""
        return next((address for name, address in self.interface_addresses() if name == interface), "")


def resolve_template(text: str, host: Host) -> str:
    """Return *text* with its templates filled in, such as {{ GetPrivateIP }}.

    Raises ValueError, with the remedy, for a template that is invalid or finds nothing.
    """
    if "{{" not in text:
        return text
    interfaces = [host.describe(*each) for each in host.interface_addresses()]
    try:
        parts = list(fill(text, interfaces, {"GetPrivateIP": host.private_ip, "GetPublicIP": host.public_ip}))
    except ValueError as error:
        raise ValueError(f"the template {text} is not understood: {error}") from None
    for written, filled in parts:
        if written and not filled:
            raise ValueError(f"the template {written} finds no address on this machine: write the address")
    return "".join(filled for _, filled in parts)


def split_host_port(text: str, default_port: int) -> tuple[str, int]:
    """Return host and port of "host", "host:port", "[v6]:port" or a bare IPv6 address. Raises ValueError."""
    host, port = text, ""
    if text.startswith("["):
        host, _, rest = text[1:].partition("]")
        if rest and not rest.startswith(":"):
            raise ValueError(f'"{text}" is no address: write [address]:port')
        port = rest[1:]
    elif text.count(":") == 1:
        host, port = text.split(":")
        if not port:
            raise ValueError(f'"{text}" has no port after the colon: write host:port')
    if not host or re.search(r"[\s/\[\]]", host):
        raise ValueError(f'"{text}" is no address: write host or host:port')
    if not port:
        return host, default_port
    if not port.isdecimal() or not 0 < int(port) <= 65535:
        raise ValueError(f'"{text}" has the port {port}: write a number from 1 to 65535')
    return host, int(port)


def srv_name(entry: str) -> str:
    """Return the DNS name in "_serf._tcp.example.com" or "provider=srv service=serf domain=example.com", else ""."""
    given = {key: value.strip('"') for key, _, value in (word.partition("=") for word in entry.split())}
    if given.get("provider") == "srv" and given.get("service") and given.get("domain"):
        return f"_{given['service']}._{given.get('proto', 'tcp')}.{given['domain']}"
    return entry if re.fullmatch(r"_[\w-]+\._[\w.-]+", entry) else ""


def advertised(given: str, bound: str, port: int, host: Host, *, dev: bool) -> str:
    """Return the host:port to advertise: the *given* one, else the *bound* host, else the first private address.

    Raises ValueError when that would be loopback outside of -dev, or when there is no address to choose.
    """
    if given:
        if " " in (found := resolve_template(given, host).strip()) and "{{" in given:
            raise ValueError(f'the template {given} finds several addresses ({found}): end it with | attr "address"')
        name, its_port = split_host_port(found, port)
        return join_host_port(name, its_port)
    try:
        ip = ipaddress.ip_address(bound)
    except ValueError:
        return join_host_port(bound, port)
    if ip.is_unspecified:
        private = host.private_ip()
        if not private:
            raise ValueError(f"this machine has no private address to advertise for {bound}: set the advertise block")
        return join_host_port(private, port)
    if ip.is_loopback and not dev:
        raise ValueError(
            f"{bound} is loopback, and other machines cannot use it: set the advertise block "
            "(to loopback itself where the whole cluster is on this machine)"
        )
    return join_host_port(bound, port)


@dataclass(frozen=True, slots=True)
class ServerAddress:
    """Where one server listens, each as host:port."""

    serf: str
    rpc: str
    raft: str
    is_self: bool


_DEFAULT_PORTS = Ports()


def server_addresses(config: AgentConfig) -> tuple[ServerAddress, ...]:
    """Return all configured servers of the cluster, sorted by serf address, including this agent if it is a server.

    An entry is a host, with default ports, or host:serf_port. RPC is the port before and Raft the port after, as with
    the defaults 4647, 4648 and 4649; later, gossip tells the real ones. Entries for this server, by its advertised or
    bound address or by its name, are merged into one. Raises ValueError for an entry that is not an address.
    """
    found: dict[str, ServerAddress] = {}
    own: set[str] = set()
    if config.server.enabled:
        me = config.advertise
        own = _own_serf_addresses(config)
        found[me.serf] = ServerAddress(me.serf, me.rpc, me.raft, is_self=True)
    join = config.server.server_join
    for entry in (*join.retry_join, *join.start_join):
        host, port = split_host_port(entry, _DEFAULT_PORTS.serf)
        serf = join_host_port(_without_localhost(host), port)
        if serf in own or serf in found:
            continue
        found[serf] = ServerAddress(
            serf,
            join_host_port(_without_localhost(host), port - 1),
            join_host_port(_without_localhost(host), port + 1),
            is_self=False,
        )
    return tuple(sorted(found.values(), key=lambda server: server.serf))


def lists_all_servers(config: AgentConfig) -> bool:
    """Return whether the configuration lists at least all expected servers."""
    return len(server_addresses(config)) >= max(1, config.server.bootstrap_expect)


def expected_servers(config: AgentConfig) -> int:
    """Return how many servers form a new cluster: `bootstrap_expect`, else as many as the configuration lists."""
    return config.server.bootstrap_expect or len(server_addresses(config))


def _without_localhost(host: str) -> str:
    return "127.0.0.1" if host == "localhost" else host


def _own_serf_addresses(config: AgentConfig) -> set[str]:
    """Return every host:port that may refer to this server in a server list."""
    host, _, port = config.advertise.serf.rpartition(":")
    host = host.strip("[]")
    names = {host, config.addresses.serf, config.hostname, config.name}
    return {join_host_port(_without_localhost(name), int(port)) for name in names if name}


def client_servers(config: AgentConfig) -> tuple[str, ...]:
    """Return the RPC addresses with which a client starts, as host:port; the server in the same agent comes first.

    Raises ValueError for an entry that is not an address.
    """
    own = (config.advertise.rpc,) if config.server.enabled else ()
    join = config.client.server_join
    entries = (*config.client.servers, *join.retry_join, *join.start_join)
    others = (join_host_port(*split_host_port(entry, _DEFAULT_PORTS.rpc)) for entry in entries)
    return tuple(dict.fromkeys((*own, *others)))
