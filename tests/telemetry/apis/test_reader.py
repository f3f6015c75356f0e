"""Which agent the reader of a region asks, and what it makes of bad answers."""

import pytest

from telemetry.apis.nomad_api import ApiError, ApiMalformed, ApiSettings
from telemetry.nomad.bodies import Node
from telemetry.nomad.reader import Reader
from tests.compose.check.fakes import Answer, serving

DEAD = "http://127.0.0.1:1"


def reader(*urls):
    return Reader(*(ApiSettings(address=url) for url in urls))


def test_it_stays_with_the_first_agent_that_answers():
    """Go writes an empty list as null."""
    with serving({"/v1/nodes": Answer("null")}) as url:
        nomad = reader(DEAD, url)

        assert ([], url, [DEAD]) == (nomad.get("/v1/nodes", list[Node]), nomad.api.address, list(nomad.passed_over))


@pytest.mark.parametrize(
    ("answer", "error"),
    [(Answer("Permission denied", 403), ApiError), (Answer("<html>"), ApiMalformed), (Answer("[1]"), ApiMalformed)],
)
def test_a_bad_answer_is_an_error_and_no_other_agent_is_asked(answer, error):
    """A token that one server refuses goes nowhere else."""
    with serving({"/v1/nodes": answer}) as bad, serving({"/v1/nodes": Answer("[]")}) as good, pytest.raises(error):
        reader(bad, good).get("/v1/nodes", list[Node])
