import json
import re
import subprocess
from itertools import combinations
from urllib.parse import parse_qs, urlsplit

import pytest
import yaml

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import Choice, ExpectedRegion, Links, RuleSettings, Times
from alert_rules.queries.promql import resolve
from alert_rules.rule_set import rule_set
from alert_rules.texts.panel_numbers import PANEL_NUMBERS
from compose.tools import Tool, ToolError, find_tool
from dashboards.panel import substituted
from dashboards.preview.fields import series_of
from dashboards.preview.model import read_board
from dashboards.preview.widgets import table
from dashboards.render import DASHBOARDS, GRID_WIDTH, dashboard_files, document_of, render, render_all, render_by_hand
from telemetry.apis.prometheus_api import Result
from telemetry.catalogue import CATALOGUE
from telemetry.catalogue.metric import Presence, Role


def settings(**changes) -> RuleSettings:
    shipped = {"cluster": "demo", "regions": (ExpectedRegion(name="global", expected_servers=3),)}
    shipped["links"] = Links(runbook_base_url="https://runbooks.example/outrider")
    return RuleSettings(**(shipped | changes))


SHIPPED = settings()
DOCUMENTS = {name: json.loads(text) for name, text in dashboard_files(SHIPPED).items() if "by-hand" not in name}
BY_UID = {dashboard.uid: dashboard for dashboard in DASHBOARDS}

FIRST_SCREEN = 22
"""Units of Grafana's grid, 38 pixels each with what is between them, that a screen of 1080 lines shows without scrolling."""

each_dashboard = pytest.mark.parametrize("document", DOCUMENTS.values(), ids=DOCUMENTS.keys())


def panels(document: dict) -> list[dict]:
    return [panel for panel in document["panels"] if panel["type"] != "row"]


@each_dashboard
def test_the_dashboards_have_the_current_schema(document):
    """A dashboard has the schema version, variables, time and identity that provisioning needs."""
    assert 39 <= document["schemaVersion"]
    chosen = [choice.name for choice in BY_UID[document["uid"]].choices]
    assert ["datasource", *chosen] == [each["name"] for each in document["templating"]["list"]]
    assert {"from": "now-1h", "to": "now"} == document["time"]
    assert document["uid"]
    assert not document["editable"]


def test_published_links_open_the_panels_they_are_for():
    """A panel that was renamed keeps its number, and no number is kept for a title that no panel has."""
    found = {
        (uid, panel["id"]): panel["title"] for uid in BY_UID for panel in panels(DOCUMENTS[f"dashboards/{uid}.json"])
    }

    assert "Server state" == found["outrider-raft", 62_430]
    assert "Client availability" == found["outrider-clients", 491_490]
    assert "Elections won" == found["outrider-review", 813_787]
    assert set() == PANEL_NUMBERS.keys() - set(found.values())


@each_dashboard
def test_no_panel_overlaps_another(document):
    """Every panel lies within the grid and shares no cell with another."""
    places = [panel["gridPos"] for panel in document["panels"]]

    assert all(0 <= place["x"] and place["x"] + place["w"] <= GRID_WIDTH for place in places)
    for one, other in combinations(places, 2):
        beside = one["x"] + one["w"] <= other["x"] or other["x"] + other["w"] <= one["x"]
        above = one["y"] + one["h"] <= other["y"] or other["y"] + other["h"] <= one["y"]
        assert beside or above, (one, other)


@each_dashboard
def test_every_panel_has_a_description(document):
    """Every panel has a title, a unit, a lowest threshold and the datasource of the variable."""
    for panel in panels(document):
        defaults = panel["fieldConfig"]["defaults"]
        assert panel["title"]
        assert defaults["unit"], panel["title"]
        assert {"value": None} == {"value": defaults["thresholds"]["steps"][0].get("value", "missing")}
        assert {"type": "prometheus", "uid": "${datasource}"} == panel["datasource"]
        assert all(target["datasource"] == panel["datasource"] for target in panel["targets"])
        assert len(panel["targets"]) == len({target["refId"] for target in panel["targets"]})


