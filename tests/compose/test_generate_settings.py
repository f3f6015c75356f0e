"""The meaning of outrider.yaml, and the errors for its mistakes."""

import pytest
import yaml

from alert_rules.choices.settings import Severity
from compose.install.builder.generate import artefacts
from compose.settings.file import load_settings, parse_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.scrape.description import DiscoveryMode

MINIMAL = """\
cluster: demo
servers:
  - name: server-1
    address: 127.0.0.1:4646
  - {name: server-2, address: "127.0.0.1:4656"}
  - {name: server-3, address: "127.0.0.1:4666"}
"""


def test_the_cluster_and_its_servers_are_the_only_required_settings():
    """Everything else has the shipped values."""
    settings = parse_settings(MINIMAL)

    [region] = settings.description.regions
    assert ("demo", "global", 3, 2) == (settings.cluster, region.name, region.expected_servers, region.quorum)
    times = settings.rules.times
    assert (5, 5, 5, 60, 14_400) == (
        times.scrape_interval_seconds,
        times.evaluation_interval_seconds,
        times.group_wait_seconds,
        times.group_interval_seconds,
        times.repeat_interval_seconds,
    )


def test_the_expected_size_can_differ_from_the_servers_listed():
    """A server that is not built yet can be expected."""
    settings = parse_settings(MINIMAL + "expected_servers: 5\n")

    assert 5 == settings.rules.regions[0].expected_servers


def test_serve_is_the_exporter_of_a_region():
    [watched] = parse_settings(MINIMAL + "serve: {}\n").description.regions
    [other] = parse_settings(MINIMAL).description.regions

    assert ["127.0.0.1:4650"] == [target.address for target in watched.exporters]
    assert () == other.exporters


def test_several_regions_can_be_listed():
    """Each region has its own servers and expected size."""
    text = """\
cluster: demo
discovery: file
regions:
  - name: eu
    servers: [{name: a, address: "a:4646"}]
    clients: [{name: b, address: "b:4646"}]
  - name: us
    expected_servers: 3
    servers: [{name: a, address: "c:4646"}]
"""

    settings = parse_settings(text)

    assert [("eu", 1), ("us", 3)] == [(region.name, region.expected_servers) for region in settings.rules.regions]
    assert DiscoveryMode.FILE is settings.description.discovery


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("", "o.yaml:1: the file has no settings; start the file with `cluster: NAME`"),
        ("cluster: [\n", "o.yaml:2: this is not YAML"),
        ("servers: []\n", "o.yaml:1: cluster is missing; write it here"),
        ("cluster: a\n", "o.yaml:1: servers is missing or empty; list each server with `name` and `address`"),
        (
            MINIMAL + "expected_server: 3\n",
            "o.yaml:7: expected_server is not a known setting; did you mean 'expected_servers'?",
        ),
        (MINIMAL + "scrape_interval: 5\n", 'o.yaml:7: scrape_interval is \'5\'; write a duration such as "5s" or "1m"'),
        (MINIMAL + "scrape_interval: 2m\n", "o.yaml:7: scrape_interval is 2m; the rules need 1m or less"),
        (MINIMAL + "group_wait: 0s\n", "o.yaml:7: group_wait is '0s'; it must be longer than 0s"),
        (
            MINIMAL + "repeat_interval: 30s\n",
            "o.yaml:7: repeat_interval is 30s, but `group_interval` is 60s; make `repeat_interval` at least as long as `group_interval`",
        ),
        (MINIMAL + "expected_servers: 0\n", "o.yaml:7: expected_servers is 0; it must be at least 1"),
        (
            MINIMAL + "expected_servers: three\n",
            "o.yaml:7: expected_servers is 'three'; write a whole number such as 3",
        ),
        (
            MINIMAL + "discovery: etcd\n",
            "o.yaml:7: discovery is 'etcd'; choose one of static, file, http, dns, consul, nomad",
        ),
        (MINIMAL + "prometheus: here\n", "o.yaml:7: prometheus is 'here'; write host:port, such as '127.0.0.1:9090'"),
        (MINIMAL + "cluster: b\n", "o.yaml:7: cluster appears twice; remove one of the two"),
        (
            MINIMAL + "exporters: [{name: e, address: nowhere}]\n",
            "exporters lists separate exporters, which have been removed",
        ),
        (MINIMAL + "delivery: relay\n", "delivery is relay, which has been removed"),
        (MINIMAL + "regions: []\n", "is at the same level as `regions`; move it into one of the regions"),
        (MINIMAL + 'clients: [{name: server-1, address: "a:1"}]\n', "the name 'server-1' is listed twice; rename one"),
        (MINIMAL + "clients:\n  - {name: c, address: a}\n", "o.yaml:8: clients[0].address is 'a'; write host:port"),
        (
            MINIMAL + "receivers:\n  - name: x\n",
            "o.yaml:8: receivers[0].name is 'x'; this receiver must have exactly one of these settings: webhook, email",
        ),
        (
            MINIMAL + 'receivers:\n  - name: x\n    webhook: {url: "ftp://a"}\n',
            "o.yaml:9: receivers[0].webhook.url is 'ftp://a'",
        ),
        (
            MINIMAL + 'receivers:\n  - name: x\n    severities: [loud]\n    webhook: {url: "http://a"}\n',
            "o.yaml:9: receivers[0].severities is 'loud'; choose one of critical, warning",
        ),
        (
            MINIMAL + 'receivers:\n  - name: x\n    email: {to: a, from: b, smarthost: "c:25", password: hunter2}\n',
            "password must not be in outrider.yaml; put the secret into a file and set password_file",
        ),
        (
            MINIMAL + 'clients: [{name: c, address: "https://10.0.0.9:4646/"}]\n',
            """clients[0].address is 'https://10.0.0.9:4646/'; write host:port, "10.0.0.9:4646" and `scrape: {scheme: https}`""",
        ),
        (
            MINIMAL + 'clients:\n  - {name: c, address: "fd00::5:4646"}\n',
            """o.yaml:8: clients[0].address is 'fd00::5:4646'; write "[fd00::5]:4646\"""",
        ),
        (
            MINIMAL + 'alertmanager: "https://u:hunter2@a/"\n',
            "write host:port, such as '127.0.0.1:9093', or a URL without a password",
        ),
        (MINIMAL + "expected_servers:\n", "o.yaml:7: expected_servers is empty; give a value or remove the line"),
        (MINIMAL + "expected_server: null\n", "o.yaml:7: expected_server is not a known setting"),
        (MINIMAL + "links: 3\n", "o.yaml:7: links must be a mapping; indent its fields below it"),
    ],
)
def test_a_mistake_is_named_by_place_value_and_remedy(text, error):
    """One sentence says file, line, field, value and what to write instead."""
    with pytest.raises(SettingsError) as said:
        parse_settings(text, "o.yaml")

    assert error in str(said.value)
    assert "hunter2" not in str(said.value)


