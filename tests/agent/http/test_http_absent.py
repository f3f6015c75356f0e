"""What this agent has none of is answered as a Nomad without any answers it, so that its programs go on."""

from agent.rpc import methods as rpc


def test_none(agent, ask, body):
    """Lists without members have the bodies of a Nomad that has none, and say how fresh that is."""
    agent.answer(rpc.STATUS_ABSENT, rpc.Response(index=1))

    answer = ask("GET", "/v1/plugins?type=csi")

    assert (200, body("vars")) == (answer.status, answer.json)
    assert ("1", "true") == (answer.headers["X-Nomad-Index"], answer.headers["X-Nomad-Knownleader"])


def test_blocking_query_is_handed_on(agent, ask):
    """Who waits for a first plugin is not answered at once, again and again."""
    agent.answer(rpc.STATUS_ABSENT, rpc.Response(index=1))

    ask("GET", "/v1/plugins?index=1&wait=2s")

    (asked,) = agent.requests()
    assert asked.min_query_index == 1
    assert 2 <= asked.max_query_time_seconds < 3


def test_an_unknown_path_below_a_job_stops_nothing(agent, ask):
    """It is not taken for the name of a job."""
    agent.answer(rpc.JOB_GET_JOB, rpc.JobResponse(index=1))

    assert [501, 404] == [ask("DELETE", f"/v1/job/web/{rest}").status for rest in ("versions/old/tag", "anything")]
    assert [rpc.JobSpecificRequest] == list(map(type, agent.requests()))
