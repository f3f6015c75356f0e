"""Fills in Nomad's defaults for a job: those of its type, those that its parts inherit, and those of each block's class.

`with_shared_blocks` comes first, where a job is posted, because only the posted JSON shows which values were given.
`canonicalize` then completes the job on the leader.

Source: Nomad, Job.Canonicalize; api/tasks.go, Canonicalize and Merge; bodies of `GET /v1/job/:id`.
"""

import re
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import msgspec
from msgspec.structs import replace

from agent.model import blocks
from agent.model.base import Model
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
from agent.model.stored import stored
from telemetry.shared.compiled import compiled

Body = Mapping[str, Any]

PRIORITY_DEFAULT = 50
_DAY_NS = 86_400 * SECOND_NS
_NAME_PART = re.compile(r"\$\{(JOB|TASKGROUP|TASK|BASE)\}")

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

_UPDATE, _MIGRATE = msgspec.to_builtins((blocks.Update(), blocks.Migrate()), order="sorted")
_ZEROED_UPDATE = {key: type(value)() for key, value in _UPDATE.items()}

_KEPT_IN_JOB = ("MaxParallel", "Stagger")
"""The update fields that stay on the job itself. Nomad keeps them for old clients."""

_SHARED_KEYS_MAX = 32
"""Each group gets a copy of a shared block. The largest has nine keys."""


def restart_policy(job_type: str) -> RestartPolicy:
    """Return the default restart policy for a job type."""
    return _BATCH_RESTART if job_type in _RUN_TO_END else _SERVICE_RESTART


def reschedule_policy(job_type: str) -> ReschedulePolicy | None:
    """Return the default reschedule policy for a job type; None if its allocations cannot move."""
    return _RESCHEDULE.get(job_type)


def job_update(job_type: str) -> dict[str, Any]:
    """Return the job's own update block: zeros, except for what Nomad keeps of it for old clients."""
    return _ZEROED_UPDATE | {key: _UPDATE[key] for key in _KEPT_IN_JOB if job_type in _ROLLING}


def group_update(job_type: str) -> dict[str, Any] | None:
    """Return a group's default update block for a job type."""
    return dict(_UPDATE) if job_type in _ROLLING else None


def group_migrate(job_type: str) -> dict[str, Any] | None:
    """Return a group's default migrate block for a job type."""
    return dict(_MIGRATE) if job_type == JobType.SERVICE else None


def with_shared_blocks(job: Job, posted: Body) -> Job:
    """Return *job*, which was read from *posted*, with the blocks that its groups and tasks inherit.

    `update`, `reschedule` and `migrate` may be in the job. A group's own values override them, and the defaults of the
    job's type fill the rest. A task inherits `restart` from its group. Raises msgspec.ValidationError.
    """
    groups = zip(job.task_groups, posted.get("TaskGroups") or (), strict=True)
    job_type = job.type or JobType.SERVICE
    given = _shared(posted, "Update")
    kept = {key: given[key] for key in _KEPT_IN_JOB if key in given}
    return replace(
        job,
        update={**job_update(job_type), **kept} if given else stored(job)["update"],
        task_groups=[_inheriting(group, body, job_type, posted) for group, body in groups],
    )


def _inheriting(group: TaskGroup, body: Body, job_type: str, posted: Body) -> TaskGroup:
    restart = _policy(RestartPolicy, restart_policy(job_type), _block(body, "RestartPolicy"))
    tasks = zip(group.tasks, body.get("Tasks") or (), strict=True)
    scaling = _block(body, "Scaling")
    count = scaling["Min"] if "Count" not in body and isinstance(scaling.get("Min"), int) else group.count
    return replace(
        group,
        count=count,
        scaling={"Enabled": True, "Min": count, **scaling} if scaling else stored(group)["scaling"],
        update=_merged(group_update(job_type), _shared(posted, "Update"), _block(body, "Update")),
        migrate=_merged(group_migrate(job_type), _shared(posted, "Migrate"), _block(body, "Migrate")),
        reschedule_policy=_policy(
            ReschedulePolicy,
            reschedule_policy(job_type),
            _shared(posted, "Reschedule"),
            _block(body, "ReschedulePolicy"),
        ),
        restart_policy=restart,
        tasks=[
            replace(task, restart_policy=_policy(RestartPolicy, restart, _block(task_body, "RestartPolicy")))
            for task, task_body in tasks
        ],
    )


