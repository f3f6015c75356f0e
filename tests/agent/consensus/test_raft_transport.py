"""The links between servers: accepted peers, refusals, and the effect of a relay."""

import socket
import threading

import msgspec
import pytest

from agent.consensus import codec, transport
from agent.consensus.codec import Accepted, FrameReader, Hello, Refused, TimeoutNow, decode_handshake, encode_frame
from agent.consensus.identity import hello_of
from agent.errors import ConfigError
from tests.agent.consensus.conftest import poll_until
from tests.harness.ports import free_port


def handshake(port, *frames):
    """Dial *port*, send *frames* and return all handshakes it answers before it closes or falls silent."""
    answers, reader = [], FrameReader()
    with socket.create_connection(("127.0.0.1", port), 1) as dialled:
        dialled.settimeout(0.3)
        for frame in frames:
            dialled.sendall(frame)
        try:
            while data := dialled.recv(65536):
                answers += [decode_handshake(body) for body in reader.feed(data)]
        except TimeoutError, ConnectionResetError:
            return answers
    return answers


def answers_of(links, port, *frames):
    """As `handshake`, while *links* is polled."""
    found = []
    dialler = threading.Thread(target=lambda: found.extend(handshake(port, *frames)))
    dialler.start()
    poll_until(lambda: not dialler.is_alive(), links)
    dialler.join()
    return found


def test_two_servers_connect_and_exchange_messages(linked):
    """Each learns who the other is from the connection it dialled, and messages arrive in order."""
    a_port, b_port = free_port(), free_port()
    a, a_ear = linked("a", a_port, [b_port])
    b, b_ear = linked("b", b_port, [a_port])
    node_b, node_a = f"127.0.0.1:{b_port}", f"127.0.0.1:{a_port}"
    assert poll_until(lambda: a.connected(node_b) and b.connected(node_a), a, b)

    for term in range(100):
        assert a.send(node_b, TimeoutNow(term))

    assert poll_until(lambda: len(b_ear.messages) == 100, a, b)
    assert [(node_a, TimeoutNow(term)) for term in range(100)] == b_ear.messages
    assert (["a"], ["b"]) == (a_ear.taken, b_ear.taken)
    assert "id-b" == a.identity(node_b).server_id


@pytest.mark.parametrize(
    ("changed", "reason"),
    [
        ({"region": "other"}, "region"),
        ({"version": 99}, "version"),
        ({"server_id": "id-a"}, "itself"),
        ({}, "not a configured peer"),
    ],
)
def test_a_mismatched_hello_is_refused(linked, changed, reason):
    """The refusal names this server and the reason: another region or version, this server's own ID, or an unknown peer."""
    port = free_port()
    links, ear = linked("a", port, [1] if changed else [])
    hello = msgspec.structs.replace(hello_of("id-b", "b", ("127.0.0.1:1", ""), "global"), **changed)

    answers = answers_of(links, port, encode_frame(hello))

    assert [Hello, Refused] == [type(answer) for answer in answers]
    assert reason in answers[1].reason
    assert [] == ear.messages


@pytest.mark.parametrize(
    "garbage",
    [
        b"\xff\xff\xff\xff",
        codec.FRAME_HEADER.pack(codec.HELLO_BYTES_MAX + 1),
        codec.FRAME_HEADER.pack(3) + b"\x80\x02.",
        encode_frame(Accepted()),
        encode_frame(TimeoutNow(1)),
    ],
)
def test_garbage_before_a_hello_closes_the_connection(linked, garbage):
    """Lengths above the cap, pickles and messages of nobody end the connection and are counted."""
    port = free_port()
    links, ear = linked("a", port, [1])

    answers = answers_of(links, port, garbage)

    assert [Hello] == [type(answer) for answer in answers]
    assert 1 == links.counters["frames_malformed"]
    assert [] == ear.messages


def test_a_malformed_message_of_a_peer_closes_its_connection(linked):
    """A known peer that sends garbage is dropped, and what it sent before counts."""
    port = free_port()
    links, ear = linked("a", port, [1])
    hello = encode_frame(hello_of("id-b", "b", ("127.0.0.1:1", ""), "global"))

    answers_of(links, port, hello + encode_frame(TimeoutNow(5)) + codec.FRAME_HEADER.pack(2) + b"xx")

    assert [("127.0.0.1:1", TimeoutNow(5))] == ear.messages
    assert ["127.0.0.1:1"] == ear.silent
    assert 1 == links.counters["frames_malformed"]


