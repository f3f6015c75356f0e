"""A few minutes of the random drill on a real Nomad."""

import re

import msgspec
import psutil
import pytest
from click.testing import CliRunner

from compose.lab.local.cluster import tasks_below
from tests.drill.command import drill_command
from tests.drill.ports import BLOCK
from tests.drill.randomized.judgement import judge
from tests.drill.randomized.record import Record
from tests.figures import record
from tests.harness.ports import free_ports
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

SEED = 8
"""Ten jobs break early enough to page, and a zone dies."""


def test_three_random_minutes_keep_the_promises(tmp_path, prometheus_tools):
    """Outages page, no promise is broken, and no process is left."""
    nomad = newest_nomad()
    if nomad is None:
        pytest.skip("there is no real Nomad here: `make nomad` fetches one")
    options = {"random": SEED, "minutes": 3, "nomad": nomad, "out": tmp_path, "tools": prometheus_tools}
    arguments = [f"--{name}={value}" for name, value in options.items()]

    result = CliRunner().invoke(
        drill_command, [*arguments, f"--port-base={free_ports(2 * BLOCK)[0]}"], catch_exceptions=False
    )

    file = tmp_path / f"random-{SEED}/record.json"
    assert file.exists(), result.output
    drill = msgspec.json.decode(file.read_bytes(), type=Record)
    judgement = judge(drill)
    assert [] == list(judgement.violations), result.output
    assert judgement.passes(drill), result.output
    assert 0 == result.exit_code, result.output
    assert re.search(r"^ran: Prometheus \d\S+, Alertmanager \d", result.output, re.MULTILINE), result.output
    assert [] == tasks_below(tmp_path)
    assert [] == [each for each in psutil.process_iter(["cmdline"]) if f"{tmp_path}/" in str(each.info["cmdline"])]
    record("random_drill.pages", judgement.pages, "pages")
