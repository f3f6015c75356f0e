"""What identifies servers without a token. A command sends it to `outrider serve`, which compares it with its regions."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from compose.locating.identity import Agents, Match


@dataclass(frozen=True, slots=True)
class Fingerprint:
    """The Raft peers and the IDs of the public signing keys, of one or more regions. An empty set means unknown."""

    peers: frozenset[str] = frozenset()
    keys: frozenset[str] = frozenset()

    @classmethod
    def from_query(cls, query: Mapping[str, str]) -> Fingerprint:
        """Return the fingerprint that a caller has sent."""
        peers = frozenset(query.get("peers", "").split(","))
        keys = frozenset(query.get("keys", "").split(","))
        return cls(peers - {""}, keys - {""})

    def as_query(self) -> dict[str, str]:
        """Return the parameters for a request to `outrider serve`."""
        return {"peers": ",".join(sorted(self.peers)), "keys": ",".join(sorted(self.keys))}

    def match(self, other: Fingerprint) -> Match:
        """Return whether both have a region in common."""
        if not self.peers or not other.peers:
            return Match.UNKNOWN
        if self.peers.isdisjoint(other.peers):
            return Match.DIFFERENT
        # Two private networks can use the same addresses.
        if self.keys and other.keys and self.keys.isdisjoint(other.keys):
            return Match.DIFFERENT
        return Match.SAME


def fingerprint_of(regions: Iterable[Agents]) -> Fingerprint:
    """Return the fingerprint of the *regions* that answer. No token is sent."""
    peers: set[str] = set()
    keys: set[str] = set()
    for region in regions:
        if region.peers:
            peers |= region.peers
            keys |= region.key_ids()
    return Fingerprint(frozenset(peers), frozenset(keys))
