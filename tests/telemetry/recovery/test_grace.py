"""An outage gets one grace period, and none if a replacement of its rollout or drain has already failed."""

import pytest

from tests.telemetry.recovery.allocations import Allocation, Deployment
from tests.telemetry.recovery.jobs import never
from tests.telemetry.recovery.test_availability import SLACK, near, recording

pytestmark = pytest.mark.slow

DEADLINE = 300
"""The `healthy_deadline` of the simulated jobs."""
UPDATED = "alloc is being updated due to job update"
PAGE = {"alert": "NomadJobDown", "namespace": "shop"}
SLOW = "a template"


@pytest.fixture
def past(tmp_path):
    with recording(tmp_path) as past:
        yield past


def pages(past):
    return [record.cause for record in past.world.records(PAGE)]


def pair(past, *, shares_client=True, **options):
    """Return a job with two allocations that have served for a minute, and both allocations."""
    job = past.job(count=2, **options)
    first, last = job.live()
    if shares_client:
        last.client = first.client
        last.write(NodeID=first.client.id)
    return job, first, last


def successor(old):
    spare = list(old.region.clients.values())[-1]
    new = Allocation(old.job, old.slot, spare)
    old.write(NextAllocation=new.id)
    return new


def drained(old):
    old.migrate()
    return successor(old)


def updated(old):
    old.stop(UPDATED)
    return successor(old)


def begin_rollout(job):
    """Register a version, and leave the replacements to the test."""
    job._register("JobRegistered", {})
    job.deployment = Deployment(job, canaries=0)


def mark(allocation, *, is_healthy):
    allocation.write(DeploymentStatus={"Healthy": is_healthy, "Timestamp": allocation.region.moment()})


def crashes(past, replace, old):
    new = replace(old)
    past.run(5)
    new.crash(delay=1_000)
    past.run(20)
    return new


def is_marked_unhealthy(past, replace, old):
    new = replace(old)
    old.job.passes = lambda allocation: allocation is not new
    past.run(65)
    mark(new, is_healthy=False)
    return new


def misses_its_deadline(past, replace, old):
    old.job.waits_for = SLOW
    new = replace(old)
    past.run(DEADLINE + 5)
    return new


FAILURES = [crashes, is_marked_unhealthy, misses_its_deadline]


def take_last(past, replace, last):
    """Replace the last working allocation with one that needs 100 s. Return the pages after 45 s, and the down time."""
    last.job.waits_for = SLOW
    new = replace(last)
    past.run(45)
    early = pages(past)
    past.run(55)
    last.job.passes = lambda allocation: allocation is new
    new.start()
    past.run(45)
    return early, past.of(last.job).down_seconds


@pytest.mark.parametrize("fails", FAILURES)
@pytest.mark.parametrize("shares_client", [True, False], ids=["one drain", "overlapping drains"])
def test_a_drain_gets_no_grace_after_a_replacement_has_failed(past, fails, shares_client):
    _, first, last = pair(past, shares_client=shares_client, provider="nomad")
    fails(past, drained, first)

    early, down_seconds = take_last(past, drained, last)

    assert (1, near(100, SLACK)) == (len(early), down_seconds)


@pytest.mark.parametrize("fails", FAILURES)
def test_a_rollout_gets_no_grace_after_a_replacement_has_failed(past, fails):
    job, first, last = pair(past, provider="nomad")
    begin_rollout(job)
    fails(past, updated, first)

    early, down_seconds = take_last(past, updated, last)

    assert (1, near(100, SLACK)) == (len(early), down_seconds)


def test_the_page_names_the_failure_of_the_earlier_replacement(past):
    _, first, last = pair(past)
    crashes(past, drained, first)

    [cause], _ = take_last(past, drained, last)

    assert "Task main failed: exit code 1." in cause


def test_the_page_names_the_deadline_that_the_earlier_replacement_missed(past):
    _, first, last = pair(past)
    mark(misses_its_deadline(past, drained, first), is_healthy=False)

    [cause], _ = take_last(past, drained, last)

    assert "missed its healthy_deadline of 5 minutes: its tasks had not started." in cause


def test_a_failed_replacement_counts_after_nomad_has_collected_its_predecessor(past):
    _, first, last = pair(past, provider="nomad")
    past.region.after(10, lambda: past.region.collect(is_forced=True))
    is_marked_unhealthy(past, drained, first)

    assert take_last(past, drained, last)[0]


def test_a_failed_replacement_counts_after_a_restart(past):
    _, first, last = pair(past)
    past.world.first.stop()
    crashes(past, drained, first)
    past.start()
    past.run(10)

    assert take_last(past, drained, last)[0]


def test_a_drain_that_waits_for_a_dead_replacement_until_its_deadline_gets_no_grace(past):
    _, first, last = pair(past, restarts=0)
    crashes(past, drained, first)
    past.run(DEADLINE + 100)

    assert take_last(past, drained, last)[0]


