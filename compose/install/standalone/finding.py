"""Asks one agent for the servers of its region.

They get the token. So only members of Raft count, which store every token anyway, and not whoever has joined gossip.
"""

from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import NamedTuple
from urllib.parse import urlsplit

from msgspec.structs import replace as with_fields

from compose.install.configure.ask_nomad import asked_agent
from compose.install.configure.found import ConfigureError
from compose.install.configure.members import servers_among
from compose.install.standalone.roster import FoundServer, Roster, merged
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from telemetry.nomad.answers import ask_for_leader
from telemetry.nomad.bodies import BodyError, Gossip, ListedMember, votes
from telemetry.nomad.guessing import http_addresses
from telemetry.nomad.reader import Reader
from telemetry.nomad.refusals import explained
from telemetry.shared.address import join_host_port

PROBE_SECONDS = 1.5


def host_port(url: str) -> str:
    """Return host:port of an agent's URL."""
    parts = urlsplit(url)
    return join_host_port(parts.hostname or "", parts.port or (443 if parts.scheme == "https" else 80))


class Followed(NamedTuple):
    """The servers to watch, and the *agent* that has listed them."""

    roster: Roster
    agent: ApiSettings


def next_roster(api: ApiSettings, before: Roster, now: float, expected_servers: int | None) -> Followed:
    """Ask *api*, or else the first known server that answers. Raises ConfigureError with the first problem."""
    problems = []
    for agent in _agents(api, before):
        try:
            found = find_servers(agent, before)
        except (ApiFailure, ConfigureError) as error:
            problems.append(reason_of(agent, error))
            continue
        if agent.address != before.nomad_addr and set(found.server_ids).isdisjoint(before.server_ids):
            problems.append(f"{agent.address} belongs to another cluster")
        else:
            return Followed(
                merged(before, with_fields(found, nomad_addr=before.nomad_addr), now, expected_servers), agent
            )
    raise ConfigureError(problems[0])


def reason_of(api: ApiSettings, error: ApiFailure | ConfigureError) -> str:
    """Return *error* with its remedy."""
    needed = "the read-only token of docs/start/standalone.md"
    return explained(api.address, error, api, needed) if isinstance(error, ApiFailure) else str(error)


def _agents(api: ApiSettings, roster: Roster) -> Iterator[ApiSettings]:
    yield api
    scheme = urlsplit(api.address).scheme
    for server in roster.servers:
        yield replace(api, address=f"{scheme}://{server.address}", tls_server_name=roster.tls_server_name)


def find_servers(api: ApiSettings, before: Roster | None) -> Roster:
    """Return the servers that the agent at *api* knows. Raises ApiFailure and ConfigureError."""
    reader, agent = asked_agent(api)
    everyone = servers_among(reader.get("/v1/agent/members", Gossip).Members or [], agent.region)
    members = _own_servers(reader, everyone)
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
        answering = answering_addresses(replace(api, tls_server_name=name), candidates)
        others = [address for member, address in zip(members, answering, strict=True) if member.agent != agent.name]
        # If every agent serves HTTP only on its loopback, the asked one alone answers.
        has_live_others = any(member.Status == "alive" and member.agent != agent.name for member in members)
        if any(others) or (any(answering) and not has_live_others):
            servers = _servers(members, candidates, answering)
            return with_fields(indirect, servers=servers, is_indirect=False, tls_server_name=name)
    if len(known) > 1:
        raise ConfigureError("the servers do not answer at their own addresses")
    return indirect


def in_raft(reader: Reader, members: list[ListedMember]) -> list[ListedMember]:
    """Return the *members* that are in the Raft of the reader's region. Raises ApiFailure."""
    peers = reader.get("/v1/status/peers", list[str])
    hosts = {peer.rpartition(":")[0].strip("[]") for peer in peers}
    return [member for member in members if member.Addr in hosts or member.tag("rpc_addr") in hosts]


def _own_servers(reader: Reader, members: list[ListedMember]) -> list[ListedMember]:
    found = in_raft(reader, members)
    if found or len(members) == 1:
        return found or members
    raise ConfigureError(f"the servers of {reader.api.address} have not formed a cluster yet; try again when they have")


def answering_addresses(api: ApiSettings, candidates: list[list[str]]) -> list[str]:
    """Return for each server the first of its addresses at which an agent answers, or "". No token is sent."""
    api = replace(api, token="", timeout_seconds=PROBE_SECONDS)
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
