"""The runs of batch jobs. Each `results` also checks that a merge of the lists and a restart change nothing."""

import gc

import pytest

from telemetry.catalogue import workload as series
from telemetry.jobs.attempts import Result
from telemetry.jobs.owner import Owner
from telemetry.jobs.runs import RECENT_RUNS, Run, Runs
from telemetry.jobs.workload import Workload
from telemetry.nomad.job_bodies import Event, Parameters, Payload, Schedule, TaskEvent, TaskState
from tests.telemetry.watching.batch_life import HOURLY, HOURLY_ALONE, START, Batch, moment, results

NO_MEMORY = "no client found: memory exhausted"
MINUTELY_ALONE = Schedule(Enabled=True, Spec="* * * * *", ProhibitOverlap=True)
TROUBLES = {"runs_failed", "late_seconds", "blocked_seconds", "run_waiting_seconds", "setting_refused"}


def key(metric):
    """Return the name under which `results` has a metric of the catalogue."""
    return metric.name.removeprefix("outrider_job_")


def test_a_failed_run_counts_until_a_later_run_succeeds():
    """Children count under their parent, and the last result stays for as long as it is the last."""
    batch = Batch(Periodic=HOURLY)
    batch.run(1.0, 10.0)
    failed = (1.0, batch.run(30.0, 40.0, "failed"), "g", "exit code 1")

    assert failed == batch.results(60.0)["runs_failed"]
    assert 10.0 == batch.results(60.0)["run_duration_seconds"]
    assert failed == batch.results(7_200.0)["runs_failed"]

    batch.run(7_290.0, 7_300.0)

    assert "runs_failed" not in batch.results(7_320.0)


def test_a_periodic_job_is_late_when_its_time_passes_without_a_run():
    """Late from the moment at which it was due, until it starts."""
    batch = Batch(Periodic=HOURLY)

    assert "late_seconds" not in batch.results(3_599.0)
    assert 60.0 == batch.results(3_660.0)["late_seconds"]

    batch.run(3_700.0, 3_700.0, "running")

    assert "late_seconds" not in batch.results(3_701.0)


def test_a_launch_skipped_by_prohibit_overlap_is_not_late():
    """With prohibit_overlap Nomad skips it; the next one after the run's end counts."""
    batch = Batch(Periodic=HOURLY_ALONE)
    batch.run(3_600.0, 8_000.0)

    assert ["late_seconds" in batch.results(at) for at in (8_001.0, 9_000.0)] == [False, False]
    assert 60.0 == batch.results(10_860.0)["late_seconds"]


@pytest.mark.parametrize("spec", [{}, {"Periodic": HOURLY}, {"ParameterizedJob": Parameters()}])
def test_a_first_run_without_a_client_waits_with_nomads_reason(spec):
    """For a plain, a periodic and a dispatched job, from its submission until it is placed."""
    batch, run = Batch(**spec), "job/child" if spec else "job"
    if spec:
        batch.child(0.0, run)
    batch.evaluate(run, queued=1)

    assert "run_waiting_seconds" not in batch.results(4.0)
    assert (700.0, run, "g", NO_MEMORY) == batch.results(700.0)[key(series.RUN_WAITING_SECONDS)]

    batch.allocation(710.0, run, "running", created=710.0)
    batch.evaluate(run, queued=0, failure=None)

    assert not TROUBLES & batch.results(720.0).keys()


def test_a_running_prestart_task_does_not_hide_a_pending_main_task():
    """Nomad calls the allocation running. A poststop task that waits for its turn does not count as waiting."""
    batch = Batch()
    waiting = TaskState("pending", Events=[TaskEvent("Template", DisplayMessage="Missing: a variable")])
    states = {"before": TaskState("running", StartedAt=moment(2.0)), "main": waiting}
    batch.allocation(2.0, "job", "running", created=1.0, states=states)

    reason = "task main is pending: Missing: a variable"
    assert (600.0, "job", "g", reason) == batch.results(601.0)["run_waiting_seconds"]

    batch.allocation(610.0, "job", "running", created=1.0)

    assert "run_waiting_seconds" not in batch.results(611.0)


