"""Patterns that users write: Go's results, and limits on their work in job files, constraints and datacenters."""

import contextlib
import random
import re

import msgspec
import pytest

from agent.hcl.ast import HclError
from agent.hcl.evaluation import Scope, evaluate
from agent.hcl.parser import parse_expression
from agent.model.canonical import canonicalize
from agent.model.job import Constraint, Job, Task, TaskGroup
from agent.model.node import Node
from agent.model.validation import validate
from agent.scheduler.feasible import in_datacenters, meets
from agent.scheduler.versions import satisfies
from agent.shared.patterns import Matcher, PatternError

BACKTRACKING, ALMOST = "^([a-z0-9]+-?)+$", "ordersservicefrankfurtproductioncanary01_"


def value_of(text):
    return evaluate(parse_expression(text, "f.hcl"), Scope(variables={"long": "ab" * 500}))


@pytest.mark.parametrize(
    ("expected", "text"),
    [
        # Nomad 1.11.3 gives the first four too. It lacks regex and regexall.
        ("-a-b-d-", 'regex_replace("abxd", "x*", "-")'),
        (".é.a.", 'regex_replace("éa", "", ".")'),
        ("a||||$|$.|a||\\1b", r'regex_replace("ab", "(?P<n>a)(c)?", "$${n}|$1x|$2|$9|$|$$.|$0|$01|\\1")'),
        ("a1", 'replace("a1", "/[0-9]/", "x")'),
        ("ab", 'regex("[a-z]+", "12ab")'),
        (["a", None], 'regex("(a)(c)?", "ab")'),
        ([{"n": "1"}, {"n": "2"}], r'regexall("(?P<n>\\d)", "1 2")'),
        (False, f'can(regex("{BACKTRACKING}", "{ALMOST}"))'),
    ],
)
def test_the_functions_of_job_files(expected, text):
    """They follow Go in empty matches and in references to groups."""
    assert expected == value_of(text)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('regex("x", "a")', "matches no part"),
        ('regex("(a)(?P<n>b)", "ab")', "mixes named and unnamed"),
        ('regex("(?=a)", "a")', "the pattern `(?=a)` is invalid"),
        (f'regex("{"a" * 8193}", "a")', "more than 8192 characters"),
        ('regex("' + r"\\pL" * 101 + '", "a")', "100 Unicode classes"),
        ('regex("' + "a{0,1000}" * 20 + '", "a")', "too large once compiled"),
        ('regex_replace(var.long, "", "${var.long}${var.long}")', "a result of more than"),
        ('[for n in range(100) : can(regex("[ab]*a[ab]{999}c", var.long))]', "needs too much work"),
    ],
    ids=lambda text: text[:30],
)
def test_a_pattern_past_a_limit_is_refused(text, message):
    """The work of all calls in a file counts together, and can() does not hide that it is used up."""
    with pytest.raises(HclError, match=re.escape(message)):
        value_of(text)


@pytest.mark.parametrize("seed", range(2))
def test_any_pattern_is_used_or_refused(seed):
    """No other exception escapes, and replacing each match by itself changes nothing."""
    rng = random.Random(seed)
    pieces = [*"ab.*+?|()[]^$é\\\udcff", "(?P<n>", "{2}", r"\b", r"\C", "(?i)"]
    for _ in range(1000):
        pattern, text = "".join(rng.choices(pieces, k=rng.randrange(5))), "".join(rng.choices("abé \udcff", k=6))
        with contextlib.suppress(PatternError):
            assert text == Matcher().replace(pattern, text, "$0", 99), pattern
            assert Matcher().matches(pattern, text) == bool(list(Matcher().find(pattern, text))), pattern


def test_the_scheduler_never_backtracks():
    """Each of these takes hours with a backtracking engine."""
    assert not meets(Constraint(ALMOST, BACKTRACKING, "regexp"), Node(id="n"))
    assert not in_datacenters("a" * 60, ("*a" * 20 + "b",))
    assert not satisfies("1" * 1_000_000 + "!", ">= 1")
    assert not satisfies("1", " " * 1_000_000 + "a b")


@pytest.mark.parametrize(
    ("task", "message"),
    [
        ({"Constraints": [{"LTarget": "${meta.a}", "Operand": "regexp", "RTarget": "(?!x)"}]}, "`(?!x)` is invalid"),
        ({"Affinities": [{"LTarget": "${meta.a}", "Operand": "regexp", "RTarget": r"(a)\1"}]}, "is invalid"),
        ({"Constraints": [{"LTarget": "${meta.a}", "Operand": "regexp", "RTarget": ".{500}"}] * 200}, "too much work"),
    ],
)
def test_a_job_with_an_unusable_pattern_is_refused(task, message):
    """Otherwise it would wait for a node for ever, or keep a scheduler busy."""
    group = TaskGroup(name="g", tasks=[msgspec.convert({"Name": "t", "Driver": "exec", **task}, Task)])

    [problem] = validate(canonicalize(Job(id="j", task_groups=[group])))

    assert message in problem
