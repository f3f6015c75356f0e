"""The life of a task: the table, step by step, and what holds for every order of events."""

import random

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.client.drivers.base import ExitResult, TaskHandle
from agent.client.task_runner import (
    AwaitExit,
    Begin,
    Count,
    DelayOver,
    Exited,
    Kill,
    Phase,
    Rerun,
    Restart,
    SetupFailed,
    Signal,
    Started,
    StartFailed,
    StartTask,
    Tally,
    TaskLife,
    TaskRules,
    Wake,
    resume,
    step,
)
from agent.model.alloc import TASK_EVENTS_MAX
from agent.model.job import SECOND_NS, RestartPolicy
from telemetry.nomad import job_bodies
from telemetry.nomad.diagnosis import diagnose
from telemetry.shared.clock import ManualClock

HANDLE = TaskHandle(driver="raw_exec", task_id="a/main/0", pid=7, started_ticks=1)
POLICY = RestartPolicy(attempts=1, interval=30 * SECOND_NS, delay=2 * SECOND_NS, mode="fail")
SERVICE = TaskRules(policy=POLICY, restart_on_success=True, kill_signal="", kill_timeout_seconds=5.0)
BATCH = TaskRules(policy=POLICY, restart_on_success=False, kill_signal="SIGTERM", kill_timeout_seconds=5.0)


class Stage:
    """A life and the effects of its last step."""

    def __init__(self, rules=SERVICE, life=None):
        self.rules = rules
        self.life = life or TaskLife()
        self.clock = ManualClock(1_700_000_000.0)
        self.rng = random.Random(3)
        self.effects = ()

    def post(self, *events):
        for event in events:
            self.life, self.effects = step(self.rules, self.life, event, self.clock.wall(), self.rng)
        return self

    def resume(self, found):
        self.life, self.effects = resume(self.rules, self.life, found, self.clock.wall(), self.rng)
        return self

    @property
    def types(self):
        return [event.type for event in self.life.info.events]


def test_a_batch_task_runs_once_and_completes():
    """Begin, start, a good end: the task is dead and has not failed."""
    stage = Stage(BATCH).post(Begin())
    assert (StartTask(),) == stage.effects

    stage.post(Started(HANDLE))
    assert (AwaitExit(HANDLE), Count(Tally.RUNNING)) == stage.effects
    assert ("running", "2023-11-14T22:13:20.000000Z") == (stage.life.info.state, stage.life.info.started_at)

    stage.post(Exited(ExitResult()))

    assert (Count(Tally.COMPLETE),) == stage.effects
    assert ("dead", False) == (stage.life.info.state, stage.life.info.failed)
    assert ["Received", "Task Setup", "Started", "Terminated"] == stage.types
    assert "Exit Code: 0" == stage.life.info.events[-1].display_message


def test_an_oom_kill_is_counted_as_well_as_the_restart():
    """Nomad counts both."""
    stage = Stage().post(Begin(), Started(HANDLE), Exited(ExitResult(137, oom_killed=True)))

    assert (Count(Tally.OOM_KILLED), Count(Tally.RESTART)) == stage.effects[:2]


def test_a_failing_task_waits_restarts_and_then_fails():
    """Within its policy a task waits and starts again; beyond it, it has failed, which Nomad counts twice."""
    stage = Stage().post(Begin(), Started(HANDLE), Exited(ExitResult(3)))
    counted, wake = stage.effects
    assert Count(Tally.RESTART) == counted
    assert 2.0 <= wake.delay_seconds <= 2.5
    assert ("pending", 1) == (stage.life.info.state, stage.life.info.restarts)
    assert stage.life.info.events[-1].display_message.startswith("Task restarting in 2.")

    assert (StartTask(),) == stage.post(DelayOver()).effects

    stage.post(Started(HANDLE), Exited(ExitResult(3)))

    assert (Count(Tally.FAILED), Count(Tally.FAILED)) == stage.effects
    assert ("dead", True) == (stage.life.info.state, stage.life.info.failed)
    assert ["Restarting", "Started", "Terminated", "Not Restarting"] == stage.types[-4:]
    assert "2023-11-14T22:13:20.000000Z" == stage.life.info.finished_at


def test_a_kill_sends_the_signal_of_the_task_and_then_sigkill():
    """A kill sends the task's signal, after the timeout SIGKILL, and the end is no failure."""
    stage = Stage().post(Begin(), Started(HANDLE), Kill())
    assert (Signal(HANDLE, "SIGINT"), Wake(5.0)) == stage.effects

    assert (Signal(HANDLE, "SIGKILL"),) == stage.post(DelayOver()).effects

    stage.post(Exited(ExitResult(137, 9)))

    assert (Count(Tally.COMPLETE),) == stage.effects
    assert (Phase.DEAD, False) == (stage.life.phase, stage.life.info.failed)
    assert ["Killing", "Terminated", "Killed"] == stage.types[-3:]
    assert "Exit Code: 137, Signal: 9" == stage.life.info.events[-2].display_message
    assert "Sent interrupt. Waiting 5s before force killing" == stage.life.info.events[-3].display_message


