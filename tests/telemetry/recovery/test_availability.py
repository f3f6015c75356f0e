"""Availability and runs in the simulated region, compared with what its tasks did."""

from contextlib import contextmanager
from dataclasses import replace

import pytest

from telemetry.catalogue import workload as series
from telemetry.history.availability import AvailabilityState, Outcome
from telemetry.history.job_history import JobHistory
from telemetry.history.store import HistoryStore
from telemetry.jobs.intervals import Interval, overlap, union, without
from telemetry.watching.polling.check_readers import NomadChecksReader
from tests.telemetry.recovery.allocations import LOST, Allocation
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.region import START
from tests.telemetry.recovery.world import TICK_SECONDS, World

pytestmark = pytest.mark.slow

SLACK = 2 * TICK_SECONDS


class Past:
    """The first process of a world, with a history that is saved after each tick."""

    def __init__(self, world, path):
        self.world, self.region, self.path, self.run = world, world.region, path, world.run
        world.watch = lambda: world.first.region_state and self.job_history.save()

    def start(self):
        process = self.world.first
        self.job_history = JobHistory(HistoryStore(self.path), self.region)
        process._settings = self.job_history._settings = replace(
            process._settings, recorder=self.job_history.note, budgets=self.job_history.present_budgets
        )
        process.start()

    def job(self, name="web", kind="service", **options):
        job = Job(self.region, name, kind, **options).submit()
        self.run(60)
        self.since = self.region.now
        return job

    def of(self, job, since=None, **options):
        assert [] == self.job_history.problems()
        found = self.job_history.availability(since or self.since, self.region.now, **options)
        return next(each for each in found if (each.namespace, each.job) == job.key)

    def outages(self, job):
        return self.job_history.outages(*job.key, START, self.region.now)


@contextmanager
def recording(folder, seed=1):
    world = World(seed)
    with world.network.installed():
        past = Past(world, folder / "history.sqlite")
        past.start()
        world.run(30)
        yield past


@pytest.fixture
def past(tmp_path):
    with recording(tmp_path) as past:
        yield past


def near(seconds, slack=0.1):
    return pytest.approx(seconds, abs=slack)


def test_an_outage_counts_from_its_start_until_the_job_runs_again(past):
    job = past.job(meta={"outrider_team": "shop"})
    job.live()[0].crash(delay=100)
    past.run(50)
    assert (AvailabilityState.DOWN, None) == (past.of(job).state, past.outages(job)[0].end)

    past.run(60)
    assert (AvailabilityState.DOWN, near(100)) == (past.of(job).state, past.of(job).down_seconds)

    past.run(90)
    found = past.of(job)
    assert ("shop", "service", AvailabilityState.UP, 1) == (found.team, found.type, found.state, found.outages)
    assert (near(100), 0, near(0.5, 0.02)) == (found.down_seconds, found.unknown_seconds, found.availability)
    assert [(near(past.since), near(past.since + 100))] == [(each.start, each.end) for each in past.outages(job)]


def test_an_interruption_too_short_to_page_counts_even_without_alerts(past):
    job = past.job(meta={"outrider_alerts": "off"})
    job.live()[0].crash(delay=2)
    past.run(60)

    assert near(2) == past.of(job).down_seconds


def test_a_replacement_counts_as_down_time_only_if_it_fails(past):
    job = past.job(progress_seconds=200)
    job.submit()
    past.run(60)
    assert ([], 1.0) == (past.outages(job), past.of(job).availability)

    job.submit(waits_for="a variable")
    past.run(80)
    assert 0 == past.of(job).down_seconds

    past.run(80)
    assert (near(160, SLACK), 1) == (past.of(job).down_seconds, past.of(job).outages)


def test_only_a_successful_replacement_is_planned_work(past):
    job = past.job()
    job.submit(waits_for="a variable")
    past.run(20)
    job.live()[0].start()
    past.run(60)
    job.live()[0].crash(delay=40)
    past.run(100)

    [period] = past.job_history.periods([job.key, ("default", "unknown")], Interval(past.since, past.region.now), 2)

    assert ([near(20, SLACK)], [near(40)]) == tuple(
        [each.seconds for each in own] for own in (period.planned, period.down)
    )
    assert past.of(job, slices=2) == period.job


