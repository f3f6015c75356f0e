"""The Grafana dashboards as Python objects, their JSON, and a preview without Grafana."""

from dashboards.former import FORMER_NAMES
from telemetry.former_names import keep_importable

keep_importable(__name__, FORMER_NAMES)
