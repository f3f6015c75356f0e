"""The leader's heartbeat timers for clients."""

from telemetry.catalogue.metric import server_gauge, server_timer

ACTIVE = server_gauge(
    "nomad_nomad_heartbeat_active",
    "Clients whose deadline this server keeps: all live clients on the leader, 0 on the others.",
    source="nomad/heartbeat.go",
)
INVALIDATE = server_timer(
    "nomad_nomad_heartbeat_invalidate",
    "Marking a client down that missed its deadline; its _count is the number of clients lost.",
    source="nomad/heartbeat.go",
)
