"""The status of each route, query parameter and field of Nomad's API on this agent, for docs/agent/differences.md."""
