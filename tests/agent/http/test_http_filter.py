"""The parameter `filter`: which items of a list an expression keeps."""

import msgspec
import pytest

from agent.errors import RequestRefused
from agent.model.node import NodeStub
from agent.rpc import methods as rpc
from agent.shared.filters import DEPTH_MAX, TEXT_MAX, keeps

ITEM = {
    "ID": "web", "Status": "running", "Priority": 50, "Stop": False, "Periodic": True, "Datacenters": ["dc1", "eu"],
    "Meta": {"team": "ops", "a.b": "x"}, "Drivers": {"raw_exec": {"Healthy": True}}, "Nothing": None, "Note": "",
}  # fmt: skip


@pytest.mark.parametrize(
    "text",
    [
        'Status == "running"', "Status == running", "Status == `running`", "Status != dead", "Priority == 50",
        "Stop == false", "Periodic", "not Stop", '"dc1" in Datacenters', "dc2 not in Datacenters",
        "Datacenters contains eu", "Datacenters not contains us", "ID contains we", "Meta.team == ops",
        'Meta["a.b"] == x', "team in Meta", "Meta.other is empty", "Drivers.raw_exec.Healthy == true",
        "Nothing is empty", "Note is empty", "Meta is not empty", "Status == dead or Priority == 50",
        "Status == dead and Stop or Periodic", "Status == running and (Stop or Periodic)", "not (Stop or Status == dead)",
        'ID matches "^w"', 'ID not matches "^e"', r'ID matches "^\\w+$"', r'ID matches "^\w+$"', r"ID matches `\pL{3}`",
        'Meta.other not matches ".*"',
    ],
)  # fmt: skip
def test_kept(text):
    """Each of these is true of the item, and its opposite is not."""
    assert keeps(text)(ITEM)
    assert not keeps(f"not ({text})")(ITEM)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("Status ==", "found the end, expected a field or a value"),
        ("Status = running", "cannot read '= running'"),
        ("Status running", "found running, expected =="),
        ("(Status == running", "expected )"),
        ("Status == running Stop", "found Stop, expected and, or, or the end"),
        ("Status is running", "expected empty"),
        ('Stop and ID matches "(?=w)"', "the pattern `(?=w)` is invalid"),
        ("Datacenters not matches x", "matches needs a text, and Datacenters is not one"),
        ("Stauts == running", 'there is no field "Stauts"; there are Datacenters, Drivers'),
        ("(" * (DEPTH_MAX + 2), "nested too deeply"),
        ("not " * (DEPTH_MAX + 2), "nested too deeply"),
        ("a" * (TEXT_MAX + 1), "longer than"),
    ],
)
def test_what_cannot_be_read_is_named(text, problem):
    """
    A wrong expression, and a field that the list does not have, are errors; neither keeps nothing, or all, in silence.
    """
    with pytest.raises(RequestRefused) as refused:
        keeps(text)(ITEM)

    assert problem in str(refused.value)
    assert refused.value.status == 400


def test_patterns_may_work_in_proportion_to_the_list():
    """A simple pattern searches more items than its first allowance pays for; a costly one is refused."""
    simple, costly = keeps('ID matches "^web-[0-9]+-(blue|green)$"'), keeps('ID matches "[ab]*a[ab]{999}c"')
    item = {"ID": "a" * 100}

    assert not any(simple(item) for _ in range(15_000))
    with pytest.raises(RequestRefused, match="needs too much work"):
        any(costly(item) for _ in range(15_000))


def test_pages_count_what_is_kept(agent, ask, body):
    """A page has as many items as were asked for, and the token names one that is kept."""
    nodes = [
        msgspec.structs.replace(msgspec.convert(body("nodes")[0], NodeStub), id=f"{n}", name=f"c{n % 2}")
        for n in range(6)
    ]
    agent.answer(rpc.NODE_LIST, rpc.NodeListResponse(index=83, nodes=nodes))

    answer = ask("GET", "/v1/nodes?filter=Name%3D%3Dc1&per_page=2")

    assert (["1", "3"], "5") == ([node["ID"] for node in answer.json], answer.headers["X-Nomad-Nexttoken"])
