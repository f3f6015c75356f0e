"""How the states of an allocation's tasks determine its status, and which tasks begin and end next.

Source: Nomad, client/allocrunner/alloc_runner.go, getClientStatus and handleTaskStateUpdates.
"""

from collections.abc import Mapping

from agent.client.task_runner import Begin, Kill, Phase, TaskLife, TaskRules
from agent.model.alloc import Allocation, ClientStatus, TaskState, TaskStateInfo
from agent.model.blocks import Lifecycle
from agent.model.job import SECOND_NS, JobType, RestartPolicy, Task, TaskGroup

RUNS_FOR_EVER = frozenset({JobType.SERVICE, JobType.SYSTEM})

IMAGE_SIGNAL = "STOPSIGNAL"
"""Stands for the stop signal of the image, which a container gets if its task has no `kill_signal`."""


def client_status(states: Mapping[str, TaskStateInfo]) -> tuple[ClientStatus, str]:
    """Return the status of an allocation with these tasks, and Nomad's description of it."""
    infos = list(states.values())
    if any(info.state == TaskState.DEAD and info.failed for info in infos):
        return ClientStatus.FAILED, "Failed tasks"
    if any(info.state == TaskState.RUNNING for info in infos):
        return ClientStatus.RUNNING, "Tasks are running"
    if any(info.state == TaskState.PENDING for info in infos):
        return ClientStatus.PENDING, "No tasks have started"
    return ClientStatus.COMPLETE, "All tasks have completed"


def consequences(group: TaskGroup, name: str, states: Mapping[str, TaskStateInfo]) -> dict[str, Kill]:
    """Return the tasks that must end because the task *name* is dead, by name; empty while that task is alive."""
    info = states[name]
    if info.state != TaskState.DEAD:
        return {}
    others = [task.name for task in group.tasks if task.name != name and states[task.name].state != TaskState.DEAD]
    if info.failed:
        kill = Kill("Sibling Task Failed", f'Task\'s sibling "{name}" failed')
    elif any(task.leader for task in group.tasks if task.name == name):
        kill = Kill("Leader Task Dead", "Leader Task in Group dead")
    else:
        return {}
    return dict.fromkeys(others, kill)


def next_events(group: TaskGroup, lives: Mapping[str, TaskLife], *, stopping: bool) -> dict[str, Begin | Kill]:
    """Return the tasks that begin or end now.

    They begin in the order prestart, main, poststart, and end in the order leader, others, sidecars. Then poststop runs.
    """
    cycles = {task.name: task.lifecycle or Lifecycle() for task in group.tasks}
    states = {name: life.info for name, life in lives.items()}
    alive = [name for name in cycles if cycles[name].hook != "poststop" and lives[name].phase is not Phase.DEAD]
    kill = next(
        (each for name in cycles for each in consequences(group, name, states).values()), Kill() if stopping else None
    )
    if kill is None and all(cycles[name].sidecar for name in alive):
        kill = Kill("Main Tasks Dead", "Main tasks in the group died")
    if alive and kill is not None:
        leaders = [task.name for task in group.tasks if task.leader and task.name in alive]
        first = leaders or [name for name in alive if not cycles[name].sidecar] or alive
        return {name: kill for name in first if not lives[name].killed}

    def has_passed(hook: str) -> bool:
        return all(
            lives[name].phase is Phase.DEAD
            or ((cycle.sidecar or not hook) and states[name].started_at and not lives[name].reruns)
            for name, cycle in cycles.items()
            if cycle.hook == hook
        )

    may = {"prestart": True, "": has_passed("prestart"), "poststart": has_passed(""), "poststop": not alive}
    return {name: Begin() for name, cycle in cycles.items() if lives[name].phase is Phase.NEW and may[cycle.hook]}


def to_rerun(group: TaskGroup, lives: Mapping[str, TaskLife]) -> list[str]:
    """Return the tasks that a full restart applies to, in dependency order; empty if they are stopping."""
    order = ("prestart", "", "poststart")
    hooks = {task.name: (task.lifecycle or Lifecycle()).hook for task in group.tasks}
    names = sorted((name for name in hooks if hooks[name] in order), key=lambda name: order.index(hooks[name]))
    is_ending = any(life.killed or life.info.failed for life in lives.values())
    return [] if is_ending or all(lives[name].phase is Phase.DEAD for name in names) else names


def rules_of(alloc: Allocation, task: Task, kill_timeout_max_seconds: float) -> TaskRules:
    """Return the lifecycle rules of *task*. Its own restart policy overrides its group's."""
    group = alloc.job.group(alloc.task_group) if alloc.job else None
    policy = task.restart_policy or (group.restart_policy if group else None) or RestartPolicy()
    cycle = task.lifecycle or Lifecycle()
    runs_for_ever = alloc.job is not None and alloc.job.type in RUNS_FOR_EVER
    return TaskRules(
        policy=policy,
        restart_on_success=cycle.sidecar and cycle.hook != "poststop" if cycle.hook else runs_for_ever,
        kill_signal=task.kill_signal or (IMAGE_SIGNAL if task.driver == "docker" else ""),
        kill_timeout_seconds=min(task.kill_timeout / SECOND_NS, kill_timeout_max_seconds),
    )
