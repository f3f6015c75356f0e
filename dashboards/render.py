"""Renders dashboards as JSON for current Grafana versions, by updating grafanalib's output.

The same dashboards and settings give the same bytes. Each dashboard has two forms. The form for provisioning and the
API has a data source variable. The form for manual import prompts for the data source. Source: Grafana's dashboard JSON
model, schema version 39, and its provisioning of dashboards.
"""

import json
from collections.abc import Collection, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from grafanalib import core
from grafanalib._gen import DashboardEncoder

from alert_rules.choices.settings import Links, RuleSettings
from alert_rules.queries.dialect import ROLE, Dialect
from alert_rules.texts.views import View, panel_id
from dashboards.clients_work import CLIENTS_WORK
from dashboards.cluster_overview import CLUSTER_OVERVIEW
from dashboards.fleet import FLEET
from dashboards.job import JOB
from dashboards.jobs import JOBS
from dashboards.modern import DATASOURCE, modernized
from dashboards.panel import GRID_WIDTH, NOTE_STEP, Choice, Dashboard, Note, Panel, PanelKind, Row
from dashboards.raft_quorum import RAFT_QUORUM
from dashboards.review import REVIEW
from dashboards.scheduler_heartbeats import SCHEDULER_HEARTBEATS
from dashboards.shapes import legend, query, ref_id, shape
from dashboards.telemetry_health import TELEMETRY_HEALTH
from telemetry.shared.whole_files import File, write_files

SCHEMA_VERSION = 39
DASHBOARDS = (
    FLEET,
    CLUSTER_OVERVIEW,
    RAFT_QUORUM,
    SCHEDULER_HEARTBEATS,
    CLIENTS_WORK,
    JOBS,
    JOB,
    TELEMETRY_HEALTH,
    REVIEW,
)
"""All dashboards, from overview to detail."""

TAG = "outrider"
FOLDER = "dashboards"
BY_HAND_FOLDER = "dashboards-by-hand"
"""Not inside FOLDER, because Grafana also provisions dashboards from subfolders."""
_TAGS = ("nomad", TAG)
_ROW_HEIGHT = 1
_INPUT = "DS_PROMETHEUS"
_OLDEST_GRAFANA = "11.0.0"
_VIEWS = tuple(dashboard.view for dashboard in DASHBOARDS)


class DataSource(NamedTuple):
    """A Prometheus data source of Grafana."""

    name: str
    uid: str


PROVISIONED = DataSource("Outrider", "outrider")


def dashboard_files(settings: RuleSettings, views: Collection[View] = _VIEWS) -> dict[str, str]:
    """Map file paths to JSON for both forms of each dashboard, using the labels and limits in *settings*.

    Only the dashboards of *views* are included, and they link only to each other.
    """
    documents = {board.uid: document_of(board, settings, views=views) for board in DASHBOARDS if board.view in views}
    files = {f"{FOLDER}/{uid}.json": dashboard_text(document) for uid, document in documents.items()}
    by_hand = {f"{BY_HAND_FOLDER}/{uid}.json": render_by_hand(document) for uid, document in documents.items()}
    return files | by_hand


def render_all(out: Path, settings: RuleSettings) -> list[Path]:
    """Write every dashboard below *out*, leave unchanged files untouched, and return their paths."""
    files = dashboard_files(settings)
    write_files(File(out / name, text) for name, text in files.items())
    return [out / name for name in sorted(files)]


def render(dashboard: Dashboard, settings: RuleSettings, views: Collection[View] = _VIEWS) -> str:
    """Return the JSON of *dashboard*, ending in a newline. Variables for labels that targets do not have are omitted."""
    return dashboard_text(document_of(dashboard, settings, views=views))


