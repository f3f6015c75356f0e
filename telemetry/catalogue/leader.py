"""Gaining and losing leadership, and reconciling gossip members with Raft peers."""

from functools import partial

from telemetry.catalogue.metric import Presence, server_timer

_timer = partial(server_timer, source="nomad/leader.go")

ESTABLISH_LEADERSHIP = _timer(
    "nomad_nomad_leader_establish_leadership",
    "Time to establish leadership after an election. `_count` exists only on a server that was elected within the"
    " last 60 s.",
    dots=3,
)
REVOKE_LEADERSHIP = _timer(
    "nomad_nomad_leader_revoke_leadership", "Time to stop the leader's work after losing the leadership.", dots=3
)
BARRIER = _timer(
    "nomad_nomad_leader_barrier",
    "Time spent waiting until all earlier writes are applied. The leader does this after its election, and then every"
    " 60 s.",
    present=Presence.LEADER_ONLY,
)
RECONCILE = _timer(
    "nomad_nomad_leader_reconcile",
    "Time to reconcile the Raft configuration with all gossip members.",
    present=Presence.LEADER_ONLY,
)
RECONCILE_MEMBER = _timer(
    "nomad_nomad_leader_reconcileMember",
    "Time to reconcile the Raft configuration with one gossip member.",
    present=Presence.LEADER_ONLY,
)
