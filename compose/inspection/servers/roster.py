"""Merges the replies of agents into one list of the region's servers. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple
from urllib.parse import urlsplit

from compose.inspection.servers.replies import Reply
from telemetry.cluster.quorum import RUNNING
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import ListedMember
from telemetry.nomad.guessing import http_addresses
from telemetry.shared.address import is_host_port, split_address


@dataclass(frozen=True, slots=True, kw_only=True)
class Roster:
    """The servers that some replies name: gossip's members, and the Raft peers that gossip has forgotten."""

    region: str
    members: Sequence[ListedMember]
    peer_ids: Mapping[str, str]
    """The Raft configuration: IDs by address. The IDs are empty if no server shows its Raft state."""
    own_replies: Mapping[str, Reply]
    """The reply of each server that showed its own state, by its name in gossip."""
    example: Reply | None
    """The reply whose scheme and configuration are used to guess HTTP addresses."""

    def is_peer(self, member: ListedMember) -> bool:
        """Return whether Raft lists the member's address or ID."""
        if member.rpc_address in self.peer_ids:
            return True
        return bool(member.raft_id) and member.raft_id in self.peer_ids.values()

    def urls(self, member: ListedMember) -> list[str]:
        """Return where the member's HTTP API may be, the most likely first."""
        if self.example is None or not is_host_port(member.rpc_address):
            return []
        scheme = urlsplit(self.example.api.address).scheme
        addresses = http_addresses(member, self.example.config, "")
        return [f"{scheme}://{address}" for address in addresses if is_host_port(address)]

    def raft_address(self, member: ListedMember) -> str:
        """Return the address at which Raft lists the member, or else the member's own."""
        for address, raft_id in self.peer_ids.items():
            if raft_id and raft_id == member.raft_id:
                return address
        return member.rpc_address


class _Authority(NamedTuple):
    """How far a reply can be trusted. An earlier field weighs more."""

    knows_leader: bool
    is_leader: bool
    peer_count: int


def roster_of(region: str, replies: Iterable[Reply]) -> Roster:
    """Return the servers of *region*. If that is empty, the replies say which region it is."""
    # A later reply overrides an earlier one, so the leader's comes last.
    ranked = sorted((reply for reply in replies if reply.answer in RUNNING), key=_authority_of)
    region = region or _region_of(ranked)
    in_region = [reply for reply in ranked if reply.config.get("Region", region) == region]
    own_replies = {reply.own.member: reply for reply in in_region if reply.own}
    members = _members_of(ranked, own_replies.values(), region)
    if peer_ids := _peers_with_ids(in_region):
        in_gossip = {member.raft_id for member in members}
    else:
        peer_ids = _peers_without_ids(ranked)
        in_gossip = {member.rpc_address for member in members}
    members += _forgotten_peers(peer_ids, members, in_gossip, region)
    return Roster(
        region=region, members=members, peer_ids=peer_ids, own_replies=own_replies, example=_example_of(ranked)
    )


def _authority_of(reply: Reply) -> _Authority:
    return _Authority(
        knows_leader=reply.answer is Answer.LEADER,
        is_leader=reply.own is not None and reply.own.leads,
        peer_count=len(reply.peers),
    )


def _region_of(ranked: Sequence[Reply]) -> str:
    for reply in reversed(ranked):
        if region := reply.gossip.ServerRegion or reply.config.get("Region"):
            return str(region)
    return "global"


def _example_of(ranked: Sequence[Reply]) -> Reply | None:
    for reply in reversed(ranked):
        if reply.config:
            return reply
    return ranked[-1] if ranked else None


def _members_of(ranked: Sequence[Reply], own_replies: Iterable[Reply], region: str) -> list[ListedMember]:
    members: dict[str, ListedMember] = {}
    for reply in ranked:
        for member in reply.gossip.servers(region):
            members[member.Name] = member
    for reply in own_replies:
        if corrected := _correction_from(reply, members, region):
            members[corrected.Name] = corrected
    # A server that is starting has no name in gossip yet.
    return [member for member in members.values() if member.agent]


def _correction_from(reply: Reply, members: Mapping[str, ListedMember], region: str) -> ListedMember | None:
    """Return the server as it sees itself, if *members* differs. Only a server itself is sure of its ID and address."""
    own = reply.own
    if own is None:
        return None
    reported = members.get(own.member)
    if reported is None or reported.raft_id != own.raft_id:
        return _member(name=own.member, address=own.address, raft_id=own.raft_id, region=region)
    if reported.rpc_address != own.address:
        own_gossip = {member.Name: member for member in reply.gossip.servers()}
        return own_gossip.get(own.member)
    return None


def _peers_with_ids(ranked: Sequence[Reply]) -> dict[str, str]:
    for reply in reversed(ranked):
        if reply.own and reply.own.peers:
            return {peer.address or peer.raft_address: peer.raft_id for peer in reply.own.peers}
    return {}


def _peers_without_ids(ranked: Sequence[Reply]) -> dict[str, str]:
    if not ranked:
        return {}
    return dict.fromkeys(ranked[-1].peers, "")


def _forgotten_peers(
    peer_ids: Mapping[str, str], members: Sequence[ListedMember], in_gossip: set[str], region: str
) -> list[ListedMember]:
    """Return the peers that are not *in_gossip*, which has IDs, or addresses if the peers have no IDs."""
    # A server that was wiped has a new ID at the address of its old one.
    wiped = {member.rpc_address for member in members if member.raft_id not in peer_ids.values()}
    forgotten = []
    for address, raft_id in peer_ids.items():
        identity = raft_id or address
        if identity not in in_gossip and address not in wiped and is_host_port(address):
            forgotten.append(_member(name=address, address=address, raft_id=raft_id, region=region))
    return forgotten


def _member(*, name: str, address: str, raft_id: str, region: str) -> ListedMember:
    host, port = split_address(address) if is_host_port(address) else ("", 0)
    return ListedMember(name, {"id": raft_id, "port": str(port), "region": region}, host)