@pytest.mark.parametrize(("ran", "down"), [(5, 60 + 5 + 40), (15, 40)])
def test_a_replacement_that_crashes_at_its_start_counts_as_down_time(past, ran, down):
    job = past.job()
    job.submit(waits_for="a variable")
    past.run(60)
    job.live()[0].start()
    past.run(ran)
    job.live()[0].crash(delay=40)
    past.run(100)

    assert (near(down), 1) == (past.of(job).down_seconds, past.of(job).outages)


def test_an_outage_that_paged_still_counts_after_its_check_is_removed(past):
    job = past.job(provider="nomad")
    job.passes = never
    past.run(200)
    job.submit(has_check=False)
    past.run(100)

    assert (near(200, SLACK), AvailabilityState.UP) == (past.of(job).down_seconds, past.of(job).state)


def test_a_job_whose_checks_never_passed_is_not_up(past):
    job = past.job(provider="consul", passes=never)
    past.run(60)

    assert (AvailabilityState.UNKNOWN, None) == (past.of(job, START).state, past.of(job, START).availability)


def test_a_short_wait_for_room_is_down_time(past):
    job = past.job()
    job.submit(has_room=False)
    past.run(25)
    job.has_room = True
    job.schedule()
    past.run(60)

    assert near(26) == past.of(job).down_seconds


def test_a_replacement_that_is_stopped_before_it_starts_counts_as_down_time(past):
    job = past.job()
    job.submit(waits_for="a variable")
    past.run(60)
    job.stop()
    past.run(60)

    assert near(60, SLACK) == past.of(job).down_seconds


@pytest.mark.parametrize(("is_watched", "versions", "unknown"), [(True, 1, 0), (False, 1, 60), (False, 2, 160)])
def test_the_time_before_a_job_existed_is_not_unknown(past, is_watched, versions, unknown):
    """Only a job's first version shows its age. Otherwise it may be as old as the last view without it."""
    if not is_watched:
        past.world.first.stop()
    past.run(100)
    job = past.job()
    for _ in range(1, versions):
        job.scale(2)
    if not is_watched:
        past.start()
    past.run(60)

    found = past.of(job, past.region.now - 3_600, slices=7)
    assert near(unknown, SLACK) == found.unknown_seconds
    assert near(found.unknown_seconds) == sum(each.unknown_seconds for each in found.slices)
    assert near(3_600, SLACK) == found.up_seconds + found.unknown_seconds + found.off_seconds


@pytest.mark.parametrize(
    ("end", "state"),
    [
        (Job.stop, AvailabilityState.GONE),
        (Job.purge, AvailabilityState.GONE),
        (lambda job: job.scale(0), AvailabilityState.OFF),
    ],
)
def test_a_job_that_was_stopped_on_purpose_is_not_down(past, end, state):
    job = past.job()
    job.live()[0].crash(delay=1_000)
    past.run(60)
    end(job)
    past.run(100)
    assert state is past.of(job).state

    job.submit(count=1)
    past.run(60)
    found = past.of(job)
    assert (near(60, SLACK), near(100, SLACK), AvailabilityState.UP) == (
        found.down_seconds,
        found.off_seconds,
        found.state,
    )


def test_a_job_that_never_served_has_no_availability(past):
    found = past.of(past.job(crashes=always), START)

    assert (AvailabilityState.STARTING, None, 0) == (found.state, found.availability, found.down_seconds)


@pytest.mark.parametrize("source", ["token", "network", "namespace"])
def test_time_without_access_to_nomad_is_unknown(past, source):
    job = past.job()
    past.world.network.deny(source)
    past.run(100)
    assert (AvailabilityState.UNKNOWN, near(0, SLACK)) == (past.of(job).state, past.of(job).up_seconds)

    past.world.network.allow(source)
    past.run(120)
    assert 100 <= past.of(job).unknown_seconds <= 170
    assert AvailabilityState.UP is past.of(job).state


def test_a_job_on_a_disconnected_client_is_unknown(past):
    job = past.job(disconnects=True)
    client = job.live()[0].client
    past.region.cut_client(client)
    past.run(200)
    assert AvailabilityState.UNKNOWN is past.of(job).state

    past.region.start_client(client)
    past.run(60)
    assert (0, near(190, 15)) == (past.of(job).down_seconds, past.of(job).unknown_seconds)


