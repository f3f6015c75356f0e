"""/v1/event/stream: lines as a Nomad writes them, for those who asked for their topic, and an end for who is too slow."""

import json

import pytest

from agent.errors import NoClusterLeader
from agent.http.events import event_body, read_topics
from agent.model.evaluation import Evaluation
from agent.model.job import Job
from agent.model.node import Node
from agent.rpc.events import EVENT_STREAM, Change, EventsResponse

WEB = Change(index=7, kind="JobRegistered", job=Job(id="web", namespace="shop"))
OTHER = Change(index=7, kind="JobRegistered", job=Job(id="other"))
EVALUATION = Change(
    index=8,
    kind="EvaluationUpdated",
    evaluation=Evaluation(id="e1", namespace="shop", job_id="web", status="complete", triggered_by="job-register"),
)
NODE = Change(index=9, kind="NodeRegistration", node=Node(id="n1", name="one", secret_id="secret"))
GONE = Change(index=10, kind="JobDeregistered", removed=("shop", "web"))


class Answers:
    """Gives one answer after the other, then fails as a server that went away."""

    def __init__(self, *answers):
        self.answers = list(answers)
        self.asked = []

    async def call(self, _method, request, _timeout_seconds):
        self.asked.append(request)
        if not self.answers:
            raise NoClusterLeader
        return self.answers.pop(0)


def lines(ask, agent, query, *answers):
    agent.caller = Answers(*answers)
    answer = ask("GET", f"/v1/event/stream?{query}")
    return [json.loads(line) for line in answer.body.splitlines()]


def keys(found):
    return [(line.get("Index"), [event["Key"] for event in line.get("Events", [])]) for line in found]


ALL = (EventsResponse(after=6), EventsResponse(changes=[WEB, OTHER, EVALUATION, NODE, GONE], after=10))


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("namespace=*", [(7, ["web", "other"]), (8, ["e1"]), (9, ["n1"]), (10, ["web"])]),
        ("topic=*", [(7, ["other"]), (9, ["n1"])]),
        ("topic=Job&namespace=shop", [(7, ["web"]), (10, ["web"])]),
        ("topic=Evaluation:web&topic=Node:none&namespace=*", [(8, ["e1"])]),
        ("topic=Deployment&namespace=*", []),
    ],
)
def test_a_reader_gets_what_it_asked_for(ask, agent, query, expected):
    """Topics, keys and namespaces choose; a node belongs to no namespace. The first line shows that the line stands."""
    assert [(None, []), *expected] == keys(lines(ask, agent, query, *ALL))


def test_a_stream_begins_at_the_index_and_ends_at_a_gap(ask, agent):
    """`index=7` includes 7; what was forgotten before the first line is no gap, later it ends the stream."""
    first = EventsResponse(changes=[WEB], after=7, gap=True)
    found = lines(ask, agent, "namespace=*&index=7", first, EventsResponse(changes=[GONE], after=10, gap=True))

    assert [(None, []), (7, ["web"])] == keys(found)
    assert [6, 7] == [request.min_query_index for request in agent.caller.asked]


def test_silence_is_a_heartbeat(ask, agent):
    """An answer without news is an empty object."""
    assert [{}, {}] == lines(ask, agent, "", EventsResponse(after=6), EventsResponse(after=6))


def test_bodies_have_nomads_shape():
    """The payload is named as the topic, without the secret of a node; an evaluation is found by its job."""
    body = event_body(NODE)
    assert "" == body["Payload"]["Node"].secret_id
    assert ["web", ""] == event_body(EVALUATION)["FilterKeys"]
    assert {"Job": Job("web", "web", "shop", type="", stop=True), "Deleted": True} == event_body(GONE)["Payload"]


def test_a_wrong_topic_is_refused(ask, agent):
    """The answer says what to write."""
    agent.answer(EVENT_STREAM, EventsResponse())
    answer = ask("GET", "/v1/event/stream?topic=Job:a:b")

    assert 400 == answer.status
    assert "write topic=TOPIC or topic=TOPIC:KEY, not Job:a:b" in answer.text
    assert {"Job": {"a", "b"}, "*": {"*"}} == read_topics(["Job:a", "Job:b", "*"])
