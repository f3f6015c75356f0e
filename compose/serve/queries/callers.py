"""Decides which regions a request asks about, and which cluster may receive its token."""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from http import HTTPStatus

from compose.locating.fingerprint import Fingerprint, fingerprint_of
from compose.locating.identity import Agents, Match, any_of
from compose.locating.local_serve import SOCKET_PARAMETER, Introduction, holds_socket
from compose.serve.running.plan import Key, chosen_by
from compose.serve.running.service import WatchedRegion, WatchedRegions


class CallerRefused(Exception):
    """A request gets no answer; the message says why."""

    def __init__(self, status: HTTPStatus, text: str) -> None:
        super().__init__(text)
        self.status = status


def in_parallel[T, R](read: Callable[[T], R], regions: Sequence[T]) -> list[R]:
    """Return the result of *read* for each region. No region waits for another."""
    if len(regions) <= 1:
        return [read(region) for region in regions]
    with ThreadPoolExecutor(len(regions), thread_name_prefix="region") as threads:
        return list(threads.map(read, regions))


def is_dark(watched: WatchedRegion) -> bool:
    """Return whether no server answers on a new connection. A request to the region would only wait for a timeout."""
    if watched.exporter.region_state.is_blocked:
        return True
    if watched.exporter.region_state.candidates():
        return False
    quorum = watched.exporter.status().quorum
    return bool(quorum.servers) and quorum.gone == set(quorum.servers)


def asked_regions(service: WatchedRegions, query: Mapping[str, str]) -> list[Key]:
    """Return the regions that *query* asks about. Raises CallerRefused if there is none."""
    found = [key for key in chosen_by(query, service.plan.regions) if key in service.regions]
    if not found:
        raise unclear_region(service)
    return found


def unclear_region(service: WatchedRegions) -> CallerRefused:
    """Return the error for a request that must choose another region, or only one."""
    names = ", ".join("/".join(key) for key in service.plan.regions)
    text = f"`outrider serve` watches these regions: {names}; choose one region with --cluster and --region"
    return CallerRefused(HTTPStatus.BAD_REQUEST, text)


def cluster_of_caller(service: WatchedRegions, query: Mapping[str, str]) -> str:
    """Return the only cluster that may receive the token in the header; empty if it is unknown.

    The name of a region proves nothing, because clusters share such names. Raises CallerRefused if the caller's fingerprint
    belongs to none of the clusters that *query* asks about.
    """
    asked = asked_regions(service, query)
    matches = _matches(service, Fingerprint.from_query(query))
    proven = {cluster for (cluster, _), match in matches.items() if match is Match.SAME}
    clusters = {cluster for cluster, _ in asked}
    different = {key[0] for key in asked if matches[key] is Match.DIFFERENT}
    possible = clusters & proven if proven else clusters - different
    if not possible:
        actual = f"cluster {' or '.join(sorted(proven))}" if proven else "another cluster"
        raise CallerRefused(
            HTTPStatus.CONFLICT,
            f"your Nomad is in {actual}, not in {' or '.join(sorted(clusters))} of this `outrider serve`, so your token"
            " was not passed on; check NOMAD_ADDR, --cluster and --history",
        )
    watches_one = len({cluster for cluster, _ in matches}) == 1
    if query.get("cluster") or len(proven) == 1 or watches_one:
        return possible.pop()
    return ""


def introduction(service: WatchedRegions, query: Mapping[str, str]) -> Introduction:
    """Return what a command on this machine must know before it sends a token."""
    match = any_of(_matches(service, Fingerprint.from_query(query)).values())
    if match is Match.UNKNOWN:
        # In an outage nothing has a fingerprint. On one machine, the same address is the same agent.
        servers = {server.address.lower() for plan in service.plan.regions.values() for server in plan.region.servers}
        if not servers.isdisjoint(query.get("agents", "").split(",")):
            match = Match.SAME
    return Introduction(
        holds_socket=holds_socket(query[SOCKET_PARAMETER]), match=match, notifies=service.plan.standalone is not None
    )


def _matches(service: WatchedRegions, theirs: Fingerprint) -> dict[Key, Match]:
    keys = asked_regions(service, {})
    if not theirs.peers:
        return dict.fromkeys(keys, Match.UNKNOWN)
    fingerprints = in_parallel(partial(_fingerprint, service), keys)
    return {key: theirs.match(own) for key, own in zip(keys, fingerprints, strict=True)}


def _fingerprint(service: WatchedRegions, key: Key) -> Fingerprint:
    watched = service.regions[key]
    if is_dark(watched):
        return Fingerprint()
    own = watched.exporter.leader_first(service.plan.regions[key].exporter)
    ways = [replace(own.api_of(server, own.timeout_seconds), token="") for server in own.servers]
    return fingerprint_of([Agents(ways)])
