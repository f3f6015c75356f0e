"""Raft's links under mutual TLS: who is let in, what is never decoded, and that nobody makes the others wait."""

import contextlib
import functools
import logging
import socket
import ssl
import threading

import pytest

from agent.consensus import codec, connections, handshakes, transport
from agent.consensus.codec import TimeoutNow
from agent.consensus.streams import TlsStream
from agent.tls.contexts import TlsKeeper
from agent.tls.identity import TlsRole
from telemetry.shared.clock import ManualClock, SystemClock
from tests.agent.consensus.conftest import poll_until
from tests.agent.tls.test_tls_contexts import tls_of
from tests.certificates import Authority
from tests.harness.ports import free_port

SERVER = "server.global.nomad"

until = functools.partial(poll_until, rounds=4_000)
"""A handshake takes two threads: on a busy machine the polls of plain links would be over before it is."""


def pair(linked, one, other):
    """Return two transports that dial each other, what they hear, and how each is dialled."""
    a_port, b_port = free_port(), free_port()
    a, a_ear = linked("a", a_port, [b_port], tls=one)
    b, b_ear = linked("b", b_port, [a_port], tls=other)
    return a, a_ear, b, b_ear, f"127.0.0.1:{a_port}", f"127.0.0.1:{b_port}"


def test_two_servers_hear_each_other(linked, files):
    """Messages arrive whole and in order, among them one of many records of TLS."""
    keeper = TlsKeeper(tls_of(files))
    a, _, b, b_ear, node_a, node_b = pair(linked, keeper, keeper)
    assert until(lambda: a.connected(node_b) and b.connected(node_a), a, b)
    sent = [TimeoutNow(term) for term in range(100)]
    sent += [codec.InstallSnapshot(term, bytes([term]) * 900_000, False, False, 0.0, 0) for term in range(5)]
    sent += [TimeoutNow(7)]

    for message in sent:
        assert a.send(node_b, message)

    assert until(lambda: len(b_ear.messages) == len(sent), a, b)
    assert [(node_a, message) for message in sent] == b_ear.messages
    assert 0 == a.backlog(node_b)


def never_connect(linked, caplog, one, other):
    """Let two dial each other; return the lines about who is let in, once neither was."""
    a, a_ear, b, b_ear, node_a, node_b = pair(linked, one, other)
    assert until(lambda: any("refused a connection" in line for line in caplog.messages), a, b)
    poll_until(lambda: False, a, b, rounds=60)
    assert not a.connected(node_b)
    assert not b.connected(node_a)
    assert ([], [], [], []) == (a_ear.messages, b_ear.messages, a_ear.connected, b_ear.connected)
    # A peer that speaks plain text looks at what it is sent.
    assert (0, True) == (a.counters["frames_malformed"], other is None or 0 == b.counters["frames_malformed"])
    assert not a._identities
    assert not b._identities
    return [line for line in caplog.messages if line.startswith("raft:")]


@pytest.mark.slow
@pytest.mark.parametrize("who", ["client", "stranger", "expired", "another region", "plain text"])
def test_others_never_get_to_a_hello(linked, authority, files, tmp_path, who, caplog):
    """A client's certificate, another CA's, one that ended, another region's, none at all: each side says so once, and goes on."""
    match who:
        case "client":
            other = tls_of(authority.certificate("client"), TlsRole.CLIENT)
        case "stranger":
            other = tls_of(Authority(tmp_path, "other").certificate("server"))
        case "expired":
            other = tls_of(authority.expired("server"))
        case "plain text":
            other = None
        case _:
            other = tls_of(authority.certificate("server", "eu"), verify_server_hostname=False)

    lines = never_connect(linked, caplog, TlsKeeper(tls_of(files)), other and TlsKeeper(other))

    assert 1 <= sum("refused a connection from=127.0.0.1:" in line for line in lines), lines
    assert who == "plain text" or 6 >= len(lines), lines


def in_background(work):
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread


def test_the_silent_delay_nobody(linked, files):
    """Connections that never begin their handshake take places for its time, and a server gets in beside them."""
    keeper, clock = TlsKeeper(tls_of(files)), ManualClock()
    a_port, b_port = free_port(), free_port()
    a, _ = linked("a", a_port, [b_port], tls=keeper, clock=clock)
    silent = [socket.create_connection(("127.0.0.1", a_port), 2) for _ in range(20)]
    assert until(lambda: len(a._incoming) == 20, a)

    b, _ = linked("b", b_port, [a_port], tls=keeper)
    assert until(lambda: b.connected(f"127.0.0.1:{a_port}"), a, b)

    assert until(lambda: len(a._incoming) == 21, a, b)
    clock.advance(connections._HANDSHAKE_SECONDS + 0.1)
    assert until(lambda: len(a._incoming) == 1, a, b)
    assert 20 == a.counters["connections_refused"]
    for one in silent:
        assert b"" == one.recv(1)
        one.close()


