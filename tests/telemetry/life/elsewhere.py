"""The metrics whose value the life does not compare."""

from telemetry.catalogue import CATALOGUE
from tests.telemetry.life.values import CHECKS

UNCHECKED = [metric for metric in CATALOGUE if metric.exported and metric not in CHECKS]
PROVEN = ()
"""`make catalogue` runs no other test, so it counts no metric as checked by one."""
