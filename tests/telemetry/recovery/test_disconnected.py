"""The only allocation of a group is on a client that Nomad lists as disconnected."""

import pytest

from tests.telemetry.recovery.commands import why
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.test_availability import recording
from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow
PAGE = "CRITICAL: shop/till is down"


def on_edge(world, **fields):
    client = world.region.join("edge-1", "edge")
    Job(world.region, "till", pool="edge", disconnects=True, **fields).submit()
    world.run(60)
    return client


def of_job(world):
    return [message.text for message in world.person.received if "shop/till" in message.text.splitlines()[0]]


def has_page(world):
    return bool(world.alerts({"alert": "NomadJobDown"}))


@pytest.mark.parametrize("delivery", [Delivery.DIRECT, Delivery.NOTIFY])
@pytest.mark.parametrize("provider", ["", "nomad"], ids=["without checks", "with checks"])
def test_a_job_on_a_disconnected_client_pages_if_serve_cannot_reach_it_either(delivery, provider):
    with living(1, delivery) as world:
        client = on_edge(world, provider=provider)

        world.region.kill_client(client)
        world.run(75)
        [page] = of_job(world)
        assert page.startswith(PAGE)
        assert "Nomad will not replace the allocation on client edge-1" in page

        world.first.stop()
        world.first.start()
        world.run(120)
        assert has_page(world)

        world.region.start_client(client)
        world.run(20)
        assert has_page(world)
        world.run(80)
        assert not has_page(world)
        assert of_job(world)[-1].startswith("RESOLVED")


def test_the_page_waits_until_the_client_has_not_answered_for_30_s():
    with living(1, Delivery.NOTIFY) as world:
        client = on_edge(world)
        world.region.cut_client(client)
        world.run(200)
        assert not has_page(world)

        client.is_cut_off = False
        world.run(25)
        assert not has_page(world)
        world.run(25)
        assert has_page(world)


def test_a_client_that_answers_again_but_stays_disconnected_does_not_end_the_page():
    with living(1, Delivery.NOTIFY) as world:
        client = on_edge(world)
        world.region.kill_client(client)
        world.run(75)

        client.is_cut_off = True
        world.run(200)

        assert has_page(world)


def test_the_page_comes_before_nomad_notices_a_client_that_died_with_the_leader():
    with living(1, Delivery.NOTIFY) as world:
        client = on_edge(world)

        world.region.kill_client(client)
        world.region.kill_server(world.region.leader)
        world.run(100)
        assert has_page(world)

        world.run(300)
        assert "disconnected" == client.status
        assert has_page(world)
        assert [] == [text for text in of_job(world) if not text.startswith(PAGE)]


def test_another_allocation_that_serves_prevents_the_page():
    with living(1, Delivery.NOTIFY) as world:
        world.region.join("edge-2", "edge")
        client = on_edge(world, count=2)

        world.region.kill_client(client)
        world.run(150)

        assert ["NomadJobAllocationsUnknown"] == [record.alert for record in world.records({"job": "till"})]


def test_a_silence_that_is_too_short_to_page_is_no_down_time(tmp_path):
    with recording(tmp_path) as past:
        job = past.job(disconnects=True)
        client = job.live()[0].client
        past.region.kill_client(client)
        past.run(40)

        past.region.start_client(client)
        past.run(60)

        assert (False, 0) == (has_page(past.world), past.of(job).down_seconds)


def test_why_calls_the_job_down_as_serve_does():
    with living(1, Delivery.NOTIFY) as world:
        world.region.kill_client(on_edge(world))
        world.run(40)

        assert "has been down since" in why(world.region.jobs["shop", "till"], serve=world.first).state
