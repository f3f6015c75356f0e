"""Scores for a node: bin packing, distance from the job's other allocations, distance from earlier failures.

Source: Nomad, scheduler/rank.go and structs/funcs.go, ScoreFitBinPack.
"""

from agent.state.usage import Usage

BIN_PACK_MAX = 18.0
"""The score of a full node: 20 less 10**0 for each of CPU and memory."""

RESCHEDULE_PENALTY = -1.0
"""For a node on which the allocation, or one that it replaces, has failed."""


def bin_pack(used: Usage, capacity: Usage) -> float:
    """Return 0 (empty) to 1 (full) for a node that has room for *used*; fuller is better."""
    free_cpu = 1.0 - used.cpu / capacity.cpu if capacity.cpu > 0 else 0.0
    free_memory = 1.0 - used.memory_mb / capacity.memory_mb if capacity.memory_mb > 0 else 0.0
    score: float = 20.0 - 10.0**free_cpu - 10.0**free_memory
    return score / BIN_PACK_MAX


def anti_affinity(neighbours: int, wanted: int) -> float:
    """Return a penalty that grows with the group's *neighbours* on the node relative to *wanted*; 0 without any."""
    return -(neighbours + 1) / wanted if neighbours and wanted > 0 else 0.0


def normalized(fit: float, neighbours: float, penalty: float, affinity: float = 0.0, spread: float = 0.0) -> float:
    """Return the mean of the scores that apply: always the fit, the others if they are not 0."""
    applying = 5 - (neighbours, penalty, affinity, spread).count(0.0)
    return (fit + neighbours + penalty + affinity + spread) / applying
