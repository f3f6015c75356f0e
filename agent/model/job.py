"""Jobs, task groups and tasks, under the names of Nomad's API. Durations are nanoseconds, as on Nomad's wire.

Source: Nomad, job specification and `GET /v1/job/:id`.
"""

from enum import StrEnum
from typing import Any

import msgspec

from agent.model import blocks
from agent.model.base import DEFAULT_NAMESPACE, JobID, JobKey, Model
from agent.model.blocks import SECOND_NS as SECOND_NS  # noqa: PLC0414 - part of this module's names
from agent.model.blocks import Constraint as Constraint  # noqa: PLC0414
from agent.model.blocks import Unread
from agent.model.stored import ByName, Many, One, typed_blocks


class JobType(StrEnum):
    """Which scheduler looks after a job."""

    SERVICE = "service"
    BATCH = "batch"
    SYSTEM = "system"
    SYSBATCH = "sysbatch"
    CORE = "_core"


class JobStatus(StrEnum):
    PENDING = "pending"
    RUNNING = "running"
    DEAD = "dead"


@typed_blocks
class Resources(Model, frozen=True, dict=True, gc=True):
    """What a task asks for: MHz, MB."""

    cpu: int = 100
    cores: int = 0
    devices: Unread = None
    disk_mb: int = 0
    iops: int = 0
    memory_mb: int = 300
    memory_max_mb: int = 0
    numa: Unread = None
    networks: Many[blocks.Network] = None
    secrets_mb: int = 0


class RestartPolicy(Model, frozen=True):
    """How often a client restarts a failed task on the same node. `mode` is "fail" or "delay"."""

    attempts: int = 2
    delay: int = 15 * SECOND_NS
    interval: int = 1800 * SECOND_NS
    mode: str = "fail"
    render_templates: bool = False


RESCHEDULE_DELAY_MIN = 5 * SECOND_NS
"""Nomad refuses a shorter delay. Without one, a task that fails at once would fill the state with allocations."""

RESCHEDULE_ATTEMPTS_MAX = 100
"""Each allocation records the attempts before it. A policy that allows more is unlimited."""


class ReschedulePolicy(Model, frozen=True):
    """How often the scheduler replaces a failed allocation elsewhere."""

    attempts: int = 0
    delay: int = 30 * SECOND_NS
    delay_function: str = "exponential"
    interval: int = 0
    max_delay: int = 3600 * SECOND_NS
    unlimited: bool = True


class EphemeralDisk(Model, frozen=True):
    """The allocation's own disk, in MB."""

    migrate: bool = False
    size_mb: int = 300
    sticky: bool = False

    @property
    def is_kept(self) -> bool:
        """Whether a replacement on the same client gets the data. As in Nomad, `migrate` implies `sticky`."""
        return self.sticky or self.migrate


class LogConfig(Model, frozen=True):
    """Rotation of a task's stdout and stderr."""

    disabled: bool = False
    max_file_size_mb: int = 10
    max_files: int = 10


@typed_blocks
class Task(Model, frozen=True, dict=True, gc=True):
    """One process of a group."""

    name: str = ""
    driver: str = ""
    config: dict[str, Any] | None = None
    env: dict[str, str] | None = None
    resources: Resources | None = None
    restart_policy: RestartPolicy | None = None
    constraints: list[Constraint] | None = None
    meta: dict[str, str] | None = None
    user: str = ""
    leader: bool = False
    kind: str = ""
    kill_signal: str = ""
    kill_timeout: int = 5 * SECOND_NS
    log_config: LogConfig | None = None
    shutdown_delay: int = 0
    actions: Unread = None
    affinities: Many[blocks.Affinity] = None
    artifacts: Many[blocks.Artifact] = None
    csi_plugin_config: Unread = msgspec.field(name="CSIPluginConfig", default=None)
    consul: Unread = None
    dispatch_payload: One[blocks.DispatchPayload] = None
    identities: Many[blocks.Identity] = None
    identity: One[blocks.Identity] = None
    lifecycle: One[blocks.Lifecycle] = None
    scaling_policies: Unread = None
    schedule: Unread = None
    secrets: Unread = None
    services: Many[blocks.Service] = None
    templates: Many[blocks.Template] = None
    vault: One[blocks.Vault] = None
    volume_mounts: Many[blocks.VolumeMount] = None


