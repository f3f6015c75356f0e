"""Processes one evaluation on one snapshot, and returns a plan and the evaluations to write.

`process` is pure: time, random numbers and new ids are passed in, and the same input gives the same outcome. The caller
submits `Outcome.plan` unless it is empty. If all of it was committed, the caller writes `Outcome.evals` in their order.
If the leader refused a part, the caller calls `process` again on a state with `PlanResult.refresh_index`; after the
last attempt it writes `Outcome.evals_if_refused` instead.

A plan has about `PLAN_BYTES_MAX` at most, and a following evaluation continues. So a plan fits into a message, other jobs
get their turn, and the work ends when its job is stopped or purged.

Service and batch jobs use `reconcile`, system and sysbatch jobs use `system`.

Source: Nomad, scheduler/generic_sched.go.
"""

import itertools
import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import msgspec

from agent.model.alloc import (
    Allocation,
    AllocDeploymentStatus,
    AllocMetric,
    ClientStatus,
    DesiredStatus,
    DesiredTransition,
)
from agent.model.base import AllocID, EvalID, NodeID
from agent.model.evaluation import EvalStatus, Evaluation, Trigger
from agent.model.ids import derived_id
from agent.model.job import SECOND_NS, JobType
from agent.model.node import Node
from agent.model.plan import Plan
from agent.scheduler import reschedule, rollout, system
from agent.scheduler.placement import Found, GroupAsk, Placer
from agent.scheduler.reconcile import GroupChanges, Later, Missing, Place, Stop, reconcile
from agent.state.store import State

BLOCKED_DESCRIPTION = "created to place remaining allocations"
CONFLICT_DESCRIPTION = "created due to placement conflicts"
LATER_DESCRIPTION = "created for delayed rescheduling"
ROLLING_UPDATE = "rolling-update"
ROLLING_DESCRIPTION = "created for a rolling update"
REST_DESCRIPTION = "created for the rest of a large plan"

PLAN_BYTES_MAX = 4 * 1024 * 1024
"""About 4,000 small allocations; half of what a request to the leader may have."""

FOLLOW_UP_WINDOW_NS = 5 * SECOND_NS
"""Failed allocations that are due within this time of each other share one evaluation, as in Nomad."""

_ONE_A_NODE = frozenset({JobType.SYSTEM, JobType.SYSBATCH})
_SCHEDULED = frozenset({JobType.SERVICE, JobType.BATCH, *_ONE_A_NODE})

_INT_MAX = 2**63 - 1
_ENCODER = msgspec.msgpack.Encoder()

