"""Every panel through Grafana's own code, with what a real Prometheus answers about a recording of a real Nomad.

`make dashboards-scene` renews the recording; `scene.py` has its jobs and faults.
"""

import copy
import json
import re
from dataclasses import dataclass
from functools import cache
from urllib.parse import parse_qs, urlsplit

import pytest

from alert_rules.choices.settings import SHIPPED
from dashboards.preview.asking import ask
from dashboards.preview.model import read_board
from dashboards.preview.times import Range
from dashboards.render import DASHBOARDS, render
from tests.dashboards import grafana_data
from tests.dashboards.recording import CLUSTER, STEP_SECONDS, WITHOUT_EXPORTER, replayed
from tests.tools import find_or_explain

PROMETHEUSES, ABSENT = find_or_explain("prometheus")
PROMTOOLS, _ = find_or_explain("promtool")
pytestmark = [pytest.mark.proof, pytest.mark.timeout(900), pytest.mark.skipif(not PROMETHEUSES, reason=ABSENT)]

TEXTS = {board.uid: render(board, SHIPPED) for board in DASHBOARDS}
BOARDS = {uid: read_board(uid, text) for uid, text in TEXTS.items()}
HEALTHY, BROKEN, OUTAGE = MOMENTS = ("healthy", "jobs broken", "quorum lost")
JOBS, JOB = "outrider-jobs", "outrider-job"
PERMISSIVE = re.compile(r"0BSD|Apache-2.0|BlueOak-1.0.0|BSD-[23]-Clause|CC0-1.0|ISC|MIT|MPL-2.0|Unlicense|Zlib")
UNDECLARED = {"node_modules/fast-shallow-equal": "Unlicense", "node_modules/react-universal-interface": "Unlicense"}
"""Packages whose license is only in their file LICENSE."""


@dataclass(frozen=True)
class Opened:
    """A dashboard at a moment of the recording, with these variables chosen."""

    uid: str
    moment: str
    job: str = "web"
    cluster: str = CLUSTER
    namespace: str = ""

    @property
    def variables(self):
        namespace = self.namespace or ("default" if self.uid == JOB else "")
        return {"cluster": [self.cluster], "job": [self.job], "namespace": [namespace]}


PAGES = [
    *(Opened(uid, moment) for uid in BOARDS for moment in MOMENTS),
    *(Opened(JOBS, moment, cluster=WITHOUT_EXPORTER) for moment in MOMENTS),
    *(Opened(JOB, BROKEN, job) for job in ("api", "billing", "checkout", "import", "report", "search", "gone")),
    Opened(JOB, HEALTHY, cluster=WITHOUT_EXPORTER),
]


@pytest.fixture(scope="module")
def asked(tmp_path_factory):
    """A function that returns a page with the answers to its queries, variables and annotations."""
    with replayed(PROMETHEUSES[-1], PROMTOOLS[0], tmp_path_factory.mktemp("recording")) as (prometheus, start, moments):

        @cache
        def page(opened):
            shown = Range(start, moments[opened.moment], "", "")
            return ask(prometheus, BOARDS[opened.uid], shown, opened.variables, STEP_SECONDS)

        yield page


def answered(page):
    """Return the JSON of each panel of *page* with its results, by title."""
    panels = {panel["title"]: panel for panel in json.loads(TEXTS[page.board.uid])["panels"] if panel["type"] != "row"}
    shown = [each for _, section in page.sections for each in section]
    assert [] == [*page.errors, *(f"{each.panel.title}: {each.error}" for each in shown if each.error)]

    def result(series):
        points = [(at, str(value)) for at, value in series.result.points]
        return {"name": series.name, "labels": series.result.labels, "points": points}

    return {
        each.panel.title: {
            "panel": panels[each.panel.title],
            "results": [[result(one) for one in each.series if one.ref == query.ref] for query in each.panel.targets],
        }
        for each in shown
    }


@pytest.fixture(scope="module")
def shown(node, asked):
    """What Grafana makes of each panel of each of `PAGES`, by page and title."""
    panels = {(opened, title): each for opened in PAGES for title, each in answered(asked(opened)).items()}
    return dict(zip(panels, grafana_data.drawn(node, list(panels.values())), strict=True))


def cells(shown):
    for (opened, title), panel in shown.items():
        for row in panel["rows"]:
            yield from ((opened, title, cell) for cell in row.values())


