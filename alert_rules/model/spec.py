"""An alert's definition before settings are applied: an expression, named numbers, and the reason for each default.

`$name` in an expression refers to one of the alert's numbers, or to a standard duration below. Summaries and
descriptions may use numbers too. `AlertSpec.plain_rule` substitutes them.
"""

import math
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from alert_rules.choices.settings import Choice, RuleSettings, Severity
from alert_rules.model import budget
from alert_rules.model.budget import Context as Context  # noqa: PLC0414, a released name
from alert_rules.model.budget import Onset
from alert_rules.model.fallback import Fallback
from alert_rules.model.groups import Group
from alert_rules.model.promise import NO_PROMISE, Promise
from alert_rules.model.rule_types import AlertRule, Part, Recorded, RecordingRule, RuleError
from alert_rules.model.worse import WorseFault
from alert_rules.queries.alert_labels import record_labels, subject_of
from alert_rules.queries.parsing import parse
from alert_rules.queries.series import firing_query
from alert_rules.texts.views import CLUSTER, JOB, Also, On, View
from telemetry.alerting import alerts as definitions
from telemetry.alerting.definition import AlertDefinition
from telemetry.catalogue.metric import Unit
from telemetry.cluster.figures import FIGURES, ROUND_SECONDS
from telemetry.scrape.duration import format_duration
from telemetry.shared.nomad_version import OLDEST_NOMAD, is_older

_INDEX_SECONDS = 10.0
"""How often Nomad refreshes its Raft index gauges."""

NOT_SCHEDULING = ("NomadKeyringBroken", "NomadEvalBrokerPaused", "NomadNoSchedulerWorkers")
"""The alerts that explain why a region with a leader places no allocations."""

KEPT_SECONDS = 10.0
"""A `keep_firing_for` of one scrape plus one evaluation, so that one missing sample does not resolve an alert."""

_WHY = "`outrider why` shows an overview of the cluster's problems."

_NAME = re.compile(r"\$([a-z][a-z_]*)")
LABELS_IN_TEMPLATES = {
    label: f"{{{{ $labels.{label} }}}}" for alert in definitions.BY_NAME.values() for label in subject_of(alert)
}
"""The title and the summary of an alert that `serve` decides write a label as `$name`, so that `serve` can fill it in."""
_OF_TEMPLATES = frozenset({"labels", "value", "externalLabels", "text"})


