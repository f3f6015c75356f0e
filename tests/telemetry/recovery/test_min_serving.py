"""`outrider_min_serving`: with too few serving allocations, a group pages, has down time, and blocks a stop."""

import pytest

from compose.inspection.servers.verdict import Code
from compose.inspection.why.answer import screen
from telemetry.jobs.owner import Default
from telemetry.shared.commands import Place, command
from tests.places import PLACE
from tests.telemetry.recovery.commands import ok_to_stop, why
from tests.telemetry.recovery.drains import Drainer
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.test_availability import near, recording
from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow

PROVIDERS = ("", "nomad", "consul")


@pytest.fixture(params=[Delivery.NOTIFY, Delivery.DIRECT], ids=lambda delivery: delivery.name)
def world(request):
    with living(1, request.param) as world:
        yield world


def api(world, least="8", count=10, **options):
    job = Job(
        world.region, "api", count=count, meta={"outrider_min_serving": least}, restarts=1_000, **options
    ).submit()
    world.run(90)
    return job


def titles(world):
    return [message.text.partition("\n")[0] for message in world.person.received]


def pages(world):
    return [message.text for message in world.person.received if message.text.startswith("CRITICAL")]


def test_a_lower_count_pages_with_its_version_and_ends_with_the_repair(world):
    job = api(world)
    job.scale(3)
    world.run(50)

    [page] = pages(world)
    assert "shop/api has 3 of at least 8 instances. Version 1 changed the count from 10 to 3." in page
    lines = screen(why(job), Place())
    assert "Cause    Low count: api has 3 of at least 8 instances. Version 1 changed the count from 10 to 3." in lines

    job.scale(7)
    world.run(200)
    assert 1 == len(titles(world))
    job.scale(8)
    world.run(100)
    assert "RESOLVED: shop/api works again" == titles(world)[-1]


@pytest.mark.parametrize(
    ("least", "broken", "is_down"), [("8", 2, False), ("8", 3, True), ("50%", 5, False), ("45%", 6, True)]
)
def test_crashes_page_only_below_the_minimum(world, least, broken, is_down):
    job = api(world, least)
    for allocation in job.live()[:broken]:
        allocation.crash(delay=500)
    world.run(50)

    assert is_down == bool(pages(world))


@pytest.mark.parametrize("provider", PROVIDERS[1:])
def test_failing_checks_count_and_outlast_a_restart_of_serve(world, provider):
    job = api(world, provider=provider)
    job.passes = lambda allocation: allocation.slot < 7
    world.run(60)
    [page] = pages(world)
    assert "shop/api has 7 of at least 8 instances." in page

    world.first.stop()
    world.run(20)
    world.first.start()
    world.run(200)
    assert not any("RESOLVED" in title for title in titles(world))

    job.passes = always
    world.run(100)
    assert "RESOLVED: shop/api works again" == titles(world)[-1]


@pytest.mark.parametrize("provider", PROVIDERS)
@pytest.mark.parametrize("change", ["deployment", "drain", "scale-up", "scale-down", "zero", "new key"])
def test_a_deliberate_change_is_quiet(world, provider, change):
    job = api(world, "100%", count=4, provider=provider)
    job.start_seconds = 60
    match change:
        case "deployment":
            job.submit()
        case "drain":
            Drainer(job).drain(job.live()[0].client)
        case "new key":
            job.meta = {"outrider_min_serving": "8"}
            job.scale(8)
        case _:
            job.scale({"scale-up": 12, "scale-down": 2, "zero": 0}[change])
    world.run(400)

    assert [] == [title for title in titles(world) if "api" in title]


def test_a_scale_up_without_room_pages(world):
    job = api(world, "50%", count=4)
    job.has_room = False
    job.scale(12)
    world.run(60)

    assert "shop/api has 4 of at least 6 instances." in pages(world)[0]


