"""The settings of outrider.yaml that say how `outrider serve` reaches Alertmanager."""

from alert_rules.choices.settings import RuleSettings
from compose.settings.backend import Login, read_login
from compose.settings.yaml_reader import Section
from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.scrape.description import ClusterDescription

_LOGIN = "alertmanager_login"


def check_delivery(top: Section) -> None:
    """Raise SettingsError unless `delivery` is missing or has its only value."""
    if (top.optional_text("delivery") or "").lower() == "relay":
        raise top.error(
            "delivery",
            "is relay, which has been removed: `outrider serve` sends its alerts to Alertmanager itself. Delete this"
            ' line, and follow "From the relay" in docs/operate/upgrade.md',
        )
    top.choice("delivery", {"direct": None}, None)


def read_alertmanager_login(top: Section) -> Login | None:
    """Return the login for the Alertmanagers, or None if the file has none. Raises SettingsError."""
    section = top.section(_LOGIN)
    if section is None:
        return None
    login = read_login(section, _LOGIN)
    section.finish()
    return login


def refuse_templates(top: Section, rules: RuleSettings, description: ClusterDescription) -> None:
    """Raise SettingsError for a label that only Prometheus can fill in. The routes would miss the alerts of `serve`."""
    external = {name: text for name, text in description.external_labels.items() if name != description.replica_label}
    by_path = {("alert_labels",): rules.alert_labels, ("external_labels",): external}
    chosen = {("rules", name, "labels"): each.labels for name, each in rules.choices.items() if name in WITH_PROMETHEUS}
    for path, labels in (*by_path.items(), *chosen.items()):
        for name, value in labels.items():
            if "{{" in value or "${" in value:
                raise top.error_at(
                    (*path, name),
                    f"is {value!r}, which only Prometheus can fill in. `outrider serve` sends this label too, so write"
                    " a plain value",
                )
