import random
import socket
from types import SimpleNamespace

import pytest

from alert_rules.choices.settings import Times
from compose.lab.local.cluster import LocalError
from telemetry.shared.clock import ManualClock
from tests.drill.churn import AWAY_SECONDS, ELECTIONS_MAX, Churn, ChurnPlan, ChurnResult, Deed, summary
from tests.drill.drill import Drill, DrillSettings, Queue, jobs_of, skipped
from tests.drill.fault import Setup, Unable
from tests.drill.grading import Grade
from tests.drill.matrix import FAULTS, find
from tests.drill.pause import Pause, Stopped
from tests.drill.ports import BLOCK, NoPorts, PortBlocks
from tests.drill.watching import _without
from tests.harness.ports import free_ports

TEN_MINUTES = 600.0


def test_each_fault_gets_a_job_for_each_size_and_repeat():
    """In the order of the table, and only on sizes that the fault knows and that are wanted."""
    faults = [find("kill-leader"), find("kill-minority")]

    jobs = jobs_of(faults, (3, 5), 2)

    names = [job.key for job in jobs]
    assert [("kill-leader", 3, 1), ("kill-leader", 3, 2), ("kill-leader", 5, 1), ("kill-leader", 5, 2)] == names[:4]
    assert [("kill-minority", 5, 1), ("kill-minority", 5, 2)] == names[4:]
    assert () == jobs_of([find("kill-minority")], (3,), 1)


def test_the_longest_jobs_are_taken_first_and_each_once():
    """A lane is not left with a long one in the end, and everything is taken."""
    jobs = jobs_of(FAULTS, (3, 5), 1)
    queue = Queue(jobs)

    taken = []
    while (job := queue.take(lambda _job: False)) is not None:
        taken.append(job)

    assert taken[0].fault.long_seconds == max(job.fault.long_seconds for job in jobs)
    assert {"client-disk-filling", "memory-leak"} <= {job.fault.name for job in taken[:5]}
    assert sorted(job.key for job in jobs) == sorted(job.key for job in taken)


def test_a_lane_prefers_a_job_that_fits_its_cluster():
    """A job that suits comes before others, wherever it stands."""
    queue = Queue(jobs_of(FAULTS, (3, 5), 1))

    job = queue.take(lambda job: job.fault.setup is Setup.TWO_REGIONS)

    assert "region-lost" == job.fault.name


def test_a_fault_that_cannot_be_injected_has_a_note_and_no_verdict():
    """It is skipped with its reason."""
    run = skipped(jobs_of([find("disk-slow")], (3,), 1)[0], 6, 1.0, "no compiler")

    assert (Grade.SKIPPED, "no compiler", ()) == (run.verdict, run.note, run.judgement.lines)


def test_blocks_of_ports_never_overlap_and_are_free():
    """A block is not handed out again until it is returned. A block with a port in use is skipped."""
    blocks = PortBlocks(free_ports(3 * BLOCK)[0])
    first = blocks.take()
    with socket.create_server(("127.0.0.1", first + BLOCK + 7)):
        second = blocks.take()
    blocks.give_back(first)

    assert second >= first + 2 * BLOCK
    assert first == blocks.take()


def test_no_ports_are_an_error_with_a_remedy():
    """If no block is free, the message names the option for another range."""
    with pytest.raises(NoPorts, match="--port-base"):
        PortBlocks(65_400).take()


def test_a_pause_ends_when_it_is_stopped():
    """Every wait after a stop raises, however short."""
    pause = Pause(ManualClock())
    pause(0.0)
    before = pause.is_stopped
    pause.stop()

    with pytest.raises(Stopped):
        pause(60.0)
    assert [False, True] == [before, pause.is_stopped]


def test_a_pause_asks_until_an_answer_is_true():
    """The first true answer comes back, and nothing once the time is over."""
    clock = ManualClock()
    pause = Pause(clock)
    answers = iter([None, 0, 7])

    def late():
        clock.advance(5.0)
        return False

    assert 7 == pause.until(lambda: next(answers), 10.0)
    assert pause.until(late, 10.0) is None


def test_targets_are_removed_by_their_instance():
    """Only the named ones go, and what has no such targets stays as it is."""
    config = {"job_name": "s", "static_configs": [{"labels": {"instance": name}} for name in ("a", "b")]}

    assert {"job_name": "s", "static_configs": [{"labels": {"instance": "b"}}]} == _without(config, {"a", "c"})
    assert {"job_name": "f", "file_sd_configs": []} == _without({"job_name": "f", "file_sd_configs": []}, {"a"})