def test_above_the_limit_the_oldest_connections_are_closed_at_once(linked, files, monkeypatch):
    """Those in their handshake count, and do not wait for its end."""
    monkeypatch.setattr(transport, "INCOMING_MAX", 3)
    port = free_port()
    links, _ = linked("a", port, [], tls=TlsKeeper(tls_of(files)))
    silent = [socket.create_connection(("127.0.0.1", port), 2) for _ in range(5)]

    assert until(lambda: links.counters["connections_refused"] == 2, links)

    assert 3 == len(links._incoming)
    for number, one in enumerate(silent):
        one.settimeout(0.5)
        with contextlib.nullcontext() if number < 2 else pytest.raises(TimeoutError):
            assert b"" == one.recv(1)
    for one in silent:
        one.close()


def test_a_peer_that_hangs_in_its_handshake_is_given_up(linked, files, monkeypatch):
    """Whoever accepts and says nothing is dialled again later."""
    monkeypatch.setattr(connections, "_HANDSHAKE_SECONDS", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as deaf:
        port = deaf.getsockname()[1]
        links, _ = linked("a", free_port(), [port], tls=TlsKeeper(tls_of(files)))
        accepted = []

        def accept():
            accepted.extend(deaf.accept()[0] for _ in range(3))

        thread = in_background(accept)

        assert until(lambda: not thread.is_alive(), links)
        assert not links.connected(f"127.0.0.1:{port}")
        for one in accepted:
            one.close()


def test_closing_ends_the_thread_and_its_sockets(linked, files):
    """Also in the middle of a handshake."""
    port = free_port()
    links, _ = linked("a", port, [1], tls=TlsKeeper(tls_of(files)))
    with socket.create_connection(("127.0.0.1", port), 2) as silent:
        assert until(lambda: links._incoming, links)

        links.close()

        assert b"" == silent.recv(1)
    assert not any(thread.name == "raft-tls" for thread in threading.enumerate())


def test_a_handshake_that_is_abandoned_is_closed(files):
    """Whatever comes of it is not handed out."""
    clock, told = SystemClock(), threading.Event()
    making = handshakes.Handshakes(TlsKeeper(tls_of(files)), clock, logging.getLogger("t"), told.set)
    ours, theirs = socket.socketpair()
    ours.setblocking(False)

    handshake = making.begin(ours, pytest.fail, is_server=True, deadline=clock.monotonic() + 0.05)
    making.abandon(handshake)

    assert told.wait(5)
    making.deliver()
    assert b"" == theirs.recv(1)
    making.close()
    theirs.close()


class Odd:
    """An SSL socket that says what a test wants, one thing a call."""

    fileno = close = None

    def __init__(self, *script, pending=0):
        self.script, self.left = list(script), pending

    def recv(self, size):
        said = self.script.pop(0)
        if isinstance(said, Exception):
            raise said
        return said

    def send(self, data):
        said = self.script.pop(0)
        if isinstance(said, Exception):
            raise said
        return min(said, len(data))

    def pending(self):
        return self.left


def test_a_stream_says_what_it_waits_for():
    """Reading that waits for room to write says so, after what came before; records are sent until there is no room."""
    full = b"x" * 16384
    stream = TlsStream(Odd(full, ssl.SSLWantWriteError(), ssl.SSLWantReadError(), b"y"))

    assert full == stream.recv(1 << 18)
    assert stream.wants_write
    with pytest.raises(BlockingIOError):
        stream.recv(1 << 18)
    assert not stream.wants_write
    assert b"y" == stream.recv(1 << 18)
    full_up = TlsStream(Odd(16384, 16384, ssl.SSLWantWriteError(), ssl.SSLWantWriteError()))
    assert 32768 == full_up.send(bytearray(100_000))
    with pytest.raises(BlockingIOError):
        full_up.send(b"x")


def test_a_thread_that_failed_is_replaced(files, monkeypatch, caplog):
    """A bug in it costs the handshakes that it had, and not those to come."""
    clock, told = SystemClock(), threading.Event()
    making = handshakes.Handshakes(TlsKeeper(tls_of(files)), clock, logging.getLogger("t"), told.set)
    turn = handshakes.Handshakes._turn
    monkeypatch.setattr(handshakes.Handshakes, "_turn", lambda *_: 1 / 0)
    first, second = socket.socketpair(), socket.socketpair()
    for ours, _ in (first, second):
        ours.setblocking(False)

    outcomes = []
    making.begin(first[0], outcomes.append, is_server=True, deadline=clock.monotonic() + 0.05)
    assert b"" == first[1].recv(1)
    making._thread.join(5)
    monkeypatch.setattr(handshakes.Handshakes, "_turn", turn)
    making.begin(second[0], outcomes.append, is_server=True, deadline=clock.monotonic() + 0.05)

    assert told.wait(5)
    making.deliver()
    assert ["the handshake did not end in time"] == outcomes
    assert any("this is a bug" in line for line in caplog.messages)
    making.close()
    first[1].close()
    second[1].close()
