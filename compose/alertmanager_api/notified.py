"""Finds the receivers that a running Alertmanager notifies of an alert, from its loaded configuration; pure.

Source: Alertmanager's routing rules, and `status` in its API v2, where `config.original` is the loaded configuration
without secrets.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from alert_rules.choices.settings import PREFIX
from compose.alertmanager_api.conditions import Condition, conditions_in
from compose.settings.yaml_loader import YamlError, load_values
from compose.settings.yaml_reader import SettingsError

ALERT = "NomadQuorumLost"
"""The alert used to probe routes: anyone who gets any of our alerts should get this one."""
TEST_ALERT = "OutriderTest"
"""The alert that `outrider alert test` sends. No rule produces it."""


class Integration(NamedTuple):
    """One way in which a receiver notifies. *kind* is a word such as "slack"."""

    kind: str
    settings: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Routing:
    """The routes of an Alertmanager, and the receivers that send notifications."""

    version: str
    route: Mapping[str, Any]
    notifying: tuple[str, ...]
    names: tuple[str, ...] = ()
    """The names of all receivers and time intervals."""
    integrations: Mapping[str, tuple[Integration, ...]] = field(default_factory=dict)
    """By the name of the receiver."""

    def notified(self, labels: Mapping[str, str]) -> tuple[str, ...]:
        """Return the distinct receivers that get an alert with *labels*. Mute times are ignored."""
        return tuple(name for name in dict.fromkeys(_receivers(self.route, labels, "")) if name in self.notifying)

    def without_ours(self) -> Routing:
        """Return the operator's own routing, as it was before any merge."""
        routes = [each for each in self.route.get("routes") or () if not str(each.get("receiver")).startswith(PREFIX)]
        notifying = tuple(name for name in self.notifying if not name.startswith(PREFIX))
        return replace(self, route={**self.route, "routes": routes}, notifying=notifying)

    def reads(self, labels: Collection[str]) -> bool:
        """Return whether any route has a matcher on one of *labels*."""
        return any(condition.name in labels for condition in self.conditions())

    def conditions(self) -> Iterator[Condition]:
        """Yield the matchers of all routes."""
        waiting = [self.route]
        while waiting:
            route = waiting.pop()
            yield from conditions_of_section(route)
            waiting += route.get("routes") or ()

    def conditions_to(self, receiver: str) -> Iterator[Condition]:
        """Yield the matchers of the top-level routes that have *receiver*."""
        for route in self.route.get("routes") or ():
            if route.get("receiver") == receiver:
                yield from conditions_of_section(route)

    def enters(self, receiver: str, labels: Mapping[str, str]) -> bool:
        """Return whether an alert with *labels* matches a top-level route that has *receiver*."""
        routes = (each for each in self.route.get("routes") or () if each.get("receiver") == receiver)
        return any(_matches(each, labels) for each in routes)


def read_routing(status: Any) -> Routing:
    """Parse the routing in a /api/v2/status response. Raises ValueError if malformed, YamlError for invalid YAML."""
    try:
        return routing_of(load_values(status["config"]["original"]), str(status["versionInfo"]["version"]))
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"the answer is not an Alertmanager status: {error!r}") from None


def routing_of(config: Any, version: str = "") -> Routing:
    """Return the routing of an alertmanager.yml. Raises KeyError, TypeError or AttributeError if it is malformed."""
    receivers = config.get("receivers") or ()
    integrations = {str(receiver["name"]): tuple(_integrations(receiver)) for receiver in receivers}
    notifying = tuple(name for name, found in integrations.items() if found)
    names = tuple(str(each["name"]) for each in (*receivers, *(config.get("time_intervals") or ())))
    routing = Routing(
        version=version, route={**config["route"]}, notifying=notifying, names=names, integrations=integrations
    )
    routing.reads(())  # Visits every route, so that a malformed one raises here.
    return routing


def _integrations(receiver: Mapping[str, Any]) -> Iterator[Integration]:
    for name, configs in receiver.items():
        if name.endswith("_configs"):
            yield from (Integration(name.removesuffix("_configs"), config or {}) for config in configs or ())


def routing_in(text: str, file: object) -> Routing:
    """Return the routing in the *text* of the alertmanager.yml at *file*. Raises SettingsError."""
    try:
        return routing_of(load_values(text))
    except (KeyError, TypeError, AttributeError, YamlError) as error:
        raise SettingsError(
            f"{file}: the routes and receivers cannot be read ({error}); check the file with `amtool check-config`"
        ) from None


def _receivers(route: Mapping[str, Any], labels: Mapping[str, str], outer: str) -> Iterator[str]:
    """Yield the receivers of the child routes that match the alert, or the receiver of *route* if no child matches."""
    receiver = str(route.get("receiver") or outer)
    is_taken = False
    for child in route.get("routes") or ():
        if _matches(child, labels):
            is_taken = True
            yield from _receivers(child, labels, receiver)
            if not child.get("continue"):
                break
    if not is_taken:
        yield receiver


def conditions_of_section(section: Mapping[str, Any], side: str = "") -> Iterator[Condition]:
    """Yield each matcher of a route or an inhibit rule, in all three notations. *side* is the prefix of their keys."""
    for key, sign in (("match", "="), ("match_re", "=~")):
        for name, value in (section.get(side + key) or {}).items():
            yield Condition(str(name), sign, str(value))
    for text in section.get(f"{side}matchers") or ():
        yield from conditions_in(str(text))


def _matches(route: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    return all(condition.holds(labels.get(condition.name, "")) for condition in conditions_of_section(route))