@dataclass(frozen=True, slots=True, kw_only=True)
class Number:
    """A threshold or a window that an operator may set, with the reason for its default.

    In outrider.yaml, seconds are written as durations. *is_window* means that PromQL needs a duration instead of a
    plain number, as in a range or an offset.
    """

    name: str
    default: float
    unit: Unit
    why: str
    least: float = 0.0
    most: float = math.inf
    is_window: bool = False

    def written(self, value: float) -> str:
        """Return *value* formatted for PromQL."""
        return format_duration(value) if self.is_window else f"{value:.15g}"

    def shown(self, value: float) -> str:
        """Return *value* formatted for display."""
        match self.unit:
            case Unit.SECONDS:
                return format_duration(value)
            case Unit.RATIO:
                return f"{value * 100:g} %"
            case Unit.COUNT | Unit.NONE | Unit.INDEX | Unit.TERM:
                return f"{value:g}"
            case _:
                return f"{value:g} {self.unit.value}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Wording:
    """The templates of an alert's texts."""

    title: str
    summary: str
    description: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Special:
    """Options that few alerts need."""

    waits_for_other_groups: bool = True
    """Whether the fault reaches the alert through other rule groups. Each hop adds one evaluation of delay."""
    hold_is_stated: bool = False
    """Whether the text states the `for`, as in "for an hour". It then does not count as detection time."""
    same_onset_as: str = ""
    """An inhibiting alert that waits for the same evidence. Only their `for` decides which fires first."""
    lengthens_holds: bool = True
    """Whether the alerts that this alert inhibits get a longer `for`, so that this alert fires first.

    Set it to False if many clusters can never raise this alert.
    """
    waits_for_inhibitors: bool = True
    """False if its `for` is already chosen to let them fire first, and any shorter one stays a valid setting."""
    is_about_serve: bool = False
    """Whether it fires while `serve` is down, so that it must not link to `serve`."""
    suggests_why: bool = True
    """False if the description has a better command than `outrider why`."""
    expr_with_both: str = ""
    """Replaces the expression where agents are both server and client."""
    standalone: Wording | None = None
    """The texts of `serve --notify`, which decides this alert in place of its rule."""
    summary_of_rule: str = ""
    """Replaces the summary in the rule, if its fall-back lacks a label."""
    with_one_server: Wording | None = None
    """Replaces the texts if every region has a single server."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertSpec:
    """One alert as it ships."""

    alert: str
    group: Group = Group.MONITORING
    """Its group in the rule file."""
    why: str = ""
    """The comment above the rule: why the expression has this form."""
    expr: str = ""
    """Empty if `outrider serve` decides the alert."""
    parts: tuple[Part, ...] = ()
    """Named subexpressions. `$name` in the expression refers to the part called `name` or `name:ALERT`."""
    fallback: Fallback | None = None
    """Raises the alert from Nomad's metrics while `serve` cannot evaluate it."""
    severity: Severity
    summary: str
    """The first sentence of the notification. It names every label that tells two such alerts apart."""
    title: str = ""
    """The title of an alert about servers, unless `serve` gives a more exact one. Other alerts have their name."""
    description: str
    """The text of the notification. It begins with what to do."""
    onset: Onset | Callable[[Context], Onset]
    """The longest time from the fault until the expression is true, or until `serve` sees the fault."""
    promise: Promise = NO_PROMISE
    """The promised time. A test fails if the time computed from `onset` and the `for` exceeds it."""
    hold_seconds: float = 0.0
    """The shortest `for`. It is lengthened until the alerts that inhibit this one fire first."""
    hold_why: str
    """The reason for the `for`, shown in the reference."""
    keep_firing_seconds: float = 0.0
    """The rule's `keep_firing_for`."""
    hidden_by: WorseFault | None = None
    """The worse fault that makes `expr` return nothing. The alert keeps firing until that fault is reported."""
    unit: Unit = Unit.COUNT
    """The unit of the expression's value."""
    numbers: tuple[Number, ...] = ()
    """The thresholds that an operator may set."""
    oldest_nomad: str | None = OLDEST_NOMAD
    """The oldest Nomad version whose metrics can fire the alert, or None if there is no such version."""
    works_with_exporter: bool = False
    """Whether the alert can fire on every Nomad version when the exporter runs."""
    dashboard: View = CLUSTER
    """The dashboard that the notification links to."""
    panels: tuple[str | On, ...] = ()
    """The panels that the runbook names. A notification links to the first. A plain title is on `dashboard`."""
    see_also: tuple[Also, ...] = ()
    """Further panels for the runbook."""
    silenced_by: tuple[str, ...] = ()
    """The alerts that inhibit it in the same region."""
    fault: str = ""
    """The fault of the drill that fires it."""
    no_fault: str = ""
    """Why the drill has no such fault."""
    special: Special = Special()

    @property
    def is_about_a_cluster(self) -> bool:
        """Whether it is about a cluster or its agents: not about a job, Prometheus or Alertmanager."""
        return "cluster" in self.summary_labels and "exported_job" not in self.summary_labels

    @property
    def summary_labels(self) -> set[str]:
        """The labels that the summary names."""
        return set(re.findall(r"\$(?:labels\.)?(\w+)", self.summary))

    @property
    def own_panels(self) -> tuple[On, ...]:
        """*panels*, each with its dashboard."""
        return tuple(each if isinstance(each, On) else On(self.dashboard, each) for each in self.panels)

    @property
    def all_panels(self) -> tuple[On, ...]:
        """Every panel that the runbook names, the most useful first."""
        return (*self.own_panels, *(On(each.dashboard, title) for each in self.see_also for title in each.titles))

    @property
    def judged(self) -> AlertDefinition | None:
        """The alert's definition in `outrider serve`, or None if `expr` decides the alert."""
        if self.expr:
            return None
        if self.alert not in definitions.BY_NAME:
            raise RuleError(f"{self.alert} has no `expr`; give it one, or define it in telemetry/alerting/alerts.py")
        return definitions.BY_NAME[self.alert]

    def context(self, settings: RuleSettings) -> Context:
        """Return *settings* with the alert's numbers."""
        return Context(settings, self.chosen(settings.choices.get(self.alert, Choice())))

    def severity_in(self, settings: RuleSettings) -> Severity:
        """Return the severity that *settings* choose, or else the default."""
        return settings.choices.get(self.alert, Choice()).severity or self.severity

    def onset_in(self, settings: RuleSettings) -> Onset:
        """Return the delay from the fault until the alert's `for` begins."""
        return self.context(settings).onset(self.onset)

    def recording_rules(self, steps: Iterable[Recorded], settings: RuleSettings) -> list[RecordingRule]:
        """Return the rules for *steps*, which may use the alert's numbers."""
        return [
            RecordingRule(record=step.record, group=step.group, expr=self.filled(step.expr, settings), why=step.why)
            for step in steps
        ]

    def filled(self, expr: str, settings: RuleSettings) -> str:
        """Return *expr* with the alert's numbers and the standard durations."""
        return substitute(expr, self._words(settings), self.alert)

    def _words(self, settings: RuleSettings) -> dict[str, str]:
        values = self.chosen(settings.choices.get(self.alert, Choice()))
        return standard(settings) | {number.name: number.written(values[number.name]) for number in self.numbers}

    def can_fire(self, version: str, *, has_exporter: bool) -> bool:
        """Return whether the alert can fire on a Nomad of *version*."""
        if has_exporter and self.works_with_exporter:
            return True
        return self.oldest_nomad is not None and not is_older(version, self.oldest_nomad)

    def number(self, name: str) -> Number:
        """Return the number called *name*; raise KeyError when there is none."""
        for number in self.numbers:
            if number.name == name:
                return number
        raise KeyError(name)

    def chosen(self, choice: Choice) -> dict[str, float]:
        """Return the value of every number; raise RuleError when one is out of its range."""
        values = {number.name: choice.numbers.get(number.name, number.default) for number in self.numbers}
        for number in self.numbers:
            value = values[number.name]
            if not number.least <= value <= number.most:
                raise RuleError(
                    f"{self.alert}: {number.name} is {number.shown(value)}; "
                    f"it must be {number.shown(number.least)} to {number.shown(number.most)}"
                )
        return values

    def wording(self, settings: RuleSettings) -> Wording:
        """Return the texts that fit the installation."""
        if self.special.with_one_server and all(region.expected_servers == 1 for region in settings.regions):
            return self.special.with_one_server
        return Wording(title=self.title, summary=self.summary, description=self.description)

    @property
    def closing(self) -> str:
        """The last sentence of the description, or ""."""
        return _WHY if self.is_about_a_cluster and self.special.suggests_why else ""

    def texts(self, settings: RuleSettings, hold_seconds: float) -> tuple[str, str]:
        """Return the templates of the summary and the description, with the chosen numbers in them."""
        summary = self.special.summary_of_rule or self.wording(settings).summary
        description = substitute(self.wording(settings).description, self._shown(settings, hold_seconds), self.alert)
        if self.closing:
            description += f" {self.closing}"
        return substitute(summary, self._shown(settings, hold_seconds) | LABELS_IN_TEMPLATES, self.alert), description

    def own_description(self, settings: RuleSettings, hold_seconds: float) -> str:
        """Return the description of the alert that `serve` sends, without its `closing`."""
        wording = self.special.standalone or self.wording(settings)
        return substitute(wording.description, self._shown(settings, hold_seconds), self.alert)

    def title_template(self, settings: RuleSettings) -> str:
        """Return the title for a rule."""
        return substitute(self.wording(settings).title, LABELS_IN_TEMPLATES, self.alert)

    def headings(self, settings: RuleSettings, labels: Mapping[str, str]) -> tuple[str, str]:
        """Return the title and the summary of the alert that `serve` sends with these *labels*."""
        wording = self.special.standalone or self.wording(settings)
        return substitute(wording.title, labels, self.alert), substitute(wording.summary, labels, self.alert)

    def _shown(self, settings: RuleSettings, hold_seconds: float) -> dict[str, str]:
        values = self.chosen(settings.choices.get(self.alert, Choice()))
        words = {number.name: number.shown(values[number.name]) for number in self.numbers}
        return words | windows(settings) | {"hold": format_duration(hold_seconds)}

    def plain_rule(self, settings: RuleSettings, hold_seconds: float) -> AlertRule:
        """Return the alert's rule for *settings*, with *hold_seconds* as its `for`.

        If `serve` decides the alert, it has no rule yet. `fallbacks.rule_of` adds one.
        """
        choice = settings.choices.get(self.alert, Choice())
        # PromQL has no empty range.
        hold_as_range = format_duration(max(hold_seconds, settings.times.scrape_interval_seconds))
        words = self._words(settings) | {"hold": hold_as_range, "hold_seconds": f"{hold_seconds:.15g}"}
        parts = []
        for part in self.parts:
            parts.append(replace(part, expr=substitute(part.expr, words, self.alert)))
            words[part.name.partition(":")[0]] = f"({parse(parts[-1].expr)})"
        summary, description = self.texts(settings, hold_seconds)
        expr = (
            self.special.expr_with_both
            if self.special.expr_with_both and settings.has_servers_and_clients
            else self.expr
        )
        labels = {**settings.alert_labels, **choice.labels}
        if self.judged:
            labels = {"role": self.judged.role, **labels} if self.judged.role else labels
            expr = firing_query(self.alert)
        return AlertRule(
            alert=self.alert,
            group=self.group,
            why=self.why,
            is_judged=self.judged is not None,
            has_rule=self.judged is None,
            record_labels=frozenset(record_labels(self.judged) if self.judged else ()),
            expr=substitute(expr, words, self.alert),
            parts=tuple(parts),
            severity=self.severity_in(settings),
            summary=summary,
            description=description,
            onset=self.onset_in(settings),
            hold_seconds=hold_seconds,
            is_hold_in_expr="$hold_seconds" in expr,
            keep_firing_seconds=self.keep_firing_seconds,
            stated_seconds=hold_seconds if self.special.hold_is_stated else 0.0,
            unit=self.unit,
            labels=labels,
            dashboard=self.dashboard,
            panel=self.own_panels[0].title if self.panels else "",
            is_about_serve=self.special.is_about_serve,
            title=self.title_template(settings),
            ends_also_if=self.hidden_by.words if self.hidden_by else "",
        )


