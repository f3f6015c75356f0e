"""The state before and after the command `Upgrade`."""

import msgspec

from agent.model.command import DeleteRecord, PutRecord, RegisterJob, Upgrade
from agent.model.kinds import pack
from agent.model.records import Namespace, NodePool
from agent.state import snapshot
from tests.agent.scheduler.test_process import World, job


def test_the_upgrade_creates_what_is_in_use():
    """Before it, records are refused and snapshots have version 1."""
    world = World(node_pool="gpu")
    world.commit(RegisterJob, job=msgspec.structs.replace(job(), namespace="team"))
    world.commit(PutRecord, record=pack(Namespace(name="early")))
    assert 1 == snapshot.dump(world.state)[4]

    world.commit(Upgrade)
    world.commit(DeleteRecord, table=Namespace.table, key="team")

    assert [["default", "team"], ["all", "default", "gpu"]] == [
        [each.name for each in world.state.all(kind)] for kind in (Namespace, NodePool)
    ]
    assert 2 == snapshot.dump(world.state)[4]


def test_a_snapshot_encodes_only_the_chunks_that_changed(monkeypatch):
    """It has the bytes of one that is made from nothing, and gives the same state."""
    monkeypatch.setattr(snapshot, "_CHUNK_INDEXES", 4)
    world, known = World(), {}
    world.commit(Upgrade)
    for number in range(9):
        world.register(job(f"job-{number}"))
    snapshot.dump(world.state, known=known)
    before = dict(known)

    world.report(world.allocs("job-4")[0].id, "running")
    data = snapshot.dump(world.state, known=known)

    assert (10, 2) == (len(known), sum(known[number] is not before[number] for number in known))
    assert (snapshot.dump(world.state), world.state) == (data, snapshot.load(data))
