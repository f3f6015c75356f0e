"""A server that is known by its name comes back with another IP address, and its old address goes to another server."""

import asyncio
import contextlib
import logging

import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset
import pytest

from agent.errors import Unreachable
from agent.rpc import client as rpc_client
from agent.rpc.client import RpcClient
from agent.rpc.methods import STATUS_PING, Request
from agent.rpc.service import RpcServer
from telemetry.metrics.recorder import NullRecorder
from tests.harness.ports import free_port

LOGGER = logging.getLogger("test.rpc")
OLD_IP, NEW_IP = "127.0.0.2", "127.0.0.3"
WANTED, OTHER = 2, 3


class NameServer(asyncio.DatagramProtocol):
    """Answers with `ip`. Without one the name does not exist, as with a stopped container."""

    ip = OLD_IP

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, sender):
        answer = dns.message.make_response(dns.message.from_wire(data))
        question = answer.question[0]
        if not self.ip:
            answer.set_rcode(dns.rcode.NXDOMAIN)
        elif question.rdtype == dns.rdatatype.A:
            answer.answer.append(dns.rrset.from_text(question.name, 600, "IN", "A", self.ip))
        self.transport.sendto(answer.to_wire(), sender)


class Numbered:
    def __init__(self, number):
        self.number = number

    async def dispatch(self, method, request, peer):
        return method.response(index=self.number)


@contextlib.asynccontextmanager
async def running(number, ip, port):
    server = RpcServer(ip, port, Numbered(number), NullRecorder(), LOGGER)
    await server.start()
    try:
        yield
    finally:
        await server.stop(0)


@contextlib.asynccontextmanager
async def calling_by_name(port, *, trunks):
    """Yield the name server, and a function that returns the number of the server that answers, or None."""
    transport, names = await asyncio.get_running_loop().create_datagram_endpoint(NameServer, ("127.0.0.1", 0))
    address = f"dns://127.0.0.1:{transport.get_extra_info('sockname')[1]}/server-2.example.org.:{port}"
    client = RpcClient(NullRecorder(), LOGGER, trunks=trunks)

    async def who_answers():
        try:
            return (await client.call(address, STATUS_PING, Request(), 5)).index
        except Unreachable:
            return None

    try:
        yield names, who_answers
    finally:
        await client.close()
        transport.close()


@pytest.mark.parametrize("trunks", [False, True])
@pytest.mark.parametrize("calls_meanwhile", [0, 3])
async def test_calls_follow_the_name(monkeypatch, trunks, calls_meanwhile):
    monkeypatch.setattr(rpc_client, "LOOKUP_RETRY_SECONDS", 0.1)
    port = free_port()
    async with calling_by_name(port, trunks=trunks) as (names, who_answers):
        async with running(WANTED, OLD_IP, port):
            assert WANTED == await who_answers()

        names.ip = ""
        for _ in range(calls_meanwhile):
            assert await who_answers() is None

        names.ip = NEW_IP
        async with running(OTHER, OLD_IP, port), running(WANTED, NEW_IP, port), asyncio.timeout(10):
            while await who_answers() != WANTED:  # noqa: ASYNC110 - only a call shows who answers
                await asyncio.sleep(0.05)

            assert [WANTED] * 3 == [await who_answers() for _ in range(3)]