def test_an_allocation_that_its_client_never_reports_counts_as_waiting():
    """It has no task states at all."""
    batch = Batch()
    batch.allocation(1.0, "job", "pending", created=1.0, states={})

    assert (99.0, "job", "g", "the client has not started the allocation") == batch.results(100.0)[
        "run_waiting_seconds"
    ]


def test_a_run_does_not_count_as_waiting_while_one_of_its_allocations_runs():
    """Only some of them fit at a time. The wait begins when the last one that fitted has ended."""
    batch = Batch(count=3)
    batch.allocation(1.0, "job", "running", created=1.0)
    batch.evaluate("job", queued=2)
    assert "run_waiting_seconds" not in batch.results(900.0)

    batch.allocation(1_000.0, "job", "complete", created=1.0)

    assert (50.0, "job", "g", NO_MEMORY) == batch.results(1_050.0)["run_waiting_seconds"]


def test_a_queue_of_dispatched_runs_waits_only_while_it_stands_still():
    """A queued run that gets a client is progress. A new run that never queued is none."""
    batch = Batch(ParameterizedJob=Parameters())
    for name in ("job/a", "job/b"):
        batch.child(0.0, name)
        batch.evaluate(name, queued=1)
    batch.allocation(500.0, "job/a", "running", created=500.0)
    batch.evaluate("job/a", queued=0)
    batch.run(550.0, 560.0)

    assert (100.0, "job/b", "g", NO_MEMORY) == batch.results(600.0)["run_waiting_seconds"]


def test_a_run_that_ends_without_an_allocation_has_failed():
    """Nomad gives a sysbatch run up when no client matches. A job with a count of zero asks for nothing."""
    batch, idle = Batch(), Batch(count=0)
    batch.evaluate("job", queued=0)
    batch.status("job", "dead")
    idle.status("job", "dead")

    assert (1.0, "job", "g", NO_MEMORY) == batch.results(20.0)["runs_failed"]
    assert {} == idle.results(20.0)


def test_a_run_without_a_client_makes_the_next_start_late():
    """prohibit_overlap skips that start, and no work is done instead."""
    batch = Batch(Periodic=HOURLY_ALONE)
    batch.child(3_600.0, "job/first")
    batch.evaluate("job/first", queued=1)

    assert 100.0 == batch.results(7_300.0)["late_seconds"]


def test_a_hung_first_run_counts_as_blocking_from_the_first_skipped_launch():
    """Registering the job again does not reset the age. Stopping the run ends it."""
    batch = Batch(Periodic=HOURLY_ALONE)
    run = batch.run(3_600.0, 3_601.0, "running")
    assert not TROUBLES & batch.results(7_199.0).keys()

    batch.register(8_000.0, Periodic=HOURLY_ALONE)
    assert ({"blocked_seconds"}, 3_800.0) == (
        TROUBLES & (found := batch.results(11_000.0)).keys(),
        found["blocked_seconds"],
    )

    batch.status(run, "dead", Stop=True)
    batch.allocation(11_100.0, run, "complete", created=3_600.0, desired="stop")

    assert not TROUBLES & batch.results(11_200.0).keys()


def test_runs_that_take_longer_than_the_period_block_only_briefly():
    """Runs of 190 s, due every minute: never late, and blocked for 130 s at most."""
    batch, blocked = Batch(Periodic=MINUTELY_ALONE), []
    for began in (60.0, 300.0, 540.0):
        run = batch.run(began, began, "running")
        blocked.append(batch.results(began + 190.0)[key(series.BLOCKED_SECONDS)])
        batch.allocation(began + 190.0, run, "complete", created=began)
        batch.status(run, "dead")
        assert not any(TROUBLES & batch.results(began + later).keys() for later in (191.0, 205.0, 239.0))

    assert [130.0] * 3 == blocked
    assert 190.0 == batch.results(779.0)[key(series.RUN_USUAL)]


