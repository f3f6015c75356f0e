"""PromQL in the layout of the rule file."""

import random

import promql_parser as pp
import pytest

from alert_rules.queries.printing import printed
from alert_rules.rule_set import rule_set
from tests.alert_rules.timeline import settings

_OPERATORS = ("or", "and on (a)", "unless ignoring ()", ">", "== bool", "+", "-", "* on (a) group_left ()", "/", "^")
_LEAVES = ("a", 'a_long_name_of_a_metric{b=~"c|d"} offset 1m', "rate(a[2s400ms])", "vector(time())", "(a * 1e-07)")


def meaning(tree):
    """Return the parsed *tree* without its parentheses."""
    match tree:
        case pp.ParenExpr():
            return meaning(tree.expr)
        case pp.BinaryExpr():
            modifier = tree.modifier
            matching = modifier and modifier.matching and (str(modifier.matching.type), modifier.matching.labels)
            how = modifier and (str(modifier.card), modifier.group_labels, modifier.return_bool, matching)
            return (str(tree.op), how, meaning(tree.lhs), meaning(tree.rhs))
        case pp.AggregateExpr():
            by = tree.modifier and (str(tree.modifier.type), tree.modifier.labels)
            return (str(tree.op), by, tree.param and meaning(tree.param), meaning(tree.expr))
        case pp.Call():
            return (tree.func.name, *map(meaning, tree.args))
        case pp.UnaryExpr():
            return ("-", meaning(tree.expr))
        case pp.SubqueryExpr():
            return (tree.range, tree.step, tree.offset, meaning(tree.expr))
        case pp.MatrixSelector():
            return (tree.range, meaning(tree.vector_selector))
        case _:
            return (str(tree), getattr(tree, "offset", None))


def drawn(rng, depth):
    if not depth:
        return rng.choice(_LEAVES)
    one, other = (drawn(rng, rng.randrange(depth)) for _ in range(2))
    forms = (
        *(f"{left} {rng.choice(_OPERATORS)} {right}" for left in (one, f"({one})") for right in (other, f"({other})")),
        f"-({one})",
        f"topk by (a) (2, {one})",
        f"sum without () ({one})",
        f"max_over_time(({one})[5m:5s] offset 1h)",
        f'label_replace({one}, "a", "$1", "", "(.+)")',
    )
    return rng.choice(forms)


def test_printing_keeps_the_meaning_and_indents_evenly():
    """For every shipped rule and for random expressions. Printing again changes nothing."""
    seed = random.randrange(2**32)
    rng, rules = random.Random(seed), rule_set(settings())

    for expr in [*(rule.expr for rule in (*rules.recording, *rules.alerts)), *(drawn(rng, 6) for _ in range(300))]:
        text = printed(expr)

        assert meaning(pp.parse(expr)) == meaning(pp.parse(text)), f"seed {seed}: {expr}"
        assert text == printed(text), f"seed {seed}"
        assert all((len(line) - len(line.lstrip())) % 2 == 0 for line in text.splitlines()), f"seed {seed}"


def test_each_operand_of_a_set_operator_begins_a_line():
    """Needless parentheses go, and those that show the precedence of `and` come."""
    text = printed("((a) > 1 and b unless on (x) (c or d)) or sum by(x)(e)")

    assert "(\n  a > 1\n  and b\n  unless on (x) (\n    c\n    or d\n  )\n)\nor sum by (x) (e)" == text


@pytest.mark.parametrize("selector", [r'up{job=~"a\\.b|\"}", z="1", a="ä"}', "up{job='{\"'}", "up{job=~`\\d+ or`}"])
def test_an_operators_matchers_stay_as_written(selector):
    """Escapes, quotes and the order of the matchers."""
    assert f"{selector} == 0" == printed(f"({selector})==0")