@typed_blocks
class TaskGroup(Model, frozen=True, dict=True, gc=True):
    """Tasks that are placed together, `count` times."""

    name: str = ""
    count: int = 1
    tasks: list[Task] = []
    constraints: list[Constraint] | None = None
    ephemeral_disk: EphemeralDisk | None = None
    restart_policy: RestartPolicy | None = None
    reschedule_policy: ReschedulePolicy | None = None
    meta: dict[str, str] | None = None
    affinities: Many[blocks.Affinity] = None
    consul: Unread = None
    disconnect: Unread = None
    max_client_disconnect: Unread = None
    max_run_duration: Unread = None
    migrate: One[blocks.Migrate] = None
    networks: Many[blocks.Network] = None
    prevent_reschedule_on_lost: bool = False
    scaling: One[blocks.Scaling] = None
    services: Many[blocks.Service] = None
    shutdown_delay: int | None = None
    spreads: Many[blocks.Spread] = None
    stop_after_client_disconnect: int | None = None
    update: One[blocks.Update] = None
    volumes: ByName[blocks.Volume] = None


@typed_blocks
class Job(Model, frozen=True, dict=True, gc=True):
    """What an operator wants to run."""

    id: JobID = JobID("")
    name: str = ""
    namespace: str = DEFAULT_NAMESPACE
    region: str = "global"
    type: str = JobType.SERVICE
    priority: int = 50
    datacenters: list[str] | None = None
    node_pool: str = ""
    task_groups: list[TaskGroup] = []
    constraints: list[Constraint] | None = None
    meta: dict[str, str] | None = None
    all_at_once: bool = False
    stop: bool = False
    stable: bool = False
    status: str = JobStatus.PENDING
    status_description: str = ""
    version: int = 0
    submit_time: int = 0
    create_index: int = 0
    modify_index: int = 0
    job_modify_index: int = 0
    parent_id: str = ""
    dispatched: bool = False
    affinities: Many[blocks.Affinity] = None
    consul_namespace: str = ""
    dispatch_idempotency_token: str = ""
    multiregion: Unread = None
    nomad_token_id: str = ""
    parameterized_job: One[blocks.Parameterized] = None
    payload: One[str] = None
    periodic: One[blocks.Periodic] = None
    spreads: Many[blocks.Spread] = None
    ui: Unread = None
    update: One[blocks.Update] = None
    vault_namespace: str = ""
    version_tag: Unread = None

    @property
    def key(self) -> JobKey:
        """The job's namespace and id."""
        return (self.namespace, self.id)

    @property
    def started_by(self) -> str:
        """The job that dispatched or launched this one, or "".

        Older releases stored a caller's `parent_id`, so it counts only if the job's id has the form of a child's id.
        """
        parent = self.parent_id
        return parent if parent and self.id.startswith((f"{parent}/dispatch-", f"{parent}/periodic-")) else ""

    @property
    def is_template(self) -> bool:
        """Whether only its children run: it is periodic, or waits for a dispatch."""
        return self.periodic is not None or (self.parameterized_job is not None and not self.dispatched)

    @property
    def is_on_each_node(self) -> bool:
        """Whether it has one allocation of each group on every suitable node, instead of a count."""
        return self.type in {JobType.SYSTEM, JobType.SYSBATCH}

    @property
    def child_labels(self) -> tuple[str, str, str]:
        """The values of `parent_id`, `periodic_id` and `dispatch_id` in metrics; empty where one does not apply."""
        own = self.id.removeprefix(self.parent_id) if self.started_by else ""
        periodic, dispatch = (own.partition(f"/{kind}-")[2].partition("/")[0] for kind in ("periodic", "dispatch"))
        return self.started_by, periodic, dispatch

    def only(self, name: str) -> Job:
        """Return the job without its other groups: all that an allocation of the group *name* needs."""
        return msgspec.structs.replace(self, task_groups=[group for group in self.task_groups if group.name == name])

    def group(self, name: str) -> TaskGroup | None:
        """Return the group called *name*, or None."""
        return next((group for group in self.task_groups if group.name == name), None)


class GroupSummary(Model, frozen=True):
    """Allocations of one group by client status; `queued` waits for a place."""

    complete: int = 0
    failed: int = 0
    lost: int = 0
    queued: int = 0
    running: int = 0
    starting: int = 0
    unknown: int = 0


class ChildSummary(Model, frozen=True):
    """Children of a periodic or parameterized job by status."""

    dead: int = 0
    pending: int = 0
    running: int = 0


class JobSummary(Model, frozen=True):
    """Counts of a job's allocations, by group."""

    job_id: JobID
    namespace: str = DEFAULT_NAMESPACE
    summary: dict[str, GroupSummary] = {}
    children: ChildSummary = ChildSummary()
    create_index: int = 0
    modify_index: int = 0
