"""What operators ask of a whole cluster in virtual time: that a server is removed, or that it leads."""

import asyncio
import re

import pytest

from agent.consensus.replicator import Standing
from agent.errors import NoClusterLeader
from agent.rpc import methods as m

pytestmark = [pytest.mark.slow, pytest.mark.timeout(60)]


@pytest.fixture
def world(make_world):
    """Three servers that have settled."""
    return make_world(5, settled=10.0, clients=0)


def remove(world, asked, gone):
    """Have *asked* remove *gone*; return what becomes of it."""
    request = m.RaftPeerRequest(id=f"id-{gone}")
    outcome = world.ask(world.servers[asked], lambda call: call(m.OPERATOR_RAFT_REMOVE_PEER, request, 10.0))
    world.run(6)
    return outcome


def transfer(world, asked, **wanted):
    """Return the answer of *asked*, or the error."""
    request = m.RaftTransferRequest(**wanted)
    outcome = world.ask(asked, lambda call: call(m.OPERATOR_RAFT_TRANSFER, request, 10.0))
    world.run_until(lambda: outcome, within=15)
    return outcome[0]


def standings(world):
    return {name: world.servers[name].agent.status().standing for name in world.names}


@pytest.mark.parametrize("leads", [True, False])
@pytest.mark.parametrize("asked_leads", [True, False])
def test_a_server_is_removed_whoever_is_asked(world, leads, asked_leads):
    """
    A leader that is to go hands over first: the next one removes it, once. The two that are left have a quorum, and know it.
    """
    old = world.leads().name
    follower, other = (name for name in world.names if name != old)
    gone = old if leads else follower

    outcome = remove(world, old if asked_leads else other, gone)

    assert [m.Response] == [type(answer) for answer in outcome]
    assert leads is (world.leads().name != old)
    found = standings(world)
    assert (Standing.NONE, 2) == (found[gone], list(found.values()).count(Standing.VOTER))
    left = set(world.names) - {gone, world.leads().name}
    assert {f"id-{name}" for name in left} == {each.peer.server_id for each in world.leads().agent.status().peers}


def test_the_request_is_passed_on_only_when_the_duties_are_laid_down(world):
    """A leader whose duties outlast its lead does not answer as leader, again and again, what the next one must."""
    old = world.leads().name
    duties = world.servers[old].agent.duties
    revoke = duties.revoke

    async def slow():
        await asyncio.sleep(1.0)
        await revoke()

    duties.revoke = slow

    outcome = remove(world, old, old)

    assert [m.Response] == [type(answer) for answer in outcome]
    assert Standing.NONE is standings(world)[old]


def test_each_server_leads_when_it_is_named(world):
    """
    By id or by address, asked of any server; the answer comes once it leads, and says who led before. Naming the leader
    changes nothing, not even the term.
    """
    for number, name in enumerate(world.names):
        before, asked = world.leads().name, world.servers[world.names[number - 1]]
        wanted = {"peer_id": f"id-{name}"} if number % 2 else {"peer_address": name}

        answer = transfer(world, asked, **wanted)

        assert (f"id-{before}", f"id-{name}") == (answer.from_id, answer.to_id)
        assert name == world.leader().name
        world.run_until(lambda name=name: world.leads() is not None and name == world.leads().name, within=3)
        world.run(2)
    leader = world.leads()
    term = leader.agent.status().term
    answer = transfer(world, leader, peer_id=f"id-{leader.name}")
    world.run(2)

    assert answer.from_id == answer.to_id
    assert (leader.name, term) == (world.leads().name, leader.agent.status().term)


@pytest.mark.parametrize("wanted", [{"peer_id": "nobody"}, {"peer_address": "10.0.0.9:4647"}])
def test_a_server_that_is_no_member_is_refused(world, wanted):
    """In Nomad's words, with what was asked for."""
    error = transfer(world, world.leads(), **wanted)

    (kind, text) = next(iter(wanted.items()))
    assert f'{kind.removeprefix("peer_")} "{text}" was not found in the Raft configuration' == str(error)
    assert 400 == error.status


def test_a_server_that_is_gone_or_lags_is_refused_and_the_leader_leads_on(world):
    """After two seconds of waiting for it, with the reason."""
    leader = world.leads()
    behind = next(name for name in world.names if name != leader.name)
    world.isolate(behind)
    leader.spawn(leader.replicator.barrier(5))
    world.run(0.2)

    lags = transfer(world, leader, peer_id=f"id-{behind}")
    world.mend()
    world.run(1)
    world.kill(behind)
    world.run(1)
    gone = transfer(world, leader, peer_id=f"id-{behind}")

    assert re.search(r"cannot lead now: it has \d+ of \d+ entries", str(lags))
    assert str(gone).endswith("cannot lead now: it is not connected")
    assert (409, 409) == (lags.status, gone.status)
    assert leader is world.leads()


def test_without_a_leader_there_is_nothing_to_hand_over(world):
    """The survivor of three says so."""
    survivor = next(name for name in world.names if name != world.leads().name)
    for name in world.names:
        if name != survivor:
            world.kill(name)
    world.run(5)

    assert isinstance(transfer(world, world.servers[survivor], peer_id=f"id-{survivor}"), NoClusterLeader)
