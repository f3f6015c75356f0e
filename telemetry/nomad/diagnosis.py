"""Determines what went wrong and when, from an allocation's status and task events. Pure.

Pages, metrics, the history, `outrider why` and `outrider deploy` all take their causes from here. Source: the events of
Nomad 1.11.3 during each of these faults; nomad/structs/structs.go (TaskEvent).
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from typing import NamedTuple

from telemetry.nomad.job_bodies import (
    NANOSECONDS,
    Allocation,
    Role,
    TaskEvent,
    TaskState,
    seconds_of,
)

_ROUTINE = frozenset({"Received", "Task Setup", "Driver", "Downloading Artifacts", "Started"})
"""The events of a start without trouble. Most tasks have no others."""
_RESTARTS = frozenset({"Restarting", "Not Restarting"})
_SHUTTING_DOWN = frozenset({"Killing", "Waiting for shutdown delay"})
"""These events can come between the request for a restart and the task's exit."""
_REQUESTED = frozenset({None, "", "User requested task to restart"})
"""The `RestartReason` of a requested restart. Nomad gives none; the text is in events that clients of Outrider 0.2.0 have stored."""
_PULL = re.compile(
    r"(?<![\w/\"-])pull|failed to create image|find docker auth|manifest (for .* )?(unknown|not found)", re.IGNORECASE
)
_NO_IMAGE = re.compile(
    r"Failed to pull `([\w.:/-]{1,200}(?:@sha256:\w{64})?)`.*(?:manifest unknown|name unknown|not found|pull access denied)",
    re.DOTALL,
)
"""Only a plain name is taken from the driver's message, which can hold secrets."""
_FROM_PROXY = re.compile(r"error parsing HTTP|page not found|404 not found|<html|host not found", re.IGNORECASE)
"""A registry answers in JSON. Any other "not found" says nothing about the image."""
_FROM_CONSUL = re.compile(r"Template failed: (?:kv|health|catalog|connect)\.[\w.]+[(:]")
_MISSING_VARIABLE = re.compile(r"Missing: .*?\bnomad\.var\.block\(([\w~/-]{1,128})[@)]")
_BLOCKED = re.compile(r"Missing: .*?\b(?:nomad\.var\.block|kv\.block|vault\.read)\(")
"""These reads wait until somebody writes the value."""
_MISSING = re.compile(r"Missing: ([\w.]+)\((.*?)\)(.*)", re.DOTALL)
_DOWNLOADS = re.compile(r"Downloading image|Docker image pull progress|Client is downloading artifacts")
_SOURCES = {"nomad.var": "the Nomad variable", "vault": "the Vault secret", "kv": "the Consul key"}
_OUT_OF_MEMORY = "out of memory"
_SIGKILL = 9
_SIGKILL_EXIT_CODE = 137
"""Docker and shells report a signal as 128 plus its number."""
_BY_SIGNAL_9 = "signal 9, possibly out of memory"
_BY_CODE_137 = "exit code 137 (SIGKILL), possibly out of memory"
_STATUS_UNKNOWN = "exit status unknown"
_UNSEEN_EXIT = re.compile(r"Exit status unknown|executor: error waiting on process")
"""How Outrider's agent and Nomad say that nobody saw the task end. The event's code 0 then means nothing."""
_CHECK_NAME = re.compile(r'healthcheck: check "([\w.:-]{1,60})" unhealthy')
_FROM_VAULT = re.compile(r"Vault: failed|(?:Missing|Template failed): .*\bvault\.(?:read|list|write|pki)\(")

