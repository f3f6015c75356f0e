"""An instance gets a warning only if its allocation is proven gone."""

import pytest

from tests.places import PLACE
from tests.telemetry.recovery.jobs import Job, never
from tests.telemetry.recovery.world import living

pytestmark = pytest.mark.slow

STALE = {"alert": "NomadServiceInstanceStale"}
COMMANDS = {"nomad": "-namespace shop web {}` removes", "consul": "`consul services deregister -id={}` removes"}
each_provider = pytest.mark.parametrize("provider", COMMANDS)


@pytest.fixture
def world():
    with living(0) as world:
        yield world


def sticky(world, provider, seconds=50, **options):
    """Return a running allocation whose instance will never be removed."""
    (allocation,) = Job(world.region, "web", provider=provider, **options).submit().live()
    world.run(seconds)
    world.region.leftovers.append(allocation)
    return allocation


def warnings(world):
    world.run(195)
    return world.records(STALE)


@each_provider
@pytest.mark.parametrize("act", [Job.submit, Job.stop, Job.purge, lambda job: job.region.drop(job)])
def test_the_warning_has_the_command_that_removes_the_instance(world, provider, act):
    allocation = sticky(world, provider)

    act(allocation.job)

    (record,) = warnings(world)
    assert COMMANDS[provider].format(f"_nomad-task-{allocation.id}-group-g-web-http") in record.text(PLACE)
    assert 2 == record.text(PLACE).count("`")


@each_provider
def test_an_allocation_that_is_still_shutting_down_is_not_gone(world, provider):
    allocation = sticky(world, provider)

    allocation.job.stop()
    world.region.advance(10)
    allocation.body = allocation.body | {"ClientStatus": "running"}

    assert [] == warnings(world)


@each_provider
def test_a_running_batch_job_is_not_gone(world, provider):
    sticky(world, provider, kind="batch")

    assert [] == warnings(world)


@each_provider
def test_an_unwatched_namespace_is_silent(world, provider):
    allocation = sticky(world, provider)

    world.network.deny("namespace")
    world.region.drop(allocation.job)

    assert [] == warnings(world)


@each_provider
def test_a_job_without_alerts_is_silent_also_after_its_stop(world, provider):
    sticky(world, provider, meta={"outrider_alerts": "off"}).job.stop()

    assert [] == warnings(world)


@pytest.mark.parametrize(("provider", "count"), [("nomad", 1), ("consul", 0)])
def test_an_instance_of_an_unknown_allocation_warns_in_nomad_but_not_in_consul(world, provider, count):
    world.first.stop()
    world.region.drop(sticky(world, provider).job)
    world.first.start()

    assert count == len(warnings(world))


def test_a_critical_instance_gets_no_warning(world):
    job = sticky(world, "consul").job

    job.stop()
    job.passes = never

    assert [] == warnings(world)


@pytest.mark.parametrize("has_consul_survived", [False, True])
def test_the_consul_instances_of_a_lost_client_get_no_warning(world, has_consul_survived):
    client = sticky(world, "consul").client

    world.region.kill_client(client)
    world.run(30)
    client.is_up = has_consul_survived

    assert [] == warnings(world)


@pytest.mark.parametrize("act", [Job.submit, Job.purge])
def test_a_large_catalog_needs_few_requests_and_delays_no_warning(world, monkeypatch, act):
    for number in range(80):
        Job(world.region, f"a-{number}", provider="nomad").submit()
    act(sticky(world, "nomad").job)
    requests = []
    answer = world.network._of_catalog
    monkeypatch.setattr(world.network, "_of_catalog", lambda *request: requests.append(request) or answer(*request))

    assert 1 == len(warnings(world))
    assert len(requests) <= 7 * 7
