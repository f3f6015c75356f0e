"""The exporter parses the leader's responses of each version of Nomad.

`nomad-bodies/VERSION.json` has the bodies of a healthy cluster of three servers and two clients by path. Of lists it has
the first item, of `agent/self` the statistics and the member.
"""

import json
from pathlib import Path

import pytest

from telemetry.catalogue import exporter, outrider
from tests.telemetry.watching.fake_nomad import FakeNomad

BODIES = {path.stem: path for path in (Path(__file__).parents[2] / "golden/nomad-bodies").glob("*.json")}


@pytest.mark.parametrize("version", sorted(BODIES))
def test_every_source_of_every_version_is_understood(make, version):
    """No read fails, and the figures are those of the cluster."""
    server = FakeNomad("s1")
    bodies = json.loads(BODIES[version].read_text())
    server.answers = {path: (200, json.dumps(body).encode()) for path, body in bodies.items()}
    server.answers.setdefault("/v1/evaluations/count", (404, b""))

    world = make(server).read_all()

    assert set() == world.failed()
    assert {("s1", version): 1.0} == world.of(exporter.SERVER_INFO)
    assert {"s1": 1.0} == world.of(outrider.SERVER_IS_LEADER) == world.of(exporter.AUTOPILOT_HEALTHY)
    assert {"s1": 3.0} == world.of(outrider.RAFT_VOTERS) == world.of(outrider.RAFT_VOTERS_HEALTHY)
    assert 1.0 == sum(world.of(outrider.NODES).values()) == sum(world.of(exporter.JOBS).values())
