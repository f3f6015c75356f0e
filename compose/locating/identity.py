"""Tells whether two addresses lead to the same servers.

One agent has many addresses: loopback, an advertised address, a DNS name, a load balancer or a tunnel. The servers' IDs
decide, but reading them needs a token. Raft's peer addresses need none, so they are compared first. Where the IDs cannot
be read, the peers and the region's public signing keys stand in.
"""

import socket
from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor, as_completed
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import Enum
from http import HTTPStatus
from urllib.parse import urlsplit

import msgspec

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, NomadApi
from telemetry.nomad.bodies import Gossip
from telemetry.nomad.reader import read
from telemetry.shared.address import join_host_port

TIMEOUT_SECONDS = 2.0
"""An agent that hangs delays a command by this long."""


class Match(Enum):
    """Whether two groups of agents have the same servers."""

    SAME = "same"
    DIFFERENT = "different"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Contact:
    """A way to connect that works, and the RPC addresses of the servers that the agent named."""

    api: ApiSettings
    peers: frozenset[str]


class _Key(msgspec.Struct):
    kid: str = ""


class _KeySet(msgspec.Struct):
    keys: list[_Key] | None = None


class Agents:
    """Agents of one region. They are asked only when a fact is needed.

    *ways* are the connections to try. Each must hold only a token that belongs to its address.
    """

    def __init__(self, ways: Iterable[ApiSettings], recorded_ids: Iterable[str] = ()) -> None:
        self.ways = tuple(dict.fromkeys(ways))
        self._attempts: list[Future[Contact | None]] | None = None
        self._contact: Contact | None = None
        self._ids = frozenset(recorded_ids) or None
        self._regions: list[str] | None = None
        self._forwarded: dict[str, Agents] = {}

    def start(self) -> list[Future[Contact | None]]:
        """Try all ways at once, in the background."""
        if self._attempts is None:
            threads = ThreadPoolExecutor(len(self.ways) or 1, thread_name_prefix="locate")
            self._attempts = [threads.submit(_contact, api) for api in self.ways]
            threads.shutdown(wait=False)
        return self._attempts

    @property
    def contact(self) -> Contact | None:
        """The first agent that answers; None if none does."""
        if self._contact is None:
            for attempt in as_completed(self.start()):
                self._contact = attempt.result() or self._contact
                # A new server has no peers yet, so wait for a better answer.
                if self._contact and self._contact.peers:
                    break
        return self._contact

    @property
    def peers(self) -> frozenset[str]:
        """The RPC addresses of the servers; empty if they are unknown."""
        return self.contact.peers if self.contact else frozenset()

    @property
    def ids(self) -> frozenset[str]:
        """The IDs of the servers; empty if they are unknown."""
        if self._ids is None:
            gossip = self._gossip()
            region = (self.contact.api.region if self.contact else "") or gossip.ServerRegion
            self._ids = frozenset(server.tag("id") for server in gossip.servers(region)) - {""}
        return self._ids

    @property
    def regions(self) -> list[str]:
        """The names of all regions in the cluster; empty if they are unknown."""
        if self._regions is None:
            self._regions = []
            if self.contact:
                self._regions = _read(replace(self.contact.api, token=""), "/v1/regions", list[str]) or []
        return self._regions

    def key_ids(self) -> set[str]:
        """Return the IDs of the keys that sign workload identities; empty before Nomad 1.7."""
        if self.contact is None:
            return set()
        found = _read(replace(self.contact.api, token=""), "/.well-known/jwks.json", _KeySet) or _KeySet()
        return {key.kid for key in found.keys or ()}

    def own_region(self) -> str:
        """Return the name of the agents' region; empty if it is unknown."""
        if len(self.regions) == 1:
            return self.regions[0]
        if region := self._gossip().ServerRegion:
            return region
        for name, forwarded in self.forwarded().items():
            if forwarded.peers & self.peers:
                return name
        return ""

    def forwarded(self) -> dict[str, Agents]:
        """Return each region of a federation, as seen through these agents."""
        if self.contact and len(self.regions) > 1 and not self._forwarded:
            for name in self.regions:
                self._forwarded[name] = Agents([replace(self.contact.api, region=name)])
                self._forwarded[name].start()
        return self._forwarded

    def _gossip(self) -> Gossip:
        if self.contact is None:
            return Gossip()
        return _read(self.contact.api, "/v1/agent/members", Gossip) or Gossip()