NO_SECRET = "no secret from Vault"  # noqa: S105
"""The failure reason for a failed Vault login, or for a template that cannot read its secret."""
NO_CONSUL = "its template cannot read from Consul"
CLIENT_LOST = "Its client was lost."
BY_TEMPLATE = "restarted by a template"
BY_VAULT = "restarted for a new Vault token"
BY_PERSON = "restarted on request"
AFTER_WORK = "restarted after it exited with code 0"
WORKED_SECONDS = 30.0
"""A task that exits with 0 after this long has done its work. One that puts itself into the background exits sooner."""
PREEMPTED = "Nomad preempted it for a job with a higher priority."
_RESTARTED_BY = {
    "Template": BY_TEMPLATE,
    "Vault": BY_VAULT,
    "Identity": "restarted for a new identity token",
    "User requested": BY_PERSON,
}
"""The reason of a restart, by the start of the event "Restart Signaled"."""
SIGKILLED = (_BY_SIGNAL_9, _BY_CODE_137)
"""The failure reasons for a SIGKILL that Nomad did not send."""
NO_IMAGE = "does not exist"
NOT_FOUND = "was not found"
"""containerd reports every 404 as "not found", even that of a proxy. Only a registry says "unknown"."""
DENIED = "does not exist or needs a login"
"""Docker Hub gives one answer for a mistyped repository and for a private one."""
ABOUT_IMAGE = (NO_IMAGE, NOT_FOUND, DENIED)
"""The ends of a failure reason that names a missing image."""
WAITS_FOR_SECRET = "waits for a secret from Vault"  # noqa: S105


class Kind(Enum):
    """A cause of failure. The value is its name in the output."""

    NEW_VERSION = "new version"
    LOST_CLIENT = "lost client"
    DRAIN = "drained client"
    PREEMPTED = "preempted"
    RESTART = "repeated restarts"
    OUT_OF_MEMORY = "out of memory"
    NO_ROOM = "no room"
    CONSTRAINT = "no matching client"
    SCHEDULER = "failed evaluation"
    MISSING = "missing variable or secret"
    TEMPLATE = "template error"
    PULL = "failed pull"
    ARTIFACT = "failed download"
    CHECK = "failing check"
    UNREGISTERED = "missing registration"
    EXIT = "task failure"
    START = "failed start"
    PRESTART = "unfinished prestart task"
    LOW_COUNT = "low count"
    WAITING = "waiting"
    OUTSIDE = "outside the job"
    STOPPED = "stopped"
    UNKNOWN = "unknown"


_QUOTED = frozenset({Kind.MISSING, Kind.TEMPLATE, Kind.PULL, Kind.ARTIFACT, Kind.START})
"""The event of an exit has no more than the code, so it is not quoted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """One failure. *at* is in Unix seconds, 0 if Nomad does not record it. The task had run for *ran* seconds."""

    kind: Kind
    text: str
    """The full explanation, only for callers with a token. It may quote Nomad's messages, with their paths and addresses."""
    reason: str = ""
    """One of a few phrases. Safe for pages and labels, which can be read without a token."""
    at: float = 0.0
    allocation: Allocation | None = None
    task: str = ""
    ran: float = 0.0
    is_about_vault: bool = False
    is_blocked: bool = False
    """Whether the task cannot start until somebody acts. `waiting` sets both."""
    message: str = ""
    """Nomad's own words about a task that it could not start, or has killed. `masked` has removed the credentials."""
    counted_at: int = 0
    """When Nomad applied the restart policy or gave the task up, in nanoseconds; 0 if it has done neither."""


class Failure(NamedTuple):
    """A task failure: its time in nanoseconds, the task, and one of a few fixed reasons."""

    at: int
    task: str
    reason: str

    @property
    def seconds(self) -> float:
        """Its time in Unix seconds."""
        return self.at / NANOSECONDS

    @property
    def is_out_of_memory(self) -> bool:
        """Whether the kernel killed it for lack of memory."""
        return self.reason == _OUT_OF_MEMORY

    @property
    def is_like_a_stop(self) -> bool:
        """Whether it ended as a container does that Docker stops: cleanly, by SIGKILL, by SIGTERM or unseen."""
        return self.reason in {"exit code 0", _BY_CODE_137, "exit code 143", _STATUS_UNKNOWN}

    @property
    def is_of_driver(self) -> bool:
        """Whether the driver could not start the task."""
        return self.reason == "driver failure" or self.reason.endswith(ABOUT_IMAGE)


_Cause = tuple[Kind, str, str]
"""A fault's kind, its reason, and the text that follows the task's name in the explanation."""


