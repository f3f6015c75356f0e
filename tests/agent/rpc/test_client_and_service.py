"""The two ends of the wire against each other, over real gRPC on loopback."""

import asyncio
import contextlib
import logging
import re
import socket

import grpc
import msgspec
import pytest

from agent import errors
from agent.rpc import trunk
from agent.rpc.client import RpcClient, waiting_seconds
from agent.rpc.methods import (
    EVAL_DEQUEUE,
    NODE_GET_NODE,
    NODE_UPDATE_STATUS,
    STATUS_PING,
    Access,
    EvalDequeueRequest,
    NodeSpecificRequest,
    NodeUpdateStatusRequest,
    Request,
    Response,
)
from agent.rpc.service import EVERY_METHOD, RpcServer, join_host_port, peer_of
from telemetry.catalogue import rpc as catalogue
from telemetry.metrics.recorder import NullRecorder
from tests.harness.ports import free_port

LOGGER = logging.getLogger("test.rpc")
HEARTBEAT = NodeUpdateStatusRequest(node_id="n", status="ready")
QUESTION = NodeSpecificRequest(node_id="n")


BOTH_WAYS = pytest.mark.parametrize("trunks", [False, True])


class Counting:
    """A recorder that counts what was added."""

    def __init__(self):
        self.counts = {}

    def add(self, metric, amount=1.0, labels=(), expansion=""):
        self.counts[metric] = self.counts.get(metric, 0) + amount

    def set(self, metric, value, labels=(), expansion=""):
        raise AssertionError(metric)

    def observe(self, metric, value, labels=(), expansion=""):
        raise AssertionError(metric)


class Scripted:
    """A dispatcher that answers with what *answer* returns or raises."""

    def __init__(self, answer):
        self.answer = answer
        self.seen = []

    async def dispatch(self, method, request, peer):
        self.seen.append((method.name, request, peer))
        result = self.answer(method, request)
        return await result if asyncio.iscoroutine(result) else result


def raising(error):
    def answer(method, request):
        raise error

    return answer


@contextlib.asynccontextmanager
async def wired(answer, recorder=None, *, trunks=False):
    """Yield (client, address, dispatcher) of a server that answers with *answer*."""
    dispatcher = Scripted(answer)
    server = RpcServer("127.0.0.1", 0, dispatcher, recorder or NullRecorder(), LOGGER)
    await server.start()
    client = RpcClient(NullRecorder(), LOGGER, trunks=trunks)
    try:
        yield client, f"127.0.0.1:{server.port}", dispatcher
    finally:
        await client.close()
        await server.stop(0)


def sample(kind):
    """Return a value of the struct *kind* with something in each required field."""
    body = {}
    for field in msgspec.structs.fields(kind):
        if field.required:
            body[field.encode_name] = _sample_of(field.type)
    return msgspec.convert(body, kind)


def _sample_of(kind):
    kind = int if kind == int | None else kind
    if isinstance(kind, type) and issubclass(kind, msgspec.Struct):
        return msgspec.to_builtins(sample(kind))
    if kind is str or getattr(kind, "__supertype__", None) is str:
        return "x"
    return {int: 1, float: 1.0, bool: True, bytes: b"", dict: {}}.get(getattr(kind, "__origin__", kind), [])


@BOTH_WAYS
async def test_every_method_carries_its_request_and_its_response(trunks):
    """
    Each arrives as it was, and counts as a request, as a query if it is one, and as a read or write of its endpoint.

    Two that only read are writes to a Nomad, too.
    """
    recorder, queries = Counting(), set()
    async with wired(lambda method, request: sample(method.response), recorder, trunks=trunks) as (
        client,
        address,
        dispatcher,
    ):
        for name, method in EVERY_METHOD.items():
            recorder.counts.clear()
            request = sample(method.request)
            assert sample(method.response) == await client.call(address, method, request, 5)
            assert (name, request) == dispatcher.seen[-1][:2]
            assert 1 == recorder.counts.pop(catalogue.RPC_REQUEST)
            queries |= {name} if recorder.counts.pop(catalogue.RPC_QUERY, 0) else set()
            ((rate, count),) = recorder.counts.items()
            changes = method.access in {Access.WRITE, Access.LEADER_LOCAL} or name in {"Alloc.GetAllocs", "Job.Plan"}
            endpoint = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name.partition(".")[0]).lower()
            endpoint = "periodic" if name == "Job.ForcePeriodic" else endpoint
            assert (1, True) == (count, rate.name.startswith(f"nomad_nomad_rpc_{endpoint}_"))
            assert changes is rate.name.endswith("_write"), name
    assert dispatcher.seen[-1][2].startswith("127.0.0.1:")
    assert (True, False) == ("Node.GetNode" in queries, "Node.UpdateStatus" in queries)


@BOTH_WAYS
async def test_a_bug_at_the_server_is_logged_with_the_method(caplog, trunks):
    """An unexpected exception is logged there, and leaves a write unknown and a read refused with 500."""
    async with wired(raising(KeyError("secret-detail")), trunks=trunks) as (client, address, _):
        with pytest.raises(errors.UnknownOutcome, match=r"Node\.UpdateStatus: internal error") as write:
            await client.call(address, NODE_UPDATE_STATUS, HEARTBEAT, 5)
        with pytest.raises(errors.RequestRefused, match="internal error") as read:
            await client.call(address, NODE_GET_NODE, QUESTION, 5)
        write, read = write.value, read.value

    assert 500 == read.status
    assert "secret-detail" not in str(write)
    assert "method=Node.UpdateStatus" in caplog.text


