"""The addresses of the dashboards and of their panels, as alerts and runbooks link to them.

They are here and not beside the dashboards because the rules carry them as annotations. The dashboards take their uids
from here, so that every link leads somewhere.
"""

import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from urllib.parse import urlencode

from alert_rules.queries.dialect import Dialect
from alert_rules.texts.panel_numbers import PANEL_NUMBERS

_PAGE = "/d/"


@dataclass(frozen=True, slots=True)
class View:
    """The address of a dashboard: *uid* is what Grafana keeps it under, *variables* are those that a link may fill.

    *title* is what it is called there.
    """

    uid: str
    title: str
    variables: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """What it is called among ours: the title without the word that all begin with."""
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
"""Pages whose first screen holds what their alerts are about; of the others an alert opens its panel."""


@dataclass(frozen=True, slots=True)
class On:
    """A panel by its title, on *dashboard*."""

    dashboard: View
    title: str


@dataclass(frozen=True, slots=True)
class Also:
    """Panels of one dashboard beside those of an alert; *shown* is what they tell about it, as a sentence ends."""

    dashboard: View
    titles: tuple[str, ...]
    shown: str


_ROWS_MAX = 1_000
"""Below stand the numbers of rows."""


def panel_id(title: str) -> int:
    """Return the number of the panel *title* on its dashboard. It stays when panels move or are renamed."""
    return PANEL_NUMBERS.get(title) or _ROWS_MAX + zlib.crc32(title.encode()) % 1_000_000


def dashboard_link(view: View, address: str, labels: frozenset[str], dialect: Dialect, panel: str = "") -> str:
    """Return the template of the address that an alert opens; *labels* are those it surely has, *panel* is a title.

    *address* is what the settings say: where it is that of a dashboard of ours, `https://grafana/d/outrider-cluster`,
    *view* takes its place, with variables. Any other page of an operator stays as it is.
    """
    if not _is_ours(address):
        return address
    grafana = address.partition(_PAGE)[0]
    shown = [f"viewPanel={panel_id(panel)}"] if panel and view not in READ_WHOLE else []
    query = "&".join([*_variable_parameters(view, labels, dialect), *shown])
    return f"{grafana}{_PAGE}{view.uid}{f'?{query}' if query else ''}"


def dashboard_address(view: View, address: str, labels: Mapping[str, str]) -> str:
    """Return the address of *view* for an alert with these *labels*."""
    query = urlencode({f"var-{name}": labels[label_of(name)] for name in view.variables if label_of(name) in labels})
    return f"{address.partition(_PAGE)[0]}{_PAGE}{view.uid}?{query}" if _is_ours(address) else address


def panel_annotations(view: View, address: str, panel: str) -> dict[str, str]:
    """Return the annotations by which Grafana's own alerting pages link to *panel* of *view*.

    None where *address* is a page that is no dashboard of ours: that Grafana may not have them.
    Source: Grafana, "Annotate alert rules": `__dashboardUid__` and `__panelId__`.
    """
    if not panel or (address and not _is_ours(address)):
        return {}
    return {"__dashboardUid__": view.uid, "__panelId__": str(panel_id(panel))}


def _is_ours(address: str) -> bool:
    """Say whether *address* is that of a dashboard of ours, and no page of the operator's own."""
    _, found, page = address.partition(_PAGE)
    return bool(found) and page.split("/")[0].split("?")[0] in _UIDS


def _variable_parameters(view: View, labels: frozenset[str], dialect: Dialect) -> Iterator[str]:
    for name in view.variables:
        label = label_of(name)
        if label in labels and dialect.label(label):
            # A name may hold signs that mean something in an address; `urlquery` is of Go's templates.
            yield f"var-{name}={{{{ $labels.{dialect.label(label)} | urlquery }}}}"


def label_of(variable: str) -> str:
    """Return the label that fills *variable*: `job` is Prometheus' own, so a Nomad job's name is in `exported_job`."""
    return "exported_job" if variable == "job" else variable


_UIDS = frozenset(view.uid for view in (FLEET, CLUSTER, RAFT, SCHEDULER, CLIENTS, JOBS, JOB, TELEMETRY, REVIEW))
