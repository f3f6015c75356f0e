"""Alert and recording rules. Their constructors parse and check the PromQL, so an invalid rule cannot be built."""

import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from alert_rules.choices.settings import Links, Severity, Times
from alert_rules.model import budget, worse
from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.queries.dialect import BY_PROMETHEUS, DECIDED_BY, INCIDENT, Dialect
from alert_rules.queries.parsing import parse
from alert_rules.queries.printing import printed
from alert_rules.queries.promql import Query, QueryError, resolve
from alert_rules.queries.tree import (
    Node,
    Selector,
    transformed,
    walk,
)
from alert_rules.texts.places import with_places
from alert_rules.texts.quoting import with_quoted_values
from alert_rules.texts.views import CLUSTER, View, dashboard_link, in_query, panel_annotations
from telemetry.catalogue.metric import Metric, Unit
from telemetry.scrape.duration import format_duration

_LABEL_IN_TEMPLATE = re.compile(r"\$labels\.([a-zA-Z_][a-zA-Z0-9_]*)")
_IN_LINKS = (
    "cluster", "region", "instance", "namespace", "exported_job", "task_group", "task", "plugin", "node_id", "node_pool",
    "datacenter",
)  # fmt: skip
"""The labels that a link to a runbook carries, where the alert has them."""
OURS = Dialect()


class RuleError(ValueError):
    """A rule is invalid. The message names the rule and the reason."""


