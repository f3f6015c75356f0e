"""The check of cascades and of a working day finds each broken promise."""

import pytest
from msgspec.structs import replace

from tests.drill.randomized.cascades import check_story
from tests.drill.randomized.record import (
    OPERATORS,
    Act,
    Cascade,
    Group,
    Job,
    Kind,
    Life,
    Message,
    Notice,
    Record,
    Story,
)
from tests.drill.randomized.story_plans import draw_story

LINK = "\n<http://s/incident?incident=0123abcd|Incident>\nAlert: NomadZoneDown"
FIRST = Message(140, OPERATORS, "CRITICAL: Zone b is down", f"No agent answers.\nAffected: prod/web{LINK}")
LAST = Message(440, OPERATORS, "RESOLVED: Zone b works again", f"It was down for 5 min.{LINK}")
PAGE = Notice(at=140, alert="NomadZoneDown", key="zone")
RIGHT = Record(
    seed=1,
    story=Story.CASCADES,
    seconds=600,
    jobs=(Job(namespace="prod", name="web", groups=(Group(name="g"),)),),
    acts=(Act(kind=Kind.CASCADE, target="b", part="ZONE", began=100, made=100, undoing=180, ended=180),),
    lives=(Life(job="prod/web", group="g", task="t", alloc="a", client="c", start=0, end=101),),
    messages=(FIRST, LAST),
    notices=(PAGE,),
)


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({}, "1 of 1"),
        ({"notices": (PAGE, replace(PAGE, key="job", at=150))}, "0 of 1"),
        ({"messages": (replace(FIRST, title="CRITICAL: Clients are lost"), LAST)}, "0 of 1"),
        ({"messages": (replace(FIRST, title="CRITICAL: Zone c is down"), LAST)}, "wrong cause"),
        ({"messages": (replace(FIRST, title="CRITICAL: Job prod/db is down, and 1 job"), LAST)}, "wrong cause"),
        ({"messages": (replace(FIRST, text=f"prod/web Version 2 has never worked {LINK}"), LAST)}, "wrong cause"),
        ({"messages": (replace(FIRST, text=LINK), LAST)}, "no message names it"),
        ({"messages": (FIRST, *(replace(FIRST, at=at) for at in (200, 260, 320)), LAST)}, "within five minutes"),
        (
            {"messages": (FIRST,), "lives": (*RIGHT.lives, replace(RIGHT.lives[0], start=190, end=600))},
            'not one "resolved"',
        ),
        ({"messages": (replace(FIRST, at=200), replace(LAST, at=500))}, "late"),
        ({"story": Story.WORKING_DAY, "notices": (replace(PAGE, at=9, key="old"), PAGE)}, "new incidents: 1"),
    ],
)
def test_each_broken_promise_is_found(changes, said):
    result = check_story(replace(RIGHT, **changes))

    assert (not changes, True) == (result.is_kept, said in "\n".join(result.lines))


def test_46_minutes_have_every_cause():
    steps = draw_story(Story.CASCADES, 1, 46 * 60).steps

    assert sorted(each.name for each in Cascade) == sorted(each.part for each in steps if each.kind is Kind.CASCADE)