def table(shown, opened, title, *columns):
    """Return the texts of *columns*, sorted; a text with a color is followed by it."""
    rows = shown[opened, title]["rows"]
    return sorted(
        tuple(" ".join(filter(None, (row[name]["text"], row[name]["color"]))) for name in columns) for row in rows
    )


def test_grafana_can_show_every_panel(shown):
    """It knows each unit, reducer and transformation, joins tables by their labels, and finds the columns of overrides."""
    assert {panel.title for board in DASHBOARDS for panel in board.panels} == {title for _, title in shown}
    assert [] == [(opened, title, panel["problems"]) for (opened, title), panel in shown.items() if panel["problems"]]


def test_no_value_is_empty_or_undefined(shown):
    """No text is empty, no number is undefined, and no date is in 1970."""
    unreadable = re.compile(r"\A\s*\Z|NaN|undefined|null|Inf|Invalid|1970-")

    assert [] == [(opened, title, cell) for opened, title, cell in cells(shown) if unreadable.search(cell["text"])]


def test_links_choose_values_that_their_dashboard_offers(shown, asked):
    """At the next refresh, Grafana replaces any other value with the first of the list."""
    links = {(opened, link) for opened, _, cell in cells(shown) for link in cell["links"] if link.startswith("/d/")}
    strays, checked = set(), set()
    for opened, link in links:
        uid = urlsplit(link).path.removeprefix("/d/")
        chosen = {name.removeprefix("var-"): value for name, [value] in parse_qs(urlsplit(link).query).items()}
        namespace = chosen.get("namespace", "")
        offered = asked(Opened(uid, opened.moment, cluster=opened.cluster, namespace=namespace.replace("default", "")))
        strays |= {(uid, name, value) for name, value in chosen.items() if value not in offered.chosen[name].values}
        checked |= set(chosen.items())

    assert {("job", "export"), ("job", "2024"), ("instance", "client-1"), ("region", "global")} <= checked
    assert set() == strays


def test_each_job_has_one_row_with_its_runs_and_its_zeros(shown):
    """The job api has another name, export has two dispatched runs, and 2024 looks like a number."""
    rows = table(shown, Opened(JOBS, HEALTHY), "Jobs", "job", "missing", "running", "wanted")

    assert ["2024", "api", "checkout", "export", "logs", "report", "search", "web"] == [row[0] for row in rows]
    assert ("api", "0", "2", "2") in rows
    assert ("export", "0", "2", "2") in rows


@pytest.mark.parametrize("cluster", [CLUSTER, WITHOUT_EXPORTER])
def test_the_restarts_of_a_named_job_are_listed_under_its_name(shown, cluster):
    rows = table(shown, Opened(JOBS, BROKEN, cluster=cluster), "Restarts and usage by job", "name", "restarts")

    assert [("Public API", "1 orange")] == [row for row in rows if "api" in row[0].lower()]


def test_only_batch_jobs_have_a_last_run(shown):
    rows = table(shown, Opened(JOBS, BROKEN), "Jobs", "job", "last run")

    assert ["export", "import", "report"] == [job for job, last_run in rows if last_run != "- gray"]


@pytest.mark.parametrize(
    ("opened", "expected"),
    [
        (Opened(JOB, HEALTHY), ["3 blue", "3 blue"]),
        (Opened(JOB, HEALTHY, cluster=WITHOUT_EXPORTER), ["3 blue", "3 blue", "unknown gray"]),
        (Opened(JOB, BROKEN, "search"), ["2 blue", "3 blue", "too few red"]),
        (Opened(JOB, BROKEN, "gone"), ["no such job, or no leader gray"]),
    ],
)
def test_a_tile_beside_the_counts_says_what_is_wrong(shown, opened, expected):
    rows = shown[opened, "Running allocations"]["rows"]

    assert expected == [f"{cell['text']} {cell['color']}" for row in rows for cell in row.values()]


def test_a_job_with_too_few_allocations_is_missing_some(shown):
    """Also while its deployment is under way."""
    rows = table(shown, Opened(JOBS, BROKEN), "Jobs", "job", "missing", "running", "wanted")

    assert ("billing", "1 red", "0", "1") in rows
    assert ("search", "1 red", "2", "3") in rows


