"""Draws panels with a time axis as plotly figures: lines, areas, bars, points and states. Pure.

Text and grid use the page's colors, so one figure works in light and dark mode. Values and ticks are formatted here in
the panel's unit, because plotly supports neither durations nor powers of 1,024.
"""

import itertools
import math
from collections.abc import Mapping, Sequence
from typing import Any

import plotly.graph_objects as go

from dashboards.preview.fields import Series, css, mapped, series_color, threshold_color, value_color
from dashboards.preview.model import Panel
from dashboards.preview.shown import Mark
from dashboards.preview.times import Range, iso
from dashboards.preview.units import formatted, ticks

_FLAT = "rgba(0,0,0,0)"
_NAME_LETTERS_MAX = 22
_WIDE_NAME_LETTERS_MAX = 30
"""Name length limits: the first for tooltips and narrow panels, the second for wide panels. Both fit on a phone."""
_LINE = {"linear": "linear", "smooth": "spline", "stepBefore": "vh", "stepAfter": "hv"}
_DASHES = {"dash": "dash", "dot": "dot", "solid": "solid"}


def lines(panel: Panel, series: Sequence[Series], shown: Range, step: float, marks: Sequence[Mark]) -> dict[str, Any]:
    """Return the figure of a time series panel, as plotly's JSON."""
    figure = go.Figure()
    for place, each in enumerate(series):
        figure.add_trace(_trace(each, series_color(each, place), step))
    unit = series[0].unit if series else str(panel.defaults.get("unit") or "")
    low, high = _extent(panel, series)
    decimals = panel.defaults.get("decimals")
    values = ticks(low, high, unit, is_whole=decimals == 0)
    figure.update_yaxes(
        # Add headroom, so that a line at the top is not clipped.
        range=[values[0], values[-1] + 0.02 * (values[-1] - values[0])],
        tickvals=values,
        ticktext=[formatted(value, unit, decimals) for value in values],
        fixedrange=True,
        zeroline=False,
        automargin=True,
    )
    _lay_out(figure, shown)
    figure.update_layout(hovermode="x unified", barmode="stack" if _is_stacked(panel.custom) else "overlay")
    _add_thresholds(figure, panel, values[0], values[-1])
    _add_marks(figure, marks, shown, values[0])
    return _as_json(figure)


def states(panel: Panel, series: Sequence[Series], shown: Range, step: float, marks: Sequence[Mark]) -> dict[str, Any]:
    """Return the figure of a state timeline: a row of colored segments for each series, the first on top."""
    figure = go.Figure()
    names = _unique([each.name for each in series])
    letters = min(_WIDE_NAME_LETTERS_MAX, max(_NAME_LETTERS_MAX, 2 * panel.width))
    for name, each in zip(names, series, strict=True):
        stretches = _stretches(each, step, shown.end)
        texts = [each.text(value) for _, _, value in stretches]
        figure.add_trace(
            go.Bar(
                orientation="h",
                base=[iso(start) for start, _, _ in stretches],
                x=[(end - start) * 1_000 for start, end, _ in stretches],
                y=[name] * len(stretches),
                width=0.8,
                marker={"color": [_state_color(panel, each, value) for _, _, value in stretches], "line": {"width": 0}},
                text=list(map(_shown, texts)) if panel.options.get("showValue") not in {"never", None} else None,
                textposition="inside",
                insidetextanchor="start",
                hovertext=[
                    f"{_shown(each.name)}: {_shown(text)}<br>{iso(start)[11:19]} to {iso(end)[11:19]} UTC"
                    for (start, end, _), text in zip(stretches, texts, strict=True)
                ],
                hoverinfo="text",
                showlegend=False,
            )
        )
    figure.update_yaxes(
        type="category",
        categoryorder="array",
        categoryarray=names[::-1],
        tickvals=names,
        ticktext=[_shown(_cut(name, letters)) for name in names],
        range=[-0.5, len(names) - 0.5],
        automargin=True,
        fixedrange=True,
        showgrid=False,
    )
    _lay_out(figure, shown)
    figure.update_layout(barmode="overlay", hovermode="closest", bargap=0.1)
    _add_marks(figure, marks, shown, None)
    return _as_json(figure)


