"""A server's state store and related data."""

from functools import partial

from telemetry.catalogue.metric import Absent, Presence, Unit, server_gauge, server_timer

_lock = partial(
    server_gauge,
    present=Presence.LEADER_ONLY,
    source="nomad/lock/timer.go",
    oldest_nomad="1.7",
)

SNAPSHOT_INDEX = server_gauge(
    "nomad_state_snapshotIndex",
    "Index of the latest write to the state. As a float32, it is rounded above 16.7 million. Nomad refreshes it every"
    " 10 s.",
    unit=Unit.INDEX,
    source="nomad/server.go",
)

VARIABLES_LOCKS_DELAY_TIMER_NUM = _lock(
    "nomad_variables_locks_delay_timer_num",
    "Variable locks that have expired and cannot be acquired again yet.",
    key="nomad.variables.locks.delay_timer.num",
)
VARIABLES_LOCKS_TTL_TIMER_NUM = _lock(
    "nomad_variables_locks_ttl_timer_num",
    "Variable locks with a running TTL timer.",
    key="nomad.variables.locks.ttl_timer.num",
)
ACL_ACCESSOR_FOR_SECRET_TOKEN = server_timer(
    "nomad_nomad_acl_accessorForSecretToken",
    "Time to look up a token by its secret ID.",
    source="nomad/acl.go",
    absent=Absent.INSIDE,
)
