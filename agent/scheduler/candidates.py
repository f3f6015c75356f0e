"""The ready nodes in a job's pool and datacenters.

Finding them reads every node, which costs far more than placing a small job. So they are kept until a node changes.
"""

from collections import Counter
from dataclasses import dataclass
from functools import lru_cache

from agent.model.node import Node
from agent.scheduler.feasible import in_datacenters, nodes_in_pool
from agent.state.store import NodeTable, State


@dataclass(frozen=True, slots=True)
class Candidates:
    """The nodes sorted by id, their number in each datacenter, and the number of ready nodes in the whole pool."""

    nodes: list[Node]
    by_datacenter: dict[str, int]
    in_pool: int


def candidates(state: State, pool: str, datacenters: tuple[str, ...]) -> Candidates:
    """Return the candidates. Evaluations share the result, and must not change it."""
    return _candidates(state.node_table(), pool, datacenters)


@lru_cache(maxsize=16)
def _candidates(table: NodeTable, pool: str, datacenters: tuple[str, ...]) -> Candidates:
    in_pool = nodes_in_pool(table.nodes(), pool)
    sizes = sorted(Counter([node.datacenter for node in in_pool]).items())
    covered = {name: size for name, size in sizes if in_datacenters(name, datacenters)}
    return Candidates([node for node in in_pool if node.datacenter in covered], covered, len(in_pool))
