"""What an agent leaves out of its start, and loads on first use."""

import os
import ssl
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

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
