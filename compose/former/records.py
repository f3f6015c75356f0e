"""Former fields of the facts of `check`, and of the settings of the local cluster."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from alert_rules.choices.settings import SHIPPED, ExpectedRegion
from compose.inspection.check.facts import Facts, LoadedRule, PrometheusFacts
from compose.lab.local.settings import LocalSettings

_ENV = "env"


def make_facts(
    self: Facts,
    *,
    has_settings: bool = False,
    clusters: Iterable[str] = (),
    has_unheard_pages: bool = False,
    **fields: Any,
) -> None:
    """Initialise *self*. Its settings, if any, are the defaults plus the expected regions of each of *clusters*."""
    if has_settings or clusters:
        sizes = {name: each.servers for name, each in fields.get("expected", {}).items()} or {"global": 1}
        regions = (
            ExpectedRegion(name=name, expected_servers=sizes[name], cluster=each) for each in clusters for name in sizes
        )
        fields["settings"] = replace(SHIPPED, regions=tuple(regions))
    Facts.__init__(self, has_unrouted_pages=has_unheard_pages, **fields)


def make_prometheus_facts(
    self: PrometheusFacts, *, rules: Iterable[str] = (), unhealthy_rules: Iterable[tuple[str, str]] = (), **fields: Any
) -> None:
    """Fill *self* from the names in *rules*, and the name and error of each failing rule."""
    errors = dict.fromkeys(rules, "") | dict(unhealthy_rules)
    loaded = tuple(LoadedRule(name=name, error=error) for name, error in errors.items())
    PrometheusFacts.__init__(self, rules=loaded, **fields)


def make_local_settings(self: LocalSettings, *, environments: Mapping[str, Mapping[str, str]], **fields: Any) -> None:
    """Fill *self* so that `env` starts each agent of *environments* with its variables."""
    launchers = {agent: (_ENV, *map("=".join, added.items())) for agent, added in environments.items()}
    LocalSettings.__init__(self, launchers=launchers, **fields)


def _environments(self: LocalSettings) -> dict[str, dict[str, str]]:
    return {
        agent: {name: value for name, _, value in (word.partition("=") for word in words[1:])}
        for agent, words in self.launchers.items()
        if words[:1] == (_ENV,)
    }


environments = property(_environments)
has_settings = property(lambda self: self.settings is not None)
has_unheard_pages = property(lambda self: self.has_unrouted_pages)
unhealthy_rules = property(lambda self: tuple((rule.name, rule.error) for rule in self.rules if rule.error))
