"""The exporter turns Nomad's events about jobs into series."""

import gzip
from pathlib import Path

import pytest

from telemetry.catalogue import workload
from telemetry.catalogue.workload import Trouble
from telemetry.jobs.owner import Default
from telemetry.jobs.workload import GROUPS_MAX, Workload
from telemetry.nomad.job_bodies import (
    NANOSECONDS,
    Allocation,
    Event,
    Job,
    JobStub,
    Limits,
    Payload,
    Reschedules,
    TaskGroup,
    TaskState,
    decode_events,
)
from tests.telemetry.watching.workload_life import START, Life, moment

RECORDED = Path(__file__).parents[2] / "golden" / "events"


@pytest.fixture
def life():
    """A service of one allocation that has run well for a minute."""
    made = Life()
    made.job()
    made.allocation(1.0, "running")
    made.results(60.0)
    return made


def test_a_healthy_group_exports_only_its_counts(life):
    """The counts are wanted, running and pending."""
    assert {"outrider_jobs_left_out": 0.0, "wanted": 1, "running": 1, "pending": 0} == life.results(60.0)


def test_a_garbage_collected_job_is_forgotten(life):
    """Nomad collects a finished job that nobody stopped. The event has another type than that of a purge."""
    gone = Job(ID="web", Namespace="default", Type="service", JobModifyIndex=1)
    life.workload.apply([Event("JobBatchDeregistered", 99, Payload(job=gone))], START + 200.0)

    assert {"outrider_jobs_left_out": 0.0} == life.results(100.0)


def test_a_group_whose_last_allocation_died_is_down_after_half_a_minute(life):
    """The series is 0 at once, which suppresses other alerts, and 1 once the outage has lasted."""
    life.allocation(100.0, "failed", failed=(100.0,))

    assert [0.0, 0.0, 1.0] == [life.results(at)["down"] for at in (101.0, 129.0, 131.0)]


def test_a_job_has_a_trouble_from_its_failure_until_it_has_recovered(life):
    life.allocation(100.0, "pending", failed=(100.0, 102.0, 104.0))
    troubles = [life.results(at).get("trouble") for at in (105.0, 131.0)]
    life.allocation(140.0, "running", started=140.0, failed=(100.0, 102.0, 104.0))
    troubles += [life.results(at).get("trouble") for at in (169.0, 171.0)]

    assert [Trouble.NOT_SERVING, Trouble.DOWN, Trouble.RECOVERING, None] == troubles


def test_the_trouble_of_a_job_is_that_of_its_worst_group(life):
    """The new group is starting, and the old one is down."""
    life.allocation(100.0, "failed", failed=(100.0,))
    life.results(131.0)
    life.job(132.0, TaskGroups=[TaskGroup("new", 1), TaskGroup("g", 1)])

    assert Trouble.DOWN == life.results(133.0)["trouble"]


def test_a_batch_job_has_a_trouble_until_a_run_succeeds():
    life = Life()
    life.job(kind="batch")
    life.allocation(10.0, "failed", failed=(10.0,))
    assert Trouble.RUN_FAILED == life.results(60.0)["trouble"]

    life.job(100.0, kind="batch")
    life.allocation(160.0, "complete", name="a2", created=101.0)

    assert "trouble" not in life.results(200.0)


def test_the_failures_of_an_outage_are_cleared_when_it_ends(life):
    """A crash loop that has paged is not reported again once the job runs."""
    life.allocation(100.0, "pending", failed=(100.0, 102.0, 104.0))
    assert 1.0 == life.results(131.0)["down"]

    life.allocation(140.0, "running", started=140.0, failed=(100.0, 102.0, 104.0))

    assert {("t", "exit code 1"): 3.0} == life.results(169.0)["failures"]
    assert {"outrider_jobs_left_out", "wanted", "running", "pending"} == life.results(171.0).keys()


def test_one_restart_is_no_outage(life):
    """A task that runs again after its first failure within half a minute pages nobody."""
    life.allocation(100.0, "pending", failed=(100.0,))
    assert 0.0 == life.results(110.0)["down"]

    life.allocation(125.0, "running", started=125.0, failed=(100.0,))

    assert 0.0 == life.results(154.0)["down"]
    assert "down" not in life.results(155.0)


def test_a_restart_that_fails_at_once_ends_no_outage(life):
    """The half minute counts from the first failure, also of an allocation that its deployment called healthy."""
    life.allocation(100.0, "pending", failed=(100.0,), healthy=True)
    life.allocation(116.0, "running", started=116.0, failed=(100.0,), healthy=True)
    life.results(117.0)
    life.allocation(118.0, "pending", started=116.0, failed=(100.0, 118.0), healthy=True)

    assert [0.0, 1.0] == [life.results(at)["down"] for at in (129.0, 131.0)]