def diagnose(allocation: Allocation) -> list[Fault]:
    """Return everything that interrupted *allocation* or keeps it from starting, oldest first."""
    found = [
        fault for task, state in (allocation.TaskStates or {}).items() for fault in _of_task(allocation, task, state)
    ]
    client = allocation.NodeName or allocation.NodeID[:8]
    at = allocation.ModifyTime / NANOSECONDS
    if allocation.ClientStatus in {"complete", "failed"}:
        at = min(at, allocation.ended_at)  # A client that restarts reports its old allocations again.
    is_moved = allocation.DesiredTransition is not None and allocation.DesiredTransition.Migrate
    if allocation.was_lost or allocation.ClientStatus == "unknown":
        kind, reason = Kind.LOST_CLIENT, CLIENT_LOST if allocation.was_lost else ""
        text = f'Client "{client}" stopped sending heartbeats.'
    elif allocation.DesiredStatus == "evict":
        kind, reason = Kind.PREEMPTED, PREEMPTED
        text = f'A job with a higher priority took the place of the allocation on client "{client}".'
    elif allocation.ClientStatus == "failed" and all(each.kind is Kind.RESTART for each in found):
        kind, reason, at = Kind.UNKNOWN, "Its allocation failed.", allocation.ended_at
        text = f"The allocation failed, but no task event says why. Nomad reports: {allocation.ClientDescription}"
    elif is_moved and "migrat" in allocation.DesiredDescription:
        kind, reason = Kind.DRAIN, ""
        text = f'Nomad moved the allocation off client "{client}", because of a drain or a manual stop.'
    else:
        return sorted(found, key=lambda fault: fault.at)
    found.append(Fault(kind=kind, text=text, reason=reason, at=at, allocation=allocation))
    return sorted(found, key=lambda fault: fault.at)


def faults_of(allocation: Allocation) -> list[Fault]:
    """Return the faults from `diagnose`, except restarts that were requested, or that follow finished work."""
    return [fault for fault in diagnose(allocation) if fault.kind is not Kind.RESTART]


def failures(allocation: Allocation) -> Iterator[Failure]:
    """Yield each time a task failed, whether Nomad restarts it or gives the allocation up."""
    return (Failure(each.counted_at, each.task, each.reason) for each in diagnose(allocation) if each.counted_at)


class _Wait(NamedTuple):
    """The task that holds up an allocation, and the sentence about it."""

    kind: Kind
    task: str
    text: str


def waiting(allocation: Allocation, roles: Mapping[str, Role]) -> Fault | None:
    """Return what a task waits for before it can start. *roles* has the tasks with a `lifecycle`."""
    states = allocation.TaskStates or {}
    pending = {
        name: state for name, state in sorted(states.items()) if state.State == "pending" and not state.is_paused
    }
    messages = {name: state.Events[-1].DisplayMessage for name, state in pending.items() if state.Events}
    unstarted = [name for name, state in pending.items() if name not in roles and not seconds_of(state.StartedAt)]
    prestart = [name for name, state in states.items() if roles.get(name) is Role.PRESTART and state.State != "dead"]
    wait = _wait_for_data(messages) or _wait_for_start(unstarted, prestart, messages)
    if wait is None:
        return None
    state = states[wait.task]
    message = messages.get(wait.task, "")
    at = seconds_of(state.StartedAt) if state.State == "running" else 0.0
    is_blocked = _BLOCKED.match(message) is not None and roles.get(wait.task) is not Role.OTHER
    if is_blocked:
        at = (state.Events or [])[-1].Time / NANOSECONDS
    return Fault(
        kind=wait.kind,
        text=wait.text,
        reason=wait.text,
        at=at,
        allocation=allocation,
        task=wait.task,
        is_about_vault=is_about_vault(message),
        is_blocked=is_blocked,
        message=message if wait.kind is Kind.MISSING else "",
    )


def _wait_for_data(messages: Mapping[str, str]) -> _Wait | None:
    """Return the wait for a secret or for a template's data. *messages* has the last event of each pending task."""
    for task, message in messages.items():
        if is_about_vault(message):
            return _Wait(Kind.MISSING, task, f"Task {task} {WAITS_FOR_SECRET}.")
    for task, message in messages.items():
        if message.startswith("Missing"):
            path = missing_variable(message)
            missing = f"the variable {path}" if path else "the data of a template"
            return _Wait(Kind.MISSING, task, f"Task {task} waits for {missing}.")
    return None


