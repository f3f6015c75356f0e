"""Features that a job may ask for and Outrider lacks: refused, or reported as warnings at registration.

A feature is refused if a task cannot work without it, or if it is a node requirement that would go unchecked. For any
other feature the job runs, with a warning that the feature has no effect.
"""

from collections.abc import Iterator

from agent.model import driver_configs, leniency, template_functions
from agent.model.groups import network_of, registered_services, services_of
from agent.model.job import (
    RESCHEDULE_ATTEMPTS_MAX,
    RESCHEDULE_DELAY_MIN,
    Job,
    JobType,
    Resources,
    Task,
    TaskGroup,
)

_IDLE_IN_GROUP = ("disconnect", "max_client_disconnect", "stop_after_client_disconnect", "max_run_duration")
_IDLE_IN_TASK = ("schedule", "secrets", "actions", "consul")


def refusal(job: Job) -> str:
    """Return why *job* cannot be run here, in one sentence; an empty text when it can."""
    for group in job.task_groups:
        asked = [(f'group "{group.name}"', _lacked_by_group(group))]
        asked += [(f'task "{task.name}"', _lacked_by_task(task)) for task in group.tasks]
        for who, lacked in asked:
            if names := ", ".join(lacked):
                return f'job "{job.id}": {who} asks for {names}: not supported by this version of Outrider'
    return ""


def refusal_of_submission(job: Job) -> str:
    """Return why a caller may not submit *job*, although a stored version of it may run; an empty text if they may."""
    for group in filter(_migrates_data, job.task_groups):
        return (
            f'job "{job.id}": group "{group.name}" asks for ephemeral_disk.migrate: not supported by this version of'
            " Outrider. Use sticky = true, which keeps the data only on the same client, or a host volume"
        )
    return ""


def _migrates_data(group: TaskGroup) -> bool:
    return group.ephemeral_disk is not None and group.ephemeral_disk.migrate


def _lacked_by_group(group: TaskGroup) -> Iterator[str]:
    network = network_of(group)
    if network.mode not in {"", "host"} and not network.is_isolated:
        yield f'the network mode "{network.mode}"'
    if any(service.connect for _, service in services_of(group)):
        yield "Consul Connect"
    for _, service in registered_services(group):
        modes = {service.address_mode, *(check.address_mode for check in service.checks or ())} - {"", "auto", "host"}
        if modes:
            yield f'address_mode "{min(modes)}"'
    for volume in group.volumes.values():
        if volume.type != "host":
            yield f'a volume of type "{volume.type}"'
        elif volume.per_alloc or volume.sticky or volume.access_mode == "single-node-single-writer":
            yield "a volume for one allocation alone (per_alloc, sticky, single-node-single-writer)"


def _lacked_by_task(task: Task) -> Iterator[str]:
    resources = task.resources or Resources()
    if task.csi_plugin_config is not None:
        yield "csi_plugin_config"
    if task.vault and task.vault.cluster != "default":
        yield f'the Vault cluster "{task.vault.cluster}"'
    if resources.devices:
        yield "devices"


def warnings(job: Job, *more: str) -> str:
    """Return warnings about ignored parts of *job*, plus *more*, in Nomad's format; "" if there are none."""
    found = [f'group "{group.name}": {text}' for group in job.task_groups for text in _of_group(job, group)]
    found += driver_configs.warnings(job)
    found += template_functions.warnings(job)
    found += leniency.warnings(job)
    if job.multiregion:
        found.append("multiregion has no effect: the job runs in this region alone")
    if job.all_at_once:
        found.append("all_at_once has no effect: what fits is placed")
    return listed([*found, *more])


def listed(found: list[str]) -> str:
    """Return the warnings *found* as Nomad lists them; an empty text for none."""
    if not found:
        return ""
    head = "1 warning:" if len(found) == 1 else f"{len(found)} warnings:"
    return f"{head}\n\n" + "\n".join(f"* {text}" for text in found)


def _of_group(job: Job, group: TaskGroup) -> Iterator[str]:
    if len(registered_services(group)) < len(services_of(group)):
        yield 'Consul services are not registered and their checks do not run, because no client has a consul block; add one, or set provider = "nomad"'
    if (policy := group.reschedule_policy) is not None and (policy.unlimited or policy.attempts > 0):
        if policy.delay < RESCHEDULE_DELAY_MIN:
            yield "reschedule.delay is below 5s, so the delay is 5s"
        if policy.attempts > RESCHEDULE_ATTEMPTS_MAX and not policy.unlimited:
            yield f"reschedule.attempts is above {RESCHEDULE_ATTEMPTS_MAX}, so the attempts are unlimited"
    if any(task.resources and task.resources.cores for task in group.tasks):
        yield "resources.cores reserves the MHz of that many cores, but does not pin the task to them"
    idle = [name for name in _IDLE_IN_GROUP if getattr(group, name)]
    if job.type == JobType.SYSBATCH and group.count > 1:
        yield f"count = {group.count} has no effect: a sysbatch job runs once on each node"
    if job.type != JobType.SERVICE and (update := group.update):
        idle += [f"update.{name}" for name in ("canary", "auto_revert", "auto_promote") if getattr(update, name)]
    if _migrates_data(group):
        yield "ephemeral_disk.migrate acts as sticky: the data is lost if the allocation moves to another client"
    network = network_of(group)
    idle += [f"network.{name}" for name in ("hostname", "dns") if getattr(network, name)]
    idle += [f"{task.name}.{name}" for task in group.tasks for name in _idle_of_task(task)]
    if idle:
        yield f"these have no effect: {', '.join(idle)}"


def _idle_of_task(task: Task) -> Iterator[str]:
    yield from (name for name in _IDLE_IN_TASK if getattr(task, name))
    if task.resources is not None and task.resources.memory_max_mb > task.resources.memory_mb:
        yield "resources.memory_max"
    if any(template.wait for template in task.templates):
        yield "template.wait"
    if any(each.propagation_mode != "private" for each in task.volume_mounts):
        yield "volume_mount.propagation_mode"
