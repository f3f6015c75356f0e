"""A runbook with the labels of an alert: from a link, and from `outrider runbook` while the alert fires."""

import json
import random
import re
import subprocess
import threading
from html.parser import HTMLParser
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import promql_parser
import pytest
from click.testing import CliRunner

from alert_rules.rule_set import rule_set
from alert_rules.runbooks import Subject, parse_runbook, runbook_page
from alert_rules.runbooks.subject import LABELS
from compose.cli import outrider
from compose.install.builder.generate import artefacts
from compose.runbooks import as_html, filled_page
from compose.serve.http.runbooks import page as served
from compose.settings.file import parse_settings
from tests.compose.check.fakes import Answer, serving

TWO_CLUSTERS = """
prometheus: ["PROMETHEUS", "127.0.0.1:2"]
labels: {instance: node}
clusters:
  - name: production
    servers: [{name: p1, address: "10.0.0.1:4646"}, {name: p2, address: "10.0.0.2:4646"}]
  - name: staging
    servers: [{name: s1, address: "10.0.1.1:4646"}]
    clients: [{name: c1, address: "10.0.1.2:4646"}]
"""
PIECES = (
    *"'\"`\\$!~#&;|<>()[]{}*?- \t\n\r\x1b\x7f\u202e\u2028ü日😀a",
    *("$(>RAN)", "$JOB", '"$CLUSTER"', "```", "\n## ", "<script>", "[x](y)", "\\u0041", "NomadNoLeader"),
)
TOOLS = """for tool in nomad promtool amtool; do eval "$tool() { printf '%s\\0' \\"\\$@\\" >&3; }"; done; exec 3>&1\n"""


@pytest.fixture
def prometheus():
    """A Prometheus that knows one discovered client, and alerts in two clusters and in a third of somebody else."""
    firing = [
        {"cluster": "staging", "region": "global", "node": "c9"},
        {"cluster": "production", "region": "global", "node": "c9"},
        {"cluster": "foreign", "region": "global", "node": "c9"},
    ]
    targets = [{"labels": each, "scrapeUrl": f"http://{each['cluster']}.invalid:4646/v1/metrics"} for each in firing]

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.answer({"activeTargets": targets})

        def do_POST(self):
            found = firing if b"NomadClientDown" in self.rfile.read(int(self.headers["Content-Length"])) else []
            self.answer({"resultType": "vector", "result": [{"metric": each, "value": [1, "1"]} for each in found]})

        def answer(self, data):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"status": "success", "data": data}).encode())

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def run(tmp_path, prometheus, *arguments):
    """Return the result of `outrider runbook` with the two clusters."""
    file = tmp_path / "outrider.yaml"
    file.write_text(TWO_CLUSTERS.replace("PROMETHEUS", prometheus))
    return CliRunner().invoke(outrider, ["runbook", "-f", str(file), *arguments])


def tags(document):
    """Return the start tags of an HTML document."""
    found, parser = [], HTMLParser()
    parser.handle_starttag = lambda tag, attributes: found.append((tag, attributes))
    parser.feed(document)
    return found


@pytest.mark.parametrize("seed", range(20))
def test_any_name_stays_text_in_the_shell_in_promql_and_in_html(seed, tmp_path):
    """With some labels unknown, a query is in double quotes; with all known, in single quotes."""
    choose = random.Random(seed)
    name = "".join(choose.choices(PIECES, k=choose.randint(1, 8))) + "+"
    known = {"namespace": "shop", "task_group": "g"} | ({"cluster": "c", "region": "r"} if seed % 2 else {})
    alert = "NomadJobCrashLooping"
    plain, text = (runbook_page(alert, subject=Subject(labels=known | {"exported_job": job})) for job in ("web", name))
    page = parse_runbook(alert, text)

    def words(command):
        done = subprocess.run(
            ["bash", "-c", f"SERVER=a SERVER_c_r=a REGION=r\n{TOOLS}{command}"],
            cwd=tmp_path,
            capture_output=True,
            check=True,
            timeout=60,
        )
        return done.stdout.decode().split("\0")[:-1]

    selector = promql_parser.parse(words(page.looks[0].command)[-1]).expr
    assert name == next(each.value for each in selector.matchers.matchers if each.name == "exported_job")
    assert ["--"] * name.startswith("-") + [name] == words(page.looks[-1].command)[9:]
    assert json.loads(words(page.silences[0])[-1].removeprefix("exported_job="), strict=False) == name
    assert [] == list(tmp_path.iterdir())
    assert tags(as_html(alert, plain, {})) == tags(as_html(alert, text, {}))
    assert text.replace("\n", "").isprintable()


