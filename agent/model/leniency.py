"""Jobs that Nomad refuses and this agent can run as they are written. They get a warning, so that files stay portable.

Invalid values are refused by `block_problems`. Durations are nanoseconds. Source: the validation of Nomad 1.11.3.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator

from agent.model import block_problems, blocks
from agent.model.groups import services_of
from agent.model.job import (
    RESCHEDULE_DELAY_MIN,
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

NOMAD_REFUSES = "Nomad would refuse this job"

_NODE_VALUES = ("${node.unique.id}", "${node.unique.name}", "${node.datacenter}", "${node.class}", "${node.pool}")
_WITHOUT_VALUE = ("is_set", "is_not_set")
_ONLY_IN_CONSUL = ("success_before_passing", "failures_before_warning", "failures_before_critical", "tls_server_name")


def warnings(job: Job) -> list[str]:
    """Return a warning for each reason why Nomad would refuse *job*."""
    found = list(_of_job(job))
    for group in job.task_groups:
        reasons = [*_of_group(job, group), *_of_services(group)]
        for task in group.tasks:
            reasons += (f'task "{task.name}": {text}' for text in _of_task(task, group))
        found += (f'group "{group.name}": {text}' for text in reasons)
    return [f"{NOMAD_REFUSES}: {text}" for text in dict.fromkeys(found)]


def _of_job(job: Job) -> Iterator[str]:
    if job.type == JobType.SYSTEM and (job.affinities or job.spreads):
        yield "affinity and spread have no effect in a system job"
    if job.periodic is not None and job.periodic.spec and job.periodic.specs:
        yield "periodic has cron and crons, and only crons is used"
    if (rules := job.parameterized_job) and not set(rules.meta_required or ()).isdisjoint(rules.meta_optional or ()):
        yield "a key is in both meta_required and meta_optional"
    for each in block_problems.conditions_of(job):
        is_known = each.l_target in _NODE_VALUES or each.l_target.startswith(("${attr.", "${meta."))
        if isinstance(each, blocks.Affinity):
            if each.operand in _WITHOUT_VALUE or not (each.l_target and each.r_target):
                yield "an affinity needs an attribute and a value"
        elif each.operand != "distinct_hosts":
            if not each.l_target or (each.l_target.startswith("$") and not (is_known and each.l_target.endswith("}"))):
                yield f'a constraint has the attribute "{each.l_target}", which no node has'
            if each.operand != "distinct_property" and bool(each.r_target) == (each.operand in _WITHOUT_VALUE):
                yield f'a constraint with the operator "{each.operand}" {"takes no" if each.r_target else "needs a"} value'


def _of_group(job: Job, group: TaskGroup) -> Iterator[str]:
    preferences = (group.affinities, group.spreads, *(task.affinities for task in group.tasks))
    for name, block, has_effect in (
        ("affinity or spread", any(preferences), job.type != JobType.SYSTEM),
        ("reschedule", group.reschedule_policy, not job.is_on_each_node),
        ("update", group.update, job.type in {JobType.SERVICE, JobType.SYSTEM}),
        ("migrate", group.migrate, job.type == JobType.SERVICE),
    ):
        if block and not has_effect:
            yield f"a {job.type} job takes no {name} block"
    if group.restart_policy is not None:
        yield from _restart(group.restart_policy)
    if (policy := group.reschedule_policy) is not None and (policy.unlimited or policy.attempts > 0):
        yield from _reschedule(policy)
    update, migrate = group.update or blocks.Update(), group.migrate or blocks.Migrate()
    if update.stagger <= 0:
        yield "update.stagger must be above 0"
    if update.min_healthy_time >= update.healthy_deadline or 0 < update.progress_deadline <= update.healthy_deadline:
        yield "update needs min_healthy_time < healthy_deadline < progress_deadline"
    if migrate.max_parallel < 0 or not 0 <= migrate.min_healthy_time <= migrate.healthy_deadline:
        yield "migrate needs a max_parallel of 0 or more, and a min_healthy_time from 0 to healthy_deadline"
    if job.type == JobType.SERVICE and any(0 < update.progress_deadline < task.kill_timeout for task in group.tasks):
        yield "a kill_timeout is longer than update.progress_deadline"
    if (group.shutdown_delay or 0) < 0:
        yield "shutdown_delay is negative"
    for spread in group.spreads:
        if _repeats(target.value for target in spread.spread_target or ()):
            yield "two targets of a spread have the same value"


def _restart(policy: RestartPolicy) -> Iterator[str]:
    if policy.attempts == 0 and policy.mode == "delay":
        yield 'restart has attempts = 0 and mode = "delay"'
    if policy.interval < max(5 * SECOND_NS, policy.attempts * policy.delay):
        yield "restart.interval must be at least 5s, and at least attempts times delay"


def _reschedule(policy: ReschedulePolicy) -> Iterator[str]:
    if policy.unlimited and policy.attempts > 0:
        yield "reschedule.attempts has no effect with unlimited = true"
    if policy.delay < RESCHEDULE_DELAY_MIN:
        yield "reschedule.delay must be at least 5s"
    if policy.delay_function != "constant" and policy.max_delay < policy.delay:
        yield "reschedule.max_delay is shorter than delay"
    needed = policy.delay * (policy.attempts if policy.delay_function == "constant" else 1)
    if not policy.unlimited and policy.interval < max(15 * SECOND_NS, needed):
        yield "reschedule.interval must be at least 15s, and long enough for all attempts"


def _of_services(group: TaskGroup) -> Iterator[str]:
    services = services_of(group)
    if not services:
        return
    if len({service.provider for _, service in services}) > 1:
        yield "the services of a group have different providers"
    if _repeats((task, service.name, service.port_label) for task, service in services):
        yield "two services have the same name and port, and only one is registered"
    for task, service in services:
        if task and _repeats(check.name for check in service.checks or ()):
            yield f'two checks of the service "{service.name}" have the same name'
        for check in service.checks or ():
            if check.check_restart and check.on_update == "ignore":
                yield 'a check has check_restart and on_update = "ignore"'
            if service.provider == blocks.NOMAD_PROVIDER:
                idle = [name for name in _ONLY_IN_CONSUL if getattr(check, name)]
                if check.on_update == "ignore_warnings" or (
                    check.check_restart and check.check_restart.ignore_warnings
                ):
                    idle.append("ignore_warnings")
                yield from (f'{name} has no effect in a check with provider = "nomad"' for name in idle)


def _of_task(task: Task, group: TaskGroup) -> Iterator[str]:
    logs, resources = task.log_config or LogConfig(), task.resources or Resources()
    if min(logs.max_files, logs.max_file_size_mb) < 1:
        yield "logs.max_files and logs.max_file_size must be at least 1"
    if max(9, logs.max_files * logs.max_file_size_mb) >= (group.ephemeral_disk or EphemeralDisk()).size_mb:
        yield "ephemeral_disk.size must be at least 10, and more than logs.max_files times logs.max_file_size"
    if resources.disk_mb > 0:
        yield "resources.disk has no effect; set ephemeral_disk.size in the group"
    if 0 < resources.memory_max_mb < resources.memory_mb:
        yield "resources.memory_max is below memory"
    if not 0 <= resources.secrets_mb <= resources.memory_mb:
        yield "resources.secrets must be from 0 to memory"
    if any(each.operand.startswith("distinct_") for each in task.constraints or ()):
        yield "distinct_hosts and distinct_property belong in the group or the job"
    if task.templates and _repeats(each.dest_path for each in task.templates):
        yield "two templates have the same destination"
    if any(each.envvars and each.change_mode == "signal" for each in task.templates):
        yield 'a template has env = true and change_mode = "signal", but a signal cannot change the environment'
    if any(each.splay < 0 for each in task.templates):
        yield "template.splay is negative"


def _repeats(values: Iterable[Hashable]) -> bool:
    return any(count > 1 for count in Counter(values).values())
