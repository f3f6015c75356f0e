"""What autopilot shows of each server."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from agent.consensus.replicator import Peer, PeerStatus
from agent.gossip.members import Status


@pytest.mark.slow
async def test_each_server_has_its_own_version(start_server, monkeypatch):
    """It is empty for a server that gossip does not know."""
    peers = tuple(PeerStatus(Peer(name, name, name, name), True, True, 0.0, 1) for name in ("old", "unknown"))
    members = [SimpleNamespace(tags={"id": "old", "build": "0.1.0"}, status=Status.ALIVE)]
    async with start_server() as server:
        with monkeypatch.context() as patch:
            patch.setattr(server, "gossip", SimpleNamespace(members=lambda: members))
            patch.setattr(server.health, "_status", lambda: replace(server.replicator.status(), peers=peers))
            patch.setattr(server.health, "_next_round", 0.0)
            server.health.collect()

        assert ["0.0.0", "0.1.0", ""] == [each.version for each in server.health.response().servers]
