"""What an alert may say about a task's failure: Nomad's filtered words, or the memory limit. Pure."""

import re
from typing import NamedTuple

from telemetry.nomad.diagnosis import SIGKILLED, Fault, Kind
from telemetry.nomad.group_bodies import Role
from telemetry.nomad.host_stats import Shortage, suspected_in
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Task, TaskGroup
from telemetry.nomad.quoting import quote

_READS_OR_WRITES = re.compile(r"Template failed: (?:error rendering|[a-z.]+\()")


class TaskError(NamedTuple):
    """The details of one failure. They vary too much for the label of a series."""

    kind: Kind = Kind.UNKNOWN
    quote: str = ""
    memory_limit: str = ""
    """Set if memory ran out, or may have."""
    may_come_from_data: bool = True
    """Whether a new value in a template can explain it. That is not so for a denied read or a failed pull."""
    ran_seconds: float = 0.0
    """How long the task had run, if `check_restart` killed it."""
    suspected: Shortage | None = None
    """The client's resource that the error points at."""
    is_of_sidecar: bool = False
    log_began_at: float = 0.0
    """Of a task that has exited: its log has no older line."""

    @property
    def is_own_exit(self) -> bool:
        """Whether the program has ended by itself, so that only its log can say why."""
        return self.kind is Kind.EXIT and not self.memory_limit and not self.quote

    def after(self, reason: str) -> str:
        """Return the fixed *reason* of the failure, followed by these details."""
        details = f"limit {self.memory_limit}" if self.memory_limit else self.quote
        return f"{reason} ({details})" if details else reason


NO_ERROR = TaskError()


def error_of(fault: Fault, spec: TaskGroup | None) -> TaskError:
    """Return the details of *fault*. *spec* is the group in the allocation's job version."""
    is_of_sidecar = spec is not None and spec.roles.get(fault.task) is Role.SIDECAR
    return _details_of(fault, spec)._replace(suspected=suspected_in(fault), is_of_sidecar=is_of_sidecar)


def _details_of(fault: Fault, spec: TaskGroup | None) -> TaskError:
    if fault.kind is Kind.OUT_OF_MEMORY or fault.reason in SIGKILLED:
        return TaskError(fault.kind, memory_limit=memory_limit_of(spec.task(fault.task) if spec else None))
    if fault.kind is Kind.CHECK:
        return TaskError(fault.kind, ran_seconds=fault.ran)
    if fault.kind is Kind.EXIT and not fault.message and fault.allocation is not None:
        return TaskError(fault.kind, log_began_at=_first_start(fault.allocation, fault.task))
    if not fault.message or fault.allocation is None:
        return TaskError(fault.kind)
    return TaskError(
        fault.kind,
        quote_of(fault.message, fault.allocation, spec),
        may_come_from_data=fault.kind is Kind.TEMPLATE and not _READS_OR_WRITES.match(fault.message),
    )


def _first_start(allocation: Allocation, task: str) -> float:
    """Return when *task* first started. If Nomad has dropped that event, return when its allocation was placed."""
    state = (allocation.TaskStates or {})[task]
    starts = [event.Time / NANOSECONDS for event in state.Events or () if event.Type == "Started"]
    return starts[0] if len(starts) > state.Restarts else allocation.CreateTime / NANOSECONDS


def quote_of(message: str, allocation: Allocation, spec: TaskGroup | None) -> str:
    """Return the *message* of a task event, with the job's own names and without values."""
    names = {allocation.JobID, allocation.TaskGroup, allocation.NodeName, *(allocation.TaskStates or ())}
    return quote(message, names | spec.names if spec else names)


def memory_limit_of(task: Task | None) -> str:
    """Return the memory limit of *task* in words, or "" if it is not known."""
    resources = task.Resources if task else None
    if resources is None or not resources.MemoryMB or (resources.MemoryMaxMB or 0) < 0:
        return ""
    if (resources.MemoryMaxMB or 0) > resources.MemoryMB:
        # Only the scheduler's configuration says which of the two applies.
        return f"{resources.MemoryMB} MiB, or {resources.MemoryMaxMB} MiB with oversubscription"
    return f"{resources.MemoryMB} MiB"
