"""Asks a running Nomad who is there and how it is reached.

The token and the login go to the address that was given and nowhere else; the servers that it names are asked for their metrics,
which need neither.
"""

from collections.abc import Mapping
from dataclasses import replace
from http import HTTPStatus
from typing import Any

from compose.check.facts import AgentFacts
from compose.configure.found import ConfigureError, FoundCluster, FoundRegion, Server
from compose.configure.members import http_addresses, name_of, servers_among
from compose.configure.refusals import READING_TOKEN, explained, is_denied
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from telemetry.catalogue.metric import Role
from telemetry.scrape.access import REGION, ROLE, Access

PROBE_SECONDS = 3.0
"""For the metrics of one server: several may be down."""
SERIES_OF_SERVERS = "nomad_raft_"
"""Every server has series with this prefix from its start, and no client has any. Raft's gauges appear only after 10 s."""
_USUAL_NAME = f"{ROLE}.{REGION}.nomad"
"""What `nomad tls cert create` makes certificates for."""
_NAMES_OF_GLOBAL = ("server.global.nomad", "client.global.nomad")
_OTHER_NAME = "certificate is not valid for"


class _Failed(Exception):
    """A request to the URL *place* failed."""

    def __init__(self, place: str, error: ApiFailure) -> None:
        super().__init__(place)
        self.place = place
        self.error = error


def ask_nomad(api: ApiSettings, needed: str = READING_TOKEN) -> FoundCluster:
    """Return the cluster of the agent that *api* names. Raises ConfigureError, which after a 403 asks for the token *needed*."""
    try:
        return _cluster(api)
    except _Failed as failed:
        raise ConfigureError(explained(failed.place, failed.error, api, needed)) from None


def _cluster(api: ApiSettings) -> FoundCluster:
    api, agent = _asked_agent(api)
    access = _access(api, agent)
    with NomadApi(api) as session:
        members = _ask(session, "/v1/agent/members").get("Members") or []
        regions = [str(name) for name in _ask(session, "/v1/regions")]
        denied = tuple(name for name in regions if name != agent.region and _denies(session, name))
        found = tuple(_region(session, name, members, agent, access) for name in regions if name not in denied)
    return FoundCluster(
        version=agent.version,
        has_acl=bool((agent.config.get("ACL") or {}).get("Enabled")),
        regions=tuple(region for region in found if region.servers),
        access=access,
        denied=denied,
        is_outrider=agent.is_outrider,
        asked_as=api.tls_server_name,
    )


def _denies(session: NomadApi, region: str) -> bool:
    """Return whether *region* refuses the token, as it does a local token of another region."""
    try:
        session.get("/v1/nodes", {"region": region, "per_page": 1}, stale=True)
    except ApiFailure as error:
        return is_denied(error)
    return False


def _asked_agent(api: ApiSettings) -> tuple[ApiSettings, AgentFacts]:
    """Return what the agent says of itself, and *api* with the name that its certificate has."""
    try:
        body = _self(api)
    except ApiUnreachable as error:
        if _OTHER_NAME not in str(error) or api.tls_server_name:
            raise _Failed(api.address, error) from None
        named = (replace(api, tls_server_name=name) for name in _NAMES_OF_GLOBAL)
        found = next(((each, body) for each in named if (body := _self_or_nothing(each))), None)
        if found is None:
            raise _Failed(api.address, error) from None
        api, body = found
    except ApiFailure as error:
        raise _Failed(api.address, error) from None
    agent = AgentFacts(place=api.address, address=api.address, body=body if isinstance(body, Mapping) else {})
    if not agent.region or not agent.version:
        raise ConfigureError(f"{api.address} is not a Nomad agent; give an agent's HTTP address")
    return api, agent


def _self(api: ApiSettings) -> Any:
    with NomadApi(api) as session:
        return session.get("/v1/agent/self").value


def _self_or_nothing(api: ApiSettings) -> Any:
    try:
        return _self(api)
    except ApiUnreachable:
        return None


