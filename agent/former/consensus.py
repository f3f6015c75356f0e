# ruff: noqa: SLF001 - most functions here are former methods
"""Former names of `agent.consensus`."""

import ipaddress
import logging
import socket
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from enum import Enum, auto
from itertools import count
from operator import attrgetter
from pathlib import Path
from typing import Protocol
from weakref import WeakKeyDictionary

from agent.consensus.codec import CommandKind, FrameReader, Hello
from agent.consensus.engine import writes
from agent.consensus.engine_parts import Finish
from agent.consensus.handshakes import Handshake, Handshakes
from agent.consensus.streams import TlsStream
from agent.consensus.wal_format import _CRC, Damage, Vote
from agent.consensus.wal_replay import read_vote
from agent.shared.quorum import failures_tolerated, majority
from agent.tls.contexts import TlsKeeper
from telemetry.shared.clock import Clock

TRANSITION_REASONS = (
    "started", "heartbeat timeout", "election timeout", "won election", "newer term", "leader lease timeout",
    "found leader", "leadership transfer", "no voter", "disk full",
)  # fmt: skip
VOTE_BODY_AT = len(Vote.magic) + _CRC.size

buffered_bytes = property(lambda reader: len(reader._buffer))
due = property(lambda healing: healing._log.damage is not None)
transport_port = property(lambda transport: transport._server.getsockname()[1] if transport._server else 0)
replicator_port = property(
    lambda replicator: transport_port.__get__(replicator._transport) if replicator._transport else 0
)


def encode_vote(vote: Vote) -> bytes:
    """Return the bytes of the file that keeps *vote*."""
    return vote.encode()


def encode_damage(damage: Damage) -> bytes:
    """Return the bytes of the file that keeps *damage*."""
    return damage.encode()


decode_vote, decode_damage = Vote.decode, Damage.decode


def cluster_of(folder: Path) -> str:
    """Return the cluster id of the log in *folder*, empty if it is unknown; raises ConfigError."""
    return read_vote(folder).cluster_id


def has_quorum(voters: int, healthy: int) -> bool:
    """Return whether *healthy* of *voters* can commit; raises ValueError as `failures_tolerated` does."""
    return failures_tolerated(voters, healthy) > 0 or healthy == majority(voters)


def is_literal(host: str) -> bool:
    """Return whether *host* is an IP address."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


class Proposal(writes.Proposal):
    """A command for the log that remembers who claimed it."""

    def __init__(self, kind: CommandKind, command: bytes, finish: Finish) -> None:
        super().__init__(kind, command, finish)
        self._is_cancelled = False

    def enter(self) -> bool:
        """Claim it for the log; False if it was cancelled."""
        return self.claim() or not self._is_cancelled

    def cancel(self) -> bool:
        """Withdraw it; False if it has entered the log."""
        self._is_cancelled = self._is_cancelled or self.claim()
        return self._is_cancelled


class Stream(Protocol):
    """A connected socket that never blocks, plain or TLS."""

    def fileno(self) -> int:
        """Return the descriptor that a selector watches."""

    def recv(self, size: int, /) -> bytes:
        """Return what has arrived; raises BlockingIOError."""

    def send(self, data: bytes | bytearray, /) -> int:
        """Return how much of *data* was taken; raises BlockingIOError."""

    def close(self) -> None:
        """Close the socket."""


class Dial(Enum):
    """The state of a connection that this server dials."""

    IDLE = auto()
    CONNECTING = auto()
    SECURING = auto()
    GREETING = auto()
    OPEN = auto()


@dataclass(slots=True)
class Outgoing:
    """A connection that this server dials."""

    node: str
    deadline: float
    state: Dial = Dial.IDLE
    stream: Stream | None = None
    handshake: int = 0
    reader: FrameReader = field(default_factory=FrameReader)
    unsent: bytearray = field(default_factory=bytearray)
    hello: Hello | None = None
    complaint: str = ""


@dataclass(slots=True, eq=False)
class Incoming:
    """A connection that this server accepted; `node` is None until the peer has identified itself."""

    stream: Stream | None
    host: str
    address: str
    accepted_at: float
    deadline: float
    reader: FrameReader = field(default_factory=FrameReader)
    node: str | None = None
    handshake: int = 0


def first_to_go(incoming: Collection[Incoming]) -> Incoming | None:
    """Return the connection to close for a new one: the oldest unidentified one of the host that has most of them."""
    unknown = sorted((peer for peer in incoming if peer.node is None), key=attrgetter("accepted_at"))
    hosts = Counter(peer.host for peer in unknown)
    return max(unknown, key=lambda peer: hosts[peer.host], default=None)


@dataclass(frozen=True, slots=True)
class Outcome:
    """How the handshake *number* ended: with a stream, or with a reason."""

    number: int
    stream: TlsStream | None
    reason: str = ""


@dataclass
class _Numbered:
    """The handshakes that were begun without a callback, and their outcomes."""

    running: dict[int, Handshake] = field(default_factory=dict)
    ended: list[Outcome] = field(default_factory=list)


_NUMBERED: WeakKeyDictionary[Handshakes, _Numbered] = WeakKeyDictionary()
_NUMBERS = count(1)


def make_handshakes(
    self: Handshakes, keeper: TlsKeeper, clock: Clock, logger: logging.Logger, on_outcome: Callable[[], None]
) -> None:
    """Initialize *self*. *on_outcome* is called when there is an outcome to take."""
    Handshakes.__init__(self, keeper, clock, logger, on_outcome)


def begin(self: Handshakes, plain: socket.socket, *, is_server: bool, deadline: float) -> int:
    """Begin a handshake, and return its number."""
    own, number = _NUMBERED.setdefault(self, _Numbered()), next(_NUMBERS)

    def ended(outcome: TlsStream | str) -> None:
        del own.running[number]
        own.ended.append(Outcome(number, None, outcome) if isinstance(outcome, str) else Outcome(number, outcome))

    own.running[number] = self.begin(plain, ended, is_server=is_server, deadline=deadline)
    return number


def abandon(self: Handshakes, number: int) -> None:
    """Close the connection of the handshake *number*, and report no outcome."""
    if handshake := _NUMBERED.setdefault(self, _Numbered()).running.pop(number, None):
        self.abandon(handshake)


def take(self: Handshakes) -> list[Outcome]:
    """Return the handshakes that have ended since the last call."""
    own = _NUMBERED.setdefault(self, _Numbered())
    self.deliver()
    ended, own.ended = own.ended, []
    return ended
