"""The metric catalogue, the exporter, service discovery, and the code that all packages share."""

from telemetry.former import FORMER_NAMES
from telemetry.former_names import keep_importable

keep_importable(__name__, FORMER_NAMES)