def test_a_job_that_is_periodic_and_parameterized_is_not_late_but_its_runs_count():
    """A dispatch makes a periodic child, which does not run itself. Its children do."""
    batch = Batch(Periodic=HOURLY_ALONE, ParameterizedJob=Parameters())
    batch.child(10.0, "job/dispatch-1", Periodic=HOURLY_ALONE)
    assert {} == batch.results(90_000.0)

    run = "job/dispatch-1/periodic-2"
    batch.child(90_000.0, run, parent="job/dispatch-1")
    batch.allocation(90_001.0, run, "running", created=90_000.0)
    assert 400.0 == batch.results(94_000.0)["blocked_seconds"]

    batch.allocation(94_100.0, run, "failed", created=90_000.0)

    assert (1.0, run, "g", "exit code 1") == batch.results(94_200.0)["runs_failed"]


@pytest.mark.parametrize("child", ["job/dispatch-acme-1800000000-1a2b", 'job/dispatch-a/b"c-1800000000-1a2b'])
def test_a_child_belongs_to_the_job_that_its_parent_id_names(child):
    """A job that is only named like a child is a job of its own."""
    batch, workload = Batch(ParameterizedJob=Parameters()), Workload()
    batch.child(1.0, child)
    batch.allocation(5.0, child, "failed", created=1.0)
    lookalike = batch.run(2.0, 6.0, "failed")
    batch.status(lookalike, "dead", ParentID="")
    payloads = [Payload(job=job) for job in batch.jobs.values()]
    payloads += [Payload(allocation=allocation) for allocation in batch.allocations.values()]

    workload.apply([Event("Updated", 1, payload) for payload in payloads], START + 6.0)

    failed = [each for each in workload.samples(START + 20.0) if each[0].name == "outrider_job_runs_failed"]
    assert {("job", child, 1.0), (lookalike, lookalike, 1.0)} == {(*labels[1:3], value) for _, value, labels in failed}


def test_a_run_that_exceeded_max_run_duration_has_failed():
    """Nomad calls its allocation complete."""
    batch, reason = Batch(Periodic=HOURLY), "allocation exceeded max_run_duration"
    run = batch.run(1.0, 61.0, ClientDescription=reason)

    assert (1.0, run, "g", reason) == batch.results(80.0)["runs_failed"]


def test_a_failure_that_nomad_retries_is_no_failed_run():
    """The run is open while the replacement is awaited, and good when the replacement succeeds."""
    batch = Batch()
    batch.allocation(10.0, "job", "failed", created=1.0, FollowupEvalID="e")
    assert {key(series.RUN_START): START + 1.0, key(series.RUN_SECONDS): 99.0} == batch.results(100.0)

    batch.allocation(110.0, "job", "failed", created=1.0, FollowupEvalID="e", NextAllocation="second")
    batch.allocation(121.0, "job", "complete", created=110.0, name="second")

    times = {key(series.RUN_START): START + 1.0, key(series.RUN_SUCCESS): START + 121.0}
    assert times | {key(series.RUN_DURATION): 120.0} == batch.results(140.0)


@pytest.mark.parametrize("pause", [2.0, 500.0])
def test_a_plain_job_that_is_submitted_again_has_a_new_run(pause):
    """The new run does not inherit the age or the failure of the old one."""
    batch, again = Batch(), 10.0 + pause
    batch.allocation(10.0, "job", "failed", created=1.0)
    batch.register(again)
    batch.evaluate("job", queued=1)
    assert {"runs_failed", "run_duration_seconds", "run_start_seconds"} == batch.results(again + 1).keys()

    batch.allocation(again + 32, "job", "complete", created=again + 2, name="second")
    batch.evaluate("job", queued=0, failure=None)

    assert 30.0 == batch.results(again + 50)["run_duration_seconds"]
    assert "runs_failed" not in batch.results(again + 3_600)


def test_an_older_state_of_an_allocation_changes_nothing():
    """A list can be older than the stream."""
    batch = Batch()
    batch.allocation(2.0, "job", "running", created=1.0)
    older = batch.allocations["job"]
    batch.allocation(10.0, "job", "failed", created=1.0)

    batch.runs.allocation(older, START + 30.0)

    assert {"runs_failed", "run_duration_seconds", "run_start_seconds"} == batch.results(30.0).keys()


