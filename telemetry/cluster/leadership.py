"""The changes of a region's leader, for the history, the report and `outrider why`. They notify nobody. Pure."""

from collections.abc import Sequence

import msgspec

SIGHTINGS_MAX = 1_000

Sighting = tuple[float, str]
"""When a leader was first seen, in Unix seconds, and its name. "" stands for a time without one. It is stored."""


class LeaderChange(msgspec.Struct, frozen=True, kw_only=True):
    """An election. After a time without a leader, *leader* can be the same server as *previous*."""

    at: float
    leader: str
    previous: str
    leaderless_seconds: float = 0.0
    """For how long the region was seen without a leader. A quick failover can have 0."""


def with_sighting(sightings: list[Sighting], leader: str | None, now: float) -> list[Sighting]:
    """Return *sightings* with the present *leader*, which is "" if there is none and None if that is unknown."""
    last = sightings[-1][1] if sightings else ""
    if leader is None or leader == last:
        return sightings
    return [*sightings, (now, leader)][-SIGHTINGS_MAX:]


def leader_changes(sightings: Sequence[Sighting], since: float) -> list[LeaderChange]:
    """Return the changes from *since* on, the newest first. The first leader that was seen is no change."""
    changes = []
    previous = ""
    lost_at: float | None = None
    for at, leader in sightings:
        if not leader:
            lost_at = at
            continue
        if previous and at >= since:
            leaderless_seconds = 0.0 if lost_at is None else max(0.0, at - lost_at)
            changes.append(LeaderChange(at=at, leader=leader, previous=previous, leaderless_seconds=leaderless_seconds))
        previous = leader
        lost_at = None
    return changes[::-1]
