"""With whom a server begins: by gossip once, and by what it kept ever after, whatever its configuration lists by then."""

import json

import pytest

from agent.config.load import AgentFlags, load, this_host
from agent.consensus.replicator import Peer
from agent.errors import ConfigError
from agent.wiring.bootstrap import FILE, bootstrap_of

ME = Peer("id-1", "s1", "10.0.0.1:4649", "10.0.0.1:4647")
OTHERS = {"10.0.0.2:4649": "id-2", "10.0.0.3:4649": "id-3"}
UNKNOWN = dict.fromkeys(OTHERS, "")


@pytest.fixture
def begins(tmp_path):
    """Return a function that tells how the server begins when its file expects *expect* servers and lists *joins*."""

    def begin(expect, *joins):
        path = tmp_path / "agent.hcl"
        path.write_text(
            f'data_dir = "{tmp_path}"\nadvertise {{ http = "10.0.0.1" rpc = "10.0.0.1" serf = "10.0.0.1" }}\n'
            f"server {{ enabled = true bootstrap_expect = {expect} retry_join = {json.dumps(joins)} }}"
        )
        return bootstrap_of(load([path], AgentFlags(), {}, this_host()).config, ME, tmp_path)

    return begin


def _keep(folder, *, formed):
    peers = {"id-1": ME.raft_address, **{id_: address for address, id_ in OTHERS.items()}}
    (folder / FILE).write_text(json.dumps({"peers": peers, "formed": formed}))


def test_a_new_server_waits_for_gossip_also_where_its_file_lists_all(begins, tmp_path):
    """By the list alone new servers would form a group beside one that there is; a choice not agreed on begins nothing."""
    assert not begins(3, "10.0.0.2", "10.0.0.3").has_begun
    assert not (tmp_path / FILE).exists()

    _keep(tmp_path, formed=False)
    assert not begins(3, "10.0.0.2", "10.0.0.3").has_begun


@pytest.mark.parametrize("joins", [(), ("10.0.0.2",), ("10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5")])
@pytest.mark.parametrize("expect", [3, 5])
def test_a_group_keeps_its_voters_whatever_is_listed_later(begins, tmp_path, expect, joins):
    """With a longer list some servers would need other majorities than the rest, with a shorter one none would stand."""
    _keep(tmp_path, formed=True)

    bootstrap = begins(expect, *joins)

    assert bootstrap.has_begun
    assert OTHERS == bootstrap.peers


def test_a_server_alone_begins_at_once_and_keeps_it(begins):
    """Once it is to be one of three, it still is the group that the others join."""
    assert {} == begins(1).peers
    assert {} == begins(3, "10.0.0.2", "10.0.0.3").peers


def test_a_log_from_before_the_choice_was_kept_takes_the_list_once(begins, tmp_path):
    """The list must be whole then; a shorter one is refused with the file and what to do."""
    (tmp_path / "raft").mkdir()
    (tmp_path / "raft" / "vote").touch()

    with pytest.raises(ConfigError, match=rf"{FILE} is missing.*: restore it, or name all servers"):
        begins(3, "10.0.0.2")
    assert UNKNOWN == begins(3, "10.0.0.2", "10.0.0.3").peers
    assert UNKNOWN == begins(3, "10.0.0.2").peers
