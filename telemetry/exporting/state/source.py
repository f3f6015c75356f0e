"""What is read of a Nomad's API, and what a token must be allowed for it.

Source: Nomad, HTTP API (the "ACL Required" of each endpoint).
"""

from enum import Enum


class Source(Enum):
    """One thing that is read; the value is the label `source`."""

    LEADER = "leader"
    """Every server's own view of the leader; open to everybody."""
    SELF = "self"
    """What each server says of itself."""
    AUTOPILOT = "autopilot"
    NODES = "nodes"
    JOBS = "jobs"
    DEPLOYMENTS = "deployments"
    EVALUATIONS = "evaluations"
    PLUGINS = "plugins"
    """CSI plugins: how many controllers and nodes of each are healthy."""
    VOLUMES = "volumes"
    """CSI volumes: which of them can be scheduled."""
    WORKLOAD = "workload"
    """What becomes of each job: three lists and every job once, then the stream of events."""
    SCHEDULER = "scheduler"
    """The scheduler configuration: whether the evaluation broker is paused."""
    KEYRING = "keyring"
    """Every server's public keys; open to everybody."""
    DRAINS = "drains"
    """The allocations of draining clients."""

    @property
    def path(self) -> str:
        """Where it is read."""
        return _PATHS[self]

    @property
    def policy(self) -> str:
        """The ACL rule that allows it."""
        return _POLICIES[self]


LIST_SECONDS = 30.0
"""How often a list is read, where nobody chose."""


def index_only(path: str) -> dict[str, str | int]:
    """Return the query for the index of a list. It matches no job, because a header with a job's ID can be too long."""
    return {"per_page": 1, "prefix": "no such job"} if path == Source.JOBS.path else {"per_page": 1}


OF_EACH_SERVER = (Source.LEADER, Source.SELF)
LISTS = (Source.NODES, Source.JOBS, Source.DEPLOYMENTS, Source.EVALUATIONS, Source.PLUGINS, Source.VOLUMES)
OF_THE_CLUSTER = (Source.AUTOPILOT, *LISTS, Source.WORKLOAD)
"""Read from one server, whichever answers."""

_PATHS = {
    Source.LEADER: "/v1/status/leader",
    Source.SELF: "/v1/agent/self",
    Source.AUTOPILOT: "/v1/operator/autopilot/health",
    Source.NODES: "/v1/nodes",
    Source.JOBS: "/v1/jobs",
    Source.DEPLOYMENTS: "/v1/deployments",
    Source.EVALUATIONS: "/v1/evaluations",
    Source.PLUGINS: "/v1/plugins",
    Source.VOLUMES: "/v1/volumes",
    Source.WORKLOAD: "/v1/event/stream",
    Source.SCHEDULER: "/v1/operator/scheduler/configuration",
    Source.KEYRING: "/.well-known/jwks.json",
    Source.DRAINS: "/v1/node/ID/allocations",
}

_NAMESPACES = 'namespace "*" { policy = "read" }'

_POLICIES = {
    Source.LEADER: "none",
    Source.SELF: 'agent { policy = "read" }',
    Source.AUTOPILOT: 'operator { policy = "read" }',
    Source.NODES: 'node { policy = "read" }',
    Source.JOBS: _NAMESPACES,
    Source.DEPLOYMENTS: _NAMESPACES,
    Source.EVALUATIONS: _NAMESPACES,
    Source.PLUGINS: 'plugin { policy = "read" }',
    Source.VOLUMES: _NAMESPACES,
    Source.WORKLOAD: _NAMESPACES,
    Source.SCHEDULER: 'operator { policy = "read" }',
    Source.KEYRING: "none",
    Source.DRAINS: 'node { policy = "read" }',
}