@each_dashboard
def test_every_query_selects_the_chosen_cluster(document):
    """Several clusters share one Prometheus: no panel mixes them, but for those about Prometheus and Alertmanager."""
    for panel in panels(document):
        for target in panel["targets"]:
            of_watchers = resolve(substituted(target["expr"])).metrics
            is_of_watchers = all(name.startswith(("prometheus_", "alertmanager_")) for name in of_watchers)
            assert is_of_watchers or re.search(r'cluster=~?"\$cluster"', target["expr"]), panel["title"]


def test_promtool_accepts_every_query(tmp_path):
    """Prometheus' own parser takes every query and annotation, with a value for each variable."""
    try:
        promtool = find_tool(Tool.PROMTOOL)
    except ToolError as error:
        pytest.skip(str(error))
    queries = [series.expr for dashboard in DASHBOARDS for panel in dashboard.panels for series in panel.series]
    queries += [note.expr for dashboard in DASHBOARDS for note in dashboard.notes]
    rules = [{"record": f"query:{number}", "expr": substituted(expr)} for number, expr in enumerate(queries)]
    file = tmp_path / "queries.yml"
    file.write_text(yaml.safe_dump({"groups": [{"name": "queries", "rules": rules}]}), encoding="utf-8")

    result = subprocess.run([promtool, "check", "rules", file], capture_output=True, text=True, check=False, timeout=60)

    assert f"SUCCESS: {len(queries)} rules found" in result.stdout, result.stdout + result.stderr


def test_rendering_is_stable_and_leaves_unchanged_files_alone(tmp_path):
    """The same dashboards give the same bytes, and a file that says so already is not written again."""
    first = render_all(tmp_path, SHIPPED)
    stamps = [path.stat().st_mtime_ns for path in first]

    second = render_all(tmp_path, SHIPPED)

    assert first == second
    assert stamps == [path.stat().st_mtime_ns for path in second]
    written = {str(path.relative_to(tmp_path)): path.read_text(encoding="utf-8") for path in first}
    assert dashboard_files(SHIPPED) == written


def test_runbooks_are_linked_where_they_are_published():
    """The dashboard links to the runbooks when they have a web address, and not to a folder."""
    published = json.loads(render(DASHBOARDS[0], SHIPPED))
    local = json.loads(render(DASHBOARDS[0], settings(links=Links())))

    assert ["https://runbooks.example/outrider"] == [
        link["url"] for link in published["links"] if link["title"] == "Runbooks"
    ]
    assert [] == [link for link in local["links"] if link["title"] == "Runbooks"]


def test_alerts_link_to_a_dashboard_that_exists():
    """The address alerts carry by default ends in the identity of one of the dashboards."""
    assert Links().dashboard_url.rpartition("/")[2] in {dashboard.uid for dashboard in DASHBOARDS}


@pytest.mark.parametrize("rule", rule_set(SHIPPED).alerts, ids=lambda rule: rule.alert)
def test_one_click_shows_the_panel_of_the_alert(rule):
    """The link in a notification opens the runbook's first panel, alone or on the first screen. Grafana's alerting gets the same panel."""
    wanted = BY_NAME[rule.alert].all_panels[0]
    document = DOCUMENTS[f"dashboards/{wanted.dashboard.uid}.json"]
    panel = next(each for each in panels(document) if each["title"] == wanted.title)

    annotations = rule.document(SHIPPED.links)["annotations"]

    link = urlsplit(annotations["dashboard"])
    assert f"/d/{document['uid']}" == link.path
    match parse_qs(link.query).get("viewPanel"):
        case None:
            assert panel["gridPos"]["y"] + panel["gridPos"]["h"] <= FIRST_SCREEN
        case opened:
            assert [str(panel["id"])] == opened
    assert (document["uid"], str(panel["id"])) == (annotations["__dashboardUid__"], annotations["__panelId__"])


def test_a_dashboard_uses_renamed_labels_and_drops_missing_ones():
    """Renamed labels are asked for by their names, and a choice of a label that targets lack falls away."""
    theirs = settings(cluster="eu", label_names={"cluster": "env", "region": "", "instance": "node"})

    text = render(BY_UID["outrider-cluster"], theirs)

    assert ["datasource", "cluster"] == [choice["name"] for choice in json.loads(text)["templating"]["list"]]
    assert "label_values(outrider:servers_expected, env)" in text
    assert "{{node}}" in text
    assert 'env=\\"$cluster\\"' in text
    assert not any(word in text for word in ("{{instance}}", "$region", 'cluster=\\"', 'env=\\"eu'))


