"""Hands out ports of loopback. Each process has a range of its own, also beside the tests of another clone.

The ranges lie below 32,768: the system gives higher ports to outgoing connections, so a restarted program could find
its port taken.
"""

import socket
import threading

FIRST, END, PORTS_PER_PROCESS = 10_000, 32_768, 1_500


class PortRange:
    """The first range that no other process holds. Binding its first port claims it until the process ends."""

    def __init__(self):
        self._claim = socket.socket()
        for first in range(FIRST, END - PORTS_PER_PROCESS, PORTS_PER_PROCESS):
            if _binds(self._claim, first):
                self.ports = range(first + 1, first + PORTS_PER_PROCESS)
                self._next = self.ports.start
                return
        self._claim.close()
        raise AssertionError(f"other test runs hold all ports from {FIRST} to {END}: use fewer workers")

    def take(self, count):
        """Return *count* consecutive free ports. They come again only after the rest of the range."""
        for first in (*range(self._next, self.ports.stop), *range(self.ports.start, self._next)):
            if first + count <= self.ports.stop and all(map(_is_free, range(first, first + count))):
                self._next = first + count
                return list(range(first, first + count))
        raise AssertionError(f"no {count} consecutive ports are free from {self.ports.start} to {self.ports.stop}")

    def close(self):
        self._claim.close()


def _binds(probe, port):
    try:
        probe.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True


def _is_free(port):
    with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        # As the programs do: connections that have just closed must not make a port look taken.
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return _binds(tcp, port) and _binds(udp, port)


_lock = threading.Lock()
_own = []


def free_ports(count):
    """Return *count* consecutive ports that are free for TCP and UDP."""
    with _lock:
        if not _own:
            _own.append(PortRange())
        return _own[0].take(count)


def free_port():
    """Return one port that is free for TCP and UDP."""
    return free_ports(1)[0]
