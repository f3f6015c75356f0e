"""The settings `delivery` and `alertmanager_login` of outrider.yaml."""

from alert_rules.choices.settings import Delivery, RuleSettings
from compose.settings.backend import Login, read_login
from compose.settings.serve import ServeSettings
from compose.settings.yaml_reader import Section
from telemetry.judging.alerts import BY_NAME

_LOGIN = "alertmanager_login"


def read_delivery(top: Section, serve: ServeSettings | None) -> Delivery:
    """Return the way of delivery. Raises SettingsError."""
    delivery = top.choice("delivery", {each.value: each for each in Delivery}, Delivery.RELAY)
    if delivery is Delivery.DIRECT and serve is None:
        raise top.error("delivery", "is direct, which needs `outrider serve`; add a `serve` section, or write `relay`")
    return delivery


def read_alertmanager_login(top: Section) -> Login | None:
    """Return the login for the Alertmanagers, or None if the file has none. Raises SettingsError."""
    section = top.section(_LOGIN)
    if section is None:
        return None
    login = read_login(section, _LOGIN)
    section.finish()
    return login


def templated_label(rules: RuleSettings) -> tuple[str, str] | None:
    """Return the name and value of a label that only Prometheus can fill in, on an alert that `serve` decides."""
    chosen = (choice.labels for alert, choice in rules.choices.items() if alert in BY_NAME)
    for labels in (rules.alert_labels, *chosen):
        for name, value in labels.items():
            if "{{" in value:
                return name, value
    return None


def refuse_templated_labels(top: Section, rules: RuleSettings) -> None:
    """Raise SettingsError if `serve` would send a template as the value of a label."""
    if rules.is_direct and (label := templated_label(rules)):
        name, value = label
        raise top.error(
            "delivery",
            f"is direct, but the label {name} is the template {value!r}, which only Prometheus can fill in; write a"
            " plain value, or `delivery: relay`",
        )