def _access(api: ApiSettings, agent: AgentFacts) -> Access:
    """Return how Prometheus reaches the agents, as this command reached the first one."""
    if not api.address.startswith("https:"):
        return Access()
    if api.tls_skip_verify or api.ca_path:
        raise ConfigureError(
            f"Prometheus needs a CA file to verify the agent at {api.address}. Replace the option"
            f" {'--tls-skip-verify' if api.tls_skip_verify else '--ca-path'} with --ca-cert FILE"
        )
    role = "server" if Role.SERVER in agent.roles else "client"
    usual = Access(is_https=True, server_name=_USUAL_NAME).server_name_of(role, agent.region)
    has_usual = api.tls_server_name == usual or bool(_self_or_nothing(replace(api, tls_server_name=usual)))
    return Access(
        is_https=True,
        ca_file=api.ca_cert,
        cert_file=api.client_cert,
        key_file=api.client_key,
        server_name=_USUAL_NAME if has_usual else api.tls_server_name,
    )


def _region(
    session: NomadApi, name: str, members: list[Mapping[str, Any]], agent: AgentFacts, access: Access
) -> FoundRegion:
    nodes = _ask(session, "/v1/nodes", region=name) or []
    clients = {str(node["Name"]): node for node in nodes}
    api = replace(session.settings, token="", http_auth="", timeout_seconds=PROBE_SECONDS)
    api = replace(api, tls_server_name=access.server_name_of("server", name))
    servers = []
    for member in servers_among(members, name):
        node = clients.get(name_of(member))
        # An agent that is both has one name for both; its client says where its HTTP API is.
        beside = _http_address(session, node, name) if node and node.get("Address") == member["Addr"] else ""
        servers.append(_server(member, list(http_addresses(member, agent.config, beside)), beside, api))
    return FoundRegion(
        name=name,
        servers=tuple(servers),
        clients={client: str(node.get("Address", "")) for client, node in clients.items()},
    )


def _http_address(session: NomadApi, node: Mapping[str, Any], region: str) -> str:
    return str(_ask(session, f"/v1/node/{node['ID']}", region=region).get("HTTPAddr") or "")


def _server(member: Mapping[str, Any], addresses: list[str], client: str, api: ApiSettings) -> Server:
    """Return the server at the first of *addresses* where one answers, else at the likeliest; *client* is a client's."""
    scheme = api.address.partition("://")[0]
    problems = {}
    for address in addresses:
        problems[address] = _problem(replace(api, address=f"{scheme}://{address}"))
        if not problems[address]:
            break
    # What answers and is no server, or gives no metrics, is likelier than where nobody listens.
    address = next((each for each, problem in problems.items() if not problem), addresses[0])
    return Server(
        name=name_of(member),
        address=address,
        datacenter=str(member["Tags"].get("dc", "")),
        is_client=bool(client) and address == client,
        problem=problems[address],
    )


def _problem(api: ApiSettings) -> str:
    """Return why the agent at the address of *api* cannot be scraped as a server; empty when it can."""
    try:
        with NomadApi(api) as session:
            text = session.get_text("/v1/metrics", {"format": "prometheus"})
    except ApiError as error:
        is_off = error.status == HTTPStatus.UNSUPPORTED_MEDIA_TYPE
        return (
            "`prometheus_metrics = true` is missing from the server's `telemetry` block"
            if is_off
            else explained(api.address, error)
        )
    except ApiFailure as error:
        return explained(api.address, error)
    return "" if SERIES_OF_SERVERS in text else f"the agent at {api.address} does not export any server metrics"


def _ask(session: NomadApi, path: str, region: str = "") -> Any:
    """Return what is at *path*; stale, as a cluster without a leader would not answer otherwise."""
    try:
        return session.get(path, {"region": region} if region else {}, stale=True).value
    except ApiFailure as error:
        raise _Failed(session.settings.address + path, error) from None
