"""The settings `delivery` and `alertmanager_login` of outrider.yaml."""

from alert_rules.choices.settings import Delivery, RuleSettings
from compose.settings.backend import Login, read_login
from compose.settings.serve import ServeSettings
from compose.settings.yaml_reader import Section
from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.scrape.description import ClusterDescription

_LOGIN = "alertmanager_login"


def read_delivery(top: Section) -> Delivery:
    """Return the way of delivery. Raises SettingsError."""
    return top.choice("delivery", {each.value: each for each in Delivery}, Delivery.RELAY)


def read_alertmanager_login(top: Section) -> Login | None:
    """Return the login for the Alertmanagers, or None if the file has none. Raises SettingsError."""
    section = top.section(_LOGIN)
    if section is None:
        return None
    login = read_login(section, _LOGIN)
    section.finish()
    return login


def obstacle_in(rules: RuleSettings, description: ClusterDescription, serve: ServeSettings | None) -> str:
    """Return what in the settings prevents direct delivery, with its remedy; empty if there is nothing."""
    if serve is None:
        return "only `outrider serve` can send alerts; add a `serve` section"
    for region in description.regions:
        for target in region.exporters:
            if target.address not in serve.addresses:
                return f"the separate exporter {target.name} cannot send its alerts; remove it from `exporters`"
    chosen = (choice.labels for alert, choice in rules.choices.items() if alert in WITH_PROMETHEUS)
    for labels in (rules.alert_labels, *chosen, description.external_labels):
        for name, value in labels.items():
            if ("{{" in value or "${" in value) and name != description.replica_label:
                return f"only Prometheus can fill in the value {value!r} of the label {name}; write a plain value"
    return ""
