"""Dials, accepts and identifies the other servers of a group. Polled in the Raft thread.

Each server dials every peer. It sends on the connections that it dialled and listens on those that it accepted, so each
direction fails alone. Both sides say hello, and the listening side accepts or refuses.

A peer is configured by its address, and its hello says who it is. An accepted connection is matched to a peer by the
server id, else by the advertised address. A newer one replaces the older, so messages never overtake each other.
"""

import logging
import math
import random
import selectors
import socket
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import partial
from typing import Protocol

import msgspec

from agent.consensus import codec
from agent.consensus.codec import Accepted, CodecError, Hello, Message, Refused, decode_handshake, encode_frame
from agent.consensus.connections import Connection, NotProved, Sockets
from agent.consensus.identity import trouble_with
from agent.consensus.resolver import Resolver, split_address
from agent.errors import ConfigError
from agent.tls.contexts import TlsKeeper
from agent.tls.refusals import Refusals
from telemetry.shared.clock import Clock

SEND_BUFFER_BYTES_MAX = 32 * 1024 * 1024
"""A peer's connection is dropped when its send buffer exceeds this size, which holds several of the largest appends."""

INCOMING_MAX = 64
"""The maximum number of accepted connections, including unidentified ones. At the limit, a new connection evicts an
unidentified one."""


class Listener(Protocol):
    """Receives transport events on the polling thread. A node is the address it is dialled at."""

    def on_message(self, node: str, message: Message) -> None:
        """Handle a message from *node*."""

    def on_connected(self, node: str) -> None:
        """Messages to *node* are sent from now on."""

    def on_disconnected(self, node: str) -> None:
        """Messages to *node* are dropped from now on."""

    def on_silent(self, node: str) -> None:
        """*node* closed the connection it sent on: its process may be gone."""


@dataclass(frozen=True, slots=True)
class TransportSettings:
    """The address to listen on, and the peers to dial."""

    hello: Hello
    bind_address: str
    peers: tuple[str, ...]
    retry_seconds: tuple[float, float] = (0.3, 0.5)  # the range of the pause between two attempts
    tls: TlsKeeper | None = None
    decode: Callable[[bytes], Message] = codec.decode_message
    taken: Callable[[], None] = lambda: None  # called for each accepted peer


@dataclass(slots=True)
class _Outgoing:
    node: str
    dial_at: float
    is_guest: bool = False
    connection: Connection | None = None
    has_hello: bool = False
    is_open: bool = False
    complaints: tuple[str, ...] = ()
    """The last two logged reasons, which are not logged again. Attempts to reach a dead host alternate between two."""

    @property
    def deadline(self) -> float:
        return math.inf if self.is_open else self.connection.deadline if self.connection else self.dial_at


@dataclass(slots=True, eq=False)
class _Incoming:
    host: str
    address: str
    node: str | None = None  # None until the peer has identified itself


