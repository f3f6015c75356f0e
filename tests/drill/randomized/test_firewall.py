"""Cuts in the drill's own network namespace."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.drill.randomized.firewall import Caller, own_network


def connects(port, launcher=()):
    script = f"import socket; socket.create_connection(('127.0.0.1', {port}), 0.3)"
    return subprocess.run([*launcher, sys.executable, "-Sc", script], capture_output=True, check=False).returncode == 0


@pytest.mark.parametrize("only_answers", [False, True])
def test_a_cut_hits_only_its_caller(only_answers):
    """The drill and other callers still connect. The cut heals, and the thread returns to its namespace."""
    namespace = Path("/proc/thread-self/ns/net")
    with own_network() as firewall, socket.create_server(("127.0.0.1", 0)) as server:
        if firewall is None:
            pytest.skip("network cuts need root, nft, ip and setpriv")
        inside, port = namespace.readlink(), server.getsockname()[1]
        with firewall.cut([Caller.SERVE], [port], only_answers=only_answers):
            reached = [connects(port, launcher) for launcher in (Caller.SERVE.launcher, Caller.CLIENT.launcher, ())]

        assert [False, True, True] == reached
        assert connects(port, Caller.SERVE.launcher)
    assert inside != namespace.readlink()
