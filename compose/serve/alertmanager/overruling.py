"""Decides which of Prometheus's fall-backs a running `serve` overrules. Pure."""

from collections.abc import Collection

from telemetry.alerting import alerts

_OUTAGE = frozenset({alerts.QUORUM_LOST.name, alerts.NO_LEADER.name})
_SAME_FAULT = {**dict.fromkeys(_OUTAGE, _OUTAGE), alerts.AT_RISK.name: frozenset({alerts.AT_RISK.name})}
"""These fall-backs also fire while `serve` reports their fault, so that they do not depend on its delivery."""


def overruled(evaluated: Collection[str], reported: Collection[str]) -> dict[str, bool]:
    """Return whether the fall-back of each alert must be silent. `serve` has *evaluated* some, and *reported* some."""
    return {
        name: name in evaluated and _SAME_FAULT.get(name, frozenset()).isdisjoint(reported)
        for name, alert in alerts.BY_NAME.items()
        if alert.has_fallback
    }
