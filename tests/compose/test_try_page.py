"""The commands of docs/start/try.md, on local processes. test_compose_up.py runs them in containers."""

import os
import re

import pytest
from click.testing import CliRunner

from compose.commands.local import down_command
from compose.lab.local.settings import LOCAL_FOLDER
from tests.compose.try_page import CONTAINERS, LOCAL, OUTCOMES, Shell, commands_of
from tests.conftest import ROOT
from tests.harness.cluster import local_settings


def test_the_page_has_every_command_that_is_tested_or_in_the_guide():
    guide = (ROOT / "compose/after-up.txt").read_text("utf-8").replace("docker compose exec demo ", "")
    printed = re.findall(r"^  ((?:docker|outrider) .+)", guide, re.MULTILINE)

    assert set() < set(printed) <= set(commands_of(CONTAINERS))
    assert set(OUTCOMES) <= {*commands_of(CONTAINERS), *commands_of(LOCAL)}


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.usefixtures("prometheus_tools")
def test_every_command_does_what_the_page_says(tmp_path):
    (tmp_path / ".outrider").mkdir()
    for name in ("Makefile", "tests", ".venv", ".outrider/tools"):
        (tmp_path / name).symlink_to(ROOT / name)
    ports = local_settings(tmp_path, serve=True)
    options = (
        f"--port-base {ports.port_base} --prometheus-port {ports.prometheus_port} --exporter-port {ports.exporter_port}"
        f" --alertmanager-port {ports.alertmanager_port} --receiver-port {ports.receiver_port}"
    )
    # An empty RUNS keeps make from installing into the virtual environment of the running tests.
    environment = os.environ | {"ARGS": options, "MAKEFLAGS": "RUNS="}
    shell = Shell(tmp_path, environment, server_port=ports.port_base, receiver_port=ports.receiver_port)
    try:
        shell.follow(LOCAL)
    finally:
        CliRunner().invoke(down_command, ["--dir", str(tmp_path / LOCAL_FOLDER)])

    # A job that is broken before it has worked does not page.
    assert "The deployment has not finished" not in shell.first_outputs["outrider why shop"]
