"""Which dashboard an alert opens."""

import pytest
import yaml

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import ExpectedRegion, Links, RuleSettings
from alert_rules.queries.dialect import Dialect
from alert_rules.rule_set import rule_set
from alert_rules.texts.views import (
    CLUSTER,
    FLEET,
    JOB,
    RAFT,
    READ_WHOLE,
    TELEMETRY,
    dashboard_link,
    panel_annotations,
    panel_id,
)
from tests.tools import find

SETTINGS = RuleSettings(cluster="demo", regions=(ExpectedRegion(name="global", expected_servers=3),))
OURS = "https://grafana.example/d/outrider-cluster"
ALL = frozenset({"cluster", "region", "instance"})


def test_an_alert_opens_its_own_dashboard_with_its_variables():
    """The address of one of our dashboards becomes that of the alert's, with the labels that the alert surely has."""
    assert (
        "https://grafana.example/d/outrider-raft?var-cluster={{ $labels.cluster | urlquery }}"
        "&var-region={{ $labels.region | urlquery }}&var-instance={{ $labels.instance | urlquery }}"
    ) == dashboard_link(RAFT, OURS, ALL, Dialect())


def test_an_alert_opens_the_panel_that_shows_it():
    """One click leads to it, on a page of twenty; what stands on the first screen of its page opens with the others."""
    rules = rule_set(SETTINGS)
    links = Links(dashboard_url=OURS)
    opens = {
        rule.alert: rule.document(links)["annotations"]["dashboard"].partition("viewPanel=")[2] for rule in rules.alerts
    }

    assert str(panel_id("Client availability")) == opens["NomadClientDown"]
    assert str(panel_id("Elections won")) == opens["NomadLeaderFlapping"]
    assert str(panel_id("Leader leases lost")) == opens["NomadLeaseLost"]
    assert {alert for alert, spec in BY_NAME.items() if spec.dashboard in READ_WHOLE} == {
        alert for alert, panel in opens.items() if not panel
    }


def test_an_alert_about_a_job_opens_the_page_of_that_job():
    """The variable `job` is filled from the label that Prometheus calls `exported_job`, as `job` is its own."""
    [link] = [
        rule.document(Links(dashboard_url=OURS))["annotations"]["dashboard"]
        for rule in rule_set(SETTINGS).alerts
        if rule.alert == "NomadJobDown"
    ]

    assert link.startswith(f"https://grafana.example/d/{JOB.uid}?")
    assert link.endswith(
        "&var-namespace={{ $labels.namespace | urlquery }}&var-job={{ $labels.exported_job | urlquery }}"
    )


def test_only_labels_that_are_there_fill_a_variable():
    """A label that the alert or the targets lack is left out, and a renamed one is asked for by its name."""
    dialect = Dialect(labels={"cluster": "env", "region": ""})

    assert "https://grafana.example/d/outrider-telemetry" == dashboard_link(TELEMETRY, OURS, frozenset(), dialect)
    assert "https://grafana.example/d/outrider-cluster?var-cluster={{ $labels.env | urlquery }}" == dashboard_link(
        CLUSTER, OURS, ALL, dialect
    )


@pytest.mark.parametrize(
    "address", ["https://grafana.example/d/ours/nomad", "http://127.0.0.1:9090/", "dashboards", OURS + "2"]
)
def test_a_page_of_the_operators_own_stays(address):
    """Whoever has another dashboard, or none, gets that address with every alert."""
    assert address == dashboard_link(CLUSTER, address, ALL, Dialect())
    assert {} == panel_annotations(CLUSTER, address, "Leader")


@pytest.mark.parametrize(
    "address", [OURS, OURS + "/overview", OURS + "?orgId=1", "https://grafana.example/d/" + FLEET.uid]
)
def test_any_form_of_an_address_of_ours_is_known(address):
    """A title behind the uid, a query, or another dashboard of ours."""
    link = dashboard_link(CLUSTER, address, ALL, Dialect())

    assert link.startswith(f"https://grafana.example/d/{CLUSTER.uid}?var-cluster=")


@pytest.mark.parametrize("promtool", find("promtool") or [pytest.param(None, marks=pytest.mark.skip)], ids=str)
def test_prometheus_takes_the_annotations_that_grafana_reads(tmp_path, promtool):
    """Each alert has both, for Grafana links to no panel by one of them; names with underscores are no error."""
    rules = [rule.document(Links(dashboard_url=OURS)) for rule in rule_set(SETTINGS).alerts]
    (tmp_path / "rules.yml").write_text(yaml.safe_dump({"groups": [{"name": "g", "rules": rules}]}), encoding="utf-8")

    result = promtool.run("check", "rules", str(tmp_path / "rules.yml"))

    assert all({"__dashboardUid__", "__panelId__"} <= rule["annotations"].keys() for rule in rules)
    assert f"SUCCESS: {len(rules)} rules found" in result.stdout, result.stdout + result.stderr


def test_prometheus_fills_the_address(tmp_path):
    """A label with signs that mean something in an address arrives whole."""
    found = find("promtool")
    if not found:
        pytest.skip("promtool is not found: `make tools` brings it")
    settings = RuleSettings(cluster="a&b c", regions=SETTINGS.regions, links=Links(dashboard_url=OURS))
    alert = rule_set(settings).alert("NomadServerCountUnwise")
    rule = alert.document(settings.links) | {"alert": "A", "expr": 'x{cluster!=""} > 0', "labels": {}}
    (tmp_path / "rules.yml").write_text(yaml.safe_dump({"groups": [{"name": "g", "rules": [rule]}]}), encoding="utf-8")
    case = {
        "interval": "1m",
        "input_series": [{"series": 'x{cluster="a&b c", region="r"}', "values": "4 4"}],
        "alert_rule_test": [{"eval_time": "1m", "alertname": "A", "exp_alerts": []}],
    }
    test = {"rule_files": ["rules.yml"], "tests": [case]}
    (tmp_path / "test.yml").write_text(yaml.safe_dump(test), encoding="utf-8")

    result = found[0].run("test", "rules", str(tmp_path / "test.yml"))

    # The alert was not expected, so that promtool prints it as it fired.
    assert "https://grafana.example/d/outrider-fleet?var-cluster=a%26b+c" in result.stdout + result.stderr
