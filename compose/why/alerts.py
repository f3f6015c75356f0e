"""Reads the firing alerts of one region from Alertmanager, or else from Prometheus."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import msgspec

from alert_rules.dialect import CLUSTER, REGION, Dialect
from compose.alertmanager.api import AlertmanagerError, Alertmanagers
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure


class _Status(msgspec.Struct, frozen=True):
    inhibitedBy: list[str] | None = None  # noqa: N815, Alertmanager's name


class _Body(msgspec.Struct, frozen=True, rename="camel"):
    """An alert as either API has it."""

    labels: dict[str, str]
    annotations: dict[str, str] | None = None
    starts_at: datetime | None = None
    active_at: datetime | None = None
    state: str = "firing"
    status: _Status = _Status()


@dataclass(frozen=True, slots=True, kw_only=True)
class Firing:
    """An alert that fires. *job* is its namespace and job, if it is about one."""

    name: str
    summary: str
    since: float
    is_critical: bool = False
    is_inhibited: bool = False
    job: tuple[str, str] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertSources:
    """Where alerts are, and which of them belong to the cluster. No Nomad token is sent there."""

    alertmanagers: Sequence[str] = ()
    prometheuses: Sequence[Prometheus] = ()
    clusters: Sequence[str] = ()
    """Empty for any."""
    dialect: Dialect = field(default_factory=Dialect)

    def read(self, region: str, notes: list[str]) -> list[Firing] | None:
        """Return Outrider's pages and warnings about *region* from the first source that answers; None if none does."""
        for source, ask in self._questions():
            try:
                bodies = msgspec.convert(ask(), list[_Body])
            except (AlertmanagerError, PrometheusFailure) as error:
                notes.append(f"Cannot read the alerts: {error}")
            except (msgspec.ValidationError, KeyError, TypeError):
                notes.append(f"Cannot read the alerts: {source} does not answer with a list of alerts.")
            else:
                return [_firing(each) for each in bodies if self._is_wanted(each, region)]
        return None

    def _questions(self) -> Iterator[tuple[str, Callable[[], Any]]]:
        # Alertmanager knows which alerts are only consequences of others.
        if self.alertmanagers:
            yield "Alertmanager", Alertmanagers(self.alertmanagers).alerts
        for each in self.prometheuses:
            yield each.shown, lambda prometheus=each: prometheus.read("alerts")["alerts"]  # type: ignore[misc]

    def _is_wanted(self, alert: _Body, region: str) -> bool:
        cluster, where = (alert.labels.get(self.dialect.label(name)) for name in (CLUSTER, REGION))
        return (
            alert.state == "firing"
            and alert.labels.get("alertname", "").startswith(("Nomad", "Outrider", "Prometheus", "Alertmanager"))
            and alert.labels.get("severity") in {"critical", "warning"}
            and (not cluster or not self.clusters or cluster in self.clusters)
            and (not where or not region or where == region)
        )


def _firing(alert: _Body) -> Firing:
    labels, since = alert.labels, alert.starts_at or alert.active_at
    return Firing(
        name=labels["alertname"],
        summary=" ".join((alert.annotations or {}).get("summary", "").split()),
        since=since.timestamp() if since else 0.0,
        is_critical=labels["severity"] == "critical",
        is_inhibited=bool(alert.status.inhibitedBy),
        job=(labels.get("namespace", "default"), labels["exported_job"]) if "exported_job" in labels else None,
    )
