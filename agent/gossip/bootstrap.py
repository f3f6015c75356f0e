"""Chooses the servers that form the first Raft cluster, if the configuration does not list them all.

Each server waits until gossip shows as many live servers as expected. It keeps them as its choice for good, and
announces the choice in a tag. The cluster begins once all chosen servers have announced the same. Because no server
ever changes its choice, two clusters with different choices cannot share a member; so with one expected size there is
one cluster. If there are more servers than expected, nobody chooses.

Source: Nomad's `bootstrap_expect`, which asks the other servers for their Raft peers instead.
"""

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from agent.gossip.members import MemberView, Status

TAG = "boot"
"""The tag with a digest of a server's choice, followed by FORMED once the cluster has begun."""

RAFT_TAG = "raft"
"""The tag with host:port of a server's Raft listener; in Nomad, Raft uses the RPC port."""

GROUP_TAG = "group"
"""This tag is set while a server belongs to a cluster with a leader. New servers then wait to be added."""

CLUSTER_TAG = "cluster"
"""The tag with the id of a server's cluster, once it is known."""

_FORMED = ":formed"


@dataclass(frozen=True, slots=True)
class Choice:
    """The first servers of a cluster, Raft addresses by id; `formed` once the cluster has begun.

    An empty choice means that this server waits to join an existing cluster.
    """

    peers: Mapping[str, str]
    formed: bool = False

    @property
    def tag(self) -> str:
        """The value of the tag."""
        digest = hashlib.sha256("\n".join(sorted(self.peers)).encode()).hexdigest()[:32]
        return digest + (_FORMED if self.formed else "")


@dataclass(frozen=True, slots=True)
class Waiting:
    """There is no cluster yet; `reason` is for the log."""

    reason: str


def choose(views: Sequence[MemberView], region: str, expect: int) -> Choice | Waiting:
    """Return the live servers of *region* as a choice, if their number matches what each of them expects."""
    found = [
        view
        for view in views
        if view.status is Status.ALIVE
        and not view.suspected
        and view.tags.get("region") == region
        and view.tags.get("expect") == str(expect)
        and view.tags.get("id")
        and view.tags.get(RAFT_TAG)
    ]
    names = ", ".join(view.name for view in found)
    if len(found) < expect:
        return Waiting(f"{len(found)} of {expect} servers are there: {names}")
    if len(found) > expect:
        return Waiting(
            f"{len(found)} servers expect to be {expect}: {names}; stop those that are too many, or set "
            f"bootstrap_expect = {len(found)} on all"
        )
    peers = {view.tags["id"]: view.tags[RAFT_TAG] for view in found}
    if len(peers) < expect:
        return Waiting(f"two servers have the same id: {names}; was a data_dir copied?")
    return Choice(peers)


def joinable(choice: Choice | None, own_id: str, region: str, views: Sequence[MemberView]) -> bool:
    """Return whether to wait for an existing cluster instead of forming one.

    Before this server has chosen, wait if any live server of the region belongs to a cluster. Afterwards, wait only if
    a chosen server belongs to another cluster, because then this choice can never form one.
    """
    for view in views:
        if (
            view.status is not Status.ALIVE
            or view.tags.get("region") != region
            or view.tags.get("id") in {None, own_id}
        ):
            continue
        chosen = choice is None or (
            view.tags["id"] in choice.peers and view.tags.get(TAG) != Choice(choice.peers, formed=True).tag
        )
        if chosen and view.tags.get(GROUP_TAG):
            return True
    return False


def agreed(choice: Choice, own_id: str, views: Sequence[MemberView]) -> Choice | Waiting:
    """Return *choice* as formed if all its other servers chose the same, or one of them has begun."""
    tags_by_id = {view.tags["id"]: view.tags.get(TAG, "") for view in views if view.tags.get("id") in choice.peers}
    others = sorted(set(choice.peers) - {own_id})
    formed = Choice(choice.peers, formed=True)
    if any(tags_by_id.get(peer) == formed.tag for peer in others):
        return formed
    missing = [peer for peer in others if tags_by_id.get(peer, "") != Choice(choice.peers).tag]
    if not missing:
        return formed
    differing = [peer for peer in missing if tags_by_id.get(peer)]
    if differing:
        return Waiting(f"other servers chose another group: {', '.join(differing)}; see bootstrap.json of each")
    return Waiting(f"others have not chosen yet: {', '.join(missing)}")
