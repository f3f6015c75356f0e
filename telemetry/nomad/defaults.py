"""Nomad's own defaults, apart from the types of its bodies so that reading the settings does not load those."""

STEADY_SECONDS = 10.0
"""How long a task must run to count as having served: Nomad's default `min_healthy_time`."""