@pytest.mark.parametrize(
    ("opened", "title", "expected"),
    [
        (Opened("outrider-cluster", HEALTHY), "Servers alive", ("3 of 3", "blue")),
        (Opened("outrider-cluster", OUTAGE), "Servers alive", ("1 of 3", "red")),
        (Opened("outrider-cluster", OUTAGE), "Failures tolerated", ("no quorum", "red")),
        (Opened(JOB, BROKEN, "checkout"), "Critical alerts", ("checkout is down", "red")),
        (Opened(JOB, BROKEN), "Critical alerts", ("none", "green")),
        (Opened("outrider-clients", HEALTHY), "Clients alive", ("2 of 2", "blue")),
        (Opened("outrider-clients", OUTAGE), "Clients alive", ("1 of 2", "orange")),
    ],
)
def test_too_few_allocations_are_not_shown_in_a_calm_color(shown, opened, title, expected):
    """Servers and clients."""
    [row] = shown[opened, title]["rows"]

    assert [expected] == [(cell["text"], cell["color"]) for cell in row.values()]


@pytest.mark.parametrize(
    ("opened", "expected"),
    [
        (Opened(JOB, HEALTHY), {"started"}),
        (Opened(JOB, BROKEN, "api"), {"started"}),
        (Opened(JOB, BROKEN, "checkout"), {"complete blue", "started"}),
        (Opened(JOB, BROKEN, "import"), {"failed red"}),
    ],
)
def test_allocations_have_a_status(shown, opened, expected):
    """The tasks of checkout's old version were stopped, and those of the new one fail again and again."""
    assert expected == {status for [status] in table(shown, opened, "Allocations", "status")}


def test_allocations_on_a_dead_client_are_marked(shown):
    assert {"down red", "- gray"} == {client for [client] in table(shown, Opened(JOB, OUTAGE), "Allocations", "client")}


@pytest.mark.parametrize(
    ("uid", "marked", "unmarked"),
    [
        ("outrider-raft", {"NomadQuorumLost"}, {"NomadJobDown", "NomadClientDown"}),
        # NomadClientDown inhibits NomadHeartbeatsMissed, whose panel is on this dashboard.
        ("outrider-scheduler", {"NomadQuorumLost", "NomadClientDown"}, {"NomadJobDown"}),
        ("outrider-clients", {"NomadClientDown"}, {"NomadJobDown"}),
        ("outrider-telemetry", {"NomadQuorumLost"}, {"NomadJobDown", "NomadClientDown"}),
        *(
            (f"outrider-{name}", {"NomadQuorumLost", "NomadClientDown"}, {"NomadJobDown"})
            for name in ("cluster", "fleet", "review")
        ),
        (JOBS, {"NomadJobDown"}, {"NomadQuorumLost", "NomadClientDown"}),
    ],
)
def test_a_page_marks_only_the_alerts_that_concern_it(asked, uid, marked, unmarked):
    """All three alerts fired in the recording."""
    titles = {mark.title for mark in asked(Opened(uid, OUTAGE)).marks}

    assert marked == titles & (marked | unmarked)


def test_faults_in_a_panel_are_noticed(node, asked):
    """A unit, an override and a transformation that Grafana does not know, and a query without a result."""
    jobs = copy.deepcopy(answered(asked(Opened(JOBS, HEALTHY)))["Jobs"])
    jobs["panel"]["fieldConfig"]["defaults"]["unit"] = "shorter"
    jobs["panel"]["fieldConfig"]["overrides"][0]["matcher"]["options"] = "name space"
    jobs["panel"]["transformations"].append({"id": "organise", "options": {}})
    jobs["results"][0] = []

    [drawn] = grafana_data.drawn(node, [jobs])

    for problem, word in zip(drawn["problems"], ("shorter", "organise", "query A", "name space"), strict=True):
        assert word in problem


def test_the_locked_packages_have_permissive_licenses_and_name_no_registry():
    """Grafana's data sources and panels are under the AGPL, and must not come in as a dependency."""
    text = grafana_data.LOCK.read_text("utf-8")
    licenses = {
        name: package.get("license") or UNDECLARED[name]
        for name, package in json.loads(text)["packages"].items()
        if name
    }

    assert "Apache-2.0" == licenses["node_modules/@grafana/data"]
    assert {} == {
        name: each for name, each in licenses.items() if re.sub(r"AND|OR|[() ]", "", PERMISSIVE.sub("", each))
    }
    assert '"resolved"' not in text
