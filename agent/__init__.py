"""The Nomad-compatible agent: servers, clients, the HTTP API and Nomad's commands."""
