"""A task's state machine as a table: phase and event → next phase and effects. No clock, no I/O.

    NEW ──Begin──▶ STARTING ──Started──▶ RUNNING ──Exited──▶ WAITING ──DelayOver──▶ STARTING
                      │  StartFailed ─────────────────────────▲│                      │
                      │                      └─ policy spent ──┼▶ DEAD ◀─ Exited ─ STOPPING ◀─ Kill (any)
                      └─ SetupFailed ──────────────────────────┴▶ DEAD

The shell (`runner`) saves the state after each step, before it runs the effects. An agent that is killed in between can
then tell after its restart how far it got. Source: Nomad, client/allocrunner/taskrunner/task_runner.go; the event
messages are Nomad's.
"""

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum
from types import MappingProxyType

import msgspec

from agent.client.drivers.base import ExitResult, TaskHandle
from agent.client.restarts import Decision, Outcome, RestartTracker, decide
from agent.config.units import format_duration
from agent.model.alloc import TASK_EVENTS_MAX, TaskEvent, TaskState, TaskStateInfo
from agent.model.job import RestartPolicy
from agent.shared.times import rfc3339

NS = 1_000_000_000

KILL_SIGNAL_DEFAULT = "SIGINT"
FORCE_SIGNAL = "SIGKILL"


RESTART_REASON = "User requested task to restart"
"""Nomad's words for a restart requested by an operator."""


class Phase(Enum):
    """The phase of a task, with more detail than the servers get (`TaskState`)."""

    NEW = "new"
    STARTING = "starting"
    RUNNING = "running"
    WAITING = "waiting"
    STOPPING = "stopping"
    DEAD = "dead"


@dataclass(frozen=True, slots=True)
class TaskRules:
    """The parts of a job that govern one task's life."""

    policy: RestartPolicy
    restart_on_success: bool
    kill_signal: str
    kill_timeout_seconds: float


class TaskLife(msgspec.Struct, frozen=True):
    """Everything that must survive a restart of the agent. `wake_at` is in wall-clock seconds, for WAITING."""

    phase: Phase = Phase.NEW
    info: TaskStateInfo = TaskStateInfo()
    restarts: RestartTracker = RestartTracker()
    handle: TaskHandle | None = None
    killed: bool = False
    wake_at: float = 0.0
    failing: bool = False
    """Whether the stop that is under way counts as a failure."""
    reruns: bool = False
    """Whether the task must start again in its group's lifecycle order."""


# --- Events -----------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Begin:
    """Start the task for the first time."""


@dataclass(frozen=True, slots=True)
class Started:
    """The driver started the task."""

    handle: TaskHandle


@dataclass(frozen=True, slots=True)
class StartFailed:
    """The driver could not start the task."""

    message: str
    recoverable: bool
    kind: str = "Driver Failure"


@dataclass(frozen=True, slots=True)
class SetupFailed:
    """Something other than the driver failed, such as a directory. Another attempt would fail too."""

    message: str


@dataclass(frozen=True, slots=True)
class Exited:
    """The task ended."""

    result: ExitResult


@dataclass(frozen=True, slots=True)
class DelayOver:
    """The delay before a restart, or the kill timeout, is over."""


@dataclass(frozen=True, slots=True)
class Kill:
    """Stop the task. `why` and `message` become an event first, unless they are empty."""

    why: str = ""
    message: str = ""
    fails: bool = False


@dataclass(frozen=True, slots=True)
class Restart:
    """Stop the task and start it again. Only a `failure` counts against the restart policy."""

    reason: str = RESTART_REASON
    failure: bool = False


@dataclass(frozen=True, slots=True)
class Rerun:
    """Stop the task if it runs, and reset it to NEW, so that it restarts in its group's lifecycle order."""


@dataclass(frozen=True, slots=True)
class Note:
    """An entry for the task's event list."""

    kind: str
    message: str


@dataclass(frozen=True, slots=True)
class Notify:
    """Send the running task a signal."""

    signal: str
    reason: str


@dataclass(frozen=True, slots=True)
class Aborted:
    """The task was killed while it was being prepared."""


Event = (
    Begin | Started | StartFailed | SetupFailed | Exited | DelayOver | Kill | Restart | Rerun | Note | Notify | Aborted
)

# --- Effects ----------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class StartTask:
    """Make the directories and start the driver; the answer is Started, StartFailed or SetupFailed."""


@dataclass(frozen=True, slots=True)
class AwaitExit:
    """Wait for the task's end; the answer is Exited."""

    handle: TaskHandle


@dataclass(frozen=True, slots=True)
class Wake:
    """Answer with DelayOver after a delay. A later Wake replaces this one, and the task's death cancels it."""

    delay_seconds: float