@pytest.mark.parametrize("fails", FAILURES)
@pytest.mark.parametrize("shares_client", [True, False])
def test_a_failure_in_an_earlier_drain_does_not_cancel_the_grace(past, fails, shares_client):
    _, first, last = pair(past, shares_client=shares_client, provider="nomad")
    mark(fails(past, drained, first), is_healthy=False)
    past.run(90)

    assert ([], 0) == take_last(past, drained, last)


@pytest.mark.parametrize("fails", FAILURES)
def test_a_new_rollout_after_a_failed_one_gets_a_grace_period(past, fails):
    job, first, last = pair(past, provider="nomad")
    begin_rollout(job)
    fails(past, updated, first)
    begin_rollout(job)

    assert ([], 0) == take_last(past, updated, last)


def test_a_new_rollout_keeps_its_grace_while_the_earlier_one_keeps_crashing(past):
    job, first, last = pair(past, restarts=1_000)
    begin_rollout(job)
    job.crashes = lambda allocation: allocation.slot == first.slot
    updated(first)
    past.run(30)
    begin_rollout(job)

    assert ([], 0) == take_last(past, updated, last)


def test_a_replacement_that_became_healthy_after_its_crash_does_not_cancel_the_grace(past):
    job, first, last = pair(past, provider="nomad")
    new = crashes(past, drained, first)
    new.start()
    past.run(10)
    mark(new, is_healthy=True)
    job.passes = lambda allocation: allocation is last
    past.run(15)

    assert ([], 0) == take_last(past, drained, last)


def test_a_rescheduled_replacement_that_became_healthy_gets_a_grace_period_when_drained(past):
    job = past.job(restarts=0, reschedule_seconds=2)
    new = drained(job.live()[0])
    past.run(5)
    new.crash()
    past.run(35)
    [second] = job.live()
    mark(second, is_healthy=True)
    past.run(5)

    assert [] == take_last(past, drained, second)[0]


def test_a_replacement_that_is_still_starting_does_not_cancel_the_grace(past):
    job, first, last = pair(past)
    job.waits_for = SLOW
    drained(first)
    past.run(60)

    assert ([], 0) == take_last(past, drained, last)


def test_replacements_that_each_run_for_a_moment_do_not_renew_the_grace(past):
    job = past.job()
    job.waits_for = SLOW
    new = drained(job.live()[0])
    for _ in range(3):
        past.run(85)
        new.start()
        past.run(5)
        new = drained(new)
    past.run(DEADLINE - 270 + 20)
    assert not pages(past)

    past.run(20)
    assert (1, near(DEADLINE + 40, SLACK)) == (len(pages(past)), past.of(job).down_seconds)


@pytest.mark.parametrize(("waits", "is_paged"), [(5, False), (28, True)])
def test_a_replacement_that_had_to_wait_for_a_client_gets_no_grace(past, waits, is_paged):
    """The history of `wiki` in the random drill 955513: its only client is drained for 28 s, and then its check fails."""
    job = past.job(provider="consul", progress_seconds=120)
    job.has_room = False
    job.passes = never
    job.live()[0].migrate()
    job.schedule()

    def end_drain():
        job.has_room = True
        job.schedule()

    past.region.after(waits, end_drain)
    past.run(45)

    assert (is_paged, is_paged) == (bool(pages(past)), past.of(job).down_seconds > 0)


@pytest.mark.parametrize("disconnects", [True, False])
def test_a_client_that_returns_unseen_causes_no_down_time(past, disconnects):
    """The history of `search` in the random drill 955513.

    Its client hangs during an election, and returns while `serve` is denied. The task runs throughout, and crashes 25 s
    after `serve` can read again.
    """
    region, network = past.region, past.world.network
    job = past.job(disconnects=disconnects)
    [allocation] = job.live()
    for server in region.servers[:2]:
        region.kill_server(server)
    past.run(20)
    region.kill_client(allocation.client)
    past.run(10)
    for server in region.servers[:2]:
        region.start_server(server)
    past.run(40)
    network.deny("token")
    past.run(10)
    allocation.client.is_up = True
    past.run(90)
    network.allow("token")
    allowed_at = region.now
    past.run(20 + 25)  # The simulated readers need 20 s to resume.
    allocation.crash(delay=1_000)
    past.run(10)

    assert near(10, 1) == past.of(job, allowed_at).down_seconds
    [page] = pages(past)
    assert 1 == page.count("does not answer"), "nobody reached the client for a minute"


def test_the_time_on_an_unreachable_client_does_not_end_a_page(past):
    """The client returns before it reports that its tasks died with it."""
    region = past.region
    job = past.job(disconnects=True)
    [allocation] = job.live()
    allocation.crash(delay=60)
    past.run(65)
    region.kill_server(region.leader)
    region.kill_client(allocation.client)
    past.run(100)
    allocation.client.is_up = True
    past.run(20)

    assert {0} == {record.ended_at for record in past.world.records(PAGE)}
