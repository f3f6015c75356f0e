"""The dashboard model: rows of panels. Each query is parsed and checked against the catalogue on construction.

The unit comes from the metrics that a panel queries. Queries are plain PromQL with Grafana's variables. Nothing here
knows Grafana's JSON.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from functools import cache, partial

from alert_rules.choices.settings import Choice as AlertChoice
from alert_rules.choices.settings import RuleSettings
from alert_rules.model.spec import AlertSpec
from alert_rules.queries.parsing import parse
from alert_rules.queries.promql import Query, QueryError, resolve
from alert_rules.queries.tree import (
    Aggregation,
    Binary,
    Node,
    Selector,
    operands,
)
from alert_rules.texts.views import View
from telemetry.catalogue.metric import Unit

GRID_WIDTH = 24
"""Columns of Grafana's grid."""

NO_DATA = "no data"
NOTE_STEP = "15s"
"""The shortest step of an annotation's query."""

VARIABLES = {
    "$__rate_interval": "1m",
    "$__interval": "15s",
    "$__range": "1h",
    "$cluster": "cluster",
    "$region": "region",
    "$role": "role",
    "$instance": "instance",
    "$job": "job",
    "${job:regex}": "job",
    "$namespace": "namespace",
    "$alias": "alias",
    "${alias:regex}": "alias",
}
"""The Grafana variables that a query may use, each with a placeholder value for checking the query."""

_UNKNOWN_VARIABLE = re.compile(r"\$\{?[A-Za-z_]\w*")
"""Does not match `$1`, which belongs to `label_replace` and which Grafana leaves unchanged."""
_LEGEND_LABEL = re.compile(r"\{\{\s*(\w+)\s*\}\}")


class PanelError(ValueError):
    """A panel or dashboard is invalid; the message names it."""


class PanelKind(Enum):
    """How a panel shows its series."""

    STAT = "stat"
    """One large value, or the name of a series."""
    TIMESERIES = "timeseries"
    STATE_TIMELINE = "state-timeline"
    TABLE = "table"
    """One row for each set of labels, one column for each query."""
    BAR_GAUGE = "bargauge"


class Color(Enum):
    """The meaning of a color. The value is Grafana's color name."""

    GOOD = "green"
    CAUTION = "orange"
    BAD = "red"
    PLAIN = "blue"
    UNKNOWN = "gray"
    """Outrider cannot see the value. Grafana gives an empty stat the color of its lowest step."""
    TEXT = "text"
    """The theme's color for text, for a table cell that needs no attention."""


_Steps = tuple[tuple[float | None, Color], ...]
_Words = tuple[tuple[float, str, Color], ...]
_PLAIN: _Steps = ((None, Color.PLAIN),)


def _same(value: float, settings: RuleSettings) -> float:
    del settings
    return value


@dataclass(frozen=True, slots=True)
class Limit:
    """A threshold line, taken from the operator's setting *number* of the alert *spec*.

    *at* converts the setting to the line's position. Use it if the alert does not fire exactly at the setting's value.
    Values above the line get *color*; with *is_floor*, values below the line do. A disabled alert draws no line.
    """

    spec: AlertSpec
    number: str
    color: Color = Color.BAD
    is_floor: bool = False
    at: Callable[[float, RuleSettings], float] = _same

    def value(self, settings: RuleSettings) -> float | None:
        """Return the line's position; None if the alert is disabled."""
        choice = settings.choices.get(self.spec.alert, AlertChoice())
        return self.at(self.spec.chosen(choice)[self.number], settings) if choice.enabled else None


@dataclass(frozen=True, slots=True)
class Series:
    """One query of a panel and its legend. `{{label}}` in *legend* is replaced by the label's value.

    In a table, *legend* names the column, which may override *unit*, *steps* and *words*. *per* names an alert setting
    to divide the values by. The quotient is in the panel's unit, and is raised to *at_least*.
    """

    expr: str
    legend: str
    unit: Unit | None = None
    steps: _Steps = ()
    words: _Words = ()
    per: tuple[AlertSpec, str] | None = None
    at_least: float | None = None
    has_leads: bool = True
    """Whether it has the labels that the panel's *leads* need."""
    expr_for: Callable[[RuleSettings], str] | None = None
    """Writes a query that depends on the settings. *expr* is then its result for the shipped ones."""

    def divisor(self, settings: RuleSettings) -> float:
        """Return the configured value of *per*, or 1 if it is unset."""
        if self.per is None:
            return 1.0
        spec, number = self.per
        return spec.chosen(settings.choices.get(spec.alert, AlertChoice()))[number]


