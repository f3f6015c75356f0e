"""Names each Raft message's RPC type as hashicorp/raft does, and times its decoding.

Source: hashicorp/raft net_transport.go, handleCommand. Its heartbeats are calls without entries, as here.
"""

from collections.abc import Callable

from agent.consensus import codec
from agent.consensus.codec import AppendEntries, Message, decode_message
from telemetry.catalogue import raft
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

_CALLS = {
    codec.InstallSnapshot: "InstallSnapshot",
    codec.PreVote: "RequestPreVote",
    codec.RequestVote: "RequestVote",
    codec.TimeoutNow: "TimeoutNow",
}


def call_of(message: Message) -> str:
    """Return the RPC type of *message*; "" for a reply."""
    if isinstance(message, AppendEntries):
        return "AppendEntries" if message.entries else "Heartbeat"
    return _CALLS.get(type(message), "")


def timed_decoder(clock: Clock, recorder: Recorder) -> Callable[[bytes], Message]:
    """Wrap `decode_message` to report each RPC's decoding time to *recorder*, in milliseconds."""

    def decode(body: bytes) -> Message:
        began = clock.monotonic()
        message = decode_message(body)
        call = call_of(message)
        if call:
            recorder.observe(raft.NET_RPC_DECODE, (clock.monotonic() - began) * 1000, (call,))
        return message

    return decode
