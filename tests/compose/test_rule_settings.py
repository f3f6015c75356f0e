"""The settings for rules in outrider.yaml, and the errors for their mistakes."""

import pytest

from alert_rules.choices.settings import Severity
from compose.install.builder.generate import artefacts
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError

SERVERS = """\
servers:
  - {name: server-1, address: "127.0.0.1:4646"}
  - {name: server-2, address: "127.0.0.1:4656"}
  - {name: server-3, address: "127.0.0.1:4666"}
"""
MINIMAL = "cluster: demo\n" + SERVERS


def test_thresholds_durations_and_severities_are_read_in_their_units():
    """Durations, milliseconds, shares and counts stand as a person writes them."""
    text = """\
rules:
  NomadCommitSlow: {limit: 50ms, for: 5m, severity: critical}
  NomadRaftSaturated: {share: "70%"}
  NomadFileDescriptorsLow: {share: 0.9}
  NomadEvaluationBacklog: {evaluations: 500}
  NomadCertificateExpiring: {left: 30d, labels: {team: security}}
  NomadVersionSkew: {enabled: false}
"""

    choices = parse_settings(MINIMAL + text).rules.choices

    commit = choices["NomadCommitSlow"]
    assert ({"limit": 50.0}, 300.0, Severity.CRITICAL) == (commit.numbers, commit.hold_seconds, commit.severity)
    assert {"share": 0.7} == choices["NomadRaftSaturated"].numbers
    assert {"share": 0.9} == choices["NomadFileDescriptorsLow"].numbers
    assert {"evaluations": 500.0} == choices["NomadEvaluationBacklog"].numbers
    assert {"left": 30 * 86_400.0} == choices["NomadCertificateExpiring"].numbers
    assert {"team": "security"} == choices["NomadCertificateExpiring"].labels
    assert not choices["NomadVersionSkew"].enabled


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("rules: {NomadComitSlow: {}}", ":6: rules.NomadComitSlow is not an alert; did you mean 'NomadCommitSlow'?"),
        (
            "rules: {NomadCommitSlow: {limt: 5}}",
            ":6: rules.NomadCommitSlow.limt is not a known setting; did you mean 'limit'?",
        ),
        (
            "rules: {NomadCommitSlow: {limit: fast}}",
            """rules.NomadCommitSlow.limit is 'fast'; write a duration such as "100ms\"""",
        ),
        (
            "rules: {NomadCommitSlow: {limit: 0.5}}",
            "rules.NomadCommitSlow.limit is '0.5'; it must be between 1 ms and 60000 ms",
        ),
        (
            "rules: {NomadServerDown: {for: 5s}}",
            "`for` is 5s, but NomadQuorumAtRisk inhibits this alert and may take longer to fire",
        ),
        (
            "rules: {NomadServerDown: {severity: bad}}",
            "rules.NomadServerDown.severity is 'bad'; choose one of critical, warning, info",
        ),
        (
            "rules: {NomadServerDown: {labels: {severity: x}}}",
            "labels.severity is a label that Outrider's rules already set",
        ),
        (
            "alert_labels: {'te am': x}",
            "alert_labels.te am is 'te am'; a label name may contain only letters, digits and underscores",
        ),
        (
            "labels: {instance: ''}",
            (
                "labels.instance cannot be empty, because every Prometheus target has an instance label; write the name"
                " that your targets use for it"
            ),
        ),
        (
            "labels: {cluster: x, region: x}",
            "labels has a duplicate among the label names x, x; use each name only once",
        ),
        ("""selectors: {servers: 'job=~"(?x)nomad"'}""", "selectors.servers is not valid: the pattern"),
        (
            "selectors: {servers: job=nomad}",
            "selectors.servers is 'job=nomad'; write PromQL label matchers without the braces",
        ),
        (
            "windows: {mean: 10s}",
            "windows.mean is 10s; it must be at least 22s, so that the window covers four scrapes",
        ),
        ("prometheus: [a]", "prometheus is 'a'; write host:port"),
        ("alertmanager: ['a:1', 'a:1']", "alertmanager contains 'a:1' more than once; list each address only once"),
        (
            "replica_label: replica",
            "replica_label is 'replica', which is not in `external_labels`; add the label to `external_labels`",
        ),
        ("clusters: []", "cluster is at the same level as `clusters`; move it into one of the clusters"),
    ],
)
def test_a_mistake_is_named_with_its_place_and_remedy(text, said):
    """One sentence says file, line, field, value and what to write."""
    with pytest.raises(SettingsError) as refused:
        parse_settings(MINIMAL + text)

    assert said in str(refused.value)
    assert str(refused.value).startswith("outrider.yaml:")


def test_several_clusters_share_one_prometheus():
    """Each has its regions and sizes; one set of rules and one configuration watch all of them."""
    indented = "".join(f"    {line}\n" for line in SERVERS.splitlines())
    text = f"clusters:\n  - name: eu\n{indented}  - name: us\n    expected_servers: 5\n{indented}"

    settings = parse_settings(text)

    assert ("eu", "us") == settings.rules.clusters == settings.description.clusters
    assert [("eu", 3), ("us", 5)] == [(region.cluster, region.expected_servers) for region in settings.rules.regions]
    files = artefacts(settings)
    assert files["prometheus.yml"].count("cluster: eu") == files["prometheus.yml"].count("cluster: us") == 3
    assert 'cluster=~"eu|us"' in files["rules/nomad.yml"]


def test_pairs_of_prometheus_and_alertmanager_are_all_configured():
    """Both Prometheus servers are scraped, alerts go to both Alertmanagers, and the replica's label stays behind."""
    text = """\
prometheus: ["10.0.0.1:9090", "10.0.0.2:9090"]
alertmanager: ["10.0.0.1:9093", "10.0.0.2:9093"]
external_labels: {replica: a}
replica_label: replica
"""

    files = artefacts(parse_settings(MINIMAL + text))

    assert files["prometheus.yml"].count("10.0.0.2:9090") == 1
    assert files["prometheus.yml"].count("10.0.0.2:9093") == 2
    assert "alert_relabel_configs:\n  - action: labeldrop\n    regex: replica\n" in files["prometheus.yml"]
    assert 'prometheus_notifications_alertmanagers_discovered{job="prometheus"}[30s]) ) < 2' in " ".join(
        files["rules/nomad.yml"].split()
    )


def test_the_rules_are_also_written_as_a_prometheusrule():
    """A PrometheusRule holds the same groups, named and labelled as its Prometheus selects it."""
    text = "kubernetes: {name: nomad, namespace: monitoring, labels: {release: kube-prometheus}}\n"

    manifest = artefacts(parse_settings(MINIMAL + text))["kubernetes/prometheusrule.yml"]

    assert "kind: PrometheusRule" in manifest
    assert "  name: nomad\n  namespace: monitoring\n" in manifest
    assert "    release: kube-prometheus\n" in manifest
    assert "alert: NomadQuorumLost" in manifest