def _wait_for_start(unstarted: Sequence[str], prestart: Sequence[str], messages: Mapping[str, str]) -> _Wait | None:
    """Return why the main tasks in *unstarted* have not started. *prestart* has the unfinished prestart tasks."""
    if not unstarted:
        return None
    if prestart:
        task = min(prestart)
        return _Wait(Kind.PRESTART, task, f"Task {unstarted[0]} waits for the prestart task {task}.")
    for task in unstarted:
        if _DOWNLOADS.match(messages.get(task, "")):
            download = "an artifact" if "artifact" in messages[task] else "its image"
            return _Wait(Kind.WAITING, task, f"Task {task} waits for the download of {download}.")
    return _Wait(Kind.UNKNOWN, unstarted[0], f"Task {unstarted[0]} has not started.")


def missing_variable(message: str) -> str:
    """Return the path of the Nomad variable for which a task event says that a template waits, or ""."""
    found = _MISSING_VARIABLE.match(message)
    return found[1] if found else ""


def is_about_vault(message: str) -> bool:
    """Return whether a task event's message reports a failed Vault login or a missing secret."""
    return _FROM_VAULT.search(message) is not None


def _of_task(allocation: Allocation, task: str, state: TaskState) -> list[Fault]:
    if all(event.Type in _ROUTINE and not event.FailsTask for event in state.Events or ()):
        return []
    # An "Alloc Unhealthy" event can come between a task's exit and its restart.
    events = [event for event in state.Events or () if event.Type != "Alloc Unhealthy"]
    found: list[Fault] = []
    started = earlier = 0  # *earlier* counts the faults before the present attempt.
    for place, event in enumerate(events):
        is_explained = any(each.counted_at or each.reason == AFTER_WORK for each in found[earlier:])
        is_counted = _is_counted(event) and not is_explained
        cause = _read(event, events[:place], events[place + 1 :])
        if cause is None and is_counted and not found[earlier:]:
            cause = Kind.UNKNOWN, "Nomad gives no reason", "failed, but no task event says why."
        if cause is not None:
            kind, reason, text = cause
            at, ran = event.Time / NANOSECONDS, (event.Time - started) / NANOSECONDS if started else 0.0
            text, started = f'Task "{task}" {text}', 0
            message = event.DisplayMessage if kind in _QUOTED else ""
            found.append(
                Fault(
                    kind=kind,
                    text=text,
                    reason=reason,
                    at=at,
                    allocation=allocation,
                    task=task,
                    ran=ran,
                    message=message,
                )
            )
        if is_counted:
            found[-1] = replace(found[-1], counted_at=event.Time)
        if event.Type == "Started" or event.Type in _RESTARTS:
            started, earlier = event.Time if event.Type == "Started" else 0, len(found)
    return found


def _is_counted(event: TaskEvent) -> bool:
    """Return whether Nomad counts *event* as a failure.

    A restart requested by an operator or a template does not count.
    """
    reason = event.RestartReason or (event.Details or {}).get("restart_reason")
    if event.Type in _RESTARTS and reason not in _REQUESTED:
        return True
    return event.FailsTask or (event.Type == "Killing" and is_about_vault(event.DisplayMessage))


def _read(event: TaskEvent, before: Sequence[TaskEvent], after: Sequence[TaskEvent]) -> _Cause | None:
    message = event.DisplayMessage
    match event.Type:
        case "Terminated":
            return _exit(event, before, after)
        case "Template" if message.startswith("Missing") and not any(each.Type == "Started" for each in after):
            return Kind.MISSING, "missing template data", _missing(message)
        case "Failed Artifact Download":
            return Kind.ARTIFACT, event.Type.lower(), f"cannot download its artifact: {message}"
        case "Driver Failure" if (image := _NO_IMAGE.search(message)) and not _FROM_PROXY.search(message):
            return Kind.PULL, f"image {image[1]} {_about_image(message)}", f"cannot pull its image: {message}"
        case "Driver Failure" if _PULL.search(message):
            return Kind.PULL, event.Type.lower(), f"cannot pull its image: {message}"
        case "Driver Failure" | "Setup Failure" | "Failed Validation" | "Task hook failed":
            return _failed_start(message, event.Type.lower())
        case "Killing" if _is_counted(event):
            return _failed_start(message, "killed by Nomad")
        case _:
            return None


