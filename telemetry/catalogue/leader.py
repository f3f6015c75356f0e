"""Gaining and losing leadership, and reconciling gossip members with Raft peers."""

from functools import partial

from telemetry.catalogue.metric import Presence, server_timer

_timer = partial(server_timer, source="nomad/leader.go")

ESTABLISH_LEADERSHIP = _timer(
    "nomad_nomad_leader_establish_leadership",
    "Taking up the duties of the leader; its _count is there only on a server elected within the last 60 s.",
    dots=3,
)
REVOKE_LEADERSHIP = _timer(
    "nomad_nomad_leader_revoke_leadership", "Laying down the duties of the leader after losing the leadership.", dots=3
)
BARRIER = _timer(
    "nomad_nomad_leader_barrier",
    "Waiting until all earlier writes are applied; at the start of a leadership and every 60 s.",
    present=Presence.LEADER_ONLY,
)
RECONCILE = _timer(
    "nomad_nomad_leader_reconcile",
    "Comparing all known members with the Raft configuration, and changing it where they differ.",
    present=Presence.LEADER_ONLY,
)
RECONCILE_MEMBER = _timer(
    "nomad_nomad_leader_reconcileMember",
    "Comparing one member with the Raft configuration.",
    present=Presence.LEADER_ONLY,
)
