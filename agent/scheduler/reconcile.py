"""Compares a service or batch job with its allocations, and says for each group what to place, stop and change.

`placement` finds the nodes. Source: Nomad, scheduler/reconcile.go; measured evaluations of a failing, an unplaceable
and a finished job.
"""

import itertools
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from agent.model.alloc import Allocation, ClientStatus, DesiredStatus
from agent.model.evaluation import Evaluation
from agent.model.groups import rolling
from agent.model.job import SECOND_NS, Job, JobType, TaskGroup
from agent.model.node import Node, NodeStatus
from agent.model.records import Deployment, DeploymentStatus
from agent.scheduler import reschedule, rollout, updates
from agent.state.store import State

NOT_NEEDED = "alloc not needed due to job update"
LOST = "alloc is lost since its node is down"
UPDATING = "alloc is being updated due to job update"
MIGRATING = "alloc is being migrated"
RESCHEDULED = "alloc was rescheduled because it failed"

RESCHEDULE_WINDOW_NS = 1 * SECOND_NS
"""An attempt that is due within this time starts now."""


@dataclass(frozen=True, slots=True)
class Stop:
    """An allocation to stop; `lost` if its client is gone."""

    alloc: Allocation
    description: str
    lost: bool = False


@dataclass(frozen=True, slots=True)
class Place:
    """An allocation to place. `stop` is the one that it replaces, which stops once there is a node for the new one."""

    group: TaskGroup
    name: str
    previous: Allocation | None = None
    stop: Stop | None = None
    attempt: reschedule.Attempt | None = None
    """Set if `previous` failed and this is the next attempt."""
    node: Node | None = None
    """The only possible node, for a system job."""
    canary: bool = False
    older_job: Job | None = None
    """The older job version to run while the newest is not approved for rollout."""


@dataclass(frozen=True, slots=True)
class Missing:
    """New allocations that are not replacements. They are generated lazily, so a large count costs nothing."""

    count: int
    places: Iterator[Place]
    canary: bool = False


@dataclass(frozen=True, slots=True)
class Later:
    """A failed allocation, to be replaced at `at`, Unix nanoseconds."""

    alloc: Allocation
    at: int


@dataclass(slots=True)
class GroupChanges:
    """The changes of one group; each list in the order of the names."""

    place: list[Place] = field(default_factory=list)
    destructive: list[Place] = field(default_factory=list)
    in_place: list[Allocation] = field(default_factory=list)
    stop: list[Stop] = field(default_factory=list)
    later: list[Later] = field(default_factory=list)
    """Also counted in `ignore`, because they stay unchanged until then."""
    ignore: int = 0
    migrate: int = 0
    reschedule_now: int = 0
    next_update_at: int = 0
    """When the rolling update continues, in Unix nanoseconds; 0 for never."""
    missing: list[Missing] = field(default_factory=list)


def reconcile(
    state: State, evaluation: Evaluation, job: Job | None, now_ns: int, deployment: Deployment | None = None
) -> dict[str, GroupChanges]:
    """Return what to do about each group of a job and each group that it no longer has, by name."""
    return by_group(
        state,
        evaluation,
        job,
        lambda job, group, allocs: _Group(state, evaluation, job, group, now_ns, deployment).changes(allocs),
    )


def by_group(
    state: State,
    evaluation: Evaluation,
    job: Job | None,
    changes_of: Callable[[Job, TaskGroup, Sequence[Allocation]], GroupChanges],
) -> dict[str, GroupChanges]:
    """Call *changes_of* for each group and its allocations, and return the results by group name.

    A group that the job no longer has, and a job that is gone or stopped, have all their live allocations stopped.
    """
    there: dict[str, list[Allocation]] = {}
    for alloc in state.allocs_by_job(evaluation.namespace, evaluation.job_id):
        there.setdefault(alloc.task_group, []).append(alloc)
    groups = {} if job is None or job.stop else {group.name: group for group in job.task_groups}
    changes = {}
    for name in sorted({*there, *groups}):
        allocs, group = there.get(name, []), groups.get(name)
        if group is None or job is None:
            changes[name] = stop_all(state, allocs)
        else:
            changes[name] = changes_of(job, group, allocs)
    return changes


