"""Builds a panel's Grafana JSON: options, columns, and fields with units, thresholds and links.

Source: the options and field configuration that Grafana 11 to 13 write for each kind of panel.
"""

from collections.abc import Iterator
from itertools import cycle
from typing import Any, assert_never

from alert_rules.choices.settings import RuleSettings
from alert_rules.queries.dialect import Dialect
from alert_rules.texts.views import label_of
from dashboards.panel import Color, Lead, Panel, PanelKind, Series
from telemetry.catalogue.metric import Unit

UNITS = {
    Unit.NONE: "none",
    Unit.SECONDS: "s",
    Unit.MILLISECONDS: "ms",
    Unit.NANOSECONDS: "ns",
    Unit.UNIX_SECONDS: "dateTimeAsIso",
    Unit.BYTES: "bytes",
    Unit.MEGABYTES: "mbytes",
    Unit.MEGAHERTZ: "suffix: MHz",
    Unit.MEGABITS: "Mbits",
    Unit.PERCENT: "percent",
    Unit.RATIO: "percentunit",
    Unit.BOOLEAN: "short",
    Unit.COUNT: "short",
    Unit.INDEX: "none",
    Unit.TERM: "none",
}
"""Grafana's unit ID for each unit of the catalogue. Nomad's MB has 1,048,576 bytes."""

_TIMES = {Unit.UNIX_SECONDS: 1_000}
"""Multipliers that convert values for Grafana, whose timestamps are in milliseconds."""

_WITH_FIELDS = {"id": "filterFieldsByName", "options": {"include": {"pattern": "/.*/"}}}
"""Drops the frame without fields that an empty query result produces.

Otherwise a state timeline shows "Data does not have a time field" instead of the panel's "No value" text.
"""

_HEADINGS = {"alertname": "alert", "exported_job": "job", "task_group": "group"}
"""Readable column headings for technical label names."""

_SEVERITY = "severity"

_PATTERNS = (
    {"fill": "dash", "dash": [10, 10]},
    {"fill": "dot", "dash": [0, 10]},
    {"fill": "dash", "dash": [20, 30]},
)

_REDUCED = {"calcs": ["lastNotNull"], "fields": "", "values": False}
_LIST = {"displayMode": "list", "placement": "bottom", "showLegend": True}


def shape(panel: Panel, settings: RuleSettings, dialect: Dialect) -> dict[str, Any]:
    """Return the JSON for the options, field configuration and transformations of *panel*."""
    made: dict[str, Any] = {"options": _options(panel), "fieldConfig": _fields(panel, settings, dialect)}
    if panel.kind is PanelKind.TABLE:
        made["transformations"] = list(_joined(panel, dialect))
    elif panel.kind is PanelKind.STATE_TIMELINE:
        made["transformations"] = [_WITH_FIELDS]
    return made


def query(panel: Panel, series: Series, settings: RuleSettings, dialect: Dialect) -> str:
    """Return the PromQL of *series* in *dialect*, scaled to the unit that Grafana expects."""
    expr = dialect.expression(series.expr_for(settings) if series.expr_for else series.expr)
    if series.per is not None:
        expr = f"({expr}) / {series.divisor(settings):.15g}"
    if series.at_least is not None:
        expr = f"clamp_min({expr}, {series.at_least:.15g})"
    times = _times(panel.unit_of(series))
    return expr if times == 1 else f"{times:g} * ({expr})"


def legend(text: str, dialect: Dialect) -> str:
    """Return *text* with its labels renamed for *dialect*. Labels that the dialect does not have are removed."""
    for name in ("cluster", "region", "instance"):
        theirs = dialect.label(name)
        text = text.replace(f"{{{{{name}}}}}", f"{{{{{theirs}}}}}" if theirs else "")
    return text.strip()


