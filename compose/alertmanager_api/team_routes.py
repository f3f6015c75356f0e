"""Sends alerts about a job where the operator's routes send those of its team, namespace or name; pure.

Our route comes first and does not set `continue`, so the operator's tree is copied below it. In the copy, only the
routes that ask for one of these labels notify. They keep their receivers, times and child routes, but group by job.
"""

from collections.abc import Collection, Iterator
from copy import deepcopy
from typing import Any

from alert_rules.choices.receivers import Existing
from alert_rules.choices.settings import NOBODY, NOTIFYING, RuleSettings, Severity
from alert_rules.notifications.fragment import prefix_of
from alert_rules.notifications.routes import JOB_LABELS, TEAM, job_group_by, place_labels
from alert_rules.queries.matchers import alternatives, one_of, quoted
from compose.alertmanager_api.job_routing import Labels, TheirRoute, cases_of, joined_by, matchers_of
from compose.alertmanager_api.notified import conditions_of_section
from compose.alertmanager_api.place_routes import followed_name
from compose.settings.file import Settings

_NULL = ("", "~", "null")
_NOT_COPIED = ("routes", "group_by")


class TeamRoutes:
    """Applies the operator's *root* route to the job *alerts* of one of our top-level routes, which has *rules*.

    Teams with a receiver of their own in the settings are left out.
    """

    def __init__(self, root: TheirRoute, settings: Settings, rules: RuleSettings, alerts: Collection[str]) -> None:
        self._root = root
        self._rules = rules
        self._alerts = frozenset(alerts)
        self._nobody = prefix_of(rules) + NOBODY
        self._follows_routes = settings.follow_routes
        self._usual = _usual_labels(settings, rules)
        own = sorted({team for receiver in rules.receivers for team in receiver.teams})
        self._without_own = [f'{TEAM}!~"{quoted(alternatives(own))}"'] if own else []

    def added_to(self, routes: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Return our *routes* to the receivers of the settings, followed by the copies."""
        if not self._alerts:
            return routes
        return [*map(self._without_diverted, routes), *self._copied_trees()]

    def _without_diverted(self, route: dict[str, Any]) -> dict[str, Any]:
        """Let *route* drop the alerts that the operator's routes send to other receivers instead.

        A matcher on *route* itself would change the key of every group, by which a pager knows its open incidents.
        """
        severities = self._followed_severities(route)
        given = {"alertname": self._alerts, "severity": frozenset(severities)}
        diverted = [labels for severity in severities for labels in self._diverted(route["receiver"], severity)]
        for name in (TEAM, *JOB_LABELS, "severity"):
            diverted = joined_by(name, diverted)
        dropping = [
            {"receiver": self._nobody, "matchers": ['exported_job!=""', *self._without_own, *matchers_of(each, given)]}
            for each in diverted
        ]
        return route | {"routes": [*dropping, *route.get("routes", ())]} if dropping else route

    def _followed_severities(self, route: dict[str, Any]) -> list[str]:
        """Return the severities of *route*; none unless the operator's routes apply to its receiver."""
        is_followed = self._follows_routes and route["receiver"] in map(followed_name, self._rules.receivers)
        severity, *scope = conditions_of_section(route)
        if not is_followed or scope:
            return []
        return [each.value for each in NOTIFYING if severity.holds(each.value)]

    def _diverted(self, receiver: str, severity: str) -> list[Labels]:
        """Return the labels of the alerts that take a route for jobs, and so miss *receiver*."""
        cases = cases_of(self._root, {"alertname": self._alerts, "severity": frozenset([severity])}, self._usual)
        if not any(receiver in case.receivers and not case.takes_job_route for case in cases):
            return []  # Only the settings send it such alerts, so the routes take none away.
        return [case.labels for case in cases if case.takes_job_route and receiver not in case.receivers]

    def _copied_trees(self) -> Iterator[dict[str, Any]]:
        by_notified: dict[frozenset[str], list[str]] = {}
        for severity in NOTIFYING:
            by_notified.setdefault(_notified(self._rules, severity), []).append(severity.value)
        for notified, severities in by_notified.items():
            if copies := self._copies(self._root, notified, severities):
                yield {
                    "receiver": self._nobody,
                    "matchers": ['exported_job!=""', one_of("severity", severities), *self._without_own],
                    "group_by": job_group_by(self._rules),
                    "routes": copies,
                }

    def _copies(self, parent: TheirRoute, notified: Collection[str], severities: list[str]) -> list[dict[str, Any]]:
        """Copy the children of *parent* that decide which route for jobs an alert with one of *severities* takes.

        The receivers in *notified* already get the alert, so the copies replace them with nobody.
        """
        copies: list[dict[str, Any]] = []
        needed = 0
        for route in parent.children:
            on_severity = [each for each in route.conditions if each.name == "severity"]
            if not any(all(each.holds(severity) for each in on_severity) for severity in severities):
                continue
            below = self._copies(route, notified, severities)
            leads_to_jobs = route.is_for_jobs or bool(below)
            if route.passes_on and not leads_to_jobs:
                continue
            written = deepcopy(route.written)  # Two copies that share a list would be written with a YAML anchor.
            copy = {key: value for key, value in written.items() if key not in _NOT_COPIED and value not in _NULL}
            copy["receiver"] = route.receiver if route.is_for_jobs and route.receiver not in notified else self._nobody
            if "continue" in copy:
                copy["continue"] = route.passes_on
            if below:
                copy["routes"] = below
            copies.append(copy)
            if leads_to_jobs:
                needed = len(copies)
        return copies[:needed]


def _notified(settings: RuleSettings, severity: Severity) -> frozenset[str]:
    """Return the operator's receivers that get the alerts of *severity* through a route of ours."""
    return frozenset(
        each.channel.receiver
        for each in settings.receivers
        if isinstance(each.channel, Existing)
        and severity in each.severities
        and not (each.teams or each.clusters or each.mute)
    )


def _usual_labels(settings: Settings, rules: RuleSettings) -> Labels:
    """Return the values of the labels that all alerts of the regions in *rules* have."""
    common = {**settings.description.external_labels, **rules.alert_labels}
    places = [place_labels(rules.label_names, each.cluster or rules.cluster, each.name) for each in rules.regions]
    usual: dict[str, frozenset[str]] = {}
    for place in places:
        for name, value in (common | place).items():
            usual[name] = usual.get(name, frozenset()) | {value}
    return usual