SIBLING = Kill("Sibling Task Failed", 'Task\'s sibling "web" failed')
STEPS = {
    "a start cannot be called back": ([Begin(), Kill()], Phase.STARTING, False, ""),
    "but what it started is stopped": ([Begin(), Kill(), Started(HANDLE)], Phase.STOPPING, False, "Killing"),
    "a start that fails after the kill is no failure": (
        [Begin(), Kill(), StartFailed("no such command", recoverable=True)], Phase.DEAD, False, "Driver Failure",
    ),
    "a kill before the start needs no signal": ([SIBLING], Phase.DEAD, False, "Killed"),
    "nor does one before a restart": (
        [Begin(), Started(HANDLE), Exited(ExitResult(1)), SIBLING], Phase.DEAD, False, "Killed",
    ),
    "a driver that is busy is asked again": (
        [Begin(), StartFailed("busy", recoverable=True)], Phase.WAITING, False, "Restarting",
    ),
    "one that cannot is not": (
        [Begin(), StartFailed("no such option", recoverable=False)], Phase.DEAD, True, "Not Restarting",
    ),
    "without its directories a task fails": ([Begin(), SetupFailed("no space")], Phase.DEAD, True, "Setup Failure"),
    "an end that nobody saw is a failure": (
        [Begin(), Started(HANDLE), Exited(ExitResult(known=False))], Phase.WAITING, False, "Restarting",
    ),
    "what waits is not restarted": ([Restart()], Phase.NEW, False, ""),
    "what starts is not either": ([Begin(), Restart()], Phase.STARTING, False, ""),
    "what ends ends for good": (
        [Begin(), Started(HANDLE), Restart(), Kill(), Exited(ExitResult())], Phase.DEAD, False, "Killed",
    ),
}  # fmt: skip


@pytest.mark.parametrize("name", STEPS)
def test_each_event_leads_to_its_phase(name):
    """Each case has the phase of a batch task, whether it has failed, and its last event."""
    events, phase, failed, told = STEPS[name]

    stage = Stage(BATCH).post(*events)

    assert (phase, failed) == (stage.life.phase, stage.life.info.failed)
    assert not told or told == stage.types[-1]


RESUMED = {
    "a task that runs is awaited": ([Started(HANDLE)], HANDLE, Phase.RUNNING, [AwaitExit(HANDLE)]),
    "one that is gone, too: its driver says how it ended": (
        [Started(HANDLE)], None, Phase.RUNNING, [AwaitExit(HANDLE)],
    ),
    "one that was started and not noted is not started twice": (
        [], HANDLE, Phase.RUNNING, [AwaitExit(HANDLE), Count(Tally.RUNNING)],
    ),
    "one that was not started is": ([], None, Phase.STARTING, [StartTask()]),
    "one that was being stopped gets its whole time again": (
        [Started(HANDLE), Kill()], HANDLE, Phase.STOPPING, [AwaitExit(HANDLE), Signal(HANDLE, "SIGINT"), Wake(5.0)],
    ),
}  # fmt: skip


@pytest.mark.parametrize("name", RESUMED)
def test_a_new_agent_resumes_a_task_from_its_stored_phase(name):
    """The phase follows from the stored state, and from whether the driver finds the process."""
    events, found, phase, effects = RESUMED[name]

    stage = Stage(life=Stage().post(Begin(), *events).life).resume(found)

    assert (phase, tuple(effects)) == (stage.life.phase, stage.effects)


def test_only_the_newest_events_are_kept():
    """A task that restarts for ever keeps as many events as Nomad does."""
    policy = RestartPolicy(attempts=100, interval=SECOND_NS * 3600, delay=0)
    stage = Stage(TaskRules(policy=policy, restart_on_success=True, kill_signal="", kill_timeout_seconds=5.0))
    stage.post(Begin())

    for _ in range(10):
        stage.post(Started(HANDLE), Exited(ExitResult(1)), DelayOver())

    assert TASK_EVENTS_MAX == len(stage.life.info.events)
    assert "Restarting" == stage.types[-1]


def test_a_restart_continues_in_a_new_agent():
    """An agent that is replaced while the task ends starts the task again."""
    stopping = Stage(SERVICE).post(Begin(), Started(HANDLE), Restart()).life

    assert Phase.WAITING is Stage(life=stopping).resume(HANDLE).post(Exited(ExitResult())).life.phase