def render_by_hand(document: dict[str, Any]) -> str:
    """Return *document* for Grafana's page "Import": it asks for the data source, and has no variable for it."""
    variables = [each for each in document["templating"]["list"] if each["type"] != "datasource"]
    document = document | {"templating": document["templating"] | {"list": variables}}
    kinds = sorted({panel["type"] for each in document["panels"] for panel in each.get("panels", [each])})
    inputs = {
        "__inputs": [
            {
                "name": _INPUT,
                "label": "Prometheus",
                "description": "The Prometheus that scrapes the Nomad agents.",
                "type": "datasource",
                "pluginId": "prometheus",
                "pluginName": "Prometheus",
            }
        ],
        "__requires": [
            {"type": "grafana", "id": "grafana", "name": "Grafana", "version": _OLDEST_GRAFANA},
            {"type": "datasource", "id": "prometheus", "name": "Prometheus", "version": "1.0.0"},
            *({"type": "panel", "id": kind, "name": kind, "version": ""} for kind in kinds),
        ],
    }
    text = (
        dashboard_text(document | inputs)
        .replace("${datasource:queryparam}&", "")
        .replace("?${datasource:queryparam}", "")
    )
    return text.replace("${datasource}", f"${{{_INPUT}}}")


def document_of(
    dashboard: Dashboard, settings: RuleSettings, source: DataSource = PROVISIONED, views: Collection[View] = _VIEWS
) -> dict[str, Any]:
    """Return *dashboard* as the document that Grafana loads. It opens on *source*, or else on the first by name.

    It links only to the dashboards of *views*.
    """
    # Do not restrict queries to the configured clusters: the viewer selects the cluster.
    free = replace(settings.dialect, clusters=())
    placed = list(_placed(dashboard.rows))
    written = core.Dashboard(
        title=dashboard.title,
        description=f"{dashboard.description} Generated by `outrider build`; changes made here are lost.",
        uid=dashboard.uid,
        tags=list(_TAGS),
        editable=False,
        graphTooltip=core.GRAPH_TOOLTIP_MODE_SHARED_CROSSHAIR,
        refresh="10s",
        schemaVersion=SCHEMA_VERSION,
        time=core.Time("now-1h", "now"),
        timezone="browser",
        templating=core.Templating([_datasource_choice(), *(_choice(each, free) for each in _there(dashboard, free))]),
        links=[*_ways(dashboard, free, views), *_links(settings.links)],
        panels=[_written(part, number, place, settings, free) for number, part, place in placed],
    ).to_json_data()
    document = json.loads(json.dumps(written, cls=DashboardEncoder))
    document["annotations"] = {"list": [_note(note, free) for note in dashboard.notes]}
    panels = {number: _linking_to(views, part) for number, part, _ in placed if isinstance(part, Panel)}
    made = {number: shape(panel, settings, free) for number, panel in panels.items()}
    document = modernized(document, made)
    document["templating"]["list"][0]["current"] = {"text": source.name, "value": source.uid}
    return document


def dashboard_text(document: dict[str, Any]) -> str:
    """Return the content of a dashboard's file."""
    return json.dumps(document, indent=2, sort_keys=True, ensure_ascii=False) + "\n"


def _linking_to(views: Collection[View], panel: Panel) -> Panel:
    """Return *panel* without its links to dashboards outside *views*."""
    leads = tuple(lead for lead in panel.leads if lead.view in views)
    # A new panel checks all its queries again.
    return panel if leads == panel.leads else replace(panel, leads=leads)


def _there(dashboard: Dashboard, dialect: Dialect) -> Iterator[Choice]:
    """Yield the variables whose labels exist on the targets."""
    for choice in dashboard.choices:
        if dialect.label(choice.label) and not (choice.label == ROLE and dialect.tells_roles_otherwise):
            yield choice


