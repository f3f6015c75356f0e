"""Many jobs are read over a few connections at once, and reading them again needs little memory."""

import sys
import threading
import time
from contextlib import closing

import pytest

from telemetry.apis.nomad_api import ApiError, ApiSettings, NomadApi
from telemetry.jobs import groups, jobs
from telemetry.jobs.jobs import JobState
from telemetry.jobs.owner import Default
from telemetry.jobs.timeline.build import timeline_of
from telemetry.jobs.workload import Workload
from telemetry.nomad.job_bodies import Allocation, JobStub
from telemetry.watching.polling import job_lists
from tests.bench.large_cluster import GROUP, LargeNomad

JOBS = 24


@pytest.fixture
def region(monkeypatch):
    """A server, a workload, and a function that reads the lists into the workload."""
    monkeypatch.setattr(job_lists, "BATCH_JOBS", 4)
    with closing(LargeNomad("nomad", JOBS)) as server, NomadApi(ApiSettings(address=server.url)) as api:
        workload, lists = Workload(), job_lists.JobLists(api, lambda: False)
        yield server, workload, lambda: lists.read_into(workload, {"default"}, 0.0)


def test_batches_are_read_at_once_and_only_an_unreadable_job_is_skipped(region):
    server, workload, read = region
    usual, together = server.answer, threading.Barrier(job_lists.LANES, timeout=20)

    def answer(path, query):
        if path.endswith(("-00000", "-00004", "-00008")):
            together.wait()
        return usual(path, query)

    server.answer, server.answers = answer, {"/v1/job/job-00013": (500, b"")}

    read()

    assert [name for name in server.jobs if name != "job-00013"] == [name for _, name in workload.submitted()]
    assert job_lists.LANES == len(server.connections)


def test_a_failing_server_fails_the_read_and_the_jobs_read_so_far_are_kept(region):
    server, workload, read = region
    server.answers = dict.fromkeys(("/v1/job/job-00002", "/v1/namespaces"), (500, b""))

    with pytest.raises(ApiError):
        read()

    assert ("default", "job-00001") in workload.submitted()
    assert "/v1/allocations" not in server.paths()


@pytest.mark.parametrize("question", ["the lists", "the home page"])
def test_a_calm_job_stays_without_its_timeline(region, monkeypatch, question):
    _, workload, read = region
    read()
    for seconds in (0, 3_600):
        workload.evaluate(time.time() + seconds)
    built = []
    monkeypatch.setattr(groups, "timeline_of", lambda observed: built.append(observed) or timeline_of(observed))

    if question == "the lists":
        assert not read()
    else:
        assert [workload.serving(job) for job in workload.long_running()] == [(4, 4)] * JOBS

    assert not built


def test_a_second_read_holds_no_copy_of_the_known_deployments(region, monkeypatch):
    _, workload, read = region
    read()
    known = [job.progress.deployment for job in workload._jobs.values()]
    offered = []
    monkeypatch.setattr(JobState, "deployed", lambda _, deployment, now: offered.append(deployment))

    read()

    assert list(map(id, offered)) == list(map(id, known))


def test_no_stub_of_a_job_is_kept_while_the_allocations_are_read(region, monkeypatch):
    server, _, read = region
    usual, stubs, references = job_lists.decode_list, [], []

    def decode_list(kind, body):
        items = usual(kind, body)
        if kind is JobStub:
            stubs.extend(items[:-1])  # A loop's variable keeps the last one.
        elif kind is Allocation:
            references.extend(sys.getrefcount(stubs[place]) for place in range(len(stubs)))
        return items

    monkeypatch.setattr(job_lists, "decode_list", decode_list)

    read()

    only_in_a_list = [JobStub("unread")]
    assert [sys.getrefcount(only_in_a_list[0])] * (len(server.jobs) - 1) == references


def test_jobs_with_equal_settings_share_their_memory(region):
    _, workload, read = region

    read()

    first, second, *_ = workload._jobs.values()
    ours, theirs = first.groups[GROUP].spec, second.groups[GROUP].spec
    assert first.owner is second.owner
    assert ours.Update is theirs.Update is not None
    assert ours.Tasks[0].Resources is theirs.Tasks[0].Resources is not None
    allocation = next(iter(first.groups[GROUP].observed.allocations.values()))
    assert [allocation.ran is runs for runs in allocation.tasks.runs.values()] == [True]


def test_the_counts_of_calm_jobs_leave_the_cache_of_labels_to_the_jobs_in_trouble(region):
    _, workload, read = region
    read()
    jobs._prefix.cache_clear()

    lines = [line for key, job in workload._jobs.items() for line in job.count_lines(key)]

    assert 0 == jobs._prefix.cache_info().currsize
    assert [jobs.line_of(*sample) for key, job in workload._jobs.items() for sample in job.counts(key)] == lines
    assert 1 == len({metric.labels for metric in jobs.COUNTS})


def test_a_reload_gives_the_history_only_the_calm_jobs_whose_settings_have_changed(region):
    _, workload, read = region
    read()
    for seconds in (0, 3_600):
        workload.evaluate(time.time() + seconds)
    recorded = []
    workload.recorder = recorded.append

    workload.configure((Default(job="job-00001", settings={"team": "shop"}),), has_consul=False)
    workload.evaluate(time.time() + 3_601)

    without_checks = {key: job for key, job in recorded[0].jobs.items() if not key[1].endswith("0")}
    assert {"job-00001": "shop"} == {key[1]: job.owner.team for key, job in without_checks.items()}
