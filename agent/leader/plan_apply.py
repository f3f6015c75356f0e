"""Checks plans against the newest state: what still fits is committed, the scheduler plans the rest again.

Schedulers work in parallel on snapshots, so two of them may use the same free capacity. The leader checks one plan
after the other, and notices it here. Source: Nomad, nomad/plan_apply.go, evaluatePlan.
"""

from agent.model.alloc import Allocation, ClientStatus
from agent.model.base import NodeID
from agent.model.plan import Plan, PlanResult
from agent.state.store import State, Table
from agent.state.usage import alloc_usage, node_capacity


def evaluate_plan(state: State, plan: Plan) -> PlanResult:
    """Return the part of *plan* that fits into *state*, node by node.

    A node's changes are accepted or refused together: if its placements do not fit, its stops are refused too, because
    they should make room for them. Refused nodes are listed, sorted, and `refresh_index` is the index that the
    scheduler needs next.
    """
    rejected = []
    updates: dict[NodeID, list[Allocation]] = {}
    placements: dict[NodeID, list[Allocation]] = {}
    for node_id in sorted({*plan.node_update, *plan.node_allocation}):
        stopped, placed = plan.node_update.get(node_id, []), plan.node_allocation.get(node_id, [])
        if not node_fits(state, node_id, stopped, placed):
            rejected.append(node_id)
            continue
        if stopped:
            updates[node_id] = stopped
        if placed:
            placements[node_id] = placed
    # A healthy allocation must not stop for a replacement that another node refused.
    kept = {alloc.previous_allocation for node_id in rejected for alloc in plan.node_allocation.get(node_id, [])}
    if any(
        alloc.id in kept and alloc.client_status == ClientStatus.RUNNING for some in updates.values() for alloc in some
    ):
        updates, placements = {}, {}
    refresh_index = max(1, state.table_index(Table.NODES, Table.ALLOCS)) if rejected else 0
    return PlanResult(
        node_update=updates, node_allocation=placements, rejected_nodes=rejected, refresh_index=refresh_index
    )


def node_fits(state: State, node_id: NodeID, stopped: list[Allocation], placed: list[Allocation]) -> bool:
    """Return whether a node has room for *placed* once *stopped* are gone.

    New allocations need a node that is ready; existing ones can change on any known node. Without placements the answer
    is yes, because stops are always accepted, even on a node that is gone.
    """
    if not placed:
        return True
    node = state.node(node_id)
    if node is None:
        return False
    if not node.ready and any(state.alloc(alloc.id) is None for alloc in placed):
        return False
    if any(alloc.ports for alloc in placed) and _ports_collide(state, node_id, stopped, placed):
        return False
    usage = state.usage(node_id)
    for alloc in {alloc.id: alloc for alloc in (*stopped, *placed)}.values():
        known = state.alloc(alloc.id)
        if known is not None and not known.terminal and known.node_id == node_id:
            usage = usage.minus(alloc_usage(known))
    grown = usage
    for alloc in placed:
        if not alloc.terminal:
            grown = grown.plus(alloc_usage(alloc))
    return grown == usage or not grown.exceeded(node_capacity(node))


def _ports_collide(state: State, node_id: NodeID, stopped: list[Allocation], placed: list[Allocation]) -> bool:
    after = {alloc.id: alloc for alloc in (*state.allocs_by_node(node_id), *stopped, *placed)}
    live = (port for alloc in after.values() if not alloc.terminal for port in alloc.ports)
    held = [(port.host_ip, port.value) for port in live if not port.ignore_collision]
    return len(held) != len(set(held))