@pytest.mark.parametrize(("listens", "seconds"), [(False, 30.0), (True, 0.3)])
async def test_a_call_without_a_listener_is_unreachable(listens, seconds):
    """
    A refused connection raises long before the deadline; a peer that accepts and says nothing, as a stopped one, by it.
    """
    client = RpcClient(NullRecorder(), LOGGER)
    with socket.create_server(("127.0.0.1", 0)) as mute:
        port = mute.getsockname()[1] if listens else free_port()
        async with asyncio.timeout(3):
            with pytest.raises(errors.Unreachable):
                await client.call(f"127.0.0.1:{port}", NODE_UPDATE_STATUS, HEARTBEAT, seconds)
    await client.close()


@BOTH_WAYS
async def test_a_write_without_an_answer_is_unknown_and_a_read_is_unreachable(trunks):
    """After the deadline of a call that was sent, a write may have happened; closing the client ends its calls."""

    async def never():
        await asyncio.Event().wait()

    async with wired(lambda method, request: never(), trunks=trunks) as (client, address, _):
        with pytest.raises(errors.UnknownOutcome):
            await client.call(address, NODE_UPDATE_STATUS, HEARTBEAT, 0.2)
        with pytest.raises(errors.Unreachable):
            await client.call(address, NODE_GET_NODE, QUESTION, 0.2)
        call = asyncio.create_task(client.call(address, NODE_UPDATE_STATUS, HEARTBEAT, 20))
        await asyncio.sleep(0.2)
        await client.close()
        done, _ = await asyncio.wait({call}, timeout=5)
        assert done
        with contextlib.suppress(asyncio.CancelledError, errors.OutriderError):
            await call


async def test_a_server_that_comes_back_is_found_within_seconds():
    """The same client reaches a server again soon after it returned to its port."""
    port = free_port()
    client = RpcClient(NullRecorder(), LOGGER)
    with pytest.raises(errors.Unreachable):
        await client.call(f"127.0.0.1:{port}", STATUS_PING, Request(), 1)
    server = RpcServer("127.0.0.1", port, Scripted(lambda method, request: Response()), NullRecorder(), LOGGER)
    await server.start()
    try:
        async with asyncio.timeout(3):
            while True:
                try:
                    await client.call(f"127.0.0.1:{port}", STATUS_PING, Request(), 1)
                    break
                except errors.Unreachable:
                    await asyncio.sleep(0.02)
    finally:
        await client.close()
        await server.stop(0)


async def test_a_port_in_use_is_a_configuration_error():
    """Two servers on one port are an error that names the address, not half of the calls each."""
    async with wired(lambda method, request: Response()) as (_, address, _dispatcher):
        port = int(address.rpartition(":")[2])
        with pytest.raises(errors.ConfigError, match=f"cannot listen on 127.0.0.1:{port}"):
            await RpcServer("127.0.0.1", port, Scripted(lambda m, r: Response()), NullRecorder(), LOGGER).start()


def test_the_wait_of_a_blocking_query_extends_the_deadline():
    """
    A blocking query may wait its own time and a sixteenth on top; a plain one may not; a dequeue waits what it says.
    """
    assert 0.0 == waiting_seconds(Request(max_query_time_seconds=60))
    assert 63.75 == waiting_seconds(Request(min_query_index=1, max_query_time_seconds=60))
    assert 0.5 == waiting_seconds(EvalDequeueRequest(schedulers=["service"]))
    assert EVAL_DEQUEUE.request is EvalDequeueRequest


def test_ipv6_addresses_have_brackets():
    """IPv6 addresses wear brackets, in what is listened on and in what a peer is called."""
    assert "[::1]:4647" == join_host_port("::1", 4647)
    assert "127.0.0.1:4647" == join_host_port("127.0.0.1", 4647)
    assert "127.0.0.1:5000" == peer_of("ipv4:127.0.0.1:5000")
    assert "[::1]:5000" == peer_of("ipv6:%5B::1%5D:5000")


async def test_calls_on_a_trunk_do_not_wait_for_each_other():
    """Each of a thousand gets its answer or its error, while an earlier one blocks; giving that up ends it at the server."""
    given_up = asyncio.Event()

    async def answer(method, request):
        if request.prefix == "blocks":
            try:
                await asyncio.Event().wait()
            finally:
                given_up.set()
        if request.prefix == "7":
            raise errors.NotLeader("there:1")
        return Response(index=int(request.prefix))

    async with wired(answer, trunks=True) as (client, address, _):
        blocked = asyncio.create_task(client.call(address, STATUS_PING, Request(prefix="blocks"), 60))
        calls = [client.call(address, STATUS_PING, Request(prefix=str(number)), 30) for number in range(1_000)]
        answers = await asyncio.gather(*calls, return_exceptions=True)
        assert "there:1" == answers.pop(7).leader
        assert [number for number in range(1_000) if number != 7] == [answer.index for answer in answers]
        assert not given_up.is_set()
        blocked.cancel()
        await asyncio.wait_for(given_up.wait(), 5)


@pytest.mark.parametrize(
    ("data", "status"),
    [
        (b"\xc1", "INVALID_ARGUMENT"),
        (b"\x91\x92\x01\xa1\xff", "INVALID_ARGUMENT"),
        (msgspec.msgpack.encode([[1, "x"]] * 20_000), "RESOURCE_EXHAUSTED"),
    ],
    ids=["no MessagePack", "no UTF-8", "a flood"],
)
async def test_a_trunk_ends_at_input_that_no_server_sends(data, status):
    """Nothing is dispatched."""
    async with (
        wired(lambda method, request: Response()) as (_, address, dispatcher),
        grpc.aio.insecure_channel(address, options=[("grpc.enable_http_proxy", 0)]) as channel,
    ):
        stream = channel.stream_stream(trunk.PATH)()
        await stream.read()
        await stream.write(data)
        assert (status, []) == ((await stream.code()).name, dispatcher.seen)
