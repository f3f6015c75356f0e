"""The manual is complete, and builds as a site."""

import re
import subprocess
import sys
import tomllib
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

import pytest

from compose.settings.file import parse_settings
from compose.settings.yaml_reader import Section
from telemetry.jobs import owner
from tests.house import commands_page

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
SERVERS = "servers: [{name: s, address: 's:1'}]"
EVERY_SECTION = (
    f"""
cluster: c
{SERVERS}
clients: [{{name: c, address: 'c:1'}}]
serve: {{tls: {{cert_file: c, key_file: k}}, test_job: {{namespace: n, driver: exec}}}}
scrape: {{size: {{jobs: 1, tasks_per_client: 1}}}}
rules: {{NomadTwoLeaders: {{}}}}
jobs: [{{}}]
windows: {{}}
alertmanager_login: {{}}
consul_checks: {{}}
discovery: http
""",
    f"{{discovery: consul, clusters: [{{name: c, {SERVERS}}}]}}",
    f"{{discovery: nomad, cluster: c, regions: [{{name: r, {SERVERS}}}]}}",
    f"{{discovery: dns, dns: {{clients: c}}, cluster: c, {SERVERS}}}",
)
"""Files that make the parser open every section, except those of the generated page of receivers."""


def accepted_settings() -> set[str]:
    """Return the keys that the parser looks for. A key that a region can repeat counts as the top-level key."""
    keys, has = set(), Section.has

    def noting(section: Section, name: str) -> bool:
        key = re.sub(r"\[\d+\]", "", section.field(name)).replace("NomadTwoLeaders", "ALERT")
        keys.add(re.sub(r"^(clusters|regions)\.(?!name$)", "", key))
        return has(section, name)

    with patch.object(Section, "has", noting), patch.object(Section, "refuse_secrets"):
        for text in EVERY_SECTION:
            parse_settings(text)
    return {key for key in keys if not any(other.startswith(f"{key}.") for other in keys)}


def described_keys(page: str) -> Iterator[str]:
    """Yield the keys in the first column of the tables, under each section that their heading names."""
    prefixes = [""]
    for line in (DOCS / page).read_text("utf-8").splitlines():
        if line.startswith("##"):
            prefixes = [f"{name}." for name in re.findall(r"`(.+?)`", line)] or [""]
        elif line.startswith("| `"):
            yield from (prefix + name for prefix in prefixes for name in re.findall(r"`(.+?)`", line.split("|")[1]))


def test_every_setting_is_described_once() -> None:
    assert Counter(accepted_settings()) == Counter(described_keys("reference/settings.md"))


def test_every_meta_key_is_described_once() -> None:
    assert sorted(owner.PREFIX + name for name in owner.SETTINGS) == sorted(described_keys("jobs/index.md"))


def test_the_page_of_commands_is_current() -> None:
    """It needs a new process, because click keeps a command's help option from the first test that ran it."""
    code = "from tests.house.commands_page import page; print(page(), end='')"
    page = subprocess.check_output([sys.executable, "-X", "utf8", "-c", code], cwd=ROOT, encoding="utf-8")

    assert page == commands_page.PAGE.read_text("utf-8"), "stale: run make generated"


def test_the_first_page_links_to_every_page() -> None:
    linked = re.findall(r"\]\(([^)#]+)", (DOCS / "index.md").read_text("utf-8"))

    assert {str(page.relative_to(DOCS)) for page in DOCS.rglob("*.md")} == {"index.md", *linked}


def test_the_wheel_has_the_whole_manual_which_holds_no_code() -> None:
    shipped = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["setuptools"]["data-files"]
    files = {path for path in DOCS.rglob("*") if path.is_file()}

    assert files == {path for patterns in shipped.values() for pattern in patterns for path in ROOT.glob(pattern)}
    assert {".md", ".png"} == {path.suffix for path in files}


def test_the_readme_is_short() -> None:
    assert len((ROOT / "README.md").read_text("utf-8").split()) <= 800


@pytest.mark.slow
def test_the_site_builds_without_a_warning(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "mkdocs", "build", "--strict", "-f", "compose/mkdocs.yml", "-d", str(tmp_path)]

    subprocess.run(command, cwd=ROOT, check=True)

    assert "outrider_down_after" in (tmp_path / "search/search_index.json").read_text("utf-8")
