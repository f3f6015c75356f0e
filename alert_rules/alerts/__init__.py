"""All alerts, with one module per subject. Each has one `AlertSpec`.

An alert that `serve` decides also has a definition in `telemetry/alerting/alerts.py`, which may not import this package.
"""

from collections.abc import Iterable, Mapping

from alert_rules.alerts import (
    agents,
    blindness,
    capacity,
    catalog,
    clients,
    gossip,
    job_runs,
    jobs,
    memory,
    monitoring,
    quorum,
    raft,
    regions,
    scheduler,
    starting,
    storage,
)
from alert_rules.choices.backend import Kind
from alert_rules.choices.settings import Choice, RuleSettings
from alert_rules.model.rule_types import RuleError
from alert_rules.model.spec import AlertSpec
from telemetry.alerting import alerts as definitions

SPECS: tuple[AlertSpec, ...] = (
    *quorum.ALERTS,
    *raft.ALERTS,
    regions.ZONE_DOWN,
    *clients.ALERTS,
    *starting.ALERTS,
    *scheduler.ALERTS,
    *gossip.ALERTS,
    *regions.BETWEEN_REGIONS,
    regions.CONSUL_FAILING,
    *agents.ALERTS,
    *memory.ALERTS,
    *blindness.ALERTS,
    *jobs.ALERTS,
    *job_runs.ALERTS,
    *capacity.ALERTS,
    *storage.ALERTS,
    *catalog.ALERTS,
    *monitoring.ALERTS,
    monitoring.PROMETHEUS_UNAVAILABLE,
)
"""All alerts except the Watchdog, which has no settings and notifies no person."""

BY_NAME: Mapping[str, AlertSpec] = {spec.alert: spec for spec in (*SPECS, monitoring.DEAD_MANS_SWITCH)}


def require_specs(defined: Iterable[str]) -> None:
    """Raise RuleError for an alert that `serve` has *defined*, but that has no spec here."""
    for name in defined:
        if name not in BY_NAME:
            raise RuleError(
                f"{name} is defined in telemetry/alerting/alerts.py, but has no texts; add a spec made with `decided`"
                " to its subject's module in alert_rules/alerts/, and list it in `ALERTS` at the end of that module"
            )


require_specs(definitions.BY_NAME)


def enabled_specs(settings: RuleSettings) -> list[AlertSpec]:
    """Return the alerts that *settings* leave on, and for which the back end has the metrics."""
    has_rule_metrics = settings.backend.kind is Kind.PROMETHEUS
    possible = (spec for spec in SPECS if has_rule_metrics or spec is not monitoring.RULES_FAILING)
    return [spec for spec in possible if settings.choices.get(spec.alert, Choice()).enabled]


def silenced_by(alert: str) -> tuple[str, ...]:
    """Return the alerts that inhibit *alert*, the most serious first."""
    return BY_NAME[alert].silenced_by


def inhibitions(specs: Iterable[AlertSpec] = SPECS) -> dict[str, tuple[str, ...]]:
    """Map each inhibiting alert to the alerts in *specs* that it inhibits."""
    found: dict[str, list[str]] = {}
    for spec in specs:
        for cause in spec.silenced_by:
            found.setdefault(cause, []).append(spec.alert)
    return {cause: tuple(silenced) for cause, silenced in found.items()}


INHIBITING = frozenset(
    spec.alert for spec in SPECS if spec.judged is not None and (spec.fallback or spec.alert in inhibitions())
)
"""The alerts of `serve` that inhibit another alert, or their own fall-back."""


def causes_first(specs: Iterable[AlertSpec]) -> list[AlertSpec]:
    """Sort *specs* so that each alert follows all that inhibit it, keeping the order otherwise.

    Raises ValueError if the inhibitions form a cycle.
    """
    waiting, ordered = list(specs), list[AlertSpec]()
    while waiting:
        names = {spec.alert for spec in waiting}
        ready = next((spec for spec in waiting if not names & set(spec.silenced_by)), None)
        if ready is None:
            raise ValueError(f"these alerts silence each other: {', '.join(spec.alert for spec in waiting)}")
        waiting.remove(ready)
        ordered.append(ready)
    return ordered
