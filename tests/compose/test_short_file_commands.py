"""The commands about alerts, with a settings file that is only for `serve --notify`."""

import pytest
import yaml
from click.testing import CliRunner

from compose.cli import outrider


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "outrider.yaml"
    path.write_text("rules: {NomadJobAtMaximum: {enabled: false}, NomadServerDown: {severity: critical}}\n")
    return str(path)


def test_alert_defaults_prints_the_settings_of_the_file(file):
    result = CliRunner().invoke(outrider, ["alert", "defaults", "-f", file])

    assert yaml.safe_load(result.stdout)["rules"]["NomadServerDown"]["severity"] == "critical"


@pytest.mark.parametrize(
    ("command", "code", "remedy"),
    [
        (["alert", "list"], 1, "`outrider alert defaults -f "),
        (["check", "--alerts"], 2, "`outrider alert test --notify"),
    ],
)
def test_a_command_of_the_full_installation_says_what_to_run(file, command, code, remedy):
    result = CliRunner().invoke(outrider, [*command, "-f", file])

    assert result.exit_code == code
    assert remedy in result.output
