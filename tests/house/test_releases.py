"""Today's product has everything that a release offered by name. `tests/releases/COMMIT.json` lists that."""

import inspect
import json
import pkgutil
import re
import tomllib
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

import pytest
import yaml
from outrider import api

from compose.lab.local.config import recall
from tests.releases.surface import THEIRS, builds, details, merged, surface

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

RELEASES = {
    path.stem: json.loads(path.read_text()) for path in sorted(Path(__file__).parents[1].glob("releases/*.json"))
}

WITH_API = [release for release, record in RELEASES.items() if "outrider.api" in record["python"]]

FORMER_ENGINE = {
    "agent.consensus.pysyncobj_adapters:PRIVATES",
    "agent.consensus.pysyncobj_core:Core",
    "agent.consensus.pysyncobj_engine:Engine",
    "agent.consensus.pysyncobj_full_disk:SteadyEngine",
    "agent.consensus.pysyncobj_membership:MembershipCore",
    "agent.consensus.pysyncobj_reads:ReadingCore",
}
"""The subclasses of pysyncobj's `SyncObj`, and the list of its private fields that they used."""

TWO_ORDERS = {"agent.http.names:SearchBody", "agent.state.store:Changes", "agent.state.store:State"}
"""The two releases order these fields differently. The order of 6adc53b holds, and 28eb2f2's names work as keywords."""

TWO_KINDS = {"agent.state.store:State.job_statuses"}
"""A method in 28eb2f2 and a field in 6adc53b. It stays a field."""

HELPER_SERIES = re.compile(
    r"outrider:((inhibited|kept_open|explained|other_alert|jobs_unseen):\w+|incident|targets_lost|outage_in_newest_view"
    r"|(quorum_lost|no_leader)_by_verdict|allocations_missing|deployment_stuck_seconds|only_clients_down)"
)
"""Recorded series with which the rules inhibited, numbered incidents, or decided what `outrider serve` decides."""


WITH_HELPERS = {"28eb2f2", "6adc53b", "2e06d74f", "d34599e1", "d8d04147", "df76fb2c"}
"""The releases before 0.6.0. Some of their recorded series are gone. No series of a later release has an excuse."""


def is_helper(name):
    """Return whether *name* is a recorded series that went by 0.6.0. Its changelog lists those that the plain rules do not need."""
    return bool(HELPER_SERIES.fullmatch(name)) or any(fnmatchcase(name, each) for each in removed_series())


@cache
def removed_series():
    changelog = (Path(__file__).parents[2] / "CHANGELOG.md").read_text("utf-8")
    item = changelog.partition("- Removed recorded series:")[2].partition("\n- ")[0]
    return [f"outrider:{name.removeprefix('outrider:')}" for name in re.findall(r"`(.+?)`", item)]


def test_the_changelog_begins_with_this_version_and_names_the_exceptions():
    """Users learn which Python names do not work as they did."""
    root = Path(__file__).parents[2]
    version = tomllib.loads((root / "pyproject.toml").read_text("utf-8"))["project"]["version"]
    changelog = (root / "CHANGELOG.md").read_text("utf-8")
    names = {place.partition(":")[2] for place in FORMER_ENGINE | TWO_KINDS | TWO_ORDERS}

    assert version == re.search(r"^## (\d.*)", changelog, re.MULTILINE)[1]
    assert set() == {name for name in names if not re.search(rf"[`.]{re.escape(name)}`", changelog)}


def takes(function, recorded):
    """Return whether *function* takes every call that the *recorded* parameters, such as `a,b=,*,c`, allowed."""
    words = [word for word in recorded.split(",") if not re.fullmatch(r"|/|_\w+=", word)]  # not private fields
    names = [word.rstrip("=") for word in words if not word.startswith("*")]
    star = next((place for place, word in enumerate(words) if word.startswith("*")), len(words))
    today = inspect.signature(function)
    by_place = names[:star] if re.search(r"/|\b_\w+(,|$)", recorded) else []  # as of a callback
    try:
        for given in (names, [word for word in words if word in names]):  # all of them, and only the required ones
            today.bind(*by_place, **dict.fromkeys(name for name in given if name not in by_place))
        placed = today.bind_partial(*names[:star]).arguments
    except TypeError:
        return False
    return bool(by_place) or all(name in {value, "args"} for name, value in placed.items())


def problem_of(place, recorded):
    """Return what is wrong with the name at *place*, or "". *recorded* are its parameters, None if it is no function."""
    try:
        found = pkgutil.resolve_name(place)
    except (ImportError, AttributeError):
        return "is gone"
    if recorded is None:
        return ""
    if not callable(found):
        return "cannot be called"
    former = getattr(found.__init__ if inspect.isclass(found) else found, "former_form", None)
    if takes(found, recorded) or (
        former and takes(former(), f"self,{recorded}" if inspect.isclass(found) else recorded)
    ):
        return ""
    return f"does not take ({recorded})"