def stop_all(state: State, allocs: Sequence[Allocation]) -> GroupChanges:
    """Return a stop for each live allocation; on nodes that are gone they are lost."""
    changes = GroupChanges()
    for alloc in allocs:
        if not alloc.terminal:
            changes.stop.append(stop_of(state, alloc, NOT_NEEDED))
    return changes


def stop_of(state: State, alloc: Allocation, description: str) -> Stop:
    """Return the stop of a live allocation, as lost if its node is gone."""
    return Stop(alloc, LOST, lost=True) if node_gone(state, alloc.node_id) else Stop(alloc, description)


def node_gone(state: State, node_id: str) -> bool:
    """Return whether a node is gone, as far as the servers know."""
    node = state.node(node_id)
    return node is None or node.status in {NodeStatus.DOWN, NodeStatus.DISCONNECTED}


def index_of(name: str) -> int:
    """Return the number in a name such as "web.app[3]", or -1."""
    head, bracket, tail = name.rpartition("[")
    digits = tail[:-1]
    return int(digits) if head and bracket and tail.endswith("]") and digits.isdecimal() else -1


class _Group:
    """The reconciliation of one group."""

    def __init__(
        self,
        state: State,
        evaluation: Evaluation,
        job: Job,
        group: TaskGroup,
        now_ns: int,
        deployment: Deployment | None,
    ) -> None:
        progress = deployment.task_groups.get(group.name) if deployment else None
        self._deployment = (
            deployment if progress and deployment and deployment.status != DeploymentStatus.SUCCESSFUL else None
        )
        self._advances = self._deployment is not None and self._deployment.status == DeploymentStatus.RUNNING
        self._canaries = progress.desired_canaries if progress and progress.awaits_promotion else 0
        self._state = state
        self._evaluation = evaluation
        self._job = job
        self._group = group
        self._now_ns = now_ns
        self._batch = job.type == JobType.BATCH
        self._changes = GroupChanges()
        self._used: set[int] = set()
        """The allocation name indexes that are in use."""

    def changes(self, allocs: Sequence[Allocation]) -> GroupChanges:
        """Return the changes, given *allocs*, all allocations of this group."""
        standing: list[Allocation] = []
        orphans: list[Place] = []
        for alloc in allocs:
            place = None if alloc.canary else self._sort(alloc, standing)
            if place is not None:
                orphans.append(place)
        kept = self._keep(standing)
        wanted = self._group.count - len(kept)
        # Replacements come first and keep their names. Allocations above the count are stopped without replacement.
        served = 0
        for place in sorted(orphans, key=lambda place: (index_of(place.name), place.name)):
            if served < wanted and index_of(place.name) not in self._used:
                served += 1
                self._serve(place)
            elif place.stop is not None:
                self._changes.stop.append(Stop(place.stop.alloc, NOT_NEEDED))
        self._update(kept, len(self._changes.place) + wanted - served)
        group, older_job = self._approved(allocs)
        if older_job is not None:
            self._changes.place = [replace(place, group=group, older_job=older_job) for place in self._changes.place]
        # A count increase is part of the newest version, so it waits until that version is approved.
        allowed = min(wanted, group.count - len(kept))
        self._add_missing(allowed - served, self._used, Place(group, "", older_job=older_job))
        self._keep_canaries([alloc for alloc in allocs if alloc.canary])
        return self._changes

    def _approved(self, allocs: Sequence[Allocation]) -> tuple[TaskGroup, Job | None]:
        """Return the group to place. While the newest is not approved, return the last healthy version and its job."""
        if self._deployment is None or (self._advances and not self._canaries):
            return self._group, None
        older = [
            alloc
            for alloc in allocs
            if not alloc.canary and self._older(alloc) and alloc.create_index >= self._job.create_index
        ]
        best = max(older, key=lambda alloc: (bool(alloc.healthy), alloc.job.version if alloc.job else 0), default=None)
        if best is not None and best.job is not None and (group := best.job.group(self._group.name)) is not None:
            return group, best.job.only(group.name)
        return self._group, None

    def _keep_canaries(self, canaries: list[Allocation]) -> None:
        """Keep the canaries that the deployment wants, beside the group's count; stop all others."""
        wanted = self._deployment.id if self._deployment and self._deployment.active and self._canaries else None
        standing: list[Allocation] = []
        replacing: dict[int, Place] = {}
        for alloc in canaries:
            if alloc.deployment_id != wanted:
                self._changes.stop += stop_all(self._state, [alloc]).stop
            elif (place := self._sort(alloc, standing)) is not None:
                replacing[index_of(place.name)] = place
        self._changes.ignore += len(standing)
        count = self._canaries if self._advances else 0
        present = {index_of(alloc.name) for alloc in standing}
        for number in sorted(replacing.keys() - present):
            if 0 <= number < count:
                self._serve(replace(replacing[number], canary=True))
        taken = {number for number in (*present, *replacing) if 0 <= number < count}
        self._add_missing(count - len(taken), taken, Place(self._group, "", canary=True))

    def _sort(self, alloc: Allocation, standing: list[Allocation]) -> Place | None:
        """Add *alloc* to *standing* if it keeps its place, or return its replacement if it needs one."""
        if self._batch and alloc.terminal and self._older(alloc):
            return None  # A new version of a batch job runs from the beginning.
        if alloc.desired_status != DesiredStatus.RUN:
            # A batch allocation that had finished before it was stopped has done its work.
            moved = alloc.desired_transition.migrate or alloc.desired_status == DesiredStatus.EVICT
            if self._batch and alloc.client_status == ClientStatus.COMPLETE and not moved:
                standing.append(alloc)
            return None
        match alloc.client_status:
            case ClientStatus.COMPLETE:
                if self._batch:
                    standing.append(alloc)
                return None
            case ClientStatus.LOST:
                return None
            case ClientStatus.FAILED:
                return self._failed(alloc, standing)
            case _:
                return self._live(alloc, standing)

    def _older(self, alloc: Allocation) -> bool:
        job = self._job
        return alloc.job is None or (alloc.job.create_index, alloc.job.version) < (job.create_index, job.version)

    def _live(self, alloc: Allocation, standing: list[Allocation]) -> Place | None:
        if node_gone(self._state, alloc.node_id):
            if self._group.prevent_reschedule_on_lost:
                standing.append(alloc)
                return None
            self._changes.stop.append(Stop(alloc, LOST, lost=True))
            return Place(self._group, alloc.name, previous=alloc)
        if alloc.desired_transition.migrate:
            return Place(self._group, alloc.name, previous=alloc, stop=Stop(alloc, MIGRATING))
        standing.append(alloc)
        return None

    def _failed(self, alloc: Allocation, standing: list[Allocation]) -> Place | None:
        """Decide about a failed allocation: already replaced, due now, due later, or left alone."""
        if alloc.next_allocation:
            return None
        attempt = reschedule.next_attempt(alloc, self._group.reschedule_policy)
        halted = self._deployment is not None and not self._advances and alloc.deployment_id == self._deployment.id
        if attempt is None or (halted and not alloc.healthy) or self._is_replaced_at_once(alloc):
            standing.append(alloc)
            return None
        follow_up = self._state.eval(alloc.followup_eval_id) if alloc.followup_eval_id else None
        called = follow_up is not None and follow_up.id == self._evaluation.id
        if called or attempt.at - self._now_ns <= RESCHEDULE_WINDOW_NS:
            return Place(self._group, alloc.name, previous=alloc, stop=Stop(alloc, RESCHEDULED), attempt=attempt)
        if follow_up is None or follow_up.terminal:
            self._changes.later.append(Later(alloc, attempt.at))
        standing.append(alloc)
        return None

    def _is_replaced_at_once(self, alloc: Allocation) -> bool:
        """Return whether *alloc* failed with an older version. The new version may fix it, so no delay applies."""
        if alloc.client_status != ClientStatus.FAILED or not self._older(alloc):
            return False
        if self._deployment is None:
            return updates.needed(alloc, self._job, self._group) is updates.Update.DESTRUCTIVE
        return self._advances and not self._canaries

    def _keep(self, standing: list[Allocation]) -> list[Allocation]:
        """Return the allocations that stay, and stop the others: at most the count, lowest numbers first."""
        kept: list[Allocation] = []
        for alloc in sorted(standing, key=_precedence):
            number = index_of(alloc.name)
            if len(kept) < self._group.count and (number < 0 or number not in self._used):
                self._used.add(number)
                kept.append(alloc)
            elif not alloc.terminal:
                self._changes.stop.append(stop_of(self._state, alloc, NOT_NEEDED))
        return kept

    def _serve(self, place: Place) -> None:
        self._used.add(index_of(place.name))
        if place.attempt is not None:
            self._changes.reschedule_now += 1
        elif place.stop is not None:
            # A drain does not wait for capacity: the allocation stops, and its replacement is blocked if there is no
            # room.
            self._changes.migrate += 1
            self._changes.stop.append(place.stop)
            place = replace(place, stop=None)
        self._changes.place.append(place)

    def _add_missing(self, count: int, used: set[int], model: Place) -> None:
        """Ask for *count* allocations like *model*, with the lowest numbers that are not in *used*."""
        if count <= 0:
            return
        stem = f"{self._job.id}.{self._group.name}"
        free = itertools.filterfalse(frozenset(used).__contains__, itertools.count())
        places = (
            Place(model.group, f"{stem}[{number}]", canary=model.canary, older_job=model.older_job)
            for _, number in zip(range(count), free, strict=False)
        )
        self._changes.missing.append(Missing(count, places, model.canary))

    def _update(self, kept: list[Allocation], unsettled: int) -> None:
        """Sort the remaining allocations by what the job's newest version requires of them."""
        changes = self._changes
        comparison = updates.Comparison(self._state, self._job, self._group)
        stale: list[Allocation] = []
        for alloc in kept:
            if self._is_replaced_at_once(alloc):
                stale.append(alloc)
                continue
            if alloc.terminal or node_gone(self._state, alloc.node_id):
                changes.ignore += 1
                unsettled += alloc.client_status == ClientStatus.FAILED and not self._older(alloc)
                continue
            match comparison.needed_on_node(alloc):
                case updates.Update.IN_PLACE:
                    changes.in_place.append(alloc)
                case updates.Update.DESTRUCTIVE:
                    stale.append(alloc)
                case updates.Update.NONE:
                    changes.ignore += 1
                    unsettled += not self._state.is_healthy(alloc)
        if stale:
            self._roll(stale, unsettled, self._group.count - sum(map(self._state.is_healthy, kept)))

    def _roll(self, stale: list[Allocation], unsettled: int, missing: int) -> None:
        """Replace as many old allocations as the update block allows."""
        update = None if self._batch else rolling(self._group)
        if update is None:
            chosen = stale
        elif self._deployment is not None and (self._canaries or not self._advances):
            chosen = []
        else:
            chosen = rollout.next_to_replace(self._state, stale, update.max_parallel, unsettled, missing)
        for alloc in chosen:
            self._changes.destructive.append(Place(self._group, alloc.name, previous=alloc, stop=Stop(alloc, UPDATING)))
        self._changes.ignore += len(stale) - len(chosen)
        if update is not None and self._deployment is None and len(chosen) < len(stale):
            # A rollout from release 0.1.0 has no deployment whose progress would bring the next evaluation.
            self._changes.next_update_at = self._now_ns + max(update.min_healthy_time, SECOND_NS)


def _precedence(alloc: Allocation) -> tuple[int, bool, int, int, str]:
    """Sort key: by index, then live allocations first, then a promoted canary, then the oldest."""
    return (
        index_of(alloc.name),
        alloc.terminal,
        -alloc.job.job_modify_index if alloc.job else 0,
        alloc.create_index,
        alloc.id,
    )
