"""How a Prometheus sends its alerts, and where those of `outrider serve` would differ."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec

from alert_rules.queries.alert_labels import record_labels
from alert_rules.rule_set import rule_set
from compose.alertmanager_api.addresses import reachable_urls
from compose.alertmanager_api.relabelling import RelabelRule, relabelled, rules_in
from compose.settings.file import Settings
from compose.settings.yaml_loader import YamlError, load_values
from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.shared.address import watcher

_NAMES_SHOWN = 3
_OF_EVERY_ALERT = ("alertname", "severity", "cluster", "region")
_OWN_LABELS = {*_OF_EVERY_ALERT, *(name for alert in WITH_PROMETHEUS.values() for name in record_labels(alert))}


@dataclass(frozen=True, slots=True, kw_only=True)
class Sending:
    """The section `alerting` of a running Prometheus."""

    external_labels: Mapping[str, str] = field(default_factory=dict)
    """As its configuration has them, before the relabelling."""
    relabellings: tuple[tuple[RelabelRule, ...], ...] = ((),)
    """For each group of Alertmanagers, the rules that its alerts pass."""
    alertmanagers: tuple[str, ...] = ()
    """The present ones, as outrider.yaml writes them."""
    discovers: bool = False
    """Whether they come from a service discovery, so that their addresses can change."""
    has_login: bool = False
    """Whether it has a login or TLS files that `alertmanager_login` can take."""

    @property
    def added_labels(self) -> dict[str, str]:
        """The labels that every alert gets from Prometheus, by its external labels and its relabelling."""
        rules = [rule for rule in self.relabellings[0] if _OWN_LABELS.isdisjoint(rule.source_labels)]
        return relabelled(self.external_labels, rules) or {}

    def steps(self, settings: Settings) -> Iterator[str]:
        """Yield what *settings* need before the alerts of `serve` go the way of those of Prometheus."""
        ours, theirs = settings.external_alert_labels, self.added_labels
        # The alerts have these labels themselves, so the external ones have no effect.
        own = {*settings.rules.dialect.grouping(("cluster", "region")), *settings.rules.alert_labels}
        for name in sorted((theirs.keys() | ours.keys()) - own):
            if name not in theirs:
                yield f"remove `external_labels.{name}`"
            elif ours.get(name) != theirs[name]:
                yield f"set `external_labels.{name}` to {theirs[name]!r}"
        if self.discovers and settings.alertmanager_discovery is None:
            yield "set `alertmanager_discovery: true`, or `false` if the addresses under `alertmanager` never change"
        if not self.discovers and len(settings.description.alertmanagers) < len(self.alertmanagers):
            yield f"list every Alertmanager under `alertmanager` ({', '.join(self.alertmanagers)})"

    def relabelled_differences(self, settings: Settings) -> list[str]:
        """Describe what `alert_relabel_configs` would do to the alerts of `serve`, beyond the `added_labels`."""
        alerts_by_change = defaultdict[str, dict[str, None]](dict)
        for own in _labels_of_serve(settings):
            for rules in self.relabellings:
                theirs = relabelled({**self.external_labels, **own}, rules)
                for change in (*_changes(self.added_labels | own, theirs), *_doubts(own, rules)):
                    alerts_by_change[change][own["alertname"]] = None
        return [f"{change} ({_some(list(alerts))})" for change, alerts in alerts_by_change.items()]


def _labels_of_serve(settings: Settings) -> Iterator[dict[str, str]]:
    """Yield the labels of each alert of `serve` in each region. A value that depends on the subject is a placeholder."""
    dialect = settings.rules.dialect
    for rule in (each for each in rule_set(settings.rules).alerts if each.is_judged):
        of_subject = {name: _placeholder(name) for name in dialect.grouping(record_labels(WITH_PROMETHEUS[rule.alert]))}
        for region in settings.description.regions:
            place = {"cluster": settings.description.cluster_of(region), "region": region.name}
            named = {dialect.label(name): value for name, value in place.items() if dialect.label(name)}
            yield of_subject | named | dict(rule.labels) | {"alertname": rule.alert, "severity": rule.severity.value}


def _placeholder(name: str) -> str:
    return f"<{name}>"


def _changes(ours: Mapping[str, str], theirs: Mapping[str, str] | None) -> Iterator[str]:
    if theirs is None:
        yield "drop the alert"
        return
    for name in sorted(ours.keys() | theirs.keys()):
        if name not in theirs:
            yield f"remove the label `{name}`"
        elif name not in ours:
            yield f'add {name}="{theirs[name]}"'
        elif ours[name] != theirs[name]:
            yield f'change {name}="{ours[name]}" to "{theirs[name]}"'


def _doubts(own: Mapping[str, str], rules: Sequence[RelabelRule]) -> Iterator[str]:
    """A rule that does not match a placeholder can still match a real job or agent."""
    for rule in rules:
        names = [name for name in rule.source_labels if own.get(name) == _placeholder(name)]
        if names and relabelled(own, [rule]) == own:
            effect = f"set `{rule.target_label}`" if rule.action == "replace" else "drop the alert"
            yield f"{effect} for some values of `{names[0]}`"


def _some(names: Sequence[str]) -> str:
    more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    return ", ".join(names[:_NAMES_SHOWN]) + more


def ask_sending(prometheus: Prometheus) -> Sending | None:
    """Return how *prometheus* sends alerts, or None if it does not show that. Other back ends do not."""
    try:
        config = load_values(prometheus.read("status/config")["yaml"])
        return sending_in(config, [watcher(url).shown for url in reachable_urls(prometheus)])
    except PrometheusFailure, YamlError, LookupError, TypeError, AttributeError, msgspec.ValidationError:
        return None


def sending_in(config: Any, alertmanagers: Sequence[str] = ()) -> Sending:
    """Read a prometheus.yml as Prometheus shows it, with the *alertmanagers* that it has found.

    Raises LookupError, TypeError, AttributeError or msgspec.ValidationError if it is malformed.
    """
    external = config["global"].get("external_labels") or {}
    alerting = config.get("alerting") or {}
    entries: list[Mapping[str, Any]] = alerting.get("alertmanagers") or [{}]
    relabellings = ((*_rules(alerting), *_rules(entry)) for entry in entries)
    return Sending(
        external_labels={str(name): str(value) for name, value in external.items() if value != ""},
        relabellings=tuple(dict.fromkeys(relabellings)),
        alertmanagers=tuple(sorted(set(alertmanagers))),
        discovers=any(name.endswith("_sd_configs") for entry in entries for name in entry),
        has_login=any(map(_has_login, entries)),
    )


def _rules(section: Mapping[str, Any]) -> tuple[RelabelRule, ...]:
    return rules_in(section.get("alert_relabel_configs"))


def _has_login(entry: Mapping[str, Any]) -> bool:
    tls = entry.get("tls_config") or {}
    return any((entry.get("basic_auth"), entry.get("authorization"), tls.get("ca_file"), tls.get("cert_file")))
