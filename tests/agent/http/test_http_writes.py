"""Registering, parsing and stopping jobs, and the bodies that are refused."""

import json

import pytest

from agent.rpc import job_changes as changes
from agent.rpc import methods as rpc

NODE_ID = "cfef12ce-ddcc-3d83-e15c-c30de4b45557"
REGISTERED = rpc.JobRegisterResponse(index=90, eval_id="e1", eval_create_index=90, job_modify_index=89, warnings="w")


@pytest.mark.parametrize(
    ("body", "text"),
    [
        ('{"Job": ', "unexpected EOF"),
        ('{"Job": {"ID": "we', "unexpected EOF"),
        ("", "EOF"),
        ("{}", "Job must be specified"),
        ('{"Job": null}', "Job must be specified"),
        ('{"Job":{}}', "Job ID hasn't been provided"),
        ('{"Job":{"Name":"x"}}', "Job ID hasn't been provided"),
        ('{"Job":{"ID":7}}', "json: cannot unmarshal number into Go struct field Job.Job.ID of type string"),
        ('{"Job":7}', "json: cannot unmarshal number into Go struct field RegisterBody.Job of type map"),
        (
            '{"Job":{"ID":"x","TaskGroups":[{"Tasks":[{"Name":true}]}]}}',
            "json: cannot unmarshal bool into Go struct field Task.Job.TaskGroups.Tasks.Name of type string",
        ),
        (
            '{"Job":{"ID":"x","TaskGroups":{}}}',
            "json: cannot unmarshal object into Go struct field Job.Job.TaskGroups of type slice",
        ),
    ],
)
def test_bodies_that_are_refused(agent, ask, body, text):
    """A body that is no job is refused with 400 in Nomad's words, and no server is asked."""
    answer = ask("POST", "/v1/jobs", data=body)

    assert (400, text) == (answer.status, answer.text)
    assert [] == agent.caller.asked


@pytest.mark.parametrize(
    ("data", "text"),
    [
        ('{"Job":\n {"ID": x}}', "invalid character 'x' at line 2, column 9"),
        ('{"Job": {"ID": "x", "Reschedule": 7, "TaskGroups": [{}]}}', "Reschedule"),
        ('{"Job":{"ID":"x","UI":' + "[" * 5000 + "]" * 5000 + "}}", ""),
    ],
    ids=["no JSON", "no block", "nested without end"],
)
def test_what_is_wrong_with_a_body_is_named(ask, data, text):
    """A wrong character with its line and column, a block that is none by its name; endless nesting is not followed."""
    answer = ask("POST", "/v1/jobs", data=data)

    assert 400 == answer.status
    assert text in answer.text


@pytest.mark.parametrize("method", ["POST", "PUT"])
def test_register(agent, ask, body, method):
    """A job is registered with its condition, null fields take their defaults, and only the index is in the headers."""
    agent.answer(rpc.JOB_REGISTER, REGISTERED)
    job = {**body("job-web"), "Namespace": None, "Priority": None}
    job["TaskGroups"][0]["Tasks"][0]["Config"]["auth"] = None
    posted = {"Job": job, "EnforceIndex": True, "JobModifyIndex": 16, "Unknown": None}

    answer = ask(method, "/v1/jobs?namespace=ops", data=json.dumps(posted))

    (request,) = agent.requests()
    assert ("web", "ops", "ops", 50) == (request.job.id, request.namespace, request.job.namespace, request.job.priority)
    assert (True, 16) == (request.enforce_index, request.job_modify_index)
    assert request.job.task_groups[0].tasks[0].config["auth"] is None, "what a driver is told is passed on unread"
    assert {
        "EvalID": "e1", "EvalCreateIndex": 90, "JobModifyIndex": 89, "Warnings": "w", "Index": 90,
        "LastContact": 0, "KnownLeader": False, "NextToken": "",
    } == answer.json  # fmt: skip
    assert ["X-Nomad-Index"] == [name for name in answer.headers if name.startswith("X-Nomad")]


def test_deregister(agent, ask, body):
    """A job is stopped, or removed with purge; an unknown one answers as Nomad recorded it."""
    agent.answer(rpc.JOB_DEREGISTER, rpc.JobRegisterResponse())

    answer = ask("DELETE", "/v1/job/nope?purge=true")

    assert (200, body("err-deregister-unknown")) == (answer.status, answer.json)
    assert "0" == answer.headers["X-Nomad-Index"]
    assert ("nope", True) == (agent.requests()[0].job_id, agent.requests()[0].purge)


def test_body_too_large(agent, ask):
    """A body above the limit is refused with 413 and the limit."""
    answer = ask("POST", "/v1/jobs", data="x" * 2000, body_bytes_max=1000)

    assert (413, "the body is larger than 1000 bytes") == (answer.status, answer.text)


@pytest.mark.parametrize(
    ("origin", "status"), [("http://evil.example", 403), ("null", 403), ("http://agent:4646", 200), (None, 200)]
)
def test_pages_of_another_origin(agent, ask, origin, status):
    """A browser on a foreign page may not stop or run jobs; a page of the agent's own, or no page at all, may."""
    agent.answer(rpc.JOB_DEREGISTER, rpc.JobRegisterResponse())
    headers = {"Host": "agent:4646"} | ({"Origin": origin} if origin else {})

    answer = ask("DELETE", "/v1/job/web", headers=headers)

    assert status == answer.status


