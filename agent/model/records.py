"""The small objects of the state: deployments, services, variables, namespaces and the others, under Nomad's names."""

from abc import abstractmethod
from enum import StrEnum
from typing import Any, ClassVar

import msgspec

from agent.model.base import DEFAULT_NAMESPACE, Model


class Record(Model, frozen=True, kw_only=True):
    """An object in the table `table`."""

    table: ClassVar[str]
    create_index: int = 0
    modify_index: int = 0

    @property
    @abstractmethod
    def key(self) -> str:
        """The record's unique key in its table."""

    @property
    def owner(self) -> str:
        """The key of the record's owner, by which `State.owned` finds it."""
        return ""


def scoped(namespace: str, name: str) -> str:
    """Return the key of something that has a *name* in a *namespace*."""
    return f"{namespace}\0{name}"


class Identified(Record, frozen=True, kw_only=True):
    """A record with an id, in a namespace."""

    id: str = ""
    namespace: str = DEFAULT_NAMESPACE

    @property
    def key(self) -> str:
        """Its id."""
        return self.id


class DeploymentStatus(StrEnum):
    RUNNING = "running"
    PAUSED = "paused"
    FAILED = "failed"
    SUCCESSFUL = "successful"
    CANCELLED = "cancelled"


class GroupDeployment(Model, frozen=True):
    """The progress of one group. `require_progress_by` is RFC 3339, or None without a deadline."""

    auto_revert: bool = False
    auto_promote: bool = False
    progress_deadline: int = 0
    require_progress_by: str | None = None
    promoted: bool = False
    placed_canaries: list[str] | None = None
    desired_canaries: int = 0
    desired_total: int = 0
    placed_allocs: int = 0
    healthy_allocs: int = 0
    unhealthy_allocs: int = 0

    @property
    def awaits_promotion(self) -> bool:
        """Whether only canaries may run the new version."""
        return self.desired_canaries > 0 and not self.promoted


class Deployment(Identified, frozen=True):
    """The rollout of one version of a service job."""

    table: ClassVar[str] = "deployment"
    job_id: str = ""
    job_version: int = 0
    job_modify_index: int = 0
    job_spec_modify_index: int = 0
    job_create_index: int = 0
    is_multiregion: bool = False
    task_groups: dict[str, GroupDeployment] = {}
    status: str = DeploymentStatus.RUNNING
    status_description: str = ""
    eval_priority: int = 50
    create_time: int = 0
    modify_time: int = 0

    @property
    def owner(self) -> str:
        """Its job."""
        return scoped(self.namespace, self.job_id)

    @property
    def active(self) -> bool:
        """Whether it has not ended."""
        return self.status in {DeploymentStatus.RUNNING, DeploymentStatus.PAUSED}

    @property
    def running_description(self) -> str:
        """Nomad's status description for a running deployment."""
        waiting = [group for group in self.task_groups.values() if group.awaits_promotion]
        if not waiting:
            return "Deployment is running"
        if all(group.auto_promote for group in waiting):
            return "Deployment is running pending automatic promotion"
        return "Deployment is running but requires manual promotion"


class ServiceRegistration(Identified, frozen=True):
    """Where one allocation offers a service."""

    table: ClassVar[str] = "service_registrations"
    service_name: str = ""
    node_id: str = ""
    datacenter: str = ""
    job_id: str = ""
    alloc_id: str = ""
    tags: list[str] = []
    address: str = ""
    port: int = 0

    @property
    def owner(self) -> str:
        """Its service."""
        return scoped(self.namespace, self.service_name)


class VolumeState(StrEnum):
    """The state of a dynamic host volume. Its client advances it from `PENDING` and `DELETING`."""

    PENDING = "pending"
    READY = "ready"
    DELETING = "deleting"


class HostVolume(Identified, frozen=True):
    """A directory on one node that was created or registered through the API."""

    table: ClassVar[str] = "host_volumes"
    name: str = ""
    plugin_id: str = ""
    node_pool: str = ""
    node_id: str = ""
    constraints: Any = None
    requested_capabilities: Any = None
    parameters: dict[str, str] | None = None
    capacity_bytes: int = 0
    host_path: str = ""
    state: str = VolumeState.PENDING
    create_time: int = 0
    modify_time: int = 0

    @property
    def owner(self) -> str:
        """Its node."""
        return self.node_id


class Launch(Identified, frozen=True):
    """When a periodic job was last started, in Unix nanoseconds."""

    table: ClassVar[str] = "periodic_launch"
    at: int = 0

    @property
    def key(self) -> str:
        """Its job."""
        return scoped(self.namespace, self.id)


