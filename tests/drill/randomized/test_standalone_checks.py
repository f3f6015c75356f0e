"""The checks of `drill --standalone` find each fault that they are there for."""

import pytest
from msgspec.structs import replace

from tests.drill.judge.violations import Breach
from tests.drill.randomized.judgement import judge
from tests.drill.randomized.plan import Abilities, draw
from tests.drill.randomized.record import OPERATORS, Act, Kind, Message, Notice, Record
from tests.drill.randomized.standalone_checks import findings
from tests.drill.randomized.truth import Sight

PAGE = Message(50, OPERATORS, "CRITICAL: web", "It failed.", is_loud=True)
END = Message(90, OPERATORS, "RESOLVED: web", "It is over.")
GOOD = Record(
    seed=1,
    seconds=150,
    jobs=(),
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
        ({"messages": (PAGE,)}, ["wrong delivery"]),
        ({"messages": (END, PAGE)}, ["wrong delivery"]),
        ({"copies": (PAGE, PAGE, END)}, ["update without news"]),
        ({"messages": (replace(PAGE, is_loud=False), END)}, ["wrong delivery"]),
        ({"messages": (PAGE, replace(END, is_loud=True))}, ["wrong delivery"]),
        ({"heartbeats": (5, 115)}, ["wrong delivery"]),
    ],
)
def test_each_violation_is_found(changes, expected):
    record = replace(GOOD, **changes)

    assert expected == [found.kind.value for found in findings(record, Sight(record))]


@pytest.mark.parametrize(("killed_at", "is_repeat"), [(50.5, False), (55, True)])
def test_a_message_may_come_twice_only_if_serve_was_killed_before_the_answer(killed_at, is_repeat):
    page = replace(PAGE, text="It failed.\nAlert: NomadZoneDown")
    kill = Act(kind=Kind.EXPORTER_KILLED, began=killed_at, made=killed_at, undoing=58, ended=58)
    record = replace(GOOD, messages=(page, replace(page, at=60)), acts=(kill,))

    assert is_repeat == any(found.kind is Breach.NO_NEWS for found in judge(record).violations)


def test_the_messages_of_two_incidents_may_arrive_in_any_order():
    other = Message(70, OPERATORS, "CRITICAL: db", "It failed.", is_loud=True)
    notices = (*GOOD.notices, Notice(at=70, alert="NomadJobDown", key="db"))
    record = replace(GOOD, messages=(other, PAGE, END), copies=(PAGE, other, END), notices=notices)

    assert [] == list(findings(record, Sight(record)))


@pytest.mark.parametrize("seed", range(10))
def test_15_minutes_have_kills_a_refusal_and_a_cut(seed):
    kinds = {step.kind for step in draw(seed, 900, Abilities(), is_standalone=True).steps}

    assert {Kind.EXPORTER_KILLED, Kind.RECEIVER_REFUSES, Kind.MONITORING_CUT} <= kinds


@pytest.mark.parametrize(("new", "expected"), [("c1", []), ("c2", ["wrong delivery"])])
def test_only_the_webhook_gets_the_alert_of_a_client_that_the_page_has_named(new, expected):
    page = replace(PAGE, text="Client c1 is lost.\nAlert: NomadJobDown")
    update = replace(page, at=70, text=f"Client c1 is lost.\nNew: {new}\nAlert: NomadJobDown", is_loud=False)
    notices = (*GOOD.notices, Notice(at=70, alert="NomadClientDown"))
    record = replace(GOOD, messages=(page, END), copies=(page, update, END), notices=notices)

    assert expected == [found.kind.value for found in findings(record, Sight(record))]
