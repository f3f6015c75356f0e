"""The servers of a group as the log says them: changes of one server, and what is in force where."""

import pytest

from agent.consensus.codec import CodecError, CommandKind
from agent.consensus.configuration import (
    SERVERS_MAX,
    Configuration,
    Configurations,
    ConfiguredServer,
    configurations_in,
    decode_configuration,
    encode_configuration,
)
from agent.consensus.raft_log import mark
from agent.consensus.replicator import Peer
from agent.consensus.snapshot_store import Snapshot, SnapshotError, decode_snapshot, encode_snapshot
from agent.errors import NotFound, RequestRefused


def server(name, *, voter=True):
    return ConfiguredServer(f"id-{name}", name, f"{name}:4649", f"{name}:4647", voter)


def peer(name):
    return server(name).peer


THREE = Configuration((server("a"), server("b"), server("c")))


@pytest.mark.parametrize("data", [b"", b"\xc1", b"\x91\x91\x95\x01\xa0\xa0\xa0\xc3", b"\x92\x90\x90"])
def test_bytes_that_are_no_configuration_are_refused(data):
    """Nothing half understood becomes the servers of a group."""
    with pytest.raises(CodecError, match="not a Raft configuration"):
        decode_configuration(data)


@pytest.mark.parametrize("text", ["id-b", "b:4649", "b:4647"])
def test_a_server_is_found_by_id_and_by_either_address(text):
    """Operators name a server by its id, or by the address that list-peers shows."""
    assert server("b") == THREE.find(text)


@pytest.mark.parametrize("text", ["id-x", "", "b"])
def test_a_server_that_is_not_there_is_named(text):
    """What is not found is refused with what was asked for."""
    with pytest.raises(NotFound, match=f'"{text}" was not found in the Raft configuration'):
        THREE.find(text)


def test_a_server_is_added_once_and_its_vote_is_changed():
    """Adding a server that is there changes its vote, and no other."""
    without_vote = THREE.with_server(peer("d"), voter=False)

    promoted = without_vote.with_server(peer("d"), voter=True)

    assert 3 == len(without_vote.voters)
    assert (*THREE.servers, server("d")) == promoted.servers


def test_a_server_whose_id_was_not_known_is_not_there_twice():
    """A server known by its address alone gets its id when it is added."""
    bootstrapped = Configuration((server("a"), ConfiguredServer("", "", "b:4649", "", voter=True)))

    assert (server("a"), server("b")) == bootstrapped.with_server(peer("b"), voter=True).servers


UNHEARD = Configuration((server("a"), ConfiguredServer("", "", "b.example:4649", "", voter=True)))
FULL = Configuration(tuple(server(f"s{number}") for number in range(SERVERS_MAX)))


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda: THREE.with_server(Peer("new", "b", "b:4649", "b:4647"), voter=False), "is the address of server id-b"),
        (lambda: UNHEARD.with_server(peer("b"), voter=False), r"the server at b\.example:4649 was not heard yet"),
        (lambda: Configuration((server("a"), server("b", voter=False))).without(peer("a")), "no server .* that votes"),
        (lambda: FULL.with_server(peer("more"), voter=False), f"holds {SERVERS_MAX} servers already"),
    ],
    ids=["one address for two", "it may be the one that was not heard", "the last voter", "too many"],
)
def test_a_change_that_would_break_a_group_is_refused(change, reason):
    """Nobody may vote twice, and somebody must; more servers than any group has are no group."""
    with pytest.raises(RequestRefused, match=reason):
        change()


def test_configurations_are_found_among_entries():
    """Only entries of their kind are taken for configurations."""
    entry = (bytes([CommandKind.CONFIGURATION]) + encode_configuration(THREE), 7, 2)

    assert [(7, THREE)] == configurations_in([mark(5, 1), (b"\x00write", 6, 2), entry])


def history():
    found = Configurations(Configuration((server("a"),)))
    found.append(5, Configuration((server("a"), server("b", voter=False))))
    found.append(9, Configuration((server("a"), server("b"))))
    return found


def test_the_newest_configuration_counts_until_its_entry_goes():
    """What was in force is known for each index; a truncation brings it back, down to the bootstrap's."""
    found = history()

    assert [0, 0, 5, 5, 9, 9] == [found.at(index)[0] for index in (1, 4, 5, 8, 9, 100)]
    assert (9, 2) == (found.newest_index, len(found.newest.voters))
    with pytest.raises(ValueError, match="of entry 9 after that of 9"):
        found.append(9, THREE)
    assert found.truncate_from(9)
    assert (5, 1) == (found.newest_index, len(found.newest.voters))
    assert not found.truncate_from(6)
    assert found.truncate_from(2)
    assert 0 == found.newest_index


def test_compaction_and_a_snapshot_keep_what_is_in_force():
    """What was replaced before the log begins is forgotten; a snapshot's configuration replaces all up to its index."""
    found = history()

    found.compact_to(7)

    assert [5, 5, 9] == [found.at(index)[0] for index in (1, 8, 9)]
    assert not found.truncate_from(10)
    found.restart(7, THREE)
    assert ((7, THREE), 9) == (found.at(8), found.newest_index)


def test_a_snapshot_carries_the_configuration():
    """State and configuration come back apart."""
    snapshot = Snapshot(42, 7, b"state", encode_configuration(THREE))

    assert snapshot == decode_snapshot(encode_snapshot(snapshot))


def test_a_snapshot_that_claims_a_configuration_and_has_none_is_refused():
    """A length beyond the end is damage, not an empty configuration."""
    from agent.consensus import snapshot_store

    blob = bytearray(encode_snapshot(Snapshot(42, 7, b"state", cluster_id="1" * 32)))
    blob[11] = 2  # this version reads the id as the length
    crc = snapshot_store.zlib.crc32(
        blob[snapshot_store._HEADER_BYTES :], snapshot_store.zlib.crc32(blob[: snapshot_store._HEADER.size])
    )
    blob[snapshot_store._HEADER.size : snapshot_store._HEADER_BYTES] = crc.to_bytes(4)

    with pytest.raises(SnapshotError, match="no whole Raft configuration"):
        decode_snapshot(bytes(blob))


def test_of_two_servers_without_an_id_the_right_one_goes():
    """Servers of which only the address is known are told apart by it."""
    unknown = tuple(ConfiguredServer("", "", f"{name}:4649", "", voter=True) for name in "bc")
    group = Configuration((server("a"), *unknown))

    assert (server("a"), unknown[0]) == group.without(group.find("c:4649").peer).servers
