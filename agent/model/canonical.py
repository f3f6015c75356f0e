"""Fills in Nomad's defaults for a job, and validates it.

Source: Nomad, Job.Canonicalize and Job.Validate; bodies of `GET /v1/job/:id` and of a refused `POST /v1/jobs`.
"""

import re
from typing import Any

import msgspec

from agent.model import block_problems, blocks
from agent.model.blocks import completed, completed_all
from agent.model.bounds import NAME_MAX, require_small
from agent.model.job import (
    SECOND_NS,
    EphemeralDisk,
    Job,
    JobType,
    LogConfig,
    ReschedulePolicy,
    Resources,
    RestartPolicy,
    Task,
    TaskGroup,
)

PRIORITY_DEFAULT = 50
PRIORITY_MIN, PRIORITY_MAX = 1, 100
CPU_MHZ_MIN, MEMORY_MB_MIN = 1, 10
_DAY_NS = 86_400 * SECOND_NS
_NAME_PART = re.compile(r"\$\{(JOB|TASKGROUP|TASK|BASE)\}")

_SCHEDULED_TYPES = frozenset({JobType.SERVICE, JobType.BATCH, JobType.SYSTEM, JobType.SYSBATCH})
_RUN_TO_END = frozenset({JobType.BATCH, JobType.SYSBATCH})
_ROLLING = frozenset({JobType.SERVICE, JobType.SYSTEM})

_SERVICE_RESTART = RestartPolicy()
_BATCH_RESTART = RestartPolicy(attempts=3, delay=15 * SECOND_NS, interval=_DAY_NS)
_BATCH_RESCHEDULE = ReschedulePolicy(
    attempts=1, delay=5 * SECOND_NS, delay_function="constant", interval=_DAY_NS, max_delay=0, unlimited=False
)
_RESCHEDULE: dict[str, ReschedulePolicy] = {
    JobType.SERVICE: ReschedulePolicy(),
    JobType.BATCH: _BATCH_RESCHEDULE,
}
"""No policy for system jobs: their allocations cannot move to another node."""


def canonicalize(job: Job) -> Job:
    """Return *job* with Nomad's defaults where it says nothing; canonicalizing twice changes nothing more.

    Raises ValueError for a malformed block, and for a job that is too large.
    """
    require_small(job)
    job_type = job.type or JobType.SERVICE
    return msgspec.structs.replace(
        job,
        name=job.name or job.id,
        namespace=job.namespace or "default",
        region=job.region or "global",
        type=job_type,
        priority=job.priority or PRIORITY_DEFAULT,
        datacenters=job.datacenters or ["*"],
        node_pool=job.node_pool or "default",
        update=job.update if job.update is not None else job_update(job_type),
        task_groups=[_group(group, job_type, job.name or job.id) for group in job.task_groups],
        periodic=completed(blocks.Periodic, job.periodic, "periodic"),
        parameterized_job=completed(blocks.Parameterized, job.parameterized_job, "parameterized"),
        affinities=completed_all(blocks.Affinity, job.affinities, "affinity"),
        spreads=completed_all(blocks.Spread, job.spreads, "spread"),
    )


def validate(job: Job) -> list[str]:
    """Return the problems of a canonical *job*, in Nomad's words and order; none if it is valid."""
    problems = []
    if not job.id:
        problems.append("Missing job ID")
    elif " " in job.id:
        problems.append("Job ID contains a space")
    elif "\0" in job.id:
        problems.append("Job ID contains a null character")
    if job.type not in _SCHEDULED_TYPES:
        problems.append(f"Invalid job type: {_quoted(job.type)}")
    if not PRIORITY_MIN <= job.priority <= PRIORITY_MAX:
        problems.append(f"Job priority must be between [{PRIORITY_MIN}, {PRIORITY_MAX}]")
    if not all(job.datacenters or []):
        problems.append("datacenter must be non-empty string")
    if not job.task_groups:
        problems.append("Missing job task groups")
    problems += block_problems.of_job(job)
    problems += _repeated("Job task group", "group", [group.name for group in job.task_groups])
    for group in job.task_groups:
        if job.type == JobType.SYSTEM and group.count > 1:
            problems.append(
                f"Job task group {group.name} has count {group.count}. Count cannot exceed 1 with system scheduler"
            )
        inner = _group_problems(group)
        if inner:
            problems.append(f"Task group {group.name} validation failed: {several(inner)}")
    return problems


