"""Finds the receivers that a running Alertmanager notifies of an alert, from its loaded configuration; pure.

Source: Alertmanager's routing rules, and `status` in its API v2, where `config.original` is the loaded configuration
without secrets.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from alert_rules.choices.settings import PREFIX
from compose.settings.yaml_loader import load_values

ALERT = "NomadQuorumLost"
"""The alert used to probe routes: anyone who gets any of our alerts should get this one."""
_MATCHER = re.compile(r"""\s*"?(?P<name>[^"=!~\s]+)"?\s*(?P<operator>=~|!~|!=|=)\s*(?P<value>.*?)\s*\Z""", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Routing:
    """The routes of an Alertmanager, and the receivers that send notifications."""

    version: str
    route: Mapping[str, Any]
    notifying: tuple[str, ...]
    names: tuple[str, ...] = ()
    """The names of all receivers and time intervals."""

    def notified(self, labels: Mapping[str, str]) -> tuple[str, ...]:
        """Return the distinct receivers that get an alert with *labels*. Mute times are ignored."""
        return tuple(name for name in dict.fromkeys(_receivers(self.route, labels, "")) if name in self.notifying)

    def without_ours(self) -> "Routing":
        """Return the operator's own routing, as it was before any merge."""
        routes = [each for each in self.route.get("routes") or () if not str(each.get("receiver")).startswith(PREFIX)]
        notifying = tuple(name for name in self.notifying if not name.startswith(PREFIX))
        return replace(self, route={**self.route, "routes": routes}, notifying=notifying)

    def enters(self, receiver: str, labels: Mapping[str, str]) -> bool:
        """Return whether an alert with *labels* matches a top-level route that has *receiver*."""
        routes = (each for each in self.route.get("routes") or () if each.get("receiver") == receiver)
        return any(all(_matches(matcher, labels) for matcher in _matchers(each)) for each in routes)


def read_routing(status: Any) -> Routing:
    """Parse the routing in a /api/v2/status response. Raises ValueError if malformed, YamlError for invalid YAML."""
    try:
        config = load_values(status["config"]["original"])
        version = str(status["versionInfo"]["version"])
        notifying = tuple(
            str(receiver["name"])
            for receiver in config["receivers"]
            if any(name.endswith("_configs") and configs for name, configs in receiver.items())
        )
        names = tuple(str(each["name"]) for each in (*config["receivers"], *(config.get("time_intervals") or ())))
        return Routing(version=version, route=dict(config["route"]), notifying=notifying, names=names)
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"the answer is not an Alertmanager status: {error!r}") from None


def _receivers(route: Mapping[str, Any], labels: Mapping[str, str], outer: str) -> Iterator[str]:
    """Yield the receivers of the child routes that match the alert, or the receiver of *route* if no child matches."""
    receiver = str(route.get("receiver") or outer)
    is_taken = False
    for child in route.get("routes") or ():
        if all(_matches(matcher, labels) for matcher in _matchers(child)):
            is_taken = True
            yield from _receivers(child, labels, receiver)
            if not child.get("continue"):
                break
    if not is_taken:
        yield receiver


def _matchers(route: Mapping[str, Any]) -> Iterator[tuple[str, str, str]]:
    """Yield the name, operator and value of each matcher, including `match` and `match_re`."""
    for name, value in (route.get("match") or {}).items():
        yield str(name), "=", str(value)
    for name, value in (route.get("match_re") or {}).items():
        yield str(name), "=~", str(value)
    for text in route.get("matchers") or ():
        found = _MATCHER.match(str(text))
        if found is not None:
            yield found["name"], found["operator"], _unquoted(found["value"])


def _unquoted(text: str) -> str:
    is_quoted = len(text) > 1 and text[0] == text[-1] == '"'
    return re.sub(r"\\(.)", r"\1", text[1:-1], flags=re.DOTALL) if is_quoted else text


def _matches(matcher: tuple[str, str, str], labels: Mapping[str, str]) -> bool:
    name, operator, wanted = matcher
    value = labels.get(name, "")
    is_same = re.fullmatch(wanted, value, re.DOTALL) is not None if operator.endswith("~") else value == wanted
    return is_same != operator.startswith("!")
