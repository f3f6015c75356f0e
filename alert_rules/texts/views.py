"""The dashboard and panel URLs that alerts and runbooks link to.

They are defined here because the rules carry them as annotations. The dashboards take their UIDs from this module, so
every link resolves.
"""

import zlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from urllib.parse import urlencode

from alert_rules.queries.dialect import Dialect
from alert_rules.texts.panel_numbers import PANEL_NUMBERS

_PAGE = "/d/"


@dataclass(frozen=True, slots=True)
class View:
    """A dashboard's Grafana *uid* and *title*, and the *variables* that a link may set."""

    uid: str
    title: str
    variables: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The short name: the title without the "Outrider: " prefix."""
        words = self.title.partition(": ")[2] or self.title
        return words[0].upper() + words[1:]


FLEET = View("outrider-fleet", "Outrider: fleet", ("cluster",))
CLUSTER = View("outrider-cluster", "Outrider: cluster overview", ("cluster", "region"))
RAFT = View("outrider-raft", "Outrider: Raft & quorum", ("cluster", "region", "instance"))
SCHEDULER = View("outrider-scheduler", "Outrider: scheduler & heartbeats", ("cluster", "region"))
CLIENTS = View("outrider-clients", "Outrider: clients & work", ("cluster", "region", "instance"))
JOBS = View("outrider-jobs", "Outrider: jobs", ("cluster", "region"))
JOB = View("outrider-job", "Outrider: job", ("cluster", "region", "namespace", "job"))
TELEMETRY = View("outrider-telemetry", "Outrider: telemetry health", ("cluster", "instance"))
REVIEW = View("outrider-review", "Outrider: fault review", ("cluster", "region"))

READ_WHOLE = frozenset({FLEET, CLUSTER, JOBS, JOB})
"""Dashboards that alerts open in full, because the first screen shows the problem. Other links open one panel."""


@dataclass(frozen=True, slots=True)
class On:
    """A panel by its title, on *dashboard*."""

    dashboard: View
    title: str


@dataclass(frozen=True, slots=True)
class Also:
    """Additional panels for an alert. *shown* completes the sentence "These panels show ..."."""

    dashboard: View
    titles: tuple[str, ...]
    shown: str


_ROWS_MAX = 1_000
"""IDs below this are reserved for rows."""


def panel_id(title: str) -> int:
    """Return the ID of the panel *title*. It does not change when panels move or are renamed."""
    return PANEL_NUMBERS.get(title) or _ROWS_MAX + zlib.crc32(title.encode()) % 1_000_000


def in_query(label: str) -> str:
    """Return the template for the value of *label* in a URL. Go's `urlquery` escapes special characters."""
    return f"{{{{ $labels.{label} | urlquery }}}}"


def dashboard_link(
    view: View,
    address: str,
    labels: frozenset[str],
    dialect: Dialect,
    panel: str = "",
    value_of: Callable[[str], str] = in_query,
) -> str:
    """Return the URL template for an alert's dashboard. *labels* are its guaranteed labels, and *panel* is a title.

    *address* comes from the settings. If it is one of our dashboards, such as `https://grafana/d/outrider-cluster`, the
    link opens *view* with its variables set. Any other address is returned unchanged.
    """
    if not _is_ours(address):
        return address
    grafana = address.partition(_PAGE)[0]
    shown = [f"viewPanel={panel_id(panel)}"] if panel and view not in READ_WHOLE else []
    query = "&".join([*_variable_parameters(view, labels, dialect, value_of), *shown])
    return f"{grafana}{_PAGE}{view.uid}{f'?{query}' if query else ''}"


def dashboard_address(view: View, address: str, labels: Mapping[str, str]) -> str:
    """Return the address of *view* for an alert with these *labels*."""
    query = urlencode({f"var-{name}": labels[label_of(name)] for name in view.variables if label_of(name) in labels})
    return f"{address.partition(_PAGE)[0]}{_PAGE}{view.uid}?{query}" if _is_ours(address) else address


def panel_annotations(view: View, address: str, panel: str) -> dict[str, str]:
    """Return the annotations with which Grafana's alerting pages link to *panel* of *view*.

    They are empty if *address* is set but is not one of our dashboards, because that Grafana may not have them. Source:
    Grafana, "Annotate alert rules": `__dashboardUid__` and `__panelId__`.
    """
    if not panel or (address and not _is_ours(address)):
        return {}
    return {"__dashboardUid__": view.uid, "__panelId__": str(panel_id(panel))}


def _is_ours(address: str) -> bool:
    """Return whether *address* points to one of our dashboards."""
    _, found, page = address.partition(_PAGE)
    return bool(found) and page.split("/")[0].split("?")[0] in _UIDS


def _variable_parameters(
    view: View, labels: frozenset[str], dialect: Dialect, value_of: Callable[[str], str]
) -> Iterator[str]:
    for name in view.variables:
        label = label_of(name)
        if label in labels and dialect.label(label):
            yield f"var-{name}={value_of(dialect.label(label))}"


def label_of(variable: str) -> str:
    """Return the label that fills *variable*: `job` is Prometheus' own, so a Nomad job's name is in `exported_job`."""
    return "exported_job" if variable == "job" else variable


_UIDS = frozenset(view.uid for view in (FLEET, CLUSTER, RAFT, SCHEDULER, CLIENTS, JOBS, JOB, TELEMETRY, REVIEW))
