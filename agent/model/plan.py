"""Plans: what a scheduler proposes, and what the leader commits. Source: Nomad concepts, scheduling."""

from agent.model.alloc import Allocation
from agent.model.base import EvalID, Model, NodeID
from agent.model.records import Deployment


class Plan(Model, frozen=True):
    """Changes that one evaluation asks for, checked against the newest state by the leader."""

    eval_id: EvalID
    eval_token: str
    """The broker's delivery token; a plan with an outdated token is refused."""
    priority: int
    snapshot_index: int
    node_update: dict[NodeID, list[Allocation]] = {}
    """Allocations to stop, by node."""
    node_allocation: dict[NodeID, list[Allocation]] = {}
    """Allocations to place or update in place, by node."""
    deployment: Deployment | None = None
    """The deployment that begins with this plan."""

    @property
    def empty(self) -> bool:
        """Whether the plan changes nothing."""
        return not self.node_update and not self.node_allocation and self.deployment is None


class PlanResult(Model, frozen=True):
    """The part of a plan that was committed. `refresh_index` > 0 asks the scheduler to replan from that index."""

    node_update: dict[NodeID, list[Allocation]] = {}
    node_allocation: dict[NodeID, list[Allocation]] = {}
    rejected_nodes: list[NodeID] = []
    refresh_index: int = 0
    alloc_index: int = 0
