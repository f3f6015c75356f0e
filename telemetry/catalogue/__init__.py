"""The catalogue of metrics: what each series means, which process exports it, and when.

To refer to one metric, use `telemetry.catalogue.<subsystem>.<CONSTANT>`. To search all metrics, use the names exported
below. Importing this package imports every subsystem module.
"""

from telemetry.catalogue.catalogue import CATALOGUE, MODULES, TARGET_LABELS, Catalogue, Entry, Part, find, metrics_of
from telemetry.catalogue.metric import OPTIONAL_LABELS, Absent, Kind, Metric, Presence, Role, Unit

__all__ = [
    "CATALOGUE",
    "MODULES",
    "OPTIONAL_LABELS",
    "TARGET_LABELS",
    "Absent",
    "Catalogue",
    "Entry",
    "Kind",
    "Metric",
    "Part",
    "Presence",
    "Role",
    "Unit",
    "find",
    "metrics_of",
]