def test_a_replacement_whose_client_disconnects_before_it_serves_does_not_count_as_up(past):
    job = past.job(provider="nomad", disconnects=True, progress_seconds=140)
    job.submit()
    job.passes = never
    past.run(45)
    past.region.kill_client(job.live()[0].client)
    past.run(100)

    assert near(145, SLACK) == past.of(job).down_seconds + past.of(job).unknown_seconds


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("gap", ["disconnected", "no leader"])
def test_a_check_that_recovers_unread_counts_from_the_next_read(past, gap, count):
    region = past.region
    job = past.job(count=count, provider="nomad", disconnects=True)
    job.passes = never
    past.run(60)
    hosts = {allocation.client.id: allocation.client for allocation in job.live()}.values()
    kill, start = region.kill_client, region.start_client
    if gap == "no leader":
        hosts = region.servers[:2]
        kill, start = region.kill_server, region.start_server
    for host in hosts:
        kill(host)
    past.run(100)

    job.passes = always
    for host in hosts:
        start(host)
    past.run(25)
    assert "NomadJobDown" in {
        record.alert for record in past.world.first.region_state.alert_store.records() if not record.ended_at
    }

    past.run(60)
    assert near(165, 12) == past.of(job).down_seconds + past.of(job).unknown_seconds


def test_a_stopped_allocation_that_a_dead_client_reports_late_is_no_recovery(past):
    job = past.job()
    [allocation] = job.live()
    allocation.crash(delay=40)
    past.run(45)
    past.region.kill_client(allocation.client)
    job.submit(crashes=always, restarts=1_000)
    past.run(60)
    past.region.start_client(allocation.client)
    allocation.finish()
    past.run(20)

    assert [near(past.since)] == [each.start for each in past.outages(job)]


@pytest.mark.parametrize("stopped_after", [1, 18])
@pytest.mark.parametrize("comes_back", [False, True])
@pytest.mark.parametrize("is_drained", [False, True])
def test_a_stop_on_a_dead_client_gives_no_grace(past, stopped_after, comes_back, is_drained):
    """Nomad notices the client's death after the stop, and never marks the allocation lost."""
    job = past.job()
    [old] = job.live()
    past.region.kill_client(old.client)
    past.run(stopped_after)
    job.waits_for = "nomad.var.block(shop)"
    past.region.change(old.client, is_eligible=False)
    old.migrate() if is_drained else job.submit()
    past.run(28 - stopped_after)
    if comes_back:
        past.region.start_client(old.client)
        old.finish()
    past.run(22)

    [page] = past.world.records({"alert": "NomadJobDown"})
    assert page.cause.startswith(f"Cause: Client {old.client.name} is lost.")
    assert [near(past.since, 10)] == [each.start for each in past.outages(job)]


def test_a_stop_on_a_dead_client_does_not_hide_the_crash_of_the_last_allocation(past):
    job = past.job(count=2)
    dead, last = job.live()
    past.region.kill_client(dead.client)
    past.run(16)
    job.waits_for, job.crashes, crashed_at = "nomad.var.block(shop)", always, past.region.now
    last.crash(delay=14)
    past.run(2)
    past.region.change(dead.client, is_eligible=False)
    dead.stop("alloc is being updated due to job update")
    past.run(60)

    assert [near(crashed_at)] == [each.start for each in past.outages(job)]


def test_the_grace_remains_if_the_client_dies_after_it_confirmed_the_stop(past):
    job = past.job()
    [old] = job.live()
    past.region.change(old.client, is_eligible=False)
    job.submit(waits_for="nomad.service(db)")
    past.region.kill_client(old.client)
    past.run(100)

    assert ([], []) == (past.world.records({"alert": "NomadJobDown"}), past.outages(job))


def test_checks_that_cannot_be_read_are_unknown(past):
    job = past.job(provider="nomad")
    past.world.network.deny("checks")
    past.run(200)

    assert (AvailabilityState.UNKNOWN, near(0, 15)) == (past.of(job).state, past.of(job).up_seconds)


@pytest.mark.parametrize("provider", ["nomad", "consul"])
def test_the_down_time_of_a_failing_check_survives_a_restart_during_its_recovery(past, provider):
    job = past.job(provider=provider)
    job.passes = never
    past.run(100)
    job.passes = always
    past.run(15)
    past.world.first.stop()
    past.start()
    past.run(100)

    assert (near(100, 2 * SLACK), AvailabilityState.UP) == (past.of(job).down_seconds, past.of(job).state)