@pytest.mark.parametrize(
    ("schedule", "problem"),
    [
        (Schedule(Enabled=True, Specs=["0 * * * *", "0 0 * * fri-mon"]), "'fri-mon' match nothing"),
        (Schedule(Enabled=True, Spec="0 * * * *", TimeZone="Mars/Olympus"), "'Mars/Olympus' is not known"),
        (
            Schedule(Enabled=True, Spec="0 * * * *", TimeZone="Local"),
            "the leader's time zone, which 'Local' stands for",
        ),
    ],
)
def test_a_schedule_that_cannot_be_read_is_reported(schedule, problem):
    """Until the job is registered with one that can."""
    batch = Batch(Periodic=schedule)
    assert problem in batch.results(9_000.0)["setting_refused"][1]

    batch.register(9_001.0, Periodic=HOURLY)

    assert {} == batch.results(9_002.0)


def test_the_earliest_of_several_schedules_counts():
    """`crons` lists them. A disabled schedule is never due."""
    specs = ["0 * * * *", "10 8 * * *"]

    assert 60.0 == Batch(Periodic=Schedule(Enabled=True, Specs=specs)).results(660.0)["late_seconds"]
    assert {} == Batch(Periodic=Schedule(Enabled=False, Specs=specs)).results(660.0)


def test_results_outlive_collected_runs():
    """Garbage collection resolves no failure. A new exporter does not take the missing runs for missed ones."""
    batch = Batch(Periodic=HOURLY)
    runs = [batch.run(3_600.0 * hour, 3_600.0 * hour + 5, "complete" if hour < 4 else "failed") for hour in range(1, 5)]
    before = batch.results(14_500.0)

    batch.collect(*runs)

    assert {"runs_failed", "run_usual_seconds"} <= before.keys()
    assert before == results(batch.merge(batch.runs, 14_500.0), 14_500.0)
    assert {} == results(batch.merge(Runs(), 14_500.0), 14_500.0)


@pytest.mark.parametrize("is_placed", [True, False])
def test_a_run_that_vanished_neither_waits_nor_blocks(is_placed):
    """It was purged while no events were read. The starts that it blocked are not missed."""
    batch = Batch(Periodic=HOURLY_ALONE)
    batch.child(3_600.0, "job/first")
    if is_placed:
        batch.allocation(3_601.0, "job/first", "running", created=3_600.0)
    assert TROUBLES & batch.results(9_000.0).keys()

    batch.collect("job/first")

    assert {"run_start_seconds"} == results(batch.merge(batch.runs, 9_001.0), 9_001.0).keys()
    assert 10.0 == results(batch.runs, 10_810.0)["late_seconds"]


def test_collected_runs_take_no_memory():
    """Of 300 runs, only the run that Nomad still lists is kept, and the results of the recent ones."""
    batch = Batch(ParameterizedJob=Parameters())
    names = [batch.run(20.0 * number, 20.0 * number + 1) for number in range(300)]
    batch.results(7_000.0)

    batch.collect(*names[:-1])
    batch.merge(batch.runs, 7_000.0)

    reachable, seen = [batch.runs], {}
    while reachable:
        each = reachable.pop()
        if id(each) not in seen and not isinstance(each, type):
            seen[id(each)] = each
            reachable += gc.get_referents(each)
    assert [names[-1]] == [each.job for each in seen.values() if isinstance(each, Run)]
    assert RECENT_RUNS == sum(isinstance(each, Result) for each in seen.values())
    assert len(seen) < 300 + 5 * RECENT_RUNS


def test_a_job_with_alerts_off_exports_only_its_last_start_and_duration():
    """The dashboards need both."""
    batch = Batch(Periodic=HOURLY)
    batch.run(1.0, 10.0, "failed")

    assert {"run_start_seconds", "run_duration_seconds"} == results(batch.runs, 9_000.0, Owner(alerts=False)).keys()
