"""`outrider` beside other packages called `compose` or `agent`."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from compose.entry.outrider.__main__ import PACKAGES

ROOT = Path(__file__).parents[2]


@pytest.fixture
def site(tmp_path):
    """A folder with the few files of an installed Outrider that `--version` reads."""
    site = tmp_path / "site"
    shutil.copytree(ROOT / "compose/entry/outrider", site / "outrider")
    for name in PACKAGES:
        (site / name).mkdir()
        for path in (ROOT / name).iterdir():
            (site / name / path.name).symlink_to(path)
    return site


def install(folder, name, *files):
    """Write a distribution whose *files* replace those that are there, as pip does."""
    for file in files:
        (folder / file).parent.mkdir(parents=True, exist_ok=True)
        (folder / file).unlink(missing_ok=True)
        (folder / file).write_text("raise ImportError('theirs')\n" if file != "compose/__init__.py" else "")
    info = folder / f"{name}-1.0.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(f"Name: {name}\nVersion: 1.0\n")
    (info / "RECORD").write_text("".join(f"{file},,\n" for file in files))


def version(*path):
    environment = {"PYTHONPATH": ":".join(map(str, path)), "PYTHONDONTWRITEBYTECODE": "1"}
    words = [sys.executable, "-P", "-m", "outrider", "--version"]
    return subprocess.run(words, env=environment, capture_output=True, text=True, check=False)


def test_it_starts_beside_docker_compose_and_behind_another_agent(site, tmp_path):
    """One shares our folder, and the other comes first on the path."""
    install(site, "docker_compose", "compose/__init__.py", "compose/cli/__init__.py")
    install(tmp_path / "first", "agent", "agent/__init__.py")

    done = version(tmp_path / "first", site)

    assert done.stdout.startswith("Outrider v"), done.stderr


def test_overwritten_files_get_one_sentence(site):
    """It names the other distribution."""
    install(site, "agent", "agent/__init__.py")

    done = version(site)

    [line] = done.stderr.splitlines()
    assert line.startswith("Error: agent is installed into the same package `agent` as Outrider")
    assert 1 == done.returncode