def _options(panel: Panel) -> dict[str, Any]:
    match panel.kind:
        case PanelKind.STAT:
            text = "name" if panel.shows_name else "auto"
            return {
                "colorMode": "background",
                "graphMode": "none",
                "justifyMode": "auto",
                "orientation": "auto",
                "reduceOptions": _REDUCED,
                "textMode": text,
                "wideLayout": True,
            }
        case PanelKind.BAR_GAUGE:
            return {
                "displayMode": "basic",
                "orientation": "horizontal",
                "reduceOptions": _REDUCED,
                "showUnfilled": True,
                "valueMode": "color",
            }
        case PanelKind.TABLE:
            # Alphabetical order puts "critical" before "warning".
            order = [{"displayName": _SEVERITY, "desc": False}] if _SEVERITY in panel.columns else []
            order += [{"displayName": name, "desc": True} for name in panel.highest_first]
            return {"cellHeight": "sm", "showHeader": True, "sortBy": order}
        case PanelKind.STATE_TIMELINE:
            return {
                "alignValue": "left",
                "legend": _LIST,
                "mergeValues": True,
                "rowHeight": 0.9,
                "showValue": "never",
                "tooltip": {"mode": "single", "sort": "none"},
            }
        case PanelKind.TIMESERIES:
            # The lines of servers with the same count cover each other, so the legend has the counts too.
            calcs = ["last"] if panel.has_counts and _has_many(panel) else []
            return {"legend": {"calcs": calcs, **_LIST}, "tooltip": {"mode": "multi", "sort": "desc"}}
        case _:
            assert_never(panel.kind)


def _fields(panel: Panel, settings: RuleSettings, dialect: Dialect) -> dict[str, Any]:
    links = [_data_link(lead, panel, dialect) for lead in panel.leads]
    defaults: dict[str, Any] = {
        "color": _color(panel),
        "custom": _custom(panel),
        "links": links,
        "mappings": _mappings(panel.words, panel.shown_unit),
        "noValue": panel.when_empty,
        "thresholds": _thresholds(panel.steps_by(settings), panel.shown_unit),
        "unit": UNITS[panel.shown_unit],
    }
    if panel.kind is PanelKind.BAR_GAUGE and panel.shown_unit is Unit.RATIO:
        defaults |= {"min": 0, "max": 1}
    overrides = list(_columns(panel, settings, dialect)) if panel.kind is PanelKind.TABLE else []
    if panel.kind is PanelKind.TIMESERIES and panel.has_counts:
        defaults["decimals"] = 0
        overrides += _line_styles(panel)
    for name, text in panel.names:
        matcher = {"id": "byName", "options": name}
        overrides.append({"matcher": matcher, "properties": [{"id": "displayName", "value": text}]})
    if links and not all(series.has_leads for series in panel.series):
        defaults["links"] = []
        overrides += _links_by_query(panel, links)
    return {"defaults": defaults, "overrides": overrides}


def _line_styles(panel: Panel) -> Iterator[dict[str, Any]]:
    """Yield a pattern for each query after the first, so that a line shows through another one with the same count."""
    for place, style in zip(range(1, len(panel.series)), cycle(_PATTERNS)):
        properties = [{"id": "custom.lineStyle", "value": style}, {"id": "custom.lineWidth", "value": 2}]
        yield {"matcher": {"id": "byFrameRefID", "options": ref_id(place)}, "properties": properties}


