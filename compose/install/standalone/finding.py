"""Asks one agent for the servers of its region.

They get the token. So only members of Raft count, which store every token anyway, and not whoever has joined gossip.
"""

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from urllib.parse import urlsplit

from msgspec.structs import replace as with_fields

from compose.install.configure.ask_nomad import asked_agent
from compose.install.configure.found import ConfigureError
from compose.install.configure.members import servers_among
from compose.install.standalone.roster import FoundServer, Roster
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from telemetry.nomad.answers import ask_for_leader
from telemetry.nomad.bodies import BodyError, Gossip, ListedMember, votes
from telemetry.nomad.guessing import http_addresses
from telemetry.nomad.reader import Reader
from telemetry.shared.address import join_host_port

PROBE_SECONDS = 1.5


def host_port(url: str) -> str:
    """Return host:port of an agent's URL."""
    parts = urlsplit(url)
    return join_host_port(parts.hostname or "", parts.port or (443 if parts.scheme == "https" else 80))


def find_servers(api: ApiSettings, before: Roster | None) -> Roster:
    """Return the servers that the agent at *api* knows. Raises ApiFailure and ConfigureError."""
    reader, agent = asked_agent(api)
    everyone = servers_among(reader.get("/v1/agent/members", Gossip).Members or [], agent.region)
    members = _in_raft(reader, everyone)
    entry = host_port(api.address)
    indirect = Roster(
        nomad_addr=api.address,
        region=agent.region,
        servers=(FoundServer(name=entry, address=entry),),
        expected=max(votes(members), *(member.expect for member in members)),
        server_ids=tuple(sorted(member.raft_id for member in members)),
        is_indirect=True,
        tls_server_name=reader.api.tls_server_name,
        other_regions=tuple(sorted(set(reader.get("/v1/regions", list[str])) - {agent.region})),
    )
    if [member.agent for member in members] == [agent.name] and indirect.expected == 1:
        # NOMAD_ADDR keeps working if the machine gets another address.
        only = FoundServer(name=agent.name, address=entry, raft_id=members[0].raft_id)
        return with_fields(indirect, servers=(only,), is_indirect=False)
    if api.http_auth:
        return indirect  # The login belongs to a proxy.
    known = {} if before is None or before.is_indirect else {server.name: server.address for server in before.servers}
    candidates = []
    for member in members:
        addresses = list(http_addresses(member, agent.config, ""))
        if member.agent in known:
            addresses.insert(0, known[member.agent])
        candidates.append(addresses)
    names = (f"server.{agent.region}.nomad", reader.api.tls_server_name) if api.address.startswith("https:") else ("",)
    for name in dict.fromkeys(names):
        answering = _answering(replace(api, token="", tls_server_name=name, timeout_seconds=PROBE_SECONDS), candidates)
        others = [address for member, address in zip(members, answering, strict=True) if member.agent != agent.name]
        # If every agent serves HTTP only on its loopback, the asked one alone answers.
        has_live_others = any(member.Status == "alive" and member.agent != agent.name for member in members)
        if any(others) or (any(answering) and not has_live_others):
            servers = _servers(members, candidates, answering)
            return with_fields(indirect, servers=servers, is_indirect=False, tls_server_name=name)
    if len(known) > 1:
        raise ConfigureError("the servers do not answer at their own addresses")
    return indirect


def _in_raft(reader: Reader, members: list[ListedMember]) -> list[ListedMember]:
    peers = reader.get("/v1/status/peers", list[str])
    hosts = {peer.rpartition(":")[0].strip("[]") for peer in peers}
    found = [member for member in members if member.Addr in hosts or member.tag("rpc_addr") in hosts]
    if found or len(members) == 1:
        return found or members
    raise ConfigureError(f"the servers of {reader.api.address} have not formed a cluster yet; try again when they have")


def _answering(api: ApiSettings, candidates: list[list[str]]) -> list[str]:
    """Return for each server the first of its addresses at which an agent answers, or ""."""
    scheme = urlsplit(api.address).scheme

    def first(addresses: Iterable[str]) -> str:
        for address in dict.fromkeys(addresses):
            try:
                with NomadApi(replace(api, address=f"{scheme}://{address}")) as session:
                    ask_for_leader(session)
            except ApiFailure, BodyError:
                continue
            return address
        return ""

    # Where servers share a host, the later guesses for a dead one lead to its neighbour.
    likeliest = {addresses[0] for addresses in candidates}
    own = [[first_guess, *(other for other in others if other not in likeliest)] for first_guess, *others in candidates]
    with ThreadPoolExecutor(len(own), thread_name_prefix="find") as threads:
        return list(threads.map(first, own))


def _servers(members: list[ListedMember], candidates: list[list[str]], answering: list[str]) -> tuple[FoundServer, ...]:
    """A server that was renamed is in gossip twice. The living one gets the address."""
    by_address: dict[str, FoundServer] = {}
    for member, addresses, found in zip(members, candidates, answering, strict=True):
        server = FoundServer(name=member.agent, address=found or addresses[0], raft_id=member.raft_id)
        if server.address not in by_address or member.Status == "alive":
            by_address[server.address] = server
    return tuple(sorted(by_address.values(), key=lambda server: server.name))