def test_a_new_job_with_too_low_a_count_pages(world):
    api(world, count=1)

    assert "shop/api has 1 of at least 8 instances. Its count is 1." in pages(world)[0]
    assert "no allocation" not in pages(world)[0].lower()


@pytest.mark.parametrize("replaces_allocation", [False, True])
@pytest.mark.parametrize("meta", [{"outrider_min_serving": "1"}, {}], ids=["lowered", "removed"])
def test_the_outage_of_a_new_job_lasts_until_its_minimum_is_lowered(world, meta, replaces_allocation):
    job = api(world, count=1, start_seconds=2)
    world.run(240)
    job.meta = meta
    if replaces_allocation:
        [old] = job.live()
        [new] = job.submit().live()
        old.write(NextAllocation=new.id)
    else:
        job.scale(1)
    world.run(100)

    assert ["CRITICAL: shop/api is down", "RESOLVED: shop/api works again"] == titles(world)
    assert "It was down for 5m 3" in world.person.received[-1].text


def test_a_scale_down_is_not_called_an_update_and_why_scales_back(world):
    job = api(world)
    job.scale(3)
    world.run(50)

    assert "update" not in pages(world)[0]
    answer = why(job)
    assert answer.state.endswith("Working allocations: 3 of 3. At least 8 must serve.")
    assert (command(PLACE, "nomad job scale", "-namespace", "shop", "api", "g", "10"),) == answer.next


def test_why_scales_a_new_job_to_its_minimum(world):
    [step] = why(api(world, count=1)).next

    assert step.endswith(" api g 8")


def test_a_new_job_that_starts_slowly_or_never_works_does_not_page(world):
    Job(world.region, "broken", count=10, meta={"outrider_min_serving": "8"}, crashes=always).submit()
    api(world, start_seconds=80, crashes=never)
    world.run(200)

    assert [] == pages(world)


def test_a_share_that_was_scaled_while_serve_was_away_is_no_outage(world):
    job = api(world, "50%", count=12)
    world.first.stop()
    job.scale(2)
    world.run(120)
    job.start_seconds = 60
    job.scale(12)
    world.run(10)
    world.first.start()
    world.run(300)

    assert [] == titles(world)


def test_the_settings_apply_to_a_calm_job_and_a_group_overrides_them(world):
    class WithOwnMinimum(Job):
        def _group(self, canaries):
            return super()._group(canaries) | {"Meta": {"outrider_min_serving": "2"}}

    Job(world.region, "api", count=2).submit()
    WithOwnMinimum(world.region, "api-cron", count=2).submit()
    world.run(90)
    world.first.restart_with(job_defaults=(Default(job="api*", settings={"min_serving": "3"}),))
    world.run(80)

    assert ["CRITICAL: shop/api is down"] == titles(world)


def test_the_time_below_the_minimum_is_down_time(tmp_path):
    with recording(tmp_path) as past:
        job = past.job(count=10, meta={"outrider_min_serving": "8"})
        job.scale(3)
        past.run(100)
        job.scale(10)
        past.run(100)

        [outage] = past.outages(job)
        assert near(100, 3) == outage.end - outage.start


@pytest.mark.parametrize("provider", PROVIDERS)
@pytest.mark.parametrize(("count", "least", "code"), [(3, "2", Code.YES), (3, "3", Code.NO), (2, "3", Code.NO)])
@pytest.mark.parametrize("is_in_settings", [False, True])
def test_ok_to_stop_keeps_the_minimum(provider, count, least, code, is_in_settings):
    with living(1, Delivery.NOTIFY) as world:
        first, *_ = (world.region.join(f"c{number}", "own") for number in (1, 2, 3))
        meta = {} if is_in_settings else {"outrider_min_serving": least}
        Job(world.region, "api", pool="own", count=count, provider=provider, meta=meta).submit()
        world.region.advance(90)
        defaults = (Default(settings={"min_serving": least}),) if is_in_settings else ()

        assert code is ok_to_stop(world.region, first, job_defaults=defaults).code