@pytest.mark.parametrize(("crashes", "down"), [(never, 0), (always, 150)])
def test_a_replacement_has_its_grace_although_the_page_is_still_open(past, crashes, down):
    """The job recovers while `serve` is away, and is replaced before its checks have proved that for 30 s."""
    job = past.job(provider="nomad")
    job.passes = never
    past.run(100)
    past.world.first.stop()
    job.submit(passes=always)
    past.run(100)
    past.start()
    past.run(10)
    since, passing_at = past.region.now, past.region.now + 25
    job.submit(passes=lambda _: past.region.now > passing_at, crashes=crashes)
    past.run(150)

    assert near(down, SLACK) == past.of(job, since).down_seconds


@pytest.mark.parametrize("provider", ["nomad", "consul"])
def test_a_restart_during_a_recovery_keeps_the_end_of_the_outage(past, provider):
    job = past.job(provider=provider)
    job.passes = never
    past.run(100)
    job.passes = always
    past.run(25)
    past.world.first.stop()
    past.start()
    past.run(20)
    job.passes = never
    past.run(60)

    assert near(160, SLACK) == past.of(job).down_seconds


@pytest.mark.parametrize("count", [1, 3])
def test_a_restart_during_a_slow_deployment_pages_nobody(past, count):
    """The new process evaluates the job before it has read a check."""
    job = past.job(provider="nomad", count=count)
    past.run(300)  # A younger job would still have the grace of its first allocation.
    job.submit(passes=never)
    past.run(70)
    past.world.first.stop()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(NomadChecksReader, "step", lambda _: 1.0)
        past.start()
        past.run(10)
    past.run(60)

    assert ([], 0) == (past.world.records({"alert": "NomadJobDown"}), past.of(job).down_seconds)


def test_a_restart_keeps_an_outage_and_notices_a_purge(past):
    purged, job = past.job("purged"), past.job()
    job.live()[0].crash(delay=300)
    past.run(100)
    past.world.first.stop()
    purged.purge()
    past.run(100)
    past.start()
    past.run(200)

    found = past.of(job)
    assert (near(300), 0) == (found.down_seconds, found.unknown_seconds)
    assert 1 == len(past.outages(job))
    assert (AvailabilityState.GONE, near(100, SLACK)) == (past.of(purged).state, past.of(purged).up_seconds)


def test_a_job_that_nomad_lost_is_down(past):
    job = past.job()
    past.region.restore_without(job)
    past.run(100)

    assert (AvailabilityState.DOWN, near(0, SLACK)) == (past.of(job).state, past.of(job).up_seconds)


def test_a_deleted_history_file_is_rebuilt_and_the_lost_time_is_unknown(past):
    calm, job = past.job("calm"), past.job()
    job.live()[0].crash(delay=1_000)
    past.run(100)
    past.path.unlink()
    past.run(100)

    assert (AvailabilityState.DOWN, 0) == (past.of(job).state, past.of(job).up_seconds)
    assert (near(100, 2 * SLACK), AvailabilityState.UP) == (past.of(calm).unknown_seconds, past.of(calm).state)


def test_an_evaluation_gives_the_history_only_the_jobs_that_changed(past):
    jobs, passed = [past.job(f"web-{number}") for number in range(3)], set()
    past.world.first.region_state.workload.recorder = lambda evaluation: passed.update(evaluation.jobs)
    jobs[0].live()[0].crash()
    past.run(120)

    assert {jobs[0].key} == passed


def test_runs_outlast_their_collection_and_a_restart(past):
    job = Job(past.region, "backup", "batch", period=60.0, run_seconds=10.0, restarts=0).submit()
    past.run(60)
    job.crashes = always
    past.run(60)
    job.launches = False
    past.run(120)
    past.region.collect(is_forced=True)
    past.world.first.stop()
    past.start()
    past.run(30)

    found = past.job_history.runs(*job.key)
    assert [Outcome.MISSED, Outcome.MISSED, Outcome.FAILED, Outcome.SUCCEEDED] == [each.result for each in found.runs]
    assert [near(START + 840 - 60 * each) for each in range(4)] == [each.launched_at for each in found.runs]
    assert "exit code 1" in found.runs[2].reason
    assert (near(START + 671), START + 960) == (found.last_success, found.next_launch)
    assert ("periodic", None) == (past.of(job, START).type, past.of(job, START).availability)
    assert [3] == [each.count for each in past.job_history.failed_runs(START, past.region.now)]
    samples = past.world.first.region_state.workload.samples(past.region.now)
    assert [found.last_success] == [each.value for each in samples if each.metric is series.RUN_SUCCESS]


