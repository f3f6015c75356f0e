import importlib
import pkgutil
import re
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

ROOT = Path(__file__).parents[2]
LOCKS = ROOT / "compose" / "requirements"
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))


def names(requirements: list[str]) -> set[str]:
    """Return the names of the packages in *requirements*, spelled as in a lock."""
    return {re.match(r"[\w.-]+", each)[0].lower().replace("_", "-").replace(".", "-") for each in requirements}


def locked(name: str) -> set[str]:
    text = (LOCKS / f"{name}.lock").read_text(encoding="utf-8")
    return set(re.findall(r"^([a-z0-9-]+)==", text, re.MULTILINE))


def lower_bounds() -> dict[str, Version]:
    """Return the lowest allowed version of each runtime dependency."""
    extras = PROJECT["project"]["optional-dependencies"]
    bounds = {}
    for text in (*PROJECT["project"]["dependencies"], *extras["agent"], *extras["preview"]):
        requirement = Requirement(text)
        lowest = [each.version for each in requirement.specifier if each.operator in {">=", "=="}]
        assert lowest, f"pyproject.toml: give {text} a lower bound with >="
        bounds[canonicalize_name(requirement.name)] = Version(lowest[0])
    return bounds


BASE = names(PROJECT["project"]["dependencies"])
EXTRAS = {name: names(wanted) for name, wanted in PROJECT["project"]["optional-dependencies"].items()}
WANTED = {
    "agent": BASE | EXTRAS["agent"],
    "dev": BASE | EXTRAS["agent"] | EXTRAS["preview"] | EXTRAS["dev"],
    "build": names(PROJECT["build-system"]["requires"]),
}


@pytest.mark.parametrize("name", WANTED)
def test_every_dependency_is_locked(name):
    """Each dependency of pyproject.toml is in its lock file."""
    assert set() == WANTED[name] - locked(name), "run `make lock`"


@pytest.mark.parametrize("name", WANTED)
def test_every_locked_package_has_a_hash(name):
    """Nothing is installed that was not seen when the lock was made."""
    entries = re.split(r"\n(?=\S)", (LOCKS / f"{name}.lock").read_text(encoding="utf-8").strip())

    assert all("--hash=sha256:" in entry for entry in entries if not entry.startswith("#"))


@pytest.mark.parametrize("name", WANTED)
def test_a_lock_names_no_host(name):
    """The machine's own configuration chooses the source of the packages."""
    text = (LOCKS / f"{name}.lock").read_text(encoding="utf-8")

    assert not re.search(r"https?://|--index-url|--find-links|--extra-index", text)


def test_the_agent_is_locked_as_it_is_tested():
    """Both locks hold the same version of every package they share."""
    versions = {}
    for name in ("agent", "dev"):
        text = (LOCKS / f"{name}.lock").read_text(encoding="utf-8")
        versions[name] = set(re.findall(r"^([a-z0-9-]+==\S+)", text, re.MULTILINE))

    assert set() == versions["agent"] - versions["dev"]


def test_no_user_gets_an_older_library_than_the_tested_one():
    text = (LOCKS / "dev.lock").read_text(encoding="utf-8")
    bounds = lower_bounds()

    pins = re.findall(r"^([a-z0-9-]+)==(\S+)", text, re.MULTILINE)
    direct = {(name, Version(version)) for name, version in pins if name in bounds}

    assert set(bounds.items()) == direct, "raise the lower bounds in pyproject.toml to the locked versions"


@pytest.mark.slow
@pytest.mark.parametrize("name", ["agent", "alert_rules", "compose", "dashboards", "outrider", "telemetry"])
def test_every_module_can_be_imported(name):
    package = importlib.import_module(name)

    for module in pkgutil.walk_packages(package.__path__, f"{name}."):
        importlib.import_module(module.name)
