"""The judge of `drill --standalone` finds each fault that it is there for."""

import pytest
from msgspec.structs import replace

from compose.lab.drill.randomized.plan import Abilities, draw
from compose.lab.drill.randomized.record import OPERATORS, Kind, Message, Notice, Record
from compose.lab.drill.randomized.standalone_judge import violations
from compose.lab.drill.randomized.truth import Sight

PAGE = Message(50, OPERATORS, "CRITICAL: web", "It failed.", is_loud=True)
END = Message(90, OPERATORS, "RESOLVED: web", "It is over.")
GOOD = Record(
    seed=1,
    seconds=150,
    jobs=(),
    is_direct=True,
    is_standalone=True,
    messages=(PAGE, END),
    copies=(PAGE, END),
    notices=(Notice(at=50, alert="NomadJobDown"),),
    heartbeats=(5, 60, 115),
)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        ({"messages": (PAGE,)}, ["missed page"]),
        ({"messages": (END, PAGE)}, ["missed page"]),
        ({"messages": (PAGE, PAGE, END)}, ["paged twice"]),
        ({"messages": (replace(PAGE, is_loud=False), END)}, ["missed page"]),
        ({"messages": (PAGE, replace(END, is_loud=True))}, ["false page"]),
        ({"heartbeats": (5, 115)}, ["false page"]),
    ],
)
def test_violations(changes, expected):
    record = replace(GOOD, **changes)

    assert expected == [found.promise.value for found in violations(record, Sight(record))]


def test_the_messages_of_two_incidents_may_arrive_in_any_order():
    other = Message(70, OPERATORS, "CRITICAL: db", "It failed.", is_loud=True)
    notices = (*GOOD.notices, Notice(at=70, alert="NomadJobDown", key="db"))
    record = replace(GOOD, messages=(other, PAGE, END), copies=(PAGE, other, END), notices=notices)

    assert [] == list(violations(record, Sight(record)))


@pytest.mark.parametrize("seed", range(10))
def test_15_minutes_have_kills_a_refusal_and_a_cut(seed):
    kinds = {step.kind for step in draw(seed, 900, Abilities(), is_standalone=True).steps}

    assert {Kind.EXPORTER_KILLED, Kind.RECEIVER_REFUSES, Kind.MONITORING_CUT} <= kinds


@pytest.mark.parametrize(("new", "expected"), [("c1", []), ("c2", ["missed page"])])
def test_only_the_webhook_gets_the_alert_of_a_client_that_the_page_has_named(new, expected):
    page = replace(PAGE, text="Client c1 is lost.\nAlert: NomadJobDown")
    update = replace(page, at=70, text=f"Client c1 is lost.\nNew: {new}\nAlert: NomadJobDown", is_loud=False)
    notices = (*GOOD.notices, Notice(at=70, alert="NomadClientDown"))
    record = replace(GOOD, messages=(page, END), copies=(page, update, END), notices=notices)

    assert expected == [found.promise.value for found in violations(record, Sight(record))]