@dataclass(frozen=True, slots=True)
class Part:
    """A named subexpression of an alert. Its recording rule is directly above the alert, with *why* as the comment.

    After a Prometheus restart, a series that vanishes keeps its last value for five minutes. So a part must have a
    value whenever its inputs exist. Record a measurement or a 0/1 flag, and apply the threshold in the alert.
    """

    name: str
    expr: str
    why: str

    @property
    def series(self) -> str:
        """The name of the recorded series."""
        return f"outrider:{self.name}"

    def document(self, dialect: Dialect = OURS) -> dict[str, Any]:
        """Return the rule that records the part."""
        return {"record": self.series, "expr": printed(dialect.translated(parse(self.expr)))}


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertRule:
    """One alert.

    *unit* is the unit of the value in the description. *hold_seconds* becomes `for`, and *keep_firing_seconds* becomes
    `keep_firing_for`. *onset* is the delay until the expression is true. *stated_seconds* is the duration that the
    summary states. Notifications link to *panel* on *dashboard*.

    Raises RuleError if the expression does not resolve, has another unit, or is missing a label that a text uses.
    """

    alert: str
    expr: str
    severity: Severity
    summary: str
    description: str
    onset: Onset
    group: Group = Group.MONITORING
    why: str = ""
    """The comment above the rule."""
    hold_seconds: float = 0.0
    keep_firing_seconds: float = 0.0
    stated_seconds: float = 0.0
    unit: Unit = Unit.COUNT
    record_labels: frozenset[str] = frozenset()
    """The labels that `outrider serve` gives to the alert, if it decides it."""
    parts: tuple[Part, ...] = ()
    """The named parts of *expr*. A part may contain earlier parts."""
    labels: Mapping[str, str] = field(default_factory=dict)
    dashboard: View = CLUSTER
    panel: str = ""
    is_about_serve: bool = False
    """Whether the alert fires while `outrider serve` is down. If so, it must not link to pages that `serve` hosts."""
    is_judged: bool = False
    """Whether `outrider serve` decides the alert. *expr* and the texts are then those of the fall-back."""
    is_timed_by_serve: bool = False
    """Whether *onset* and *hold_seconds* are those of a running `serve`. Without one, the fall-back sets the time."""
    has_rule: bool = True
    """False if only `outrider serve` raises the alert. It is not in the rule file, and *expr* only looks it up."""
    fallback_hold_seconds: float = 0.0
    """The `for` of the rule if `outrider serve` decides the alert."""
    fallback_keep_seconds: float = 0.0
    """The `keep_firing_for` of that rule. *keep_firing_seconds* is then that of `serve`."""
    title: str = ""
    """The template of the annotation `title`."""
    skips_group_wait: bool = False
    is_hold_in_expr: bool = False
    """Whether *expr* itself waits for *hold_seconds*."""
    ends_also_if: str = ""
    """The worse fault that ends the alert without a recovery."""

    def __post_init__(self) -> None:
        query = _resolved(self.alert, self.expr)
        if not self.is_judged and query.shape.unit is not None and query.shape.unit is not self.unit:
            raise RuleError(
                f"{self.alert}: its value is in {query.shape.unit.value!r}, and the rule says {self.unit.value!r}"
            )
        # The rule's `labels` are not available when Prometheus expands the annotations.
        labels = self._own_labels
        for text in (self.summary, self.description):
            for label in _LABEL_IN_TEMPLATE.findall(text):
                if label not in labels:
                    raise RuleError(
                        f"{self.alert}: a text uses $labels.{label}, which the expression does not surely have"
                    )

    @property
    def query(self) -> Query:
        """The whole expression, parsed and resolved."""
        return resolve(self.expr)

    @property
    def surely_labelled(self) -> frozenset[str]:
        """Labels that every notification of this alert has."""
        return self._own_labels | {"alertname", "severity"} | set(self.labels)

    @property
    def _own_labels(self) -> frozenset[str]:
        """The labels that its subject gives it, whether `serve` or the rule raises it."""
        if not self.has_rule:
            return self.record_labels
        return self.query.shape.labels & self.record_labels if self.is_judged else self.query.shape.labels

    @property
    def for_seconds(self) -> float:
        """The `for` in the rule file."""
        if self.is_judged:
            return self.fallback_hold_seconds
        return 0.0 if self.is_hold_in_expr else self.hold_seconds

    def named(self) -> tuple[list[Part], Node]:
        """Return the parts in use and the expression, with each nested part replaced by its series name."""
        whole, parts, names = parse(self.expr), [], dict[Node, Node]()

        def shortened(tree: Node) -> Node:
            return transformed(tree, lambda node: names.get(node, node)) if names else tree

        for part in self.parts:
            if (tree := parse(part.expr)) in walk(whole):
                parts.append(replace(part, expr=str(shortened(tree))))
                names[tree] = Selector(part.series)
        return parts, shortened(whole)

    def promised_seconds(self, times: Times) -> float:
        """Return the maximum time from the fault to the notification, excluding the duration that the summary states."""
        if self.is_timed_by_serve:
            seconds = budget.served_seconds(self.onset, self.hold_seconds, times)
        else:
            hold_seconds = self.fallback_hold_seconds if self.is_judged else self.hold_seconds
            seconds = budget.promised_seconds(self.onset, hold_seconds, times)
        seconds -= self.stated_seconds
        if self.skips_group_wait:
            seconds -= times.group_wait_seconds
        return seconds

    def document(self, links: Links, dialect: Dialect = OURS) -> dict[str, Any]:
        """Return the rule for a rule file, with its whole expression."""
        document: dict[str, Any] = {"alert": self.alert, "expr": printed(dialect.translated(parse(self.expr)))}
        if self.for_seconds:
            document["for"] = format_duration(self.for_seconds)
        if kept := self.fallback_keep_seconds if self.is_judged else self.keep_firing_seconds:
            document["keep_firing_for"] = format_duration(kept)
        document["labels"] = {"severity": self.severity.value}
        document["labels"] |= self.labels
        # The rule's own `labels` are not available when Prometheus expands a template.
        addresses = self.link_annotations(links, dialect, self._own_labels)
        if self.is_judged:
            document["labels"][DECIDED_BY] = BY_PROMETHEUS
        description = " ".join(dialect.text(self.description).split())
        description = with_quoted_values(description, trusted=dialect.grouping(("cluster", "region")))
        document["annotations"] = {
            **({"title": dialect.text(self.title)} if self.title else {}),
            "summary": dialect.text(self.summary),
            "description": with_places(description, links.places, dialect, self.surely_labelled),
            **({worse.ANNOTATION: self.ends_also_if} if self.ends_also_if else {}),
            **addresses,
        }
        return document

    def link_annotations(
        self, links: Links, dialect: Dialect, labels: frozenset[str], value_of: Callable[[str], str] = in_query
    ) -> dict[str, str]:
        """Return the links of an alert that surely has *labels*. *value_of* writes a label, by default as a template."""
        dashboard = links.dashboard_url and dashboard_link(
            self.dashboard, links.dashboard_url, labels, dialect, self.panel, value_of
        )
        return {
            **({"incident_url": page} if (page := self._incident(links, dialect, labels, value_of)) else {}),
            "runbook_url": self._runbook(links, dialect, labels, value_of),
            **({"dashboard": dashboard} if dashboard else {}),
            **panel_annotations(self.dashboard, links.dashboard_url, self.panel),
        }

    def _runbook(self, links: Links, dialect: Dialect, labels: frozenset[str], value_of: Callable[[str], str]) -> str:
        """Return the template of the runbook's address."""
        if not links.runbook_takes_labels:
            return f"{links.runbook_base_url}/{self.alert}.md"
        base = links.runbook_base_url
        if self.is_about_serve:
            if not links.runbooks_of_copies or "instance" not in labels:
                return f"{Links().runbook_base_url}/{self.alert}.md"
            (name, first), (_, second) = links.runbooks_of_copies
            is_first = f"eq $labels.{dialect.label('instance')} {json.dumps(name)}"
            base = f"{{{{ if {is_first} }}}}{second}{{{{ else }}}}{first}{{{{ end }}}}"
        return f"{base}/{self.alert}.md?{self._query(dialect, _IN_LINKS, labels, value_of)}".removesuffix("?")

    def _incident(self, links: Links, dialect: Dialect, labels: frozenset[str], value_of: Callable[[str], str]) -> str:
        """Return the URL template of the incident page, or "" if there is no such page."""
        if not links.serve_url or self.is_about_serve or self.severity is Severity.NONE:
            return ""
        names = [name for name in (*_IN_LINKS, INCIDENT) if name != "task_group"]
        return f"{links.serve_url}/incident?alert={self.alert}&{self._query(dialect, names, labels, value_of)}".removesuffix(
            "&"
        )

    def _query(
        self, dialect: Dialect, wanted: Sequence[str], labels: frozenset[str], value_of: Callable[[str], str]
    ) -> str:
        # These two labels are optional on a target's series, so the link omits them.
        unsure = {"exported_job", "datacenter"} if "instance" in labels else set()
        names = [name for name in wanted if name in labels - unsure or (name == INCIDENT and self.is_judged)]
        return "&".join(f"{name}={value_of(dialect.label(name))}" for name in names if dialect.label(name))


