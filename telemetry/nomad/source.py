"""The endpoints of Nomad's API that `serve` reads.

Source: Nomad, HTTP API (the "ACL Required" of each endpoint).
"""

from enum import Enum
from typing import Self

_NAMESPACES = 'namespace "*" { policy = "read" }'
ANY_NAMESPACE = "outrider-any-namespace"
"""A name that nobody uses: only a token for all namespaces may list it."""


class Source(Enum):
    """An endpoint: its label in the metrics, its path, and the ACL rule that allows it."""

    LEADER = "leader", "/v1/status/leader", "none"
    """Every server's own view of the leader; open to everybody."""
    SELF = "self", "/v1/agent/self", 'agent { policy = "read" }'
    """Each server's self-reported state."""
    AUTOPILOT = "autopilot", "/v1/operator/autopilot/health", 'operator { policy = "read" }'
    NODES = "nodes", "/v1/nodes", 'node { policy = "read" }'
    JOBS = "jobs", "/v1/jobs", _NAMESPACES
    DEPLOYMENTS = "deployments", "/v1/deployments", _NAMESPACES
    EVALUATIONS = "evaluations", "/v1/evaluations", _NAMESPACES
    PLUGINS = "plugins", "/v1/plugins", 'plugin { policy = "read" }'
    """CSI plugins: how many controllers and nodes of each are healthy."""
    VOLUMES = "volumes", "/v1/volumes", _NAMESPACES
    """CSI volumes: which of them can be scheduled."""
    WORKLOAD = "workload", "/v1/event/stream", _NAMESPACES
    """The state of each job. The lists and jobs are read once, and then the event stream."""
    SCHEDULER = "scheduler", "/v1/operator/scheduler/configuration", 'operator { policy = "read" }'
    """The scheduler configuration: whether the evaluation broker is paused."""
    KEYRING = "keyring", "/.well-known/jwks.json", "none"
    """Every server's public keys; open to everybody."""
    DRAINS = "drains", "/v1/node/ID/allocations", 'node { policy = "read" }'
    """The allocations of draining clients."""

    _path: str
    _policy: str

    def __new__(cls, label: str, path: str = "", policy: str = "") -> Self:
        """Make the label the member's value."""
        member = object.__new__(cls)
        member._value_, member._path, member._policy = label, path, policy
        return member

    @property
    def path(self) -> str:
        """The endpoint's path."""
        return self._path

    @property
    def policy(self) -> str:
        """The ACL rule that allows reading it."""
        return self._policy


LIST_SECONDS = 30.0
"""The default interval between two reads of a list."""


def index_only(path: str) -> dict[str, str | int]:
    """Return the query parameters for reading only the index of a list.

    For the job list, the query matches no job. Otherwise the paging header would hold a job ID, and could be too long.
    """
    return {"per_page": 1, "prefix": "no such job"} if path == Source.JOBS.path else {"per_page": 1}


OF_EACH_SERVER = (Source.LEADER, Source.SELF)
LISTS = (Source.NODES, Source.JOBS, Source.DEPLOYMENTS, Source.EVALUATIONS, Source.PLUGINS, Source.VOLUMES)
OF_THE_CLUSTER = (Source.AUTOPILOT, *LISTS, Source.WORKLOAD)
"""Cluster-wide sources, read from any server that responds."""
