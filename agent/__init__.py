"""The Nomad-compatible agent: servers, clients, the HTTP API and Nomad's commands."""

from agent.former import FORMER_NAMES
from telemetry.former_names import keep_importable

keep_importable(__name__, FORMER_NAMES)
