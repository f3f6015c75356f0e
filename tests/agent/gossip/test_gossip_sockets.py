"""Gossip over real sockets on loopback: joining, dying, leaving, keys, and what strangers send."""

import asyncio
import base64
import contextlib
import logging
import os
import random
import socket
import struct
import time
from dataclasses import replace

import pytest

from agent.config.gossip_keys import key_text
from agent.errors import ConfigError, RequestRefused
from agent.gossip import wire
from agent.gossip.keyring_file import read_keys
from agent.gossip.members import Event, Status
from agent.gossip.sealing import NONCE_BYTES, Keyring, Purpose, Seal
from agent.gossip.service import Gossip, GossipSettings
from agent.gossip.timings import LAN
from telemetry.shared.clock import SystemClock
from tests.agent.gossip.gossip_world import Recorded
from tests.clocks import StallFreeClock
from tests.harness.ports import free_ports

KEY, OTHER = b"k" * 32, b"o" * 32
QUICK = replace(
    LAN, probe_interval_seconds=0.2, probe_timeout_seconds=0.1, gossip_interval_seconds=0.04, stream_timeout_seconds=2.0
)
"""A fifth of the shipped times, so that a test takes seconds."""


def _settings(name, **options):
    options = {"join": (), "encrypt": "", "region": "global", "near": QUICK, "retry_interval_seconds": 0.5} | options
    return GossipSettings(
        name=f"{name}.global", bind_host="127.0.0.1", bind_port=0, advertise="127.0.0.1:4648",
        tags={"region": options["region"], "id": name}, **options,
    )  # fmt: skip


class Stage:
    """Servers that gossip in this process; each joins the first one."""

    def __init__(self):
        self.running, self.changes, self.clock = {}, [], StallFreeClock()

    async def start(self, name, **options):
        first = next(iter(self.running.values()), None)
        if first is not None and "join" not in options:
            options["join"] = (f"127.0.0.1:{first.address.port}",)
        gossip = Gossip(
            _settings(name, **options), random.Random(os.urandom(8)), self.clock, Recorded(),
            on_change=lambda change: self.changes.append((name, change)),
            on_given_up=lambda reason: self.changes.append((name, reason)),
        )  # fmt: skip
        await gossip.start()
        self.running[name] = gossip
        return gossip

    async def until(self, condition, seconds=10.0):
        end = self.clock.monotonic() + seconds
        while not condition():
            if self.clock.monotonic() > end:
                raise TimeoutError(f"not within {seconds} s")
            await asyncio.sleep(0.01)

    def see(self, about, status):
        views = [{v.name: v.status for v in g.members()} for name, g in self.running.items() if name != about]
        return all(view.get(f"{about}.global") is status for view in views)

    async def all_alive(self):
        await self.until(lambda: all(self.see(name, Status.ALIVE) for name in self.running))


@contextlib.asynccontextmanager
async def staged():
    """Yield a stage, and stop what was started on it."""
    stage = Stage()
    try:
        yield stage
    finally:
        for gossip in stage.running.values():
            await gossip.stop()


async def test_members_with_wrong_addresses_find_each_other_again():
    """
    One packet to each makes all look for the others where nobody is; the addresses that an operator wrote are still right.
    """
    async with staged() as stage:
        for name in ("a", "b", "c"):
            await stage.start(name)
        await stage.all_alive()
        now = int(time.time())
        moved = [wire.Alive(f"{name}.global", "127.0.0.1", 9, now + 1000, {"id": name}) for name in stage.running]
        for name, gossip in stage.running.items():
            others = [wire.encode(alive) for alive in moved if alive.name != f"{name}.global"]
            packet = Seal(Keyring()).close(Purpose.PACKET, wire.join(others), bytes(NONCE_BYTES))
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
                stranger.sendto(packet, ("127.0.0.1", gossip.address.port))
        await stage.until(lambda: any(change.event is Event.FAILED for _, change in stage.changes))
        # A member at its false address counts as alive until it is probed.
        addresses = {gossip.address for gossip in stage.running.values()}
        await stage.until(lambda: addresses == {view.address for view in stage.running["b"].members()})
        await stage.all_alive()
        assert addresses == {view.address for view in stage.running["b"].members()}


