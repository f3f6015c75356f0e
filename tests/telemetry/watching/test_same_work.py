"""A name is no proof of the same work, and no failed run is dropped."""

import pytest

from compose.serve.messages.fields import end_of
from telemetry.alerting.records import Ending
from telemetry.jobs.owner import Default
from telemetry.jobs.workload import Workload
from telemetry.nomad.job_bodies import Parameters, Schedule
from tests.telemetry.watching.busy_batches import Batches
from tests.telemetry.watching.test_families import HOUR, rules

DISPATCHED = {"name": "resize/dispatch-{}", "ParentID": "resize"}


def export(cluster, broken=None, customers=range(1041, 1045), seconds=12):
    for customer in customers:
        cluster.run(f"export-{customer}", code=3 * (customer == broken), seconds=seconds)


def wait(cluster, seconds):
    for _ in range(seconds // 60):
        cluster.wait(60)


def with_parent():
    cluster = Batches()
    cluster.submit("resize", ParameterizedJob=Parameters())
    return cluster


# IDs that are submitted again.


@pytest.mark.parametrize("forgets", ["nothing", "the jobs", "the jobs, and serve restarts"])
def test_an_id_that_is_submitted_again_is_a_job_of_its_own(forgets):
    cluster = Batches()
    for broken in (None, None, None, 1043):
        if forgets != "nothing":
            cluster.wait(25 * HOUR)
            cluster.collect()
        if forgets.endswith("restarts"):
            cluster.restart()
            cluster.restart()
        export(cluster, broken)
    cluster.configure()
    cluster.wait(600)

    assert ["export-1043"] == cluster.reported == list(cluster.open)
    assert not cluster.workload.needs_lists


def test_a_family_that_a_setting_names_keeps_such_an_id():
    cluster = Batches((Default(job="export-*", settings={"family": "exports"}),))
    export(cluster)
    export(cluster, 1043)

    assert ["exports-*"] == cluster.reported


@pytest.mark.parametrize("restarts", [False, True])
def test_a_successful_repeat_resolves_the_warning_of_the_family_and_opens_no_other(restarts):
    cluster = Batches()
    export(cluster, 1044)
    if restarts:
        cluster.restart()
    cluster.run("export-1044")
    cluster.list()
    cluster.wait(15)

    assert (["export-*"], {"export-*": Ending.RECOVERED}) == (cluster.reported, cluster.endings)


def test_a_failure_is_reported_if_its_id_is_submitted_again_before_the_run_has_settled():
    cluster = Batches()
    cluster.run("export-1041", code=1, seconds=3)
    cluster.submit("export-1041")
    cluster.wait(15)

    assert ["export-1041"] == cluster.reported


# Ends.


def test_the_successes_of_other_customers_are_no_recovery():
    cluster = Batches()
    export(cluster, 1044, range(1041, 1048))
    cluster.wait(70)

    [record] = cluster.workload.alert_store.records()
    assert (
        "EXPIRED",
        "a failed run of export-* was not repeated successfully",
        "This is no recovery. Only other work has succeeded. The last failed run was export-1044.",
    ) == end_of([record], "export-*")


@pytest.mark.parametrize(
    ("later", "ending"),
    [
        ({"Meta": {"file": "a"}, "Payload": "AA=="}, Ending.RECOVERED),
        ({"Meta": {"file": "b"}, "Payload": "AA=="}, Ending.EXPIRED),
        ({"Meta": {"file": "a"}, "Payload": "BB=="}, Ending.EXPIRED),
    ],
)
def test_only_a_dispatch_with_the_same_input_is_a_recovery(later, ending):
    cluster = with_parent()
    cluster.runs("F", Meta={"file": "a"}, Payload="AA==", **DISPATCHED)
    cluster.restart()
    cluster.runs("s", **later, **DISPATCHED)
    cluster.wait(HOUR + 60)

    assert (["resize"], {"resize": ending}) == (cluster.reported, cluster.endings)


def test_a_first_start_reads_the_input_of_earlier_dispatches_once():
    cluster = with_parent()
    cluster.runs("F", Meta={"file": "a"}, **DISPATCHED)
    cluster.workload = Workload()
    cluster.configure()
    cluster.list()
    reads = cluster.reads
    cluster.list()
    assert reads == cluster.reads

    cluster.runs("s", Meta={"file": "a"}, **DISPATCHED)

    assert {"resize": Ending.RECOVERED} == cluster.endings


def test_a_collected_job_recovers_when_its_id_succeeds():
    cluster = Batches()
    cluster.run("migrate", code=1)
    cluster.collect()
    cluster.wait(5 * HOUR)
    cluster.run("migrate")

    assert {"migrate": Ending.RECOVERED} == cluster.endings


# Summaries.


@pytest.mark.parametrize("collects", [False, True])
@pytest.mark.parametrize("restarts", [False, True])
def test_the_failures_without_a_message_are_named_once_an_hour(restarts, collects):
    cluster = Batches((Default(job="build-0*", settings={"team": "ci"}),))
    cluster.runs("ssssssF" + "ssssF" * 2 + "ssssss")
    if collects:
        cluster.collect()
    if restarts:
        cluster.restart()
    wait(cluster, 50 * 60)
    assert 1 == len(cluster.opened)

    wait(cluster, 3 * HOUR)
    first, summary = cluster.opened
    assert ("ci/build-* (ci) has 2 failed runs", "ci") == (summary.title, summary.owner[0])
    assert "Exit code 1. Failed runs: build-00000011, build-0000000c." == summary.evidence.cause
    assert HOUR <= summary.opened_at - first.opened_at < HOUR + 60
    assert not cluster.open


def test_a_summary_replaces_a_warning_that_is_still_open():
    cluster = with_parent()
    for number in range(2):
        cluster.runs("F", Meta={"file": str(number)}, **DISPATCHED)
    wait(cluster, 2 * HOUR)

    assert ["resize/dispatch-1", "resize/dispatch-2"] == [record.evidence.run for record in cluster.opened]
    assert cluster.opened[1].evidence.is_summary
    assert 2 == len({record.about for record in cluster.opened}), "Alertmanager groups by it"


def test_a_frequent_periodic_job_sums_up_its_failures_too():
    cluster = Batches()
    cluster.submit("sync", Periodic=Schedule(Enabled=True, Spec="* * * * *"))
    cluster.runs("ssssssF" + "sssssF" * 3 + "s" * 45, "sync/periodic-{}", ParentID="sync", seconds=60)

    assert ["sync", "ci/sync has 3 failed runs"] == cluster.reported
    assert {"sync": Ending.RECOVERED} == cluster.endings


def test_an_outage_names_the_failures_before_it():
    cluster = Batches()
    cluster.runs("ssssssFssssFssssssFFFFFsss")
    wait(cluster, 2 * HOUR)

    assert ["build-*", "ci/build-* is failing"] == cluster.reported
    assert "Earlier failed runs (1): build-0000000c." == cluster.opened[1].brief.evidence


def test_a_failed_job_that_a_pipeline_purges_at_once_is_named_later():
    cluster = Batches()
    cluster.runs("ss")
    cluster.run("build-101", code=1, seconds=3)
    cluster.purge("build-101")
    wait(cluster, 2 * HOUR)

    assert ["build-101"] == [record.evidence.run for record in cluster.opened]


def test_stray_0_turns_the_summaries_off():
    cluster = Batches(rules(stray=0))
    cluster.runs("ssssF" * 4)
    wait(cluster, 2 * HOUR)

    assert [] == cluster.reported


# What the failures share.


def summary_after(run):
    cluster = with_parent()
    for day in range(4):
        for customer in range(1041, 1046):
            run(cluster, customer, day, code=int(customer == 1043))
    wait(cluster, HOUR)
    return cluster.opened[-1].evidence


def test_the_message_names_the_part_of_the_id_that_the_failures_share():
    def run(cluster, customer, day, code):
        cluster.run(f"export-2027-{customer}-10{day}", code=code)

    assert summary_after(run).cause.startswith("The last 4 failed runs have 1043 in their ID. Exit code 1.")


@pytest.mark.parametrize(
    ("key", "value", "trait"),
    [
        ("customer", "{}", "the meta value customer=1043"),
        ("source", "https://user:{}@example.com", "the same meta value for source"),
        ("api_token", "{}", ""),
        ("region", "eu", ""),
    ],
)
def test_the_message_names_a_shared_meta_value_unless_it_may_be_a_secret(key, value, trait):
    def run(cluster, customer, day, code):
        cluster.runs("sF"[code], Meta={key: value.format(customer), "day": str(day)}, **DISPATCHED)

    evidence = summary_after(run)
    assert trait == evidence.shared_trait
    assert trait in evidence.cause