def spelling(url: str) -> str:
    """Return *url* without its scheme and login. One proxy can serve several clusters under different paths."""
    parts = urlsplit(url)
    return parts.netloc.rpartition("@")[2].lower() + parts.path.rstrip("/")


def same_region(one: Agents, other: Agents) -> Match:
    """Return whether both have the same servers."""
    if {spelling(api.address) for api in one.ways} & {spelling(api.address) for api in other.ways}:
        return Match.SAME
    other.start()
    if one.peers and other.peers and one.peers.isdisjoint(other.peers):
        return Match.DIFFERENT
    # Two private networks can use the same addresses, so the IDs overrule equal peers.
    if other.ids and one.ids:
        return Match.DIFFERENT if one.ids.isdisjoint(other.ids) else Match.SAME
    if one.peers & other.peers:
        keys, other_keys = one.key_ids(), other.key_ids()
        return Match.DIFFERENT if keys and other_keys and keys.isdisjoint(other_keys) else Match.SAME
    if _is_silent_server(one, of=other) or _is_silent_server(other, of=one):
        return Match.SAME
    return Match.UNKNOWN


def same_cluster(one: Agents, other: Agents) -> Match:
    """Return whether both are in one region, or in federated regions."""
    matches = {same_region(one, other)}
    if Match.SAME not in matches:
        matches |= {same_region(region, other) for region in one.forwarded().values()}
    return any_of(matches)


def any_of(matches: Iterable[Match]) -> Match:
    """Return SAME if one of *matches* is the same, and DIFFERENT only if all of them differ."""
    found = set(matches)
    if Match.SAME in found:
        return Match.SAME
    return Match.DIFFERENT if found == {Match.DIFFERENT} else Match.UNKNOWN


def _is_silent_server(silent: Agents, *, of: Agents) -> bool:
    """Return whether an agent that does not answer is a Raft peer of agents that do."""
    if silent.contact is not None or of.contact is None:
        return False
    answering = urlsplit(of.contact.api.address)
    peer_hosts = {peer.rpartition(":")[0].strip("[]") for peer in of.peers}
    for api in silent.ways:
        url = urlsplit(api.address)
        if api.region or url.path.strip("/") or url.port is None:
            continue
        for host in _resolved(url.hostname or "") & peer_hosts:
            # One machine can run two clusters, so the ports must fit too. By default, RPC has the port after HTTP.
            if url.port == answering.port or join_host_port(host, url.port + 1) in of.peers:
                return True
    return False


def _resolved(host: str) -> set[str]:
    with suppress(OSError, UnicodeError):
        return {str(address[0]) for *_, address in socket.getaddrinfo(host, None)}
    return set()


def _contact(api: ApiSettings) -> Contact | None:
    try:
        with _session(replace(api, token="")) as session:
            return Contact(api, frozenset(read(session, "/v1/status/peers", list[str])))
    except ApiFailure as error:
        # A proxy may pass only some paths.
        is_hidden = isinstance(error, ApiError) and error.status in {HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND}
        return Contact(api, frozenset()) if is_hidden else None


def _session(api: ApiSettings) -> NomadApi:
    return NomadApi(replace(api, namespace="", timeout_seconds=TIMEOUT_SECONDS))


def _read[T](api: ApiSettings, path: str, kind: type[T]) -> T | None:
    """Return None if the read fails. The command repeats its own reads, and reports their errors."""
    with suppress(ApiFailure), _session(api) as session:
        return read(session, path, kind)
    return None