def test_the_link_of_every_alert_fills_in_its_whole_page():
    """The link carries each label that the page uses, and `outrider serve` puts it in every place."""
    settings = parse_settings(
        'serve: {}\nservers: [{name: x, address: "10.0.0.1:4646"}]\nprometheus: "127.0.0.1:1"\ncluster: x'
    )
    left = {}
    for rule in rule_set(settings.rules).alerts:
        link = rule.document(settings.rules.links)["annotations"]["runbook_url"]
        labels = dict.fromkeys(re.findall(r"[?&](\w+)=", link), "x")
        if labels:
            left[rule.alert] = re.findall(rf"\$(?:{'|'.join(LABELS)})\b", served(settings, rule.alert, labels)[0])

    assert len(left) > 70
    assert {} == {alert: names for alert, names in left.items() if names}


def test_a_page_has_the_addresses_of_the_alerts_cluster(prometheus):
    """The instance's address comes from the settings or from Prometheus, and never from the link."""
    settings = parse_settings(TWO_CLUSTERS.replace("PROMETHEUS", prometheus))

    def set_up(alert, cluster, instance):
        return parse_runbook(alert, filled_page(settings, alert, {"cluster": cluster, "instance": instance})).set_up

    assert (f"PROMETHEUS=http://{prometheus}\nADDRESS=http://10.0.1.2:4646") == set_up(
        "NomadClientDown", "staging", "c1"
    )
    page = filled_page(settings, "NomadClientDown", {"cluster": "staging", "instance": "c1"})
    assert "nomad node status -address http://10.0.1.1:4646 -region global" in page
    assert "ADDRESS=http://staging.invalid:4646" in set_up("NomadClientDown", "staging", "c9")
    assert "ADDRESS" not in set_up("NomadClientDown", "staging", "other.invalid:4646")
    assert " in http://10.0.0.2:4646 http://10.0.0.1:4646; " in set_up("NomadServerDown", "production", "p1")
    assert "PROMETHEUS=http://127.0.0.1:2\n" in set_up("OutriderPrometheusDown", "", prometheus)


def test_a_built_page_names_the_cluster_only_if_there_is_one():
    """With two clusters, the reader sets the variable."""
    two = TWO_CLUSTERS.replace("PROMETHEUS", "127.0.0.1:1")

    pages = [
        artefacts(parse_settings(text))["runbooks/NomadLeaseLost.md"] for text in (two, two.split("  - name: st")[0])
    ]

    assert "outrider:lease_losses{cluster='$CLUSTER', region='global'}" in pages[0]
    assert "- `CLUSTER`: the alert's label `cluster`." in pages[0]
    assert 'outrider:lease_losses{cluster="production", region="global"}' in pages[1]


def test_the_command_fills_in_a_firing_alert_and_lists_the_others(tmp_path, prometheus):
    """`--label` chooses one. Alerts of clusters that the settings do not have are left out."""
    first = run(tmp_path, prometheus, "NomadClientDown")
    second = run(tmp_path, prometheus, "NomadClientDown", "--label", "cluster=staging")

    assert "ADDRESS=http://production.invalid:4646" in first.stdout
    assert first.stdout.startswith(
        "This runbook is for cluster=production. NomadClientDown is also firing for cluster=staging."
    )
    assert ["  --label cluster=production", "  --label cluster=staging"] == first.stderr.splitlines()[1:]
    assert 'outrider:evaluations_blocked{cluster="staging", region="global"}' in second.stdout
    assert "" == second.stderr


def test_the_page_of_one_job_names_the_other_job_that_is_down(tmp_path):
    """Above the page, where a pager shows it."""
    group = {"cluster": "production", "region": "global", "namespace": "default", "task_group": "app"}
    result = [{"metric": group | {"exported_job": job}, "value": [1, "1"]} for job in ("web", "api")]
    body = {"status": "success", "data": {"resultType": "vector", "result": result}}

    with serving({"/api/v1/query": Answer(json.dumps(body))}) as url:
        done = run(tmp_path, url, "NomadJobDown")

    assert done.stdout.startswith(
        "This runbook is for exported_job=api. NomadJobDown is also firing for exported_job=web."
    )
    assert "--label exported_job=web" in done.stderr


@pytest.mark.parametrize(
    ("arguments", "note"),
    [
        (["NomadLeaseLost"], "NomadLeaseLost is not firing."),
        (
            ["NomadLeaseLost", "--prometheus", "127.0.0.1:1"],
            "Warning: cannot look up the alert's labels: no Prometheus",
        ),
        (["NomadLeaseLost", "-f", "missing.yaml"], "Warning: this runbook shows the default thresholds"),
    ],
)
def test_the_command_prints_the_page_whatever_else_is_broken(tmp_path, prometheus, arguments, note):
    """It says why the labels are not filled in."""
    result = run(tmp_path, prometheus, *arguments)

    assert (0, "# NomadLeaseLost") == (result.exit_code, result.stdout.splitlines()[0])
    assert note in result.stderr


def test_the_command_refuses_a_label_that_the_page_does_not_have(tmp_path, prometheus):
    """The error lists the labels."""
    result = run(tmp_path, prometheus, "NomadJobDown", "--label", "job=web")

    assert 1 == result.exit_code
    assert (
        "has no label 'job'; use one of these labels: cluster, exported_job, namespace, region, task_group"
        in result.stderr
    )