def test_a_new_agent_waits_only_for_the_rest_of_a_restart_delay():
    """The rest of a delay, not the whole, is waited for by the next agent."""
    waiting = Stage().post(Begin(), Started(HANDLE), Exited(ExitResult(1))).life
    stage = Stage(life=waiting)
    stage.clock.advance(1.5)

    stage.resume(None)

    assert waiting.wake_at - stage.clock.wall() == stage.effects[0].delay_seconds
    assert 0.5 <= stage.effects[0].delay_seconds <= 1.0


EVENTS = st.sampled_from(
    [
        Begin(),
        Started(HANDLE),
        StartFailed("x", recoverable=True),
        StartFailed("x", recoverable=False),
        SetupFailed("x"),
        Exited(ExitResult()),
        Exited(ExitResult(1)),
        Exited(ExitResult(known=False)),
        DelayOver(),
        Kill(),
        Kill("Sibling Task Failed", "x"),
    ]
)


@given(st.lists(EVENTS, max_size=30), st.sampled_from([SERVICE, BATCH]), st.integers(0, 1000))
def test_the_invariants_of_a_task_hold_for_every_order_of_events(events, rules, seed):
    """In every order: the dead stay dead, a killed task is not started again, who runs has a handle and is awaited."""
    life, rng, awaited = TaskLife(), random.Random(seed), 0
    for number, event in enumerate(events):
        before = life
        life, effects = step(rules, life, event, 1_000.0 + number, rng)
        awaited += sum(isinstance(effect, AwaitExit) for effect in effects) - (
            isinstance(event, Exited) and life != before
        )
        assert before.phase is not Phase.DEAD or (life == before and effects == ())
        assert not (before.killed and any(isinstance(effect, StartTask) for effect in effects))
        assert (life.phase in {Phase.RUNNING, Phase.STOPPING}) == (life.handle is not None) == (awaited == 1)
        assert (life.phase is Phase.DEAD) == (life.info.state == "dead") == (life.info.finished_at is not None)
        assert (life.phase is Phase.WAITING) == (life.wake_at > 0)
        assert len(life.info.events) <= TASK_EVENTS_MAX


def test_a_requested_restart_does_not_count_against_the_policy():
    """The task ends and starts again at once, which does not count against its restart policy."""
    stage = Stage(BATCH).post(Begin(), Started(HANDLE), Restart())
    assert (Signal(HANDLE, "SIGTERM"), Wake(5.0)) == stage.effects

    stage.post(Exited(ExitResult(exit_code=143, signal=15)))

    assert (Count(Tally.RESTART), Wake(0.0)) == stage.effects
    assert (Phase.WAITING, 1, TaskLife().restarts) == (stage.life.phase, stage.life.info.restarts, stage.life.restarts)
    assert ["Restart Signaled", "Killing", "Terminated", "Restarting"] == stage.types[-4:]
    assert (StartTask(),) == stage.post(DelayOver()).effects


@pytest.mark.parametrize(("asked", "failures"), [(Restart(), 0), (Rerun(), 0), (Restart(failure=True), 1)])
def test_the_exporter_counts_a_restart_as_a_failure_only_if_it_is_one(asked, failures):
    """As on Nomad, a requested restart has no `RestartReason`."""
    stage = Stage().post(Begin(), Started(HANDLE), asked, Exited(ExitResult(exit_code=130)))
    state = msgspec.json.decode(msgspec.json.encode(stage.life.info), type=job_bodies.TaskState)
    allocation = job_bodies.Allocation(
        "a", "default", "web", "g", "web.g[0]", "running", "run", TaskStates={"t": state}
    )

    assert "Restarting" == state.Events[-1].Type
    assert failures == sum(bool(fault.counted_at) for fault in diagnose(allocation))


def test_the_suite_reads_an_unseen_exit_as_unknown():
    stage = Stage().post(Begin(), Started(HANDLE), Exited(ExitResult(known=False)))
    state = msgspec.json.decode(msgspec.json.encode(stage.life.info), type=job_bodies.TaskState)
    allocation = job_bodies.Allocation(
        "a", "default", "web", "g", "web.g[0]", "running", "run", TaskStates={"t": state}
    )

    assert ["exit status unknown"] == [fault.reason for fault in diagnose(allocation)]


def test_the_exporter_does_not_count_a_requested_restart_on_a_client_that_is_not_upgraded():
    event = job_bodies.TaskEvent("Restarting", SECOND_NS, RestartReason="User requested task to restart")
    states = {"t": job_bodies.TaskState("pending", Events=[event])}

    assert [] == diagnose(
        job_bodies.Allocation("a", "default", "web", "g", "web.g[0]", "running", "run", TaskStates=states)
    )
