"""Windows: exact while values are few, within 1 % when they are many, and forgotten in time."""

import math
import random
import statistics

import pytest

from telemetry.shared.windows import INTERVAL_WINDOWS, VALUES_MAX, Sketch, Tally, merged, quantiles


def sketch(index, values, fold_every=VALUES_MAX):
    made = Sketch(index)
    for value in values:
        made.values.append(value)
        made.settled = len(made.values)
        if made.settled >= fold_every:
            made.fold()
    return made


def test_few_values_give_exact_quantiles_and_none_gives_nan():
    """Below 128 values the quantiles are values that were observed; empty and outdated windows have none."""
    windows = [sketch(7, [3.25, 1.125]), sketch(8, [2.5, 40.0]), sketch(20, [])]

    assert (2.5, 40.0, 40.0) == quantiles(windows, 8)
    assert (2.5, 40.0, 40.0) == quantiles(windows, 6 + INTERVAL_WINDOWS)
    assert all(math.isnan(value) for value in quantiles(windows, 8 + INTERVAL_WINDOWS))


def test_zero_and_negative_values_share_a_bucket():
    """Values without a logarithm are counted below all others and shown as the least of them."""
    windows = [sketch(0, [0.0, -2.0, 0.0, 10.0], fold_every=1)]

    median, _, highest = quantiles(windows, 0)

    assert -2.0 == median
    assert 10.0 == highest


def test_merging_gives_the_figures_of_all_values():
    """
    Count, sum, extremes and standard deviation are those of every value in the range, folded or not; a single value has no
    spread, and rounding never makes it negative.
    """
    rng = random.Random(1)
    lists = [[rng.uniform(-5, 5) for _ in range(200)] for _ in range(3)]
    windows = [sketch(index, values) for index, values in enumerate(lists)]
    inside = lists[1] + lists[2]

    tally = merged(windows, 1, 2)

    assert (400, min(inside), max(inside)) == (tally.count, tally.low, tally.high)
    assert pytest.approx(sum(inside)) == tally.total
    assert pytest.approx(statistics.stdev(inside)) == tally.stddev
    assert merged(windows, 3, 9) is None
    for values in ([0.1], [0.1] * 10):
        tally = Tally(0)
        tally.work_in(values)
        assert pytest.approx(0.0, abs=1e-8) == tally.stddev