@pytest.mark.parametrize("encrypt", ["", key_text(KEY)])
async def test_servers_join_by_one_address_and_see_a_death_and_a_leave(encrypt):
    """With and without a key: three know each other, one that stops without a word fails, one that leaves has left."""
    async with staged() as stage:
        for name in ("a", "b", "c"):
            await stage.start(name, encrypt=encrypt)
        await stage.all_alive()
        await stage.running.pop("b").stop()
        await stage.until(lambda: stage.see("b", Status.FAILED))
        leaver = stage.running.pop("c")
        leaving = asyncio.create_task(leaver.leave())
        await stage.until(leaving.done, 1.0)
        await leaving
        await stage.until(lambda: stage.see("c", Status.LEFT), 1.0)
        await leaver.stop()
        assert stage.running["a"].force_leave("b.global", prune=True)
        assert [view.name for view in stage.running["a"].members()] == ["a.global", "c.global"]


@pytest.mark.parametrize(("first", "second"), [(KEY, OTHER), (KEY, b""), (b"", KEY)])
async def test_another_key_is_refused_with_one_line(caplog, first, second):
    """Servers with different keys, or with and without one, do not join; the log says so once, and to both."""
    caplog.set_level(logging.INFO)
    async with staged() as stage:
        a = await stage.start("a", encrypt=key_text(first) if first else "")
        b = await stage.start("b", encrypt=key_text(second) if second else "", retry_interval_seconds=0.1)
        await stage.until(lambda: a._sockets.refused >= 3)
        assert ["a.global"] == [view.name for view in a.members()]
        assert ["b.global"] == [view.name for view in b.members()]
    (refused,) = [record.getMessage() for record in caplog.records if "gossip refused" in record.getMessage()]
    assert "key" in refused
    assert "same encrypt" in caplog.text


async def test_keys_are_rotated_over_gossip_and_kept_in_the_file(tmp_path):
    """Install, use, remove reach every member, and a restart reads the new key whatever encrypt says."""
    async with staged() as stage:
        for name in ("a", "b"):
            await stage.start(name, encrypt=key_text(KEY), keyring_file=tmp_path / name)
        await stage.all_alive()
        a = stage.running["a"]
        for operation in ("install", "use"):
            answers = await a.keyring(operation, key_text(OTHER))
            assert (2, {}) == (answers.asked, answers.messages)
        assert "primary" in (await a.keyring("remove", key_text(OTHER))).messages["b.global"]
        assert {} == (await a.keyring("remove", key_text(KEY))).messages
        listed = await a.keyring("list")
        assert ({key_text(OTHER): 2}, {key_text(OTHER): 2}) == (listed.keys, listed.primary_keys)
        assert [OTHER] == read_keys(tmp_path / "b")
        assert (tmp_path / "b").stat().st_mode & 0o777 == 0o600
        with pytest.raises(RequestRefused, match="base64"):
            await a.keyring("install", "nonsense!")


async def test_without_encryption_there_is_no_keyring():
    """An operation on the keyring says what is missing, and no stream gets one either."""
    async with staged() as stage:
        a = await stage.start("a")
        with pytest.raises(RequestRefused, match="not encrypted"):
            await a.keyring("list")


async def test_a_join_stops_after_the_allowed_attempts():
    """With retry_max, the caller gets the reason."""
    async with staged() as stage:
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            address = f"127.0.0.1:{free.getsockname()[1]}"
            await stage.start("a", join=(address,), retry_max=2, retry_interval_seconds=0.05)
            await stage.until(lambda: any(isinstance(told, str) for _, told in stage.changes))
        reason = next(told for _, told in stage.changes if isinstance(told, str))
        assert "retry_max" in reason
        assert address in reason


