"""`outrider check` with a real Prometheus that scrapes recorded agents in ways that keep series from the rules."""

import json
from contextlib import ExitStack, suppress
from urllib.parse import urlsplit

import pytest
import requests
import yaml
from click.testing import CliRunner

from alert_rules.rule_set import NOMAD_FILE, rule_files
from compose.commands.check import check_group
from compose.settings.file import load_settings
from compose.tools import Tool, find_tool
from tests.compose.check.fakes import Answer, agent_paths, rested, serving
from tests.harness.monitoring import run_prometheus
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(120)]

ROLES = {"s1": "follower", "s2": "leader", "s3": "follower", "c1": "client", "c2": "client"}
INTERVAL_SECONDS = 3
BY_JOB = """selectors: {servers: 'job="%s"', clients: 'job="%s"'}"""
SETTINGS = {
    "healthy": "",
    "one-job": BY_JOB % ("one-job", "one-job"),
    "nothing-matches": BY_JOB % ("nomad-server", "nomad-client"),
    "same-targets": """selectors: {servers: 'job=~"same.*"', clients: 'job=~".*targets"'}""",
    "dropped": "",
    "honoured": "",
    "slow": "",
}
"""A further line of each cluster's outrider.yaml. No two share a cluster: rules that write the same series can fail."""
WITHOUT_ROLES = ("one-job", "same-targets")
ODD = {
    "dropped": {
        "metric_relabel_configs": [
            {"source_labels": ["__name__"], "regex": "nomad_nomad_heartbeat_.*", "action": "drop"},
            {
                "source_labels": ["__name__"],
                "regex": "nomad_(nomad_plan_queue_depth)",
                "target_label": "__name__",
                "replacement": "hashi_$1",
            },
        ]
    },
    "honoured": {"honor_labels": True},
    "slow": {"scrape_interval": "6s"},
}
"""What the scrape jobs of a cluster say besides."""


def job(cluster, urls):
    """Return the scrape job of all agents of *cluster*; some leave out what each agent is."""
    targets = [
        {
            "targets": [urlsplit(url).netloc],
            "labels": {"cluster": cluster, "region": "global"}
            | (
                {} if cluster in WITHOUT_ROLES else {"instance": name, "role": "client" if name[0] == "c" else "server"}
            ),
        }
        for name, url in urls.items()
    ]
    format_ = {"params": {"format": ["prometheus"]}, "metrics_path": "/v1/metrics"}
    return {"job_name": cluster, **format_, "static_configs": targets, **ODD.get(cluster, {})}


def written(folder, name, urls, prometheus):
    """Write outrider.yaml of *name* and the rules that it gives; return both files."""
    lists = [
        f"{word}s: {json.dumps([{'name': n, 'address': urlsplit(u).netloc} for n, u in urls.items() if n[0] == word[0]])}"
        for word in ("server", "client")
    ]
    # Nothing waits for the rules, and evaluating all of them each few seconds takes half a processor.
    times = [f"scrape_interval: {INTERVAL_SECONDS}s", "evaluation_interval: 30s", "backend: {form: standard}"]
    file = folder / f"{name}.yaml"
    file.write_text("\n".join([f"cluster: {name}", f'prometheus: "{prometheus}"', *lists, *times, SETTINGS[name], ""]))
    rules = folder / f"{name}.rules.yml"
    rules.write_text(yaml.safe_dump(rule_files(load_settings(file).rules)[NOMAD_FILE]))
    return file, rules


@pytest.fixture(scope="module")
def check(tmp_path_factory, prometheus_tools):
    """A function that runs `outrider check` with the settings of a name, while one Prometheus scrapes all clusters."""
    folder = tmp_path_factory.mktemp("received")
    (port,) = free_ports(1)
    prometheus = f"127.0.0.1:{port}"
    with ExitStack() as stack:
        urls = {}
        for name, role in ROLES.items():
            body = json.loads(agent_paths(role)["/v1/agent/self"].body)
            body["config"]["NodeName"] = name
            # A label of its own, which counts where labels are honoured.
            text = rested(role).replace(
                "\nnomad_raft_appliedIndex ", '\nnomad_raft_appliedIndex{instance="elsewhere"} '
            )
            urls[name] = stack.enter_context(serving(agent_paths(role, text=text, body=body)))
        alertmanager = stack.enter_context(serving({"/api/v2/alerts": Answer("")}))
        files = {name: written(folder, name, urls, prometheus) for name in SETTINGS}
        configuration = {
            "global": {"scrape_interval": f"{INTERVAL_SECONDS}s", "scrape_timeout": f"{INTERVAL_SECONDS}s"},
            "rule_files": [str(rules) for _, rules in files.values()],
            "scrape_configs": [job(cluster, urls) for cluster in SETTINGS],
            "alerting": {"alertmanagers": [{"static_configs": [{"targets": [urlsplit(alertmanager).netloc]}]}]},
        }
        (folder / "prometheus.yml").write_text(yaml.safe_dump(configuration))
        program = find_tool(Tool.PROMETHEUS, prometheus_tools)
        stack.enter_context(run_prometheus(program, folder / "prometheus.yml", folder / "data", port))
        wait_until(lambda: _are_scraped(prometheus), 60, "every target is scraped")
        yield lambda name: json.loads(CliRunner().invoke(check_group, ["-f", str(files[name][0]), "--json"]).stdout)


def _are_scraped(prometheus):
    """Say whether all targets are up, and Alertmanager is known."""
    with requests.Session() as session, suppress(requests.RequestException):
        session.trust_env = False
        asked = [
            session.get(f"http://{prometheus}/api/v1/{path}", timeout=5).json() for path in ("targets", "alertmanagers")
        ]
        targets, alertmanagers = (each["data"] for each in asked)
        is_up = {target["health"] == "up" for target in targets["activeTargets"]} == {True}
        return is_up and alertmanagers["activeAlertmanagers"]
    return False


@pytest.mark.parametrize("name", ["healthy", "one-job"])
def test_a_healthy_cluster_brings_no_finding(check, name):
    """Neither with our own labels, nor where one job scrapes all agents and outrider.yaml lists the servers."""
    assert [] == check(name)["findings"]


@pytest.mark.parametrize(
    ("name", "check_name", "said"),
    [
        ("nothing-matches", "selectors", "so no alert can fire. No target matches selectors.servers "),
        ("same-targets", "selectors", ": s1, s2, s3 and 2 more"),
        ("dropped", "series", "your relabelling steps drop nomad_nomad_heartbeat_active"),
        (
            "honoured",
            "series",
            (
                "the alert rules ignore nomad_raft_appliedIndex, because the labels of the series match no scrape target."
                ' The series are labelled instance="elsewhere"'
            ),
        ),
        ("slow", "scrape-intervals", "the scrape interval is 6s, but the rules were built for an interval of 3s"),
    ],
)
def test_what_keeps_series_from_the_rules_is_one_finding(check, name, check_name, said):
    """It says what is wrong, and nothing else is found."""
    findings = check(name)["findings"]

    assert [check_name] == [each["check"] for each in findings], findings
    assert said in findings[0]["seen"]