@pytest.mark.parametrize("release", RELEASES)
def test_every_python_name_takes_its_released_parameters(release):
    """If you moved or changed one, add an entry to its package's table: see `telemetry/former_names.py`."""
    problems = {}
    for module, names in RELEASES[release]["python"].items():
        for name, is_call, recorded in (each.rstrip(")").partition("(") for each in names):
            place = f"{module}:{name}"
            if f"{module}:{name.partition('.')[0]}" not in FORMER_ENGINE:
                by_name = "*," if release == "28eb2f2" and place in TWO_ORDERS else ""
                is_compared = is_call and place not in TWO_KINDS
                problems[place] = problem_of(place, by_name + recorded if is_compared else None)

    assert {} == {place: problem for place, problem in problems.items() if problem}


@pytest.mark.parametrize(
    ("recorded", "is_taken"),
    [("a,b=", True), ("a,b,*,c=", True), ("a", True), ("b,a", False), ("a,d=", False), ("a=", False), ("a,b,c", False)],
)
def test_the_comparison_notices_other_parameters(recorded, is_taken):
    """One that is gone, has another place, is required today, or must be named today."""
    assert is_taken == takes(lambda a, b=0, *, c=0: None, recorded)


@cache
def today(release):
    """Return today's surface with the settings files of *release*; raises SettingsError if one of them is refused."""
    return surface(RELEASES[release]["inputs"])


def gone(release, released, found):
    """Return the names of *released* that *found* lacks, by their owner."""
    assert released
    if release in WITH_HELPERS:
        released = {
            owner: [name for name in names if not is_helper(str(name))]
            for owner, names in released.items()
            if not is_helper(owner)
        }
    lost = {owner: sorted({*names} - {*found[owner]}) if owner in found else "all" for owner, names in released.items()}
    return {owner: names for owner, names in lost.items() if names}


@pytest.mark.parametrize("kind", ["commands", "settings", "routes", "metrics", "rules", "dashboards", "generated"])
@pytest.mark.parametrize("release", RELEASES)
def test_everything_that_a_release_named_is_still_there(release, kind):
    """Commands and flags, settings, routes, metrics and their labels, rules and alerts, links, and generated paths."""
    assert {} == gone(release, RELEASES[release][kind], today(release)[kind])


def test_the_changelog_excuses_no_series_of_0_6_0(monkeypatch):
    monkeypatch.setattr(f"{__name__}.removed_series", lambda: ["outrider:*"])
    rules = RELEASES["90deab4c"]["rules"]
    without_leader = rules | {"record": [name for name in rules["record"] if name != "outrider:leader"]}

    assert {"record": ["outrider:leader"]} == gone("90deab4c", rules, without_leader)


@pytest.mark.parametrize("release", WITH_API)
def test_every_word_of_a_setting_and_every_path_of_a_server_is_still_there(release):
    """Such as `backend: mimir`, and /runbooks."""
    assert {} == gone(release, RELEASES[release]["details"], details(RELEASES[release]["inputs"]["settings"]))


@pytest.mark.slow
@pytest.mark.parametrize("release", WITH_API)
def test_every_other_build_still_has_its_paths_and_rules(release):
    """The other back ends, the merges, and the files of `outrider.api`."""
    assert {} == gone(release, RELEASES[release]["builds"], builds(*RELEASES[release]["inputs"]["build"]))


def test_the_api_has_the_names_of_its_page():
    """`make release-surface` takes them from `__all__`, so a name that only one of the two has would be recorded wrongly."""
    page = (Path(__file__).parents[2] / "docs/operate/python.md").read_text("utf-8")
    table = page.partition("| name | does |")[2].partition("\n\n")[0]

    listed = {name for cell in re.findall(r"^\| (.*?) \|", table, re.MULTILINE) for name in re.findall(r"`(\w+)", cell)}

    assert listed == {*api.__all__}


@pytest.mark.parametrize("release", RELEASES)
def test_the_files_that_a_release_wrote_are_read(release, tmp_path):
    """A merge replaces all that the release merged, and the local cluster keeps its options.

    `tests/integration/test_upgrade.py` opens the agent's data, and `test_stored_by_serve.py` beside it that of `serve`.
    """
    written, (settings,) = RELEASES[release]["written"], RELEASES[release]["inputs"]["build"]
    (tmp_path / "cluster.json").write_text(written["cluster.json"])

    first, again = (yaml.safe_load(merged(settings, theirs)) for theirs in (THEIRS, written["alertmanager.yml"]))

    assert first == again
    assert 5 == recall(tmp_path).servers
