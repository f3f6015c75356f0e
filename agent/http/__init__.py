"""The agent's Nomad-compatible HTTP API: one module for each resource of /v1."""
