"""The first screen of each dashboard agrees with the pager, as the preview draws it from a real Prometheus.

Each scenario is a cluster with the series of a healthy real Nomad. Where `serve` has an alert, nothing else has
changed: the measurements are at their most misleading.
"""

import gzip
import json
import re
from functools import cache
from typing import NamedTuple

import pytest

from alert_rules.alerts import SPECS
from alert_rules.choices.settings import SHIPPED, Severity
from alert_rules.texts import views
from dashboards.banner import CRITICAL_ALERTS
from dashboards.panel import Color
from dashboards.preview import widgets
from dashboards.preview.asking import ask
from dashboards.preview.fields import css, value_color
from dashboards.preview.model import read_board
from dashboards.preview.times import Range
from dashboards.render import DASHBOARDS, document_of
from telemetry.alerting.alerts import BY_NAME as OF_SERVE
from telemetry.apis.prometheus_api import Prometheus
from tests.bench.dashboards_bench import prometheus_on
from tests.dashboards import recording
from tests.dashboards.test_render import FIRST_SCREEN
from tests.tools import find_or_explain

PROMETHEUSES, ABSENT = find_or_explain("prometheus")
PROMTOOLS, _ = find_or_explain("promtool")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMETHEUSES, reason=ABSENT)]

RED, GREEN, GREY = (css(color.value) for color in (Color.BAD, Color.GOOD, Color.UNKNOWN))
BLUE = css(Color.PLAIN.value)
DOCUMENTS = {board.view: document_of(board, SHIPPED) for board in DASHBOARDS}
RECORDING = json.loads(gzip.decompress(recording.FILE.read_bytes()))
NOW = RECORDING["moments"]["healthy"]
PAGING = [spec for spec in SPECS if spec.severity is Severity.CRITICAL]
SENDERS = {"serve": "outrider_alert_firing", "rules": "ALERTS"}
PAGES = [(spec, sender) for spec in PAGING for sender in SENDERS if sender == "rules" or spec.alert in OF_SERVE]
TITLES = {
    "NomadQuorumLost": "Quorum lost",
    "NomadNoLeader": "No leader",
    "NomadTwoLeaders": "Two leaders",
    "NomadConnectionsBlocked": "Nomad accepts no new connections",
    "NomadZoneDown": "Zone a is down",
    "NomadManyClientsDown": "Many clients are down",
    "NomadKeyringBroken": "Server s1 is missing a root key",
    "NomadCertificateAlmostExpired": "Certificate of s1 runs out",
    "NomadClusterReplaced": "Nomad has lost its data",
    "OutriderBlind": "OutriderBlind",
    "NomadJobDown": "web is down",
}
SUBJECTS = {
    "serve": {"zone": "a", "server": "s1", "agent": "s1", "instance": "exporter"},
    "rules": {"datacenter": "a", "server": "s1", "instance": "s1"},
}
OF_RULES_ONLY = (views.CLUSTER, views.RAFT, views.SCHEDULER)
WITHOUT_LABELS = ""
"""The cluster whose targets have no labels `cluster`, `region` and `role`."""
GRAFANAS_SCRAPE_SECONDS = 15
"""The scrape interval that a data source assumes by default."""


def healthy():
    """Yield the labels and the value of each series of the healthy cluster."""
    step = (NOW - RECORDING["start"]) // recording.STEP_SECONDS
    for labels, values in RECORDING["series"]:
        if labels["__name__"] == "outrider:failure_tolerance":
            # With the scene's slow Raft timers, autopilot doubts a healthy follower every few seconds.
            yield labels, max(filter(None, values[: step + 1]), key=float)
        elif values[step] is not None and "cluster" in labels:
            yield labels, values[step]


def seen_by_rules(alert):
    """Yield the healthy cluster, but without a leader if the rule of *alert* needs that."""
    is_leaderless = alert in {"NomadQuorumLost", "NomadNoLeader"}
    for labels, value in healthy():
        if is_leaderless and labels["__name__"] == "outrider:leader_signals":
            yield labels, 0
        elif not (is_leaderless and labels["__name__"] in {"outrider:leader", "outrider:leader_heard"}):
            yield labels, value


def needs_serve(labels):
    name = labels["__name__"]
    return labels.get("role") == "exporter" or name.startswith(("outrider_", "outrider:own_", "outrider:nodes_"))


