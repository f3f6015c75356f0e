"""Who is a server and who may stay one, as an operator decides it through any server's HTTP API."""

from collections.abc import Sequence

from compose.lab.drill.jobs import anywhere
from telemetry.apis.nomad_api import ApiSettings

_PATH = "/v1/operator/autopilot/configuration"
_HEALTH_PATH = "/v1/operator/autopilot/health"
_UNHEALTHY = 429


class Autopilot:
    """Changes settings at *servers*, asking one after the other, and remembers whether they are those of the start.

    Everything raises ApiFailure when no server takes it.
    """

    def __init__(self, servers: Sequence[ApiSettings]) -> None:
        self._servers = tuple(servers)
        self._changed = False

    def remove_dead(self, removes: bool) -> None:
        """Let the leader remove the servers that gossip calls failed, or not."""
        settings = anywhere(self._servers, lambda api: api.get(_PATH)).value
        anywhere(self._servers, lambda api: api.put(_PATH, settings | {"CleanupDeadServers": removes}))
        self._changed = not removes

    def forget(self, member: str) -> None:
        """Let gossip forget *member*, which left: a Nomad that begins to lead removes whoever has the address of one."""
        anywhere(self._servers, lambda api: api.put("/v1/agent/force-leave", None, {"node": member, "prune": "true"}))

    def is_well(self, servers: int) -> bool:
        """Tell whether there are so many *servers*, all of them healthy and with a vote."""
        health = anywhere(self._servers, lambda api: api.get(_HEALTH_PATH, accept={_UNHEALTHY})).value
        voters = [server for server in health["Servers"] or () if server["Healthy"] and server["Voter"]]
        return len(voters) == servers

    def give_back(self) -> None:
        """Let it remove them again, if that was changed here."""
        if self._changed:
            self.remove_dead(True)
