"""Generates Alertmanager's configuration, as a full file or a fragment to merge, and its notification templates."""

from alert_rules.choices.settings import NOBODY, WATCHDOG
from alert_rules.notifications.configuration import alertmanager_config
from alert_rules.notifications.routes import receivers_of

__all__ = ["NOBODY", "WATCHDOG", "alertmanager_config", "receivers_of"]