def test_parse(ask, body):
    """A job file becomes JSON: what the file says is what Nomad read in it; an error has its line."""
    posted = {"JobHCL": HCL, "Variables": 'cmd = "/bin/sleep"\n# comment\n', "Canonicalize": True}

    answer = ask("POST", "/v1/jobs/parse", data=json.dumps(posted))

    wanted = body("jobs-parse")
    assert 200 == answer.status, answer.text
    assert (wanted["ID"], wanted["Type"]) == (answer.json["ID"], answer.json["Type"])
    group, recorded = answer.json["TaskGroups"][0], wanted["TaskGroups"][0]
    assert (recorded["Name"], recorded["Count"]) == (group["Name"], group["Count"])
    assert recorded["Tasks"][0]["Config"] == group["Tasks"][0]["Config"]
    wrong = ask("POST", "/v1/jobs/parse", data=json.dumps({"JobHCL": 'job "web" {\n  type = \n}\n'}))
    assert (400, True) == (wrong.status, "input.hcl:2" in wrong.text)


HCL = """
variable "cmd" {
  type = string
}
job "web" {
  type = "service"
  group "app" {
    count = 2
    update {
      min_healthy_time = "3s"
    }
    task "sleep" {
      driver = "raw_exec"
      config {
        command = var.cmd
        args    = ["100000"]
      }
      resources {
        cpu    = 50
        memory = 32
      }
    }
  }
}
"""


@pytest.mark.parametrize("method", ["POST", "PUT"])
def test_eligibility(agent, ask, body, method):
    """
    The node is the one in the path; an answer without a change is the recorded one, else it names the evaluations.
    """
    path, data = f"/v1/node/{NODE_ID}/eligibility", '{"NodeID": "other", "Eligibility": "eligible"}'
    agent.answer(rpc.NODE_UPDATE_ELIGIBILITY, rpc.NodeEligibilityUpdateResponse())
    same = ask(method, path, data=data)
    response = rpc.NodeEligibilityUpdateResponse(index=90, eval_ids=["e1", "e2"], eval_create_index=90)
    agent.answer(rpc.NODE_UPDATE_ELIGIBILITY, response)
    changed = ask(method, path, data=data)

    request, _ = agent.requests()
    assert (NODE_ID, "eligible", "global") == (request.node_id, request.eligibility, request.region)
    assert (200, body("node-eligibility"), "0") == (same.status, same.json, same.headers["X-Nomad-Index"])
    assert {"NodeModifyIndex": 0, "EvalIDs": ["e1", "e2"], "EvalCreateIndex": 90, "Index": 90} == changed.json
    assert "90" == changed.headers["X-Nomad-Index"]


@pytest.mark.parametrize("method", ["POST", "PUT"])
def test_drain(agent, ask, method):
    """
    The node is the one in the path, and the answer has the index of the write. Without a specification a drain ends, and
    the evaluations of a node that became eligible are told.
    """
    agent.answer(rpc.NODE_UPDATE_DRAIN, rpc.NodeDrainUpdateResponse(index=90, node_modify_index=90))
    body = '{"NodeID": "x", "DrainSpec": {"Deadline": 60000000000, "IgnoreSystemJobs": true}, "Meta": {"message": "m"}}'

    answer = ask(method, f"/v1/node/{NODE_ID}/drain", data=body)

    (request,) = agent.requests()
    assert (NODE_ID, "global", False, {"message": "m"}) == (
        request.node_id, request.region, request.mark_eligible, request.meta,
    )  # fmt: skip
    assert (60_000_000_000, True) == (request.spec.deadline, request.spec.ignore_system_jobs)
    assert {"NodeModifyIndex": 90, "EvalIDs": None, "EvalCreateIndex": 0, "Index": 90} == answer.json
    assert (200, "90") == (answer.status, answer.headers["X-Nomad-Index"])
    response = rpc.NodeDrainUpdateResponse(index=91, node_modify_index=91, eval_ids=["e1"], eval_create_index=91)
    agent.answer(rpc.NODE_UPDATE_DRAIN, response)
    for spec in ('"DrainSpec": null, ', ""):
        ended = ask(method, f"/v1/node/{NODE_ID}/drain", data=f'{{{spec}"MarkEligible": true, "Meta": null}}')
        request = agent.requests()[-1]
        assert (None, True, None) == (request.spec, request.mark_eligible, request.meta)
        assert {"NodeModifyIndex": 91, "EvalIDs": ["e1"], "EvalCreateIndex": 91, "Index": 91} == ended.json


@pytest.mark.parametrize(("path", "method"), [("/v1/jobs", rpc.JOB_REGISTER), ("/v1/job/x/plan", changes.JOB_PLAN)])
def test_what_the_job_says_of_updates_reaches_its_groups(agent, ask, path, method):
    """A job that is posted with its update block in the job itself is registered and planned with it in each group."""
    posted = {"ID": "x", "Update": {"MaxParallel": 3}, "TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t"}]}]}
    agent.answer(method, REGISTERED if method is rpc.JOB_REGISTER else changes.JobPlanResponse())

    assert ask("POST", path, data=json.dumps({"Job": posted})).status == 200

    (group,) = agent.requests()[0].job.task_groups
    assert (3, "checks") == (group.update.max_parallel, group.update.health_check)