NewId = Callable[[], str]


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of an evaluation. `plan` has no token yet."""

    plan: Plan
    evals: list[Evaluation]
    """The evaluations to write once the plan is committed: first the follow-ups, then the processed one."""
    evals_if_refused: list[Evaluation] = field(default_factory=list)
    """The evaluations to write instead if the last attempt was refused in part; empty unless requested."""


def process(
    evaluation: Evaluation,
    state: State,
    now_ns: int,
    rng: random.Random,
    new_id: NewId,
    *,
    last_attempt: bool = False,
    dry_run: bool = False,
    is_wanted: Callable[[], bool] = lambda: True,
) -> Outcome:
    """Return the outcome of *evaluation* on *state* at *now_ns*, Unix nanoseconds.

    Only with *last_attempt* does the outcome include the evaluations to write if this plan is refused too. A *dry_run*
    finds nodes for all allocations, however many, and keeps none. Once *is_wanted* returns False, the plan ends where
    it is.
    """
    if evaluation.type not in _SCHEDULED:
        refusal = f'no scheduler for evaluations of type "{evaluation.type}"'
        failed = _ended(evaluation, state, now_ns, EvalStatus.FAILED, refusal)
        return Outcome(_plan(evaluation, state), [failed])
    draft = _Draft(is_wanted, dry_run=dry_run)
    return _Scheduling(evaluation, state, now_ns, rng, new_id, draft).outcome(last_attempt=last_attempt)


class _Draft:
    """The allocations of a plan, by node."""

    def __init__(self, is_wanted: Callable[[], bool], *, dry_run: bool) -> None:
        self._is_wanted = is_wanted
        self._dry_run = dry_run
        self._bytes = 0
        self.stopped: dict[NodeID, list[Allocation]] = {}
        self.placed: dict[NodeID, list[Allocation]] = {}
        self.is_cut = False
        """Whether a change was left for the next evaluation."""

    def takes_more(self) -> bool:
        """Return whether one more change may be added; if not, the plan counts as cut."""
        self.is_cut = self.is_cut or self._bytes >= PLAN_BYTES_MAX or not self._is_wanted()
        return not self.is_cut

    def add(self, alloc: Allocation) -> None:
        """Add an allocation in its desired state."""
        if not self._dry_run:
            self._bytes += len(_ENCODER.encode(alloc))
            by_node = self.placed if alloc.desired_status == DesiredStatus.RUN else self.stopped
            by_node.setdefault(alloc.node_id, []).append(alloc)


class _Scheduling:
    """Builds the plan and the follow-up evaluations of one evaluation."""

    def __init__(
        self, evaluation: Evaluation, state: State, now_ns: int, rng: random.Random, new_id: NewId, draft: _Draft
    ) -> None:
        self._evaluation = evaluation
        self._state = state
        self._now_ns = now_ns
        self._new_id = new_id
        job = state.job(evaluation.namespace, evaluation.job_id)
        if job is not None and job.is_template:
            job = None
        self._begun = rollout.begun(state, job, new_id) if job else None
        self._deployment = self._begun or (state.deployment_of(job) if job else None)
        self._older_asks: dict[str, GroupAsk] = {}
        self._job = job
        self._rng = rng
        self._asks = {group.name: GroupAsk.of(job, group) for group in job.task_groups} if job else {}
        self._draft = draft
        self._failed: dict[str, AllocMetric] = {}
        self._queued: dict[str, int] = dict.fromkeys(self._asks, 0)
        self._annotations: dict[str, dict[str, int]] = {}
        self._follow_ups: list[Evaluation] = []
        self._evicted: list[Allocation] = []

    def outcome(self, *, last_attempt: bool) -> Outcome:
        """Apply the result of the reconciliation and return the outcome."""
        changes = self._reconciled()
        # Stops first: the placements may need the capacity that they free.
        for name, change in changes.items():
            self._annotations[name] = _annotation(change)
            for stop in change.stop:
                if self._draft.takes_more():
                    self._stop(stop)
        for name, change in changes.items():
            for alloc in change.in_place:
                if self._draft.takes_more():
                    self._update_in_place(alloc)
            for place in (*change.destructive, *change.place):
                self._place(place)
            for missing in change.missing:
                self._place_missing(name, missing)
        self._postpone([later for change in changes.values() for later in change.later])
        self._roll_on([change.next_update_at for change in changes.values() if change.next_update_at])
        if self._draft.is_cut:
            self._follow_ups.insert(0, self._successor(self._evaluation.triggered_by, REST_DESCRIPTION))
        return self._finished(last_attempt=last_attempt)

    @cached_property
    def _placer(self) -> Placer | None:
        """The placer; None for a job that is gone or stopped.

        Created on demand: it reads all nodes, which is most of the work, and often there is nothing to place.
        """
        job = self._job
        return Placer(self._state, job, self._rng) if job is not None and not job.stop else None

    def _reconciled(self) -> dict[str, GroupChanges]:
        if self._evaluation.type in _ONE_A_NODE:
            nodes = self._placer.nodes if self._placer else []
            needs = {name: ask.needs for name, ask in self._asks.items()}
            return system.reconcile(self._state, self._evaluation, self._job, nodes, needs, self._now_ns)
        return reconcile(self._state, self._evaluation, self._job, self._now_ns, self._deployment)

    def _stop(self, stop: Stop) -> None:
        alloc = stop.alloc
        if self._placer is not None and not alloc.terminal:
            self._placer.free(alloc)
        self._draft.add(self._stopped(stop))

    def _stopped(self, stop: Stop) -> Allocation:
        return msgspec.structs.replace(
            stop.alloc,
            job=None,
            desired_status=DesiredStatus.STOP,
            desired_description=stop.description,
            client_status=ClientStatus.LOST if stop.lost else stop.alloc.client_status,
            # Keep the request to migrate: for a batch allocation it means that its work is not done.
            desired_transition=DesiredTransition(migrate=stop.alloc.desired_transition.migrate),
            modify_time=self._now_ns,
        )

    def _update_in_place(self, alloc: Allocation) -> None:
        """Give an allocation its job's new version. It keeps its resources, and proves its health again."""
        updated = msgspec.structs.replace(
            alloc, job=None, eval_id=self._evaluation.id, modify_time=self._now_ns, deployment_status=None,
            deployment_id=self._deployment_id(alloc.task_group) or alloc.deployment_id,
        )  # fmt: skip
        self._draft.add(updated)

    def _deployment_id(self, group: str) -> str:
        deployment = self._deployment
        return deployment.id if deployment is not None and deployment.active and group in deployment.task_groups else ""

    def _place_missing(self, name: str, missing: Missing) -> None:
        for placed, place in enumerate(missing.places):
            if not self._place(place):
                self._queue(name, missing.count - placed - 1)
                return

    def _place(self, place: Place) -> bool:
        """Find a node, and only then stop the allocation that is replaced: an old one is better than none."""
        assert self._placer is not None
        name, ask, previous = place.group.name, self._asks[place.group.name], place.previous
        # If there is no room for one allocation of a group, there is none for the next.
        if (name in self._failed and place.node is None) or not self._draft.takes_more():
            self._queue(name, 1)
            return False
        if previous is None and (excess := self._evaluation.quota_limit_reached):
            self._not_placed(name, AllocMetric(quota_exhausted=[excess]))
            return False
        if place.older_job is not None:
            if name not in self._older_asks:
                self._older_asks[name] = GroupAsk.of(place.older_job, place.group)
            ask = self._older_asks[name]
        frees = place.stop is not None and not place.stop.alloc.terminal
        if place.stop is not None and frees:
            self._placer.free(place.stop.alloc)
        evicted: list[Allocation] = []
        if place.node is not None:
            found = self._placer.find_on(place.node, ask)
            preempts = self._state.scheduler_config.preempts(self._evaluation.type)
            if found.metric.nodes_exhausted and preempts:
                evicted = self._placer.evict_for(place.node, ask)
                found = self._placer.find_on(place.node, ask)
        else:
            found = self._on_any_node(place, ask)
        if found.node is None:
            if place.stop is not None and frees:
                self._placer.restore(place.stop.alloc)
            self._not_placed(name, found.metric)
            return False
        if place.stop is not None:
            self._draft.add(self._stopped(place.stop))
        alloc = self._allocation(place, ask, found.node, found.metric)
        self._draft.add(self._evicting(alloc, evicted) if evicted else alloc)
        return True

    def _on_any_node(self, place: Place, ask: GroupAsk) -> Found:
        """Search all nodes. A sticky disk prefers the node that has its data, even after a failure there, as in Nomad."""
        assert self._placer is not None
        previous, disk = place.previous, place.group.ephemeral_disk
        is_sticky = disk is not None and disk.is_kept
        if previous is not None and is_sticky and (node := self._placer.candidate(previous.node_id)):
            found = self._placer.find_on(node, ask)
            if found.node is not None:
                return found
        penalty = reschedule.failed_nodes(previous) if previous is not None and place.attempt else frozenset[str]()
        return self._placer.find(ask, place.group.count, penalty)

    def _evicting(self, alloc: Allocation, evicted: list[Allocation]) -> Allocation:
        """Add the evictions that make room for *alloc*, and return *alloc* with their ids."""
        for each in evicted:
            stopped = self._stopped(Stop(each, f"Preempted by alloc ID {alloc.id}"))
            self._draft.add(
                msgspec.structs.replace(stopped, desired_status=DesiredStatus.EVICT, preempted_by_allocation=alloc.id)
            )
        self._evicted += evicted
        self._annotations[alloc.task_group]["Preemptions"] += len(evicted)
        return msgspec.structs.replace(alloc, preempted_allocations=[each.id for each in evicted])

    def _for_evicted(self, planned: Iterable[Allocation]) -> list[Evaluation]:
        """Return the missing evaluations that replace evicted allocations: *planned* ones, and those of earlier plans.

        An earlier plan may have been committed without its evaluations, so each id is derived from the evicting
        allocation.
        """
        if self._evaluation.type not in _ONE_A_NODE:
            return []
        found = {}
        for alloc in (*self._state.allocs_by_job(*self._evaluation.job_key), *planned):
            for evicted in filter(None, map(self._state.alloc, map(AllocID, alloc.preempted_allocations or ()))):
                eval_id = derived_id(f"{alloc.id}/{evicted.namespace}/{evicted.job_id}")
                if evicted.job is not None and self._state.eval(EvalID(eval_id)) is None:
                    found[eval_id] = Evaluation.of(evicted.job, Trigger.PREEMPTION, eval_id, self._now_ns)
        return list(found.values())

    def _not_placed(self, name: str, metric: AllocMetric) -> None:
        self._queue(name, 1)
        self._failed.setdefault(name, metric)

    def _queue(self, name: str, count: int) -> None:
        """Count the allocations that this plan does not place.

        If their group already failed, count them as failures.
        """
        self._queued[name] = min(self._queued[name] + count, _INT_MAX)
        if (known := self._failed.get(name)) is not None:
            further = min(known.coalesced_failures + count, _INT_MAX)
            self._failed[name] = msgspec.structs.replace(known, coalesced_failures=further)

    def _allocation(self, place: Place, ask: GroupAsk, node: Node, metric: AllocMetric) -> Allocation:
        assert self._placer is not None
        ask, previous, tracker = ask.on(node), place.previous, None
        if previous is not None:
            tracker = previous.reschedule_tracker
            policy = place.group.reschedule_policy
            if place.attempt is not None and policy is not None:
                tracker = reschedule.tracker_after(previous, place.attempt, self._now_ns, policy)
        return Allocation(
            id=AllocID(self._new_id()),
            name=place.name,
            eval_id=self._evaluation.id,
            node_id=node.id,
            node_name=node.name,
            job_id=self._evaluation.job_id,
            namespace=self._evaluation.namespace,
            task_group=place.group.name,
            resources=ask.total,
            task_resources=ask.task_resources,
            shared_resources=ask.shared,
            metrics=metric,
            ports=self._placer.take(node, ask),
            job=place.older_job,
            deployment_id="" if place.older_job else self._deployment_id(place.group.name),
            deployment_status=AllocDeploymentStatus(canary=True) if place.canary else None,
            previous_allocation=previous.id if previous is not None else "",
            reschedule_tracker=tracker,
            create_time=self._now_ns,
            modify_time=self._now_ns,
        )

    def _postpone(self, later: Iterable[Later]) -> None:
        """Create evaluations for failed allocations that are due later, and record their ids on the allocations."""
        batch: Evaluation | None = None
        until = 0
        for item in sorted(later, key=lambda item: (item.at, item.alloc.id)):
            if not self._draft.takes_more():
                return
            if batch is None or item.at > until:
                batch = self._follow_up(Trigger.ALLOC_RESCHEDULE, LATER_DESCRIPTION, item.at)
                until = item.at + FOLLOW_UP_WINDOW_NS
            noted = msgspec.structs.replace(item.alloc, job=None, followup_eval_id=batch.id, modify_time=self._now_ns)
            self._draft.add(noted)

    def _roll_on(self, due: list[int]) -> None:
        if due:
            self._follow_up(ROLLING_UPDATE, ROLLING_DESCRIPTION, min(due))

    def _follow_up(self, trigger: str, description: str, at: int) -> Evaluation:
        created = msgspec.structs.replace(self._successor(trigger, description), wait_until=min(at, _INT_MAX))
        self._follow_ups.append(created)
        return created

    def _successor(self, trigger: str, description: str) -> Evaluation:
        evaluation = self._evaluation
        return Evaluation(
            id=EvalID(self._new_id()),
            namespace=evaluation.namespace,
            job_id=evaluation.job_id,
            type=evaluation.type,
            priority=evaluation.priority,
            triggered_by=trigger,
            status=EvalStatus.PENDING,
            status_description=description,
            job_modify_index=self._job.job_modify_index if self._job else 0,
            previous_eval=evaluation.id,
            snapshot_index=self._state.index,
            create_time=self._now_ns,
            modify_time=self._now_ns,
        )

    def _finished(self, *, last_attempt: bool) -> Outcome:
        known = self._state.eval(self._evaluation.id)
        was_blocked = known is not None and known.status == EvalStatus.BLOCKED
        preempted = [
            {"ID": each.id, "JobID": each.job_id, "Namespace": each.namespace, "TaskGroup": each.task_group}
            for each in self._evicted
        ]
        done = msgspec.structs.replace(
            _ended(self._evaluation, self._state, self._now_ns, EvalStatus.COMPLETE, ""),
            failed_tg_allocs=self._failed or None,
            deployment_id=self._deployment.id
            if self._deployment and self._deployment.active
            else self._evaluation.deployment_id,
            queued_allocations=self._queued,
            next_eval=self._follow_ups[0].id if self._follow_ups else "",
            plan_annotations={"DesiredTGUpdates": self._annotations, "PreemptedAllocs": preempted or None},
        )
        created = [*self._follow_ups, *self._for_evicted(itertools.chain.from_iterable(self._draft.placed.values()))]
        if self._failed and was_blocked:
            # The evaluation stays blocked under its own id.
            done = msgspec.structs.replace(done, status=EvalStatus.BLOCKED, status_description=BLOCKED_DESCRIPTION)
        elif self._failed:
            blocked = msgspec.structs.replace(
                self._successor(Trigger.QUEUED_ALLOCS, BLOCKED_DESCRIPTION),
                status=EvalStatus.BLOCKED,
                failed_tg_allocs=self._failed,
            )
            created.append(blocked)
            done = msgspec.structs.replace(done, blocked_eval=blocked.id)
        plan = msgspec.structs.replace(
            _plan(self._evaluation, self._state),
            node_update=self._draft.stopped,
            node_allocation=self._draft.placed,
            deployment=self._begun,
        )
        return Outcome(plan, [*created, done], self._given_up() if last_attempt and not plan.empty else [])

    def _given_up(self) -> list[Evaluation]:
        """Return what to write if other plans kept taking the capacity: a failure, and a blocked evaluation."""
        blocked = msgspec.structs.replace(
            self._successor(Trigger.MAX_PLANS, CONFLICT_DESCRIPTION), status=EvalStatus.BLOCKED
        )
        description = "maximum attempts reached: other plans took the room each time"
        failed = _ended(self._evaluation, self._state, self._now_ns, EvalStatus.FAILED, description)
        return [blocked, msgspec.structs.replace(failed, blocked_eval=blocked.id)]


