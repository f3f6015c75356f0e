"""What each release stored opens whole; `make upgrade` upgrades a running cluster of the last one."""

from pathlib import Path

import psutil
import pytest

from tests.harness.agents import batch_job, server_agents
from tests.harness.waiting import wait_until
from tests.integration.upgrade import end
from tests.releases.stored import BOTH_ROLES, LARGE, RECORDS, SOURCE
from tests.unpacking import unpack

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

RECORDED = {path.parent.name: path for path in sorted(Path(__file__).parents[1].glob("releases/*/agent.tar.*"))}
"""The data_dir of one agent, server and client at once, after kill -9: a snapshot, a log, a vote, and a running task."""
WITHOUT_VARIABLES = ("28eb2f2",)
WITHOUT_FILES = ("28eb2f2", "6adc53b")
"""The releases that store neither job files nor compressed commands."""

STORED_INDEX = 60
JOBS = {*(f"job-{number:02}" for number in range(25)), "runs"}


@pytest.fixture(params=RECORDED)
def agent(request, tmp_path):
    """Return an agent of today's code on a copy of such a folder."""
    (agent,) = server_agents(tmp_path, 1, BOTH_ROLES)
    unpack(RECORDED[request.param], tmp_path / "data-s1")
    yield agent
    agent.close()
    # A task and its log writer outlive their agent.
    for process in psutil.process_iter(["cwd"]):
        if (process.info["cwd"] or "").startswith(f"{tmp_path}/data-s1/alloc/"):
            end(process.pid)


def test_a_data_folder_of_the_release_opens_whole(agent, tmp_path, request):
    """Every job, the node and its allocation are there, the task runs again, and new writes follow the old ones."""
    node = (tmp_path / "data-s1/client/client-id").read_text()

    agent.start().ready().leads()
    _, task = wait_until(lambda: restarted_task(agent), 30, "the task runs again")

    assert {job["ID"] for job in agent.get("/v1/jobs").json()} == JOBS
    assert [node] == [each["ID"] for each in agent.get("/v1/nodes").json()]
    assert ["Received", "Task Setup", "Started"] == [event["Type"] for event in task["Events"]][:3]
    assert agent.put("/v1/jobs", batch_job("afterwards")).json()["Index"] > STORED_INDEX
    release = request.node.callspec.params["agent"]
    if release not in WITHOUT_VARIABLES:
        assert {"a": "b"} == agent.get("/v1/var/kept").json()["Items"]
        assert ["kept", "kept"] == [agent.get(path).json()["Description"] for path in RECORDS]
    if release not in WITHOUT_FILES:
        assert SOURCE == agent.get("/v1/job/job-00/submission?version=0").json()["Source"]
        assert [LARGE] * 3 == [group["Meta"] for group in agent.get("/v1/job/job-24").json()["TaskGroups"]]


def restarted_task(agent):
    """Return the state of the stored task once it runs after a restart."""
    (allocation,) = agent.get("/v1/job/runs/allocations").json()
    task = allocation["TaskStates"]["t"]
    return task if task["State"] == "running" and task["Restarts"] else None
