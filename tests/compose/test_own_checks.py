"""The build notices a wrong file of its own where promtool and amtool are missing."""

import pytest
from click.testing import CliRunner

from compose.commands.build import build_command
from compose.install.builder import generate
from compose.install.builder.own_checks import faults_in
from compose.settings.file import parse_settings

TEXT = """\
cluster: demo
servers: [{name: a, address: "a:4646"}]
receivers: [{name: hook, webhook: {url: "http://127.0.0.1:9095/"}, mute: [night]}]
mute_times: {night: {weekdays: [sunday]}}
"""


@pytest.fixture(scope="module")
def out(tmp_path_factory):
    folder = tmp_path_factory.mktemp("out")
    generate.build(parse_settings(TEXT), folder)
    return folder


@pytest.mark.parametrize(
    ("name", "right", "wrong", "fault"),
    [
        ("prometheus.yml", "- a:4646", "- http://a:4646", "job nomad-server: the target 'http://a:4646' is not host:port"),
        ("prometheus.yml", "job_name: alertmanager", "job_name: prometheus", "the job 'prometheus' is defined twice"),
        ("prometheus.yml", "scrape_timeout: 5s", "scrape_timeout: 9s", "scrape_timeout 9s is longer than scrape_interval 5s"),
        ("prometheus.yml", "regex: nomad", "regex: (nomad", "job nomad-server: the pattern '(nomad_raft"),
        ("rules/nomad.yml", "expr: ", "expr: )", "rule "),
        ("alertmanager.yml", "- name: hook", "- name: other", "a route refers to the receiver 'hook', which is not defined"),
        ("alertmanager.yml", "- name: night", "- name: day", "a route refers to the time interval 'night', which is not defined"),
    ],
)  # fmt: skip
def test_what_the_settings_can_bring_in_wrong_is_found(out, tmp_path, name, right, wrong, fault):
    """The file as it was built has no fault; with one thing wrong it is named."""
    text = (out / name).read_text()
    (tmp_path / "x.yml").write_text(text.replace(right, wrong, 1))

    assert [] == list(faults_in(out / name))
    assert right in text
    assert any(each.startswith(fault) for each in faults_in(tmp_path / "x.yml"))


def test_the_build_fails_for_a_fault_without_promtool(tmp_path, monkeypatch):
    """The exit code says so, as it does where promtool refuses the file."""
    (tmp_path / "outrider.yaml").write_text(TEXT)
    monkeypatch.setenv("PATH", "")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("telemetry.scrape.configuration.JOB_ALERTMANAGER", "prometheus")

    result = CliRunner().invoke(build_command, [])

    assert 1 == result.exit_code, result.output
    assert "Error: prometheus.yml was refused" in result.output
    assert "the job 'prometheus' is defined twice" in result.output
