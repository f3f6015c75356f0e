"""Scrape jobs for a Prometheus that calls labels otherwise: promtool says which labels the targets end up with."""

import json

import pytest
import yaml

from compose.install.builder.generate import artefacts
from compose.settings.file import parse_settings
from tests.tools import find_or_explain

PROMTOOLS, PROMTOOL_ABSENT = find_or_explain("promtool")

SETTINGS = """\
cluster: demo
servers: [{name: server-1, address: "10.0.0.1:4646"}]
clients: [{name: client-1, address: "10.0.1.1:4646"}]
"""
OTHERS = """\
labels: {cluster: env, region: "", instance: node}
selectors: {servers: 'job="nomad", tier="server"', clients: 'job="nomad", tier="client"', prometheus: 'job="prom"'}
"""
SWAPPED = "labels: {cluster: region, region: cluster}\n"


def labels_of(promtool, tmp_path, extra, file, job):
    """Return the labels of the one target of *job* in a generated *file*, as Prometheus would have them."""
    path = tmp_path / "prometheus.yml"
    scrapes = yaml.safe_load(artefacts(parse_settings(SETTINGS + extra))[file])["scrape_configs"]
    path.write_text(yaml.safe_dump({"scrape_configs": scrapes}))
    [job] = [each["job_name"] for each in scrapes if each["job_name"].endswith(job)]
    said = promtool.run("check", "service-discovery", "--timeout=500ms", str(path), job)
    assert 0 == said.returncode, said.stdout + said.stderr
    [labels] = [each["labels"] for each in json.loads(said.stdout)]
    return {name: value for name, value in labels.items() if not name.startswith("__")}


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=PROMTOOL_ABSENT)
@pytest.mark.parametrize("promtool", PROMTOOLS, ids=str)
@pytest.mark.parametrize("file", ["prometheus.yml", "fragments/scrape_configs.yml"])
@pytest.mark.parametrize(
    ("extra", "job", "expected"),
    [
        ("", "nomad-server", {"cluster": "demo", "region": "global", "role": "server", "instance": "server-1"}),
        (OTHERS, "nomad-server", {"env": "demo", "node": "server-1", "job": "nomad", "tier": "server"}),
        (OTHERS, "nomad-client", {"env": "demo", "node": "client-1", "job": "nomad", "tier": "client"}),
        (OTHERS, "prometheus", {"env": "demo", "job": "prom"}),
        (SWAPPED, "nomad-server", {"region": "demo", "cluster": "global", "instance": "server-1"}),
    ],
)
def test_targets_have_the_labels_that_the_rules_ask_for(promtool, file, extra, job, expected, tmp_path):
    """As `labels` and `selectors` name them; one that is lacking is not written."""
    found = labels_of(promtool, tmp_path, extra, file, job)

    assert expected == {name: value for name, value in found.items() if name in expected}
    if extra == OTHERS:
        assert set() == {"cluster", "region"} & found.keys()


def test_a_pattern_that_our_targets_do_not_match_is_named_in_the_head():
    """No label can be written from it; one that holds already is not worth a word."""
    selectors = """selectors: {servers: 'job=~"nomad.*", tier=~"srv|server"', clients: 'job=~"nomad.*"'}\n"""

    text = artefacts(parse_settings(SETTINGS + selectors))["fragments/scrape_configs.yml"]

    head = [line for line in text.splitlines() if line.startswith("#")]
    assert '#   server: tier=~"srv|server"' in head
    assert [] == [line for line in head if "client" in line or "job=" in line]
