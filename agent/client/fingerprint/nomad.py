"""The agent's version and address as attributes. Source: Nomad, client/fingerprint/nomad.go."""

from agent.client.fingerprint.base import Finding

NOMAD_VERSION = "1.11.3"
"""The Nomad with which the agent's jobs are compared; constraints on `attr.nomad.version` see it."""


def fingerprint(version: str, http_addr: str) -> Finding:
    """Return the agent's *version*, that of the Nomad whose behaviour it has, and its address."""
    versions = {"nomad.version": NOMAD_VERSION, "outrider.version": version}
    return Finding(attributes=versions | {"nomad.service_discovery": "true", "unique.advertise.address": http_addr})