def _policy[P: (RestartPolicy, ReschedulePolicy)](kind: type[P], default: P | None, *given: Body) -> P | None:
    """Return *default* overridden by the *given* blocks; later blocks win."""
    if not any(given):
        return default
    return msgspec.convert(_merged(msgspec.to_builtins(default), *given), compiled(kind))


def _shared(posted: Body, name: str) -> Body:
    """Return a block of the job. Zeros are values: `max_parallel = 0` and `attempts = 0` turn something off."""
    found = _block(posted, name)
    if len(found) > _SHARED_KEYS_MAX:
        raise msgspec.ValidationError(f"Expected at most {_SHARED_KEYS_MAX} keys, got {len(found)} - at `$.{name}`")
    # Nomad shows a missing block as zeros and empty texts, and ignores zeros in a block that the type does not have.
    is_missing = "" in found.values() or (name != "Reschedule" and posted.get("Type") in ("batch", "sysbatch"))
    return {} if is_missing and not any(found.values()) else found


def _block(body: Body, name: str) -> Body:
    """Return a block; empty if it is missing."""
    value = body.get(name)
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise msgspec.ValidationError(f"Expected `object`, got something else - at `$.{name}`")
    return {key: member for key, member in value.items() if member is not None}


def _merged(default: Body | None, *given: Body) -> dict[str, Any] | None:
    """Merge the blocks, later ones winning; None if there are none."""
    if default is None and not any(given):
        return None
    return {name: value for block in (default or {}, *given) for name, value in block.items()}


def canonicalize(job: Job) -> Job:
    """Return *job* with Nomad's defaults for unset values; idempotent.

    Raises ValueError for a malformed block, and for a job that is too large.
    """
    require_small(job)
    job_type, data = job.type or JobType.SERVICE, stored(job)
    return replace(
        job,
        name=job.name or job.id,
        namespace=job.namespace or "default",
        region=job.region or "global",
        type=job_type,
        priority=job.priority or PRIORITY_DEFAULT,
        datacenters=job.datacenters or ["*"],
        node_pool=job.node_pool or "default",
        update=job_update(job_type) if data["update"] is None else data["update"],
        task_groups=[_group(group, job_type, job.name or job.id) for group in job.task_groups],
        periodic=completed(blocks.Periodic, data["periodic"], "periodic"),
        parameterized_job=completed(blocks.Parameterized, data["parameterized_job"], "parameterized"),
        affinities=completed_all(blocks.Affinity, data["affinities"], "affinity"),
        spreads=completed_all(blocks.Spread, data["spreads"], "spread"),
    )


def _group(group: TaskGroup, job_type: str, job_name: str) -> TaskGroup:
    data = stored(group)
    if not isinstance(volumes := data["volumes"] or {}, dict):
        raise ValueError("volume is malformed: expected an object")  # noqa: TRY004 - callers refuse on ValueError
    names = {"JOB": job_name, "TASKGROUP": group.name}
    restart = group.restart_policy or restart_policy(job_type)
    return replace(
        group,
        ephemeral_disk=group.ephemeral_disk or EphemeralDisk(),
        restart_policy=restart,
        reschedule_policy=group.reschedule_policy or reschedule_policy(job_type),
        update=_as_posted(blocks.Update, data["update"], "update") or group_update(job_type),
        migrate=_as_posted(blocks.Migrate, data["migrate"], "migrate") or group_migrate(job_type),
        scaling=_as_posted(blocks.Scaling, data["scaling"], "scaling"),
        tasks=[_task(task, restart, names | {"TASK": task.name}) for task in group.tasks],
        networks=completed_all(blocks.Network, data["networks"], "network"),
        services=completed_all(blocks.Service, data["services"], "service", partial(_service, names)),
        volumes={name: completed(blocks.Volume, each, "volume") for name, each in volumes.items()} or None,
        affinities=completed_all(blocks.Affinity, data["affinities"], "affinity"),
        spreads=completed_all(blocks.Spread, data["spreads"], "spread"),
    )


