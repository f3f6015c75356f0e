"""Computes sample and label limits for a healthy agent from the catalogue and the cluster size.

Exceeding a limit fails the whole scrape: `up` becomes 0, and a healthy server looks dead to every rule. Nomad's series
grow with its jobs and tasks, which only the operator can bound. So limits are set only if the operator provides those
numbers, and they have a wide margin.
"""

from dataclasses import dataclass

from telemetry.catalogue import CATALOGUE, TARGET_LABELS
from telemetry.catalogue.cardinality import ClusterSize, total_lines
from telemetry.catalogue.metric import Kind, Metric, Role
from telemetry.scrape.description import AgentRole

MARGIN = 3
"""Ratio of the limit to the prediction. A limit should stop accidents, such as an ID in a label, but not growth."""

_ROLES = {AgentRole.SERVER: Role.SERVER, AgentRole.CLIENT: Role.CLIENT}
_SERVERS, _PLACES, _NODE_STATES, _CORES, _DEVICES = 9, 8, 2, 256, 32
"""Upper bounds that a well-run cluster stays below."""
_PROCESS = 60
"""Allowance for Go and process series. The catalogue lists those that rules use."""

_CALLS_OF_A_CLIENT = 8
"""With ACLs, Nomad counts RPCs per caller. An idle client was recorded making two kinds of RPC."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Size:
    """The largest cluster size that the operator expects. Raises ValueError for a number below 1.

    *clients* affects the leader, which exports one series per client that rejected a plan, or two with
    `plan_rejection_tracker`. With ACLs, it also exports one per client and kind of RPC.
    """

    jobs: int
    task_groups_per_job: int = 4
    clients: int = 1_000
    tasks_per_client: int

    def __post_init__(self) -> None:
        for name in ("jobs", "task_groups_per_job", "clients", "tasks_per_client"):
            if getattr(self, name) < 1:
                raise ValueError(f"{name} is {getattr(self, name)}; it must be at least 1")


def predicted_samples(role: AgentRole, size: Size) -> int:
    """Return the maximum samples in one scrape of an agent with *role*, assuming all series exist at once."""
    most = ClusterSize(
        servers=_SERVERS,
        clients=size.clients,
        jobs=size.jobs * size.task_groups_per_job,
        allocations=size.tasks_per_client * size.clients,
        waiting=size.jobs,
        places=_PLACES,
        node_states=_NODE_STATES,
        cores=_CORES,
        disks=_DEVICES,
        devices=_DEVICES,
    )
    by_caller = size.clients * _CALLS_OF_A_CLIENT if role is AgentRole.SERVER else 0
    return _PROCESS + by_caller + total_lines(CATALOGUE, _ROLES[role], most)


def _labels(metric: Metric) -> int:
    """Return the maximum number of labels on a sample of *metric*, including `__name__` and `host`."""
    of_its_kind = metric.kind in {Kind.SAMPLE, Kind.HISTOGRAM}
    return 2 + len(metric.labels) + of_its_kind + metric.labelled_by_caller + len(TARGET_LABELS)


LABEL_LIMIT = MARGIN * max(_labels(metric) for metric in CATALOGUE if metric.exporter & Role.AGENT)
"""The label limit for every agent; label counts do not grow with the cluster. The margin is for job metadata.

Label lengths are not limited, because the catalogue does not bound the length of a job's name.
"""


def sample_limits(size: Size) -> dict[AgentRole, int]:
    """Return the limit for each role of agent, rounded up to whole thousands."""
    return {role: -(-predicted_samples(role, size) * MARGIN // 1_000) * 1_000 for role in _ROLES}
