"""Keeps a starting copy from sending alerts until it has caught up, as long as the other copy runs.

Its Prometheus still has the alerts that were firing when it stopped, and would page again for resolved ones.
"""

import socket
from collections.abc import Mapping

from compose.settings.deploy import PROMETHEUS, DeploySettings
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.catalogue.verdicts import ALERT_JUDGED
from telemetry.shared.address import split_address

SECONDS_MAX = 300.0
"""Limits the wait, because the other copy may be unable to page even though its port is open."""
_ANSWER_SECONDS = 2.0
_SENDING = "\nalerting:\n"
_HOLDING = _SENDING + "  alert_relabel_configs: [{action: drop, regex: '.*'}]\n"
_JUDGED = f"max({ALERT_JUDGED.name} offset 20s)"
"""Queries the time of the latest verdict, as of 20 s ago.

The offset gives the rules time to resolve old alerts.
"""


def holding(text: str) -> str:
    """Return the prometheus.yml in *text* set to drop every alert, unless it already has alert relabelling."""
    return text if "alert_relabel_configs:" in text else text.replace(_SENDING, _HOLDING)


def sending(text: str) -> str:
    """Return *text* as it was before `holding`."""
    return text.replace(_HOLDING, _SENDING)


def other_runs(deploy: DeploySettings, addresses: Mapping[str, str]) -> bool:
    """Return whether the Prometheus of the other copy listens. *addresses* are those of this copy."""
    if not deploy.addresses:
        return False
    own, port = split_address(addresses[PROMETHEUS.name])
    try:
        socket.create_connection(
            (next(each for each in deploy.addresses if each != own), port), _ANSWER_SECONDS
        ).close()
    except OSError:
        return False
    return True


def is_behind(deploy: DeploySettings, addresses: Mapping[str, str], began: float, now: float) -> bool:
    """Return whether this copy, started at *began*, should still leave alerting to the other copy."""
    if not 0 <= now - began < SECONDS_MAX or not other_runs(deploy, addresses):
        return False
    url = f"{deploy.scheme(PROMETHEUS.name)}://{addresses[PROMETHEUS.name]}"
    try:
        judged = Prometheus(url, timeout_seconds=_ANSWER_SECONDS, credentials=deploy.login.credentials()).query(
            _JUDGED, now
        )
    except PrometheusFailure:
        return True  # It is starting.
    return all(each.last < began for each in judged)