@pytest.mark.parametrize("seed", range(5))
def test_churn_never_makes_more_elections_than_are_healthy(seed):
    """In any ten minutes of an hour there are no more than restarting every server makes, and every deed comes up."""
    plan = ChurnPlan(random.Random(seed))
    times = [25.0 * number for number in range(144)]

    drawn = [(now, plan.draw(now)) for now in times]

    costs = [(now, deed.elections) for now, deed in drawn]
    worst = max(sum(cost for at, cost in costs if now - TEN_MINUTES < at <= now) for now in times)
    assert 1 <= worst <= ELECTIONS_MAX, seed
    assert set(Deed) == {deed for _, deed in drawn}, seed


def test_churn_is_replayed_by_its_seed():
    """The same seed draws the same deeds."""
    first, second = (ChurnPlan(random.Random(4)) for _ in range(2))

    assert [first.draw(30.0 * each) for each in range(20)] == [second.draw(30.0 * each) for each in range(20)]


def test_churn_restarts_an_agent_within_15_seconds():
    """With a start of a few seconds what is killed is back within 15 s."""
    assert AWAY_SECONDS[1] + 3.0 < 15.0


@pytest.mark.parametrize(
    ("changed", "word"),
    [({}, "ok"), ({"alerts": 1}, "failed"), ({"watchdogs": 0}, "failed"), ({"was_stopped": True}, "stopped")],
)
def test_churn_passes_only_with_heartbeats_and_without_alerts(changed, word):
    """One alert fails it, and so does a chain that never gave a sign of life."""
    fine = {"deeds": {Deed.SCALE: 3}, "alerts": 0, "watchdogs": 4, "took_seconds": 90.0, "was_stopped": False}

    told = summary(ChurnResult(**fine | changed), 11)

    assert told[1].startswith(f"{word}: ")
    assert "3 x scale a job" in told[0]
    assert "seed 11" in told[1]


def test_churn_ignores_notifications_from_before_its_start():
    """Notifications from before the churn do not count. Those that arrive during an action do."""
    clock = ManualClock()
    observer = SimpleNamespace(notifications=2, watchdogs=5, traces=lambda: ())

    class Stage:
        """Tells one alert during the first wait."""

        def __init__(self):
            self.observer = observer
            self.clients = ("client-1",)
            self.jobs = SimpleNamespace(stop=lambda name: None, register=lambda body: None)
            self.servers, self.nodes = ("server-1",), None
            self.settings = SimpleNamespace(nomad=None)

        def wait(self, seconds):
            clock.advance(max(seconds, 61.0))
            observer.notifications, observer.watchdogs = 3, 6

    class OnlyJobs(random.Random):
        """Draws changes of jobs alone."""

        def choice(self, seq):
            jobs = [one for one in seq if one in {Deed.NEW_JOB, Deed.SCALE}]
            return super().choice(jobs or seq)

    result = Churn(Stage(), OnlyJobs(3), lambda line: None, clock).run(1.0)

    assert (1, 1) == (result.alerts, result.watchdogs)


def drill_of(make):
    """Return a drill of two lanes whose stages come from *make*, and what it said."""
    clock, said = ManualClock(), []
    settings = DrillSettings(make=make, via="processes", times=Times(), clients=6, seed=1, lanes=2)
    return Drill(settings, said.append, Pause(clock), clock), said


def test_a_cluster_that_cannot_start_ends_the_drill():
    """After a second try the drill ends with the reason, and with a scoreboard of what was run."""
    tries = []

    def make(job):
        tries.append(job.key)
        raise LocalError("the port is taken")

    drill, said = drill_of(make)

    board = drill.run(jobs_of([find("kill-leader")], (3,), 1), ())

    assert "the port is taken" == str(drill.failure)
    assert 2 == len(tries)
    assert ((), []) == (board.runs, said)


def test_an_unsupported_fault_is_skipped_and_the_others_run():
    """Each such fault has a note and no verdict, and the drill comes to its end."""

    def make(job):
        raise Unable(f"no {job.fault.name} here")

    drill, said = drill_of(make)

    board = drill.run(jobs_of([find("kill-leader"), find("disk-slow")], (3, 5), 1), ())

    assert drill.failure is None
    assert 4 == len(said) == len(board.runs)
    assert {Grade.SKIPPED} == {run.verdict for run in board.runs}
    assert ["kill-leader", "kill-leader", "disk-slow", "disk-slow"] == [run.fault for run in board.runs]
    assert "no disk-slow here" == board.runs[2].note
