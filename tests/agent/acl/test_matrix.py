"""Every route is asked without a token, with one that lacks the right, and with one that has just that right."""

import json
import random
import re
from types import SimpleNamespace

import pytest

from agent.acl.rules import RULES
from agent.endpoints.guard import guarded
from agent.http.server import ROUTES
from agent.rpc.methods import Access, Method, Request, Response
from agent.rpc.service import EVERY_METHOD
from tests.agent.acl.matrix import ANSWERS, OTHERS, REQUESTS, TOKENS, answers
from tests.agent.jobs.stage import stage


def test_every_route_is_in_the_matrix():
    """A new route needs a line in requests.txt, and then `make acl-matrix`."""
    patterns = {
        route.path: re.sub(r"\{\w+(?::([^}]*))?\}", lambda found: f"({found[1] or '[^/]+'})", route.path)
        for route in ROUTES
    }
    asked = set()
    for line in REQUESTS:
        method, path = re.split("[ ?]", line.replace("EXEC", "GET"))[:2]
        asked.add(
            (
                method,
                path if path in patterns else next(each for each in patterns if re.fullmatch(patterns[each], path)),
            )
        )

    built = {
        (method.replace("POST", "PUT"), route.path)
        for route in ROUTES
        for method, handler in route.handlers.items()
        if not handler.__qualname__.startswith("not_built.")
    }
    assert set() == built - asked
    assert REQUESTS == list(json.loads(ANSWERS.read_text()))


def test_every_procedure_has_a_rule():
    """A server with a procedure that lacks one does not start."""
    assert set(EVERY_METHOD) == {method.name for method in RULES}
    with pytest.raises(AssertionError, match=r"needs a rule for Job\.New"):
        guarded(SimpleNamespace(), {Method("Job.New", Request, Response, Access.READ): None})


@pytest.mark.slow
def test_each_token_gets_the_recorded_answer():
    """For each kind of answer the first token is asked, which has a single capability where one suffices, and another."""
    rng, expected = random.Random(1), {}
    for line, groups in json.loads(ANSWERS.read_text()).items():
        named = {name: answer for answer, names in groups.items() for name in names.split()}
        by_token = {name: named.get(name, named[OTHERS]) for name in TOKENS}
        alike = [[name for name in TOKENS if by_token[name] == answer] for answer in groups]
        sample = ["none", "unknown", *(name for names in alike for name in (names[0], rng.choice(names)))]
        expected[line] = {name: by_token[name] for name in sample}

    with stage(acl=True) as agent:
        assert expected == answers(agent, expected)
        assert "Traceback" not in agent.text()
