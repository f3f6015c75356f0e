"""A batch job with `outrider_succeeds_within` must have succeeded that recently."""

import msgspec
import pytest

from telemetry.alerting.alerts import RUN_FAILED, RUN_OVERDUE
from telemetry.alerting.records import Ending
from telemetry.alerting.thresholds import Thresholds
from telemetry.jobs.owner import Default
from telemetry.watching.state.merging import merged
from telemetry.watching.state.saved_state import SavedState
from tests.telemetry.watching.batch_life import START
from tests.telemetry.watching.expected_batches import DAY, LIMIT, MINUTE, ExpectedBatches

OVERDUE = "ci/backup is overdue"


def naming(job="backup", namespace="ci"):
    return (Default(namespace=namespace, job=job, settings={"succeeds_within": "10m"}),)


def overdue(**options):
    cluster = ExpectedBatches(**options)
    cluster.run("backup", Meta=LIMIT)
    cluster.wait(11 * MINUTE)
    assert [OVERDUE] == cluster.news
    return cluster


def test_a_collected_job_is_overdue_after_its_limit_and_recovers_with_a_success():
    cluster = ExpectedBatches()
    cluster.run("backup", Meta=LIMIT | {"outrider_team": "data"})
    cluster.collect()
    cluster.wait(9 * MINUTE)
    assert [] == cluster.news

    cluster.wait(2 * MINUTE)
    record = cluster.record()
    assert "ci/backup last succeeded 11 minutes ago. Nomad no longer has the job." == record.evidence.cause
    assert "data" == record.owner[0]

    cluster.run("backup", Meta=LIMIT, code=1)
    assert "open" == cluster.state()
    cluster.run("backup", Meta=LIMIT)
    assert Ending.RECOVERED is cluster.state()


def test_a_restart_keeps_the_time_and_admits_that_a_success_may_be_unseen():
    cluster = ExpectedBatches()
    cluster.run("backup", Meta=LIMIT)
    cluster.collect()
    cluster.now += 20 * MINUTE
    cluster.restart()
    cluster.wait(20)

    record = cluster.record()
    assert record.evidence.cause.startswith("The last known success of ci/backup was 20 minutes ago.")
    assert "may have collected a successful run" in record.brief.evidence


def test_a_success_while_serve_was_away_counts():
    cluster = ExpectedBatches()
    cluster.run("backup", Meta=LIMIT)
    before = cluster.workload
    cluster.workload = ExpectedBatches().workload
    cluster.now += 20 * MINUTE
    cluster.run("backup", Meta=LIMIT, seconds=2)
    cluster.workload = before
    cluster.restart()
    cluster.wait(9 * MINUTE)
    assert [] == cluster.news

    cluster.wait(2 * MINUTE)
    assert [OVERDUE] == cluster.news


def test_without_a_success_the_time_counts_from_the_first_sight():
    cluster = ExpectedBatches()
    cluster.parent(LIMIT)
    cluster.wait(11 * MINUTE)

    assert (
        "Outrider began to expect ci/export 11 minutes ago, and has seen no success." == cluster.record().evidence.cause
    )


def test_a_process_without_state_does_not_end_the_alert():
    cluster = ExpectedBatches()
    cluster.parent(LIMIT)
    cluster.wait(11 * MINUTE)
    cluster.lose_state()
    cluster.wait(MINUTE)

    assert 0 == cluster.record().unknown_since


def test_a_job_that_cannot_be_read_neither_opens_nor_ends():
    cluster = ExpectedBatches()
    cluster.run("backup", Meta=LIMIT)
    cluster.workload.unreadable(("ci", "backup"), START + cluster.now)
    cluster.wait(11 * MINUTE)
    assert [] == cluster.news

    cluster = overdue()
    cluster.workload.unreadable(("ci", "backup"), START + cluster.now)
    cluster.wait(MINUTE)
    assert cluster.record().unknown_since


def test_a_purge_ends_the_expectation():
    cluster = overdue()
    cluster.purge("backup")
    cluster.wait(11 * MINUTE)

    assert (Ending.PURGED, [OVERDUE]) == (cluster.state(), cluster.news)


def test_a_purge_of_a_parameterized_job_while_serve_is_away_ends_the_expectation():
    cluster = ExpectedBatches()
    cluster.parent(LIMIT)
    del cluster.jobs["export"]
    cluster.restart()
    cluster.wait(11 * MINUTE)

    assert [] == cluster.news


def test_a_stopped_job_is_still_expected_until_it_is_purged():
    cluster = ExpectedBatches()
    cluster.parent(LIMIT)
    cluster.stop("export")
    cluster.list()
    cluster.wait(11 * MINUTE)
    assert cluster.record().evidence.cause.endswith("The job is stopped.")

    cluster.purge("export")
    cluster.wait(2)
    cluster.list()
    assert Ending.PURGED is cluster.state()


