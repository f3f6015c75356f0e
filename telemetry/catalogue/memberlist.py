"""Memberlist: the gossip beneath Serf."""

from functools import partial

from telemetry.catalogue.metric import Presence, Unit, server_event, server_gauge, server_timer

_timer = partial(server_timer, source="hashicorp/memberlist")
_count = partial(server_event, source="hashicorp/memberlist")
_gauge = partial(server_gauge, present=Presence.AFTER_FIRST_EVENT, source="hashicorp/memberlist")

NODE_INSTANCES = _gauge(
    "nomad_memberlist_node_instances",
    "Gossip members by state, as of the last full state sync. The value can be more than a minute old.",
    labels=("node_state",),
    oldest_nomad="1.4.3",
)
HEALTH_SCORE = _gauge(
    "nomad_memberlist_health_score",
    "This server's own gossip health: 0 is healthy, and higher is worse. Updated only when it changes.",
)
SIZE_LOCAL = _gauge(
    "nomad_memberlist_size_local",
    "Size of the state that this server sends in a full state sync. Nomad exports a wrong value.",
    unit=Unit.BYTES,
)
GOSSIP = _timer("nomad_memberlist_gossip", "Duration of one round of gossip.")
PROBE_NODE = _timer("nomad_memberlist_probeNode", "Time to probe one member and get its response.")
PUSH_PULL_NODE = _timer("nomad_memberlist_pushPullNode", "Duration of a full state sync with one member.")
QUEUE_BROADCASTS = _timer("nomad_memberlist_queue_broadcasts", "Messages queued for broadcast.", unit=Unit.COUNT)
DEGRADED_PROBE = _count(
    "nomad_memberlist_degraded_probe", "Probes that this server started while its own health score was above 0."
)
MSG_ALIVE = _count("nomad_memberlist_msg_alive", "Messages that report a member as alive.")
MSG_SUSPECT = _count("nomad_memberlist_msg_suspect", "Messages that report a member as possibly failed.")
MSG_DEAD = _count("nomad_memberlist_msg_dead", "Messages that report a member as failed.")
TCP_ACCEPT = _count("nomad_memberlist_tcp_accept", "Connections accepted for gossip.")
TCP_CONNECT = _count("nomad_memberlist_tcp_connect", "Connections made for gossip.")
TCP_SENT = _count("nomad_memberlist_tcp_sent", "Bytes sent over TCP.", unit=Unit.BYTES)
UDP_RECEIVED = _count("nomad_memberlist_udp_received", "Bytes received over UDP.", unit=Unit.BYTES)
UDP_SENT = _count("nomad_memberlist_udp_sent", "Bytes sent over UDP.", unit=Unit.BYTES)
