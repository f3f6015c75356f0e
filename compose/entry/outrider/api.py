"""The supported Python API: load the settings, add your own alerts and panels, build the files. See compose/PYTHON.md.

Your alerts and panels get files of their own, so `outrider build` and `outrider check` work as they do without them.
"""

import json
import os
import re
import tempfile
import warnings
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

import promql_parser

from alert_rules.dialect import CLUSTER, INCIDENT
from alert_rules.output.yaml_files import to_yaml
from alert_rules.promql import QueryError, resolve
from alert_rules.settings import RuleSettings
from alert_rules.views import View, dashboard_link
from compose.builder import generate
from compose.builder.fitness import refusal
from compose.settings import file as settings_file
from compose.settings.file import Settings
from compose.settings.yaml_reader import SettingsError
from dashboards import panel as drawn
from dashboards import selecting
from dashboards.render import FOLDER, document_of
from telemetry.catalogue.metric import Unit
from telemetry.scrape.duration import format_duration, parse_duration

__all__ = ["Alert", "Panel", "Settings", "SettingsError", "build", "load_settings"]

_RULES_FILE = "rules/custom.yml"
_VIEW = View("outrider-custom", "Outrider: custom", ("cluster", "region"))
_NAME = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]*")
_MISSPELT = re.compile(r"unknown metric '(?:nomad_|outrider[_:])[^;]*")


@dataclass(frozen=True, kw_only=True)
class Panel:
    """A graph on the dashboard "Outrider: custom". Raises SettingsError for a value that cannot work."""

    title: str
    expr: str
    legend: str = "__auto"
    unit: str = "short"
    description: str = ""

    def __post_init__(self) -> None:
        if not self.title:
            raise SettingsError(f"the panel with the query {self.expr!r} has no title; give it one")
        _check_query(f"panel {self.title!r}", re.sub(r"\$__(rate_interval|interval|range)\b", "1m", self.expr))


@dataclass(frozen=True, kw_only=True)
class Alert:
    """An alert that is notified like Outrider's own alerts. Raises SettingsError for a value that cannot work."""

    name: str
    expr: str
    severity: Literal["critical", "warning", "info"]
    summary: str
    description: str = ""
    pending_for: str = "0s"
    labels: Mapping[str, str] = field(default_factory=dict)
    runbook_url: str = ""
    panel: Panel | None = None

    def __post_init__(self) -> None:
        place = f"alert {self.name!r}"
        if not _NAME.fullmatch(self.name) or self.name.startswith(("Nomad", "Outrider", "Watchdog")):
            raise SettingsError(
                f"{place}: use letters, digits and _ in the name, and do not begin it with Nomad, Outrider or Watchdog"
            )
        if self.severity not in {"critical", "warning", "info"}:
            raise SettingsError(f"{place}: severity is {self.severity!r}; choose critical, warning or info")
        for label in self.labels:
            if not _NAME.fullmatch(label) or label in {"alertname", "severity", INCIDENT}:
                raise SettingsError(f"{place}: the label name {label!r} is invalid or reserved; choose another name")
        try:
            parse_duration(str(self.pending_for))
        except ValueError:
            raise SettingsError(
                f'{place}: pending_for is {self.pending_for!r}; write a duration such as "5m"'
            ) from None
        _check_query(place, self.expr)


def load_settings(path: str | os.PathLike[str]) -> Settings:
    """Read outrider.yaml; raises SettingsError with the file, the line and the remedy."""
    return settings_file.load_settings(Path(path))