def decided(alert: AlertDefinition, **fields: Any) -> AlertSpec:
    """Return the spec of an alert that `outrider serve` decides, with the fields that follow from *alert*."""
    implied: dict[str, Any] = {} if alert.has_fallback else {"oldest_nomad": None, "works_with_exporter": True}
    if "job" in alert.subject:
        implied["dashboard"] = JOB
    if any(figure.alert is alert for figure in FIGURES):
        implied["onset"] = Onset(scrapes=1, seconds=ROUND_SECONDS)
    if "steady" in alert.numbers:
        why = "An alert that begins this soon after a recovery is flapping, and ends only after this much health. `0s` turns that off."
        steady = Number(
            name="steady",
            default=alert.numbers["steady"],
            unit=Unit.SECONDS,
            most=definitions.RETENTION_SECONDS,
            why=why,
        )
        fields["numbers"] = (*fields.get("numbers", ()), steady)
    severity = Severity.CRITICAL if alert.is_critical else Severity.WARNING
    return AlertSpec(alert=alert.name, severity=severity, hold_seconds=alert.for_seconds, **implied, **fields)


def standard(settings: RuleSettings) -> dict[str, str]:
    """Return the standard placeholders of expressions, with their values for *settings*.

    - `$range` is a round range of at least three scrapes, and `$scrape` is the scrape interval.
    - `$window` covers at least four scrapes.
    - `$index_age` is the maximum age of a Raft index gauge.
    - `$mean`, `$recent`, `$events` and `$servers` are the configured windows.
    - `$scrape_seconds` and `$alertmanagers` are plain numbers.
    - `$clusters` is a vector with the value 1 for each cluster.
    - `$stored` is the greatest age of the newest recorded sample in a working back end.
    """
    times = settings.times
    stored = format_duration(budget.stored_seconds(times))
    return {
        **windows(settings),
        "alertmanagers": str(settings.alertmanagers),
        # The expression sets `cluster`, because the summary could not use a label from the rule's `labels`.
        "clusters": " or ".join(
            f'label_replace(vector(1), "cluster", "{cluster}", "", "")' for cluster in settings.clusters
        ),
        "scrape_seconds": f"{times.scrape_interval_seconds:.15g}",
        "range": format_duration(budget.range_seconds(times)),
        "window": format_duration(budget.window_seconds(times)),
        "scrape": format_duration(times.scrape_interval_seconds),
        "index_age": format_duration(budget.rounded(_INDEX_SECONDS + 2 * times.scrape_interval_seconds)),
        "stored": stored,
    }


def windows(settings: RuleSettings) -> dict[str, str]:
    """Return the windows of the settings by their names."""
    chosen = settings.windows
    return {
        "mean": format_duration(chosen.mean_seconds),
        "recent": format_duration(chosen.recent_seconds),
        "events": format_duration(chosen.events_seconds),
        "servers": format_duration(chosen.servers_seconds),
    }


def substitute(text: str, words: Mapping[str, str], name: str) -> str:
    """Return *text* with each `$word` replaced. An unknown word raises a RuleError that names the rule *name*."""

    def replace_word(match: re.Match[str]) -> str:
        word = match[1]
        if word in words:
            return words[word]
        if word in _OF_TEMPLATES:
            return match[0]
        raise RuleError(f"{name}: ${word} is no number of it; there are {', '.join(sorted(words))}")

    return _NAME.sub(replace_word, text)
