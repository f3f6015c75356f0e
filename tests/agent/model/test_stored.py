"""A job's blocks have types, and the data that any release stored for them stays as it is."""

import logging
import random
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from agent.client.state import StateStore
from agent.http.jobs import posted_job
from agent.model import blocks
from agent.model.canonical import canonicalize
from agent.model.job import Job, Task, TaskGroup
from agent.model.stored import stored
from agent.state import fsm, snapshot
from agent.state.jobs import spec_changed
from agent.state.store import State
from tests.agent.scheduler.test_process import World
from tests.unpacking import unpack

PREFERENCES = {"Affinities": [{"LTarget": "${node.class}", "RTarget": "a"}]}
SPREADS = {"Spreads": [{"Attribute": "${node.datacenter}", "SpreadTarget": [{"Value": "dc1", "Percent": 5}]}]}
SERVICES = {"Services": [{"Name": "web", "Provider": "nomad", "Tags": ["a"], "Cluster": "default"}]}
OF_JOB = {
    **PREFERENCES, **SPREADS, "Update": {"MaxParallel": 2}, "UI": {"Description": "a"}, "Payload": "YQ==",
}  # fmt: skip
OF_GROUP = {
    **PREFERENCES, **SPREADS, **SERVICES, "Update": {"Canary": 1}, "Migrate": {"MaxParallel": 2},
    "Networks": [{"DynamicPorts": [{"Label": "http"}], "MBits": 10}], "Volumes": {"data": {"Source": "data"}},
    "Scaling": {"Enabled": True, "Min": 0, "Max": 3}, "Disconnect": {"LostAfter": 1},
}  # fmt: skip
OF_TASK = {
    **PREFERENCES, **SERVICES, "Identity": {"Env": True}, "Identities": [{"Name": "a", "File": True}],
    "Templates": [{"DestPath": "local/a", "EmbeddedTmpl": "a"}], "Artifacts": [{"GetterSource": "http://a/b"}],
    "DispatchPayload": {"File": "a"}, "Lifecycle": {}, "Vault": {}, "Actions": [{"Name": "a"}],
}  # fmt: skip
ODD = ("", "text", 0, 7, 1.5, True, False, [], {}, ["text"], [{}], [[]], {"Unknown": {"a": [1]}})


def damaged(value, rng):
    """Return *value* with one part replaced, or with a key that no type has."""
    if not value or not isinstance(value, dict | list) or rng.random() < 0.3:
        return rng.choice(ODD)
    if isinstance(value, list):
        return [damaged(value[0], rng)]
    key = rng.choice([*value, "Unknown"])
    return value | {key: damaged(value.get(key), rng)}


def body(name, rng, odd=0.3):
    """Return a posted job with some blocks, of which the share *odd* is damaged."""

    def some(known):
        chosen = rng.sample(sorted(known), 2)
        return {key: damaged(known[key], rng) if rng.random() < odd else known[key] for key in chosen}

    task = {"Name": "t", "Driver": "raw_exec", **some(OF_TASK)}
    return {"ID": name, "TaskGroups": [{"Name": "g", "Count": 1, "Tasks": [task], **some(OF_GROUP)}], **some(OF_JOB)}


WELL_FORMED = [body(f"well-formed-{seed}", random.Random(seed), odd=0) for seed in range(60)]


def plain(value):
    return msgspec.json.decode(msgspec.json.encode(value))


def schedule(job):
    """Evaluate *job* on two nodes, and return the status of the evaluation."""
    return World().register(job).evals[-1].status


@pytest.mark.parametrize("seed", range(5))
def test_any_data_opens_with_types_and_is_written_back_unchanged(seed):
    """Every field has its type whatever was stored, and reading the fields changes no byte."""
    rng = random.Random(seed)
    for _ in range(100):
        posted = body("a", rng, odd=0.8)
        job = msgspec.convert(posted, Job)
        data = msgspec.msgpack.encode(job)

        (group,) = job.task_groups
        (task,) = group.tasks
        for kind, found in (
            (blocks.Affinity, [*job.affinities, *group.affinities, *task.affinities]),
            (blocks.Service, [*group.services, *task.services]),
            (blocks.Network, group.networks),
            (blocks.Volume, group.volumes.values()),
            (blocks.Identity | None, [task.identity, *task.identities]),
            (blocks.Update | None, [job.update, group.update]),
            (str | None, [job.payload]),
        ):
            assert all(isinstance(each, kind) for each in found), posted

        assert data == msgspec.msgpack.encode(job) == msgspec.msgpack.encode(replace(job, stop=False))
        assert job == msgspec.msgpack.decode(data, type=Job)
        assert posted["TaskGroups"][0]["Tasks"][0].items() <= plain(task).items()


