"""The HTTP endpoint of `outrider discovery serve`, and the writer of `outrider discovery write`.

    GET /targets?cluster=C&region=R&role=server   the list in Prometheus' JSON; any of the three may be left out
    GET /metrics                                  the metrics of this process
    GET /healthz                                  ok

While the cluster is unreachable, /targets returns the last full list with status 200. Before the cluster's first
response it returns 503. Prometheus then keeps its targets, so a restart during an outage removes none.
Source: Prometheus, "Writing HTTP service discovery", and file_sd_config: files are to be replaced by a rename.
"""

import contextlib
import json
from collections.abc import Iterable, Mapping
from http import HTTPStatus
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

from telemetry.scrape.configuration import jobs
from telemetry.scrape.description import SERVER_AND_CLIENT, AgentRole, ClusterDescription, Target
from telemetry.scrape.discovery import FOLLOWED, Discovery, RegionRole
from telemetry.scrape.members import KnownTargets
from telemetry.shared.http_server import PLAIN, HttpServer, Request, Response
from telemetry.shared.whole_files import File, Way, write_files

CONNECTIONS_MAX = 32
REQUEST_TIMEOUT_SECONDS = 10.0
_METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8"
_QUERY = ("cluster", "region", "role")


class DiscoveryServer(HttpServer):
    """Serves the targets of *discovery* over HTTP, to at most `CONNECTIONS_MAX` callers at a time."""

    client_seconds = REQUEST_TIMEOUT_SECONDS

    def __init__(self, address: tuple[str, int], discovery: Discovery) -> None:
        self.discovery = discovery
        super().__init__(address, threads=CONNECTIONS_MAX)

    def respond(self, request: Request) -> Response:
        """Route a request."""
        match request.path:
            case "/targets":
                return Response(*targets_answer([self.discovery], request.query))
            case "/metrics":
                return Response(HTTPStatus.OK, self.discovery.metrics(**_wanted(request.query)), _METRICS_TYPE)
            case "/healthz":
                return Response(HTTPStatus.OK, b"ok\n")
            case _:
                return Response(HTTPStatus.NOT_FOUND, b"see /targets and /metrics\n")


def query_of(text: str) -> dict[str, str]:
    """Return the last value of each parameter in the query of a URL."""
    return dict(parse_qsl(text))


def targets_answer(discoveries: Iterable[Discovery], query: Mapping[str, str]) -> tuple[HTTPStatus, bytes, str]:
    """Return status, body and type of the answer to a request for the targets that *query* names."""
    places = [(discovery, place) for discovery in discoveries for place in discovery.places(**_wanted(query))]
    if not places:
        # Do not return an empty list: after a typo in a name, Prometheus would remove every target.
        return HTTPStatus.NOT_FOUND, b"outrider.yaml has no such cluster, region or role\n", PLAIN
    if not all(discovery.is_known(place) for discovery, place in places):
        return HTTPStatus.SERVICE_UNAVAILABLE, b"the cluster has not answered yet\n", PLAIN
    groups = [group for discovery, place in places for group in discovery.groups(place)]
    return HTTPStatus.OK, _json(groups).encode(), "application/json"


def _wanted(query: Mapping[str, str]) -> dict[str, str]:
    return {name: query[name] for name in _QUERY if name in query}


def read_found(description: ClusterDescription, folder: Path) -> dict[RegionRole, KnownTargets]:
    """Return the targets that an earlier run wrote below *folder*. Missing and damaged files count as empty.

    A damaged file is rewritten after the first response. Until then, Prometheus keeps its previous targets.
    """
    found: dict[RegionRole, list[Target]] = {}
    for job in jobs(description):
        if job.role not in FOLLOWED:
            continue
        with contextlib.suppress(OSError, ValueError, LookupError, TypeError):
            for group in json.loads((folder / job.discovered_file).read_text(encoding="utf-8")):
                labels = group["labels"]
                target = Target(
                    name=labels["instance"], address=group["targets"][0], datacenter=labels.get("datacenter", "")
                )
                for role in FOLLOWED if labels["role"] == SERVER_AND_CLIENT else (AgentRole(labels["role"]),):
                    found.setdefault(RegionRole(labels["cluster"], labels["region"], role), []).append(target)
    return {place: KnownTargets.of(targets) for place, targets in found.items()}


def write_found(description: ClusterDescription, discovery: Discovery, folder: Path) -> list[Path]:
    """Write the discovered targets below *folder*, and return the changed files. Raises NotWritten.

    Each file is replaced atomically, and only after all its regions have responded.
    """
    return write_files(
        File(folder / job.discovered_file, _json(groups), Way.REPLACE)
        for job in jobs(description)
        if job.role in FOLLOWED and (groups := discovery.found_of(job)) is not None
    )


def write_groups(path: Path, groups: list[dict[str, Any]]) -> bool:
    """Replace a file of targets if its content has changed; return whether it has. Raises NotWritten."""
    return bool(write_files([File(path, _json(groups), Way.REPLACE)]))


def _json(groups: list[dict[str, Any]]) -> str:
    return json.dumps(groups, indent=2) + "\n"
