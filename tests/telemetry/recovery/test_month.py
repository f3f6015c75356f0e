"""The first days of `make month`: long enough for a record to expire, but too short to judge growth."""

import pytest

from tests.telemetry.recovery.month import Day, deep_size, expect_level, live


@pytest.mark.slow
def test_no_record_is_stuck_in_three_days():
    live(seed=1, days=3)


@pytest.mark.parametrize(("state", "memory", "grown"), [(500, 0, "state_bytes"), (0, 5_000, "memory_bytes")])
def test_steady_growth_fails_the_month(state, memory, grown):
    days = [Day(number, number, 0, 20_000 + state * number, 200_000 + memory * number) for number in range(1, 31)]

    with pytest.raises(AssertionError, match=grown):
        expect_level(days)


def test_deep_size_counts_keys_and_values():
    assert 2_000 < deep_size({"k" * 1_000: ["v" * 1_000]})