def _state_color(panel: Panel, series: Series, value: float) -> str:
    """Return a state's color from its value mapping, or from the thresholds if Grafana would merge by threshold."""
    is_joined = (series.config.get("color") or {}).get("mode") == "thresholds" and panel.options.get(
        "mergeValues", True
    )
    return (threshold_color if is_joined else value_color)(value, series.config)


def _trace(series: Series, color: str, step: float) -> Any:
    custom = series.custom
    times, values = _with_gaps(series, step, spans=bool(custom.get("spanNulls")))
    common: dict[str, Any] = {
        "x": [iso(at) for at in times],
        "y": values,
        "name": _shown(series.name),
        "customdata": [_shown(series.text(value)) if value is not None else "" for value in values],
        "hovertemplate": "%{customdata}<extra>" + _shown(_cut(series.name)) + "</extra>",
        "showlegend": False,
        "visible": not (custom.get("hideFrom") or {}).get("viz"),
    }
    style = custom.get("drawStyle", "line")
    if style == "bars":
        return go.Bar(**common, marker={"color": color, "line": {"width": 0}})
    opacity = float(custom.get("fillOpacity") or 0) / 100
    stacking = custom.get("stacking") or {}
    if _is_stacked(custom):
        group = str(stacking.get("group", "A"))
        common |= {"stackgroup": group, "groupnorm": "percent" if stacking.get("mode") == "percent" else ""}
    elif opacity > 0 and style == "line" and None not in values:
        # Fill only series without gaps: Plotly draws the fill across a gap.
        common["fill"] = "tozeroy"
    dash = (custom.get("lineStyle") or {}).get("fill", "solid")
    return go.Scatter(
        **common,
        mode="markers" if style == "points" else "lines+markers",
        line={
            "color": color,
            "width": float(custom.get("lineWidth") or 1) + 0.5,
            "shape": _LINE.get(str(custom.get("lineInterpolation")), "linear"),
            "dash": _DASHES.get(dash, "solid"),
        },
        marker={"color": color, "size": _sizes(values, custom), "line": {"width": 0}},
        fillcolor=_faded(color, opacity),
        connectgaps=bool(custom.get("spanNulls")),
    )


def _is_stacked(custom: Mapping[str, Any]) -> bool:
    return (custom.get("stacking") or {}).get("mode", "none") in {"normal", "percent"}


def _sizes(values: Sequence[float | None], custom: Mapping[str, Any]) -> list[float]:
    """Return each point's marker size. It is 0 unless the point is isolated or the panel shows all points."""
    size = max(4.0, float(custom.get("pointSize") or 5))
    if custom.get("showPoints") == "always" or custom.get("drawStyle") == "points":
        return [size] * len(values)
    padded = [None, *values, None]
    return [
        size if before is None and after is None else 0.0
        for before, _, after in zip(padded, values, padded[2:], strict=False)
    ]


def _with_gaps(series: Series, step: float, *, spans: bool) -> tuple[list[float], list[float | None]]:
    """Return times and values, with None for non-numbers and for gaps of more than one and a half steps."""
    times: list[float] = []
    values: list[float | None] = []
    for at, value in series.result.points:
        if times and at - times[-1] > 1.5 * step and not spans:
            times.append(times[-1] + step)
            values.append(None)
        times.append(at)
        values.append(value if math.isfinite(value) else None)
    return times, values


def _extent(panel: Panel, series: Sequence[Series]) -> tuple[float, float]:
    """Return the minimum and maximum of the axis, from the panel's settings or else from its series."""
    custom = panel.custom
    if _is_stacked(custom) and (custom.get("stacking") or {}).get("mode") == "percent":
        return 0.0, 100.0
    if _is_stacked(custom):
        sums: dict[float, float] = {}
        for each in series:
            for at, value in each.result.points:
                sums[at] = sums.get(at, 0.0) + (value if math.isfinite(value) else 0.0)
        found = [0.0, *sums.values()]
    else:
        found = [value for each in series for value in each.values if math.isfinite(value)]
    low, high = min(found, default=0.0), max(found, default=1.0)
    if custom.get("axisSoftMin") is not None:
        low = min(low, float(custom["axisSoftMin"]))
    if custom.get("axisSoftMax") is not None:
        high = max(high, float(custom["axisSoftMax"]))
    if panel.defaults.get("min") is not None:
        low = float(panel.defaults["min"])
    if panel.defaults.get("max") is not None:
        high = float(panel.defaults["max"])
    return low, high


