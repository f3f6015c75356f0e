"""How late Nomad and Consul report things. These durations date an observation; they decide no alert."""

LOST_SECONDS = 15.0
"""An allocation stopped serving this long before Nomad marked it lost: a missed heartbeat takes 10 to 30 s to notice."""
READ_SECONDS = 4.0
"""The least time between two reads of an allocation's checks."""
RESULT_SECONDS = 2 * READ_SECONDS
"""How long the result of a check stays valid."""
PAUSE_SECONDS = 2 * RESULT_SECONDS
"""A longer time between two reads can hide a successful start."""
STARTUP_SECONDS = 60.0
"""If the first result of a check is a failure and the allocation is younger than this, the check never passed."""
NEXT_MIGRATION_SECONDS = 60.0
"""A drain stops the next allocation at most this long after a replacement's result. It needs seconds, or an election."""
REGISTRATION_SECONDS = 30.0
"""A running allocation is expected in Nomad's catalog after this long."""
