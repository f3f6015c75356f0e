"""Validates the blocks of a job. Each problem names the block, the value and what is allowed."""

import posixpath
import re
import signal
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import cache

from agent.model import blocks
from agent.model.groups import identities_of, network_of, ports_seen_by, registered_services, services_of
from agent.model.job import SECOND_NS, Constraint, Job, JobType, Task, TaskGroup
from agent.shared.patterns import Matcher, PatternError
from telemetry.shared.cron import Cron, CronError

PORT_MAX = 65_535
_USUAL_VALUE = "x" * 64
"""A stand-in node attribute for estimating a pattern's cost."""
_SERVICE_NAME = re.compile(r"[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?")
_REFERENCE = re.compile(r"\$\{[^}$]*\}")
_ON_UPDATE = ("require_healthy", "ignore_warnings", "ignore")
_OPERATORS = (
    "=", "==", "is", "!=", "not", "<", "<=", ">", ">=", "regexp", "version", "semver", "set_contains",
    "set_contains_all", "set_contains_any", "is_set", "is_not_set", "distinct_hosts", "distinct_property",
)  # fmt: skip


def crons(periodic: blocks.Periodic) -> list[Cron]:
    """Return the schedules of a periodic job; raises CronError."""
    return [Cron(*each) for each in periodic.schedules]


def of_job(job: Job) -> Iterator[str]:
    """Yield the problems of the job's own blocks."""
    for name, block in (("Periodic", job.periodic), ("Parameterized job", job.parameterized_job)):
        if block is not None and job.type not in {JobType.BATCH, JobType.SYSBATCH}:
            yield f'{name} can only be used with "batch" or "sysbatch" scheduler'
    if job.periodic is not None:
        try:
            crons(job.periodic)
        except CronError as error:
            yield f"Invalid cron spec: {error}"
    if job.parameterized_job is not None:
        yield from _one_of("parameterized.payload", job.parameterized_job.payload, "optional", "required", "forbidden")
    yield from _preferences(job.affinities, job.spreads)
    found = conditions_of(job)
    for operator in sorted({each.operand or "=" for each in found}):
        yield from _one_of("The operator of a constraint or affinity", operator, *_OPERATORS)
    for each in found:
        if each.operand == "distinct_property" and not re.fullmatch(r"(0*[1-9][0-9]{0,17})?", each.r_target):
            yield f'The value of distinct_property is "{each.r_target}"; it must be a whole number above 0'
    yield from of_patterns(found)


def conditions_of(job: Job) -> list[Constraint]:
    """Return the constraints and affinities of *job*, its groups and its tasks."""
    parts: list[Job | TaskGroup | Task] = [job, *job.task_groups, *(t for each in job.task_groups for t in each.tasks)]
    return [each for part in parts for each in (*(part.constraints or ()), *part.affinities)]


def of_patterns(conditions: Iterable[Constraint]) -> Iterator[str]:
    """Yield a problem for the first pattern that is invalid or takes *conditions* over the cost limit per node."""
    matcher = Matcher()
    try:
        for each in conditions:
            if each.operand == "regexp" and not _is_reference(each.r_target):
                matcher.matches(each.r_target, _USUAL_VALUE if _is_reference(each.l_target) else each.l_target)
    except PatternError as error:
        yield f"Constraint or affinity with regexp: {error}"


def _is_reference(target: str) -> bool:
    return target.startswith("${") and target.endswith("}")


def of_group(group: TaskGroup) -> Iterator[str]:
    """Yield the problems of the group's own blocks, and of all its ports and services."""
    if group.update:
        yield from _update(group.update)
    if group.migrate:
        yield from _one_of("migrate.health_check", group.migrate.health_check or "checks", "checks", "task_states")
    if (policy := group.reschedule_policy) is not None and (policy.unlimited or policy.attempts > 0):
        yield from _one_of("reschedule.delay_function", policy.delay_function, "constant", "exponential", "fibonacci")
    if group.scaling:
        yield from _scaling(group.scaling, group.count)
    yield from _preferences(group.affinities, group.spreads)
    ports = network_of(group).ports
    yield from _ports(ports)
    for provider in sorted({service.provider for _, service in services_of(group)}):
        yield from _one_of("service.provider", provider, blocks.NOMAD_PROVIDER, "consul")
    labels = cache(lambda task: {port.label for port in ports_seen_by(task, group, ports)})
    for task, service in registered_services(group):
        yield from (f'Service "{service.name}": {text}' for text in _service(service, labels(task), group))
    for name, volume in group.volumes.items():
        if not volume.source:
            yield f'Volume "{name}" has no source'
    if group.tasks and all(task.lifecycle for task in group.tasks):
        yield "Every task has a lifecycle block; a group needs at least one main task"