def test_a_run_is_listed_while_it_runs_and_when_it_is_killed(past):
    job = past.job("import", "batch", is_parameterized=True)
    child = job.run()
    past.run(20)
    assert [Outcome.RUNNING] == [each.result for each in past.job_history.runs(*job.key).runs]

    child.live()[0].migrate()
    past.run(30)
    assert [Outcome.KILLED] == [each.result for each in past.job_history.runs(*job.key).runs]


@pytest.mark.parametrize("seed", range(6))
def test_down_time_matches_the_real_outages_also_in_unseen_time(tmp_path, seed):
    with recording(tmp_path, seed) as past:
        random, world = past.world.random, past.world
        jobs = [past.job(f"web-{number}", restarts=1_000) for number in range(3)]
        crashes = {job: [] for job in jobs}
        for _ in range(25):
            job, action = random.choice(jobs), random.random()
            if action < 0.6 and job.live()[0].runs:
                delay = random.choice((2, 17, 29, 45, 200))
                crashes[job].append(Interval(past.region.now, past.region.now + delay))
                job.live()[0].crash(delay=delay)
            elif action > 0.9 and world.first.region_state:
                world.first.stop()
            elif action > 0.8:
                world.network.deny("token")
            past.run(random.choice((5, 20, 60)))
            if random.random() < 0.5:
                world.network.allow("token")
                world.first.region_state or past.start()
        world.network.allow("token")
        world.first.region_state or past.start()
        past.run(300)

        with past.job_history._reading() as database:
            seen = union(Interval(*each) for each in database.execute("SELECT start, stop FROM seen"))
        for job, down in crashes.items():
            # A run of less than 30 s does not end an outage.
            joined = [
                Interval(start, end - 30) for start, end in union(Interval(start, end + 30) for start, end in down)
            ]
            found = past.of(job, slices=7)
            least = sum(each.seconds for each in union(down))
            most = sum(each.seconds for each in union([*down, *overlap(joined, seen)]))
            assert least - 0.1 <= found.down_seconds <= most + 0.1
            unseen = without([Interval(past.since, seen[-1].end)], union([*seen, *down]))
            assert near(sum(end - start for start, end in unseen)) == found.unknown_seconds
            assert near(found.down_seconds) == sum(each.down_seconds for each in found.slices)
            assert near(found.down_seconds) == sum(each.down_seconds for each in past.outages(job))


@pytest.mark.parametrize("is_restarted", [True, False])
def test_an_outage_is_not_dated_back_when_nomad_drops_its_first_event(past, is_restarted):
    """Nomad keeps ten events for each task, so the old failure of another task outlasts the outage's first one."""
    job = past.job(tasks=("main", "proxy"), restarts=1_000)
    job.live()[0].crash("proxy")
    past.run(300)
    if is_restarted:
        past.world.first.stop()
    for _ in range(6):
        job.live()[0].crash(delay=15)
        past.run(20) if is_restarted else past.region.advance(20)
    job.live()[0].crash(delay=200)
    if is_restarted:
        past.start()
    past.run(50)

    assert (near(300, SLACK), AvailabilityState.DOWN) == (past.of(job).up_seconds, past.of(job).state)
    assert past.world.records({"alert": "NomadJobDown"})


def test_a_late_report_of_a_replaced_allocation_does_not_resolve_a_newer_failed_run(past):
    """Its client returns after the next run has failed."""
    job = Job(past.region, "sync", "batch", period=86_400.0, restarts=0).submit()
    first = job.run()
    past.run(5)
    [lost] = first.live()
    past.region.kill_client(lost.client)
    successor = Allocation(first, 0, next(each for each in past.region.clients.values() if each.is_up))
    lost.stop(LOST, ClientStatus="lost", NextAllocation=successor.id)
    past.run(5)
    successor.finish()
    past.run(30)
    job.run(crashes=always)
    past.run(40)
    lost.finish()
    past.run(60)

    assert [0] == [each.ended_at for each in past.world.records({"alert": "NomadBatchJobFailed"})]
