"""Errors have the statuses and bodies recorded from a real Nomad, to the byte."""

import asyncio

import pytest

from agent.errors import NoClusterLeader, NotFound, Overloaded, RequestRefused, UnknownOutcome, Unreachable
from agent.rpc import methods as rpc

UNKNOWN = "12345678-1234-1234-1234-123456789abc"
META = {"X-Nomad-Index": "83", "X-Nomad-Knownleader": "true", "X-Nomad-Lastcontact": "0"}


@pytest.mark.parametrize(
    ("method", "path", "data", "status", "text"),
    [
        ("PUT", "/v1/acl/token", '{"Name": "\\ud800"}', 400, "the body has half a UTF-16 pair"),
        ("PUT", "/v1/acl/token", '{"CreateIndex": 100000000000000000000}', 400, "the body has a number of more than 64"),
        ("GET", "/v1/nodes?index=abc", None, 400, "Invalid index"),
        ("GET", "/v1/nodes?index=-1", None, 400, "Invalid index"),
        ("GET", "/v1/nodes?index=1&wait=abc", None, 400, "Invalid wait time"),
        ("GET", "/v1/nodes?index=1&wait=5", None, 400, "Invalid wait time"),
        (
            "GET", "/v1/jobs?stale=maybe", None, 400,
            "Expect `true` or `false` for `stale` query string parameter, got maybe",
        ),
        ("GET", "/v1/nothing", None, 404, "there is no such endpoint"),
        ("GET", "/v1/agent/pprof/heap", None, 501, "this endpoint is not supported"),
        ("POST", "/v1/job/web/action", None, 501, "actions are not supported by this version of Outrider"),
        ("DELETE", "/v1/jobs", None, 405, "Invalid method"),
        ("POST", "/v1/job/web/allocations", None, 405, "Invalid method"),
        ("GET", "/v1/jobs/parse", None, 405, "Invalid method"),
        ("GET", "/v1/node/zz", None, 500, "node lookup failed: index error: UUID must be 36 characters"),
        ("PUT", "/v1/node/zz/eligibility", "{}", 500, "node lookup failed: index error: UUID must be 36 characters"),
        ("PUT", "/v1/node/zz/drain", "{}", 500, "node lookup failed: index error: UUID must be 36 characters"),
        ("GET", f"/v1/node/{UNKNOWN}/eligibility", None, 405, "Invalid method"),
        ("GET", f"/v1/node/{UNKNOWN}/drain", None, 405, "Invalid method"),
        ("PUT", f"/v1/node/{UNKNOWN}/eligibility", "", 400, "EOF"),
        ("PUT", f"/v1/node/{UNKNOWN}/drain", "", 400, "EOF"),
        (
            "PUT", f"/v1/node/{UNKNOWN}/eligibility", '{"Eligibility": 1}', 400,
            "json: cannot unmarshal number into Go struct field EligibilityBody.Eligibility of type string",
        ),
        (
            "PUT", f"/v1/node/{UNKNOWN}/drain", f'{{"DrainSpec": {{"Deadline": {2**63}}}}}', 400,
            "json: cannot unmarshal number into Go struct field DrainSpec.DrainSpec.Deadline of type time.Duration",
        ),
        (
            "PUT", f"/v1/node/{UNKNOWN}/drain", '{"MarkEligible": 1}', 400,
            "json: cannot unmarshal number into Go struct field DrainBody.MarkEligible of type bool",
        ),
        ("PUT", "/v1/job/web/plan", "{}", 400, "Job must be specified"),
        ("PUT", "/v1/job/web/plan", '{"Job": {"ID": "other"}}', 400, "Job ID does not match"),
        ("PUT", "/v1/job/web", '{"Job": {"ID": "other"}}', 400, "Job ID does not match"),
        ("PUT", "/v1/job/web/revert", '{"JobID": "other"}', 400, "Job ID does not match"),
        ("PUT", "/v1/job/web/scale", '{"Count": 1}', 400, "missing task group name for scaling action"),
        (
            "PUT", "/v1/job/web/evaluate", '{"EvalOptions": {"ForceReschedule": true}}', 501,
            "ForceReschedule is not supported",
        ),
        ("PUT", "/v1/jobs?namespace=*", '{"Job": {"ID": "web"}}', 400, "a job is written in one namespace, not in *"),
        ("DELETE", "/v1/job/web?namespace=*", None, 400, "a job is written in one namespace, not in *"),
        ("PUT", "/v1/jobs/parse", "{}", 400, "Job spec is empty"),
        ("DELETE", "/v1/operator/raft/peer", None, 400, "Must specify either ?id with the server's ID or ?address with"),
        ("DELETE", "/v1/operator/raft/peer?id=a&address=b", None, 400, "Must specify only one of ?id or ?address"),
        ("GET", "/v1/operator/raft/peer?id=x", None, 405, "Invalid method"),
        ("PUT", "/v1/operator/raft/transfer-leadership", None, 400, "must specify either ?id"),
        ("PUT", "/v1/operator/raft/transfer-leadership?id=", None, 400, "must specify either ?id"),
        ("PUT", "/v1/operator/raft/transfer-leadership?id=b&address=x", None, 400, "must specify only one of"),
        ("GET", "/v1/operator/raft/transfer-leadership?id=b", None, 405, "Invalid method"),
        ("DELETE", "/v1/operator/snapshot", None, 405, "Invalid method"),
        ("GET", "/v1/job/web/evaluations?filter=Type+%3D%3D+%22service%22", None, 400, "there is no filter for this path"),
    ],
)  # fmt: skip
def test_refused_before_any_call(agent, ask, method, path, data, status, text):
    """
    What is wrong with the request itself is said without asking a server; so is a filter that would have no effect.
    """
    answer = ask(method, path, data=data)

    assert status == answer.status
    assert answer.text.startswith(text) if text else not answer.text
    assert [] == agent.caller.asked