async def test_a_join_resolves_a_name_and_reports_an_unknown_one():
    """Names are resolved at the join. An unknown name is reported as an error beside the other results."""
    async with staged() as stage:
        a = await stage.start("a")
        b = await stage.start("b", join=())
        joined, errors = await b.join([f"localhost:{a.address.port}", "no.such.host.invalid"])
        assert joined == 1
        assert any("no.such.host.invalid" in error for error in errors)


async def test_a_join_to_the_wrong_port_names_the_gossip_port():
    """Nobody listens, or an HTTP API does: an operator has mistaken the port, and reads which it is."""
    async with staged() as stage:
        a = await stage.start("a")

        async def answer(_reader, writer):
            writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")

        web = await asyncio.start_server(answer, "127.0.0.1", 0)
        port = web.sockets[0].getsockname()[1]
        _, spoken = await a.join([f"127.0.0.1:{port}"])
        web.close()
        _, refused = await a.join([f"127.0.0.1:{port}"])

        where = "a server gossips on its ports.serf, 4648 by default"
        assert [f"127.0.0.1:{port}: Connection refused: {where}"] == refused
        assert f"127.0.0.1:{port}: no gossip" in spoken[0]
        assert spoken[0].endswith(where)


async def test_garbage_from_strangers_does_not_disturb_gossip():
    """Random packets, huge lengths, slow and many connections leave two servers gossiping."""
    async with staged() as stage:
        a = await stage.start("a", encrypt=key_text(KEY))
        await stage.start("b", encrypt=key_text(KEY))
        await stage.all_alive()
        rng = random.Random(4)
        held = []
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            for number in range(2000):
                udp.sendto(rng.randbytes(rng.randint(0, 9000)), ("127.0.0.1", a.address.port))
                if number % 100 == 0:
                    await asyncio.sleep(0)
        for _ in range(60):
            _, writer = await asyncio.open_connection("127.0.0.1", a.address.port)
            held.append(writer)
            writer.write(
                rng.choice([b"", struct.pack(">I", 2**32 - 1), struct.pack(">I", 10) + b"x" * 10, b"GET / HTTP"])
            )
        stuck = len(a._sockets._streams)
        await asyncio.sleep(1.5)
        assert stuck <= 8
        for writer in held:
            writer.transport.abort()
        assert stage.see("b", Status.ALIVE)
        assert not [change for _, change in stage.changes if getattr(change, "event", None) is Event.FAILED]


async def test_port_0_picks_a_port_that_is_free_for_udp_too(monkeypatch):
    """For port 0, the system chooses a free TCP port, whose UDP port may belong to another process."""
    start_server = asyncio.start_server
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", *free_ports(1)))
        chosen = [taken.getsockname()[1]]

        def choose_badly_once(accepted, host, port, **options):
            return start_server(accepted, host, chosen.pop() if chosen else port, **options)

        monkeypatch.setattr(asyncio, "start_server", choose_badly_once)
        async with staged() as stage:
            a = await stage.start("a")
            await stage.start("b")
            await stage.all_alive()

            assert taken.getsockname()[1] != a.address.port


async def test_the_error_about_an_address_in_use_has_the_remedy():
    """A second process on the port is refused with the key to change."""
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        settings = replace(_settings("a"), bind_port=port)
        gossip = Gossip(settings, random.Random(1), SystemClock(), Recorded())
        with pytest.raises(ConfigError, match=r"ports \{ serf"):
            await gossip.start()


@pytest.mark.parametrize(("text", "reason"), [("abc", "base64"), (base64.b64encode(b"x" * 5).decode(), "5 bytes")])
def test_a_bad_key_stops_the_start(text, reason):
    """The error says which values `encrypt` accepts."""
    with pytest.raises(ConfigError, match=reason):
        Gossip(_settings("a", encrypt=text), random.Random(1), SystemClock(), Recorded())


def test_a_damaged_keyring_stops_the_start(tmp_path):
    """A server does not go on with other keys than those it was given."""
    (tmp_path / "keys").write_text("[]")
    with pytest.raises(ConfigError, match="keyring"):
        Gossip(_settings("a", keyring_file=tmp_path / "keys"), random.Random(1), SystemClock(), Recorded())