def of_task(task: Task, group: TaskGroup) -> Iterator[str]:
    """Yield the problems of the task's blocks."""
    if task.lifecycle:
        yield from _one_of("lifecycle.hook", task.lifecycle.hook, "prestart", "poststart", "poststop")
    if task.name == "alloc":
        yield 'A task cannot be named "alloc", which is the name of the shared directory'
    if task.kill_signal and f"SIG{task.kill_signal.upper().removeprefix('SIG')}" not in signal.Signals.__members__:
        yield f'kill_signal is "{task.kill_signal}"; name a signal such as "SIGTERM"'
    if task.restart_policy is not None:
        yield from _one_of("restart.mode", task.restart_policy.mode, "fail", "delay")
    yield from _preferences(task.affinities, [])
    for template in task.templates:
        yield from (f'Template "{template.dest_path}": {text}' for text in _template(template))
    for identity in identities_of(task):
        yield from (f'Identity "{identity.name}": {text}' for text in _identity(identity))
    if (vault := task.vault) is not None:
        yield from _one_of("vault.change_mode", vault.change_mode, "restart", "signal", "noop")
        yield from _signal(vault)
        if not re.fullmatch(r"[!-~]{0,512}", vault.namespace):
            yield "vault.namespace may have 512 ASCII characters, without spaces"
    for artifact in task.artifacts:
        if not artifact.getter_source:
            yield "An artifact has no source"
        yield from _one_of("artifact.mode", artifact.getter_mode, "any", "file", "dir")
        yield from _inside("artifact.destination", artifact.relative_dest)
    if task.dispatch_payload:
        yield from _inside("dispatch_payload.file", f"local/{task.dispatch_payload.file}")
    for mount in task.volume_mounts:
        if mount.volume not in group.volumes:
            yield f'volume_mount names the volume "{mount.volume}", which its group does not have'


def _update(update: blocks.Update) -> Iterator[str]:
    yield from _one_of("update.health_check", update.health_check, "checks", "task_states", "manual")
    for name in ("max_parallel", "canary", "min_healthy_time", "progress_deadline"):
        if getattr(update, name) < 0:
            yield f"update.{name} is {getattr(update, name)}; it must not be negative"
    if update.auto_promote and not update.canary:
        yield "update.auto_promote needs a canary count above zero"
    if update.max_parallel and update.min_healthy_time >= update.healthy_deadline:
        yield "update.min_healthy_time must be less than healthy_deadline"
    if update.max_parallel and 0 < update.progress_deadline <= update.healthy_deadline:
        yield "update.healthy_deadline must be less than progress_deadline"


def _scaling(policy: blocks.Scaling, count: int) -> Iterator[str]:
    lowest, highest = count if policy.min is None else policy.min, policy.max
    if highest is None or not 0 <= lowest <= highest:
        yield f"scaling has min = {lowest} and max = {highest}; it needs a max, and a min from 0 to max"
    elif not lowest <= count <= highest:
        yield f"count is {count}; the scaling block allows {lowest} to {highest}"


def _ports(ports: list[blocks.Port]) -> Iterator[str]:
    if not ports:
        return
    for label, count in Counter(port.label for port in ports).items():
        if count > 1:
            yield f'Port label "{label}" is used {count} times; each port of a group needs another label'
    for (_, value), count in Counter((port.host_network, port.value) for port in ports if port.value).items():
        if count > 1:
            yield f"Static port {value} is reserved {count} times"
    for port in ports:
        if not (0 <= port.value <= PORT_MAX and -1 <= port.to <= PORT_MAX):
            yield f'Port "{port.label}" has static = {port.value} and to = {port.to}; ports go up to {PORT_MAX}'