class JobSource(Record, frozen=True):
    """The job file and the variables from which one version of a job was made."""

    table: ClassVar[str] = "job_submission"
    namespace: str = DEFAULT_NAMESPACE
    job_id: str = ""
    version: int = 0
    source: str = ""
    format: str = ""
    variables: str = ""
    variable_flags: dict[str, str] = {}

    @property
    def key(self) -> str:
        """Its job and version."""
        return scoped(self.owner, str(self.version))

    @property
    def owner(self) -> str:
        """Its job."""
        return scoped(self.namespace, self.job_id)


class ScalingPolicy(Identified, frozen=True):
    """The `scaling` block of a group. It is made from the job for each request, and is never stored."""

    table: ClassVar[str] = "jobs"
    type: str = ""
    target: dict[str, str] = {}
    enabled: bool = True
    min: Any = None
    max: Any = None
    policy: Any = None


class Named(Record, frozen=True, kw_only=True):
    """A record that operators name and describe."""

    name: str = ""
    description: str = ""
    meta: dict[str, str] | None = None
    hash: str | None = None

    @property
    def key(self) -> str:
        """Its name."""
        return self.name


class Capabilities(Model, frozen=True):
    """What the jobs of a namespace may use; an empty list of enabled ones means all."""

    enabled_task_drivers: list[str] | None = None
    disabled_task_drivers: list[str] | None = None
    enabled_network_modes: list[str] | None = None
    disabled_network_modes: list[str] | None = None


class Namespace(Named, frozen=True):
    """A set of jobs, variables and services."""

    table: ClassVar[str] = "namespaces"
    capabilities: Capabilities | None = None
    quota: str = ""
    node_pool_configuration: None = None
    vault_configuration: None = None
    consul_configuration: None = None
    required_extra_claims: None = None
    optional_extra_claims: None = None


class NodePool(Named, frozen=True):
    """A set of nodes."""

    table: ClassVar[str] = "node_pools"
    scheduler_configuration: None = None
    node_identity_ttl: int | str = 0


BUILT_IN = (
    Namespace(name=DEFAULT_NAMESPACE, description="Default shared namespace"),
    NodePool(name="all", description="Node pool with all nodes in the cluster."),
    NodePool(name="default", description="Default node pool."),
)


class Lock(Model, frozen=True):
    """Who holds a variable. Both times are durations such as "15s"."""

    id: str = ""
    ttl: str = "15s"
    lock_delay: str = "15s"


class Variable(Record, frozen=True):
    """Keys and values under a path. The state has `data`, encrypted with the key `key_id`; callers have `items`."""

    table: ClassVar[str] = "variables"
    namespace: str = DEFAULT_NAMESPACE
    path: str = ""
    items: dict[str, str] | None = None
    lock: Lock | None = None
    create_time: int = 0
    modify_time: int = 0
    key_id: str = ""
    data: bytes = b""

    @property
    def key(self) -> str:
        """Its path."""
        return scoped(self.namespace, self.path)

    @property
    def owner(self) -> str:
        """Its namespace."""
        return self.namespace


class RootKey(Record, frozen=True):
    """The keys that encrypt variables and sign identities; the newest one is active."""

    table: ClassVar[str] = "root_keys"
    key_id: str = ""
    secret: bytes = b""
    create_time: int = 0
    signing_key: bytes = b""

    @property
    def key(self) -> str:
        """Its id."""
        return self.key_id


class Single(Record, frozen=True, kw_only=True):
    """The only record of its table."""

    @property
    def key(self) -> str:
        """Empty."""
        return ""


class SchedulerConfig(Single, frozen=True):
    """How the schedulers work. Only system and sysbatch jobs can preempt, and oversubscription is always off."""

    table: ClassVar[str] = "scheduler_config"
    scheduler_algorithm: str = "binpack"
    reject_job_registration: bool = False
    pause_eval_broker: bool = False
    memory_oversubscription_enabled: bool = False
    preemption_config: dict[str, bool] = msgspec.field(
        default_factory=lambda: {
            f"{name}SchedulerEnabled": name == "System" for name in ("System", "Service", "Batch", "SysBatch")
        }
    )

    def preempts(self, job_type: str) -> bool:
        """Return whether jobs of *job_type* may evict allocations of lower priority."""
        name = {"system": "System", "sysbatch": "SysBatch"}.get(job_type)
        return name is not None and self.preemption_config.get(f"{name}SchedulerEnabled", False)