@dataclass(frozen=True, slots=True)
class Signal:
    """Send a signal, given by name, to the task."""

    handle: TaskHandle
    name: str


class Tally(Enum):
    """The events in a task's life that are counted."""

    RUNNING = "running"
    COMPLETE = "complete"
    FAILED = "failed"
    RESTART = "restart"
    OOM_KILLED = "oom_killed"


@dataclass(frozen=True, slots=True)
class Count:
    """Increment the counter for a `Tally`."""

    tally: Tally


Effect = StartTask | AwaitExit | Wake | Signal | Count
Step = tuple[TaskLife, tuple[Effect, ...]]


@dataclass(frozen=True, slots=True)
class _At:
    """The context of one step."""

    rules: TaskRules
    now: float
    rng: random.Random


def step(rules: TaskRules, life: TaskLife, event: Event, now: float, rng: random.Random) -> Step:
    """Return the task's state after *event* at *now*, in wall-clock seconds, and the effects to carry out.

    An event without a meaning in this phase, such as the timer of a dead task, changes nothing.
    """
    handler = _TABLE.get((life.phase, type(event)))
    return handler(_At(rules, now, rng), life, event) if handler is not None else (life, ())


def resume(rules: TaskRules, life: TaskLife, found: TaskHandle | None, now: float, rng: random.Random) -> Step:
    """Return how a task continues after a restart of the agent; *found* is its handle, if it still runs.

    If a running task is not found, its exit was not observed. That counts as a failure, never as a success.
    """
    match life.phase:
        case Phase.NEW | Phase.DEAD:
            return life, ()
        case Phase.WAITING:
            return life, (Wake(max(0.0, life.wake_at - now)),)
        case Phase.STARTING:
            return (life, (StartTask(),)) if found is None else step(rules, life, Started(found), now, rng)
        case Phase.RUNNING | Phase.STOPPING if found is None:
            return life, (AwaitExit(life.handle or TaskHandle(driver="", task_id="")),)
        case Phase.STOPPING:
            # The signal may not have been sent, so the kill timeout starts again.
            life, effects = _stop(_At(rules, now, rng), _with(life, handle=found))
            return life, (AwaitExit(found), *effects)
        case Phase.RUNNING:
            return _with(life, handle=found), (AwaitExit(found),)


# --- The table --------------------------------------------------------------------------------------------------


def _begin(at: _At, life: TaskLife, _event: Event) -> Step:
    if life.reruns:
        return _with(life, phase=Phase.STARTING), (StartTask(),)
    info = _note(life.info, at.now, "Received", display="Task received by client")
    setup = "Building Task Directory"
    info = _note(info, at.now, "Task Setup", message=setup, display=setup, details={"message": setup})
    return _with(life, phase=Phase.STARTING, info=info), (StartTask(),)


def _started(at: _At, life: TaskLife, event: Event) -> Step:
    assert isinstance(event, Started)
    info = _note(life.info, at.now, "Started", display="Task started by client")
    info = msgspec.structs.replace(info, state=TaskState.RUNNING, started_at=rfc3339(at.now))
    life = _with(life, phase=Phase.RUNNING, info=info, handle=event.handle, reruns=False)
    effects: tuple[Effect, ...] = (AwaitExit(event.handle), Count(Tally.RUNNING))
    if not life.killed:
        return life, effects
    life, more = _stop(at, life)
    return life, effects + more


def _start_failed(at: _At, life: TaskLife, event: Event) -> Step:
    assert isinstance(event, StartFailed)
    info = _note(life.info, at.now, event.kind, display=event.message, driver_error=event.message)
    life = _with(life, info=info)
    if life.killed:
        return _die(at, life, failed=False)
    return _after_end(at, life, Outcome.START_FAILED if event.recoverable else Outcome.START_FAILED_FOR_GOOD)


def _setup_failed(at: _At, life: TaskLife, event: Event) -> Step:
    assert isinstance(event, SetupFailed)
    info = _note(life.info, at.now, "Setup Failure", message=event.message, display=event.message, fails_task=True)
    return _die(at, _with(life, info=info), failed=True)


def _exited(at: _At, life: TaskLife, event: Event) -> Step:
    assert isinstance(event, Exited)
    life = _with(life, info=_terminated(life.info, at.now, event.result), handle=None)
    life, effects = _after_end(at, life, Outcome.SUCCESS if event.result.successful else Outcome.FAILURE)
    return life, (Count(Tally.OOM_KILLED), *effects) if event.result.oom_killed else effects


