"""Ports are handed out once, and only if they are free."""

import socket
from contextlib import closing

import pytest

from tests.harness.ports import PortRange


@pytest.fixture
def ports():
    with closing(PortRange()) as own:
        yield own


def test_two_ranges_share_no_port(ports):
    """The second claim sees the first one, as it would from another process."""
    with closing(PortRange()) as other:
        assert set() == set(ports.ports) & set(other.ports)


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM], ids=["TCP", "UDP"])
def test_a_port_in_use_is_skipped(ports, kind):
    """Gossip needs its port for both protocols."""
    first, used = ports.take(2)
    with socket.socket(type=kind) as holder:
        # A free TCP port can still have closed connections of an earlier test.
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == socket.SOCK_STREAM)
        holder.bind(("127.0.0.1", used))
        if kind == socket.SOCK_STREAM:
            holder.listen()
        taken = [port for _ in ports.ports for port in ports.take(1)]

    assert first in taken
    assert used not in taken


def test_a_port_comes_again_only_after_the_others(ports):
    """A server that a test has killed keeps its ports until the test restarts it."""
    blocks = [ports.take(100) for _ in range(5)]

    assert 500 == len({port for block in blocks for port in block})
    assert [list(range(block[0], block[0] + 100)) for block in blocks] == blocks


def test_too_many_ports_are_refused(ports):
    """The message names the range."""
    with pytest.raises(AssertionError, match=f"no 9999 consecutive ports are free from {ports.ports.start}"):
        ports.take(9_999)
