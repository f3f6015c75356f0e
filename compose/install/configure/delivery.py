"""Chooses the way of delivery for a new outrider.yaml. An existing file keeps its way."""

from compose.alertmanager.api import AlertmanagerError, Alertmanagers
from compose.alertmanager.sending import Sending
from compose.install.configure.found import Found, FoundDelivery
from compose.settings.file import Settings
from telemetry.shared.address import watcher


def choose_delivery(found: Found, old: Settings | None) -> FoundDelivery | None:
    """Return the delivery to write; None leaves the setting of the *old* file as it is."""
    if old is not None and not old.rules.is_direct:
        return None
    if found.prometheus is None:
        return FoundDelivery()
    sending = found.prometheus.sending
    if old is None and (obstacle := _obstacle(sending, found)):
        return FoundDelivery(obstacle=obstacle)
    if sending is None:
        return FoundDelivery()
    return FoundDelivery(external_labels=sending.external_labels, alertmanagers=_others(sending, found))


def _others(sending: Sending, found: Found) -> tuple[str, ...]:
    """Return the addresses of Prometheus's Alertmanagers, unless the operator has given that of the only one."""
    return () if found.alertmanager and len(sending.alertmanagers) <= 1 else sending.alertmanagers


def _obstacle(sending: Sending | None, found: Found) -> str:
    if sending is None:
        return "your back end does not show which labels it adds to its alerts"
    if sending.obstacle:
        return sending.obstacle
    if sending.has_login:
        return "Prometheus has a login or TLS files for Alertmanager, which belong under `alertmanager_login`"
    for address in _others(sending, found):
        try:
            Alertmanagers([watcher(address).url]).process()
        except (AlertmanagerError, ValueError):
            return f"this host cannot reach the Alertmanager at {address}"
    return ""