def _placed(rows: tuple[Row, ...]) -> Iterator[tuple[int, Row | Panel, core.GridPos]]:
    """Yield each row and panel with its ID and grid position. Rows are numbered from 1 in reading order."""
    top = 0
    for number, row in enumerate(rows, start=1):
        yield number, row, core.GridPos(_ROW_HEIGHT, GRID_WIDTH, 0, top)
        top += _ROW_HEIGHT
        left, tallest = 0, 0
        for panel in row.panels:
            if left + panel.width > GRID_WIDTH:
                top, left, tallest = top + tallest, 0, 0
            yield panel_id(panel.title), panel, core.GridPos(panel.height, panel.width, left, top)
            left, tallest = left + panel.width, max(tallest, panel.height)
        top += tallest


def _written(
    part: Row | Panel, number: int, place: core.GridPos, settings: RuleSettings, dialect: Dialect
) -> core.Panel | core.RowPanel:
    if isinstance(part, Row):
        return core.RowPanel(title=part.heading, id=number, gridPos=place)
    targets = [
        core.Target(
            expr=query(part, series, settings, dialect),
            legendFormat=legend(series.legend, dialect),
            refId=ref_id(place),
        )
        for place, series in enumerate(part.series)
    ]
    return _class_of(part.kind)(
        title=part.title, description=part.description, id=number, gridPos=place, targets=targets, dataSource=DATASOURCE
    )


def _class_of(kind: PanelKind) -> Any:
    """A constant would make `check` import grafanalib, although it only reads the queries."""
    classes = {
        PanelKind.STAT: core.Stat,
        PanelKind.TIMESERIES: core.TimeSeries,
        PanelKind.STATE_TIMELINE: core.StateTimeline,
        PanelKind.TABLE: core.Table,
        PanelKind.BAR_GAUGE: core.BarGauge,
    }
    return classes[kind]


def _datasource_choice() -> core.Template:
    return core.Template(name="datasource", label="Data source", type="datasource", query="prometheus", default=None)


def _choice(choice: Choice, dialect: Dialect) -> core.Template:
    return core.Template(
        name=choice.name,
        label=choice.title,
        query=f"label_values({dialect.expression(choice.series)}, {dialect.label(choice.label)})",
        dataSource=DATASOURCE,
        # Each refresh moves the time range. If the variable's query then failed, Grafana would drop the selection.
        refresh=core.REFRESH_ON_DASHBOARD_LOAD,
        sort=core.SORT_ASC,
        includeAll=choice.has_all,
        multi=choice.has_all,
        hide=core.HIDE_VARIABLE if choice.is_hidden else core.SHOW,
    )


def _ways(dashboard: Dashboard, dialect: Dialect, views: Collection[View]) -> Iterator[core.DashboardLink]:
    """Yield a link to each other dashboard, with the data source, the time range and identically defined variables.

    A link by tag would pass every variable by name. But `instance` is a server on one dashboard and a client on
    another, and the fleet's "All" clusters matches nothing on a single-cluster dashboard.
    """
    for other in DASHBOARDS:
        if other is not dashboard and other.view in views:
            same = [choice.name for choice in _there(dashboard, dialect) if choice in other.choices]
            passed = "&".join(f"${{{name}:queryparam}}" for name in ("datasource", *same))
            yield core.DashboardLink(title=other.view.name, type="link", uri=f"/d/{other.uid}?{passed}")


def _links(links: Links) -> Iterator[core.DashboardLink]:
    if links.runbook_base_url.startswith(("http://", "https://")):
        yield core.DashboardLink(title="Runbooks", type="link", uri=links.runbook_base_url, targetBlank=True)


def _note(note: Note, dialect: Dialect) -> dict[str, Any]:
    return {
        "name": note.name,
        "datasource": DATASOURCE,
        "enable": True,
        "expr": dialect.expression(note.expr),
        "iconColor": note.color.value,
        "step": NOTE_STEP,
        "tagKeys": dialect.label(note.tag) or note.tag,
        "textFormat": legend(note.text, dialect),
        "titleFormat": legend(note.title, dialect),
        "useValueForTime": note.is_timestamp,
    }