def test_null_counts_as_not_set():
    """Tools write null for what nobody set: a value, a group of fields, a list, an entry of one."""
    nulls = "region: null\nclients: ~\nlinks: null\nreceivers: [null]\nscrape: {timeout: null}\nrules: {NomadServerDown: null}\n"

    assert parse_settings(MINIMAL) == parse_settings(MINIMAL + nulls)


def test_the_monitoring_programs_may_have_https_and_a_path():
    """Prometheus finds Alertmanager there, scrapes both there, and Grafana asks there."""
    settings = parse_settings(
        MINIMAL
        + 'prometheus: "https://example.com/prom/"\nalertmanager: ["https://example.com:8443/am", "10.0.0.6:9093"]\n'
    )

    files = artefacts(settings)
    config = yaml.safe_load(files["prometheus.yml"])
    behind, plain = config["alerting"]["alertmanagers"]
    jobs = {job["job_name"]: job["static_configs"] for job in config["scrape_configs"]}
    assert ("https", "/am") == (behind["scheme"], behind["path_prefix"])
    assert {"static_configs": [{"targets": ["10.0.0.6:9093"]}]} == plain
    labels = {"cluster": "demo", "__scheme__": "https", "__metrics_path__": "/prom/metrics"}
    assert [{"targets": ["example.com:443"], "labels": labels}] == jobs["prometheus"]
    assert 2 == len(jobs["alertmanager"])
    assert "url: https://example.com:443/prom\n" in files["grafana/datasource.yml"]


def test_page_and_ticket_are_accepted_as_severities():
    """They are read as critical and warning."""
    receiver = "receivers: [{name: a, severities: [page, ticket], webhook: {url: 'http://127.0.0.1/'}}]\n"

    settings = parse_settings(MINIMAL + receiver + "rules: {NomadServerDown: {severity: page}}\n").rules

    assert (Severity.CRITICAL, Severity.WARNING) == settings.receivers[0].severities
    assert Severity.CRITICAL is settings.choices["NomadServerDown"].severity


def test_a_missing_file_is_named(tmp_path):
    """The error has the path and the remedy."""
    with pytest.raises(
        SettingsError, match=r"o\.yaml: there is no such file; create the file, or give another file with -f"
    ):
        load_settings(tmp_path / "o.yaml")
