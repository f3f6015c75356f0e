"""The README and the pages that it links to are true."""

import re
import tomllib
from pathlib import Path

import pytest

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import SHIPPED
from alert_rules.rule_set import rule_set
from compose.settings.file import load_settings, parse_settings
from tests.drill.grading import promised
from tests.drill.matrix import find
from tests.install.stage import manual_commands

ROOT = Path(__file__).parents[2]
README = (ROOT / "README.md").read_text(encoding="utf-8")
SETTINGS = (ROOT / "docs/reference/settings.md").read_text(encoding="utf-8")


def test_the_example_of_outrider_yaml_is_accepted(tmp_path):
    """The example that a newcomer copies builds."""
    example = re.search(r"```yaml\n(.*?)```", SETTINGS, re.DOTALL)[1]
    file = tmp_path / "outrider.yaml"
    file.write_text(example)

    assert "production" == load_settings(file).cluster


def test_every_example_of_settings_is_accepted():
    """Each example in the reference can be added to the first one, or is complete if it has clusters."""
    first = re.search(r"```yaml\n(.*?)```", SETTINGS, re.DOTALL)[1]
    guides = "".join((ROOT / f"docs/operate/{name}.md").read_text("utf-8") for name in ("change", "serve"))
    examples = re.findall(r"```yaml\n(.*?)```", SETTINGS + guides, re.DOTALL)[1:]

    assert len(examples) >= 4
    for example in examples:
        names = {line.partition(":")[0] for line in example.splitlines() if line[:1].isalpha()}
        kept = "" if "clusters" in names else first
        if "receivers" in names:
            kept = kept.partition("receivers:")[0]
        assert "production" == parse_settings(kept + example).cluster


@pytest.mark.parametrize(
    ("heading", "page", "commands"),
    [
        ("Watch a real Nomad", "README.md", "install alert serve"),
        ("Install as a Nomad job", "docs/start/deploy.md", "install build deploy check"),
        ("With a Prometheus and an Alertmanager", "docs/start/install.md", "install configure serve build check"),
    ],
)
def test_the_proofs_of_the_installations_find_their_commands(heading, page, commands):
    """Only the gate runs them, so a moved heading would be noticed late."""
    found = [re.search(r"(?:pipx|docker|outrider) (\w+)", line)[1] for line in manual_commands(heading, page)]

    assert commands.split() == found


def test_the_image_that_the_manual_builds_has_this_version():
    version = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]

    assert f"docker build -t outrider:{version} " in (ROOT / "docs/start/deploy.md").read_text("utf-8")


def test_the_times_are_the_promised_ones():
    printed = dict(re.findall(r"\| (Nomad\w+), .*\| (\d+) \|$", README, re.MULTILINE))

    assert {alert: str(BY_NAME[alert].promise.seconds) for alert in printed} == printed
    assert f"within {printed['NomadQuorumLost']} seconds" in README


@pytest.mark.parametrize(
    ("row", "faults"),
    [
        ("two servers die or hang", "kill-majority kill-majority-with-leader pause-majority"),
        ("the servers answer, but elect no leader", "cut-all"),
        ("one server dies or hangs", "kill-leader kill-follower pause-leader pause-follower"),
        ("a client dies", "kill-client"),
        ("all tasks of a working service fail", "job-down"),
    ],
)
def test_the_drill_grades_each_fault_against_the_printed_time(row, faults):
    alert, seconds = re.search(rf"\| {row} \| (\w+), .*\| (\d+) \|", README).groups()
    settings = SHIPPED

    for name in faults.split():
        [arrival] = find(name).arrives[3]
        expected = promised(arrival, rule_set(settings), settings.times, "global", settings)
        assert (name, (alert,), int(seconds)) == (name, expected.alerts, expected.within_seconds)


def test_the_pictures_are_small():
    """Each is shown on a page, and none takes more than 150 kB to load."""
    pages = README + "".join(page.read_text("utf-8") for page in (ROOT / "docs").rglob("*.md"))
    pictures = list((ROOT / "docs/pictures").glob("*.png"))
    assert {picture.name for picture in pictures} == set(re.findall(r"!\[[^\]]*\]\(\S*/([^/)]+)\)", pages))
    for picture in pictures:
        content = picture.read_bytes()
        assert content.startswith(b"\x89PNG\r\n")
        assert len(content) <= 150_000, picture
