"""The test job against a server that keeps jobs: what it reports, and what it leaves behind."""

import json
import logging

import pytest

from telemetry.apis.nomad_api import ApiSettings
from telemetry.catalogue import conditions
from telemetry.jobs.owner import owner_of
from telemetry.watching.polling.synthetic_job import ABANDONED_SECONDS, INTERVAL_SECONDS, Step, SyntheticJobRunner
from telemetry.watching.state.sources import SyntheticJob
from tests.telemetry.watching.fake_nomad import FakeNomad

STARTED = {"test": {"StartedAt": "2026-01-01T00:00:00Z", "Events": [{"Type": "Terminated", "DisplayMessage": "Exit"}]}}


class Cluster(FakeNomad):
    """A leader with jobs. Each new job gets one allocation with the fields of *allocation*, or none."""

    def __init__(self, allocation=None, failures=None, refusal=None):
        super().__init__("s1", leads=True)
        self.allocation, self.failures, self.refusal = allocation, failures, refusal
        self.submitted = {}
        self.bodies = []
        self.namespaces = set()

    def answer(self, path, query):
        if not path.startswith(("/v1/job", "/v1/client")):
            return super().answer(path, query)
        method, _, body = self.requests[-1]
        self.namespaces.update(query.get("namespace", [""]))
        if method == "PUT" and self.refusal:
            return self.refusal[0], {}, self.refusal[1]
        return 200, {}, json.dumps(self._value(method, path.split("/")[2:], query, body)).encode()

    def _value(self, method, parts, query, body):
        match method, parts:
            case "GET", ["jobs"]:
                return [{"ID": name, "SubmitTime": int(at * 1e9)} for name, at in self.submitted.items()]
            case "PUT", ["jobs"]:
                self.bodies.append(json.loads(body)["Job"])
                self.submitted[self.bodies[-1]["ID"]] = 0
            case "PUT", ["job", _, "plan"]:
                return {"FailedTGAllocs": self.failures}
            case "GET", ["job", name, "allocations"] if self.allocation:
                fields = {"ID": "a1", "Namespace": "test", "JobID": name, "TaskGroup": "test", "Name": "n"}
                return [fields | {"DesiredStatus": "run", "NodeID": "n1"} | self.allocation]
            case "GET", ["job", _, "allocations"]:
                return []
            case "DELETE", ["job", name] if query["purge"] == ["true"]:
                del self.submitted[name]
        return {}


@pytest.fixture
def start(make):
    """Return a function that gives the world and the runner of a cluster."""
    runners = []

    def started(cluster, **options):
        world = make(cluster, timeout_seconds=30.0, **options)
        world.poll()
        runners.append(SyntheticJobRunner(SyntheticJob(namespace="test", driver="exec"), world.settings, world.reading))
        return world, runners[-1]

    yield started
    for runner in runners:
        runner.close()


def run_for_a_minute(world, runner):
    end = world.clock.monotonic() + INTERVAL_SECONDS
    while world.clock.monotonic() < end:
        world.clock.advance(runner.step())


@pytest.mark.parametrize(
    ("options", "step", "logged"),
    [
        ({"allocation": {"ClientStatus": "complete", "TaskStates": STARTED}}, Step.NONE, ""),
        ({"refusal": (400, b"nonexistent namespace")}, Step.REGISTRATION, "nonexistent namespace"),
        ({"failures": {"test": {"DimensionExhausted": {"memory": 1}}}}, Step.PLACEMENT, "memory exhausted"),
        ({}, Step.SCHEDULING, "no allocation"),
        ({"allocation": {"ClientStatus": "pending"}}, Step.START, "pending on client n1"),
        ({"allocation": {"ClientStatus": "complete"}}, Step.START, "complete on client n1"),
        ({"allocation": {"ClientStatus": "running", "TaskStates": STARTED}}, Step.EXIT, "running on client n1"),
        ({"allocation": {"ClientStatus": "failed", "TaskStates": STARTED}}, Step.EXIT, "failed on client n1: Exit"),
        ({"refusal": (403, b"Permission denied")}, None, "submit-job in namespace test"),
    ],
)
def test_a_run_reports_its_failed_step_and_leaves_no_job(start, caplog, options, step, logged):
    """A denied token is no failure of the cluster. The same trouble is logged once, and one namespace is used."""
    cluster = Cluster(**options)
    world, runner = start(cluster)

    with caplog.at_level(logging.WARNING):
        run_for_a_minute(world, runner)
        run_for_a_minute(world, runner)

    assert ({} if step is None else {(): step}) == world.of(conditions.TEST_JOB_FAILED_STEP)
    assert {"test": step is None} == world.of(conditions.TEST_JOB_DENIED)
    assert [True] * bool(logged) == [logged in message for message in caplog.messages]
    assert ({}, {"test"}) == (cluster.submitted, cluster.namespaces)
    assert (0 if "refusal" in options or "failures" in options else 2) == len(cluster.bodies)


def test_the_job_has_no_alerts_and_its_files_are_collected(start):
    """Finished allocations would displace those of other jobs on the client."""
    cluster = Cluster({"ClientStatus": "complete", "TaskStates": STARTED})

    run_for_a_minute(*start(cluster))

    [job] = cluster.bodies
    assert not owner_of("test", job["ID"], job["Meta"]).alerts
    assert "/v1/client/allocation/a1/gc" in cluster.paths()


def test_only_abandoned_test_jobs_are_purged(start):
    """The run of a second process stays, and so does an operator's job with a similar name."""
    cluster = Cluster()
    world, runner = start(cluster)
    world.clock.advance(2 * ABANDONED_SECONDS)
    now = world.clock.wall()
    old = now - ABANDONED_SECONDS - 1
    cluster.submitted = {"outrider-test-0000000a": old, "outrider-test-0000000b": now, "outrider-test-mine": old}

    runner.step()
    runner.close()

    assert {"outrider-test-0000000b", "outrider-test-mine"} == cluster.submitted.keys()


def test_nothing_is_run_without_a_leader(start):
    """The alerts about the quorum report that."""
    cluster = Cluster()
    cluster.leader, cluster.leads = "", False
    world, runner = start(cluster)

    run_for_a_minute(world, runner)

    assert (set(), {}) == (cluster.namespaces, world.of(conditions.TEST_JOB_FAILED_STEP))


@pytest.mark.parametrize(("token", "step"), [("a.b.c", Step.NONE), ("abc", Step.REGISTRATION)])
def test_only_a_workload_identity_runs_the_job_without_a_plan(start, token, step):
    """Before 2.0.4, Nomad answers its plan with status 500."""
    cluster = Cluster({"ClientStatus": "complete", "TaskStates": STARTED})
    usual = cluster.answer
    cluster.answer = lambda path, query: (500, {}, b"failed") if path.endswith("/plan") else usual(path, query)
    world, runner = start(cluster, api=ApiSettings(token=token))

    run_for_a_minute(world, runner)

    assert {(): step} == world.of(conditions.TEST_JOB_FAILED_STEP)
