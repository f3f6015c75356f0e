"""`outrider build` for other back ends and slow intervals: what it refuses, and what it says."""

import re

import pytest
import yaml
from click.testing import CliRunner

from compose.commands.build import build_command
from compose.install.builder.fitness import discovery_warnings, form_notes, form_warnings, refusal
from compose.install.builder.generate import artefacts
from compose.install.builder.merge_prometheus import merged_prometheus
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from tests.compose.test_backend_settings import SERVERS

SERVE = 'serve: {address: "127.0.0.1:4650"}\n'
THEIRS = """\
scrape_configs:
  - job_name: nomad
    metrics_path: /v1/metrics
    static_configs:
      - {targets: ["127.0.0.1:4646"], labels: {cluster: demo, role: server}}
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("backend: victoriametrics", "VictoriaMetrics receives the metrics by remote write"),
        ("backend: {remote_write: true}", "Prometheus receives the metrics by remote write"),
        (
            "backend: {kind: grafana, remote_write: false}",
            "Grafana does not guarantee the order in which rules are evaluated",
        ),
        ("scrape_interval: 30s", "`scrape_interval` is 30s"),
        ("scrape_interval: 30s\nevaluation_interval: 1m", "`scrape_interval` is 30s"),
        ("evaluation_interval: 16s", "`evaluation_interval` is 16s"),
    ],
)
def test_rules_that_need_verdicts_are_refused_without_serve(tmp_path, text, reason):
    """The error names the setting and the remedy, and nothing is written."""
    (tmp_path / "o.yaml").write_text(SERVERS + text)

    said = CliRunner().invoke(build_command, ["-f", str(tmp_path / "o.yaml"), "-o", str(tmp_path / "out")])

    assert (1, False) == (said.exit_code, (tmp_path / "out").exists())
    assert reason in said.output
    assert "add `serve: " in said.output
    assert "" == refusal(parse_settings(SERVERS + SERVE + text))


def test_verdicts_with_evaluations_slower_than_a_minute_are_refused_also_with_serve():
    """Recorded series would expire between two of them."""
    assert ("Set `evaluation_interval` to 1m or less") in refusal(
        parse_settings(SERVERS + SERVE + "scrape_interval: 30s\nevaluation_interval: 5m")
    )


def test_the_standard_form_can_be_forced_and_then_warns():
    """Slow evaluations without `serve` stay possible for an operator who accepts missed outages."""
    settings = parse_settings(SERVERS + "evaluation_interval: 1m\nbackend: {form: standard}")

    [warning] = form_warnings(settings.rules)

    assert ("", True) == (refusal(settings), "can miss an outage" in warning)


@pytest.mark.parametrize("alert", ["OutriderRulesFailing"])
def test_a_choice_for_an_alert_that_the_back_end_lacks_is_reported(alert):
    """The operator would rely on an alert that never fires."""
    [warning] = form_warnings(parse_settings(SERVERS + f"backend: mimir\nrules: {{{alert}: {{for: 1m}}}}").rules)

    assert warning.startswith(f"`rules.{alert}` has no effect")


def test_the_note_gives_the_promise():
    """`serve` sends the page, so the delay of vmalert adds nothing."""
    note, _ = form_notes(parse_settings(SERVERS + "backend: victoriametrics").rules)

    assert "NomadJobDown within 50 s" in note


@pytest.mark.parametrize("kind", ["victoriametrics", "mimir"])
def test_a_build_for_vmalert_names_its_flag(kind):
    """Without the flag, a restart of vmalert resolves open pages."""
    notes = " ".join(form_notes(parse_settings(f"{SERVERS}backend: {kind}").rules))

    assert (kind == "victoriametrics") == ("-rule.resendDelay=1m" in notes)


def merged(tmp_path, text, theirs=THEIRS):
    (tmp_path / "prometheus.yml").write_text(theirs)
    built = {"rules/nomad.yml": ""}
    return merged_prometheus(parse_settings(SERVERS + text), tmp_path / "prometheus.yml", built)


def test_a_job_that_scrapes_every_minute_is_used_once_the_settings_say_so(tmp_path):
    """Until then, the warning names both remedies."""
    [danger] = merged(tmp_path, "").dangers

    assert danger.endswith("in the job nomad, or set `scrape_interval: 1m` in outrider.yaml and add `serve`")
    assert () == merged(tmp_path, SERVE + "scrape_interval: 1m").dangers


def test_a_prometheus_that_receives_the_agents_series_gets_no_job_for_them(tmp_path):
    """Each series would be collected twice."""
    text = merged(tmp_path, SERVE + "backend: {remote_write: true}", "global: {}\n").text

    jobs = [job["job_name"].rpartition("/")[2] for job in yaml.safe_load(text)["scrape_configs"]]

    assert ["outrider-exporter", "prometheus", "alertmanager"] == jobs


def test_rules_for_another_back_end_are_not_merged_into_a_scraper(tmp_path):
    """That Prometheus would evaluate them a second time."""
    with pytest.raises(SettingsError, match="`backend` is mimir, so the rules cannot be merged"):
        merged(tmp_path, SERVE + "backend: mimir")


def test_the_dashboards_find_every_recorded_series_in_the_portable_form():
    """Only series that are made of `ALERTS` are left out, and no panel reads those."""
    files = artefacts(parse_settings(SERVERS + SERVE + "backend: grafana"))

    panels = "".join(text for name, text in files.items() if name.startswith("dashboards/"))
    groups = yaml.safe_load(files["rules/nomad.yml"])["groups"]

    read = set(re.findall(r"outrider:\w+", panels))
    assert read
    assert set() == read - {rule.get("record") for group in groups for rule in group["rules"]}


@pytest.mark.parametrize(("section", "count"), [("", 1), ("dns: {clients: [clients.example.com]}", 0)])
def test_dns_discovery_without_names_is_reported(section, count):
    assert count == len(list(discovery_warnings(parse_settings(f"{SERVERS}discovery: dns\n{section}"))))


@pytest.mark.parametrize(
    ("theirs", "remedies"),
    [
        ("", ["Add replica to global.external_labels", "labeldrop"]),
        ("global: {external_labels: {replica: b}}", ["labeldrop"]),
        (
            (
                "global: {external_labels: {replica: b}}\n"
                "alerting:\n  alert_relabel_configs: [{action: labeldrop, regex: replica}]"
            ),
            [],
        ),
    ],
)
def test_a_merge_names_the_label_settings_that_it_does_not_apply(tmp_path, theirs, remedies):
    """Without the relabelling, a pair of Prometheus servers sends every alert twice."""
    settings = parse_settings(SERVERS + "external_labels: {replica: a}\nreplica_label: replica")
    (tmp_path / "p.yml").write_text(f"{THEIRS}{theirs}\n")

    warnings = merged_prometheus(settings, tmp_path / "p.yml", artefacts(settings)).warnings

    assert all(remedy in warning for remedy, warning in zip(remedies, warnings, strict=True))