def _exited_while_stopping(at: _At, life: TaskLife, event: Event) -> Step:
    assert isinstance(event, Exited)
    info = _terminated(life.info, at.now, event.result)
    if life.reruns and not life.killed:
        return _rerun_ended(at, _with(life, info=info, handle=None), event)
    if life.failing and not life.killed:
        return _after_end(at, _with(life, info=info, handle=None, failing=False), Outcome.FAILURE)
    if not life.killed:
        return _restart(at, _with(life, info=info, handle=None), "", 0.0)
    info = _note(info, at.now, "Killed", display="Task successfully killed")
    return _die(at, _with(life, info=info, handle=None), failed=False)


def _delay_over(_at: _At, life: TaskLife, _event: Event) -> Step:
    return _with(life, phase=Phase.STARTING, wake_at=0.0), (StartTask(),)


def _kill_not_running(at: _At, life: TaskLife, event: Event) -> Step:
    info = _note(_announced(at, life, event), at.now, "Killed", display="Task successfully killed")
    return _die(at, _with(life, info=info, killed=True), failed=False)


def _kill_starting(at: _At, life: TaskLife, event: Event) -> Step:
    # The driver is starting the task and cannot be interrupted. The task is stopped as soon as it has started.
    return _with(life, info=_announced(at, life, event), killed=True), ()


def _kill_running(at: _At, life: TaskLife, event: Event) -> Step:
    return _stop(at, _with(life, info=_announced(at, life, event), killed=True))


def _restart_running(at: _At, life: TaskLife, event: Event) -> Step:
    assert isinstance(event, Restart)
    info = _note(life.info, at.now, "Restart Signaled", message=event.reason, display=event.reason)
    return _stop(at, _with(life, info=info, failing=event.failure))


def _rerun_running(at: _At, life: TaskLife, _event: Event) -> Step:
    return _restart_running(at, _with(life, reruns=True), Restart())


def _rerun_ended(at: _At, life: TaskLife, _event: Event) -> Step:
    life, _ = _restart(at, life, "", 0.0)
    info = msgspec.structs.replace(life.info, finished_at=None)
    return _with(life, phase=Phase.NEW, info=info, reruns=True, wake_at=0.0), (Count(Tally.RESTART),)


def _on_note(at: _At, life: TaskLife, event: Event) -> Step:
    assert isinstance(event, Note)
    return _with(life, info=_note(life.info, at.now, event.kind, message=event.message, display=event.message)), ()


def _notify(at: _At, life: TaskLife, event: Event) -> Step:
    assert isinstance(event, Notify)
    life, _ = _on_note(at, life, Note("Signaling", event.reason))
    return life, () if life.handle is None else (Signal(life.handle, event.signal),)


def _aborted(at: _At, life: TaskLife, _event: Event) -> Step:
    return _die(at, life, failed=False)


def _kill_stopping(at: _At, life: TaskLife, event: Event) -> Step:
    # It was waiting to restart, and no longer should.
    return (life, ()) if life.killed else (_with(life, info=_announced(at, life, event), killed=True), ())


def _force(_at: _At, life: TaskLife, _event: Event) -> Step:
    return life, () if life.handle is None else (Signal(life.handle, FORCE_SIGNAL),)


_TABLE: Mapping[tuple[Phase, type], Callable[[_At, TaskLife, Event], Step]] = MappingProxyType(
    {
        (Phase.NEW, Begin): _begin,
        (Phase.NEW, Kill): _kill_not_running,
        (Phase.STARTING, Started): _started,
        (Phase.STARTING, StartFailed): _start_failed,
        (Phase.STARTING, SetupFailed): _setup_failed,
        (Phase.STARTING, Kill): _kill_starting,
        (Phase.STARTING, Aborted): _aborted,
        (Phase.STARTING, Note): _on_note,
        (Phase.RUNNING, Note): _on_note,
        (Phase.RUNNING, Notify): _notify,
        (Phase.RUNNING, Exited): _exited,
        (Phase.RUNNING, Kill): _kill_running,
        (Phase.WAITING, DelayOver): _delay_over,
        (Phase.WAITING, Kill): _kill_not_running,
        (Phase.RUNNING, Restart): _restart_running,
        (Phase.RUNNING, Rerun): _rerun_running,
        (Phase.DEAD, Rerun): _rerun_ended,
        (Phase.STOPPING, Kill): _kill_stopping,
        (Phase.STOPPING, Exited): _exited_while_stopping,
        (Phase.STOPPING, DelayOver): _force,
    }
)


# --- Parts of steps ---------------------------------------------------------------------------------------------


