"""What the README and the pages that it leads to say is so."""

import re
from pathlib import Path

from alert_rules.alerts import BY_NAME
from compose.cli import SECTIONS
from compose.settings.file import load_settings, parse_settings

ROOT = Path(__file__).parents[2]
README = (ROOT / "README.md").read_text(encoding="utf-8")
SETTINGS = (ROOT / "compose/SETTINGS.md").read_text(encoding="utf-8")
PAGES = ("SETTINGS", "ON_CALL", "DASHBOARDS", "LOCAL", "BACKENDS")
MAKEFILE = (ROOT / "Makefile").read_text(encoding="utf-8")


def test_the_example_of_outrider_yaml_is_accepted(tmp_path):
    """What a newcomer copies builds."""
    example = re.search(r"```yaml\n(.*?)```", README, re.DOTALL)[1]
    file = tmp_path / "outrider.yaml"
    file.write_text(example)

    assert "production" == load_settings(file).cluster


def test_every_command_named_exists():
    """No `make` target and no `outrider` command is promised that is not there."""
    known = {name for _, commands in SECTIONS for name in commands}
    pages = ("CONTRIBUTING.md", "agent/AGENT.md", *(f"compose/{name}.md" for name in PAGES))
    prose = README + "".join((ROOT / page).read_text(encoding="utf-8") for page in pages)
    code = "\n".join(inline or block for inline, block in re.findall(r"`([^`\n]+)`|```sh\n(.*?)```", prose, re.DOTALL))
    targets = set(re.findall(r"\bmake ([a-z-]+)", code))
    commands = set(re.findall(r"\boutrider ([a-z]+)", code))

    assert {"up", "test"} <= targets
    assert {"agent", "build"} <= commands
    assert set() == {target for target in targets if not re.search(rf"^{target}:", MAKEFILE, re.MULTILINE)}
    assert set() == commands - known


def test_every_example_of_settings_is_accepted():
    """What the page of the settings shows can be added to the first example, or stands alone where it has clusters."""
    first = re.search(r"```yaml\n(.*?)```", README, re.DOTALL)[1]
    examples = re.findall(r"```yaml\n(.*?)```", SETTINGS, re.DOTALL)

    assert len(examples) >= 4
    for example in examples:
        names = {line.partition(":")[0] for line in example.splitlines() if line[:1].isalpha()}
        kept = "" if "clusters" in names else first
        if "receivers" in names:
            kept = kept.partition("receivers:")[0]
        assert "production" == parse_settings(kept + example).cluster


def test_every_alert_that_is_named_exists():
    """The README and the pages beside the commands name no alert that is none."""
    pages = README + "".join((ROOT / "compose" / f"{name}.md").read_text("utf-8") for name in PAGES)
    named = set(re.findall(r"\bNomad[A-Z][A-Za-z]+\b", pages))

    assert len(named) >= 3
    assert set() == named - set(BY_NAME)


def test_links_lead_to_files():
    """Each link and picture of the README and of its pages is there."""
    for page in (ROOT / "README.md", *(ROOT / "compose" / f"{name}.md" for name in PAGES), ROOT / "agent/AGENT.md"):
        links = re.findall(r"\]\(([^)#]+)\)", page.read_text("utf-8"))
        assert links, page
        assert [] == [link for link in links if "://" not in link and not (page.parent / link).exists()], page


def test_the_pictures_are_small():
    """Each is shown on a page, with a text for who does not see it, and none takes more than 150 kB to load."""
    pages = README + (ROOT / "compose/DASHBOARDS.md").read_text("utf-8")
    pictures = list((ROOT / "dashboards/pictures").glob("*.png"))
    assert {picture.name for picture in pictures} == set(re.findall(r"!\[[^\]]{20,}\]\(\S*/([^/)]+)\)", pages))
    for picture in pictures:
        content = picture.read_bytes()
        assert content.startswith(b"\x89PNG\r\n")
        assert len(content) <= 150_000, picture
