"""Compares a system job with its allocations: it needs one of each group on every node that may run it.

If a node may no longer run it, its allocation stops. If a node is gone, its allocation is lost and not replaced. An
ended sysbatch allocation has done its work. Source: Nomad, scheduler/scheduler_system.go.
"""

from collections.abc import Mapping, Sequence

from agent.model.alloc import Allocation, ClientStatus, DesiredStatus
from agent.model.evaluation import Evaluation, Trigger
from agent.model.groups import rolling
from agent.model.job import SECOND_NS, Job, JobType, TaskGroup
from agent.model.node import Node
from agent.scheduler import updates
from agent.scheduler.feasible import GroupNeeds
from agent.scheduler.reconcile import LOST, NOT_NEEDED, UPDATING, GroupChanges, Place, Stop, by_group, node_gone
from agent.state.store import State

NOT_ALLOWED = "alloc not needed as node is tainted"


def reconcile(
    state: State,
    evaluation: Evaluation,
    job: Job | None,
    nodes: Sequence[Node],
    needs: Mapping[str, GroupNeeds],
    now_ns: int,
) -> dict[str, GroupChanges]:
    """Return what to do about each group, by name. *nodes* are the ready ones in the job's pool and datacenters."""

    def changes_of(job: Job, group: TaskGroup, allocs: Sequence[Allocation]) -> GroupChanges:
        need = needs[group.name]
        # No node meets an unusable pattern. That must not stop the allocations that an older release has placed.
        kept = {alloc.node_id for alloc in allocs if not alloc.terminal} if need.has_unusable_pattern else set()
        wanted: dict[str, Node] = {
            node.id: node for node in nodes if group.count > 0 and (node.id in kept or not need.obstacle(node, state))
        }
        return _group(state, evaluation, job, group, allocs, wanted, now_ns)

    return by_group(state, evaluation, job, changes_of)


def _group(
    state: State,
    evaluation: Evaluation,
    job: Job,
    group: TaskGroup,
    allocs: Sequence[Allocation],
    wanted: Mapping[str, Node],
    now_ns: int,
) -> GroupChanges:
    changes = GroupChanges()
    served: set[str] = set()
    stale: list[Allocation] = []
    unsettled = 0
    comparison = updates.Comparison(state, job, group)
    # After a revert, an earlier run of the same tasks does not count.
    newest = {(alloc.node_id, alloc.name): alloc for alloc in sorted(allocs, key=lambda alloc: alloc.create_index)}
    for alloc in sorted(allocs, key=lambda alloc: (alloc.terminal, alloc.create_index, alloc.id)):
        # Nomad matches allocations by their name, so a renamed job gets new allocations.
        is_renamed = alloc.job is not None and (alloc.job.name or job.id) != (job.name or job.id)
        if alloc.terminal:
            is_last = newest[alloc.node_id, alloc.name] is alloc
            if is_last and not is_renamed and _holds_its_node(alloc, evaluation, job, comparison):
                served.add(alloc.node_id)
                changes.ignore += 1
                unsettled += alloc.client_status == ClientStatus.FAILED
        elif node_gone(state, alloc.node_id):
            changes.stop.append(Stop(alloc, LOST, lost=True))
        elif alloc.node_id in served or is_renamed:
            changes.stop.append(Stop(alloc, NOT_NEEDED))
        elif alloc.desired_transition.migrate or not _may_stay(state, alloc, wanted):
            changes.stop.append(Stop(alloc, NOT_ALLOWED))
        else:
            served.add(alloc.node_id)
            match comparison.needed(alloc):
                case updates.Update.IN_PLACE:
                    changes.in_place.append(alloc)
                case updates.Update.DESTRUCTIVE:
                    stale.append(alloc)
                case updates.Update.NONE:
                    changes.ignore += 1
                    unsettled += not state.is_healthy(alloc)
    name = f"{job.name or job.id}.{group.name}[0]"
    changes.place = [Place(group, name, node=node) for id_, node in sorted(wanted.items()) if id_ not in served]
    _roll(changes, group, stale, unsettled + len(changes.place), wanted, now_ns)
    return changes


def _holds_its_node(alloc: Allocation, evaluation: Evaluation, job: Job, comparison: updates.Comparison) -> bool:
    """Return whether an ended allocation still counts for its node, so that no other one is placed there.

    An ended sysbatch allocation has done its work until its tasks change. A failed system allocation is not replaced because
    of the failure, or a broken task would be placed again and again; a new version or a change of nodes tries again.
    One that was drained or evicted was killed, so its work is not done.
    """
    if alloc.desired_status == DesiredStatus.EVICT or (
        alloc.desired_status != DesiredStatus.RUN and alloc.desired_transition.migrate
    ):
        return False
    same_version = alloc.job is not None and alloc.job.job_modify_index == job.job_modify_index
    if alloc.client_status not in {ClientStatus.COMPLETE, ClientStatus.FAILED}:
        return False
    if job.type == JobType.SYSBATCH:
        has_finished = alloc.desired_status == DesiredStatus.RUN and alloc.create_index >= job.create_index
        return same_version or (has_finished and comparison.needed(alloc) is updates.Update.IN_PLACE)
    failed = alloc.client_status == ClientStatus.FAILED and alloc.desired_status == "run"
    return same_version and failed and evaluation.triggered_by == Trigger.ALLOC_FAILURE


def _may_stay(state: State, alloc: Allocation, wanted: Mapping[str, Node]) -> bool:
    """Return whether a live allocation stays: on a node that should run it, or on one that accepts no new work.

    A node that accepts no new work may be draining. The leader then stops its system jobs last.
    """
    node = state.node(alloc.node_id)
    return alloc.node_id in wanted or (node is not None and not node.ready)


def _roll(
    changes: GroupChanges,
    group: TaskGroup,
    stale: list[Allocation],
    unsettled: int,
    wanted: Mapping[str, Node],
    now_ns: int,
) -> None:
    """Replace old allocations on their own nodes, `max_parallel` every `stagger`, while the new ones become healthy."""
    update = rolling(group)
    room = len(stale) if update is None else max(0, update.max_parallel - unsettled)
    placeable = [alloc for alloc in stale if alloc.node_id in wanted]
    for alloc in placeable[:room]:
        changes.destructive.append(
            Place(group, alloc.name, previous=alloc, stop=Stop(alloc, UPDATING), node=wanted[alloc.node_id])
        )
    changes.ignore += len(stale) - len(changes.destructive)
    if update is not None and placeable[room:]:
        changes.next_update_at = now_ns + max(update.stagger, SECOND_NS)
