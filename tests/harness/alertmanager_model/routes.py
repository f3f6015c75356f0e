"""The routing tree. Source: dispatch/route.go."""

from functools import cache

from compose.alertmanager_api.conditions import Condition, conditions_in

_DEFAULTS = {"receiver": "", "group_by": (), "group_wait": "30s", "group_interval": "5m", "repeat_interval": "4h"}
_ALL_LABELS = "..."


def routes_of(route, labels, path=(), inherited=_DEFAULTS):
    """Return the path and the options of each route at which an alert ends. A path has the matchers of each level."""
    conditions = conditions_of(route)
    if not all_hold(conditions, labels):
        return []
    options = inherited | {name: route[name] for name in _DEFAULTS if name in route}
    path = (*path, _names_of(conditions))
    found = []
    for child in route.get("routes", ()):
        below = routes_of(child, labels, path, options)
        found += below
        if below and not child.get("continue"):
            break
    return found or [(path, options)]


def group_labels(options, labels):
    names = sorted(labels) if _ALL_LABELS in options["group_by"] else options["group_by"]
    return {name: labels[name] for name in names if name in labels}


def conditions_of(section, side=""):
    """Return the conditions of a route or an inhibit rule, in all three notations. *side* is the prefix of their keys."""
    conditions = _parsed(tuple(section.get(f"{side}matchers", ())))
    for sign, key in (("=", f"{side}match"), ("=~", f"{side}match_re")):
        if key in section:
            conditions += tuple(Condition(name, sign, value) for name, value in section[key].items())
    return conditions


def all_hold(conditions, labels):
    return all(condition.holds(labels.get(condition.name, "")) for condition in conditions)


@cache
def _parsed(matchers):
    return tuple(condition for matcher in matchers for condition in conditions_in(matcher))


@cache
def _names_of(conditions):
    return tuple(sorted(f'{condition.name}{condition.sign}"{condition.value}"' for condition in conditions))
