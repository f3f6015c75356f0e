"""Sends alerts about a job to the operator's existing route for the job's team; pure.

Our route comes first and does not set `continue`, so the operator's tree is copied below it. In the copy, only routes
that match on `team` notify. They keep their receivers, timings and child routes.
"""

from collections.abc import Collection
from typing import Any

import yaml

from alert_rules.alertmanager.fragment import prefix_of
from alert_rules.alertmanager.routes import JOB_LABELS, TEAM, equal_labels
from alert_rules.choices.receivers import Existing
from alert_rules.choices.settings import NOBODY, NOTIFYING, PREFIX, RuleSettings, Severity
from alert_rules.queries.dialect import INCIDENT
from alert_rules.queries.matchers import alternatives, one_of, quoted
from compose.alertmanager.conditions import conditions_of
from compose.settings.yaml_lists import as_written, items_at, text_at

_TRUE = {"true", "yes", "on", "y"}
_NULL = ("", "~", "null")


def team_routes(root: yaml.Node | None, settings: RuleSettings) -> list[dict[str, Any]]:
    """Return the routes to append below ours, given the operator's *root* route; none if it has no route for a team.

    Teams with a receiver of their own in the settings are left out.
    """
    nobody = prefix_of(settings) + NOBODY
    own = sorted({team for receiver in settings.receivers for team in receiver.teams})
    without_own = [f'{TEAM}!~"{quoted(alternatives(own))}"'] if own else []
    by_notified: dict[frozenset[str], list[str]] = {}
    for severity in NOTIFYING:
        by_notified.setdefault(_notified(settings, severity), []).append(severity.value)
    return [
        {
            "receiver": nobody,
            "matchers": ['exported_job!=""', one_of("severity", severities), *without_own],
            "group_by": ["alertname", *equal_labels(settings), *JOB_LABELS, INCIDENT],
            "routes": copies,
        }
        for notified, severities in by_notified.items()
        if (copies := _copies(root, text_at(root, "receiver"), notified, nobody, is_of_team=False))
    ]


def _notified(settings: RuleSettings, severity: Severity) -> frozenset[str]:
    """Return the operator's receivers that get every alert of *severity* anyway."""
    return frozenset(
        each.channel.receiver
        for each in settings.receivers
        if isinstance(each.channel, Existing)
        and severity in each.severities
        and not (each.teams or each.clusters or each.mute)
    )


def _copies(
    parent: yaml.Node | None, inherited: str, notified: Collection[str], nobody: str, *, is_of_team: bool
) -> list[dict[str, Any]]:
    """Copy the child routes of *parent*, and stop after the last route that leads to a team.

    The receivers in *notified* already get the alert, so the copies replace them with *nobody*.
    """
    copies: list[dict[str, Any]] = []
    needed = 0
    for route in items_at(parent, "routes"):
        receiver = text_at(route, "receiver") or inherited
        if receiver.startswith(PREFIX) or not isinstance(route, yaml.MappingNode):
            continue
        is_teams = is_of_team or any(each.name == TEAM and not each.holds("") for each in conditions_of(route))
        below = _copies(route, receiver, notified, nobody, is_of_team=is_teams)
        copy = {"receiver": receiver if is_teams and receiver not in notified else nobody}
        copy = {
            name: value for name, value in as_written(route).items() if name != "routes" and value not in _NULL
        } | copy
        passes_on = {"continue": str(copy["continue"]).lower() in _TRUE} if "continue" in copy else {}
        copies.append(copy | passes_on | ({"routes": below} if below else {}))
        needed = len(copies) if is_teams or below else needed
    return copies[:needed]
