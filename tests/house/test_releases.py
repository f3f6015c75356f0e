"""The changelog and the Python API match what is released."""

import re
import tomllib
from pathlib import Path

from outrider import api

ROOT = Path(__file__).parents[2]


def test_the_newest_release_of_the_changelog_is_this_version():
    version = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]

    assert version == re.search(r"^## (\d.*)", (ROOT / "CHANGELOG.md").read_text("utf-8"), re.MULTILINE)[1]


def test_the_api_has_the_names_of_its_page():
    page = (ROOT / "docs/operate/python.md").read_text("utf-8")
    table = page.partition("| name | does |")[2].partition("\n\n")[0]

    listed = {name for cell in re.findall(r"^\| (.*?) \|", table, re.MULTILINE) for name in re.findall(r"`(\w+)", cell)}

    assert listed == {*api.__all__}
