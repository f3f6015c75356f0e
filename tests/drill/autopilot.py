"""Manages server membership and autopilot settings through any server's HTTP API."""

from collections.abc import Sequence

from telemetry.apis.nomad_api import ApiSettings
from tests.drill.jobs import anywhere

_PATH = "/v1/operator/autopilot/configuration"
_HEALTH_PATH = "/v1/operator/autopilot/health"
_UNHEALTHY = 429


class Autopilot:
    """Changes autopilot settings through the first of *servers* that responds, and tracks whether they changed.

    All methods raise ApiFailure if no server accepts the request.
    """

    def __init__(self, servers: Sequence[ApiSettings]) -> None:
        self._servers = tuple(servers)
        self._changed = False

    def remove_dead(self, removes: bool) -> None:
        """Enable or disable autopilot's cleanup of dead servers."""
        settings = anywhere(self._servers, lambda api: api.get(_PATH)).value
        anywhere(self._servers, lambda api: api.put(_PATH, settings | {"CleanupDeadServers": removes}))
        self._changed = not removes

    def forget(self, member: str) -> None:
        """Prune the departed *member* from gossip.

        Otherwise a new Nomad leader would remove any server that reuses the member's address.
        """
        anywhere(self._servers, lambda api: api.put("/v1/agent/force-leave", None, {"node": member, "prune": "true"}))

    def failed_members(self) -> set[str]:
        """Return the members that at least one server lists as failed in gossip."""
        lists = (anywhere([server], lambda api: api.get("/v1/agent/members")).value for server in self._servers)
        return {member["Name"] for each in lists for member in each["Members"] if member["Status"] == "failed"}

    def is_well(self, servers: int) -> bool:
        """Return whether the cluster has *servers* servers, all of them healthy voters."""
        health = anywhere(self._servers, lambda api: api.get(_HEALTH_PATH, accept={_UNHEALTHY})).value
        voters = [server for server in health["Servers"] or () if server["Healthy"] and server["Voter"]]
        return len(voters) == servers

    def give_back(self) -> None:
        """Enable the cleanup of dead servers again, if it was disabled here."""
        if self._changed:
            self.remove_dead(True)