def refusal(job: Job) -> str:
    """Return the body that refuses *job*, empty when nothing is wrong with it."""
    problems = validate(job)
    return several(problems) if problems else ""


def several(problems: list[str]) -> str:
    """Return *problems* as Nomad lists them: their number, then one a line."""
    head = "1 error occurred:" if len(problems) == 1 else f"{len(problems)} errors occurred:"
    return head + "".join(f"\n\t* {problem}" for problem in problems) + "\n\n"


def _group(group: TaskGroup, job_type: str, job_name: str) -> TaskGroup:
    if group.volumes and not isinstance(group.volumes, dict):
        raise ValueError("volume is malformed: expected an object")
    names = {"JOB": job_name, "TASKGROUP": group.name}
    for name in ("update", "migrate"):
        completed(blocks.Update, getattr(group, name), name)
    restart = group.restart_policy or restart_policy(job_type)
    return msgspec.structs.replace(
        group,
        ephemeral_disk=group.ephemeral_disk or EphemeralDisk(),
        restart_policy=restart,
        reschedule_policy=group.reschedule_policy or reschedule_policy(job_type),
        update=group.update if group.update is not None else group_update(job_type),
        migrate=group.migrate if group.migrate is not None else group_migrate(job_type),
        tasks=[_task(task, restart, names | {"TASK": task.name}) for task in group.tasks],
        networks=completed_all(blocks.Network, group.networks, "network"),
        services=_services(group.services, names),
        volumes={name: completed(blocks.Volume, each, "volume") for name, each in (group.volumes or {}).items()}
        or None,
        affinities=completed_all(blocks.Affinity, group.affinities, "affinity"),
        spreads=completed_all(blocks.Spread, group.spreads, "spread"),
    )


def _task(task: Task, restart: RestartPolicy, names: dict[str, str]) -> Task:
    resources = task.resources or Resources()
    if resources.networks:
        networks = completed_all(blocks.Network, resources.networks, "resources.network")
        resources = msgspec.structs.replace(resources, networks=networks)
    completed(blocks.Identity, task.identity, "identity")
    completed_all(blocks.Identity, task.identities, "identity")
    artifacts = completed_all(blocks.Artifact, task.artifacts, "artifact")
    for each in artifacts or ():
        file = each["GetterSource"].partition("?")[0].rpartition("/")[2] if each["GetterMode"] == "file" else ""
        each["RelativeDest"] = each["RelativeDest"] or f"local/{file}"
    templates = completed_all(blocks.Template, task.templates, "template")
    for each in templates or ():
        if each["ChangeMode"] == "signal":
            each["ChangeSignal"] = each["ChangeSignal"] or "SIGHUP"
    return msgspec.structs.replace(
        task,
        resources=resources,
        restart_policy=task.restart_policy or restart,
        log_config=task.log_config or LogConfig(),
        artifacts=artifacts,
        services=_services(task.services, names),
        templates=templates,
        vault=completed(blocks.Vault, task.vault, "vault"),
        lifecycle=completed(blocks.Lifecycle, task.lifecycle, "lifecycle"),
        dispatch_payload=completed(blocks.DispatchPayload, task.dispatch_payload, "dispatch_payload"),
        volume_mounts=completed_all(blocks.VolumeMount, task.volume_mounts, "volume_mount"),
        affinities=completed_all(blocks.Affinity, task.affinities, "affinity"),
    )


def _services(posted: Any, names: dict[str, str]) -> list[Any] | None:
    """Return services with their names filled in; checks inherit what their service says."""
    services = completed_all(blocks.Service, posted, "service")
    for service in services or ():
        name = _service_name(service["Name"] or "${BASE}", names)
        service["Name"], service["TaskName"] = name, service["TaskName"] or names.get("TASK", "")
        for key in ("TaskName", "OnUpdate"):
            _require_short(key, len(service[key]))
        for check in service["Checks"] or ():
            check["Name"] = check["Name"] or f'service: "{name}" check'
            for key in ("OnUpdate", "CheckRestart", "TaskName"):
                check[key] = check[key] or service[key]
    return services


def _service_name(written: str, names: dict[str, str]) -> str:
    _require_short("Name", len(written))
    values = names | {"BASE": "-".join(names.values())} if "${BASE}" in written else names
    parts = _NAME_PART.split(written)
    parts[1::2] = [values.get(word, f"${{{word}}}") for word in parts[1::2]]
    _require_short("Name", sum(map(len, parts)))
    return "".join(parts)


