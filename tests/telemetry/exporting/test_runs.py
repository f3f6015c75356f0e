"""The runs of batch jobs. Each `said` also checks that a merge of the lists and a restart change nothing."""

from tests.telemetry.exporting.batch_life import HOURLY, HOURLY_ALONE, Batch


def test_a_failed_run_counts_for_an_hour_or_until_a_later_run_succeeds():
    """Children count under their parent, and the last result stays for as long as it is the last."""
    batch = Batch(Periodic=HOURLY)
    batch.run(1.0, 10.0)
    failed = (1.0, batch.run(30.0, 40.0, "failed"), "g", "exit code 1")

    assert failed == batch.said(60.0)["runs_failed"]
    assert 10.0 == batch.said(60.0)["run_duration_seconds"]
    assert failed == batch.said(7_200.0)["runs_failed"]

    batch.run(7_290.0, 7_300.0)

    assert "runs_failed" not in batch.said(7_320.0)


def test_a_periodic_job_is_late_when_its_time_passes_without_a_run():
    """Late from the moment at which it was due, until it starts."""
    batch = Batch(Periodic=HOURLY)

    assert "late_seconds" not in batch.said(3_599.0)
    assert 60.0 == batch.said(3_660.0)["late_seconds"]

    batch.run(3_700.0, 3_700.0, "running")

    assert "late_seconds" not in batch.said(3_701.0)


def test_a_start_that_fell_into_a_run_is_not_missed():
    """With prohibit_overlap Nomad skips it; the next one after the run's end counts."""
    batch = Batch(Periodic=HOURLY_ALONE)
    batch.run(3_600.0, 8_000.0)

    assert ["late_seconds" in batch.said(at) for at in (8_001.0, 9_000.0)] == [False, False]
    assert 60.0 == batch.said(10_860.0)["late_seconds"]
