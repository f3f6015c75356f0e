"""Works out where an operator's routes send the alerts about jobs, for all teams and jobs at once; pure.

The result is a list of cases, each with the matchers of its alerts. A case may be missing, but is never wrong.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

import yaml

from alert_rules.choices.settings import PREFIX
from alert_rules.notifications.routes import JOB_LABELS, TEAM
from alert_rules.queries.matchers import one_of, quoted
from compose.alertmanager_api.conditions import Condition, conditions_of
from compose.settings.yaml_lists import as_written, items_at, text_at

_OWNER_LABELS = (TEAM, *JOB_LABELS)
_TRUE = {"true", "yes", "on", "y"}
_OPPOSITES = {"=": "!=", "!=": "=", "=~": "!~", "!~": "=~"}
_PLAIN_ALTERNATIVES = re.compile(r"[\w|-]+")
_CASES_MAX = 500
"""Each route with `continue` can double the cases."""

Values = frozenset[str] | tuple[Condition, ...]
"""The values of a label: all of them, or the conditions that they meet."""
Labels = Mapping[str, Values]


@dataclass(frozen=True, slots=True, kw_only=True)
class TheirRoute:
    """One of the operator's routes. *written* has its own keys, and *receiver* may be inherited."""

    written: Mapping[str, Any]
    receiver: str
    conditions: tuple[Condition, ...]
    passes_on: bool
    is_for_jobs: bool
    """Whether it, or a route above it, asks for a team, a namespace or a job."""
    children: tuple[TheirRoute, ...]


@dataclass(frozen=True, slots=True)
class Case:
    """The alerts with *labels* go to *receivers*."""

    labels: Labels
    receivers: frozenset[str] = frozenset()
    takes_job_route: bool = False


def read_route(node: yaml.Node | None, inherited: str = "", *, is_for_jobs: bool = False) -> TheirRoute:
    """Return the route at *node*, without the routes of an earlier merge."""
    receiver = text_at(node, "receiver") or inherited
    written = as_written(node) if isinstance(node, yaml.MappingNode) else {}
    conditions = tuple(conditions_of(node)) if node is not None else ()
    is_for_jobs = is_for_jobs or any(each.name in _OWNER_LABELS and not each.holds("") for each in conditions)
    children = (
        read_route(child, receiver, is_for_jobs=is_for_jobs)
        for child in items_at(node, "routes")
        if isinstance(child, yaml.MappingNode) and not text_at(child, "receiver").startswith(PREFIX)
    )
    return TheirRoute(
        written=written,
        receiver=receiver,
        conditions=conditions,
        passes_on=str(written.get("continue")).lower() in _TRUE,
        is_for_jobs=is_for_jobs,
        children=tuple(children),
    )


def cases_of(route: TheirRoute, labels: Labels, usual: Labels) -> list[Case]:
    """Return the cases of the alerts with *labels* that enter *route*.

    If a route reads another label than these and those of the owner, the cases cover only its *usual* values, or else
    the alerts without it.
    """
    ended: list[Case] = []
    passing = [Case(labels)]
    for child in route.children:
        arriving, passing = passing[:_CASES_MAX], []
        for case in arriving:
            matching, others = _split(case.labels, child.conditions, usual)
            passing += (replace(case, labels=other) for other in others)
            for below in cases_of(child, matching, usual) if matching else ():
                takes_job_route = case.takes_job_route or below.takes_job_route
                joined = Case(below.labels, case.receivers | below.receivers, takes_job_route)
                (passing if child.passes_on else ended).append(joined)
    own = frozenset([route.receiver])
    return ended + [case if case.receivers else Case(case.labels, own, route.is_for_jobs) for case in passing]


def joined_by(name: str, alerts: Iterable[Labels]) -> list[Labels]:
    """Join those of *alerts* that differ only in the listed values of the label *name*."""
    joined: dict[frozenset[tuple[str, Values]], Labels] = {}
    listed: dict[frozenset[tuple[str, Values]], frozenset[str]] = {}
    for labels in alerts:
        values = labels.get(name)
        if not isinstance(values, frozenset):
            joined[frozenset(labels.items())] = labels
            continue
        others = frozenset({**labels, name: frozenset()}.items())
        listed[others] = listed.get(others, frozenset()) | values
        joined[others] = {**labels, name: listed[others]}
    return list(joined.values())


def matchers_of(labels: Labels, given: Labels) -> Iterator[str]:
    """Yield the matchers that select the alerts with *labels* among those with the labels *given*."""
    for name, values in labels.items():
        if values == given.get(name):
            continue
        if isinstance(values, frozenset):
            yield one_of(name, sorted(values))
        else:
            yield from (f'{name}{each.sign}"{quoted(each.value)}"' for each in values)


def _split(labels: Labels, conditions: Iterable[Condition], usual: Labels) -> tuple[Labels | None, list[Labels]]:
    """Divide the alerts with *labels* into those that meet all *conditions*, if there are any, and the others."""
    conditions = tuple(conditions)
    others: list[Labels] = []
    # A route that no alert matches must not divide the alerts.
    for condition in conditions:
        values = _values_of(condition.name, labels, usual)
        if not _narrowed(values, condition):
            return None, [{**labels, condition.name: values}]
    for condition in conditions:
        values = _values_of(condition.name, labels, usual)
        if failing := _narrowed(values, _opposite(condition)):
            others.append({**labels, condition.name: failing})
        if not (meeting := _narrowed(values, condition)):
            return None, others
        labels = {**labels, condition.name: meeting}
    return labels, others


def _values_of(name: str, labels: Labels, usual: Labels) -> Values:
    if name in labels:
        return labels[name]
    return () if name in _OWNER_LABELS else usual.get(name, frozenset([""]))


def _narrowed(values: Values, condition: Condition) -> Values | None:
    """Return those *values* that meet *condition*; None if there are none."""
    if isinstance(values, frozenset):
        return frozenset(filter(condition.holds, values)) or None
    if condition.sign == "=" or (condition.sign == "=~" and _PLAIN_ALTERNATIVES.fullmatch(condition.value)):
        listed = [condition.value] if condition.sign == "=" else condition.value.split("|")
        return frozenset(value for value in listed if all(each.holds(value) for each in values)) or None
    if _opposite(condition) in values:
        return None
    return values if condition in values else (*values, condition)


def _opposite(condition: Condition) -> Condition:
    return replace(condition, sign=_OPPOSITES[condition.sign])
