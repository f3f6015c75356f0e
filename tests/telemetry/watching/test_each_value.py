"""With `outrider_each`, each value of one key of the dispatches is judged by itself."""

import msgspec
import pytest

from telemetry.alerting.alerts import RUN_FAILED
from telemetry.alerting.records import Ending
from telemetry.jobs import dispatched, expected_runs
from tests.telemetry.watching.expected_batches import DAY, EACH, LIMIT, MINUTE, ExpectedBatches


def exporting(meta=EACH):
    cluster = ExpectedBatches()
    cluster.parent(meta)
    return cluster


def test_only_the_success_of_the_same_customer_ends_a_failure():
    cluster = exporting()
    cluster.dispatch("1044", code=1)
    for customer in range(10):
        cluster.dispatch(str(customer))
    cluster.collect()
    cluster.restart()
    cluster.leap(2 * DAY)
    assert ("open", ["ci/export for customer 1044 failed"]) == (cluster.state(RUN_FAILED), cluster.news)

    cluster.dispatch("1044")
    assert Ending.RECOVERED is cluster.state(RUN_FAILED)


def test_a_second_customer_is_news_within_a_minute_and_a_repeat_is_none():
    cluster = exporting()
    cluster.dispatch("1043", code=1)
    cluster.dispatch("1044", code=1, seconds=MINUTE)
    cluster.dispatch("1043", code=1, seconds=20 * MINUTE)

    assert ["ci/export for customer 1043 failed", "ci/export for 2 values of customer failed"] == cluster.news
    assert cluster.record(RUN_FAILED).brief.cause.startswith("Affected customer: 1044, 1043. Exit code 1")


def test_the_alert_stays_for_the_customer_that_still_fails():
    cluster = exporting()
    cluster.dispatch("1043", code=1)
    cluster.dispatch("1044", code=1, seconds=MINUTE)
    cluster.dispatch("1043", seconds=2 * MINUTE)

    assert ("ci/export for customer 1044 failed", 2) == (cluster.record(RUN_FAILED).title, len(cluster.news))
    assert "ci/export succeeded again" == cluster.record(RUN_FAILED).brief.recovery


def test_a_hundred_failing_customers_are_few_messages_and_the_last_has_all():
    cluster = exporting()
    for customer in range(100):
        cluster.dispatch(str(customer), code=1, seconds=3)
    cluster.wait(15 * MINUTE)

    assert len(cluster.news) <= 3
    assert "ci/export for 100 values of customer failed" == cluster.news[-1]


def test_a_process_without_state_keeps_the_failure():
    cluster = exporting()
    cluster.dispatch("1044", code=1)
    cluster.collect()
    cluster.lose_state()
    cluster.dispatch("1043", seconds=2 * MINUTE)
    assert "open" == cluster.state(RUN_FAILED)

    cluster.dispatch("1044")
    assert Ending.RECOVERED is cluster.state(RUN_FAILED)


def test_one_customer_is_overdue_while_the_others_succeed():
    cluster = exporting(EACH | LIMIT)
    cluster.dispatch("1044")
    for _ in range(3):
        cluster.dispatch("1043", seconds=4 * MINUTE)
    assert ["ci/export for customer 1044 is overdue"] == cluster.news
    assert "ci/export for customer 1044 last succeeded 12 minutes ago." == cluster.record().evidence.cause

    cluster.dispatch("1044")
    assert Ending.RECOVERED is cluster.state()


def test_a_customer_that_keeps_failing_is_not_also_overdue():
    cluster = exporting(EACH | LIMIT)
    for _ in range(3):
        cluster.dispatch("1044", code=1, seconds=6 * MINUTE)

    assert ["ci/export for customer 1044 failed"] == cluster.news


def test_a_start_reads_the_values_of_more_than_the_newest_dispatches(monkeypatch):
    monkeypatch.setattr(dispatched, "DISPATCHES_MAX", 1)
    cluster = exporting({})
    cluster.dispatch("1044", code=1)
    cluster.dispatch("1043")
    cluster.parent(EACH)
    cluster.lose_state()
    cluster.list()

    assert "ci/export for customer 1044 failed" == cluster.record(RUN_FAILED).title


def test_a_retired_customer_ends_both_alerts_without_a_recovery():
    cluster = exporting(EACH | LIMIT)
    cluster.dispatch("1044", code=1)
    for _ in range(3):
        cluster.dispatch("1043", seconds=4 * MINUTE)
    assert ("open", "open") == (cluster.state(), cluster.state(RUN_FAILED))

    cluster.parent(EACH | LIMIT | {"outrider_retired": "1001, 1044"})
    assert (Ending.TURNED_OFF, Ending.TURNED_OFF) == (cluster.state(), cluster.state(RUN_FAILED))


def test_only_a_new_failure_of_a_retired_customer_warns_after_a_restart():
    cluster = exporting()
    cluster.dispatch("1044", code=1)
    cluster.dispatch("1044")
    cluster.parent(EACH | {"outrider_retired": "1044"})
    cluster.restart()
    cluster.wait(MINUTE)
    assert Ending.RECOVERED is cluster.state(RUN_FAILED)

    cluster.dispatch("1044", code=1)
    assert "open" == cluster.state(RUN_FAILED)


def test_a_customer_without_runs_expires_after_a_week():
    cluster = exporting()
    cluster.dispatch("1044", code=1)
    cluster.leap(6 * DAY)
    assert "open" == cluster.state(RUN_FAILED)

    cluster.leap(DAY)
    assert Ending.EXPIRED is cluster.state(RUN_FAILED)


def test_without_the_key_the_alert_is_turned_off():
    cluster = exporting()
    cluster.dispatch("1044", code=1)
    cluster.parent({})

    assert Ending.TURNED_OFF is cluster.state(RUN_FAILED)


def test_too_many_values_are_reported_and_their_failures_still_warn(monkeypatch):
    monkeypatch.setattr(expected_runs, "VALUES_MAX", 2)
    cluster = exporting(EACH | LIMIT)
    for customer in "123":
        cluster.dispatch(customer)
    cluster.dispatch("4", code=1)
    cluster.dispatch("5")

    assert ["ci/export has too many values", "ci/export for an untracked customer failed"] == cluster.news
    assert "open" == cluster.state(RUN_FAILED)


def test_without_a_time_limit_only_failing_values_count_against_the_limit(monkeypatch):
    monkeypatch.setattr(expected_runs, "VALUES_MAX", 2)
    cluster = exporting()
    for customer in "123":
        cluster.dispatch(customer)
    cluster.dispatch("4", code=1)

    assert ["ci/export for customer 4 failed"] == cluster.news


@pytest.mark.parametrize(
    ("key", "value"), [("token", "hunter2"), ("customer", "https://me:hunter2@x"), ("customer", "hunter2\x1b\n")]
)
def test_a_secret_or_odd_value_is_judged_but_neither_shown_nor_stored(key, value):
    cluster = exporting({"outrider_each": key})
    cluster.dispatch(value, code=1, key=key)
    cluster.dispatch(value + "!", key=key)
    record = cluster.record(RUN_FAILED)
    assert f"ci/export for one {key} failed" == record.title
    assert b"hunter2" not in msgspec.json.encode([record, cluster.workload.stored_runs()])

    cluster.dispatch(value, key=key)
    assert Ending.RECOVERED is cluster.state(RUN_FAILED)
