"""The receiver and the preview drop slow clients, and limit their connections."""

import io
import socket
import threading
from contextlib import ExitStack, suppress

import pytest

from compose.lab.local import receiver
from dashboards.preview import server as preview
from telemetry.shared.clock import SystemClock

REQUEST = b"GET /static/page.css HTTP/1.0\r\nHost: localhost\r\n\r\n"


def rest(sock):
    """Return what comes until the other side ends it; raises TimeoutError where it does not within 10 s."""
    parts = []
    with suppress(ConnectionError):
        while part := sock.recv(4096):
            parts.append(part)
    return b"".join(parts)


def trickle(sock, data, over, pause_seconds=0.02):
    """Send *data* byte by byte, and then repeat its last byte until *over* or a refusal. Return how many bytes were sent."""
    sent = 0
    with suppress(OSError):
        while not over.wait(pause_seconds):
            sock.sendall(data[min(sent, len(data) - 1) :][:1])
            sent += 1
    return sent


@pytest.fixture(params=["receiver", "preview"])
def server(request):
    if request.param == "receiver":
        server = receiver.ReceiverServer(("127.0.0.1", 0), receiver.Receiver(io.StringIO(), SystemClock()))
    else:
        server = preview.PreviewServer(0, preview.Preview(boards=[], prometheus=None, clock=SystemClock()))
    with server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def connect(server):
    return socket.create_connection(server.server_address, 5)


def is_answered(client):
    client.sendall(REQUEST)
    return rest(client).startswith(b"HTTP/1.1 ")


@pytest.mark.parametrize("data", [b"GET / HTTP/1.0\r\nX-Slow: a", b"GET / HTTP/1.0\r\nContent-Length: 8000\r\n\r\na"])
def test_a_slow_request_is_dropped_and_delays_no_other(server, data):
    server.client_seconds = 0.5
    is_over = threading.Event()
    with connect(server) as slow, connect(server) as other:
        slow.sendall(data)
        sender = threading.Thread(target=trickle, args=(slow, b"a", is_over))
        sender.start()
        try:
            assert is_answered(other)
            assert b"" == rest(slow)
        finally:
            is_over.set()
            sender.join()


def test_the_oldest_idle_connection_makes_room_for_a_new_one(server):
    limit = preview.CONNECTIONS_MAX if isinstance(server, preview.PreviewServer) else receiver.CONNECTIONS_MAX
    with ExitStack() as stack:
        oldest, second, *_, newest = (stack.enter_context(connect(server)) for _ in range(limit + 1))

        assert is_answered(newest)
        assert b"" == rest(oldest)
        assert is_answered(second)
