"""With ACLs, a cluster that has lost its data denies the token. Only its signing keys tell that from a revoked token."""

import pytest

from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow
LOST_DATA = "CRITICAL: Nomad has lost its data"


def titles(world):
    return [message.text.splitlines()[0] for message in world.person.received]


def restart_servers(world, keys, *, knows_token, with_serve=False):
    """Let the servers come back with *keys*, after a page about the quorum."""
    region = world.region
    world.run(30)
    for server in region.servers[:2]:
        region.kill_server(server)
    world.run(60)
    assert titles(world)[0].startswith("CRITICAL: Quorum lost")
    if with_serve:
        world.first.stop()
    region.signing_keys, region.knows_token = keys, knows_token
    for server in region.servers[:2]:
        region.start_server(server)
    if with_serve:
        world.first.start()
    world.run(200)
    return titles(world)[1:]


@pytest.mark.parametrize("delivery", [Delivery.DIRECT, Delivery.NOTIFY])
@pytest.mark.parametrize("with_serve", [False, True], ids=["watched", "serve restarts too"])
def test_new_keys_and_a_denied_token_page_and_the_quorum_is_not_called_resolved(delivery, with_serve):
    with living(1, delivery) as world:
        later = restart_servers(world, ["new"], knows_token=False, with_serve=with_serve)

        assert ["CRITICAL", "REPLACED"] == sorted(title.partition(":")[0] for title in later)
        assert LOST_DATA in later


def test_a_denied_token_with_rotated_keys_is_only_a_warning():
    with living(1, Delivery.NOTIFY) as world:
        later = restart_servers(world, ["first", "new"], knows_token=False)

        assert ["RESOLVED: Nomad has a leader again", "WARNING: Outrider cannot see the jobs"] == later


def test_new_keys_with_an_accepted_token_do_not_make_a_later_denial_page():
    with living(1, Delivery.NOTIFY) as world:
        assert ["RESOLVED: Nomad has a leader again"] == restart_servers(world, ["new"], knows_token=True)

        world.network.deny("token")
        world.run(120)

        assert LOST_DATA not in titles(world)


def test_a_token_for_the_new_cluster_ends_the_page_as_no_recovery():
    with living(1, Delivery.NOTIFY) as world:
        restart_servers(world, ["new"], knows_token=False)

        world.region.knows_token = True
        world.run(60)

        assert titles(world)[-1].startswith("REPLACED: Nomad has lost its data")


def test_the_quorum_page_ends_although_neither_the_keys_nor_the_jobs_can_be_read():
    with living(1, Delivery.NOTIFY) as world:
        world.run(30)
        world.network.deny("keyring")

        assert "RESOLVED: Nomad has a leader again" in restart_servers(world, ["first"], knows_token=False)
