"""What an agent leaves out of its start, and loads on first use."""

import os
import re
import ssl
import subprocess
import sys
import threading
import tomllib
from http.server import BaseHTTPRequestHandler, HTTPServer
from importlib.metadata import packages_distributions
from pathlib import Path

import pytest

from tests.certificates import Authority, plain_context


class Healthy(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(204)
        self.end_headers()


def output_of(code, **env):
    return subprocess.check_output([sys.executable, "-c", code], env=os.environ | env, text=True).split()


@pytest.mark.slow
def test_a_server_and_a_client_load_no_library_for_jwts_or_yaml():
    """These libraries would take a tenth of the start."""
    loaded = output_of("import sys, agent.process.process, agent.wiring.server, agent.client.node; print(*sys.modules)")

    assert set() == {"jwt", "yaml", "cryptography.x509"}.intersection(loaded)


def test_an_https_check_trusts_the_systems_certificates(tmp_path):
    """Also though aiohttp was imported without them, as `outrider agent` does. It trusts no other CA."""
    authority, other = Authority(tmp_path), Authority(tmp_path, "other")
    context = plain_context(authority.certificate("server"), server_side=True)
    context.verify_mode = ssl.CERT_NONE
    with HTTPServer(("127.0.0.1", 0), Healthy) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        code = f"""
import asyncio
from agent.tls import system
with system.not_loaded():
    from agent.client.services import probe
from agent.model.blocks import Check
print(asyncio.run(probe(Check(type="http", protocol="https", timeout=60 * 10**9), "127.0.0.1", {server.server_port}))[0])
"""
        passes = [output_of(code, SSL_CERT_FILE=str(each.file)) for each in (authority, other)]
        server.shutdown()

    assert [["True"], ["False"]] == passes


@pytest.mark.slow
def test_an_agent_that_lacks_a_package_does_not_start(tmp_path):
    """This holds for each package of the extra `agent`, and comes before the configuration is read."""
    extra = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"][
        "optional-dependencies"
    ]
    wanted = {re.match(r"[\w-]+", each)[0] for each in extra["agent"]}
    modules = {owners[0].lower(): name for name, owners in packages_distributions().items() if name.isalnum()}
    for name in (modules[each] for each in wanted):
        code = f"import sys; sys.modules[{name!r}] = None; from compose.cli import main; main()"
        words = [sys.executable, "-c", code, "agent", "-config", tmp_path / "absent.hcl"]

        done = subprocess.run(words, capture_output=True, text=True, check=False)

        assert 1 == done.returncode
        assert re.fullmatch(rf"Error: .* package {name}.* pip install '\.\[agent\]'\n", done.stderr)
