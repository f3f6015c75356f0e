"""`outrider build` with settings that list no servers."""

import re
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from alert_rules.mixin.rules import ALERTS
from alert_rules.output.mixin_files import RULES_FILE, mixin_files
from compose.commands.build import build_command
from compose.settings.file import parse_settings
from tests.alert_rules.asking import rules_in
from tests.tools import ROOT

ONE_JOB = """selectors: {servers: 'job="nomad"', clients: 'job="nomad"'}\n"""
OWN_DASHBOARDS = {"/d/outrider-cluster", "/d/outrider-raft", "/d/outrider-scheduler"}


@pytest.fixture
def build(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(text, *options):
        Path("outrider.yaml").write_text(text)
        return CliRunner().invoke(build_command, options)

    return run


def test_the_settings_of_the_manual_build_only_the_mixin(build):
    text = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/start/mixin.md").read_text(), re.DOTALL)[-1]

    codes = [build(text, *options).exit_code for options in (["--check"], [], ["--check"])]

    assert [1, 0, 0] == codes
    assert {"mixin", "dashboards", "dashboards-by-hand"} == {path.name for path in Path("generated").iterdir()}
    assert 3 == len(list(Path("generated/dashboards-by-hand").iterdir()))
    assert "count by (env" in Path("generated", RULES_FILE).read_text()


def test_the_manual_names_each_folder_of_the_build(build):
    page = (ROOT / "docs/start/mixin.md").read_text()

    build(ONE_JOB)

    assert [] == [path for path in Path("generated").iterdir() if f"`{path}/`" not in page]


def linked(folder):
    """Return the target of each link in the dashboards of *folder*, without its query."""
    return {url for path in folder.glob("*.json") for url in re.findall(r'"url": "([^"?]+)', path.read_text())}


@pytest.mark.parametrize("folder", ["dashboards", "dashboards-by-hand"])
def test_the_built_dashboards_link_only_to_each_other(build, folder):
    build(ONE_JOB)

    assert OWN_DASHBOARDS == linked(Path("generated", folder))


def test_the_dashboards_that_the_manual_names_link_only_to_each_other():
    [folder] = re.findall(r"Import .*`(compose/generated/\S+/)`", (ROOT / "docs/start/mixin.md").read_text())

    assert OWN_DASHBOARDS == linked(ROOT / folder)
    assert OWN_DASHBOARDS == {f"/d/{path.stem}" for path in (ROOT / folder).iterdir()}


def test_a_listed_server_does_not_change_the_mixin(build):
    listed = parse_settings(f"cluster: nomad\nservers: [{{name: s1, address: 's1:4646'}}]\n{ONE_JOB}")

    assert "only the mixin" in build(ONE_JOB).output
    assert Path("generated", RULES_FILE).read_text() == mixin_files(listed.rules)[RULES_FILE]
    assert [] == [path for path in Path("generated").rglob("*.*") if ".invalid" in path.read_text()]


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("expected_servers: 3", "expected_servers has no effect on the mixin"),
        ("links: {dashboard: 'https://example.com'}", "links.dashboard has no effect on the mixin"),
        ("selectors: {exporters: 'job=\"e\"'}", "selectors.exporters has no effect"),
        ("windows: {mean: 1m}", "windows.mean is 1m, but the mixin must work with 60 s scrapes; write 3m or more"),
        ("rules: {NomadJobDown: {severity: warning}}", "rules.NomadJobDown is not an alert of the mixin"),
        ("rules: {NomadCommitSlow: {for: 10m}}", "rules.NomadCommitSlow.for has no effect"),
        ("rules: {NomadNoLeader: {contact: 20s}}", "rules.NomadNoLeader.contact has no effect"),
    ],
)
def test_a_setting_that_the_mixin_ignores_is_refused(build, line, error):
    result = build(f"cluster: prod\n{line}\n")

    assert (1, False) == (result.exit_code, Path("generated").exists())
    assert f"outrider.yaml:2: {error}" in result.output


@pytest.mark.parametrize(
    ("text", "address"), [("{}", "runbooks"), ("links: {runbooks: 'https://wiki.test/n/'}", "https://wiki.test/n")]
)
def test_each_alert_links_to_its_runbook_beside_the_rules(build, text, address):
    build(text)

    rules = rules_in(yaml.safe_load(Path("generated", RULES_FILE).read_text()))
    links = {rule["annotations"]["runbook_url"] for rule in rules if "alert" in rule}
    assert len(ALERTS) == len(links)
    assert {f"{address}/{page.name}" for page in Path("generated/mixin/runbooks").iterdir()} == links


def test_every_setting_is_optional(build):
    assert "only the mixin" in build("# nothing\n").output


def test_a_merge_needs_the_servers(build):
    assert "needs the full installation" in build(ONE_JOB, "--merge-prometheus", "outrider.yaml").output
