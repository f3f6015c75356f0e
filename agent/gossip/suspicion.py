"""How long a silent member is suspected before it counts as failed.

If only one member suspects another, the fault may be its own: it is slow, or its link is bad. So a suspicion lasts long
at first, and becomes shorter with each further member that shares it. Source: Lifeguard (Dadgar, Phillips, Currey),
section IV-C.
"""

import math
from dataclasses import dataclass, field

from agent.gossip.timings import Timings


@dataclass(slots=True)
class Suspicion:
    """A suspicion since `began_at`; `confirmed_by` are the members that share it, including the first."""

    began_at: float
    shortest_seconds: float
    longest_seconds: float
    confirmations_wanted: int
    confirmed_by: set[str] = field(default_factory=set)

    def confirm(self, member: str) -> bool:
        """Add the suspicion of *member*; return whether it should be broadcast."""
        if member in self.confirmed_by or len(self.confirmed_by) > self.confirmations_wanted:
            return False
        self.confirmed_by.add(member)
        return True

    def deadline(self, witnesses: int) -> float:
        """Return when the member counts as failed; *witnesses* counts the other unsuspected members and this one.

        Only witnesses can confirm a suspicion: if three of five servers die together, just two remain.
        """
        further = max(0, len(self.confirmed_by) - 1)
        wanted = min(self.confirmations_wanted, witnesses - 1)
        return self.began_at + remaining_seconds(further, wanted, self.shortest_seconds, self.longest_seconds)

    def postpone(self, seconds: float) -> None:
        """Extend the suspicion by *seconds*, during which this process was paused."""
        self.began_at += seconds


def suspicion_of(timings: Timings, members: int, by: str, now: float) -> Suspicion:
    """Return a suspicion that *by* raises at *now*, in a group of *members* live members."""
    shortest = shortest_seconds(timings, members)
    longest = shortest * timings.suspicion_longest_multiplier
    return Suspicion(now, shortest, longest, timings.suspicion_multiplier - 2, {by})


def shortest_seconds(timings: Timings, members: int) -> float:
    """Return the shortest suspicion; it grows with the group, because news takes longer to reach everybody."""
    return timings.suspicion_multiplier * max(1.0, math.log10(max(1, members))) * timings.probe_interval_seconds


def remaining_seconds(further: int, wanted: int, shortest: float, longest: float) -> float:
    """Return the suspicion timeout after *further* confirmations. It reaches its minimum at *wanted*."""
    if wanted < 1 or further >= wanted:
        return shortest
    share = math.log(further + 1.0) / math.log(wanted + 1.0)
    return max(shortest, longest - share * (longest - shortest))