def test_a_peer_that_does_not_read_is_dropped(linked, monkeypatch):
    """Unread data is buffered up to the limit, and then the connection is closed."""
    monkeypatch.setattr(transport, "SEND_BUFFER_BYTES_MAX", 1024 * 1024)
    a_port, b_port = free_port(), free_port()
    a, a_ear = linked("a", a_port, [b_port])
    b, _ = linked("b", b_port, [a_port])
    node_b = f"127.0.0.1:{b_port}"
    assert poll_until(lambda: a.connected(node_b), a, b)
    piece = codec.InstallSnapshot(1, b"x" * 500_000, False, False, 0.0, 0)

    sent = sum(a.send(node_b, piece) for _ in range(100))

    assert 2 <= sent < 100
    assert [node_b] == a_ear.lost
    assert 1 == a.counters["connections_dropped"]


def test_a_newer_connection_replaces_the_older(linked):
    """A peer that dials again is heard on the new connection, and its former one is no loss."""
    port = free_port()
    links, ear = linked("a", port, [1])
    hello = encode_frame(hello_of("id-b", "b", ("127.0.0.1:1", ""), "global"))
    with socket.create_connection(("127.0.0.1", port), 1) as first:
        first.sendall(hello)
        assert poll_until(lambda: any(peer.node for peer in links._incoming), links)

        with socket.create_connection(("127.0.0.1", port), 1) as second:
            second.sendall(hello + encode_frame(TimeoutNow(1)))
            assert poll_until(lambda: ear.messages, links)

            assert 1 == len(links._incoming)
            assert [] == ear.silent


def test_an_address_in_use_is_a_configuration_error(linked):
    """The message names the address and the setting."""
    port = free_port()
    linked("a", port, [])

    with pytest.raises(ConfigError, match=rf"127.0.0.1:{port}.*ports.raft"):
        linked("b", port, [])


def test_idle_connections_of_one_host_do_not_lock_out_other_hosts(linked, monkeypatch):
    """The host with the most idle connections loses one, to make room for another host or a peer."""
    monkeypatch.setattr(transport, "INCOMING_MAX", 4)
    ports = [free_port(), free_port()]
    here, _ = linked("a", ports[0], [ports[1]])
    other = socket.create_connection(("127.0.0.1", ports[0]), 2, source_address=("127.0.0.2", 0))
    flood = [socket.create_connection(("127.0.0.1", ports[0]), 2) for _ in range(20)]
    assert poll_until(lambda: here.counters["connections_refused"] == 17, here)

    there, ear = linked("b", ports[1], [ports[0]])
    assert poll_until(lambda: ear.connected, here, there)

    left = {peer.address for peer in here._incoming}
    peer = there._outgoing[f"127.0.0.1:{ports[0]}"].connection.stream
    assert {":".join(map(str, one.getsockname())) for one in (other, *flood[-2:], peer)} == left
    for one in (other, *flood):
        one.close()


def test_a_new_connection_never_displaces_a_known_peer(linked, monkeypatch):
    """When all connections are of servers that are known, a new one is closed."""
    monkeypatch.setattr(transport, "INCOMING_MAX", 1)
    ports = [free_port(), free_port()]
    here, _ = linked("a", ports[0], [ports[1]])
    there, ear = linked("b", ports[1], [ports[0]])
    assert poll_until(lambda: ear.connected, here, there)

    with socket.create_connection(("127.0.0.1", ports[0]), 2) as late:
        late.setblocking(False)
        assert poll_until(lambda: here.counters["connections_refused"] == 1, here)

    assert here._incoming
    assert there.connected(f"127.0.0.1:{ports[0]}")


def test_a_dead_host_is_not_logged_at_every_attempt(linked, caplog):
    """On a local network, an attempt either times out or gets the kernel's EHOSTUNREACH."""
    links, _ = linked("one", free_port(), [free_port()])
    [link] = links._outgoing.values()

    for reason in ("no answer", "EHOSTUNREACH") * 3:
        links._drop(link, reason)

    assert 2 == caplog.text.count("raft: no connection")
