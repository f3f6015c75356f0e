"""How a Prometheus sends its alerts, and whether `outrider serve` can send its own the same way."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from alert_rules.queries.series import record_labels
from compose.settings.file import Settings
from compose.settings.yaml_loader import YamlError, load_values
from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.shared.address import Watcher

_LOGINS = ("basic_auth", "authorization", "oauth2", "sigv4", "http_headers", "proxy_url")
_TLS_FILES = ("ca_file", "cert_file")


@dataclass(frozen=True, slots=True, kw_only=True)
class Sending:
    """The section `alerting` of a running Prometheus."""

    external_labels: Mapping[str, str] = field(default_factory=dict)
    """Without those that its relabelling drops."""
    alertmanagers: tuple[str, ...] = ()
    """The listed ones, as outrider.yaml writes them."""
    has_login: bool = False
    obstacle: str = ""
    """What `serve` cannot repeat, as a clause; empty if there is nothing."""

    def differences(self, settings: Settings) -> Iterator[str]:
        """Yield what *settings* need before the alerts of `serve` go the way of those of Prometheus."""
        ours = settings.external_alert_labels
        # The alerts have these labels themselves, so the external ones have no effect.
        own = {*settings.rules.dialect.grouping(("cluster", "region")), *settings.rules.alert_labels}
        for name in sorted((self.external_labels.keys() | ours.keys()) - own):
            if name not in self.external_labels:
                yield f"remove `external_labels.{name}`"
            elif ours.get(name) != self.external_labels[name]:
                yield f"set `external_labels.{name}` to {self.external_labels[name]!r}"
        if len(settings.description.alertmanagers) < len(self.alertmanagers):
            yield f"list every Alertmanager under `alertmanager` ({', '.join(self.alertmanagers)})"


def ask_sending(prometheus: Prometheus) -> Sending | None:
    """Return how *prometheus* sends alerts, or None if it does not show that. Other back ends do not."""
    try:
        return sending_in(load_values(prometheus.read("status/config")["yaml"]))
    except (PrometheusFailure, YamlError, LookupError, TypeError, AttributeError):
        return None


def sending_in(config: Any) -> Sending:
    """Read the content of a prometheus.yml. Raises LookupError, TypeError or AttributeError if it is malformed."""
    external = {str(name): str(value) for name, value in (config["global"].get("external_labels") or {}).items()}
    alerting = config.get("alerting") or {}
    entries = alerting.get("alertmanagers") or ()
    droppable = external.keys() - {label for alert in WITH_PROMETHEUS.values() for label in record_labels(alert)}
    obstacle = ""
    for section in (alerting, *entries):
        for rule in section.get("alert_relabel_configs") or ():
            name = str(rule.get("regex"))
            if rule.get("action") == "labeldrop" and name in droppable and section is alerting:
                external.pop(name, None)
            else:
                obstacle = "Prometheus changes its alerts with `alert_relabel_configs`"
    if any(name.endswith("_sd_configs") or name == "relabel_configs" for entry in entries for name in entry):
        obstacle = "Prometheus discovers its Alertmanagers, so their addresses can change"
    return Sending(
        external_labels={name: value for name, value in external.items() if value},
        alertmanagers=tuple(dict.fromkeys(address for entry in entries for address in _addresses(entry))),
        has_login=any(map(_has_login, entries)),
        obstacle=obstacle,
    )


def _addresses(entry: Mapping[str, Any]) -> Iterator[str]:
    path = str(entry.get("path_prefix") or "").strip("/")
    for group in entry.get("static_configs") or ():
        for target in group.get("targets") or ():
            yield Watcher(str(target), str(entry.get("scheme") or "http"), f"/{path}" if path else "").shown


def _has_login(entry: Mapping[str, Any]) -> bool:
    tls = entry.get("tls_config") or {}
    return any(entry.get(name) for name in _LOGINS) or any(tls.get(name) for name in _TLS_FILES)