def _annotation(change: GroupChanges) -> dict[str, int]:
    """Return the counts of a group's changes that a plan shows to operators."""
    places = len(change.place) + sum(each.count for each in change.missing)
    canaries = sum(place.canary for place in change.place) + sum(each.count for each in change.missing if each.canary)
    return {
        "Ignore": change.ignore,
        "Place": max(0, places - change.migrate - canaries),
        "Migrate": change.migrate,
        "Stop": len(change.stop) - change.migrate + change.reschedule_now,
        "InPlaceUpdate": len(change.in_place),
        "DestructiveUpdate": len(change.destructive),
        "Canary": canaries,
        "Preemptions": 0,
        "Disconnect": 0,
        "Reconnect": 0,
        "RescheduleNow": 0,
        "RescheduleLater": len(change.later),
    }


def _plan(evaluation: Evaluation, state: State) -> Plan:
    return Plan(eval_id=evaluation.id, eval_token="", priority=evaluation.priority, snapshot_index=state.index)


def _ended(evaluation: Evaluation, state: State, now_ns: int, status: str, description: str) -> Evaluation:
    changes: Any = {
        "status": status,
        "status_description": description,
        "snapshot_index": state.index,
        "modify_time": now_ns,
    }
    return msgspec.structs.replace(evaluation, **changes)