class TcpTransport:
    """The links of one server. Everything but `wake` belongs to one thread."""

    def __init__(self, settings: TransportSettings, clock: Clock, rng: random.Random, logger: logging.Logger) -> None:
        self._settings, self._hello, self._now = settings, settings.hello, clock.monotonic
        self._rng, self._log = rng, logger
        self._sockets, self._resolver = Sockets(settings.tls, clock, logger), Resolver()
        self.counters = self._sockets.counters
        self._outgoing = {node: _Outgoing(node, self._now()) for node in settings.peers}
        self._incoming: dict[_Incoming, Connection] = {}  # the oldest first
        self._identities: dict[str, Hello] = {}
        self._refused: set[str] = set()
        self._refusals = Refusals("raft: refused a connection from", logger)
        self._server: socket.socket | None = None

    def bind(self, listener: Listener, admits: Callable[[Hello], bool] = lambda _hello: False) -> None:
        """Listen, and report to *listener*; raises ConfigError if the address is not free.

        *admits* decides whether to accept a server that is not a peer. Such a guest is dialled back while it is
        connected.
        """
        self._listener, self._admits = listener, admits
        try:
            host, port = split_address(self._settings.bind_address)
            server = socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
        except (OSError, ValueError) as error:
            remedy = "free the port or set another in ports.raft"
            raise ConfigError(f"cannot listen for Raft on {self._settings.bind_address}: {error}; {remedy}") from error
        self._server = server
        server.setblocking(False)
        self._sockets.selector.register(server, selectors.EVENT_READ, lambda _mask: self._accept(server))

    def identity(self, node: str) -> Hello | None:
        """Return the identity of *node*; None before its first hello."""
        return self._identities.get(node)

    def connected(self, node: str) -> bool:
        """Return whether messages to *node* are sent."""
        return node in self._outgoing and self._outgoing[node].is_open

    def keep(self, nodes: Collection[str]) -> None:
        """Dial *nodes* from now on, and close the connections of all others, guests included."""
        for node in [node for node in self._outgoing if node not in nodes]:
            self._remove(node)
        for node in nodes:
            self._outgoing.setdefault(node, _Outgoing(node, self._now())).is_guest = False
        self._refused.clear()

    def identify(self, cluster_id: str) -> None:
        """Advertise this cluster id from now on, and disconnect servers that advertise another."""
        self._hello = msgspec.structs.replace(self._hello, cluster_id=cluster_id)
        for node, known in list(self._identities.items()):
            if trouble := trouble_with(self._hello, known):
                self._drop(self._outgoing[node], trouble)
                for peer in [peer for peer in self._incoming if peer.node == node]:
                    self._forget(peer)

    def send(self, node: str, message: Message) -> bool:
        """Send *message* if *node* is connected; return whether it was at least buffered."""
        link = self._outgoing.get(node)
        if link is None or link.connection is None or not link.is_open:
            return False
        frame, unread = encode_frame(message), len(link.connection.unsent)
        if unread + len(frame) > SEND_BUFFER_BYTES_MAX:
            self._drop(link, f"it left {unread} bytes unread")
        else:
            link.connection.write(frame)
        return link.is_open

    def backlog(self, node: str) -> int:
        """Return the bytes that wait here for *node*. Those in the kernel do not count."""
        link = self._outgoing.get(node)
        return len(link.connection.unsent) if link and link.connection else 0

    def next_deadline(self) -> float:
        """Return when `poll` has something to do by itself, on the monotonic clock."""
        unknown = [connection.deadline for peer, connection in self._incoming.items() if peer.node is None]
        return min([math.inf, *unknown, *[link.deadline for link in self._outgoing.values()]])

    def poll(self, timeout_seconds: float) -> None:
        """Handle due dials and timeouts. Then wait for the network or a `wake`, at most *timeout_seconds*."""
        now = self._now()
        for link in [link for link in self._outgoing.values() if link.deadline <= now]:
            if link.connection is None:
                self._dial(link)
            else:
                self._drop(link, "no answer")
        for peer in [peer for peer, each in self._incoming.items() if peer.node is None and each.deadline <= now]:
            self._forget(peer)
        self._sockets.poll(timeout_seconds)

    def wake(self) -> None:
        """Make the running or the next `poll` return at once; thread-safe."""
        self._sockets.waker.wake()

    def close(self) -> None:
        """Close every socket; idempotent."""
        for each in [self._server, *self._incoming.values(), *(link.connection for link in self._outgoing.values())]:
            if each is not None:
                each.close()
        self._incoming, self._outgoing = {}, {}
        self._sockets.close()

    # Dialling.

    def _dial(self, link: _Outgoing) -> None:
        def opened() -> None:
            # In TLS 1.3 the listener verifies last. Wait for its hello: sending ours first would hide its reason for a
            # rejection.
            if self._settings.tls is None:
                connection.write(encode_frame(self._hello))

        def ended(error: Exception) -> None:
            self._drop(
                link, f"it does not speak this protocol: {error}" if isinstance(error, CodecError) else str(error)
            )

        host, port = split_address(link.node)
        link.dial_at = self._now() + self._rng.uniform(*self._settings.retry_seconds)
        if address := self._resolver.take(host):
            connection = link.connection = Connection(self._sockets, opened, partial(self._on_answer, link), ended)
            connection.dial(address, port)

    def _on_answer(self, link: _Outgoing, frame: bytes) -> None:
        match answer := decode_handshake(frame):
            case Hello() if trouble := trouble_with(self._hello, answer) or self._claim(link, answer):
                self._drop(link, trouble)
            case Hello():
                is_first, link.has_hello, self._identities[link.node] = not link.has_hello, True, answer
                if is_first and self._settings.tls is not None and link.connection:
                    link.connection.write(encode_frame(self._hello))
            case Refused():
                self._drop(link, f"it refused: {answer.reason}")
            case Accepted() if link.has_hello and not link.is_open:
                link.is_open, link.complaints = True, ()
                self._log.info("raft: connected node=%s name=%s", link.node, self._identities[link.node].name)
                self._listener.on_connected(link.node)
            case Accepted():
                self._drop(link, "it accepted before it said who it is")

    def _claim(self, link: _Outgoing, hello: Hello) -> str:
        """Make *link* the only one to the server of *hello*, or say why it cannot be."""
        for node, known in list(self._identities.items()):
            if known.server_id == hello.server_id and node != link.node:
                if link.is_guest or not self._outgoing[node].is_guest:
                    return f"server {hello.server_id} ({hello.name}) is configured under two addresses"
                self._remove(node)  # it connected first, and advertises a different address from the one we dial
        return ""

    def _drop(self, link: _Outgoing, why: str) -> None:
        if link.connection is not None:
            link.connection.close()
        was_open, link.connection, link.has_hello, link.is_open = link.is_open, None, False, False
        link.dial_at = self._now() + self._rng.uniform(*self._settings.retry_seconds)
        if why and why not in link.complaints:
            link.complaints = (*link.complaints[-1:], why)
            self._log.warning("raft: no connection node=%s reason=%r", link.node, why)
        if was_open:
            self.counters["connections_dropped"] += 1
            self._listener.on_disconnected(link.node)

    def _remove(self, node: str) -> None:
        self._close_incoming(node)
        self._drop(self._outgoing.pop(node), "")
        self._identities.pop(node, None)

    # Listening.

    def _accept(self, server: socket.socket) -> None:
        try:
            accepted, address = server.accept()
        except OSError:
            return  # gone already, or no descriptor is left: the next event tries again
        if len(self._incoming) >= INCOMING_MAX and not self._make_room():
            accepted.close()
            return
        accepted.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        peer = _Incoming(address[0], f"{address[0]}:{address[1]}")
        on_frame, on_end = partial(self._on_frame, peer), partial(self._forget, peer)
        self._incoming[peer] = Connection(self._sockets, lambda: self._answer(peer, self._hello), on_frame, on_end)
        self._incoming[peer].begin(accepted, is_server=True)

    def _make_room(self) -> bool:
        """Close the oldest unidentified connection of the host that has the most; return False if there is none.

        This way no host can lock out the others. A per-host limit would lock out a cluster behind one address.
        """
        self.counters["connections_refused"] += 1
        unknown = [peer for peer in self._incoming if peer.node is None]
        hosts = Counter(peer.host for peer in unknown)
        if unknown:
            self._forget(max(unknown, key=lambda peer: hosts[peer.host]))
        return bool(unknown)

    def _on_frame(self, peer: _Incoming, frame: bytes) -> None:
        if peer.node is not None:
            self._listener.on_message(peer.node, self._settings.decode(frame))
            return
        hello = decode_handshake(frame)
        if not isinstance(hello, Hello):
            raise CodecError(f"the first frame is {type(hello).__name__}, not a hello")
        trouble = trouble_with(self._hello, hello)
        if trouble or (node := self._node_of(hello)) is None:
            stranger = f"{hello.name} ({hello.server_id}, {hello.raft_address}) is not a configured peer"
            self._refuse(peer, trouble or stranger)
            return
        self._close_incoming(node)
        self._identities.setdefault(node, hello)
        peer.node, self._incoming[peer].reader.limit_bytes = node, codec.FRAME_BYTES_MAX
        self._answer(peer, Accepted())
        self._settings.taken()

    def _node_of(self, hello: Hello) -> str | None:
        """Return the peer that sent *hello*, or admit the sender as a guest; None if it is not admitted."""
        for node, known in self._identities.items():
            if known.server_id == hello.server_id:
                return node
        node = hello.raft_address
        if node in self._outgoing:
            return None if node in self._identities else node
        try:
            split_address(node)
        except ValueError:
            return None
        if node == self._hello.raft_address or not self._admits(hello):
            return None
        self._log.info("raft: admitted a server that is no peer yet name=%s node=%s", hello.name, node)
        self._outgoing[node] = _Outgoing(node, self._now(), is_guest=True)
        return node

    def _refuse(self, peer: _Incoming, why: str) -> None:
        self.counters["connections_refused"] += 1
        if why not in self._refused and len(self._refused) < INCOMING_MAX:
            self._refused.add(why)
            self._log.warning("raft: refused a connection from=%s reason=%r", peer.address, why)
        self._answer(peer, Refused(why[:255]))
        self._forget(peer)

    def _answer(self, peer: _Incoming, answer: codec.Handshake) -> None:
        self._incoming[peer].write(encode_frame(answer))

    def _close_incoming(self, node: str) -> None:
        """Close the connection of *node* without telling the listener: it is replaced or rejected, not lost."""
        for peer in [peer for peer in self._incoming if peer.node == node]:
            self._incoming.pop(peer).close()

    def _forget(self, peer: _Incoming, error: Exception | None = None) -> None:
        if isinstance(error, NotProved):
            self.counters["connections_refused"] += 1
            self._refusals.tell(self._now(), peer.address, str(error))
        elif isinstance(error, CodecError):
            self._log.warning(
                "raft: closed a connection from=%s node=%s reason=%r", peer.address, peer.node, str(error)
            )
        if peer in self._incoming:
            self._incoming.pop(peer).close()
            if peer.node is not None:
                self._listener.on_silent(peer.node)
                if self._outgoing[peer.node].is_guest:
                    self._remove(peer.node)