def _task(task: Task, restart: RestartPolicy, names: dict[str, str]) -> Task:
    data, resources = stored(task), task.resources or Resources()
    if networks := completed_all(blocks.Network, stored(resources)["networks"], "resources.network"):
        resources = replace(resources, networks=networks)
    completed_all(blocks.Identity, data["identities"], "identity")
    return replace(
        task,
        resources=resources,
        restart_policy=task.restart_policy or restart,
        log_config=task.log_config or LogConfig(),
        identity=_as_posted(blocks.Identity, data["identity"], "identity"),
        artifacts=completed_all(blocks.Artifact, data["artifacts"], "artifact", _artifact),
        services=completed_all(blocks.Service, data["services"], "service", partial(_service, names)),
        templates=completed_all(blocks.Template, data["templates"], "template", _template),
        vault=completed(blocks.Vault, data["vault"], "vault"),
        lifecycle=completed(blocks.Lifecycle, data["lifecycle"], "lifecycle"),
        dispatch_payload=completed(blocks.DispatchPayload, data["dispatch_payload"], "dispatch_payload"),
        volume_mounts=completed_all(blocks.VolumeMount, data["volume_mounts"], "volume_mount"),
        affinities=completed_all(blocks.Affinity, data["affinities"], "affinity"),
    )


def completed[B: Model](kind: type[B], value: Any, where: str, fill: Callable[[B], B] = lambda block: block) -> Any:
    """Return the plain data of a posted block, with its defaults and its unknown keys.

    *fill* adds the defaults that depend on other values. Raises ValueError that names *where* the block is malformed.
    """
    if value is None:
        return None
    block = msgspec.to_builtins(fill(_checked(kind, value, where)))
    return block | {key: value[key] for key in value if key not in block} if isinstance(value, dict) else block


def completed_all[B: Model](
    kind: type[B], values: Any, where: str, fill: Callable[[B], B] = lambda block: block
) -> Any:
    """Return the plain data of a posted list of blocks, each as `completed` returns it."""
    if not values:
        return None
    if not isinstance(values, list) or None in values:
        raise ValueError(f"{where} is malformed: expected a list of objects")
    return [completed(kind, value, where, fill) for value in values]


def _as_posted[B: Model](kind: type[B], value: Any, where: str) -> Any:
    """Return *value* unchanged if it is valid; raises as `completed`.

    More keys would give an unchanged job a new version.
    """
    if value is not None:
        _checked(kind, value, where)
    return value


def _checked[B: Model](kind: type[B], value: Any, where: str) -> B:
    try:
        return msgspec.convert(blocks.given(value), compiled(kind))
    except msgspec.ValidationError as error:
        raise ValueError(f"{where} is malformed: {error}") from None


def _artifact(artifact: blocks.Artifact) -> blocks.Artifact:
    file = artifact.getter_source.partition("?")[0].rpartition("/")[2] if artifact.getter_mode == "file" else ""
    return replace(artifact, relative_dest=artifact.relative_dest or f"local/{file}")


def _template(template: blocks.Template) -> blocks.Template:
    is_lacking = template.change_mode == "signal" and not template.change_signal
    return replace(template, change_signal="SIGHUP") if is_lacking else template


def _service(names: dict[str, str], service: blocks.Service) -> blocks.Service:
    """Return *service* with its names filled in; its checks inherit its settings."""
    name, task = _service_name(service.name or "${BASE}", names), service.task_name or names.get("TASK", "")
    _require_short("TaskName", len(task))
    _require_short("OnUpdate", len(service.on_update))
    checks = service.checks and [
        replace(
            check,
            name=check.name or f'service: "{name}" check',
            on_update=check.on_update or service.on_update,
            check_restart=check.check_restart or service.check_restart,
            task_name=check.task_name or task,
        )
        for check in service.checks
    ]
    return replace(service, name=name, task_name=task, checks=checks)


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