@dataclass(frozen=True, slots=True)
class Lead:
    """A data link to another dashboard, whose variables are filled from the clicked value's labels.

    *labels* is a subset of the view's labels. This dashboard's variables fill the rest.
    """

    title: str
    view: View
    labels: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Panel:
    """A dashboard panel, *width* columns wide and *height* grid units of 30 pixels high.

    *description* says in one or two sentences what is drawn, then what to do when it looks wrong. *unit* is needed only
    if it cannot be derived from the queries. *steps* are (lower bound, color) pairs, lowest first. *limits* are alert
    threshold lines, above the steps. *words* map values to a name and a color. *columns* are the labels of a table.
    *runbook_label* is the label that holds an alert name, for a runbook link. Raises PanelError for a query that does
    not resolve, a legend label that may be missing, a limit in another unit, or sizes that do not fit.
    """

    title: str
    description: str
    series: tuple[Series, ...]
    width: int = GRID_WIDTH // 3
    height: int = 8
    kind: PanelKind = PanelKind.TIMESERIES
    unit: Unit | None = None
    steps: _Steps = _PLAIN
    limits: tuple[Limit, ...] = ()
    words: _Words = ()
    columns: tuple[str, ...] = ()
    leads: tuple[Lead, ...] = ()
    runbook_label: str = ""
    highest_first: tuple[str, ...] = ()
    """For a `TABLE`: the legends of the columns to sort by, primary key first."""
    shows_name: bool = False
    """For a `STAT`: show the series name instead of its value. It needs the tile `no_data`, or it can be blank."""
    names: tuple[tuple[str, str], ...] = ()
    """Pairs of a series' name and the text to show in its place."""
    when_empty: str = NO_DATA
    stacks: bool = False

    def __post_init__(self) -> None:
        if not self.series or not self.title:
            raise PanelError(f"panel {self.title!r} has no title or no query")
        if not 1 <= self.width <= GRID_WIDTH or self.height < 2:
            raise PanelError(f"panel {self.title!r} is {self.width} by {self.height}; at most {GRID_WIDTH} columns")
        if (self.kind is PanelKind.TABLE) != bool(self.columns):
            raise PanelError(f"panel {self.title!r}: a table, and nothing else, has columns")
        for series in self.series:
            query = self._query(series)
            self._check_labels(series, query)
            unit, shown = query.shape.unit, self.unit_of(series)
            if unit not in {None, shown} and series.per is None:
                raise PanelError(f"panel {self.title!r} shows {shown.name}, but {series.expr} is in {unit.name}")
        for limit in self.limits:
            unit = limit.spec.number(limit.number).unit
            if limit.at is _same and unit is not self.shown_unit:
                raise PanelError(
                    f"panel {self.title!r} shows {self.shown_unit.name}, but {limit.number} of {limit.spec.alert} is in "
                    f"{unit.name}"
                )

    def _check_labels(self, series: Series, query: Query) -> None:
        for label in _LEGEND_LABEL.findall(series.legend):
            if label not in query.shape.labels:
                raise PanelError(f"panel {self.title!r}: {series.expr} does not surely have the label {label!r}")
        if self.kind is not PanelKind.TABLE:
            return
        # A query without aggregation keeps its metric name, and Grafana does not merge rows with different names.
        is_grouped = isinstance(parse(substituted(series.expr)), Aggregation)
        if not is_grouped or query.shape.labels != set(self.columns):
            raise PanelError(
                f"panel {self.title!r}: {series.expr} gives {sorted(query.shape.labels)}; aggregate it by the columns "
                f"{', '.join(self.columns)}"
            )

    def unit_of(self, series: Series) -> Unit:
        """Return the unit in which *series* is shown."""
        return self.shown_unit if series.unit is None else series.unit

    def steps_by(self, settings: RuleSettings) -> _Steps:
        """Return the threshold steps as (lower bound, color), using the panel's alert limits if it has any."""
        lines = sorted(
            ((value, limit) for limit in self.limits if (value := limit.value(settings)) is not None),
            key=lambda line: line[0],
        )
        if not lines:
            return self.steps
        if lines[0][1].is_floor:
            above = [limit.color for _, limit in lines[1:]] + [Color.GOOD]
            return (
                (None, lines[0][1].color),
                *((value, color) for (value, _), color in zip(lines, above, strict=True)),
            )
        below = ((None, Color.GOOD),) if self.steps == _PLAIN else self.steps
        return (*below, *((value, limit.color) for value, limit in lines))

    @property
    def has_counts(self) -> bool:
        """Whether all its values are whole numbers, which change in steps."""
        is_counted = self.shown_unit in {Unit.COUNT, Unit.INDEX, Unit.TERM}
        return is_counted and not any("rate(" in series.expr for series in self.series)

    @property
    def shown_unit(self) -> Unit:
        """The unit of the axis."""
        if self.unit is not None:
            return self.unit
        units = {series.unit or self._query(series).shape.unit for series in self.series}
        if len(units) == 1 and (unit := units.pop()) is not None:
            return unit
        raise PanelError(f"panel {self.title!r}: its queries do not tell its unit; set one")

    def _query(self, series: Series) -> Query:
        try:
            return _resolved(series.expr)
        except QueryError as error:
            raise PanelError(f"panel {self.title!r}: {series.expr}: {error}") from None


