"""Finds and follows the servers of the regions that are federated with that of NOMAD_ADDR."""

from collections.abc import Iterator
from dataclasses import replace
from urllib.parse import urlsplit

from msgspec.structs import replace as with_fields

from compose.api_access import named
from compose.install.configure.ask_nomad import asked_agent
from compose.install.configure.found import ConfigureError
from compose.install.configure.members import servers_among
from compose.install.standalone.finding import answering_addresses, find_servers, in_raft, next_roster, reason_of
from compose.install.standalone.roster import Roster
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.nomad.bodies import Gossip
from telemetry.nomad.guessing import http_addresses
from telemetry.nomad.reader import Reader


def followed(api: ApiSettings, home: Roster, now: float) -> tuple[tuple[Roster, ...], dict[str, str]]:
    """Return the other regions to watch, and why the rest cannot be watched. *api* leads to an agent of *home*.

    Nomad stops listing a region as soon as its servers are dead. So a region that was found once stays.
    """
    rosters = {roster.region: _followed(api, roster, now) for roster in home.federated}
    unwatched = {}
    for region in set(home.other_regions) - rosters.keys():
        try:
            rosters[region] = _first(api, region)
        except (ApiFailure, ConfigureError) as error:
            unwatched[region] = reason_of(api, error)
    return tuple(with_fields(rosters[region], other_regions=()) for region in sorted(rosters)), unwatched


def _followed(api: ApiSettings, before: Roster, now: float) -> Roster:
    own = replace(api, address=before.nomad_addr, tls_server_name=before.tls_server_name)
    try:
        return next_roster(own, before, now, None).roster
    except ConfigureError:
        return before  # The alerts of that region report it.


def _first(api: ApiSettings, region: str) -> Roster:
    """Raises ApiFailure and ConfigureError."""
    for entry in _entries(api, region):
        try:
            roster = find_servers(entry, None)
        except ApiFailure as error:
            raise ConfigureError(reason_of(entry, error)) from None
        if roster.region == region:
            return roster
    raise ConfigureError("none of its servers answers at the HTTP port that this region's servers use")


def _entries(api: ApiSettings, region: str) -> Iterator[ApiSettings]:
    """Yield the servers of *region* that are in its Raft, and answer a request without a token."""
    if api.http_auth:
        raise ConfigureError("NOMAD_ADDR is a proxy, which leads to only one region")
    reader, agent = asked_agent(api)
    everyone = servers_among(reader.get("/v1/agent/members", Gossip).Members or [], region)
    members = in_raft(Reader(replace(reader.api, region=region, token="")), everyone)
    if not members:
        raise ConfigureError("its servers have not formed a cluster yet")
    scheme = urlsplit(api.address).scheme
    there = named(reader.api, f"server.{region}.nomad") if scheme == "https" else reader.api
    guesses = [list(http_addresses(member, agent.config, "")) for member in members]
    for address in filter(None, answering_addresses(there, guesses)):
        yield replace(there, address=f"{scheme}://{address}")