def _links_by_query(panel: Panel, links: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    for place, series in enumerate(panel.series):
        if series.has_leads:
            matcher = {"id": "byFrameRefID", "options": ref_id(place)}
            yield {"matcher": matcher, "properties": [{"id": "links", "value": links}]}


def _color(panel: Panel) -> dict[str, Any]:
    """Return the panel's color mode. Value mappings can override it."""
    match panel.kind:
        case PanelKind.TIMESERIES:
            # By name, a server or client has the same color in every panel.
            return {"mode": "palette-classic-by-name" if _has_many(panel) else "palette-classic"}
        case PanelKind.STATE_TIMELINE:
            # Not "thresholds": a state timeline would merge all values between two thresholds and ignore their
            # mappings.
            return {"mode": "fixed", "fixedColor": Color.PLAIN.value}
        case PanelKind.STAT | PanelKind.TABLE | PanelKind.BAR_GAUGE:
            return {"mode": "thresholds"}
        case _:
            assert_never(panel.kind)


def _has_many(panel: Panel) -> bool:
    """Return whether a query draws one line per label value. Filled areas would then hide each other."""
    return any("{{" in series.legend for series in panel.series)


def _custom(panel: Panel) -> dict[str, Any]:
    match panel.kind:
        case PanelKind.TIMESERIES:
            return {
                "axisSoftMin": 0,
                "drawStyle": "line",
                "fillOpacity": 10 if panel.stacks or (len(panel.series) == 1 and not _has_many(panel)) else 0,
                "lineInterpolation": "stepAfter" if panel.has_counts else "linear",
                "lineWidth": 1,
                "pointSize": 5,
                "showPoints": "auto",
                "spanNulls": False,
                "stacking": {"group": "A", "mode": "normal" if panel.stacks else "none"},
                "thresholdsStyle": {"mode": "line" if panel.limits else "off"},
            }
        case PanelKind.STATE_TIMELINE:
            return {"fillOpacity": 70, "lineWidth": 0}
        case PanelKind.TABLE:
            return {"align": "auto", "cellOptions": {"type": "auto"}, "filterable": False}
        case PanelKind.STAT | PanelKind.BAR_GAUGE:
            return {}
        case _:
            assert_never(panel.kind)


def _columns(panel: Panel, settings: RuleSettings, dialect: Dialect) -> Iterator[dict[str, Any]]:
    """Yield the column overrides: each query's unit, colors and value mappings, and runbook links on alert names."""
    for label in dialect.grouping(panel.columns):
        # Grafana formats text that looks like a number in the panel's unit, also in links: the job 2024 would be "2.02 K".
        matcher = {"id": "byName", "options": _HEADINGS.get(label, label)}
        yield {"matcher": matcher, "properties": [{"id": "unit", "value": "string"}]}
    for series in panel.series:
        properties = list(_of_column(series, panel.unit_of(series)))
        if properties:
            yield {"matcher": {"id": "byName", "options": series.legend}, "properties": properties}
    base = settings.links.runbook_base_url
    if panel.runbook_label and base.startswith(("http://", "https://")):
        link = {"title": "Runbook", "url": f"{base}/${{__value.raw}}.md", "targetBlank": True}
        matcher = {"id": "byName", "options": _HEADINGS.get(panel.runbook_label, panel.runbook_label)}
        yield {"matcher": matcher, "properties": [{"id": "links", "value": [link]}]}


def _of_column(series: Series, unit: Unit) -> Iterator[dict[str, Any]]:
    if series.unit is not None:
        yield {"id": "unit", "value": UNITS[series.unit]}
    if series.words:
        yield {"id": "mappings", "value": _mappings(series.words, unit)}
    if series.steps or series.words:
        yield {"id": "custom.cellOptions", "value": {"type": "color-text"}}
    if series.steps:
        yield {"id": "thresholds", "value": _thresholds(series.steps, unit)}


def _joined(panel: Panel, dialect: Dialect) -> Iterator[dict[str, Any]]:
    """Yield the transformations that merge the queries' rows by label, and rename and order the columns."""
    labels = dialect.grouping(panel.columns)
    values = [f"Value #{ref_id(place)}" if len(panel.series) > 1 else "Value" for place in range(len(panel.series))]
    names = [series.legend for series in panel.series]
    yield {"id": "merge", "options": {}}
    yield {
        "id": "organize",
        "options": {
            "excludeByName": {"Time": True},
            "indexByName": {name: place for place, name in enumerate((*labels, *values))},
            "renameByName": {name: _HEADINGS[name] for name in labels if name in _HEADINGS}
            | dict(zip(values, names, strict=True)),
        },
    }


def ref_id(place: int) -> str:
    """Return Grafana's refId letter for the query at index *place*."""
    return chr(ord("A") + place)


def _times(unit: Unit) -> int:
    return _TIMES.get(unit, 1)


def _mappings(words: tuple[tuple[float, str, Any], ...], unit: Unit) -> list[dict[str, Any]]:
    options = {
        f"{value * _times(unit):.15g}": {"text": text, "color": color.value, "index": place}
        for place, (value, text, color) in enumerate(words)
    }
    return [{"type": "value", "options": options}] if options else []


def _thresholds(steps: tuple[tuple[float | None, Any], ...], unit: Unit) -> dict[str, Any]:
    values = [(value if value is None else value * _times(unit), color) for value, color in steps]
    return {"mode": "absolute", "steps": [{"value": value, "color": color.value} for value, color in values]}


def _data_link(lead: Lead, panel: Panel, dialect: Dialect) -> dict[str, Any]:
    """Return a data link to another dashboard, passing the value's labels, the time range and the data source."""
    # Without a format, Grafana leaves `&`, `#` and `+` in a name as they are.
    place = "__data.fields" if panel.kind is PanelKind.TABLE else "__field.labels"
    filled = [
        f"var-{name}=${{{place}.{dialect.label(label_of(name))}:percentencode}}"
        if name in lead.labels
        else f"${{{name}:queryparam}}"
        for name in lead.view.variables
        if dialect.label(name) and (name in lead.labels or name in {"cluster", "region"})
    ]
    address = "&".join(["${datasource:queryparam}", *filled, "${__url_time_range}"])
    return {"title": lead.title, "url": f"/d/{lead.view.uid}?{address}"}