@pytest.mark.parametrize(
    ("method", "response", "path", "text"),
    [
        (rpc.JOB_GET_JOB, rpc.JobResponse, "/v1/job/nope", "job not found"),
        (rpc.JOB_SUMMARY, rpc.JobSummaryResponse, "/v1/job/nope/summary", "job not found"),
        (rpc.NODE_GET_NODE, rpc.NodeResponse, f"/v1/node/{UNKNOWN}", "node not found"),
        (rpc.ALLOC_GET_ALLOC, rpc.AllocResponse, f"/v1/allocation/{UNKNOWN}", "alloc not found"),
        (rpc.EVAL_GET_EVAL, rpc.EvalResponse, f"/v1/evaluation/{UNKNOWN}", "eval not found"),
    ],
)
def test_unknown_things(agent, ask, method, response, path, text):
    """What does not exist is 404 with the index at which it did not, as text."""
    agent.answer(method, response(index=83))

    answer = ask("GET", path)

    assert (404, text, "text/plain; charset=utf-8") == (answer.status, answer.text, answer.headers["Content-Type"])
    assert META == {name: answer.headers[name] for name in META}


@pytest.mark.parametrize(
    ("error", "status", "text"),
    [
        (NoClusterLeader(), 500, "No cluster leader"),
        (
            Unreachable("dial tcp 127.0.0.12:4647: connect: connection refused"),
            500,
            "rpc error: failed to get conn: dial tcp 127.0.0.12:4647: connect: connection refused",
        ),
        (NotFound("job not found"), 404, "job not found"),
        (
            RequestRefused("Enforcing job modify index 0: job already exists"),
            500,
            "Enforcing job modify index 0: job already exists",
        ),
        (Overloaded("the plan queue is full"), 429, "the plan queue is full"),
        (
            UnknownOutcome("leadership lost while committing log"),
            500,
            "leadership lost while committing log: the outcome is not known, and it may still be carried out",
        ),
    ],
)
def test_errors_of_a_call(agent, ask, error, status, text):
    """Each kind of error of a call has its status and its words."""
    agent.answer(rpc.NODE_LIST, error)

    answer = ask("GET", "/v1/nodes")

    assert (status, text, "text/plain; charset=utf-8") == (answer.status, answer.text, answer.headers["Content-Type"])


def test_bug_is_told_and_logged(agent, ask, caplog):
    """An error nobody raised on purpose is 500 for the caller and a traceback in the log, without details outside."""
    agent.caller.answers.clear()

    answer = ask("GET", "/v1/nodes")

    assert (500, "internal error; the agent's log has the details") == (answer.status, answer.text)
    assert "KeyError" in caplog.text


def test_headers_of_a_stale_read(agent, ask):
    """A stale read says how old it is, in whole milliseconds, and that no leader is known."""
    agent.answer(rpc.JOB_LIST, rpc.JobListResponse(index=556, last_contact_seconds=11.4509, known_leader=False))

    answer = ask("GET", "/v1/jobs?stale")

    assert agent.requests()[0].allow_stale
    assert ("556", "false", "11450") == tuple(answer.headers[name] for name in META)


async def test_headers_on_the_wire(agent, serve):
    """
    Header names are spelt as Go sends them, and nothing tells of the software behind; without a body there is no type.
    """
    agent.answer(rpc.JOB_LIST, rpc.JobListResponse(index=0))

    async with serve() as server:
        raw, empty = [await exchange(server.port, path) for path in (b"/v1/jobs", b"/v1/x")]

    assert b"\r\nX-Nomad-Index: 1\r\n" in raw
    assert b"\r\nX-Nomad-Knownleader: true\r\n" in raw
    assert b"\r\nX-Nomad-Lastcontact: 0\r\n" in raw
    assert b"\r\nVary: Accept-Encoding\r\n" in raw
    assert b"Server:" not in raw
    assert empty.startswith(b"HTTP/1.1 404 ")


async def exchange(port, path):
    """Ask for *path* and return everything that comes until the server closes."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(b"GET %b HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n" % path)
    received = await reader.read()
    writer.close()
    return received


def test_root_leads_to_the_ui(ask):
    """The root leads to /ui/, which says that there is none."""
    root, page = ask("GET", "/"), ask("GET", "/ui/")

    assert (307, "/ui/") == (root.status, root.headers["Location"])
    assert '<a href="/ui/">Temporary Redirect</a>.\n\n' == root.text
    assert (200, "text/html; charset=utf-8") == (page.status, page.headers["Content-Type"])