@pytest.mark.parametrize(
    ("field", "data", "typed"),
    [
        ("update", {"Canary": 2, "Unknown": 1}, blocks.Update(canary=2)),
        ("update", {"Canary": "two"}, blocks.Update()),
        ("update", {}, None),
        ("networks", [{"Mode": "bridge"}, "text"], [blocks.Network(mode="bridge"), blocks.Network()]),
        ("networks", "text", []),
        ("volumes", {"a": {"Source": "b"}}, {"a": blocks.Volume(source="b")}),
        ("volumes", ["a"], {}),
    ],
)
def test_an_invalid_block_reads_as_its_defaults_and_keeps_its_data(field, data, typed):
    """An empty block counts as missing. A list or map of another type counts as empty."""
    group = TaskGroup(**{field: data})

    assert (typed, data) == (getattr(group, field), stored(group)[field])


def test_a_block_is_converted_once():
    """The second access returns the same objects."""
    task = Task(templates=[{"DestPath": "a"}])

    assert task.templates[0] is task.templates[0]


def test_registration_refuses_a_scaling_block_that_does_not_fit():
    """Its limits would otherwise be read as missing."""
    group = TaskGroup(scaling={"Min": 1, "Max": 2, "Enabled": "yes"})

    with pytest.raises(ValueError, match=r"scaling is malformed.*Enabled"):
        canonicalize(Job(task_groups=[group]))


def test_a_typed_block_registers_as_its_plain_data_does():
    """Constructors take both forms."""
    typed, data = (
        canonicalize(Job(task_groups=[TaskGroup(tasks=[Task(templates=[template])])]))
        for template in (blocks.Template(dest_path="a"), {"DestPath": "a"})
    )

    assert data == typed


RECORDED = {path.parent.name: path for path in sorted(Path(__file__).parents[2].glob("releases/*/jobs.tar.xz"))}


@pytest.fixture(scope="module", params=RECORDED)
def written(request, tmp_path_factory):
    """Return a folder that a release has filled with jobs: see `tests/releases/stored.py`."""
    folder = tmp_path_factory.mktemp(request.param)
    unpack(RECORDED[request.param], folder)
    return folder


def test_what_a_release_stored_opens_whole(written):
    """Its log, its snapshot and its client's state give the jobs and versions that the release had."""
    expected = msgspec.json.decode((written / "jobs.json").read_bytes())
    replayed = State()
    for index, entry in enumerate(msgspec.msgpack.decode((written / "log").read_bytes()), start=1):
        replayed = fsm.apply_bytes(replayed, index, entry).state
    loaded = snapshot.load((written / "snapshot").read_bytes())

    records = StateStore(written, logging.getLogger()).load()

    assert len(expected) > 30
    assert {"complete"} == {schedule(job) for job in loaded.jobs_by_key.values()}
    for state in (replayed, loaded, snapshot.load(snapshot.dump(loaded))):
        assert expected == plain({name: versions for (_, name), versions in state.versions_by_key.items()})
    assert {name: versions[0] for name, versions in expected.items()} == plain(
        {each.alloc.id: each.alloc.job for each in records}
    )


@pytest.mark.parametrize("written", [release for release in RECORDED if release != "28eb2f2"], indirect=True)
def test_a_job_that_is_posted_again_after_the_upgrade_has_no_new_version(written):
    """Registration stores the same data as the release did."""
    jobs = snapshot.load((written / "snapshot").read_bytes()).jobs_by_key
    posted = msgspec.json.decode((written / "posted.json").read_bytes())
    well_formed = [each for each in posted if each["ID"].startswith("well-formed") and ("default", each["ID"]) in jobs]

    again = [canonicalize(posted_job({"Job": each})) for each in well_formed]

    assert len(again) > 20
    assert [] == [job.id for job in again if spec_changed(jobs[job.key], job)]