LEADER_ONLY = {
    metric.name for metric in CATALOGUE if metric.present is Presence.LEADER_ONLY and metric.exporter is Role.SERVER
}


def test_gauges_of_the_leader_are_read_from_the_live_leader():
    """A former leader keeps these gauges for a minute."""
    asked = [
        (panel.title, series.expr)
        for dashboard in DASHBOARDS
        for panel in dashboard.panels
        for series in panel.series
        if {name.removesuffix("_sum").removesuffix("_count") for name in resolve(substituted(series.expr)).metrics}
        & LEADER_ONLY
    ]

    assert len(asked) >= 2
    assert [] == [each for each in asked if "and on (cluster, region, instance) outrider:leader{" not in each[1]]


def test_every_dashboard_is_opened_by_an_alert():
    """An alert opens it."""
    assert {dashboard.uid for dashboard in DASHBOARDS} == {spec.dashboard.uid for spec in BY_NAME.values()}


def test_links_from_values_lead_to_dashboards_and_fill_their_variables():
    """A value opens one of ours with the labels it has, at the same time and data source."""
    urls = [
        link["url"]
        for document in DOCUMENTS.values()
        for panel in panels(document)
        for link in panel["fieldConfig"]["defaults"]["links"]
    ]

    assert len(urls) > 10
    for url in urls:
        page, _, query = url.partition("?")
        view = BY_UID[page.removeprefix("/d/")].view
        filled = {name for name in view.variables if f"var-{name}=" in query or f"${{{name}:queryparam}}" in query}
        assert {"cluster", "region"} & set(view.variables) <= filled, url
        assert "${datasource:queryparam}" in query
        assert "${__url_time_range}" in query


@pytest.mark.parametrize(
    ("uid", "other", "passed"),
    [
        ("outrider-raft", "outrider-cluster", ["datasource", "cluster", "region"]),
        ("outrider-raft", "outrider-clients", ["datasource", "cluster", "region"]),
        ("outrider-raft", "outrider-telemetry", ["datasource", "cluster"]),
        ("outrider-raft", "outrider-fleet", ["datasource"]),
        ("outrider-fleet", "outrider-cluster", ["datasource"]),
    ],
)
def test_a_link_to_another_dashboard_keeps_the_shared_variables(uid, other, passed):
    """
    The data source, cluster and region; not an instance, nor all clusters where one has to be chosen. By hand there is
    no choice of a data source.
    """
    provisioned = DOCUMENTS[f"dashboards/{uid}.json"]
    by_hand = json.loads(render_by_hand(document_of(BY_UID[uid], SHIPPED)))

    def address(document: dict) -> str:
        return next(link["url"] for link in document["links"] if link["url"].startswith(f"/d/{other}"))

    assert f"/d/{other}?{'&'.join(f'${{{name}:queryparam}}' for name in passed)}" == address(provisioned)
    kept = "&".join(f"${{{name}:queryparam}}" for name in passed[1:])
    assert f"/d/{other}{f'?{kept}' if kept else ''}" == address(by_hand)
    assert all(link["keepTime"] and not link["includeVars"] for link in provisioned["links"] if link["url"][0] == "/")
    assert set(BY_UID) - {uid} == {
        link["url"].split("?")[0].removeprefix("/d/") for link in provisioned["links"] if link["url"][0] == "/"
    }


def test_an_alert_in_a_table_leads_to_its_runbook():
    """The links need an address. A folder gives no link."""

    def runbook_links(of: RuleSettings) -> list[str]:
        return [
            item["value"][0]["url"]
            for text in dashboard_files(of).values()
            for panel in panels(json.loads(text))
            for override in panel["fieldConfig"]["overrides"]
            for item in override["properties"]
            if item["id"] == "links" and panel["type"] == "table"
        ]

    assert {"https://runbooks.example/outrider/${__value.raw}.md"} == set(runbook_links(SHIPPED))
    assert [] == runbook_links(settings(links=Links()))


def test_the_form_for_import_by_hand_asks_for_the_data_source():
    """It has no variable for it, and all that asks takes what was answered."""
    document = json.loads(render_by_hand(document_of(BY_UID["outrider-raft"], SHIPPED)))

    assert ["DS_PROMETHEUS"] == [each["name"] for each in document["__inputs"]]
    assert ["cluster", "region", "instance"] == [each["name"] for each in document["templating"]["list"]]
    assert {"${DS_PROMETHEUS}"} == {
        target["datasource"]["uid"] for panel in panels(document) for target in panel["targets"]
    }
    assert "${datasource" not in json.dumps(document)


