"""Membership: which node is which server, who votes, and which changes a leader may make.

A node is the address at which we dial a server. Source: Raft dissertation (Ongaro), section 4.
"""

from collections.abc import Callable, Collection, Mapping

from agent.consensus.codec import Hello
from agent.consensus.configuration import Configuration, ConfiguredServer
from agent.consensus.engine_parts import Links
from agent.consensus.replicator import Peer, Standing
from agent.errors import RequestRefused
from agent.shared.quorum import majority

_PARTING_SECONDS = 5.0
"""How long the leader tries to tell a server that it was removed."""


class Membership:
    """The newest configuration, keyed by node."""

    def __init__(self, me: Peer, links: Links, configuration: Configuration) -> None:
        self._me, self._links = me, links
        self._removed: dict[str, int] = {}  # the index of each removal that is not committed yet
        self._parting: dict[str, tuple[int, float]] = {}  # committed removals: index and notification deadline
        self.linked: list[str] = []
        self.configure(configuration, None)

    def configure(self, configuration: Configuration, leader: str | None) -> None:
        """Apply *configuration*. Stay connected to *leader*, because an old configuration may not include it."""
        own = configuration.of(self._me)
        self.configuration = configuration
        self.standing = Standing.NONE if own is None else Standing.VOTER if own.voter else Standing.NONVOTER
        others = {self._node_of(server): server for server in configuration.servers if server != own}
        self.others = {node: others[node] for node in sorted(others)}
        self.voters = [node for node, server in self.others.items() if server.voter]
        self.followers = sorted({*others, *self._parting})
        self.linked = sorted({*self.followers, *self._removed, *([leader] if leader else [])})
        self._peers: dict[str, tuple[Hello | None, Peer]] = {}

    def peer_of(self, node: str) -> Peer:
        """Return what is known of *node*: from its hello, else from the configuration, else its address."""
        hello, cached = self._links.identity(node), self._peers.get(node)
        if cached is not None and cached[0] is hello:
            return cached[1]
        if hello is not None and self.is_itself(node):
            peer = Peer(hello.server_id, hello.name, hello.raft_address, hello.rpc_address)
        else:
            known = self.others.get(node)
            peer = known.peer if known and known.server_id else Peer("", node, node, "")
        self._peers[node] = hello, peer
        return peer

    def is_itself(self, node: str) -> bool:
        """Return whether *node* is the server that the configuration means. Another may have taken its address."""
        hello, known = self._links.identity(node), self.others.get(node)
        return hello is None or known is None or known.server_id in {"", hello.server_id}

    def changed(self, change: Callable[[Configuration], Configuration], answering: Collection[str]) -> Configuration:
        """Return the result of *change*; raises RequestRefused if the leader would lose its vote or its quorum."""
        changed = change(Configuration(tuple(map(self._named, self.configuration.servers))))
        own = changed.of(self._me)
        if own is None or not own.voter:
            raise RequestRefused("the leader cannot take its own vote; hand the leadership over first")
        voters = changed.voters
        alive = sum(server == own or self._node_of(server) in answering for server in voters)
        if alive < majority(len(voters)):
            raise RequestRefused(
                f"{alive} of the {len(voters)} servers that would vote answer, {majority(len(voters))} are needed; "
                "start one of the others first"
            )
        return changed

    def note_removals(self, changed: Configuration, index: int) -> None:
        """Remember which servers the entry at *index* removes."""
        nodes = {self._node_of(server) for server in changed.servers}
        self._removed |= dict.fromkeys(set(self.others) - nodes, index)
        for node in nodes:
            self._parting.pop(node, None)
            self._removed.pop(node, None)

    def tell_removed(self, commit_index: int, match_index: Mapping[str, int], now: float) -> bool:
        """Replicate a committed removal to the removed server; return whether `configure` is needed.

        Wait for the commit: a server that held its own uncommitted removal would not campaign, and with its longer log
        it would not vote for any other server.
        """
        if not self._removed and not self._parting:
            return False
        committed = [node for node, index in self._removed.items() if index <= commit_index]
        for node in committed:
            self._parting[node] = (self._removed.pop(node), now + _PARTING_SECONDS)
        notified = [
            node for node, (index, end) in self._parting.items() if match_index.get(node, 0) >= index or now >= end
        ]
        for node in notified:
            del self._parting[node]
        return bool(committed or notified)

    def forget_removed(self) -> bool:
        """Stop notifying removed servers when the leadership ends; return whether `configure` is needed."""
        had = bool(self._removed or self._parting)
        self._removed, self._parting = {}, {}
        return had

    def _node_of(self, server: ConfiguredServer) -> str:
        """Return the address at which *server* is linked, else the one that it advertises."""
        for node in self.linked if server.server_id else ():
            hello = self._links.identity(node)
            # Compare the address too: a connection to the server's previous address may still be open.
            if hello and (hello.server_id, hello.raft_address) == (server.server_id, server.raft_address):
                return node
        return server.raft_address

    def _named(self, server: ConfiguredServer) -> ConfiguredServer:
        """Complete a server from a bootstrap or peers.json with the details from its hello."""
        if server.name:
            return server
        peer = self._me if server.raft_address == self._me.raft_address else self.peer_of(server.raft_address)
        return ConfiguredServer.of(peer, voter=server.voter)
