"""Servers as `GET /v1/agent/members` shows them.

Gossip knows them and their state. Without gossip, as in a simulation, the list is the Raft configuration, and a server
without a connection is "failed".
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from agent.consensus.replicator import Peer
from agent.gossip.bootstrap import RAFT_TAG
from agent.gossip.members import MemberView, Status

STATE_TAG = "state_vsn"
"""A leader of release 0.7.0 accepts large jobs and stores job files only while every server has this tag with "4"."""


@dataclass(frozen=True, slots=True)
class Member:
    """One server of the Raft configuration; `serf_address` is host:port of gossip."""

    peer: Peer
    serf_address: str
    alive: bool
    region: str
    datacenter: str
    version: str
    expect: int


def server_tags(peer: Peer, region: str, datacenter: str, version: str, expect: int) -> dict[str, str]:
    """Return the tags that a server sends in gossip, under Nomad's names."""
    host, _, port = peer.rpc_address.rpartition(":")
    tags = {
        "role": "nomad",
        "region": region,
        "dc": datacenter,
        "id": peer.server_id,
        "rpc_addr": host.strip("[]"),
        "port": port,
        "raft_vsn": "3",
        "vsn": "1",
        "build": version,
        # Not in Nomad, where Raft uses the RPC port.
        RAFT_TAG: peer.raft_address,
        STATE_TAG: "4",
    }
    if expect:
        tags["expect"] = str(expect)
    return tags


def member_body(member: Member) -> dict[str, Any]:
    """Return *member* in Nomad's shape."""
    host, _, port = member.serf_address.rpartition(":")
    tags = server_tags(member.peer, member.region, member.datacenter, member.version, member.expect)
    return _body(
        f"{member.peer.name}.{member.region}", host, int(port or 0), tags, "alive" if member.alive else "failed"
    )


def regions_of(bodies: Iterable[Mapping[str, Any]], own: str) -> list[str]:
    """Return *own* and the regions of *members*, sorted. A region whose servers have all left is not listed."""
    known = {str(body["Tags"].get("region", "")) for body in bodies if body["Status"] != Status.LEFT.value}
    return sorted({own, *known} - {""})


def gossip_body(view: MemberView) -> dict[str, Any]:
    """Return a member of gossip in Nomad's shape."""
    return _body(view.name, view.address.host, view.address.port, view.tags, view.status.value)


def _body(name: str, host: str, port: int, tags: Mapping[str, str], status: str) -> dict[str, Any]:
    return {
        "Name": name,
        "Addr": host,
        "Port": port,
        "Tags": dict(tags),
        "Status": status,
        "ProtocolMin": 1,
        "ProtocolMax": 5,
        "ProtocolCur": 2,
        "DelegateMin": 2,
        "DelegateMax": 5,
        "DelegateCur": 4,
    }