def build(
    settings: Settings, out: str | os.PathLike[str], *, alerts: Iterable[Alert] = (), panels: Iterable[Panel] = ()
) -> list[Path]:
    """Write the files of `outrider build`, your rule file and your dashboard below *out*, and return their paths.

    Writes all files or none. Raises SettingsError if something cannot work, and OSError if a file cannot be written.
    """
    if reason := refusal(settings):
        raise SettingsError(reason)
    own = list(alerts)
    graphs = list(dict.fromkeys([*(each.panel for each in own if each.panel), *panels]))
    for kind, names in (("alerts", [each.name for each in own]), ("panels", [each.title for each in graphs])):
        if twice := [name for name, count in Counter(names).items() if count > 1]:
            raise SettingsError(f"two {kind} are called {twice[0]!r}; rename one")
    # Both files are written also when they are empty, so that what you remove is gone from them.
    files = generate.artefacts(settings) | {
        _RULES_FILE: _rule_file(own, settings.rules),
        f"{FOLDER}/{_VIEW.uid}.json": _dashboard(graphs, settings.rules),
    }
    # Prometheus refuses all rule files if one has a fault.
    with tempfile.TemporaryDirectory() as scratch:
        verdict = generate.check_rules(*generate.write({_RULES_FILE: files[_RULES_FILE]}, Path(scratch)))
    if verdict.passed is False:
        raise SettingsError(f"Prometheus would refuse your alerts: {verdict.output.replace(f'{scratch}/', '')}")
    return generate.write(dict(sorted(files.items())), Path(out))


def _check_query(place: str, expr: str) -> None:
    """Raise SettingsError unless *expr* is PromQL. Warn of a metric that looks like Nomad's or ours, and is unknown."""
    try:
        promql_parser.parse(expr)
        resolve(expr)
    except QueryError as error:
        for problem in _MISSPELT.findall(str(error)):
            warnings.warn(f"{place}: {problem}", stacklevel=4)
    except ValueError as error:
        raise SettingsError(f"{place}: expr {expr!r} is not valid PromQL: {error}") from None


def _rule_file(alerts: Sequence[Alert], settings: RuleSettings) -> str:
    interval = format_duration(settings.times.evaluation_interval_seconds)
    group = {"name": "custom", "interval": interval, "rules": [_rule(alert, settings) for alert in alerts]}
    return to_yaml({"groups": [group] if alerts else []})


def _rule(alert: Alert, settings: RuleSettings) -> dict[str, Any]:
    labels = {"severity": alert.severity, **settings.alert_labels}
    if (cluster := settings.dialect.label(CLUSTER)) and len(settings.clusters) == 1:
        # Routes and notifications need the cluster, which an application's own metrics may lack.
        labels[cluster] = f"{{{{ or $labels.{cluster} {json.dumps(settings.cluster, ensure_ascii=False)} }}}}"
    annotations = {"summary": alert.summary, "description": alert.description, "runbook_url": alert.runbook_url}
    if alert.panel and (address := settings.links.dashboard_url):
        annotations["dashboard"] = dashboard_link(
            _VIEW, address, _labels_of(alert), settings.dialect, alert.panel.title
        )
    return {
        "alert": alert.name,
        "expr": alert.expr,
        "for": format_duration(parse_duration(alert.pending_for)),
        "labels": {name: str(value) for name, value in (labels | dict(alert.labels)).items()},
        "annotations": {name: text for name, text in annotations.items() if text},
    }


def _labels_of(alert: Alert) -> frozenset[str]:
    """Return the labels that every series of *alert* has; none if it reads a metric that the catalogue lacks."""
    try:
        return resolve(alert.expr).shape.labels
    except QueryError:
        return frozenset()


def _dashboard(panels: Sequence[Panel], settings: RuleSettings) -> str:
    # Our own panels take only metrics of the catalogue. So each is laid out with a constant, and gets its query after.
    constant = (drawn.Series("vector(0)", "value"),)
    laid_out = tuple(
        drawn.Panel(
            title=each.title, description=each.description, series=constant, unit=Unit.COUNT, width=12, height=8
        )
        for each in panels
    )
    board = drawn.Dashboard(
        view=_VIEW,
        description="Your own panels.",
        choices=(selecting.CLUSTER, selecting.REGION),
        notes=(selecting.ALERTS_NOTE,),
        rows=(drawn.Row("Panels", laid_out),),
    )
    document = document_of(board, settings)
    for panel, written in zip(panels, document["panels"][1:], strict=True):
        written["targets"][0] |= {"expr": panel.expr, "legendFormat": panel.legend}
        written["fieldConfig"]["defaults"]["unit"] = panel.unit
    return json.dumps(document, indent=2, sort_keys=True, ensure_ascii=False) + "\n"
