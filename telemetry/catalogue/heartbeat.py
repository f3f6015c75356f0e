"""The leader's heartbeat timers for clients."""

from telemetry.catalogue.metric import server_gauge, server_timer

ACTIVE = server_gauge(
    "nomad_nomad_heartbeat_active",
    "Active heartbeat timers. The leader has one for each live client, and other servers report 0.",
    source="nomad/heartbeat.go",
)
INVALIDATE = server_timer(
    "nomad_nomad_heartbeat_invalidate",
    "Time to mark a client as down after a missed heartbeat. `_count` is the number of lost clients.",
    source="nomad/heartbeat.go",
)
