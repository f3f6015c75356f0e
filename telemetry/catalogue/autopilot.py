"""Autopilot: the health of the servers, as the leader sees it."""

from functools import partial

from telemetry.catalogue.metric import (
    Presence,
    Unit,
    server_gauge,
)

_pilot = partial(server_gauge, present=Presence.LEADER_ONLY, source="nomad/autopilot.go")

HEALTHY = _pilot(
    "nomad_nomad_autopilot_healthy",
    "1 when every known server is healthy. It does not drop to 0 when the quorum is lost, because the former leader"
    " keeps exporting its last value for 60 s.",
    unit=Unit.BOOLEAN,
)
FAILURE_TOLERANCE = _pilot(
    "nomad_nomad_autopilot_failure_tolerance",
    "How many of the current voters can fail without a loss of the quorum.",
    dots=3,
)
