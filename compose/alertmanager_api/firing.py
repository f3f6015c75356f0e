"""Reads the firing alerts of one region from Alertmanager, or else from Prometheus, for `why` and `top`."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any

import msgspec

from alert_rules.choices.settings import RuleSettings
from alert_rules.queries.alert_labels import subject_of
from alert_rules.queries.dialect import (
    ABOUT,
    CLUSTER,
    DECIDED_BY,
    INCIDENT,
    INSTANCE,
    REGION,
    TOGETHER,
    Dialect,
)
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers
from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.apis.prometheus_api import Credentials, Prometheus, PrometheusFailure
from telemetry.catalogue.verdicts import ALERT_FIRING


class _Status(msgspec.Struct, frozen=True):
    inhibitedBy: list[str] | None = None  # noqa: N815, Alertmanager's name


class _Body(msgspec.Struct, frozen=True, rename="camel"):
    """An alert in a response from Alertmanager or Prometheus."""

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
    about: str = ""
    """The job, agent or region that the alert is about."""
    incident: tuple[str, str] | None = None
    """The number and the title of its shared incident."""
    cause: str = ""
    """Set only if the alert was read from `outrider serve`."""


@dataclass(frozen=True, slots=True)
class AlertSources:
    """Where to read alerts, and how to select the cluster's alerts. These sources never get the Nomad token."""

    alertmanagers: Sequence[str] = ()
    prometheuses: Sequence[Prometheus] = ()
    cluster: str = ""
    """If empty, select the clusters of *rules*, or the only cluster if there are no rules."""
    rules: RuleSettings | None = None
    login: Credentials | None = None
    """The login for the Alertmanagers."""

    @property
    def dialect(self) -> Dialect:
        """The label names in use."""
        return self.rules.dialect if self.rules else Dialect()

    def place(self, region: str) -> dict[str, Sequence[str]]:
        """Return the labels that name the cluster and *region*, each with its values."""
        clusters = (self.cluster,) if self.cluster else self.rules.clusters if self.rules else ()
        wanted = {CLUSTER: clusters, REGION: (region,) if region else ()}
        return {label: values for name, values in wanted.items() if values and (label := self.dialect.label(name))}

    def read(self, region: str, now: float, note: Callable[[str], object]) -> list[Firing] | None:
        """Return the pages and warnings about *region* from the first source that answers; None if none does."""
        sources: list[tuple[str, Callable[[], Any]]] = []
        # Alertmanager knows which alerts are only consequences of others.
        if self.alertmanagers:
            sources.append(("Alertmanager", Alertmanagers(self.alertmanagers, self.login).alerts))
        sources += ((each.shown, partial(self._alerts_in, each, now, note)) for each in self.prometheuses)
        place, dialect = self.place(region), self.dialect
        for source, ask in sources:
            try:
                alerts = msgspec.convert(ask(), list[_Body])
                clusters = {each.labels.get(dialect.label(CLUSTER), "") for each in alerts if _is_ours(each)} - {""}
                if len(clusters) > 1 and not self.cluster and self.rules is None:
                    note(
                        f"{source} has alerts of the clusters {', '.join(sorted(clusters))}; add -f, or --cluster and --address."
                    )
                    return None
                firing = [each for each in alerts if _fires(each, place)]
                return [_firing(each, dialect) for each in _distinct(firing, dialect)]
            except (AlertmanagerError, PrometheusFailure) as error:
                note(str(error))
            except msgspec.ValidationError, KeyError, TypeError:
                note(f"{source} does not answer with a list of alerts.")
        return None

    def _alerts_in(self, prometheus: Prometheus, now: float, note: Callable[[str], object]) -> list[Any]:
        alerts = list(_alerts_of(prometheus, now))
        try:
            alerts += ({"labels": labels} for labels in sent_by_serve(prometheus, self.dialect, now))
        except PrometheusFailure as error:
            note(f"The alerts that `outrider serve` sends were not read: {error}")
        return alerts


def sent_by_serve(prometheus: Prometheus, dialect: Dialect, now: float) -> list[dict[str, str]]:
    """Return the name, severity and subject of each alert that `serve` sends itself. Raises PrometheusFailure."""
    alerts = {}
    for series in prometheus.query(ALERT_FIRING.name, now):
        labels = dict(series.labels)
        if labels.get("alertname") not in WITH_PROMETHEUS:
            continue
        # The series has the `instance` and the `datacenter` of `serve`.
        labels["datacenter"] = labels.get("zone", "")
        if "agent" in labels:
            labels[dialect.label(INSTANCE)] = labels["agent"]
        subject = _subject(labels, dialect)
        alerts[subject] = dict(subject, severity=labels.get("severity", ""))
    return list(alerts.values())


def _subject(labels: Mapping[str, str], dialect: Dialect) -> tuple[tuple[str, str], ...]:
    """Return the labels that an alert of `serve` shares with its fall-back."""
    alert = WITH_PROMETHEUS.get(labels.get("alertname", ""))
    names = ["alertname", *dialect.grouping(subject_of(alert))] if alert else sorted(labels)
    return tuple((name, labels[name]) for name in names if name in labels)


def _distinct(alerts: Sequence[_Body], dialect: Dialect) -> Iterator[_Body]:
    """Leave out each fall-back that repeats an alert of `serve`."""
    served = {_subject(alert.labels, dialect) for alert in alerts if DECIDED_BY not in alert.labels}
    for alert in alerts:
        is_repeat = DECIDED_BY in alert.labels and _subject(alert.labels, dialect) in served
        if not is_repeat:
            yield alert


def _alerts_of(prometheus: Prometheus, now: float) -> Any:
    """Return the alerts. A back end with a separate ruler lists none, so fall back to the `ALERTS` series."""
    with suppress(PrometheusFailure):
        if alerts := prometheus.read("alerts")["alerts"]:
            return alerts
    return [{"labels": each.labels} for each in prometheus.query('ALERTS{alertstate="firing"}', now)]


def _is_ours(alert: _Body) -> bool:
    return alert.labels.get("alertname", "").startswith(("Nomad", "Outrider", "Watchdog"))


def _fires(alert: _Body, place: dict[str, Sequence[str]]) -> bool:
    is_here = all(alert.labels.get(label, "") in {"", *values} for label, values in place.items())
    return is_here and alert.state == "firing" and alert.labels.get("severity") in {"critical", "warning"}


def _firing(alert: _Body, dialect: Dialect) -> Firing:
    labels, since = alert.labels, alert.starts_at or alert.active_at
    job = (labels.get("namespace", "default"), labels["exported_job"]) if "exported_job" in labels else None
    names = (labels.get(dialect.label(name)) for name in (INSTANCE, "server", "node", REGION))
    return Firing(
        name=labels.get("alertname", ""),
        summary=" ".join((alert.annotations or {}).get("summary", "").split()),
        since=since.timestamp() if since else 0.0,
        is_critical=labels["severity"] == "critical",
        is_inhibited=bool(alert.status.inhibitedBy),
        job=job,
        incident=(labels.get(INCIDENT, ""), labels[ABOUT]) if labels.get(TOGETHER) and ABOUT in labels else None,
        about="/".join(job) if job else next(filter(None, names), ""),
    )