def test_a_task_that_lives_for_seconds_between_crashes_is_down(life):
    """From the second failure on it has to run for half a minute to count as running."""
    life.allocation(100.0, "pending", failed=(100.0,))
    for begun in (115.0, 135.0, 155.0):
        life.allocation(begun, "running", started=begun, failed=(100.0,))
        life.results(begun + 1)
        life.allocation(begun + 5, "pending", failed=(100.0, begun + 5))

    assert 1.0 == life.results(161.0)["down"]


@pytest.mark.parametrize("count", [0, 1])
def test_a_stopped_or_scaled_to_zero_group_is_not_down(life, count):
    """Scaling to zero and stopping the job are no outage."""
    life.job(99.0, count=0, stop=bool(count))
    life.allocation(100.0, "complete", desired="stop")

    assert "down" not in life.results(200.0)


def test_a_deployment_may_replace_the_only_allocation_until_its_deadline(life):
    """A rolling update of one allocation is silent; the half minute starts at its `healthy_deadline`."""
    life.deployment(100.0, "running", deadline=700.0)
    life.allocation(100.0, "complete", desired="stop", NextAllocation="a2")
    life.allocation(101.0, "pending", name="a2", created=101.0)

    assert "down" not in life.results(399.0)
    assert [0.0, 1.0] == [life.results(at)["down"] for at in (429.0, 431.0)]


@pytest.mark.parametrize(
    ("successors", "paged_at"), [([{}], 436.0), ([{"RescheduleTracker": Reschedules()}], 136.0), ([], 136.0)]
)
def test_a_replacement_keeps_its_grace_if_the_old_allocation_was_collected_unseen(life, successors, paged_at):
    """A rescheduled successor shows a failure."""
    created = int((START + 101) * NANOSECONDS)
    listed = [
        Allocation(
            "a2", "default", "web", "g", "web.g[0]", "pending", "run", CreateTime=created, ModifyIndex=99, **each
        )
        for each in successors
    ]
    life.workload.load([], [JobStub("web")], listed, [], START + 105)

    assert [0.0, 1.0] == [life.results(at).get("down", 0.0) for at in (105.0, paged_at - 2, paged_at)][1:]


def test_a_drain_may_replace_the_only_allocation(life):
    """An allocation that moves to another client has five minutes to start there."""
    life.allocation(100.0, "running", migrate=True)
    life.allocation(101.0, "complete", desired="stop", migrate=True, NextAllocation="a2")
    life.allocation(101.0, "pending", name="a2", created=101.0)

    assert "down" not in life.results(200.0)
    assert 1.0 == life.results(432.0)["down"]


def test_failures_add_up_across_restarts_and_replacements_until_five_healthy_minutes(life):
    """Consecutive failures are counted for each slot of the group, across its allocations."""
    life.job(90.0, count=2)
    life.allocation(90.0, "running", name="b1", slot=1)
    life.allocation(100.0, "pending", failed=(100.0,))
    life.allocation(120.0, "failed", failed=(100.0, 120.0), FollowupEvalID="e")
    life.allocation(150.0, "failed", failed=(100.0, 120.0), desired="stop", NextAllocation="a2")
    life.allocation(151.0, "pending", name="a2", created=150.0, failed=(151.0,))

    assert {("t", "exit code 1"): 3.0} == life.results(152.0)["failures"]

    life.allocation(160.0, "running", name="a2", created=150.0, started=160.0, failed=(151.0,))

    assert "failures" in life.results(459.0)
    assert "failures" not in life.results(461.0)


def test_a_task_out_of_memory_is_counted_for_an_hour(life):
    """The kernel's kill is the reason, and has its own counter."""
    life.allocation(100.0, "pending", failed=(100.0,), details={"oom_killed": "true"})

    assert 1.0 == life.results(101.0)["oom_kills"]
    assert {("t", "out of memory"): 1.0} == life.results(101.0)["failures"]
    assert "oom_kills" not in life.results(3_701.0)


def test_an_allocation_that_never_starts_is_pending_and_then_missing():
    """Its age counts from its placement. It is missing once it should have started."""
    life = Life()
    life.job()
    life.allocation(1.0, "pending", created=1.0)

    assert 59.0 == life.results(60.0)["pending_seconds"]
    assert "missing" not in life.results(60.0)
    assert {("service",): 1.0} == life.results(302.0)["missing"]


