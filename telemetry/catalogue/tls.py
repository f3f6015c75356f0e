"""The certificates of an agent with TLS. Nomad exports these metrics from version 1.11.3.

The agent reads its certificates with its configuration, so a renewed certificate shows only after a reload.
"""

from telemetry.catalogue.metric import Kind, Metric, Presence, Role, Unit


def _seconds_left(name: str, what: str) -> Metric:
    return Metric(
        name,
        f"Time until {what} expires. Negative after expiry. As a float32, it has a resolution of 2 s when a year is left.",
        Unit.SECONDS,
        Kind.GAUGE,
        exporter=Role.AGENT,
        present=Presence.WHEN_CONFIGURED,
        oldest_nomad="1.11.3",
        source="command/agent/tls_metrics.go",
        dots=4,
    )


CERT_EXPIRATION_SECONDS = _seconds_left("nomad_agent_tls_cert_expiration_seconds", "the certificate in cert_file")
CA_EXPIRATION_SECONDS = _seconds_left("nomad_agent_tls_ca_expiration_seconds", "the first certificate in ca_file")