def _stretches(series: Series, step: float, end: float) -> list[tuple[float, float, float]]:
    """Return (start, end, value) segments, merging consecutive points with the same value."""
    found: list[list[float]] = []
    for at, value in series.result.points:
        joins = bool(found) and at - found[-1][1] <= 0.5 * step
        if joins and _is_same(found[-1][2], value, series):
            found[-1][1] = at + step
        else:
            found.append([at, at + step, value])
    return [(start, min(until, end), value) for start, until, value in found]


def _is_same(one: float, other: float, series: Series) -> bool:
    if one == other:
        return True
    words = mapped(one, series.config), mapped(other, series.config)
    return words[0] is not None and words[0] == words[1]


def _lay_out(figure: Any, shown: Range) -> None:
    figure.update_xaxes(range=[iso(shown.start), iso(shown.end)], type="date", showgrid=True, automargin=True)
    figure.update_layout(
        margin={"l": 8, "r": 12, "t": 8, "b": 8},
        paper_bgcolor=_FLAT,
        plot_bgcolor=_FLAT,
        font={"size": 11},
        hoverlabel={"namelength": -1},
        template=None,
    )


def _add_thresholds(figure: Any, panel: Panel, low: float, high: float) -> None:
    """Draw the panel's thresholds as lines or areas, if enabled."""
    mode = str((panel.custom.get("thresholdsStyle") or {}).get("mode", "off"))
    steps = (panel.defaults.get("thresholds") or {}).get("steps") or ()
    if mode == "off" or not steps:
        return
    for step, after in itertools.zip_longest(steps, steps[1:]):
        start = low if step.get("value") is None else float(step["value"])
        end = high if after is None else float(after["value"])
        color = css(step["color"])
        if "area" in mode and start < end:
            figure.add_hrect(
                y0=max(low, start), y1=min(high, end), fillcolor=color, opacity=0.1, line_width=0, layer="below"
            )
        if ("line" in mode or "dashed" in mode) and step.get("value") is not None and low <= start <= high:
            figure.add_hline(
                y=start, line={"color": color, "width": 1, "dash": "dash" if "dashed" in mode else "solid"}
            )


def _add_marks(figure: Any, marks: Sequence[Mark], shown: Range, bottom: float | None) -> None:
    """Draw each annotation as a faint band and a marker with its text."""
    for mark in marks:
        figure.add_vrect(
            x0=iso(max(mark.start, shown.start)),
            x1=iso(min(mark.end, shown.end)),
            fillcolor=mark.color,
            opacity=0.08,
            line_width=0,
            layer="below",
        )
    if bottom is not None and marks:
        figure.add_trace(
            go.Scatter(
                x=[iso(max(mark.start, shown.start)) for mark in marks],
                y=[bottom] * len(marks),
                mode="markers",
                marker={"symbol": "triangle-up", "size": 8, "color": [mark.color for mark in marks]},
                hovertemplate=[f"{_shown(mark.title)} {_shown(mark.text)}<extra></extra>" for mark in marks],
                showlegend=False,
                cliponaxis=False,
            )
        )


def _as_json(figure: Any) -> dict[str, Any]:
    found: dict[str, Any] = figure.to_plotly_json()
    return found


def _faded(color: str, opacity: float) -> str:
    """Apply an opacity from 0 to 1 to a #rrggbb color. Return other colors unchanged."""
    if len(color) != len("#rrggbb") or not color.startswith("#"):
        return color
    red, green, blue = (int(color[at : at + 2], 16) for at in (1, 3, 5))
    return f"rgba({red},{green},{blue},{opacity:g})"


def _unique(names: Sequence[str]) -> list[str]:
    """Return *names* with duplicates numbered, so that each gets a separate row."""
    seen: dict[str, int] = {}
    found = []
    for name in names:
        seen[name] = seen.get(name, 0) + 1
        found.append(name if seen[name] == 1 else f"{name} ({seen[name]})")
    return found


def _cut(name: str, letters: int = _NAME_LETTERS_MAX) -> str:
    return name if len(name) <= letters else f"{name[: letters - 1]}…"


def _shown(text: str) -> str:
    """Escape *text* for plotly, which interprets some HTML tags and `%{}`."""
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;").replace("%{", "%&#123;")
