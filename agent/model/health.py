"""When an allocation counts as healthy. Times are Unix nanoseconds. Source: Nomad, client/allochealth."""

from collections.abc import Mapping

from agent.model.alloc import TaskState, TaskStateInfo
from agent.model.blocks import Lifecycle, Migrate
from agent.model.job import TaskGroup
from agent.shared.times import unix_nanoseconds


def verdict(
    group: TaskGroup,
    update: Migrate,
    states: Mapping[str, TaskStateInfo],
    began: int,
    passing_since: int | None,
    now: int,
) -> bool | None:
    """Return whether an allocation that is watched from *began* on is healthy; None while undecided.

    It is healthy once its tasks have run and its checks have passed for `min_healthy_time` without a break.
    *passing_since* is None while a check does not pass.
    """
    if update.health_check == "manual":
        return None
    if any(state.failed for state in states.values()):
        return False
    since = [began, passing_since if update.health_check == "checks" else 0]
    for task in group.tasks:
        state, lifecycle = states.get(task.name, TaskStateInfo()), task.lifecycle or Lifecycle()
        has_finished = lifecycle.hook and not lifecycle.sidecar and state.state == TaskState.DEAD
        if lifecycle.hook != "poststop" and not has_finished:
            since.append(unix_nanoseconds(state.started_at or "") if state.state == TaskState.RUNNING else None)
    if all(each is not None and now - each >= update.min_healthy_time for each in since):
        return True
    return False if now - began >= update.healthy_deadline else None
