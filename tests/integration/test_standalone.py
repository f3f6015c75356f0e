"""`outrider serve --notify` finds the servers of a running cluster, and pages without any other program."""

import os
import subprocess
import time
import uuid
from contextlib import contextmanager

import pytest
import requests

from compose.lab.local.settings import default_agent_command
from compose.lab.local.tls import api_of, credential_flags
from tests.drill.randomized.phone import Phone, serve_options
from tests.harness.cluster import local_settings, watched
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]


@contextmanager
def serving(folder, settings, options):
    api = api_of(settings, settings.server_agents[0], 5.0)
    variables = {"NOMAD_ADDR": api.address, "NOMAD_TOKEN": api.token, "STATE_DIRECTORY": str(folder / "state")}
    command = [*default_agent_command(), "serve", "--log-level=DEBUG", *credential_flags(settings), *options]
    with (
        (folder / "log").open("a") as log,
        subprocess.Popen(command, cwd=folder, env=os.environ | variables, stderr=log) as serve,
    ):
        try:
            yield
        finally:
            serve.kill()


def page(port, path):
    try:
        return requests.get(f"http://127.0.0.1:{port}{path}", timeout=20).text
    except requests.ConnectionError:
        return ""


@pytest.mark.parametrize("nomad", [newest_nomad(), pytest.param(None, marks=pytest.mark.proof)], ids=["nomad", "agent"])
def test_a_refused_page_survives_a_kill_and_a_start_without_nomad_addr(tmp_path, nomad):
    """With ACLs and TLS. The server of NOMAD_ADDR is among the dead."""
    secured = {"tls": True, "acl_token": str(uuid.uuid4()), "raft_multiplier": 3}
    settings = local_settings(tmp_path / "cluster", clients=0, nomad=nomad, has_watchers=False, **secured)
    port, phone_port = free_ports(2)
    options = [f"--listen=127.0.0.1:{port}", *serve_options(phone_port)]
    phone = Phone(phone_port, time.monotonic)
    with watched(settings) as cluster, phone.running():
        with phone.refusing(), serving(tmp_path, settings, options):
            wait_until(lambda: phone.heartbeats and page(port, "/healthz") == "ok\n", 60, "serve watches")
            cluster.kill("server-1")
            cluster.kill("server-2")
            wait_until(lambda: "ntfy (URL 1) has been failing" in page(port, "/healthz"), 60, "the refusal shows")
            shown = page(port, "/")
        with serving(tmp_path, settings, options):
            wait_until(lambda: phone.messages, 60, "the stored page")
            cluster.start()
            wait_until(lambda: phone.messages[1:], 120, "its end")

    assert [
        ("CRITICAL: Quorum lost: 2 of 3 servers are down", True),
        ("RESOLVED: Nomad has a leader again", False),
    ] == [(each.title, each.is_loud) for each in phone.messages]
    assert "ntfy (URL 1) has been failing" in shown
    stored = "".join(file.read_text() for file in (tmp_path / "state").glob("*.json"))
    assert f"127.0.0.1:{phone_port}" not in shown + stored + (tmp_path / "log").read_text()
