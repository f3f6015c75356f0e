"""Plans waiting for the leader, by priority, oldest first. Source: Nomad, nomad/plan_queue.go."""

import heapq
from dataclasses import dataclass

from agent.errors import NotLeader, Overloaded
from agent.model.plan import Plan

DEPTH_MAX = 4096
"""Exceeds the number of workers. A deeper queue means that a caller submits plans without waiting for results."""


@dataclass(frozen=True, slots=True)
class PendingPlan[T]:
    """A plan, the time when it came (seconds, monotonic), and the future of its submitter."""

    plan: Plan
    enqueued_at: float
    answer: T


class PlanQueue[T]:
    """A priority queue. Not thread-safe; pure."""

    def __init__(self) -> None:
        self._enabled = False
        self._sequence = 0
        self._heap: list[tuple[int, int, PendingPlan[T]]] = []

    def enable(self) -> None:
        """Start accepting plans."""
        self._enabled = True

    def disable(self) -> list[PendingPlan[T]]:
        """Stop accepting plans, and return the waiting ones so that their submitters get an answer."""
        self._enabled = False
        waiting = [entry[2] for entry in sorted(self._heap, key=lambda entry: entry[:2])]
        self._heap.clear()
        return waiting

    def enqueue(self, plan: Plan, answer: T, now: float) -> None:
        """Add a plan; raises NotLeader while disabled and Overloaded if the queue is full."""
        if not self._enabled:
            raise NotLeader
        if len(self._heap) >= DEPTH_MAX:
            raise Overloaded(f"the plan queue holds {DEPTH_MAX} plans")
        self._sequence += 1
        heapq.heappush(self._heap, (-plan.priority, self._sequence, PendingPlan(plan, now, answer)))

    def dequeue(self) -> PendingPlan[T] | None:
        """Remove and return the plan with the highest priority, or None."""
        return heapq.heappop(self._heap)[2] if self._heap else None

    @property
    def depth(self) -> int:
        """How many plans wait."""
        return len(self._heap)
