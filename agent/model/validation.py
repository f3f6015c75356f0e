"""Validates a job that has its defaults.

Source: Nomad, Job.Validate; bodies of a refused `POST /v1/jobs`.
"""

from agent.model import block_problems
from agent.model.job import Job, JobType, Resources, Task, TaskGroup

PRIORITY_MIN, PRIORITY_MAX = 1, 100
CORES_MAX = 65_535
CPU_MHZ_MIN, MEMORY_MB_MIN = 1, 10
_SCHEDULED_TYPES = frozenset({JobType.SERVICE, JobType.BATCH, JobType.SYSTEM, JobType.SYSBATCH})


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
    """Return *problems* as Nomad lists them: a count, then one per line."""
    head = "1 error occurred:" if len(problems) == 1 else f"{len(problems)} errors occurred:"
    return head + "".join(f"\n\t* {problem}" for problem in problems) + "\n\n"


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
    if not 0 <= resources.cores <= CORES_MAX:
        problems.append(f"resources.cores is {resources.cores}; write 1 to {CORES_MAX}, or leave it out")
    if resources.memory_mb < MEMORY_MB_MIN:
        problems.append(f"minimum MemoryMB value is {MEMORY_MB_MIN}; got {resources.memory_mb}")
    return problems


def _repeated(subject: str, kind: str, names: list[str]) -> list[str]:
    """Return a problem for each missing or duplicate name. Positions count from 1."""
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
