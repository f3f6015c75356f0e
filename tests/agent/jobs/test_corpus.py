"""Every job file of the corpus has the result that it has on a real Nomad."""

import contextlib
import json

import pytest

from tests.agent.jobs.runs import CORPUS, RECORDED, started
from tests.agent.jobs.stage import stage
from tests.harness.waiting import wait_until
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

EXPECTED = json.loads(RECORDED.read_text())


@pytest.fixture(scope="module", params=["outrider", pytest.param("nomad", marks=pytest.mark.proof)])
def runs(request):
    """All files, run side by side. The run on a real Nomad checks the recording."""
    nomad = (newest_nomad() or pytest.skip("`make nomad` fetches a Nomad")) if request.param == "nomad" else None
    with stage(nomad) as agent:
        yield started(agent)
        assert "Traceback" not in agent.text() + agent.errors()


@pytest.mark.parametrize("name", CORPUS)
def test_a_file_has_the_recorded_result(runs, name):
    """The stored job, its deployments and services, and each allocation's states, exit codes, logs and ports."""
    if name not in runs:
        pytest.skip("its driver does not work here")
    run = runs[name].result()
    with contextlib.suppress(AssertionError):
        wait_until(lambda: run.result() == EXPECTED[name], 60, "the last reports")

    assert EXPECTED[name] == run.result()
