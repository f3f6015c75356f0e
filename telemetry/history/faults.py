"""Reads from an allocation's status and task events what went wrong, and when. Pure.

Source: the events of Nomad 1.11.3 during each of these faults; nomad/structs/structs.go (TaskEvent).
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum

from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, TaskEvent, TaskState

_RESTARTS = frozenset({"Restarting", "Not Restarting"})
_PULL = re.compile(r"\bpull|failed to create image|manifest (for .* )?(unknown|not found)", re.IGNORECASE)
_MISSING = re.compile(r"Missing: ([\w.]+)\((.*?)\)(.*)", re.DOTALL)
_SOURCES = {"nomad.var": "the Nomad variable", "vault": "the Vault secret", "kv": "the Consul key"}


class Kind(Enum):
    """A cause of failure. The value is its name in the output."""

    NEW_VERSION = "new version"
    LOST_CLIENT = "lost client"
    DRAIN = "drained client"
    OUT_OF_MEMORY = "out of memory"
    NO_ROOM = "no room"
    CONSTRAINT = "no matching client"
    MISSING = "missing variable or secret"
    TEMPLATE = "template error"
    PULL = "failed pull"
    ARTIFACT = "failed download"
    CHECK = "failing check"
    EXIT = "task failure"
    START = "failed start"
    PRESTART = "unfinished prestart task"
    STOPPED = "stopped"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """One failure. *at* is in Unix seconds, 0 if Nomad does not record it. The task had run for *ran* seconds."""

    kind: Kind
    text: str
    at: float = 0.0
    allocation: Allocation | None = None
    task: str = ""
    ran: float = 0.0


def faults_of(allocation: Allocation) -> list[Fault]:
    """Return the failures of *allocation*, oldest first. Stops and restarts that somebody asked for are none."""
    found = [
        fault for task, state in (allocation.TaskStates or {}).items() for fault in _of_task(allocation, task, state)
    ]
    client = f'Client "{allocation.NodeName or allocation.NodeID[:8]}"'
    at = allocation.ModifyTime / NANOSECONDS
    if allocation.was_lost or allocation.ClientStatus == "unknown":
        text = f"{client} stopped sending heartbeats."
        found.append(Fault(kind=Kind.LOST_CLIENT, text=text, at=at, allocation=allocation))
    elif (
        allocation.DesiredTransition
        and allocation.DesiredTransition.Migrate
        and "migrat" in allocation.DesiredDescription
    ):
        text = (
            f"Nomad moved the allocation off {client[0].lower()}{client[1:]}, because of a drain or `nomad alloc stop`."
        )
        found.append(Fault(kind=Kind.DRAIN, text=text, at=at, allocation=allocation))
    elif allocation.ClientStatus == "failed" and not found:
        text = f"The allocation failed, but no task event says why. Nomad reports: {allocation.ClientDescription}"
        found.append(Fault(kind=Kind.UNKNOWN, text=text, at=allocation.ended_at, allocation=allocation))
    return sorted(found, key=lambda fault: fault.at)


def _of_task(allocation: Allocation, task: str, state: TaskState) -> Iterator[Fault]:
    # A deployment's verdict can stand between a task's exit and its restart.
    events = [event for event in state.Events or () if event.Type != "Alloc Unhealthy"]
    started = 0
    for place, event in enumerate(events):
        if event.Type == "Started":
            started = event.Time
        elif found := _read(event, events[:place], events[place + 1 :]):
            ran, started = (event.Time - started) / NANOSECONDS if started else 0.0, 0
            text = f'Task "{task}" {found[1]}'
            yield Fault(
                kind=found[0], text=text, at=event.Time / NANOSECONDS, allocation=allocation, task=task, ran=ran
            )


def _read(event: TaskEvent, before: Sequence[TaskEvent], after: Sequence[TaskEvent]) -> tuple[Kind, str] | None:
    """Return the kind of failure that *event* reports, and a sentence about the task without its subject."""
    message = event.DisplayMessage
    match event.Type:
        case "Terminated":
            return _exit(event, before, after)
        case "Template" if message.startswith("Missing") and not any(each.Type == "Started" for each in after):
            return Kind.MISSING, _missing(message)
        case "Failed Artifact Download":
            return Kind.ARTIFACT, f"cannot download its artifact: {message}"
        case "Driver Failure" if _PULL.search(message):
            return Kind.PULL, f"cannot pull its image: {message}"
        case "Driver Failure" | "Setup Failure" | "Failed Validation" | "Task hook failed":
            return _failed_start(message)
        case "Killing" if event.FailsTask:
            return _failed_start(message)
        case _:
            return None


def _exit(event: TaskEvent, before: Sequence[TaskEvent], after: Sequence[TaskEvent]) -> tuple[Kind, str] | None:
    if (event.Details or {}).get("oom_killed") == "true":
        return Kind.OUT_OF_MEMORY, "was killed because it ran out of memory."
    if before and before[-1].Type == "Restart Signaled":
        reason = before[-1].DisplayMessage
        is_check = reason.startswith("healthcheck:")
        return (Kind.CHECK, f"was restarted by `check_restart`: {reason.partition(': ')[2]}") if is_check else None
    if not after or after[0].Type not in _RESTARTS or (before and before[-1].Type == "Killing"):
        return None
    # A restart that a person or a template asked for has no reason.
    if not (after[0].RestartReason or after[0].FailsTask or (after[0].Details or {}).get("restart_reason")):
        return None
    if event.Signal:
        return Kind.EXIT, f"was killed by signal {event.Signal}."
    return Kind.EXIT, f"exited with code {event.ExitCode}."


def _missing(message: str) -> str:
    found = _MISSING.match(message)
    source = next((name for prefix, name in _SOURCES.items() if found and found[1].startswith(prefix)), "")
    if found is None or not source or found[3]:
        return f"waits for the data of a template. {message}"
    name = found[2].rpartition("@")[0] or found[2]
    return f'waits for {source} "{name}", which is missing or is not readable by the task.'


def _failed_start(message: str) -> tuple[Kind, str]:
    if re.search(r"\b(vault|secrets?)\b(?!/)", message, re.IGNORECASE):
        return Kind.MISSING, f"cannot get a secret: {message}"
    if message.lower().startswith("template"):
        return Kind.TEMPLATE, f"cannot render a template: {message}"
    return Kind.START, f"could not be started: {message}"
