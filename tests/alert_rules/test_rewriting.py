"""Changes to the text of PromQL keep its meaning."""

import pytest

from alert_rules.queries.rewriting import has_range_below, widened


@pytest.mark.parametrize(
    ("expr", "wide"),
    [
        ('sum(irate(a{b="[1s]"}[22500ms] offset 5s))', 'sum(irate(a{b="[1s]"}[2m] offset 5s))'),
        ("last_over_time(a[1h])", None),
        ("increase(a[1m])", None),
        ("last_over_time(recorded:a[1m])", None),
        ("sum_over_time(abs(last_over_time(a[12s]))[10m:5s])", None),
    ],
)
def test_a_range_is_widened_only_where_its_length_has_no_meaning(expr, wide):
    """A count would grow with its range, and the steps of a subquery would overlap."""
    assert (wide or expr) == widened(expr, 120)


def test_a_short_count_is_found():
    """It cannot be widened, so its alert has to outlast a gap."""
    assert [True, False] == [has_range_below(f"changes(a[{each}]) > 0", 120) for each in ("1m", "5m")]
