"""A short story for each known fault. It is an expected failure until the fault is fixed."""

import pytest

from tests.stories import known_faults
from tests.stories.events import FOREVER, Event, Kind, Setup
from tests.stories.fixed_deliveries import story
from tests.stories.known_faults import KNOWN_FAULTS, known_fault, new_findings
from tests.stories.shrinking import narration
from tests.stories.story import tell

STORIES = {
    known_faults.late_task_updates_look_like_a_recovery: story(
        Event(5, Kind.CRASH, "wiki", FOREVER), Event(60, Kind.CLIENT_LAGS, "wiki", 80), setup=Setup.NOTIFY
    ),
    known_faults.client_that_is_back_is_blamed: story(
        Event(5, Kind.CLIENTS_DIE, "edge-1", 130),
        Event(25, Kind.CRASH, "wiki", 400),
        Event(305, Kind.STATE_LOST, "first", 70),
        setup=Setup.NOTIFY,
    ),
    known_faults.reminder_rings_for_a_job_that_works: story(
        Event(30, Kind.CHECKS_FAIL, "db", 69.9),
        Event(35.7, Kind.CRASH, "cart", 145),
        Event(202.5, Kind.SERVE_STOPS, "first", 56.2),
        Event(252, Kind.CHECKS_FAIL, "api", 137.5),
        Event(410.2, Kind.CRASH, "encoder", 131.1),
        Event(413.3, Kind.QUORUM_LOST, "", 12.7),
        Event(483, Kind.SERVE_STOPS, "first", 82.9),
        Event(611.2, Kind.SERVE_STOPS, "first", 8.9),
        Event(614.5, Kind.QUORUM_LOST, "", 2.1),
        setup=Setup.NOTIFY,
        seed=5103,
    ),
}


class KnownFault(Exception):
    """The only failure that is expected."""


def expected(fault):
    mark = pytest.mark.xfail(reason=fault.__doc__, raises=KnownFault, strict=True)
    return pytest.param(fault, marks=mark, id=fault.__name__)


@pytest.mark.slow
@pytest.mark.parametrize("fault", [expected(fault) for fault in KNOWN_FAULTS])
def test_the_story_keeps_the_promises(fault):
    verdict = tell(STORIES[fault])

    assert [] == [narration(verdict, finding) for finding in new_findings(verdict)]
    for finding in verdict.findings:
        if known_fault(verdict, finding) is fault:
            raise KnownFault(narration(verdict, finding))