def _after_end(at: _At, life: TaskLife, outcome: Outcome) -> Step:
    """Restart, complete or fail the task, as its restart policy says."""
    rules = at.rules
    verdict = decide(
        rules.policy, life.restarts, outcome, restart_on_success=rules.restart_on_success, now=at.now, rng=at.rng
    )
    life = _with(life, restarts=verdict.tracker)
    match verdict.decision:
        case Decision.COMPLETE:
            return _die(at, life, failed=False)
        case Decision.FAIL:
            info = _note(
                life.info,
                at.now,
                "Not Restarting",
                display=verdict.reason,
                restart_reason=verdict.reason,
                fails_task=True,
                details={"restart_reason": verdict.reason, "fails_task": "true"},
            )
            return _die(at, _with(life, info=info), failed=True)
        case Decision.RESTART:
            return _restart(at, life, verdict.reason, verdict.delay_seconds)


def _restart(at: _At, life: TaskLife, reason: str, delay_seconds: float) -> Step:
    """*reason* is empty for a requested restart, as on Nomad. The exporter counts any other restart as a failure."""
    delay = round(delay_seconds * NS)
    info = _note(
        life.info,
        at.now,
        "Restarting",
        display=f"Task restarting in {format_duration(delay_seconds)}",
        restart_reason=reason,
        start_delay=delay,
        details={"restart_reason": reason, "start_delay": str(delay)},
    )
    info = msgspec.structs.replace(
        info, state=TaskState.PENDING, restarts=info.restarts + 1, last_restart=rfc3339(at.now)
    )
    life = _with(life, phase=Phase.WAITING, info=info, wake_at=at.now + delay_seconds)
    return life, (Count(Tally.RESTART), Wake(delay_seconds))


def _stop(at: _At, life: TaskLife) -> Step:
    """Send the kill signal, and set the time after which the task is killed by force."""
    rules = at.rules
    timeout = round(rules.kill_timeout_seconds * NS)
    info = _note(
        life.info,
        at.now,
        "Killing",
        display=f"Sent interrupt. Waiting {format_duration(rules.kill_timeout_seconds)} before force killing",
        kill_timeout=timeout,
        details={"kill_timeout": format_duration(rules.kill_timeout_seconds)},
    )
    life = _with(life, phase=Phase.STOPPING, info=info)
    if life.handle is None:
        return life, ()
    return life, (Signal(life.handle, rules.kill_signal or KILL_SIGNAL_DEFAULT), Wake(rules.kill_timeout_seconds))


def _die(at: _At, life: TaskLife, *, failed: bool) -> Step:
    failed = failed or life.info.failed
    info = msgspec.structs.replace(life.info, state=TaskState.DEAD, failed=failed, finished_at=rfc3339(at.now))
    life = _with(life, phase=Phase.DEAD, info=info, handle=None, wake_at=0.0)
    # A failure counts twice, as in Nomad: once with "Not Restarting", and again when the runner ends (measured: one
    # task that failed for good makes nomad_client_allocs_failed 2).
    return life, (Count(Tally.FAILED), Count(Tally.FAILED)) if failed else (Count(Tally.COMPLETE),)


def _announced(at: _At, life: TaskLife, event: Event) -> TaskStateInfo:
    assert isinstance(event, Kill)
    if not event.why:
        return life.info
    info = _note(life.info, at.now, event.why, message=event.message, display=event.message, fails_task=event.fails)
    return msgspec.structs.replace(info, failed=info.failed or event.fails)


def _terminated(info: TaskStateInfo, now: float, result: ExitResult) -> TaskStateInfo:
    details = {
        "exit_code": str(result.exit_code),
        "signal": str(result.signal),
        "oom_killed": str(result.oom_killed).lower(),
    }
    text = f"Exit Code: {result.exit_code}"
    if result.signal:
        text += f", Signal: {result.signal}"
    if result.oom_killed:
        text += ', Exit Message: "OOM Killed"'
    if not result.known:
        text = "Exit status unknown: the task ended while no agent watched"
    return _note(
        info, now, "Terminated", display=text, exit_code=result.exit_code, signal=result.signal, details=details
    )


def _note(info: TaskStateInfo, now: float, kind: str, *, display: str = "", **fields: object) -> TaskStateInfo:
    """Append an event, and drop the oldest if there are too many."""
    body = {"type": kind, "time": round(now * NS), "display_message": display, **fields}
    event = TaskEvent(**body)  # type: ignore[arg-type] # the fields are named at the few calls above
    return msgspec.structs.replace(info, events=[*info.events, event][-TASK_EVENTS_MAX:])


def _with(life: TaskLife, **changes: object) -> TaskLife:
    return msgspec.structs.replace(life, **changes)
