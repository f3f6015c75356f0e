"""Tasks of allocations restarted, signalled and placed anew over HTTP."""

import json

import pytest

from agent.errors import RequestRefused
from agent.model.alloc import Allocation
from agent.rpc import job_changes as changes
from agent.rpc import methods as rpc

ALLOC_ID = "54624495-1c36-932a-c986-29d011b39632"


class Tasks:
    """The tasks of an allocation; notes what is asked of them."""

    alloc = Allocation(ALLOC_ID, "web.app[0]", "e", "n", "n", "web", "app")

    def __init__(self):
        self.asked = []

    def restart(self, task=""):
        if task == "dead":
            raise RequestRefused("Task not running", 400)
        self.asked.append(("restart", task))

    def restart_all(self):
        self.asked.append(("restart all", ""))

    def signal(self, name, task=""):
        self.asked.append((name, task))


@pytest.mark.parametrize(
    ("path", "sent", "wanted"),
    [
        ("restart", {"TaskName": "web", "AllTasks": False}, ("restart", "web")),
        ("restart", {"TaskName": "", "AllTasks": True}, ("restart all", "")),
        ("restart", None, ("restart", "")),
        ("signal", {"Task": "web", "Signal": "SIGHUP"}, ("SIGHUP", "web")),
        ("signal", {}, ("SIGKILL", "")),
    ],
)
def test_tasks_are_handled(agent, ask, path, sent, wanted):
    """Without a name all tasks are meant, and without a signal the one that Nomad sends."""
    tasks = agent.tasks[ALLOC_ID] = Tasks()

    answer = ask("PUT", f"/v1/client/allocation/{ALLOC_ID}/{path}", data=json.dumps(sent) if sent is not None else None)

    assert (200, {"Index": 0}) == (answer.status, answer.json)
    assert [wanted] == tasks.asked


@pytest.mark.parametrize(
    ("sent", "text"),
    [({"TaskName": "dead"}, "Task not running"), ({"TaskName": "web", "AllTasks": True}, "not both")],
)
def test_refused(agent, ask, sent, text):
    """What cannot be restarted is told."""
    tasks = agent.tasks[ALLOC_ID] = Tasks()

    answer = ask("PUT", f"/v1/client/allocation/{ALLOC_ID}/restart", data=json.dumps(sent))

    assert answer.status == 400
    assert text in answer.text
    assert [] == tasks.asked


def test_stop(agent, ask):
    """A stop answers with the evaluation that places the allocation anew."""
    agent.answer(changes.ALLOC_STOP, rpc.JobRegisterResponse(index=7, eval_id="e1"))

    answer = ask("POST", f"/v1/allocation/{ALLOC_ID}/stop")

    assert (200, {"EvalID": "e1", "Index": 7}) == (answer.status, answer.json)
    assert [ALLOC_ID] == [asked.alloc_id for asked in agent.requests()]
    assert ask("POST", f"/v1/allocation/{ALLOC_ID}/stop?no_shutdown_delay=true").status == 501


def test_stats(agent, ask, body):
    """What an allocation uses is given as the client measured it."""
    agent.stats[ALLOC_ID] = body("allocation-stats")

    assert body("allocation-stats") == ask("GET", f"/v1/client/allocation/{ALLOC_ID}/stats").json
