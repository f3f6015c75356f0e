"""Builds a configuration fragment to merge into an operator's existing Alertmanager.

Our entries can be identified: their names start with `outrider/`. Inhibit rules have no names before Alertmanager 0.30,
so ours carry an always-true marker matcher.

Our route goes first in the operator's tree, matches only our alerts and clusters, and has no `continue`. So other
alerts skip it, and the operator's catch-all route does not send our alerts a second time.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from alert_rules.choices.settings import NOBODY, PREFIX, WATCHDOG, RuleSettings, Severity
from alert_rules.notifications.configuration import receiver_entries, time_intervals
from alert_rules.notifications.inhibit_rules import inhibit_rules
from alert_rules.notifications.routes import label, route_of
from alert_rules.notifications.shared_routes import names_by_route
from alert_rules.notifications.templates import TEMPLATES_FILE
from alert_rules.queries.dialect import INHIBITOR
from alert_rules.queries.matchers import equal, one_of

MARK_LABEL = "outrider_merged_by"
"""A label that no alert has: `!=` with it is always true."""
OWN_LABEL, OWN_VALUE = "alert_source", "outrider"
"""If set in `alert_labels`, this label separates our alerts from the operator's with the same name and cluster.

It is not a default, because adding a label sends every open alert again. `outrider configure` adds it
to new files.
"""

FRAGMENT_FILE = "fragments/alertmanager.yml"
_PLACES = {
    "routes": "first in the list under your `route.routes`: the alerts named there are never seen by your routes",
    "receivers": "at the end of your `receivers`",
    "inhibit_rules": "at the end of your `inhibit_rules`",
    "time_intervals": "at the end of your `time_intervals`",
    "templates": f"at the end of your `templates`; copy ../{TEMPLATES_FILE} beside your alertmanager.yml",
}
"""Where each part goes."""


def prefix_of(settings: RuleSettings) -> str:
    """Return the prefix of every name in the fragment. It includes the cluster, so that fragments do not collide."""
    return f"{PREFIX}{settings.cluster}/"


def mark_of(settings: RuleSettings) -> str:
    """Return the always-true matcher that marks this fragment's inhibit rules."""
    return mark_for(prefix_of(settings))


def mark_for(prefix: str) -> str:
    """Return the matcher that marks the inhibit rules of the fragment whose names start with *prefix*."""
    return f'{MARK_LABEL}!="{prefix}"'


def own_matchers(settings: RuleSettings) -> list[str]:
    """Return the matcher that excludes the operator's alerts, or an empty list if our alerts do not have its label."""
    return [equal(OWN_LABEL, OWN_VALUE)] if settings.alert_labels.get(OWN_LABEL) == OWN_VALUE else []


def fragment(settings: RuleSettings, alerts: Mapping[str, bool]) -> dict[str, Any]:
    """Return the fragment's parts, keyed by the list in alertmanager.yml that each belongs to.

    The keys of *alerts* are the alerts to route. Each value says whether the alert always has a `cluster` label. Alerts
    that may not, such as those about Prometheus itself, are matched by name alone. Without receivers, the operator's
    routes apply to all alerts but the inhibitors of `serve`, which must notify nobody.
    """
    prefix = prefix_of(settings)
    routes = list(_parents(settings, alerts)) if settings.receivers else []
    routes += inhibitor_routes(settings)
    parts: dict[str, Any] = {
        "routes": routes,
        "receivers": receiver_entries(settings, prefix) if routes else [],
        "inhibit_rules": inhibit_rules(settings, mark_of(settings), own_matchers(settings)),
        "time_intervals": time_intervals(settings, prefix),
        "templates": [TEMPLATES_FILE],
    }
    return {name: part for name, part in parts.items() if part}


def inhibitor_routes(settings: RuleSettings) -> list[dict[str, Any]]:
    """Return the route that drops the inhibitors of `serve`."""
    return [{"receiver": prefix_of(settings) + NOBODY, "matchers": [equal("alertname", INHIBITOR)]}]


def fragment_comment(parts: dict[str, Any]) -> str:
    """Return the head of the fragment's file, which says where each of *parts* goes."""
    lines = [
        "Parts for an Alertmanager that you have already. `outrider build --merge-alertmanager YOURS.yml` puts them in",
        "their places; by hand:",
        *(f"  {name:<14}  {_PLACES[name]}" for name in parts),
        "No alert that is not ours is touched.",
        *(
            []
            if any("routes" in route for route in parts.get("routes", ()))
            else ["There is no receiver in outrider.yaml, so your own routes decide who is told."]
        ),
    ]
    return "".join(f"# {line}\n" for line in lines)


def routed_clusters(settings: RuleSettings) -> list[str]:
    """Return the clusters whose alerts our routes take: those of the settings, and those that a receiver names."""
    others = (name for receiver in settings.receivers for name in receiver.clusters)
    return list(dict.fromkeys((*settings.clusters, *others)))


def parent_routes(settings: RuleSettings, alerts: list[str], scope: list[str]) -> Iterator[dict[str, Any]]:
    """Yield the top-level routes for those *alerts* that match *scope*. Skip empty routes."""
    for names in names_by_route(sorted(alerts)):
        for taken, ours in _told_apart(settings, names):
            if taken:
                route = route_of(settings, prefix_of(settings), taken)
                matchers = [one_of("alertname", taken), *scope, *ours]
                yield {"receiver": route.pop("receiver"), "matchers": matchers, **route}


def _parents(settings: RuleSettings, alerts: Mapping[str, bool]) -> Iterator[dict[str, Any]]:
    """Yield the routes for alerts that always have a `cluster` label, and those for the rest."""
    cluster = label(settings, "cluster")
    scope = [one_of(cluster, routed_clusters(settings))] if cluster else []
    yield from parent_routes(settings, [name for name, has_cluster in alerts.items() if has_cluster], scope)
    yield from parent_routes(settings, [name for name, has_cluster in alerts.items() if not has_cluster], [])


def _told_apart(settings: RuleSettings, names: list[str]) -> list[tuple[list[str], list[str]]]:
    """Split *names*, each part with the matchers that exclude the operator's alerts with the same names.

    Without `OWN_LABEL`, only the severity can differ. No receiver of ours would get an alert with another severity.
    """
    if own := own_matchers(settings):
        return [(names, own)]
    usual = one_of("severity", (each.value for each in Severity if each is not Severity.NONE))
    return [
        ([each for each in names if each != WATCHDOG], [usual]),
        ([each for each in names if each == WATCHDOG], [equal("severity", Severity.NONE.value)]),
    ]
