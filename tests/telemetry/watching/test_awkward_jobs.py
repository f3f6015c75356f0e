"""Whatever one job or namespace contains, it affects only its own alerts."""

import json
import random
from urllib.parse import quote

import pytest

from telemetry.alerting.alerts import JOB_DOWN
from telemetry.catalogue import workload
from telemetry.watching.polling.check_readers import NomadChecksReader
from telemetry.watching.polling.job_reader import JobsReader
from telemetry.watching.polling.rota import Rota
from tests.harness.waiting import wait_until
from tests.telemetry.watching.test_job_reader import (
    ALLOCATION,
    JOB,
    STUB,
    later,
    nomad,
    reader,
    results,
    with_checks,
    world,
)
from tests.telemetry.watching.world import World

__all__ = ["nomad", "reader", "world"]

IDS = (".", "..", "a/../b", "a/summary", "%2e", "q?a#b", "{{.}}", '"\\', "x" * 400, "x" * 5_000, "x" * 70_000)
CONTENTS = (
    {},
    {"TaskGroups": [{"Name": f"g{number}", "Count": 0} for number in range(2_001)]},
    {"TaskGroups": [{"Name": f"g{number}", "Count": 0} for number in range(40)]},
    {"TaskGroups": [{"Name": "g" * 9_000}]},
    {"TaskGroups": [{"Name": "g", "Count": 10**400}]},
    {"TaskGroups": [{"Name": "g", "Services": [None]}]},
    {"Type": "batch", "Periodic": {"Enabled": True, "Specs": ["0 0 31 2 *"] * 3_000}},
    {"Type": "batch", "Periodic": {"Enabled": True, "Spec": "* * * * *"}, "SubmitTime": 10**30},
    {"Name": "n" * 100_000, "Meta": {f"outrider_{number}": "v" * 999 for number in range(99)}},
)


def submit(nomad, name, content, *, is_streamed):
    nomad.index += 1
    stub = STUB | {"ID": name, "Namespace": "team", "JobModifyIndex": nomad.index}
    nomad.lists["/v1/jobs"] = [stub, *(each for each in nomad.lists["/v1/jobs"] if each["ID"] != name)]
    nomad.jobs[name] = JOB | stub | content
    if is_streamed:
        event = {"Topic": "Job", "Type": "JobRegistered", "Key": name, "Namespace": "team", "Index": nomad.index}
        nomad.events.append({"Events": [event | {"Payload": {"Job": nomad.jobs[name]}}]})


@pytest.mark.parametrize("seed", range(20))
def test_an_ordinary_job_pages_in_time_beside_awkward_ones(nomad, world, reader, monkeypatch, seed):
    """Each awkward job is watched or counted as skipped. Every job begins a page of the list."""
    monkeypatch.setattr("telemetry.jobs.skipped.GROUPS_MAX", 50)
    monkeypatch.setattr("telemetry.watching.polling.job_lists.PAGE_ITEMS", 1)
    rng, is_streamed = random.Random(seed), bool(seed % 2)
    nomad.lists["/v1/namespaces"].append({"Name": "team"})
    if is_streamed:
        reader.step()
    names = [*rng.sample(IDS, 4), "one", "two", "three"]
    for name in rng.sample(names, len(names)):
        submit(nomad, name, rng.choice(CONTENTS), is_streamed=is_streamed)
        if rng.random() < 0.15:
            nomad.answers[f"/v1/job/{quote(name, safe='')}"] = rng.choice([0, 301, 403, 404, 414, 500]), b""
    reader.step()
    crashed = ALLOCATION | {"ClientStatus": "failed", "ModifyIndex": 7, "ModifyTime": 10**12}
    nomad.lists["/v1/allocations"] = [crashed]
    nomad.events.append({"Events": [{"Type": "X", "Index": 99, "Payload": {"Allocation": crashed}}]})
    wait_until(
        lambda: not reader.step() and not results(world, workload.RUNNING)["default", "a/b", "g"], 10, "the crash"
    )

    for _ in range(6):
        later(world, reader, 5.0)
        assert {} == results(world, workload.BLIND)

    assert [("default", "a/b", "g")] == list(world.region_state.alert_store.open(JOB_DOWN))
    skipped = {labels[0]: count for labels, count in results(world, workload.SKIPPED).items()}
    assert {"team": len(names) + 1 - len(world.region_state.workload.submitted())} == skipped
    assert max(map(len, world.region_state.workload.scraped(world.clock.wall(), None).splitlines())) < 2_000


def test_a_skipped_job_is_named_and_is_watched_again_once_it_fits(nomad, world, reader):
    nomad.lists["/v1/namespaces"].append({"Name": "team"})
    nomad.lists["/v1/allocations"].append(ALLOCATION | {"ID": "a2", "Namespace": "team", "JobID": "big"})
    submit(nomad, "big", CONTENTS[1], is_streamed=False)
    reader.step()
    assert [("team", "skipped", "Job 'big' is skipped, because it has more than 2,000 groups.")] == list(
        results(world, workload.SKIPPED)
    )

    submit(nomad, "big", {}, is_streamed=True)
    wait_until(lambda: not later(world, reader, 0.1) and not results(world, workload.SKIPPED), 10, "the new version")

    assert 1 == results(world, workload.RUNNING)["team", "big", "g"]


def test_a_large_namespace_does_not_delay_the_reads_of_a_small_one():
    keys = [*(("large", str(number)) for number in range(999)), ("small", "web")]

    assert 1 == Rota().due(keys, (), 10, 0).index(keys[-1])


@pytest.mark.parametrize(("limit", "is_behind"), [(500, False), (1, True)])
def test_checks_that_are_read_too_late_are_reported(nomad, monkeypatch, limit, is_behind):
    """A healthy group costs one read in a round, and its allocations take turns."""
    monkeypatch.setattr("telemetry.watching.polling.job_reader.WAIT_SECONDS", 0.0)
    with_checks(nomad, 30)
    world = World(nomad, checks_per_second=limit, timeout_seconds=30)
    world.poll()
    jobs, checks = JobsReader(world.settings, world.reading), NomadChecksReader(world.settings, world.reading)
    for _ in range(20):
        later(world, jobs, 1.0)
        results(world, workload.BLIND)
        checks.step()
    for each in (jobs, checks, world):
        each.close()

    reads = [path for path in nomad.paths() if path.endswith("/checks")]
    assert ((20, 20) if is_behind else (120, 60)) == (len(reads), len(set(reads)))
    assert [("default", "behind")] * is_behind == [labels[:2] for labels in results(world, workload.SKIPPED)]


def test_an_allocation_that_arrives_while_the_lists_are_read_is_kept(nomad, world, reader, monkeypatch):
    monkeypatch.setattr("telemetry.watching.polling.job_lists.PAGE_ITEMS", 1)
    reader.step()
    line = json.dumps({"Events": [{"Type": "X", "Index": 9, "Payload": {"Allocation": ALLOCATION | {"ID": "new"}}}]})
    lines = iter([[], [line.encode()]])
    monkeypatch.setattr(reader._connection.stream, "take", lambda: next(lines, []))

    later(world, reader, 30.0)

    assert {("default", "a/b", "g"): 2} == results(world, workload.RUNNING)
