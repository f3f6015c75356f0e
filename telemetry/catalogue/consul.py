"""The services and checks that an agent registers in Consul, for itself and for tasks."""

from functools import partial

from telemetry.catalogue.metric import Kind, Metric, Presence, Role, Unit

_kept = partial(
    Metric,
    unit=Unit.COUNT,
    exporter=Role.AGENT,
    present=Presence.AFTER_FIRST_EVENT,
    source="command/agent/consul/service_client.go",
)

SERVICES = _kept(
    "nomad_client_consul_services",
    "Services that this agent has registered in Consul. Updated only when they change.",
    kind=Kind.GAUGE,
)
CHECKS = _kept(
    "nomad_client_consul_checks",
    "Checks that this agent has registered in Consul. Updated only when they change.",
    kind=Kind.GAUGE,
)
SYNC_FAILURE = _kept(
    "nomad_client_consul_sync_failure",
    "Failed attempts to sync with Consul. This entry is based on Nomad's source code, not on a recorded scrape.",
    kind=Kind.COUNTER,
    dots=3,
)
CHANGES = _kept(
    "nomad_client_consul_{}",
    "Services and checks that this agent registered in Consul, or removed from it.",
    kind=Kind.COUNTER,
    dots=3,
    expansions=("check_deregistrations", "check_registrations", "service_deregistrations", "service_registrations"),
)
