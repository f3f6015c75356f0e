"""What a client's measurements say about tasks that the servers list as running."""

from random import Random

import pytest

from telemetry.jobs.task_watch import AllocationStats, HostRounds, Measured, RecoveringAllocation, TaskWatch, tells_ends

START = 1_000
ALLOCATION = RecoveringAllocation("a", "default", "c1", main_tasks=("app",), started_at=START, failed_at=0.0)


def stats(latest, **tasks):
    return AllocationStats(int(latest * 1e9), {name: Measured(int(at * 1e9)) for name, at in tasks.items()})


def confirmed_after(answer, interval=1, placed_at=(), version="1.9.7"):
    """Return the seconds until the allocation is confirmed, or None. *answer* takes the time, and returns the stats.

    The client measures its host at each *interval*, and whenever an allocation is placed.
    """
    watch, host = TaskWatch(asked_at=START, doubted_at=START), HostRounds()
    for now in range(START, START + 600, 2):
        host.record(max([now - now % interval, *(at for at in placed_at if at <= now)]), now)
        watch.record(ALLOCATION, answer(now), 0.0 if tells_ends(version) else host.due_since, now)
        if watch.is_confirmed:
            return now - START
    return None


@pytest.mark.parametrize("interval", [1, 5, 60])
def test_a_running_task_is_confirmed_after_20_s_at_any_collection_interval(interval):
    def answer(now):
        measured_at = now - (now + 7) % interval
        return stats(measured_at, app=measured_at)

    assert 20 == confirmed_after(answer, interval)


def every_30_s(now):
    measured_at = now - (now + 7) % 30
    return stats(measured_at, app=measured_at)


@pytest.mark.parametrize("seed", range(50))
def test_new_allocations_on_its_client_do_not_make_a_running_task_look_overdue(seed):
    """Three a minute, on average. The random drill found such a job still down after ten minutes of health."""
    placed_at = Random(seed).sample(range(START - 60, START + 600), 33)

    assert confirmed_after(every_30_s, 30, placed_at) <= 60


def test_a_client_that_never_has_a_quiet_time_holds_the_page_for_six_minutes_at_most():
    assert confirmed_after(every_30_s, 30, range(START - 60, START + 600, 3)) <= 360


@pytest.mark.parametrize("sidecar_lag", [None, 0, 1, 11, 29])
def test_a_new_client_that_never_has_a_quiet_time_confirms_after_20_s(sidecar_lag):
    """Nomad measures a host every 5 s for a while after an allocation has changed."""

    def answer(now):
        tasks = {"app": now - (now + 7) % 30}
        if sidecar_lag is not None:
            tasks["sidecar"] = now - (now + 7 - sidecar_lag) % 30
        return stats(max(tasks.values()), **tasks)

    assert 20 == confirmed_after(answer, 30, range(START - 60, START + 600, 5), "1.11.3")


@pytest.mark.parametrize(
    ("version", "expected"), [("", False), ("1.9.7", False), ("1.11.3+ent", True), ("2.0.0", True)]
)
def test_only_a_client_of_a_known_new_version_tells_ends(version, expected):
    assert expected == tells_ends(version)


@pytest.mark.parametrize("version", ["1.9.7", "1.11.3"])
def test_a_crash_loop_beside_a_running_sidecar_is_not_confirmed(version):
    def answer(now):
        running_for = (now - START) % 25
        return stats(now, app=now - max(0, running_for - 10), sidecar=now)

    assert confirmed_after(answer, version=version) >= 360


def test_a_gap_between_two_watches_is_not_taken_for_the_interval():
    host = HostRounds()
    for now in (START, START + 2, START + 500, START + 502):
        host.record(now, now)

    assert START + 498 == host.due_since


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
