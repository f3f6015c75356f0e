"""A short story for each known fault. It is an expected failure until the fault is fixed."""

import pytest

from tests.stories.known_faults import KNOWN_FAULTS, known_fault, new_findings
from tests.stories.shrinking import narration
from tests.stories.story import tell

STORIES = {}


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
