"""Alerting for Nomad: rules for Prometheus, a configuration for Alertmanager, and a runbook for each alert.

docs/contributing/architecture.md describes the folders.
"""

from alert_rules.former import FORMER_NAMES
from telemetry.former_names import keep_importable

keep_importable(__name__, FORMER_NAMES)
