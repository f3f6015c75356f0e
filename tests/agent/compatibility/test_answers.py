"""Requests whose answers were compared with Nomad 1.11.3, on a running agent."""

import pytest

from tests.agent.compatibility.test_statuses import agent  # noqa: F401 - a fixture
from tests.harness.agents import batch_job
from tests.harness.waiting import wait_until

# ruff: noqa: F811
pytestmark = pytest.mark.slow


def ended(agent, name, arguments, **fields):
    body = batch_job(name, 1, "/bin/echo", *arguments)
    body["Job"]["Type"] = "batch"
    body["Job"]["TaskGroups"][0]["Tasks"][0] |= fields
    agent.put("/v1/jobs", body).raise_for_status()
    path = f"/v1/job/{name}/allocations"
    return wait_until(
        lambda: [each["ID"] for each in agent.get(path).json() if each["ClientStatus"] == "complete"], 60, name
    )[1][0]


def output(agent, alloc_id, plain="true"):
    return agent.get(f"/v1/client/fs/logs/{alloc_id}?task=t&type=stdout&plain={plain}").text


def test_numbers_are_arguments_and_a_frame_has_the_offset_of_its_end(agent):
    """A stream of a missing file is a bad request."""
    alloc_id = ended(agent, "numbers", [80, 1.5, 2.0, True, 1e-5])

    assert "80 1.5 2 true 0.00001\n" == output(agent, alloc_id)
    assert '"Offset":22' in output(agent, alloc_id, "false")
    assert 400 == agent.get(f"/v1/client/fs/stream/{alloc_id}?path=absent").status_code


def test_a_core_counts_with_its_mhz_on_the_node(agent):
    """More cores than the node has do not fit."""
    cpu = agent.get("/v1/nodes?resources=true").json()[0]["NodeResources"]["Cpu"]
    many = batch_job("many", cpu["TotalCpuCores"] + 1)
    many["Job"]["TaskGroups"][0]["Tasks"][0]["Resources"] = {"Cores": 1}

    alloc_id = ended(agent, "core", ["${NOMAD_CPU_LIMIT}"], Resources={"Cores": 1})

    assert cpu["CpuShares"] // cpu["TotalCpuCores"] == int(output(agent, alloc_id))
    assert {"cpu": 1} == agent.put("/v1/job/many/plan", many).json()["FailedTGAllocs"]["g"]["DimensionExhausted"]


def test_a_restart_of_all_tasks_runs_them_in_their_order(agent):
    """The prestart task runs again, and ends before the main task starts."""

    def restarted():
        states = agent.get(f"/v1/allocation/{agent.alloc_id}").json()["TaskStates"]
        return (states["t"]["Restarts"], states["t"]["State"]) == (1, "running") and states

    agent.put(f"/v1/client/allocation/{agent.alloc_id}/restart", {"AllTasks": True}).raise_for_status()
    _, states = wait_until(restarted, 60, "the restart")

    assert (1, "dead") == (states["before"]["Restarts"], states["before"]["State"])
    assert states["before"]["Events"][-1]["Time"] < states["t"]["Events"][-1]["Time"]


def test_a_collection_removes_only_the_files_of_ended_allocations(agent):
    """Of one allocation, or of all."""
    allocs = [ended(agent, "one", []), ended(agent, "two", []), agent.alloc_id]
    for path, left in ((f"allocation/{allocs[0]}/gc", allocs[1:]), ("gc", allocs[2:])):
        assert not agent.get(f"/v1/client/allocation/{agent.alloc_id}/gc").ok
        assert agent.get(f"/v1/client/{path}").ok
        assert left == [each for each in allocs if agent.get(f"/v1/client/fs/ls/{each}").ok]


def test_scaling_without_a_count_and_evaluating_a_node_change_no_job(agent):
    """Only the second creates an evaluation."""
    node = agent.get("/v1/nodes").json()[0]["ID"]

    assert "" == agent.put("/v1/job/j/scale", {"Target": {"Group": "g"}}).json()["EvalID"]
    made = agent.put(f"/v1/node/{node}/evaluate", None).json()["EvalIDs"]
    assert "j" in [agent.get(f"/v1/evaluation/{each}").json()["JobID"] for each in made]
    assert 0 == agent.get("/v1/job/j").json()["Version"]


def test_an_ended_deployment_names_the_refused_operation(agent):
    """python-nomad compares these texts."""
    key = agent.get("/v1/job/j/deployment").json()["ID"]
    agent.put(f"/v1/deployment/fail/{key}", {})
    verbs = {
        "fail": "fail",
        "pause": "resume",
        "promote": "promote",
        "allocation-health": "set health of allocations for a",
    }

    for path, verb in verbs.items():
        assert f"can't {verb} terminal deployment" == agent.put(f"/v1/deployment/{path}/{key}", {}).text


def test_an_allocation_is_named_after_the_id_of_its_job(agent):
    """The job's name is not part of it."""
    agent.put("/v1/jobs", {"Job": batch_job("id", 1)["Job"] | {"Name": "name", "Type": "batch"}})

    _, found = wait_until(lambda: agent.get("/v1/job/id/allocations").json(), 60, "an allocation")

    assert "id.g[0]" == found[0]["Name"]