def _service(service: blocks.Service, labels: set[str], group: TaskGroup) -> Iterator[str]:
    if not _SERVICE_NAME.fullmatch(_REFERENCE.sub("x", service.name)):
        yield "a name has at most 63 letters, digits and dashes"
    checks = service.checks or []
    for label in sorted({service.port_label, *(check.port_label for check in checks)} - {""} - labels):
        if not label.isdecimal():
            yield f'port "{label}" is not in the network block of the group'
    types = ("tcp", "http") if service.provider == blocks.NOMAD_PROVIDER else ("tcp", "http", "grpc", "script")
    for value in sorted({service.on_update, *(check.on_update for check in checks)} - {""}):
        yield from _one_of("on_update", value, *_ON_UPDATE)
    for check in checks:
        if check.task_name and all(task.name != check.task_name for task in group.tasks):
            yield f'a check names the task "{check.task_name}", which the group does not have'
        if check.type not in types:
            yield f'invalid check type ("{check.type}"), must be one of {", ".join(types)}'
        elif check.type == "script":
            if not (check.command and check.task_name):
                yield "a script check needs a command and a task"
        elif not check.port_label and not service.port_label:
            yield "a check needs a port, in the check or in the service"
        if check.type == "http" and not check.path:
            yield "an http check needs a path"
        if min(check.interval, check.timeout) < SECOND_NS:
            yield "a check needs an interval and a timeout of at least 1s"


def _template(template: blocks.Template) -> Iterator[str]:
    if not template.dest_path or not (template.source_path or template.embedded_tmpl):
        yield "it needs a destination, and data or a source"
    yield from _inside("destination", template.dest_path)
    yield from _one_of("change_mode", template.change_mode, "restart", "signal", "script", "noop")
    yield from _signal(template)
    if template.change_mode == "script" and not (template.change_script and template.change_script.command):
        yield 'change_mode "script" needs a change_script with a command'
    if not re.fullmatch(r"0?[0-7]{3}", template.perms):
        yield f'perms is "{template.perms}"; write three octal digits such as "644"'


def _identity(identity: blocks.Identity) -> Iterator[str]:
    if not re.fullmatch(r"[a-zA-Z0-9_-]{1,128}", identity.name):
        yield "a name has at most 128 letters, digits, - and _"
    if identity.ttl and identity.ttl < SECOND_NS:
        yield "ttl must be at least 1s"
    yield from _inside("filepath", identity.filepath)
    yield from _one_of("change_mode", identity.change_mode, "noop", "restart", "signal")
    yield from _signal(identity)


def _signal(block: blocks.Template | blocks.Identity | blocks.Vault) -> Iterator[str]:
    if block.change_mode == "signal" and block.change_signal.upper() not in signal.Signals.__members__:
        yield f'change_signal is "{block.change_signal}"; name a signal such as "SIGHUP"'


def _preferences(affinities: list[blocks.Affinity], spreads: list[blocks.Spread]) -> Iterator[str]:
    for affinity in affinities:
        if not 0 < abs(affinity.weight) <= 100:
            yield f"affinity.weight is {affinity.weight}; it goes from -100 to 100, without 0"
    for spread in spreads:
        if not spread.attribute or not 0 < spread.weight <= 100:
            yield "A spread needs an attribute, and a weight from 1 to 100"
        if (total := sum(target.percent for target in spread.spread_target or ())) > 100:
            yield f"The targets of a spread add up to {total} percent; 100 is the most"


def _inside(name: str, path: str) -> Iterator[str]:
    if posixpath.normpath(f"task/{path}").startswith(".."):
        yield f'{name} "{path}" escapes the allocation directory'


def _one_of(name: str, value: str, *allowed: str) -> Iterator[str]:
    if value not in allowed:
        yield f'{name} is "{value}"; it must be one of {", ".join(allowed)}'