def samples():
    """Yield the cluster, labels, value and time of each sample."""
    for spec, sender in PAGES:
        alert = {"__name__": SENDERS[sender], "alertname": spec.alert, "severity": "critical", "region": "global"}
        alert |= SUBJECTS[sender]
        if sender == "rules":
            alert["alertstate"] = "firing"
        if spec.dashboard is views.JOB:
            alert |= {"namespace": "default", "exported_job": "web"}
        title = {"__name__": "outrider_page", "title": TITLES[spec.alert]}
        title |= {name: alert[name] for name in ("region", "namespace", "exported_job") if name in alert}
        found = [*healthy(), (alert, 1), (title, 1)] if sender == "serve" else [*seen_by_rules(spec.alert), (alert, 1)]
        for labels, value in found:
            yield f"{spec.alert}-{sender}", labels, value, NOW - 30
    blind = {"__name__": "outrider_jobs_blind", "instance": "exporter", "region": "global", "reason": "denied"}
    yield "serve-blind", blind, 1, NOW - 30
    for labels, value in healthy():
        if labels["__name__"].startswith("nomad_raft_replication_"):
            yield "healthy", labels, float(value) / 2, NOW - 50  # A mean needs two samples.
        yield "healthy", labels, value, NOW - 30
        if labels["__name__"] != "outrider_pages":
            yield "serve-blind", labels, value, NOW - 30
        if not needs_serve(labels):
            yield "serve-down", labels, value, NOW - 30
        elif labels["__name__"] == "up":
            yield "serve-down", labels, 0, NOW - 30
    minute = 60 // recording.STEP_SECONDS
    for labels, values in RECORDING["series"]:
        for step in (minute // 2, minute // 2 + minute):
            if values[step] is not None and "cluster" in labels and not needs_serve(labels):
                at = RECORDING["start"] + step * recording.STEP_SECONDS
                yield "rules-only", labels, values[step], at
                yield WITHOUT_LABELS, labels, values[step], at


def line(cluster, labels, value, at):
    own = {name: text for name, text in labels.items() if name != "__name__"} | {"cluster": cluster}
    if cluster == WITHOUT_LABELS:
        own = {name: text for name, text in own.items() if name not in {"cluster", "region", "role"}}
    text = ",".join(f"{name}={json.dumps(text, ensure_ascii=False)}" for name, text in own.items())
    return f"{labels['__name__']}{{{text}}} {value} {at}\n"


class Screen(NamedTuple):
    """The panels by title, in reading order, and the alerts that are marked on them."""

    panels: dict
    marks: set

    def tiles(self, title):
        """Return the text and the color of each tile of a stat."""
        shown = self.panels[title]
        drawn = widgets.stat(shown.panel, shown.series, lambda url, _: url)
        return [(text, color) for color, text in re.findall(r'background:(#\w+).*?stat-value">(.*?)<', drawn)]

    def rows(self, title):
        """Return the text and the color of each cell of a table."""
        shown = self.panels[title]
        drawn = widgets.table(shown.panel, shown.series, lambda url, _: url)
        cell = re.compile(r'<td[^>]*style="(?:color:(#\w+))?">(?:<a [^>]*>)*(.*?)<')
        return [[(text, color) for color, text in cell.findall(row)] for row in drawn.split("<tr>")[2:]]

    def bars(self, title):
        """Return the present color of each bar of a timeline."""
        return {each.name: value_color(each.result.last, each.config) for each in self.panels[title].series}

    def green(self):
        """Return the titles of the stats and tables that have something green."""
        found = set()
        for title, shown in self.panels.items():
            kind = shown.panel.kind.value
            values = self.tiles(title) if kind == "stat" else []
            if kind == "table":
                values = [cell for row in self.rows(title) for cell in row]
            if any(color == GREEN for _, color in values):
                found.add(title)
        return found


@pytest.fixture(scope="module")
def screen(tmp_path_factory):
    """A function that opens a dashboard for a cluster. It draws the first screen, one panel, or everything."""
    folder = tmp_path_factory.mktemp("screens")
    (folder / "samples").write_text("".join(line(*sample) for sample in samples()) + "# EOF\n", "utf-8")
    made = PROMTOOLS[0].run(
        "tsdb", "create-blocks-from", "openmetrics", str(folder / "samples"), str(folder / "blocks")
    )
    assert 0 == made.returncode, made.stderr
    with prometheus_on(PROMETHEUSES[-1], folder / "blocks", folder) as (port, _):
        prometheus = Prometheus(f"http://127.0.0.1:{port}", timeout_seconds=60)

        @cache
        def opened(view, cluster, *, panel_id=None, rows=FIRST_SCREEN):
            def is_drawn(panel):
                return panel["id"] == panel_id if panel_id else panel["gridPos"]["y"] < rows

            document = DOCUMENTS[view] | {"panels": list(filter(is_drawn, DOCUMENTS[view]["panels"]))}
            if cluster == WITHOUT_LABELS:
                # The variable must find no value, as in a Prometheus that has only this cluster.
                only = 'label_values(outrider:servers_expected{cluster=\\"\\"},'
                document = json.loads(json.dumps(document).replace("label_values(outrider:servers_expected,", only))
            variables = {"cluster": [cluster], "namespace": ["default"], "job": ["web"]}
            board = read_board(view.uid, json.dumps(document))
            page = ask(prometheus, board, Range(NOW - 60, NOW, "", ""), variables, GRAFANAS_SCRAPE_SECONDS)
            panels = {shown.panel.title: shown for _, section in page.sections for shown in section}
            assert [] == [*page.errors, *(shown.error for shown in panels.values() if shown.error)]
            return Screen(panels, {mark.title for mark in page.marks})

        yield opened


def first_tiles(screen, view, cluster):
    """Return the tiles of the dashboard's first panel."""
    first = next(panel for panel in DOCUMENTS[view]["panels"] if panel["type"] != "row")
    return screen(view, cluster, panel_id=first["id"]).tiles(CRITICAL_ALERTS)


each_page = pytest.mark.parametrize(("spec", "sender"), PAGES, ids=lambda each: getattr(each, "alert", each))
each_sender = pytest.mark.parametrize("sender", SENDERS)


@each_page
def test_a_page_is_the_first_thing_on_its_dashboard_and_on_the_overviews(screen, spec, sender):
    """Prometheus stores no titles, so an alert of its rules has one only if that is always the same."""
    has_title = sender == "serve" or (spec.alert in OF_SERVE and not OF_SERVE[spec.alert].subject)

    for view in (spec.dashboard, views.CLUSTER, views.FLEET):
        assert [(TITLES[spec.alert] if has_title else spec.alert, RED)] == first_tiles(
            screen, view, f"{spec.alert}-{sender}"
        ), view.uid


@pytest.mark.parametrize(
    ("spec", "sender"),
    [(spec, sender) for spec, sender in PAGES if spec.dashboard not in views.READ_WHOLE],
    ids=lambda each: getattr(each, "alert", each),
)
def test_the_panel_that_a_page_opens_alone_shows_it(screen, spec, sender):
    """A timeline has a red bar, beside its green ones. A graph has no color of its own, and gets a red area."""
    title = spec.all_panels[0].title

    alone = screen(spec.dashboard, f"{spec.alert}-{sender}", panel_id=views.panel_id(title))

    assert spec.alert in alone.marks
    if alone.panels[title].panel.kind.value != "timeseries":
        assert RED == alone.bars(title).get(spec.alert)


@each_sender
def test_nothing_is_green_during_a_lost_quorum(screen, sender):
    cluster, fleet = (screen(view, f"NomadQuorumLost-{sender}") for view in (views.CLUSTER, views.FLEET))

    assert [("no quorum", RED)] == cluster.tiles("Failures tolerated")
    assert [("no leader", RED)] == cluster.tiles("Leader")
    assert RED == cluster.bars("Server state")["NomadQuorumLost"]
    assert set() == cluster.green()
    assert ("no quorum", RED) in fleet.rows("Region status")[0]
    assert {"Warning alerts"} == fleet.green()


@each_sender
@pytest.mark.parametrize(
    ("alert", "view", "title", "text"),
    [
        ("NomadNoLeader", views.CLUSTER, "Leader", "no leader"),
        ("NomadNoLeader", views.CLUSTER, "Failures tolerated", "no quorum"),
        ("NomadNoLeader", views.FLEET, "Regions without a leader", "1"),
        ("NomadTwoLeaders", views.CLUSTER, "Leader", "two leaders"),
    ],
)
def test_the_tile_about_the_subject_of_a_page_is_red(screen, sender, alert, view, title, text):
    assert [(text, RED)] == screen(view, f"{alert}-{sender}", panel_id=views.panel_id(title)).tiles(title)


@each_sender
@pytest.mark.parametrize("alert", ["NomadManyClientsDown", "NomadZoneDown"])
def test_no_tile_about_clients_is_green_while_they_page(screen, sender, alert):
    assert set() == screen(views.CLIENTS, f"{alert}-{sender}").green()


@each_sender
def test_a_job_that_pages_leads_the_table_and_is_nowhere_green(screen, sender):
    """All its allocations run, as when a check fails."""
    jobs, job = (screen(view, f"NomadJobDown-{sender}") for view in (views.JOBS, views.JOB))
    first, second, *_ = jobs.rows("Jobs")

    assert ["default", "web"] == [text for text, _ in first[:2]]
    assert (("firing", RED), ("-", GREY)) == (first[3], second[3])
    assert [CRITICAL_ALERTS, "Jobs down"] == list(jobs.panels)[:2]
    assert [("1", RED)] == jobs.tiles("Jobs down")
    assert [("3", BLUE), ("3", BLUE), ("down", RED)] == job.tiles("Running allocations")
    assert "no failure" == second[2][0]
    assert (set(), set()) == (jobs.green(), job.green())


@pytest.mark.parametrize("view", DOCUMENTS, ids=lambda view: view.uid)
def test_no_page_is_green_only_while_serve_could_page(screen, view):
    assert [("none", GREEN)] == first_tiles(screen, view, "healthy")
    for cluster in ("serve-down", "serve-blind"):
        assert [("unknown: serve is down or cannot read Nomad", GREY)] == first_tiles(screen, view, cluster)


@pytest.mark.parametrize("cluster", ["serve-down", "serve-blind", "rules-only"])
def test_jobs_that_no_serve_sees_are_grey(screen, cluster):
    jobs, job = (screen(view, cluster) for view in (views.JOBS, views.JOB))

    assert {("unknown", GREY)} == {row[2] for row in jobs.rows("Jobs")}
    assert [("no data", GREY)] == jobs.tiles("Jobs down")
    assert [("3", BLUE), ("3", BLUE), ("unknown", GREY)] == job.tiles("Running allocations")
    assert (set(), set()) == (jobs.green(), job.green())


def test_a_stat_without_data_is_grey():
    """Grafana gives it the color of the lowest step."""
    stats = [panel for document in DOCUMENTS.values() for panel in document["panels"] if panel["type"] == "stat"]

    assert {"gray"} == {panel["fieldConfig"]["defaults"]["thresholds"]["steps"][0]["color"] for panel in stats}


def test_the_healthy_cluster_reads_as_it_was_set_up(screen):
    """The scene runs three servers of one version, and two clients."""
    followers = screen(views.RAFT, "healthy", rows=99).panels["Heartbeat latency by follower"].series
    cluster = screen(views.CLUSTER, "healthy")
    [(leader, _)] = cluster.tiles("Leader")
    [versions] = screen(views.FLEET, "healthy").rows("Server versions by region")

    assert ["server-1", "server-2", "server-3"] == sorted([leader, *(each.name for each in followers)])
    assert [("1", GREEN)] == cluster.tiles("Failures tolerated")
    assert re.fullmatch(r"\d+\.\d+\.\d+ 3", " ".join(text for text, _ in versions[2:]))
    assert [("3", BLUE), ("3", BLUE)] == screen(views.JOB, "healthy").tiles("Running allocations")


@pytest.mark.parametrize("view", OF_RULES_ONLY, ids=lambda view: view.uid)
def test_rules_alone_fill_the_dashboards_at_60_s_scrapes(screen, view):
    """A panel is empty only if its event has not happened, or if it says what it needs."""
    panels = screen(view, "rules-only", rows=99).panels
    empty = {title: shown.panel.defaults["noValue"] for title, shown in panels.items() if not shown.series}

    assert [("none", GREEN)] == first_tiles(screen, view, "rules-only")
    assert {} == {title: text for title, text in empty.items() if not text.startswith(("none", "needs"))}
    if view is views.SCHEDULER:
        assert ["in progress", "completed per second"] == [each.name for each in panels["Evaluation throughput"].series]


@pytest.mark.parametrize("view", OF_RULES_ONLY, ids=lambda view: view.uid)
def test_targets_without_labels_fill_the_same_panels(screen, view):
    def drawn(cluster):
        panels = screen(view, cluster, rows=99).panels
        return {title: sorted(each.name for each in shown.series) for title, shown in panels.items()}

    assert drawn("rules-only") == drawn(WITHOUT_LABELS)


@pytest.mark.parametrize("view", DOCUMENTS, ids=lambda view: view.uid)
def test_no_tile_is_blank_without_data(screen, view):
    empty = screen(view, "no-such-cluster")

    for title, shown in empty.panels.items():
        if shown.panel.options.get("textMode") == "name":
            assert [("no data", GREY)] == empty.tiles(title), title
