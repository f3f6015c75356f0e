"""The matchers of a route or an inhibition rule in an operator's alertmanager.yml; pure."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

import yaml

from alert_rules.queries.dialect import holds
from compose.settings.yaml_lists import items_at, node_at, text_at

_MATCHER = re.compile(r'\s*("?)([^"=!~,{}\s]+)\1\s*(=~|!~|!=|=)\s*(?:"((?:[^"\\]|\\.)*)"|([^",{}]*))\s*(?:,|\Z)')


@dataclass(frozen=True, slots=True)
class Condition:
    """One matcher."""

    name: str
    sign: str
    value: str

    def holds(self, text: str) -> bool:
        """Return whether a label with the value *text* matches. Raises InvalidPattern."""
        return holds(self.sign, self.value, text)


def conditions_of(rule: yaml.Node, side: str = "") -> Iterator[Condition]:
    """Yield the conditions of *rule*, in any of Alertmanager's three notations; *side* is the prefix of their keys."""
    for sign, name in (("=", f"{side}match"), ("=~", f"{side}match_re")):
        found = node_at(rule, name)
        for key, value in found.value if isinstance(found, yaml.MappingNode) else ():
            yield Condition(str(key.value), sign, str(value.value))
    for item in items_at(rule, f"{side}matchers"):
        yield from conditions_in(text_at(item))


def conditions_in(text: str) -> Iterator[Condition]:
    """Yield the conditions in one entry of `matchers`."""
    for _, name, sign, quoted, bare in _MATCHER.findall(text.strip().removeprefix("{").removesuffix("}")):
        # Alertmanager keeps the backslash of any other escape, such as that of a regex.
        yield Condition(name, sign, re.sub(r'\\(["\\])', r"\1", quoted) if quoted else bare.strip())