@dataclass(frozen=True, slots=True)
class Recorded:
    """A recording rule before settings are applied. Its comment in the rule file is the series' meaning plus *why*."""

    record: Metric
    group: Group
    expr: str
    why: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordingRule:
    """One recording rule, which writes the series of a catalogue entry.

    A rule with *is_slow* reads slowly changing data from every allocation or client, and is evaluated once a minute.
    Raises RuleError if the expression does not resolve, or its labels or unit differ from the entry's.
    """

    record: Metric
    expr: str
    group: Group = Group.MONITORING
    why: str = ""
    labels: tuple[tuple[str, str], ...] = ()
    is_slow: bool = False

    def __post_init__(self) -> None:
        shape = _resolved(self.record.name, self.expr).shape
        labels = shape.labels | {name for name, _ in self.labels}
        if labels != frozenset(self.record.labels):
            raise RuleError(f"{self.record.name}: yields {sorted(labels)}, the catalogue says {self.record.labels}")
        if shape.unit is not None and shape.unit is not self.record.unit:
            raise RuleError(
                f"{self.record.name}: yields {shape.unit.value!r}, the catalogue says {self.record.unit.value!r}"
            )

    def document(self, dialect: Dialect = OURS) -> dict[str, Any]:
        """Return the rule's entry for a rule file."""
        document: dict[str, Any] = {"record": self.record.name, "expr": printed(dialect.translated(parse(self.expr)))}
        labels = {dialect.label(name): value for name, value in self.labels if dialect.label(name)}
        if labels:
            document["labels"] = labels
        return document


def plain(expr: str) -> str:
    """Return *expr* without the indentation it has in our sources; one line stays one line."""
    lines = expr.strip("\n").splitlines()
    indent = min((len(line) - len(line.lstrip()) for line in lines if line.strip()), default=0)
    return "\n".join(line[indent:].rstrip() for line in lines).strip()


def indented(expr: str) -> str:
    """Return *expr* indented for nesting inside parentheses."""
    return "\n".join("  " + line for line in plain(expr).splitlines())


def _resolved(name: str, expr: str) -> Query:
    try:
        return resolve(expr)
    except QueryError as error:
        raise RuleError(f"{name}: {error}") from None
