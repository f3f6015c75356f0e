"""The former tables about alerts, derived from the fields of each `AlertSpec`, and the functions that read them."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from alert_rules.alerts import BY_NAME, SPECS, causes_first
from alert_rules.alerts.monitoring import DEAD_MANS_SWITCH
from alert_rules.choices.settings import NOTIFYING, SHIPPED, ExpectedRegion, RuleSettings, Severity
from alert_rules.model.rule_types import AlertRule
from alert_rules.model.spec import AlertSpec, standard
from alert_rules.queries.dialect import Dialect
from alert_rules.queries.series import SERVERS_EXPECTED
from alert_rules.runbooks.pages import panels_text, runbook_pages
from alert_rules.texts import views
from alert_rules.texts.views import View

QUERY = re.compile(r"(promtool query instant \$PROMETHEUS )'([^']+)'")
NAMED = re.compile(r"`rules\.(?P<alert>\w+)\.(?P<name>\w+)`:(?P<gap>\s+)(?P<value>.+)")
"""A setting on a runbook page, with its value."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Inhibition:
    """While *cause* fires, *consequences* of the same region are not notified."""

    cause: str
    consequences: tuple[str, ...]
    why: str
    shares_onset: bool = False


@dataclass(frozen=True, slots=True)
class On:
    """A panel on the dashboard *view*."""

    view: View
    title: str


@dataclass(frozen=True, slots=True)
class Also:
    """Additional panels on one dashboard. *shown* describes what they show about an alert."""

    view: View
    titles: tuple[str, ...]
    shown: str


INHIBITIONS = tuple(
    Inhibition(
        cause=cause,
        consequences=(spec.alert,),
        why=f"{cause} explains {spec.alert}.",
        shares_onset=spec.special.same_onset_as == cause,
    )
    for spec in SPECS
    for cause in spec.silenced_by
)
VIEWS: Mapping[str, View] = {alert: spec.dashboard for alert, spec in BY_NAME.items()}
PANELS: Mapping[str, tuple[str | On, ...]] = {
    alert: tuple(each if isinstance(each, str) else On(each.dashboard, each.title) for each in spec.panels)
    for alert, spec in BY_NAME.items()
    if spec.panels
}
ALSO: Mapping[str, tuple[Also, ...]] = {
    alert: tuple(Also(each.dashboard, each.titles, each.shown) for each in spec.see_also)
    for alert, spec in BY_NAME.items()
    if spec.see_also
}


def in_order(alerts: Iterable[str]) -> list[str]:
    """Sort *alerts* so that each follows all that inhibit it, keeping the order otherwise."""
    specs = (BY_NAME.get(name) or replace(DEAD_MANS_SWITCH, alert=name) for name in dict.fromkeys(alerts))
    return [spec.alert for spec in causes_first(specs)]


def inhibited_by(alert: str) -> tuple[str, ...]:
    """Return the alerts that inhibit *alert*; none for an unknown one."""
    return BY_NAME[alert].silenced_by if alert in BY_NAME else ()


def panels_of(alert: str) -> tuple[On, ...]:
    """Return the panels of *alert*, the most useful one first."""
    return tuple(On(each.dashboard, each.title) for each in BY_NAME[alert].all_panels)


def opened(alert: str) -> str:
    """Return the title of the panel that a notification of *alert* opens, or ""."""
    return panels_of(alert)[0].title if alert in PANELS else ""


def looking(alert: str) -> str:
    """Return what the runbook of *alert* says about its panels."""
    return panels_text(BY_NAME[alert])


def dashboard_link(alert: str, address: str, labels: frozenset[str], dialect: Dialect, panel: str = "") -> str:
    """Return the template of the address that *alert* opens."""
    return views.dashboard_link(VIEWS[alert], address, labels, dialect, panel) if alert in VIEWS else address


def panel_annotations(alert: str, address: str, panel: str) -> dict[str, str]:
    """Return the annotations by which Grafana links to the panel of *alert*."""
    return views.panel_annotations(VIEWS[alert], address, panel) if address and alert in VIEWS else {}


def configured_pages(settings: RuleSettings) -> dict[str, str]:
    """Return the runbook of each alert with the values of *settings*."""
    return runbook_pages(settings)


def pages_in(dialect: Dialect) -> dict[str, str]:
    """Return the runbooks with the labels and selectors of *dialect*."""
    return runbook_pages(replace(SHIPPED, label_names=dialect.labels, selectors=dialect.selectors))


def watchdog(clusters: tuple[str, ...]) -> AlertSpec:
    """Return the alert that always fires, once for each of *clusters*."""
    regions = tuple(ExpectedRegion(name="global", expected_servers=1, cluster=cluster) for cluster in clusters)
    expr = standard(replace(SHIPPED, cluster=clusters[0], regions=regions))["clusters"]
    return replace(DEAD_MANS_SWITCH, expr=expr)


def yielding(rule: AlertRule, causes: tuple[str, ...], memory_seconds: float) -> AlertRule:  # noqa: ARG001
    """Return *rule* unchanged: Alertmanager alone inhibits."""
    return rule


def with_details(text: str, dialect: Dialect) -> str:  # noqa: ARG001
    """Return *text* unchanged: its details are templates already."""
    return text


INCIDENT_NUMBER = replace(
    SERVERS_EXPECTED, name="outrider:incident", meaning="No rule records it: `serve` has the numbers."
)
CLIENT_PRESSURE = replace(SERVERS_EXPECTED, name="outrider:client_pressure_percent", meaning="No rule records it.")
DISK_FILLING = replace(SERVERS_EXPECTED, name="outrider:disk_filling_percent", meaning="No rule records it.")


def incident_number(settings: RuleSettings) -> str:  # noqa: ARG001
    """Return PromQL for the number of an incident that `outrider serve` has not numbered."""
    return "vector(1)"


def is_numbered(severity: Severity, hold_seconds: float) -> bool:  # noqa: ARG001
    """Return whether an alert's incidents need numbers."""
    return severity in NOTIFYING


def incident_label(alert: str, labels: Iterable[str], dialect: Dialect) -> str:  # noqa: ARG001
    """Return the template of an incident's number."""
    return "{{ $labels.incident }}"
