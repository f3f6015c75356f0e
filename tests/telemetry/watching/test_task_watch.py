"""What a client's measurements say about tasks that the servers list as running."""

import pytest

from telemetry.jobs.task_watch import AllocationStats, Measured, RecoveringAllocation, TaskWatch

START = 1_000
ALLOCATION = RecoveringAllocation("a", "default", "c1", main_tasks=("app",), started_at=START, failed_at=0.0)


def stats(latest, **tasks):
    return AllocationStats(int(latest * 1e9), {name: Measured(int(at * 1e9)) for name, at in tasks.items()})


def confirmed_after(answer, interval=1):
    """Return the seconds until the allocation is confirmed, or None. *answer* takes the time, and returns the stats."""
    watch = TaskWatch(asked_at=START, cleared_at=START)
    for now in range(START, START + 600, 2):
        watch.record(ALLOCATION, answer(now), now - now % interval - interval, now)
        if watch.is_confirmed:
            return now - START
    return None


@pytest.mark.parametrize("interval", [1, 5, 60])
def test_a_running_task_is_confirmed_after_20_s_at_any_collection_interval(interval):
    def answer(now):
        measured_at = now - (now + 7) % interval
        return stats(measured_at, app=measured_at)

    assert 20 == confirmed_after(answer, interval)


def test_a_client_that_measures_nothing_does_not_hold_the_page():
    assert 20 == confirmed_after(lambda _: AllocationStats())


def test_a_task_that_has_ended_is_never_confirmed():
    assert None is confirmed_after(lambda _: stats(0, app=START))


def test_a_crash_loop_with_runs_of_25_s_is_not_confirmed_once_a_crash_was_seen():
    assert None is confirmed_after(lambda now: stats(0 if (now - START) % 28 < 3 else now, app=now))


@pytest.mark.parametrize(
    "answer",
    [lambda _: None, lambda now: stats(now, app=START, sidecar=now), lambda now: stats(START, app=START)],
    ids=["no answer", "only the sidecar is measured", "the driver has stopped measuring"],
)
def test_without_a_clear_answer_the_servers_are_believed_after_six_minutes(answer):
    assert 360 <= confirmed_after(answer) <= 366
