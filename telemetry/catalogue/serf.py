"""Serf: membership of servers across regions."""

from functools import partial

from telemetry.catalogue.metric import Absent, Unit, server_event, server_timer

_count = partial(server_event, source="hashicorp/serf serf/serf.go")
_sample = partial(server_timer, source="hashicorp/serf serf/serf.go")

MEMBER_JOIN = _count("nomad_serf_member_join", "Members that joined.")
MEMBER_LEFT = _count("nomad_serf_member_left", "Members that left gracefully.")
MEMBER_FAILED = _count("nomad_serf_member_failed", "Members that were declared failed.")
MEMBER_FLAP = _count("nomad_serf_member_flap", "Members that came back soon after failing.")
MEMBER_UPDATE = _count("nomad_serf_member_update", "Members whose tags changed.")
MSGS_RECEIVED = _sample("nomad_serf_msgs_received", "Size of a message received.", unit=Unit.BYTES)
MSGS_SENT = _sample("nomad_serf_msgs_sent", "Size of a message sent.", unit=Unit.BYTES)
QUEUE_EVENT = _sample(
    "nomad_serf_queue_Event", "User events queued for broadcast.", unit=Unit.COUNT, absent=Absent.GOSSIP
)
QUEUE_INTENT = _sample("nomad_serf_queue_Intent", "Join and leave messages queued for broadcast.", unit=Unit.COUNT)
QUEUE_QUERY = _sample("nomad_serf_queue_Query", "Queries queued for broadcast.", unit=Unit.COUNT, absent=Absent.GOSSIP)
SNAPSHOT_APPEND_LINE = _sample("nomad_serf_snapshot_appendLine", "Time to write a change to the file of known members.")
COORDINATE_ADJUSTMENT_MS = _sample(
    "nomad_serf_coordinate_adjustment_ms",
    "How far one measurement moved this server's network coordinate.",
    key="nomad.serf.coordinate.adjustment-ms",
    absent=Absent.GOSSIP,
)