stat = partial(Panel, kind=PanelKind.STAT, height=4, steps=((None, Color.UNKNOWN), (0, Color.PLAIN)))
"""One large value in the summary at the top of a dashboard."""


@dataclass(frozen=True, slots=True)
class Row:
    """Panels under a heading, placed from the left and wrapped at the grid's width.

    *is_ours* marks a row whose series come only from Outrider's agent or exporter, and adds that to the heading. Raises
    PanelError for such a panel in an unmarked row, unless its description names `serve` or the exporter.
    """

    title: str
    panels: tuple[Panel, ...]
    is_ours: bool = False

    def __post_init__(self) -> None:
        for panel in self.panels:
            for series in panel.series:
                is_documented = self.is_ours or any(name in panel.description for name in ("`serve`", "exporter"))
                if not is_documented and _needs_ours(parse(substituted(series.expr))):
                    raise PanelError(
                        f"panel {panel.title!r}: {series.expr} is of no Nomad: mark the row as ours, or name `serve`"
                    )

    @property
    def heading(self) -> str:
        """The title, with a note if the row needs Outrider's agent or exporter."""
        return f"{self.title} (only with Outrider's agent or serve)" if self.is_ours else self.title


@dataclass(frozen=True, slots=True)
class Choice:
    """A variable at the top of a dashboard, filled from the values of *label* on *series*.

    *has_all* adds "All" as the default and allows multiple values, so queries must use `=~`. With *is_hidden*, the
    value follows from the preceding variables.
    """

    name: str
    title: str
    series: str
    label: str
    has_all: bool = False
    is_hidden: bool = False

    def __post_init__(self) -> None:
        if f"${self.name}" not in VARIABLES:
            raise PanelError(f"variable {self.name!r} is not among those that queries are checked with")
        try:
            query = resolve(substituted(self.series))
        except QueryError as error:
            raise PanelError(f"variable {self.name!r}: {error}") from None
        if self.label not in query.shape.labels:
            raise PanelError(f"variable {self.name!r}: {self.series} has no label {self.label!r}")


@dataclass(frozen=True, slots=True)
class Note:
    """An annotation on every panel, wherever *expr* has a value. *title* and *text* may contain `{{label}}`."""

    name: str
    expr: str
    title: str
    text: str
    color: Color = Color.BAD
    tag: str = "severity"
    """A label that is shown as plain text. Grafana reads *text* as HTML."""
    is_timestamp: bool = False
    """Whether the value of *expr* is the time of the annotation, in milliseconds."""

    def __post_init__(self) -> None:
        try:
            query = resolve(substituted(self.expr))
        except QueryError as error:
            raise PanelError(f"annotation {self.name!r}: {error}") from None
        for label in _LEGEND_LABEL.findall(self.title + self.text):
            if label not in query.shape.labels:
                raise PanelError(f"annotation {self.name!r}: {self.expr} does not surely have the label {label!r}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Dashboard:
    """A Grafana dashboard, at the URL of *view*.

    Raises PanelError if two panels have the same title, or if links set a variable that is not among its choices.
    """

    view: View
    description: str
    choices: tuple[Choice, ...]
    notes: tuple[Note, ...]
    rows: tuple[Row, ...]

    def __post_init__(self) -> None:
        lacking = sorted(set(self.view.variables) - {choice.name for choice in self.choices})
        if lacking:
            raise PanelError(f"dashboard {self.title!r}: links fill {lacking}, for which it has no variable")
        titles = [panel.title for panel in self.panels]
        twice = sorted({title for title in titles if titles.count(title) > 1})
        if twice:
            raise PanelError(f"dashboard {self.title!r} has {twice} twice")

    @property
    def title(self) -> str:
        """The dashboard's title."""
        return self.view.title

    @property
    def uid(self) -> str:
        """The ID in the dashboard's URL. It must not change, because links depend on it."""
        return self.view.uid

    @property
    def panels(self) -> tuple[Panel, ...]:
        """Every panel in reading order."""
        return tuple(panel for row in self.rows for panel in row.panels)


@cache
def _resolved(expr: str) -> Query:
    return resolve(substituted(expr))


def _needs_ours(tree: Node) -> bool:
    """Return whether a query is empty without Outrider's agent or exporter."""
    if isinstance(tree, Selector):
        return tree.name.startswith("outrider_")
    if isinstance(tree, Binary) and tree.operator == "unless":
        return _needs_ours(tree.left)
    needs = map(_needs_ours, operands(tree))
    return all(needs) if isinstance(tree, Binary) and tree.operator == "or" else any(needs)


def substituted(expr: str) -> str:
    """Return *expr* with a value for each of Grafana's variables; raises QueryError for one that is not known."""
    for name, value in VARIABLES.items():
        expr = expr.replace(name, value)
    unknown = _UNKNOWN_VARIABLE.search(expr)
    if unknown is not None:
        raise QueryError(f"unknown variable {unknown.group()}")
    return expr
