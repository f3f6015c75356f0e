"""PromQL in the layout of the rule file."""

import random

import promql_parser as pp
import pytest
from hypothesis import given
from hypothesis import strategies as st

from alert_rules.queries.parsing import parse
from alert_rules.queries.printing import printed
from alert_rules.queries.tree import (
    Matcher,
    Selector,
)
from alert_rules.rule_set import rule_set
from tests.alert_rules.timeline import settings

_OPERATORS = ("or", "and on (a)", "unless ignoring ()", ">", "== bool", "+", "-", "* on (a) group_left ()", "/", "^")
_LEAVES = (
    "a",
    'a_long_name_of_a_metric{b=~"c|d"} offset 1m',
    "rate(a[2s400ms])",
    "vector(time())",
    "a @ end() offset -5s",
    "(-2) ^ a",
    "(a * 1e-07)",
)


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
        text = printed(parse(expr))

        assert meaning(pp.parse(expr)) == meaning(pp.parse(text)), f"seed {seed}: {expr}"
        assert parse(expr) == parse(text) == parse(str(parse(expr))), f"seed {seed}"
        assert all((len(line) - len(line.lstrip())) % 2 == 0 for line in text.splitlines()), f"seed {seed}"


def test_each_operand_of_a_set_operator_begins_a_line():
    """Needless parentheses go, and those that show the precedence of `and` come."""
    text = printed(parse("((a) > 1 and b unless on (x) (c or d)) or sum by(x)(e)"))

    assert "(\n  a > 1\n  and b\n  unless on (x) (\n    c\n    or d\n  )\n)\nor sum by (x) (e)" == text


@given(st.text(), st.sampled_from(["job", "service.name"]))
def test_any_value_of_a_matcher_survives(value, label):
    """Quotes, backslashes and control characters too."""
    selector = Selector("up", (Matcher(label, "=", value),))

    assert selector == parse(str(selector))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (r"up{job=~`\d+ or`}", r'up{job=~"\\d+ or"}'),
        ("up{z='`\"',a='#`'} # it's", r'up{z="`\"", a="#`"}'),
        ('rate(a{b="$__range"}[$__rate_interval] offset $__interval)[$__range:]', None),
        ("a{b=~`${job:regex}(/.+)?`}", None),
    ],
)
def test_quotes_comments_and_grafanas_durations_are_read(text, expected):
    """Strings get double quotes, unless Grafana puts a pattern into them."""
    assert (expected or text) == str(parse(text))


@pytest.mark.parametrize("text", ['a{b="1" or c="2"}', "a + fill (0) b"])
def test_syntax_that_the_tree_would_lose_is_refused(text):
    """Printing it would give another query."""
    with pytest.raises(ValueError, match="does not support"):
        parse(text)
