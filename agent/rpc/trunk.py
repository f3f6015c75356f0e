"""Many calls between two servers over one gRPC stream.

A gRPC call costs each side half a millisecond, and a Python server accepts calls one after the other. A message on an
open stream costs a third of that, and carries all calls that are waiting. Followers forward every heartbeat and ask the
leader three times for each evaluation, so this decides how many clients and jobs a cluster takes.
"""

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from typing import Any

import grpc
import grpc.aio
import msgspec

PATH = "/outrider.Trunk/Calls"

BATCH_BYTES = 256 * 1024
"""A message takes no further call once it is this large. Larger requests get a gRPC call to themselves."""

_FRAME_BYTES = 64
"""The maximum overhead of a frame."""


class Frame(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A call or its answer.

    In a call, `what` is the method, or empty to cancel. In an answer, it is the body's kind.
    """

    number: int
    what: str = ""
    body: bytes = b""


class BrokenError(Exception):
    """The stream ended before the answer came."""


_ENCODER = msgspec.msgpack.Encoder()
_DECODER = msgspec.msgpack.Decoder(list[Frame])


class _Outbox:
    """Frames that wait for the stream, which takes one write at a time."""

    def __init__(self) -> None:
        self.frames: dict[int, Frame] = {}
        self._has_items = asyncio.Event()

    def put(self, frame: Frame) -> None:
        self.frames[frame.number] = frame
        self._has_items.set()

    async def send(self, stream: Any) -> None:
        """Write until cancelled, or until the stream ends; its reader reports that."""
        while await self._has_items.wait():
            batch, size = [], 0
            while self.frames and size < BATCH_BYTES:
                batch.append(self.frames.pop(next(iter(self.frames))))
                size += len(batch[-1].body) + _FRAME_BYTES
            if not self.frames:
                self._has_items.clear()
            try:
                await stream.write(_ENCODER.encode(batch))
            except grpc.aio.AioRpcError, grpc.aio.BaseError, asyncio.InvalidStateError:
                return


class Trunk:
    """The calling end. Once `ended` is set, it takes no more calls."""

    def __init__(self, channel: grpc.aio.Channel) -> None:
        self.ended = False
        self._stream = channel.stream_stream(PATH)()
        self._outbox = _Outbox()
        self._numbers = itertools.count()
        self._waiting: dict[int, asyncio.Future[Frame]] = {}
        self._task = asyncio.create_task(self._run(), name="rpc-trunk")

    async def call(self, method: str, body: bytes) -> Frame:
        """Return the answer; raises BrokenError. Cancelling it cancels the server's work."""
        number = next(self._numbers)
        answer: asyncio.Future[Frame] = asyncio.get_running_loop().create_future()
        self._waiting[number] = answer
        self._outbox.put(Frame(number, method, body))
        try:
            return await answer
        except asyncio.CancelledError:
            if self._outbox.frames.pop(number, None) is None:
                self._outbox.put(Frame(number))
            raise
        finally:
            del self._waiting[number]

    async def close(self, grace_seconds: float) -> None:
        """Wait up to *grace_seconds* for running calls, then end the stream."""
        try:
            if self._waiting and grace_seconds:
                await asyncio.wait(self._waiting.values(), timeout=grace_seconds)
        finally:
            self._stream.cancel()

    async def _run(self) -> None:
        sending: asyncio.Task[None] | None = None
        reason = "the connection was closed"
        try:
            while (data := await self._stream.read()) is not grpc.aio.EOF:
                # The server speaks first. Writing to one that refuses the stream would hide its status.
                sending = sending or asyncio.create_task(self._outbox.send(self._stream), name="rpc-trunk-send")
                for frame in _DECODER.decode(data):
                    answer = self._waiting.get(frame.number)
                    if answer is not None and not answer.done():
                        answer.set_result(frame)
        except grpc.aio.AioRpcError as error:
            reason = error.details() or reason
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            reason = f"damaged answer: {error}"
        finally:
            self.ended = True
            self._stream.cancel()
            if sending is not None:
                sending.cancel()
            for answer in self._waiting.values():
                if not answer.done():
                    answer.set_exception(BrokenError(reason))


async def serve(stream: Any, answer: Callable[[Frame], Awaitable[Frame]], unread_max: int) -> None:
    """Serve the calls of *stream* concurrently, until it ends or *unread_max* answers are unread."""
    outbox = _Outbox()
    running: dict[int, asyncio.Task[None]] = {}

    async def run(call: Frame) -> None:
        outbox.put(await answer(call))
        running.pop(call.number, None)

    await stream.write(_ENCODER.encode([]))
    sending = asyncio.create_task(outbox.send(stream), name="rpc-trunk-send")
    try:
        while (data := await stream.read()) is not grpc.aio.EOF:
            calls = _DECODER.decode(data) if len(data) <= 3 * BATCH_BYTES else None
            if calls is None or len(calls) + len(outbox.frames) > unread_max:
                await stream.abort(grpc.StatusCode.RESOURCE_EXHAUSTED, "too many calls at once")
            for call in calls or ():
                if (earlier := running.pop(call.number, None)) is not None:
                    earlier.cancel()
                if call.what:
                    running[call.number] = asyncio.create_task(run(call), name="rpc-trunk-call")
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        await stream.abort(grpc.StatusCode.INVALID_ARGUMENT, f"not a list of calls: {error}")
    finally:
        for task in (sending, *running.values()):
            task.cancel()