def test_missing_allocations_are_labelled_if_their_client_is_lost(life):
    """So that a lost client is one notification and not one for each job."""
    life.job(99.0, count=2)
    life.allocation(100.0, "running", name="a2", slot=1)
    life.allocation(110.0, "lost", name="a2", slot=1, desired="stop")
    assert {("service", "client"): 1.0} == life.results(111.0)["missing"]

    life.allocation(120.0, "running", name="a3", slot=1)
    life.allocation(130.0, "failed", name="a3", slot=1)

    assert {("service",): 1.0} == life.results(131.0)["missing"]


def test_a_failed_allocation_of_a_system_job_counts_as_missing():
    """It counts once for each client, however often Nomad tried."""
    life = Life()
    life.job(kind="system")
    life.allocation(1.0, "running", NodeID="n1")
    life.allocation(2.0, "failed", name="a2", NodeID="n2")
    life.allocation(3.0, "failed", name="a3", NodeID="n2")

    results = life.results(3.0)

    assert (2, 1) == (results["wanted"], results["running"])
    assert {("system",): 1.0} == results["missing"]


def test_a_deployment_exports_its_time_without_progress(life):
    """It may be running, waiting for promotion or failed. A successful deployment has no series."""
    life.deployment(100.0, "running")
    assert {("running",): 10.0} == life.results(110.0)["deployment_seconds"]

    life.deployment(120.0, "running", healthy=1, DesiredCanaries=1)
    assert {("promotion",): 10.0} == life.results(130.0)["deployment_seconds"]

    life.deployment(140.0, "failed", healthy=1)
    assert {("failed",): 60.0} == life.results(200.0)["deployment_seconds"]

    life.deployment(210.0, "successful", name="d2", created=2, healthy=1)
    assert "deployment_seconds" not in life.results(211.0)


def test_a_rolled_back_deployment_is_exported_for_an_hour(life):
    """The successful deployment of the revert does not hide it, but the owner's next deployment does."""
    life.deployment(100.0, "failed", description="Failed due to progress deadline - rolling back to job version 0")
    life.deployment(110.0, "successful", name="d2", created=2, healthy=1)

    assert {("failed", "0"): 100.0} == life.results(200.0)["deployment_seconds"]
    assert "deployment_seconds" not in life.results(3_800.0)

    life.deployment(120.0, "successful", name="d3", created=3, healthy=1)
    assert "deployment_seconds" not in life.results(200.0)


def test_an_exporter_that_starts_late_knows_since_when_a_job_is_down():
    """The lists have the allocation that ran, and when it ended."""
    ended = TaskState("dead", StartedAt=moment(-500.0), FinishedAt=moment(-20.0))
    failed = Allocation("a1", "default", "web", "g", "web.g[0]", "failed", "run", TaskStates={"t": ended})
    job = Job("web", "default", "service", JobModifyIndex=1, TaskGroups=[TaskGroup("g", 1)])
    late = Life()

    late.workload.load([job], [JobStub("web")], [failed], [], START)

    assert [0.0, 1.0] == [late.results(at)["down"] for at in (9.0, 11.0)]


def test_a_group_exports_its_time_at_the_autoscalers_maximum(life):
    """The time counts from the change that reached the maximum, until the count is below it again."""
    life.job(100.0, count=2, scaling=Limits(Max=2, Enabled=True))
    life.job(150.0, count=3, scaling=Limits(Max=2, Enabled=True))
    assert 100.0 == life.results(200.0)["at_maximum_seconds"]

    life.job(210.0, count=3, scaling=Limits(Max=5, Enabled=True))

    assert "at_maximum_seconds" not in life.results(211.0)


def test_job_meta_sets_the_team_and_delay_and_can_turn_alerts_off():
    """Team and severity become labels. With alerts off, only the counts remain."""
    life = Life(defaults=(Default(job="w*", settings={"team": "web", "severity": "page"}),))
    life.job(meta={"outrider_team": "shop", "outrider_down_after": "5m", "outrider_severity": "?"})
    life.allocation(1.0, "running", healthy=True)
    life.allocation(100.0, "failed")

    assert {("shop", "critical"): 0.0} == life.results(390.0)["down"]
    assert {("shop", "critical"): 1.0} == life.results(402.0)["down"]

    life.job(500.0, meta={"outrider_alerts": "off"})

    assert {"outrider_jobs_left_out", "wanted", "running", "pending", "trouble"} == life.results(501.0).keys()


