"""The API of docs/operate/python.md, and its example."""

import dataclasses
import json
import re
import tomllib
from pathlib import Path

import pytest
import yaml
from outrider import api
from outrider.api import Alert, Panel, SettingsError, build, load_settings

from compose.install.builder import generate
from dashboards.lint import lint
from tests.tools import find

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/operate/python.md").read_text()
SETTINGS = """
cluster: shop
servers: [{name: nomad-1, address: "10.0.0.11:4646"}]
links: {dashboard: "https://grafana.example.com/d/outrider-cluster"}
receivers:
  - {name: operators, webhook: {url: "http://127.0.0.1:9095/"}}
  - {name: payments, teams: [payments], webhook: {url: "http://127.0.0.1:9096/"}}
"""
ALERT = {"name": "AcmeDown", "expr": "acme_up == 0", "severity": "warning", "summary": "Acme is down."}


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    """Run the page's example as it is, and return the folder in which it ran."""
    folder = tmp_path_factory.mktemp("example")
    (folder / "outrider.yaml").write_text(SETTINGS)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        exec(re.search(r"```python\n(.*?)```", PAGE, re.DOTALL)[1], {})  # noqa: S102
    return folder


@pytest.mark.usefixtures("prometheus_tools")
def test_the_examples_alert_fires_and_reaches_its_team(example):
    """In promtool, with the cluster's name and a link to its panel; amtool finds the route."""
    board = json.loads((example / "generated/dashboards/outrider-custom.json").read_text())
    labels = {"severity": "critical", "cluster": "shop", "team": "payments"}
    annotations = {
        "summary": "10% of checkouts fail.",
        "description": "Customers cannot pay. Check the payment provider first.",
        "runbook_url": "https://wiki.example.com/checkout",
        "dashboard": f"https://grafana.example.com/d/{board['uid']}?viewPanel={board['panels'][1]['id']}",
    }
    series = [
        {"series": f"checkout_{name}_total", "values": f"0+{n}x9"} for name, n in (("errors", 1), ("requests", 10))
    ]
    moments = [
        {"alertname": "AcmeCheckoutFailing", "eval_time": time, "exp_alerts": alerts}
        for time, alerts in (("2m", []), ("4m", [{"exp_labels": labels, "exp_annotations": annotations}]))
    ]
    case = {"interval": "1m", "input_series": series, "alert_rule_test": moments}
    (example / "test.yml").write_text(yaml.safe_dump({"rule_files": ["generated/rules/custom.yml"], "tests": [case]}))
    config, alert = f"--config.file={example}/generated/alertmanager.yml", (f"{k}={v}" for k, v in labels.items())

    fired = find("promtool")[0].run("test", "rules", str(example / "test.yml"))
    routed = find("amtool")[0].run("config", "routes", "test", config, "alertname=AcmeCheckoutFailing", *alert)

    assert 0 == fired.returncode, fired.stdout + fired.stderr
    assert "payments" in routed.stdout


def test_the_examples_panel_is_a_valid_graph_of_its_query(example):
    """The linter objects only to what it demands of Outrider's own queries."""
    board = json.loads((example / "generated/dashboards/outrider-custom.json").read_text())
    (panel,) = board["panels"][1:]

    assert ("Checkout error ratio", "percentunit") == (panel["title"], panel["fieldConfig"]["defaults"]["unit"])
    assert panel["targets"][0]["expr"].startswith("sum(rate(checkout_errors_total[5m]))")
    assert [] == [str(each) for each in lint(board) if "checkout_errors_total" not in each.text]


def test_outriders_own_files_are_those_of_the_command(example):
    """So `outrider build --check` and `outrider check` find nothing out of date."""
    assert [] == generate.stale(load_settings(example / "outrider.yaml"), example / "generated")


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"name": "NomadMine"}, "do not begin it with Nomad"),
        ({"name": "my alert"}, "use letters, digits and _"),
        ({"expr": "up =="}, "is not valid PromQL"),
        ({"severity": "urgent"}, "severity is 'urgent'"),
        ({"pending_for": 300}, "pending_for is 300"),
        ({"labels": {"severity": "critical"}}, "'severity' is invalid or reserved"),
    ],
)
def test_an_alert_that_cannot_work_is_refused(change, message):
    """The message names the alert and the value."""
    with pytest.raises(SettingsError, match=f"^alert '.*{message}"):
        Alert(**ALERT | change)


def test_a_misspelt_metric_of_nomad_gives_a_warning():
    """Such an alert would never fire. The warning points at the caller's line."""
    with pytest.warns(UserWarning, match="did you mean 'nomad_client_allocs_running'") as caught:
        Panel(title="Running", expr='rate(nomad_client_allocs_runing{cluster="$cluster"}[$__rate_interval])')

    assert [__file__] == [each.filename for each in caught]


@pytest.mark.usefixtures("prometheus_tools")
@pytest.mark.parametrize(
    ("alerts", "message"),
    [
        ([ALERT, ALERT], "two alerts are called 'AcmeDown'"),
        ([ALERT | {"summary": "{{ $labels.job "}], "(?s)Prometheus would refuse.*AcmeDown"),
    ],
)
def test_nothing_is_written_if_the_alerts_are_refused(example, tmp_path, alerts, message):
    """One broken template would keep Prometheus from loading all rules."""
    with pytest.raises(SettingsError, match=message):
        build(load_settings(example / "outrider.yaml"), tmp_path, alerts=[Alert(**each) for each in alerts])

    assert [] == list(tmp_path.iterdir())


def test_the_page_lists_every_name_and_argument():
    """What it does not list is internal."""
    arguments = [field.name for kind in (Alert, Panel) for field in dataclasses.fields(kind)]

    assert [] == [
        name for name in (*api.__all__, *arguments) if not re.search(rf"^\| [^|]*`{name}\b", PAGE, re.MULTILINE)
    ]


def test_every_package_is_installed_with_py_typed():
    """Without that file, type checkers ignore the annotations of an installed package."""
    tool = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["setuptools"]
    found = tool["packages"]["find"]
    packages = [path for root in found["where"] for name in found["include"] for path in (ROOT / root).glob(name)]

    assert "py.typed" in tool["package-data"]["*"]
    assert [True] * 6 == [(path / "py.typed").exists() for path in packages if (path / "__init__.py").exists()]
