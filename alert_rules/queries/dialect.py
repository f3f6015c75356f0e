"""The labels and selectors of the Prometheus that the rules will run in.

Our rules assume the target labels `cluster`, `region`, `role` and `instance`. An operator's targets may have other
names for them, or lack some. A `Dialect` rewrites queries and texts for those targets.
"""

import re
from dataclasses import dataclass, field, replace

from alert_rules.queries.parsing import parse, parse_matchers
from alert_rules.queries.tree import (
    Aggregation,
    Binary,
    Call,
    Matcher,
    Node,
    Selector,
    Text,
    transformed,
)
from telemetry.scrape.description import SERVER_AND_CLIENT
from telemetry.shared.go_patterns import matches_whole

CLUSTER, REGION, INSTANCE, ROLE = "cluster", "region", "instance", "role"
SERVER_ROLE, CLIENT_ROLE, PROMETHEUS_ROLE, ALERTMANAGER_ROLE = "server", "client", "prometheus", "alertmanager"
EXPORTER_ROLE = "exporter"
TOGETHER, ABOUT = "together", "about"
"""The label `together` is "yes" on the alerts of a shared incident. `about` holds an incident's title."""
INCIDENT = "incident"
"""The label that `outrider serve` gives the second and later incidents of one subject."""
DECIDED_BY, BY_PROMETHEUS = "decided_by", "prometheus"
"""This label tells an alert's fall-back from the alert that `serve` sends."""
END_OF = "end_of"
"""The label of an OutriderInhibitor that inhibits nothing, and notes that the end of a muted alert is still owed."""
INHIBITOR, INHIBITS_AS = "OutriderInhibitor", "inhibits_as"
"""A running `serve` inhibits through alerts of this name. The label names the copied alert."""
CAUSED_BY = "caused_by"
"""The label that names the job which broke this one, as `namespace/job`."""
HELD_BACK_BY = "held_back_by"
"""No alert has this label. The silences of a quiet hour ask for it, so they only tell `serve` what to hold back."""
ONLY_CLIENT_ROLE = "only client"
"""The role that expressions use for clients that are not also servers, in clusters where some agents are both."""

SHIPPED_SELECTORS = {
    PROMETHEUS_ROLE: 'job="prometheus"',
    ALERTMANAGER_ROLE: 'job="alertmanager"',
}
"""Prometheus and Alertmanager targets have no `role` label. Most scrape configurations, like ours, use these jobs."""

SELECTORS_WITH_BOTH = {
    SERVER_ROLE: f'role=~"{SERVER_ROLE}|{SERVER_AND_CLIENT}"',
    CLIENT_ROLE: f'role=~"{CLIENT_ROLE}|{SERVER_AND_CLIENT}"',
    ONLY_CLIENT_ROLE: f'role="{CLIENT_ROLE}"',
}
"""The `role` selectors for clusters in which some agents are both server and client."""

_LABEL_IN_TEMPLATE = re.compile(r"\{\{\s*\$labels\.(\w+)\s*\}\}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Dialect:
    """The label names and selectors of the operator's Prometheus.

    *labels* maps `cluster`, `region` and `instance` to the operator's names. An empty name means that targets do not
    have the label; `instance` is never empty. *selectors* holds the matchers, without braces, for servers, clients,
    Prometheus and Alertmanager. The rules cover only *clusters*, and ignore other clusters in the same Prometheus.
    *literals* replace missing labels in texts.
    """

    labels: dict[str, str] = field(default_factory=dict)
    selectors: dict[str, str] = field(default_factory=dict)
    clusters: tuple[str, ...] = ()
    literals: dict[str, str] = field(default_factory=dict)

    def label(self, name: str) -> str:
        """Return the operator's name for our label *name*, or "" if targets do not have it."""
        return self.labels.get(name, name)

    @property
    def tells_roles_otherwise(self) -> bool:
        """Whether a custom selector picks the servers, so targets may have no `role` label."""
        return self.selectors.get(SERVER_ROLE) not in {None, SELECTORS_WITH_BOTH[SERVER_ROLE]}

    def grouping(self, names: tuple[str, ...]) -> list[str]:
        """Return the operator's names for the labels *names*, omitting missing labels."""
        return [self.label(name) for name in names if self.label(name)]

    def expression(self, expr: str) -> str:
        """Return *expr* in this dialect, on one line."""
        return str(self.translated(parse(expr)))

    def translated(self, tree: Node) -> Node:
        """Return *tree* in this dialect."""
        return transformed(tree, self._node)

    def text(self, template: str) -> str:
        """Return a summary or description with the operator's label names, and literals for missing labels."""

        def renamed(match: re.Match[str]) -> str:
            name = match[1]
            if not self.label(name):
                return self.literals.get(name, f"({name} unknown)")
            return f"{{{{ $labels.{self.label(name)} }}}}"

        return _LABEL_IN_TEMPLATE.sub(renamed, template)

    def _node(self, node: Node) -> Node:
        match node:
            case Selector():
                matchers = self._matchers(node)
                return node if matchers == node.matchers else replace(node, matchers=matchers)
            case _ if not self.labels:
                return node
            case Aggregation():
                return replace(node, labels=tuple(self.grouping(node.labels)))
            case Binary():
                return replace(
                    node, labels=tuple(self.grouping(node.labels)), included=tuple(self.grouping(node.included))
                )
            case Call("label_replace", (vector, Text(target), value, Text(source), pattern)):
                written, read = (Text(self.label(name) or name) for name in (target, source))
                return Call(node.function, (vector, written, value, read, pattern))
        return node

    def _matchers(self, selector: Selector) -> tuple[Matcher, ...]:
        """Return the translated matchers of *selector*, with a cluster matcher in front if needed."""
        matchers = tuple(theirs for ours in selector.matchers for theirs in self._matcher(ours))
        name = self.label(CLUSTER)
        names_cluster = any(each[:2] == (CLUSTER, "=~") for each in selector.matchers) or any(
            each[:2] == (name, "=") for each in matchers
        )
        if not (name and self.clusters) or names_cluster or is_of_watchers(selector):
            return matchers
        if len(self.clusters) == 1:
            return Matcher(name, "=", self.clusters[0]), *matchers
        return Matcher(name, "=~", "|".join(map(re.escape, self.clusters))), *matchers

    def _matcher(self, ours: Matcher) -> tuple[Matcher, ...]:
        if ours.label == ROLE and ours.operator == "=" and ours.value in self.selectors:
            return parse_matchers(self.selectors[ours.value])
        if not self.label(ours.label) or (ours.label == ROLE and ours.operator != "=" and self.tells_roles_otherwise):
            return ()
        return (Matcher(self.label(ours.label), ours.operator, ours.value),)


def is_of_watchers(selector: Selector) -> bool:
    """Return whether *selector* reads Prometheus or Alertmanager, which belong to no cluster."""
    return any(
        selector.name.startswith(f"{role}_") or Matcher(ROLE, "=", role) in selector.matchers
        for role in (PROMETHEUS_ROLE, ALERTMANAGER_ROLE)
    )


def matchers_of(selector: str) -> list[tuple[str, str, str]]:
    """Return the label, operator and value of each matcher. *selector* has no braces."""
    return list(parse_matchers(selector))


def holds(operator: str, pattern: str, value: str) -> bool:
    """Return whether a label of *value* passes the matcher with *operator* and *pattern*. Raises InvalidPattern."""
    match operator:
        case "=":
            return value == pattern
        case "!=":
            return value != pattern
        case "=~":
            return matches_whole(pattern, value)
        case _:
            return not matches_whole(pattern, value)
