"""The proof of the busy cluster fails for a missing message, and for noise."""

import pytest

from tests.drill.randomized.record import OPERATORS, Message
from tests.integration.busy.verdict import UNWANTED_MAX, Outage, problems

OUTAGE = Outage("api", "CRITICAL: api is down", began=100, repaired=200, within=50)
PAGE = (140, "CRITICAL: api is down")
END = (240, "RESOLVED: api works again")
NOISE = [(300, "WARNING: build-* has a failed run")] * UNWANTED_MAX


@pytest.mark.parametrize(
    ("received", "expected"),
    [
        ([PAGE, END, *NOISE], []),
        ([END], ['no "CRITICAL: api is down" within 50 s']),
        ([(151, PAGE[1]), END], ['no "CRITICAL: api is down" within 50 s']),
        ([PAGE], ["api was not resolved within 100 s"]),
        ([PAGE, (301, END[1])], ["api was not resolved within 100 s"]),
        ([PAGE, (199, END[1])], ["api was resolved before its repair"]),
        ([PAGE, PAGE, END], ['an unwanted page: "CRITICAL: api is down"']),
        ([PAGE, END, (250, "CRITICAL: worker is down")], ['an unwanted page: "CRITICAL: worker is down"']),
        ([PAGE, END, *NOISE, NOISE[0]], ["4 unwanted messages, and at most 3 are allowed"]),
    ],
)
def test_each_broken_promise_is_a_problem(received, expected):
    messages = [Message(at, OPERATORS, title, "", is_loud=title.startswith("CRITICAL")) for at, title in received]

    assert expected == problems([OUTAGE], messages)
