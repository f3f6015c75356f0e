"""Drains clients and returns them to service through any server's HTTP API."""

from collections.abc import Sequence
from typing import Any

from compose.lab.local.cluster import LocalError
from telemetry.apis.nomad_api import ApiSettings
from tests.drill.jobs import anywhere

_NANOSECONDS = 1_000_000_000


class Nodes:
    """Drains clients through the first of *servers* that responds, and tracks them for `give_back`.

    Clients are identified by agent name. Methods raise ApiFailure if no server accepts the request, and LocalError for
    a client that is not ready.
    """

    def __init__(self, servers: Sequence[ApiSettings]) -> None:
        self._servers = tuple(servers)
        self._drained: set[str] = set()

    def drain(self, name: str, deadline_seconds: float = 0.0) -> None:
        """Start draining a client. A deadline of 0 means no deadline."""
        spec = {"Deadline": int(deadline_seconds * _NANOSECONDS), "IgnoreSystemJobs": False}
        self._put(name, {"DrainSpec": spec, "MarkEligible": False})
        self._drained.add(name)

    def drains(self, name: str) -> bool:
        """Return whether a client is still draining."""
        return bool(self._stub(name)["Drain"])

    def give_back(self) -> None:
        """Cancel any drains started here, and mark those clients eligible again."""
        for name in sorted(self._drained):
            self._put(name, {"DrainSpec": None, "MarkEligible": True})
            self._drained.discard(name)

    def _put(self, name: str, body: dict[str, Any]) -> None:
        path = f"/v1/node/{self._stub(name)['ID']}/drain"
        anywhere(self._servers, lambda api: api.put(path, body))

    def _stub(self, name: str) -> dict[str, Any]:
        """Return the newest node with this name. A client that lost its data registers again with a new ID."""
        nodes = anywhere(self._servers, lambda api: api.get("/v1/nodes")).value
        found = [node for node in nodes if node["Name"] == name and node["Status"] == "ready"]
        if not found:
            raise LocalError(f"the servers know no ready client called {name}")
        newest: dict[str, Any] = max(found, key=lambda node: node["CreateIndex"])
        return newest
