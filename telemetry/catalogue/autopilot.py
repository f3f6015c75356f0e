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
    "1 when every known server is healthy; a server that was leader goes on saying its last word for 60 s,"
    " so it never says 0 when the quorum is lost.",
    unit=Unit.BOOLEAN,
)
FAILURE_TOLERANCE = _pilot(
    "nomad_nomad_autopilot_failure_tolerance",
    "Voters that may still fail before the quorum is lost, counted among the voters known now.",
    dots=3,
)
