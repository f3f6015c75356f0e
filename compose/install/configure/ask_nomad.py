"""Queries a running Nomad for its agents and how to reach them.

The token and the login are sent only to the given address. Discovered servers are asked only for their metrics, which
need neither.
"""

import socket
from collections.abc import Iterable, Mapping
from dataclasses import replace
from http import HTTPStatus
from uuid import UUID

from compose.inspection.check.facts import AgentFacts
from compose.install.configure.found import ConfigureError, FoundCluster, FoundRegion, Server
from compose.install.configure.members import servers_among
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from telemetry.catalogue.metric import Role
from telemetry.nomad.bodies import Gossip, ListedMember, Node, NodeDetails, votes
from telemetry.nomad.guessing import http_addresses
from telemetry.nomad.reader import Reader
from telemetry.nomad.refusals import READING_TOKEN, explained, is_refusal
from telemetry.scrape.access import REGION, ROLE, Access
from telemetry.shared.address import join_host_port, split_address

PROBE_SECONDS = 3.0
"""Timeout for one server's metrics. It is short because several servers may be down."""
SERIES_OF_SERVERS = "nomad_raft_"
"""Every server has series with this prefix from its start, and no client has any. Raft's gauges appear only after 10 s."""
_USUAL_NAME = f"{ROLE}.{REGION}.nomad"
"""The name in certificates from `nomad tls cert create`."""
_NAMES_OF_GLOBAL = ("server.global.nomad", "client.global.nomad")
_SELF = "/v1/agent/self"
_OTHER_NAME = "certificate is not valid for"


def ask_nomad(api: ApiSettings, needed: str = READING_TOKEN) -> FoundCluster:
    """Return the cluster of the agent at *api*. Raises ConfigureError; after a 403, it names the token *needed*."""
    try:
        return _cluster(api)
    except ApiFailure as error:
        raise ConfigureError(explained(api.address, error, api, needed)) from None


def with_aliases(cluster: FoundCluster, addresses: Iterable[str]) -> FoundCluster:
    """Return *cluster* with each of *addresses* added to the server that it resolves to."""
    resolved = {address: _resolved(address) for address in addresses}
    regions = []
    for region in cluster.regions:
        servers = []
        for server in region.servers:
            aliases = tuple(address for address, found in resolved.items() if server.address in found)
            servers.append(replace(server, aliases=aliases))
        regions.append(replace(region, servers=tuple(servers)))
    return replace(cluster, regions=tuple(regions))


def _resolved(address: str) -> set[str]:
    host, port = split_address(address)
    try:
        answers = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except OSError, UnicodeError:
        return {address}  # The name may resolve only on the machine of Prometheus.
    return {join_host_port(str(socket_address[0]), port) for *_, socket_address in answers}


def _cluster(api: ApiSettings) -> FoundCluster:
    reader, agent = asked_agent(api)
    access = _access(reader.api, agent)
    members = reader.get("/v1/agent/members", Gossip).Members or []
    found, denied = [], []
    for name in reader.get("/v1/regions", list[str]):
        try:
            found.append(_region(reader, name, members, agent, access))
        except ApiFailure as error:
            # A region refuses the local tokens of another region.
            if name == agent.region or not is_refusal(error):
                raise
            denied.append(name)
    return FoundCluster(
        version=agent.version,
        has_acl=agent.has_acl,
        regions=tuple(region for region in found if region.servers),
        access=access,
        denied=tuple(denied),
        is_outrider=agent.is_outrider,
        region=agent.region,
        asked_as=reader.api.tls_server_name,
    )


def asked_agent(api: ApiSettings) -> tuple[Reader, AgentFacts]:
    """Return the agent's self-description, and a reader that uses the right TLS server name."""
    reader = Reader(api)
    try:
        body = reader.get(_SELF, object)
    except ApiUnreachable as error:
        if _OTHER_NAME not in str(error) or api.tls_server_name:
            raise
        reader = Reader(api, *(replace(api, tls_server_name=name) for name in _NAMES_OF_GLOBAL))
        body = reader.get(_SELF, object)
    agent = AgentFacts(place=api.address, address=api.address, body=body if isinstance(body, Mapping) else {})
    if not agent.region or not agent.version:
        raise ConfigureError(f"{api.address} is not a Nomad agent; give an agent's HTTP address")
    return reader, agent


