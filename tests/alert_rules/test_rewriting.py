"""Changes to the text of PromQL keep its meaning."""

import itertools
import random

import promql_parser as pp
import pytest

from alert_rules.rewriting import has_range_below, inlined, widened, without

SHAPES = ("({})", "max by (a) ({})", "({}) > 0", 'label_replace({}, "a", "$1", "b", "(or)")', "topk(1, {})")
OPERATORS = ("or", "and", "unless", "or on (a)", "and on ()", "unless ignoring (a, b)")


def some_expression(rng, depth):
    if depth == 0 or rng.random() < 0.15:
        return rng.choice(["a", "b", 'c{x="and"}', 'ALERTS{x="y", or="z"}', "max_over_time(ALERTS[1m])"])
    if rng.random() < 0.3:
        return rng.choice(SHAPES).format(some_expression(rng, depth - 1))
    return f"{some_expression(rng, depth - 1)}\n {rng.choice(OPERATORS)} {some_expression(rng, depth - 1)}"


def source(tree, present):
    """Return the series whose value *tree* yields if only those in *present* exist; empty if it yields nothing."""
    match tree:
        case pp.VectorSelector():
            return tree.name if tree.name in present else ""
        case pp.MatrixSelector():
            return source(tree.vector_selector, present)
        case pp.Call():
            return source(tree.args[0], present)
        case pp.BinaryExpr() if str(tree.op) == ">":
            return source(tree.lhs, present)
        case pp.BinaryExpr():
            left, right = source(tree.lhs, present), source(tree.rhs, present)
            return {"or": left or right, "and": right and left, "unless": "" if right else left}[str(tree.op)]
    return source(tree.expr, present)


@pytest.mark.parametrize("seed", range(4))
def test_an_expression_without_a_series_yields_what_it_did_while_that_was_absent(seed):
    """Random expressions are compared for every choice of the other series."""
    rng = random.Random(seed)
    for expr in (some_expression(rng, 4) for _ in range(100)):
        rest = without(expr, ["ALERTS"])

        assert "ALERTS" not in rest
        for present in itertools.product(("a", ""), ("b", ""), ("c", "")):
            assert source(pp.parse(expr), present) == (rest and source(pp.parse(rest), present)), expr


def test_the_absence_of_a_removed_series_is_refused():
    """Dropping that condition would invert it."""
    with pytest.raises(ValueError, match="always true without ALERTS"):
        without("a and absent(ALERTS)", ["ALERTS"])


def test_only_plain_reads_of_recorded_series_are_inlined():
    """A range or an offset needs stored samples, and a series that reads itself ends the recursion."""
    recorded = {"x:a": "x:b or x:a", "x:b": "up + 1"}

    assert "2 * ((up + 1) or x:a) + x:b offset 1m" == inlined("2 * x:a + x:b offset 1m", recorded)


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
