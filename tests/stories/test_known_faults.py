"""A short story for each known fault. It is an expected failure until the fault is fixed."""

import pytest

from tests.stories import fixed_faults, known_faults
from tests.stories.events import FOREVER, Event, Kind, Setup
from tests.stories.fixed_deliveries import story
from tests.stories.known_faults import KNOWN_FAULTS, known_fault, new_findings
from tests.stories.shrinking import narration
from tests.stories.story import tell

STORIES = {
    known_faults.late_task_updates_look_like_a_recovery: story(
        Event(5, Kind.CRASH, "wiki", FOREVER), Event(60, Kind.CLIENT_LAGS, "wiki", 80), setup=Setup.NOTIFY
    ),
    known_faults.client_that_is_back_is_blamed: fixed_faults.STORIES["inhibited_client_repeats_the_page_that_names_it"],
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
