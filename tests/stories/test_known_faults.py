"""A short story for each known fault. It is an expected failure until the fault is fixed."""

import pytest

from tests.stories import known_faults
from tests.stories.events import Event, Kind, Plan, Routes, Setup
from tests.stories.known_faults import KNOWN_FAULTS, known_fault, new_findings
from tests.stories.shrinking import narration
from tests.stories.story import tell

STORIES = {
    known_faults.late_page_that_is_inhibited_at_once_ends_a_turn_later: Plan(
        200585,
        Setup.TWO_SERVES,
        (
            Event(30.9, Kind.LEADER_DIES, "", 75.2),
            Event(358.6, Kind.ALERTMANAGER_CRASHES, "", 169.1),
            Event(470.5, Kind.QUORUM_LOST, "", 89.4),
            Event(851.7, Kind.LEADER_DIES, "", 20),
            Event(854.5, Kind.SERVER_DIES, "server-3", 6.6),
        ),
        Routes.OWN,
    ),
    known_faults.lost_state_splits_a_shared_incident: Plan(
        300153,
        Setup.NOTIFY,
        (
            Event(24.7, Kind.CRASH, "wiki", 60),
            Event(30, Kind.CLIENTS_DIE, "edge-1", 292.1),
            Event(51.4, Kind.CRASH, "mail", 564.7),
            Event(59.3, Kind.CRASH, "wiki", 556.8),
            Event(575.2, Kind.STATE_LOST, "first", 5.1),
        ),
    ),
    known_faults.job_that_ends_as_it_joins_is_called_over_twice: Plan(
        300314,
        Setup.TWO_SERVES,
        (
            Event(40.5, Kind.CRASH, "search", 130.1),
            Event(55.3, Kind.CRASH, "wiki", 135.3),
            Event(58.1, Kind.CRASH, "gate", 160.6),
            Event(120.9, Kind.STOP, "wiki", 239),
            Event(123.3, Kind.SERVE_CRASHES, "first", 60.1),
            Event(243.6, Kind.CRASH, "web", 78.2),
            Event(244.3, Kind.CHECKS_FAIL, "gate", 79.7),
            Event(248.1, Kind.CRASH, "encoder", 51.1),
            Event(253, Kind.CRASH, "resizer", 106.9),
            Event(287.9, Kind.STOP, "encoder", 72),
        ),
        Routes.GENERATED,
    ),
    known_faults.update_lists_a_job_as_over_and_failing_again: Plan(
        300440,
        Setup.TWO_SERVES,
        (
            Event(45.8, Kind.CRASH, "wiki", 462.4),
            Event(54.6, Kind.CHECKS_FAIL, "gate", 659.7),
            Event(156.1, Kind.CRASH, "db", 297.5),
            Event(399.7, Kind.CRASH, "admin", 197.3),
            Event(406.7, Kind.CRASH, "billing", 307.6),
            Event(635.8, Kind.ALERTMANAGER_STOPS, "", 3.4),
            Event(636.1, Kind.CHECKS_FAIL, "admin", 78.2),
        ),
        Routes.OWN_FOR_TEAM,
    ),
    known_faults.restart_just_after_an_end_repeats_the_update: Plan(
        300181,
        Setup.ONE_SERVE,
        (
            Event(36.4, Kind.CHECKS_FAIL, "gate", 197.9),
            Event(40.4, Kind.CRASH, "wiki", 526.3),
            Event(42.8, Kind.CRASH, "mail", 252.4),
            Event(393.4, Kind.ALERTMANAGER_CRASHES, "", 57.7),
        ),
        Routes.OWN_FOR_TEAM,
    ),
    known_faults.crash_loses_the_end_of_a_rule: Plan(
        300643,
        Setup.ONE_SERVE,
        (
            Event(73.9, Kind.SERVE_STOPS, "first", 126.6),
            Event(181.9, Kind.QUORUM_LOST, "", 87.5),
            Event(408.6, Kind.ALERTMANAGER_CRASHES, "", 86.5),
        ),
        Routes.OWN,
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
