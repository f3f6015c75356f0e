"""What Outrider knows about metrics: the catalogue, the exporter, the discovery, and the parts that all packages share."""

from telemetry.former import FORMER_NAMES
from telemetry.former_names import keep_importable

keep_importable(__name__, FORMER_NAMES)
