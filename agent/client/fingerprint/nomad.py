"""The agent's version and address as attributes. Source: Nomad, client/fingerprint/nomad.go."""

from agent.client.fingerprint.base import Finding

NOMAD_VERSION = "1.11.3"
"""The Nomad version that the agent is compared with. Constraints on `attr.nomad.version` see this value."""


def fingerprint(version: str, http_addr: str) -> Finding:
    """Return the agent's *version*, the Nomad version it is compatible with, and its address."""
    versions = {"nomad.version": NOMAD_VERSION, "outrider.version": version}
    return Finding(attributes=versions | {"nomad.service_discovery": "true", "unique.advertise.address": http_addr})