OF_EVERY_GROUP = (workload.WANTED, workload.RUNNING, workload.PENDING)
OF_TROUBLE = (
    workload.CHANGE_DEADLINE,
    workload.TROUBLE,
    workload.STATE_SECONDS,
    workload.DOWN,
    workload.PAGED,
    workload.OUTAGE_SEEN,
    workload.MISSING,
    workload.FAILURES,
    workload.OOM_KILLS,
    workload.PENDING_SECONDS,
    workload.AT_MAXIMUM_SECONDS,
    workload.DEPLOYMENT_SECONDS,
)


def test_a_failing_group_exports_every_series_within_the_promised_limit():
    """Each group has three series, and at most twenty more while it fails."""
    life, seen = Life(), {}

    def look(at):
        samples = life.workload.samples(START + at)
        seen.update({(metric.name, labels): value for metric, value, labels in samples})
        of_web = [metric for metric, _, labels in samples if labels[1:2] == ("web",)]
        assert len(OF_EVERY_GROUP) <= len(of_web) <= len(OF_EVERY_GROUP) + 20

    life.job(count=3, meta={"outrider_severity": "?"}, scaling=Limits(Max=3, Enabled=True))
    life.allocation(1.0, "running", healthy=True)
    life.allocation(2.0, "pending", name="a2", slot=1, created=2.0)
    look(50.0)
    life.allocation(60.0, "failed", failed=(60.0,), details={"oom_killed": "true"})
    life.deployment(61.0, "failed")
    look(400.0)

    expected = {*OF_EVERY_GROUP, *OF_TROUBLE, workload.SETTING_REFUSED, workload.LEFT_OUT}
    assert {metric.name for metric in expected} == {name for name, _ in seen}
    values = {name: value for (name, _), value in seen.items()}
    assert 1 == values[workload.SETTING_REFUSED.name]
    assert START + 2 + 300 == values[workload.CHANGE_DEADLINE.name]
    assert 400 - 60 == values[workload.STATE_SECONDS.name]
    assert START + 400 == values[workload.OUTAGE_SEEN.name]


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_jobs_beyond_the_group_limit_are_counted_as_left_out():
    """A stopped job makes room, but a skipped job returns only with the next lists."""
    life = Life()
    for number in range(GROUPS_MAX + 2):
        life.job(name=f"job-{number}")

    assert 2.0 == life.results(1.0)["outrider_jobs_left_out"]

    life.job(2.0, name="job-1", stop=True)
    life.job(3.0, name=f"job-{GROUPS_MAX}")

    # Its allocations are unknown, so only the lists can bring it back.
    assert (2.0, True) == (life.results(4.0)["outrider_jobs_left_out"], life.workload.needs_lists)


@pytest.mark.parametrize("kind", ["service", "batch"])
def test_a_name_is_exported_while_it_differs_from_the_id(kind):
    """Dashboards need `outrider_job_name` to find the series of the job's tasks."""
    life = Life()
    life.job(kind=kind, Name="Shop")

    assert [{("Shop",): 1.0}] * 2 == [life.results(at).get("name") for at in (1.0, 900.0)]

    life.job(901.0, kind=kind, Name="web")

    assert "name" not in life.results(902.0)


def test_empty_labels_are_omitted_and_values_are_escaped(life):
    """The output is in Prometheus' text format."""
    life.job(50.0, name='a"b')

    text = life.workload.text(1_800_000_060.0)

    assert 'outrider_job_wanted{namespace="default",job="a\\"b",task_group="g"} 1\n' in text
    assert 'outrider_job_missing{namespace="default",job="a\\"b",task_group="g",type="service"} 1\n' in text


@pytest.mark.parametrize("version", ["1.3.14", "1.11.3"])
def test_the_stream_of_a_real_nomad_is_understood(version):
    """
    A crash loop, a failed deployment, a failed batch job and a periodic one, by the events of the oldest and a new Nomad.
    """
    followed, now = Workload(), 0.0
    for line in gzip.decompress((RECORDED / f"nomad-{version}.jsonl.gz").read_bytes()).splitlines():
        events = decode_events(line)
        now = max([now, *(e.Payload.allocation.ModifyTime / NANOSECONDS for e in events if e.Payload.allocation)])
        followed.apply(events, now)

    results = {(metric.name, labels[1:]): value for metric, value, labels in followed.samples(now + 15.0)}

    assert results["outrider_job_failures", ("crash", "g", "t", "exit code 3", "", "", "")] >= 6
    assert ("outrider_job_deployment_seconds", ("web", "failed", "", "shop", "", "")) in results
    assert 1.0 == results["outrider_job_runs_failed", ("bad", "bad", "g", "exit code 5", "", "", "")]
    assert results["outrider_job_late_seconds", ("tick", "", "", "")] > 0  # the recording ended
    assert not any(name == "outrider_job_down" and value for (name, _), value in results.items())