def _require_short(key: str, characters: int) -> None:
    """Refuse a long text of a service, because each of its checks gets a copy."""
    if characters > NAME_MAX:
        raise ValueError(f"the {key} of a service has {characters} characters, and the limit is {NAME_MAX}")


def restart_policy(job_type: str) -> RestartPolicy:
    """Return how often a client restarts a task of a job that says nothing of it."""
    return _BATCH_RESTART if job_type in _RUN_TO_END else _SERVICE_RESTART


def reschedule_policy(job_type: str) -> ReschedulePolicy | None:
    """Return how often a failed allocation of such a job is replaced; None where there is no elsewhere."""
    return _RESCHEDULE.get(job_type)


def job_update(job_type: str) -> dict[str, Any]:
    """Return the job's own update block: what Nomad keeps of it for old clients."""
    rolling = job_type in _ROLLING
    return {
        "AutoPromote": False, "AutoRevert": False, "Canary": 0, "HealthCheck": "", "HealthyDeadline": 0,
        "MaxParallel": 1 if rolling else 0, "MinHealthyTime": 0, "ProgressDeadline": 0,
        "Stagger": 30 * SECOND_NS if rolling else 0,
    }  # fmt: skip


def group_update(job_type: str) -> dict[str, Any] | None:
    """Return how a group of such a job is updated when nothing is said of it."""
    if job_type not in _ROLLING:
        return None
    return {
        "AutoPromote": False, "AutoRevert": False, "Canary": 0, "HealthCheck": "checks",
        "HealthyDeadline": 300 * SECOND_NS, "MaxParallel": 1, "MinHealthyTime": 10 * SECOND_NS,
        "ProgressDeadline": 600 * SECOND_NS, "Stagger": 30 * SECOND_NS,
    }  # fmt: skip


def group_migrate(job_type: str) -> dict[str, Any] | None:
    """Return how a group of such a job leaves a node that drains when nothing is said of it."""
    if job_type != JobType.SERVICE:
        return None
    return {
        "HealthCheck": "checks", "HealthyDeadline": 300 * SECOND_NS, "MaxParallel": 1,
        "MinHealthyTime": 10 * SECOND_NS,
    }  # fmt: skip


def _group_problems(group: TaskGroup) -> list[str]:
    problems = []
    if not group.name:
        problems.append("Missing task group name")
    if group.count < 0:
        problems.append("Task group count can't be negative")
    if not group.tasks:
        problems.append("Missing tasks for task group")
    problems += _repeated("Task", "task", [task.name for task in group.tasks])
    if sum(task.leader for task in group.tasks) > 1:
        problems.append("Only one task may be marked as leader")
    problems += block_problems.of_group(group)
    for task in group.tasks:
        inner = [*_task_problems(task), *block_problems.of_task(task, group)]
        if inner:
            problems.append(f"Task {task.name} validation failed: {several(inner)}")
    return problems


def _task_problems(task: Task) -> list[str]:
    problems = []
    if not task.name:
        problems.append("Missing task name")
    if "/" in task.name or "\\" in task.name:
        problems.append("Task name cannot include slashes")
    if not task.driver:
        problems.append("Missing task driver")
    if task.kill_timeout < 0:
        problems.append("KillTimeout must be a positive value")
    if task.shutdown_delay < 0:
        problems.append("ShutdownDelay must be a positive value")
    resources = task.resources or Resources()
    if resources.cpu < CPU_MHZ_MIN and not resources.cores:
        problems.append(f"minimum CPU value is {CPU_MHZ_MIN}; got {resources.cpu}")
    if resources.memory_mb < MEMORY_MB_MIN:
        problems.append(f"minimum MemoryMB value is {MEMORY_MB_MIN}; got {resources.memory_mb}")
    return problems


def _repeated(subject: str, kind: str, names: list[str]) -> list[str]:
    """Return a problem for each name that is missing or was there before, counted from 1."""
    first: dict[str, int] = {}
    problems = []
    for place, name in enumerate(names, start=1):
        if not name:
            problems.append(f"{subject} {place} missing name")
        elif name in first:
            problems.append(f"{subject} {place} redefines '{name}' from {kind} {first[name]}")
        else:
            first[name] = place
    return problems


def _quoted(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