def test_pages_are_listed_above_warnings():
    """This holds for any alert names, in the preview and in Grafana's order."""
    board = read_board("fleet", json.dumps(DOCUMENTS["dashboards/outrider-fleet.json"]))
    listed = next(panel for panel in board.panels if panel.title == "Firing alerts")
    firing = [("NomadClientDown", "warning"), ("NomadQuorumLost", "critical"), ("NomadCommitSlow", "warning")]
    found = [(0, Result({"alertname": name, "severity": severity}, ((0.0, 1.0),))) for name, severity in firing]

    drawn = table(listed, series_of(listed, found, str), lambda url, labels: url)

    assert ["NomadQuorumLost", "NomadClientDown", "NomadCommitSlow"] == re.findall(r"Nomad\w+", drawn)


def test_threshold_lines_follow_the_settings():
    """A threshold that outrider.yaml changes is the line that the dashboards draw."""
    changed = settings(
        choices={"NomadScrapeSlow": Choice(numbers={"share": 0.2})}, times=Times(scrape_interval_seconds=10.0)
    )

    def line(of: RuleSettings) -> float:
        document = json.loads(render(BY_UID["outrider-telemetry"], of))
        panel = next(each for each in panels(document) if each["title"] == "Scrape duration")
        assert "line" == panel["fieldConfig"]["defaults"]["custom"]["thresholdsStyle"]["mode"]
        return panel["fieldConfig"]["defaults"]["thresholds"]["steps"][1]["value"]

    assert (2.5, 2.0) == (line(SHIPPED), line(changed))


def test_panels_with_many_lines_have_no_fill():
    """Areas are left to a line that stands alone and to those that are stacked: others would hide one another."""
    found = {
        panel["title"]: panel["fieldConfig"]["defaults"]["custom"]["fillOpacity"]
        for document in DOCUMENTS.values()
        for panel in panels(document)
        if panel["type"] == "timeseries"
    }

    assert 0 == found["Host CPU usage"]
    assert 10 == found["Commit latency"]
    assert 10 == found["Nodes by status"]


@each_dashboard
def test_variables_start_on_our_data_source_and_survive_a_refresh(document):
    """With `refresh: 2`, Grafana queries a variable at every refresh, and an empty answer drops its value."""
    variables = document["templating"]["list"]

    assert ("datasource", "outrider") == (variables[0]["type"], variables[0]["current"]["value"])
    assert {1} == {each["refresh"] for each in variables}


def test_a_negative_number_of_tolerated_failures_reads_no_quorum():
    panels = [json.dumps(panel) for each in DOCUMENTS.values() for panel in each["panels"]]
    margins = [each for each in panels if '"expr": "' in each and "clamp_min(outrider:servers_up" in each]
    margins = [each for each in margins if '"title": "Regions at risk"' not in each]  # It counts regions.

    assert [True] * 3 == ['"text": "no quorum"' in each for each in margins]


@each_dashboard
def test_every_query_is_short_enough_to_read(document):
    """People copy and adapt them."""
    queries = [(panel["title"], target["expr"]) for panel in panels(document) for target in panel["targets"]]
    queries += [(note["name"], note["expr"]) for note in document["annotations"]["list"]]

    assert [] == [(title, len(expr)) for title, expr in queries if len(expr) >= 600]


def test_counts_are_steps_with_whole_numbers_and_equal_lines_show_through():
    found = {panel["title"]: panel for panel in panels(DOCUMENTS["dashboards/outrider-cluster.json"])}
    counts, rates = (found[title]["fieldConfig"] for title in ("Servers and quorum", "RPC requests"))
    styles = [json.dumps(override["properties"]) for override in counts["overrides"]]

    assert ("stepAfter", 0) == (counts["defaults"]["custom"]["lineInterpolation"], counts["defaults"]["decimals"])
    assert ("linear", None) == (rates["defaults"]["custom"]["lineInterpolation"], rates["defaults"].get("decimals"))
    assert 3 == len(set(styles))
    assert "palette-classic-by-name" == rates["defaults"]["color"]["mode"]
