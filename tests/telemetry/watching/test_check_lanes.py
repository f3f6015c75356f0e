"""How many threads read Nomad's checks."""

import pytest

from telemetry.watching.polling.check_readers import LANES, lanes_needed


@pytest.mark.parametrize(
    ("done", "left", "seconds", "expected"),
    [
        (150, 90, 0.75, 1),
        (40, 200, 0.75, 3),
        (5, 235, 0.75, LANES),
        (0, 1, 0.75, LANES),
        (99, 1, 0.2, LANES),
        (0, 0, 0.75, 1),
    ],
    ids=["in time", "slow", "very slow", "a client hangs", "nearly too late", "nothing is left"],
)
def test_threads_join_only_if_the_reads_would_be_late(done, left, seconds, expected):
    assert expected == lanes_needed(1, done=done, left=left, seconds=seconds)
