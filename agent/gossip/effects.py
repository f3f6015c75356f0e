"""The effects that the state machine requests. Its shell runs them and reports back. Pure."""

from dataclasses import dataclass

from agent.gossip.members import Change
from agent.gossip.wire import Address


@dataclass(frozen=True, slots=True)
class SendPacket:
    """Send *payload* to *to* as a packet."""

    to: Address
    payload: bytes


@dataclass(frozen=True, slots=True)
class OpenStream:
    """Connect to *to*, send *payload*, and report the answer under *token*, or a timeout."""

    to: Address
    payload: bytes
    token: int
    timeout_seconds: float


@dataclass(frozen=True, slots=True)
class Exchanged:
    """The requested full exchange *token* has finished. *error* is empty on success."""

    token: int
    error: str = ""


@dataclass(frozen=True, slots=True)
class Departed:
    """This member has left, and the others had time to receive the announcement."""


Effect = SendPacket | OpenStream | Exchanged | Departed | Change