@pytest.mark.parametrize(
    ("meta", "ending"), [({}, Ending.TURNED_OFF), ({"outrider_succeeds_within": "1h"}, Ending.REPLACED)]
)
def test_a_version_without_the_key_or_with_a_longer_limit_is_no_recovery(meta, ending):
    cluster = overdue()
    cluster.submit("backup", Meta=meta)
    cluster.wait(2)

    assert ending is cluster.state()


@pytest.mark.parametrize("namespace", ["ci", "*"])
def test_a_job_that_the_settings_name_is_expected_before_it_is_seen(namespace):
    cluster = ExpectedBatches(naming(namespace=namespace))
    cluster.list()
    cluster.wait(11 * MINUTE)
    assert "Outrider has never seen it" in cluster.record().evidence.cause

    cluster.run("backup")
    assert (Ending.RECOVERED if namespace == "ci" else Ending.REPLACED) is cluster.state()


@pytest.mark.parametrize("job", ["backup", "backup-1043"])
def test_a_named_job_that_is_purged_right_after_each_run_keeps_its_successes(job):
    cluster = ExpectedBatches(naming(job))
    for _ in range(3):
        cluster.wait(5 * MINUTE)
        cluster.run(job, seconds=3)
        cluster.purge(job)
    assert [] == cluster.news

    cluster.wait(11 * MINUTE)
    assert cluster.record().evidence.cause.startswith(f"ci/{job} last succeeded 11 minutes ago.")


def test_a_pattern_in_the_settings_expects_no_job_that_was_never_seen():
    cluster = ExpectedBatches(naming("back*"))
    cluster.wait(11 * MINUTE)
    assert [] == cluster.news

    cluster.run("backup")
    cluster.wait(11 * MINUTE)
    assert [OVERDUE] == cluster.news


def test_any_job_of_a_family_counts_and_the_purge_of_one_ends_nothing():
    cluster = ExpectedBatches()
    for number in range(101, 105):
        cluster.wait(5 * MINUTE)
        cluster.run(f"backup-{number}", Meta=LIMIT)
        cluster.collect()
    cluster.run("backup-105", Meta=LIMIT)
    cluster.purge("backup-105")
    cluster.wait(11 * MINUTE)

    assert ["ci/backup-* is overdue"] == cluster.news


def test_a_job_that_leaves_its_family_takes_the_expectation_along():
    cluster = ExpectedBatches()
    for _ in range(4):
        cluster.run("backup-101", Meta=LIMIT)
        cluster.collect()
        cluster.wait(5 * MINUTE)
    cluster.wait(6 * MINUTE)

    assert ["ci/backup-101 is overdue"] == cluster.news


def test_failing_runs_are_one_message_until_they_stop_too():
    cluster = ExpectedBatches()
    cluster.run("backup", Meta=LIMIT)
    for _ in range(2):
        cluster.wait(8 * MINUTE)
        cluster.run("backup", Meta=LIMIT, code=1)
    assert [RUN_FAILED.name] == cluster.news

    cluster.wait(11 * MINUTE)
    assert [RUN_FAILED.name, OVERDUE] == cluster.news


def test_a_warning_holds_back_no_page():
    cluster = ExpectedBatches(thresholds=Thresholds({(RUN_OVERDUE.name, "critical"): 1}))
    cluster.run("backup", Meta=LIMIT)
    cluster.wait(8 * MINUTE)
    cluster.run("backup", Meta=LIMIT, code=1)
    cluster.wait(3 * MINUTE)

    assert [RUN_FAILED.name, OVERDUE] == cluster.news


def test_a_collected_job_expires_a_week_after_its_limit():
    cluster = overdue()
    cluster.collect()
    cluster.leap(6 * DAY)
    assert "open" == cluster.state()

    cluster.leap(DAY)
    assert Ending.EXPIRED is cluster.state()


def test_a_peer_gives_its_later_success_and_takes_no_expectation_away():
    cluster = ExpectedBatches()
    cluster.run("backup", Meta=LIMIT)
    [early] = cluster.workload.stored_runs()
    cluster.run("backup", Meta=LIMIT)
    [late] = cluster.workload.stored_runs()
    unaware = msgspec.structs.replace(early, expected=None)

    for mine, theirs in ((early, late), (late, early), (late, unaware)):
        [both] = merged(SavedState(runs=[mine]), SavedState(runs=[theirs])).runs
        assert late.expected.whole.succeeded_at == both.expected.whole.succeeded_at


def test_a_job_without_the_keys_stores_nothing_more():
    cluster = ExpectedBatches()
    cluster.parent({})
    cluster.dispatch("1044")

    assert b"expected" not in msgspec.json.encode(cluster.workload.stored_runs())
