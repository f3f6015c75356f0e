"""The arithmetic of majorities: how many servers a group needs, and what a majority has stored.

Pure. Source: Raft paper, sections 5.2 and 5.4.2.
"""

from collections.abc import Sequence


def majority(voters: int) -> int:
    """Return the least number that is more than half of *voters*, so that any two majorities share a voter."""
    if voters < 1:
        raise ValueError(f"a group has at least one voter, not {voters}")
    return voters // 2 + 1


def failures_tolerated(voters: int, healthy: int) -> int:
    """Return how many of the *healthy* voters may fail before the group can commit nothing.

    Dead voters count until they are removed: with 1 or 2 of 3 voters healthy, the result is 0. Source:
    nomad/autopilot.go.
    """
    if not 0 <= healthy <= voters:
        raise ValueError(f"healthy={healthy} is not between 0 and voters={voters}")
    return max(0, healthy - majority(voters))


def majority_index(stored: Sequence[int]) -> int:
    """Return the highest index that a majority has stored; *stored* has one for each voter, in any order."""
    return sorted(stored, reverse=True)[majority(len(stored)) - 1]
