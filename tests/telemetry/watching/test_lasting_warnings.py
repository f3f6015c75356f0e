"""A warning stays open while its cause lasts, whatever else Nomad does meanwhile."""

import msgspec
import pytest

from telemetry.alerting import alerts
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.jobs.workload import Workload
from telemetry.nomad.job_bodies import Deployment, Job, JobStub, TaskGroup
from tests.telemetry.watching.workload_life import START, Life

REVERTED = "Failed due to unhealthy allocations - rolling back to job version 0"


def deployment(version, status="successful", description=""):
    """Return the deployment of the job version with the Raft index *version*."""
    return Deployment(
        f"d{version}", "default", "web", status, description, version + 1, version + 2, JobSpecModifyIndex=version
    )


def warns(workload, at, version, *deployments, created=10):
    """Load the lists, and return whether NomadDeploymentFailed is open."""
    job = Job("web", "default", "service", CreateIndex=created, JobModifyIndex=version, TaskGroups=[TaskGroup("g", 1)])
    workload.load([job], [JobStub("web")], [], deployments, START + at)
    workload.evaluate(START + at)
    return bool(workload.alert_store.open(alerts.DEPLOYMENT_FAILED))


@pytest.fixture(params=["running", "restarted"])
def later_on(request):
    """A function that returns a workload as it is, or as a restart leaves it."""

    def restarted(workload):
        stored = msgspec.json.decode(msgspec.json.encode(workload.stored()), type=list[StoredGroup])
        return Workload((), stored, workload.alert_store)

    return restarted if request.param == "restarted" else lambda workload: workload


@pytest.fixture
def failed(later_on):
    """A function that returns a workload which has seen the deployment of version 20 fail."""

    def make(description="", version=20, later=()):
        workload = Workload()
        assert warns(workload, 0, version, deployment(10), deployment(20, "failed", description), *later)
        return later_on(workload)

    return make


@pytest.mark.parametrize("left", [[], [deployment(10)]], ids=["none left", "the good one left"])
def test_a_failed_deployment_outlasts_garbage_collection(failed, left):
    workload = failed()

    assert [True, True] == [warns(workload, at, 20, *left) for at in (5, 86_400)]


@pytest.mark.parametrize(
    ("version", "listed"),
    [(30, [deployment(30)]), (20, [deployment(30)]), (30, []), (10, [deployment(10)])],
    ids=["deployed", "deployed again", "changed without a deployment", "restored from a snapshot"],
)
def test_a_collected_failure_ends_with_the_next_version_or_deployment(failed, version, listed):
    assert not warns(failed(), 5, version, *listed)


@pytest.mark.parametrize("later", [[], [deployment(30)]], ids=["without a deployment", "with one"])
def test_a_reverted_deployment_warns_for_an_hour_even_after_garbage_collection(failed, later):
    workload = failed(REVERTED, 30, later)

    assert [True, True, False] == [warns(workload, at, 30, deployment(10), *later) for at in (5, 3_590, 3_610)]


def test_a_recreated_job_does_not_inherit_a_failure(failed):
    assert not warns(failed(REVERTED, 30), 5, 40, created=40)


@pytest.mark.parametrize(
    ("kind", "alert"), [("system", alerts.SYSTEM_MISSING), ("service", alerts.ALLOCATIONS_MISSING)]
)
@pytest.mark.parametrize("placed_at", [110, 250], ids=["before the warning", "during it"])
def test_a_starting_allocation_does_not_hide_a_missing_one(kind, alert, placed_at):
    life = Life()
    life.job(kind=kind, count=3)
    for slot in range(3):
        life.allocation(1.0, "running", name=f"a{slot}", slot=slot, NodeID=f"n{slot}")
    life.allocation(100.0, "failed", name="a1", slot=1, NodeID="n1")

    for at in range(100, 300, 5):
        if at == placed_at:
            life.allocation(at, "complete", name="a2", slot=2, NodeID="n2", desired="stop")
            life.allocation(at, "pending", name="b2", slot=2, NodeID="n3", created=at)
        assert {(kind,): 1.0} == life.results(at).get("missing")
        assert (at >= 100 + alert.for_seconds) == bool(life.workload.alert_store.open(alert))
