"""The catalogue against the names that healthy clusters of several versions of Nomad export.

`nomad-series.txt` has the names of a leader, a follower and a client, a minute and more after the election.
"""

from pathlib import Path

import pytest

from telemetry.catalogue import Role
from telemetry.catalogue.comparison import AgentState, find_scraped, required
from telemetry.shared.nomad_version import is_older

HEAD, *ROWS = (Path(__file__).parents[1] / "golden/nomad-series.txt").read_text().splitlines()
VERSIONS = HEAD.rpartition("of ")[2].split()
ROLES = ("leader", "follower", "client")
SERIES = {name: dict(zip(ROLES, masks, strict=True)) for name, *masks in map(str.split, ROWS)}


def seen(version, role):
    """Return the names that an agent of *version* exported."""
    place = VERSIONS.index(version)
    return {name for name, masks in SERIES.items() if masks[role][place] == "1"}


def test_every_name_is_known():
    """Whatever a healthy Nomad exports, `outrider check catalogue` does not call it unknown."""
    assert [] == [name for name in SERIES if find_scraped(name)[0] is None]


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("version", VERSIONS)
def test_what_must_be_there_is_there(version, role):
    """Nothing is asked for that came with a later version."""
    state = AgentState(
        place=role,
        roles=Role.CLIENT if role == "client" else Role.SERVER,
        is_leader=role == "leader",
        seconds=600.0,
        leads_seconds=61.0,
        is_outrider=False,
        version=version,
    )

    wanted = {name for metric in required(state) for name in metric.names}

    assert wanted
    assert set() == wanted - seen(version, role)


@pytest.mark.parametrize(
    ("version", "than", "older"),
    [("1.9.7", "1.11.2", True), ("1.11.3", "1.11.3", False), ("1.8.0+ent", "1.8", False), ("", "1.8", False)],
)
def test_versions_are_ordered_by_their_numbers(version, than, older):
    """Not by their letters; a version that nobody knows is not an older one."""
    assert older == is_older(version, than)