def _access(api: ApiSettings, agent: AgentFacts) -> Access:
    """Return Prometheus's connection settings for the agents, derived from those that this command used."""
    if not api.address.startswith("https:"):
        return Access()
    if api.tls_skip_verify or api.ca_path:
        raise ConfigureError(
            f"Prometheus needs a CA file to verify the agent at {api.address}. Replace the option"
            f" {'--tls-skip-verify' if api.tls_skip_verify else '--ca-path'} with --ca-cert FILE"
        )
    role = "server" if Role.SERVER in agent.roles else "client"
    usual = Access(is_https=True, server_name=_USUAL_NAME).server_name_of(role, agent.region)
    has_usual = Reader(replace(api, tls_server_name=usual)).optional("", "", _SELF, object)
    return Access(
        is_https=True,
        ca_file=api.ca_cert,
        cert_file=api.client_cert,
        key_file=api.client_key,
        server_name=_USUAL_NAME if has_usual else api.tls_server_name,
    )


def _region(reader: Reader, name: str, members: list[ListedMember], agent: AgentFacts, access: Access) -> FoundRegion:
    clients = {node.Name: node for node in reader.get("/v1/nodes", list[Node], {"region": name})}
    api = replace(reader.api, token="", http_auth="", timeout_seconds=PROBE_SECONDS)
    api = replace(api, tls_server_name=access.server_name_of("server", name))
    servers = []
    for member in servers_among(members, name):
        node, beside = clients.get(member.agent), ""
        # A server that is also a client has the same name in both roles, and its node entry has the HTTP address.
        if node is not None and node.Address == member.Addr:
            beside = reader.get(f"/v1/node/{node.ID}", NodeDetails, {"region": name}).HTTPAddr
        servers.append(_server(member, list(http_addresses(member, agent.config, beside)), beside, api))
    hosts = {client: node.Address for client, node in clients.items()}
    return FoundRegion(name=name, servers=tuple(servers), clients=hosts, voters=votes(servers_among(members, name)))


def _server(member: ListedMember, addresses: list[str], client: str, api: ApiSettings) -> Server:
    """Return the server at the first of *addresses* that works. *client* is the HTTP address of a matching client."""
    scheme = api.address.partition("://")[0]
    problems = {}
    for address in addresses:
        problems[address] = _problem(replace(api, address=f"{scheme}://{address}"))
        if not problems[address]:
            break
    # If no address can be scraped, use the first, which is the most likely.
    address = next((each for each, problem in problems.items() if not problem), addresses[0])
    return Server(
        name=member.agent,
        address=address,
        datacenter=member.tag("dc"),
        is_client=bool(client) and address == client,
        problem=problems[address],
        raft_id=_server_id(member),
    )


def _server_id(member: ListedMember) -> str:
    """Return the ID from the server's data directory; empty if gossip has none that outrider.yaml takes."""
    try:
        return str(UUID(member.tag("id")))
    except ValueError:
        return ""


def _problem(api: ApiSettings) -> str:
    """Return why the agent at the address of *api* cannot be scraped as a server; empty when it can."""
    try:
        with NomadApi(api) as session:
            text = session.get_text("/v1/metrics", {"format": "prometheus"})
    except ApiFailure as error:
        if isinstance(error, ApiError) and error.status == HTTPStatus.UNSUPPORTED_MEDIA_TYPE:
            return "`prometheus_metrics = true` is missing from the server's `telemetry` block"
        return explained(api.address, error)
    return "" if SERIES_OF_SERVERS in text else f"the agent at {api.address} does not export any server metrics"
