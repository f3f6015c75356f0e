"""How the files of a run are shared among its workers."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.workers import COMPUTING, FOREGROUND_WORKERS, Scheduler

ROOT = Path(__file__).parents[2]
LIVE = [f"tests/integration/test_{file}.py::test_{test}" for file in range(8) for test in range(file + 1)]
SIMULATED = [f"tests/sim/test_{file}.py::test_{test}" for file in range(8) for test in range(file + 1)]


class Worker:
    """Keeps the numbers of the tests that it is sent."""

    def __init__(self, number):
        self.gateway = SimpleNamespace(id=f"gw{number}")
        self.shutting_down = False
        self.pending = []
        self.send_runtest_some = self.pending.extend

    def shutdown(self):
        self.shutting_down = True


def shared(tests, count):
    """Return the tests that each of *count* workers runs, when all take equally long."""
    scheduler = Scheduler(
        SimpleNamespace(getvalue=lambda _: [f"{count}*popen"], option=SimpleNamespace(loadscopereorder=False))
    )
    ran = {Worker(number): [] for number in range(count)}
    for worker in ran:
        scheduler.add_node(worker)
        scheduler.add_node_collection(worker, tests)
    scheduler.schedule()
    while busy := [worker for worker in ran if worker.pending]:
        for worker in busy:
            number = worker.pending.pop(0)
            ran[worker].append(tests[number])
            scheduler.mark_test_complete(worker, number)
    assert all(worker.shutting_down for worker in ran)
    return list(ran.values())


@pytest.mark.parametrize("count", range(1, 6))
@pytest.mark.parametrize("tests", [SIMULATED + LIVE, LIVE, SIMULATED, SIMULATED[:3]], ids=len)
def test_every_test_runs_once_and_no_live_test_in_the_background(tests, count):
    """This holds for any number of workers, and when one kind of file is missing."""
    ran = shared(tests, count)

    assert sorted(tests) == sorted(test for own in ran for test in own)
    assert set() == {test for own in ran[FOREGROUND_WORKERS:] for test in own} - set(SIMULATED)


def test_both_kinds_start_at_once():
    """The foreground starts with live tests even when computing files come first."""
    ran = shared(SIMULATED + LIVE, FOREGROUND_WORKERS + 1)

    assert [True] * FOREGROUND_WORKERS + [False] == [own[0] in LIVE for own in ran]


def test_every_computing_prefix_names_a_file():
    """A renamed file would move to the foreground unnoticed."""
    assert [] == [prefix for prefix in COMPUTING if not any(ROOT.glob(f"{prefix}*"))]
