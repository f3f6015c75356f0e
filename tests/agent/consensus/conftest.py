"""What tests of the replicated log share: links between servers, and whole replicators, closed at the end."""

import asyncio
import logging
import random

import pytest

from agent.consensus.engine_parts import Timing
from agent.consensus.identity import hello_of
from agent.consensus.pysyncobj_replicator import PysyncobjReplicator, RaftSettings
from agent.consensus.replicator import Peer, RaftState
from agent.consensus.transport import TcpTransport, TransportSettings
from telemetry.shared.clock import SystemClock
from tests.clocks import StallFreeClock
from tests.harness.ports import free_port
from tests.sim.raft_world import CountingRecorder

RETRY = (0.01, 0.02)
STEADY = Timing().scaled(3)
"""Of groups of several: a machine that stands still for a second must not cost the leader its lease."""


class Ear:
    """Keeps what the transport told."""

    def __init__(self):
        self.messages, self.connected, self.lost, self.silent, self.taken = [], [], [], [], []

    def on_message(self, node, message):
        self.messages.append((node, message))

    def on_connected(self, node):
        self.connected.append(node)

    def on_disconnected(self, node):
        self.lost.append(node)

    def on_silent(self, node):
        self.silent.append(node)


def poll_until(condition, *transports, rounds=400):
    """Poll until *condition* holds; return whether it did in time."""
    for _ in range(rounds):
        if condition():
            return True
        for links in transports:
            links.poll(0.005)
    return condition()


@pytest.fixture
def linked(monkeypatch):
    """Makes transports that listen on a port and dial others, each with an ear; closes them at the end."""
    # The kernel's timer cannot leave out a stall.
    monkeypatch.setattr("agent.consensus.connections._UNREAD_TIMEOUT_MS", 0)
    transports, shared = [], StallFreeClock()

    def make(name, port, peers, *, tls=None, host="127.0.0.1", admits=lambda _hello: False, clock=shared):
        address, ear = f"127.0.0.1:{port}", Ear()
        hello = hello_of(f"id-{name}", name, (address, address), "global")
        dialled = tuple(f"{host}:{peer}" for peer in peers)
        settings = TransportSettings(hello, address, dialled, RETRY, tls, taken=lambda: ear.taken.append(name))
        links = TcpTransport(settings, clock, random.Random(1), logging.getLogger("raft-test"))
        transports.append(links)
        links.bind(ear, admits)
        return links, ear

    yield make
    for links in transports:
        links.close()


class Machine:
    """A state machine of appended bytes, and an observer that keeps what it hears."""

    def __init__(self):
        self.commands, self.heard = [], []

    def apply(self, index, command):
        if command == b"poison":
            raise ValueError("poison")
        self.commands.append(command)
        return b"%d" % len(self.commands)

    def dump(self):
        frozen = tuple(self.commands)
        return lambda: b"\n".join(frozen)

    def load(self, data):
        self.commands = data.split(b"\n")

    def state_changed(self, old, new, term, reason):
        self.heard.append((old, new, term, reason))

    def leader_changed(self, leader):
        self.heard.append(leader and leader.name)


@pytest.fixture
def made():
    """Makes replicators with their machines and recorders, and stops them at the end."""
    running = []

    def make(address=None, peers=(), **settings):
        address = address or f"127.0.0.1:{free_port()}"
        machine, recorder = Machine(), CountingRecorder()
        given = {
            "me": Peer(f"id-{address}", address, address, f"rpc-{address}"),
            "bind_address": address,
            "timing": Timing().scaled(0.5),
            **settings,
        }
        replicator = PysyncobjReplicator(
            RaftSettings(peers=tuple(peers), **given),
            machine,
            machine,
            recorder,
            SystemClock(),
            logging.getLogger("raft-test"),
        )
        replicator.start()
        running.append(replicator)
        return replicator, machine, recorder

    yield make
    for replicator in running:
        replicator.stop()


async def until(condition, within=10.0):
    """Wait until *condition* gives something true, and return it; a Raft thread tells nobody of it."""
    async with asyncio.timeout(within):
        while not (found := condition()):  # noqa: ASYNC110
            await asyncio.sleep(0.005)
    return found


async def three(made, folder=None):
    """Return three replicators with their machines and recorders, the leader first; their logs are below *folder*."""
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
    trio = [
        made(address, set(addresses) - {address}, timing=STEADY, data_dir=folder and folder / address)
        for address in addresses
    ]
    await until(lambda: any(r.status().state is RaftState.LEADER for r, _, _ in trio))
    await until(lambda: all(r.status().leader for r, _, _ in trio))
    return sorted(trio, key=lambda part: part[0].status().state is not RaftState.LEADER)


def leads(replicator):
    return lambda: replicator.status().state is RaftState.LEADER