def _about_image(message: str) -> str:
    if "pull access denied" in message:
        return DENIED
    return NO_IMAGE if "unknown" in message else NOT_FOUND


def _exit(event: TaskEvent, before: Sequence[TaskEvent], after: Sequence[TaskEvent]) -> _Cause | None:
    if (event.Details or {}).get("oom_killed") == "true":
        return Kind.OUT_OF_MEMORY, _OUT_OF_MEMORY, "was killed because it ran out of memory."
    last = next((each for each in reversed(before) if each.FailsTask or each.Type not in _SHUTTING_DOWN), None)
    request = last.DisplayMessage if last is not None and last.Type == "Restart Signaled" else None
    if request is not None and request.startswith("healthcheck:"):
        named = _CHECK_NAME.match(request)
        check = f"check {named[1]}" if named else "a check"
        text = f"was restarted by `check_restart`: {request.partition(': ')[2]}"
        return Kind.CHECK, f"killed by check_restart, because {check} failed", text
    restart = next((each for each in after if each.Type in _RESTARTS or each.Type == "Started"), None)
    if restart is not None and _is_counted(restart) and not (before and before[-1].Type == "Killing"):
        if restart.Type == "Restarting" and _has_finished_its_work(event, before):
            return Kind.RESTART, AFTER_WORK, f"was {AFTER_WORK}."
        return _crash(event)
    if request is None:
        return None
    reasons = (reason for start, reason in _RESTARTED_BY.items() if request.startswith(start))
    reason = next(reasons, "restarted by Nomad" if request else BY_PERSON)
    return Kind.RESTART, reason, f"was {reason}: {request}"


def _has_finished_its_work(end: TaskEvent, before: Sequence[TaskEvent]) -> bool:
    """If Nomad has dropped the event of the start, the task has run at least since the oldest event that is left."""
    if end.ExitCode or end.Signal or _is_unseen(end) or not before:
        return False
    start = next((each for each in reversed(before) if each.Type == "Started"), before[0])
    return (end.Time - start.Time) / NANOSECONDS >= WORKED_SECONDS


def _is_unseen(end: TaskEvent) -> bool:
    return not end.ExitCode and not end.Signal and _UNSEEN_EXIT.search(end.DisplayMessage) is not None


def _crash(event: TaskEvent) -> _Cause:
    if _is_unseen(event):
        return Kind.EXIT, _STATUS_UNKNOWN, "ended with an unknown exit status, because its client did not see the end."
    # Nomad does not flag every memory kill: not for `raw_exec` with cgroups v1, and often not for Docker with v2.
    hint = "The kernel's log shows whether memory ran out."
    if event.Signal == _SIGKILL:
        return Kind.EXIT, _BY_SIGNAL_9, f"was killed by signal 9, which Nomad did not send. {hint}"
    if event.Signal:
        return Kind.EXIT, f"signal {event.Signal}", f"was killed by signal {event.Signal}."
    if event.ExitCode == _SIGKILL_EXIT_CODE:
        return Kind.EXIT, _BY_CODE_137, f"exited with code 137, which means SIGKILL. {hint}"
    return Kind.EXIT, f"exit code {event.ExitCode}", f"exited with code {event.ExitCode}."


def _missing(message: str) -> str:
    found = _MISSING.match(message)
    source = next((name for prefix, name in _SOURCES.items() if found and found[1].startswith(prefix)), "")
    if found is None or not source or found[3]:
        return f"waits for the data of a template. {message}"
    name = found[2].rpartition("@")[0] or found[2]
    return f'waits for {source} "{name}", which is missing or is not readable by the task.'


def _failed_start(message: str, reason: str) -> _Cause:
    if is_about_vault(message):
        return Kind.MISSING, NO_SECRET, f"cannot get a secret: {message}"
    if _FROM_CONSUL.search(message):
        return Kind.TEMPLATE, NO_CONSUL, f"cannot read from Consul: {message}"
    if message.lower().startswith("template"):
        return Kind.TEMPLATE, Kind.TEMPLATE.value, f"cannot render a template: {message}"
    if message.lower().startswith(("vault:", "secrets:")):  # The name of the hook that failed.
        return Kind.MISSING, reason, f"cannot get a secret: {message}"
    return Kind.START, reason, f"could not be started: {message}"
