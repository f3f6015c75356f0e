"""Types for the jobs, allocations and deployments in Nomad's lists and event stream.

Pure. They are decoded directly from bytes, because 20,000 allocations are 50 MB of JSON and few fields are used. Lists
write null where events omit a field. Source: recorded streams of Nomad 1.3.14 and 1.11.3; nomad/structs/structs.go
(TaskEvent). Decoded JSON has no reference cycles, so the garbage collector does not track these types.
"""

import re
from collections.abc import Iterable
from datetime import datetime
from typing import Any, TypedDict

import msgspec
from msgspec.structs import force_setattr

from telemetry.nomad.bodies import BodyError
from telemetry.nomad.check_results import CheckResult
from telemetry.nomad.defaults import STEADY_SECONDS
from telemetry.nomad.group_bodies import (
    NANOSECONDS,
    Check,
    Limits,
    Role,
    Service,
    Strategy,
    Task,
    TaskGroup,
    TaskLifecycle,
)
from telemetry.nomad.masking import masked
from telemetry.nomad.sharing import share
from telemetry.nomad.templates import Template

__all__ = [
    "NANOSECONDS",
    "Check",
    "Limits",
    "Role",
    "Service",
    "Strategy",
    "Task",
    "TaskGroup",
    "TaskLifecycle",
    "Template",
]

_CHILD = re.compile(r"(.+?)/(?:periodic|dispatch)-\d")
_LOST = "alloc is lost since its node is down"
DEFAULT_PRIORITY = 50


class EventDetails(TypedDict, total=False):
    """The other details of an event repeat its message, with the passwords in it."""

    oom_killed: str
    restart_reason: str


class TaskEvent(msgspec.Struct, frozen=True, gc=False):
    """Something that happened to a task; a client keeps the last ten. Its message is masked as it is decoded."""

    Type: str
    Time: int = 0
    ExitCode: int = 0
    Signal: int = 0
    RestartReason: str = ""
    Details: EventDetails | None = None
    DisplayMessage: str = ""
    FailsTask: bool = False
    StartDelay: int = 0

    def __post_init__(self) -> None:
        force_setattr(self, "DisplayMessage", masked(self.DisplayMessage))


class TaskState(msgspec.Struct, frozen=True, gc=False):
    """A task of an allocation."""

    State: str = ""
    StartedAt: datetime | None = None
    FinishedAt: datetime | None = None
    Events: list[TaskEvent] | None = None
    Restarts: int = 0
    Paused: str = ""

    @property
    def is_paused(self) -> bool:
        """Whether Nomad Enterprise keeps it stopped, for its `schedule` or on request."""
        return self.Paused in {"scheduled_pause", "force_pause"}


class Transition(msgspec.Struct, frozen=True, gc=False):
    """What servers want to happen to an allocation."""

    Migrate: bool | None = None


class AllocationHealth(msgspec.Struct, frozen=True, gc=False):
    """An allocation's deployment health."""

    Healthy: bool | None = None
    Timestamp: datetime | None = None
    Canary: bool = False


class Reschedules(msgspec.Struct, frozen=True, gc=False):
    """An allocation's reschedule history; only its presence matters."""


class Allocation(msgspec.Struct, frozen=True, gc=False):
    """An allocation from a list or an event."""

    ID: str
    Namespace: str
    JobID: str
    TaskGroup: str
    Name: str
    ClientStatus: str
    DesiredStatus: str
    NodeID: str = ""
    ModifyIndex: int = 0
    CreateTime: int = 0
    ModifyTime: int = 0
    NextAllocation: str | None = None
    PreviousAllocation: str | None = None
    FollowupEvalID: str | None = None
    DesiredTransition: Transition | None = None
    DeploymentStatus: AllocationHealth | None = None
    TaskStates: dict[str, TaskState] | None = None
    ClientDescription: str = ""
    CreateIndex: int = 0
    RescheduleTracker: Reschedules | None = None
    DesiredDescription: str = ""
    NodeName: str = ""
    JobVersion: int | None = None
    """Present in lists, but not in events."""

    def __post_init__(self) -> None:
        force_setattr(self, "ClientDescription", masked(self.ClientDescription))

    @property
    def was_lost(self) -> bool:
        """Whether Nomad has marked it lost. A client that returns overwrites the status, but not the description."""
        return self.ClientStatus == "lost" or (self.DesiredStatus == "stop" and self.DesiredDescription == _LOST)

    @property
    def preempted_by(self) -> str:
        """The ID of the allocation that has taken its room, or ""."""
        return self.DesiredDescription.partition("Preempted by alloc ID ")[2] if self.DesiredStatus == "evict" else ""

    @property
    def is_wanted(self) -> bool:
        """Whether Nomad wants the allocation to run and it has not ended."""
        return self.DesiredStatus == "run" and self.ClientStatus in {"pending", "running", "unknown"}

    @property
    def started_at(self) -> float:
        """The latest start time among the running tasks, in Unix seconds, or 0 if no task is running."""
        states = (self.TaskStates or {}).values()
        return max((seconds_of(state.StartedAt) for state in states if state.State == "running"), default=0.0)

    @property
    def has_started(self) -> bool:
        """Whether any of its tasks ever ran."""
        return any(seconds_of(state.StartedAt) for state in (self.TaskStates or {}).values())

    @property
    def ended_at(self) -> float:
        """When the last of its tasks ended, or else when it changed last, in Unix seconds."""
        ended = max((seconds_of(state.FinishedAt) for state in (self.TaskStates or {}).values()), default=0.0)
        return ended or self.ModifyTime / NANOSECONDS

    @property
    def ran_well(self) -> bool:
        """Whether the allocation was marked healthy, or one of its finished tasks ran for at least `STEADY_SECONDS`."""
        if self.DeploymentStatus is not None and self.DeploymentStatus.Healthy:
            return True
        ended = ((state.StartedAt, state.FinishedAt) for state in (self.TaskStates or {}).values())
        return any(seconds_of(end) - seconds_of(start) >= STEADY_SECONDS for start, end in ended if start and end)


class Schedule(msgspec.Struct, frozen=True, gc=False):
    """The `periodic` block of a job."""

    Enabled: bool = False
    Spec: str = ""
    Specs: list[str] | None = None
    TimeZone: str = ""
    ProhibitOverlap: bool = False


class Parameters(msgspec.Struct, frozen=True, gc=False):
    """The `parameterized` block of a job."""

    MetaRequired: list[str] | None = None
    MetaOptional: list[str] | None = None

    @property
    def keys(self) -> list[str]:
        """The keys of `meta` that a dispatch may set."""
        return [*(self.MetaRequired or ()), *(self.MetaOptional or ())]


class Job(msgspec.Struct, frozen=True, gc=False):
    """A job as it was registered."""

    ID: str
    Namespace: str
    Type: str
    ParentID: str = ""
    Stop: bool = False
    Stable: bool = False
    JobModifyIndex: int = 0
    SubmitTime: int = 0
    Meta: dict[str, str] | None = None
    Periodic: Schedule | None = None
    TaskGroups: list[TaskGroup] | None = None
    ParameterizedJob: Parameters | None = None
    Status: str = ""
    ModifyIndex: int = 0
    CreateIndex: int = 0
    Version: int = 0
    Name: str = ""
    is_stopped_by_revert: bool = False
    """Not from Nomad: see `deployments.as_intended`."""
    Datacenters: list[str] | None = None
    NodePool: str = ""
    Priority: int = DEFAULT_PRIORITY
    Payload: str | None = None
    """The input of a dispatched job."""

    def __post_init__(self) -> None:
        share(self, "Namespace", "Type", "NodePool")


class JobVersions(msgspec.Struct, frozen=True, gc=False):
    """The versions of a job, newest first, and on request the differences between them."""

    Versions: list[Job] | None = None
    Diffs: list[dict[str, Any]] | None = None


class Namespace(msgspec.Struct, frozen=True, gc=False):
    """An entry of the namespace list."""

    Name: str


class Registration(msgspec.Struct, frozen=True, gc=False):
    """An entry in Nomad's catalog of services."""

    AllocID: str
    ServiceName: str = ""


class GroupSummary(msgspec.Struct, frozen=True, gc=False):
    """A group's allocation counts. The counts of ended allocations are cumulative."""

    Queued: int = 0
    Complete: int = 0
    Failed: int = 0
    Lost: int = 0
    Running: int = 0
    Starting: int = 0
    Unknown: int = 0


class ChildrenSummary(msgspec.Struct, frozen=True, gc=False):
    """How many children of a job are in each state. `Dead` includes those that Nomad has collected."""

    Dead: int = 0
    Running: int = 0
    Pending: int = 0


class Summaries(msgspec.Struct, frozen=True, gc=False):
    """How many allocations of each group are in which state."""

    Summary: dict[str, GroupSummary] | None = None
    Children: ChildrenSummary | None = None
    ModifyIndex: int = 0


class JobStub(msgspec.Struct, frozen=True, gc=False):
    """An entry of the job list."""

    ID: str
    Namespace: str = "default"
    ParentID: str = ""
    Stop: bool = False
    JobModifyIndex: int = 0
    SubmitTime: int = 0
    JobSummary: Summaries | None = None
    Periodic: bool = False
    Status: str = ""
    ModifyIndex: int = 0
    Type: str = ""
    CreateIndex: int = 0


class DeploymentGroup(msgspec.Struct, frozen=True, gc=False):
    """A deployment's progress for one group."""

    DesiredTotal: int = 0
    DesiredCanaries: int = 0
    HealthyAllocs: int = 0
    Promoted: bool = False
    RequireProgressBy: datetime | None = None

    @property
    def deadline(self) -> float:
        """The progress deadline in Unix seconds, or 0 before an allocation is placed."""
        return seconds_of(self.RequireProgressBy)


class Deployment(msgspec.Struct, frozen=True, gc=False):
    """A deployment of a job."""

    ID: str
    Namespace: str
    JobID: str
    Status: str
    StatusDescription: str = ""
    CreateIndex: int = 0
    ModifyIndex: int = 0
    ModifyTime: int = 0
    TaskGroups: dict[str, DeploymentGroup] | None = None
    CreateTime: int = 0
    JobSpecModifyIndex: int = 0
    """The `JobModifyIndex` of the job version that it deploys."""

    def __post_init__(self) -> None:
        share(self, "Namespace", "Status", "StatusDescription")


UNMET_CONSTRAINTS = "no client meets the job's constraints"
_CACHED_VERDICT = "computed class ineligible"
"""The scheduler reports this in place of a constraint if it has already rejected a client of the same kind."""


class PlacementFailure(msgspec.Struct, frozen=True, gc=False):
    """Why the scheduler found no client for a group."""

    NodesEvaluated: int = 0
    ClassFiltered: dict[str, int] | None = None
    ConstraintFiltered: dict[str, int] | None = None
    DimensionExhausted: dict[str, int] | None = None
    QuotaExhausted: list[str] | None = None

    @property
    def constraints(self) -> tuple[str, ...]:
        """The constraints that Nomad names as having excluded a client."""
        return tuple(sorted(name for name in self.ConstraintFiltered or () if name != _CACHED_VERDICT))

    @property
    def hides_constraints(self) -> bool:
        """Whether constraints have excluded clients, but Nomad names none of them."""
        return bool(self.ConstraintFiltered) and not self.constraints

    def with_constraints(self, known: tuple[str, ...]) -> PlacementFailure:
        """Return the failure with the constraints that are *known* from another evaluation, if it hides its own."""
        if not (known and self.hides_constraints):
            return self
        return msgspec.structs.replace(self, ConstraintFiltered=dict.fromkeys(known, 0))  # The counts are unknown.

    @property
    def reason(self) -> str:
        """Nomad's reasons, without the counts of clients, which change."""
        reasons = [
            *(f"{dimension} exhausted" for dimension in sorted(self.DimensionExhausted or ())),
            *(f"quota limit {limit} reached" for limit in self.QuotaExhausted or ()),
            *(f"constraint {constraint}" for constraint in self.constraints),
        ]
        if self.hides_constraints:
            reasons.append("the other clients do not meet the job's constraints" if reasons else UNMET_CONSTRAINTS)
        reasons = reasons or [f"class {name} filtered" for name in sorted(self.ClassFiltered or ())]
        return "; ".join(reasons) or ("" if self.NodesEvaluated else "no eligible client in its datacenters and pool")


class Evaluation(msgspec.Struct, frozen=True, gc=False):
    """The result of a scheduler evaluation."""

    Namespace: str
    JobID: str
    Status: str = ""
    QueuedAllocations: dict[str, int] | None = None
    FailedTGAllocs: dict[str, PlacementFailure] | None = None
    ModifyIndex: int = 0
    CreateTime: int = 0
    CreateIndex: int = 0
    TriggeredBy: str = ""
    ID: str = ""
    WaitUntil: datetime | None = None
    StatusDescription: str = ""


def last_if_failed(evaluations: Iterable[Evaluation]) -> Evaluation | None:
    """Return the last evaluation that a scheduler has finished, if it has failed."""
    finished = (each for each in evaluations if each.Status in {"complete", "failed"})
    last = max(finished, key=lambda each: each.ModifyIndex, default=None)
    return last if last is not None and last.Status == "failed" else None


def telling_evaluations(evaluations: list[Evaluation], job_index: int) -> list[Evaluation]:
    """Return the evaluations that say why the job version with Raft index *job_index* is not placed, oldest first.

    That is the last one. If it hides the constraints, the last one that names them comes before it.
    A failed evaluation follows, unless a later one has succeeded.
    """
    telling = _with_reasons(evaluations, job_index)
    failed = last_if_failed(evaluations)
    return telling if failed is None or failed in telling else [*telling, failed]


def _with_reasons(evaluations: list[Evaluation], job_index: int) -> list[Evaluation]:
    done = sorted((each for each in evaluations if each.QueuedAllocations), key=lambda each: each.ModifyIndex)
    if not done or not any(failure.hides_constraints for failure in (done[-1].FailedTGAllocs or {}).values()):
        return done[-1:]
    naming = []
    for evaluation in done[:-1]:
        failures = (evaluation.FailedTGAllocs or {}).values()
        if evaluation.CreateIndex >= job_index and any(failure.constraints for failure in failures):
            naming.append(evaluation)
    return [*naming[-1:], done[-1]]


class Payload(msgspec.Struct, frozen=True, gc=False, rename="pascal"):
    """The subject of an event. At most one field is set."""

    job: Job | None = None
    allocation: Allocation | None = None
    deployment: Deployment | None = None
    evaluation: Evaluation | None = None


class Event(msgspec.Struct, frozen=True, gc=False):
    """Something that changed in a Nomad's state."""

    Type: str
    Index: int
    Payload: Payload
    unreadable_job: tuple[str, str] | None = None
    """Not from Nomad: namespace and ID, in place of a payload that cannot be decoded."""


class _Envelope(msgspec.Struct, frozen=True, gc=False):
    Type: str
    Index: int
    Payload: msgspec.Raw
    Topic: str = ""
    Namespace: str = ""
    Key: str = ""

    def opened(self) -> Event:
        try:
            return Event(self.Type, self.Index, _decoded(_PAYLOAD, self.Payload))
        except BodyError:
            if self.Topic != "Job" or not self.Key:
                raise
            return Event(self.Type, self.Index, Payload(), (self.Namespace, self.Key))


class _Line(msgspec.Struct, frozen=True, gc=False):
    """A line of the stream; one without events is a heartbeat."""

    Events: list[_Envelope] | None = None


def parent_of(job: str) -> str:
    """Guess the parent of *job* from its ID. The exporter itself uses `ParentID`."""
    found = _CHILD.match(job)
    return found[1] if found else job


def seconds_of(moment: datetime | None) -> float:
    """Return *moment* in Unix seconds, or 0 for None and for Go's zero time (year 1)."""
    return 0.0 if moment is None or moment.year == 1 else moment.timestamp()


_JOB = msgspec.json.Decoder(Job)
_LISTS: dict[type, msgspec.json.Decoder[Any]] = {
    Allocation: msgspec.json.Decoder(list[Allocation]),
    Deployment: msgspec.json.Decoder(list[Deployment]),
    Evaluation: msgspec.json.Decoder(list[Evaluation] | None),
    JobStub: msgspec.json.Decoder(list[JobStub]),
    Registration: msgspec.json.Decoder(list[Registration] | None),
    Namespace: msgspec.json.Decoder(list[Namespace]),
}
_VERSIONS = msgspec.json.Decoder(JobVersions)
_CHECKS = msgspec.json.Decoder(dict[str, CheckResult] | None)
_LINE = msgspec.json.Decoder(_Line)
_PAYLOAD = msgspec.json.Decoder(Payload)


def decode_job(body: bytes) -> Job:
    """Decode the response of /v1/job/ID. Raises BodyError."""
    return _decoded(_JOB, body)  # type: ignore[no-any-return]


def decode_versions(body: bytes) -> list[Job]:
    """Decode the response of /v1/job/ID/versions. Raises BodyError."""
    return _decoded(_VERSIONS, body).Versions or []


def decode_checks(body: bytes) -> list[CheckResult]:
    """Decode the results of an allocation's checks. Raises BodyError."""
    return list((_decoded(_CHECKS, body) or {}).values())


def decode_list[T](kind: type[T], body: bytes) -> list[T]:
    """Decode a list of *kind* items. Raises BodyError."""
    return _decoded(_LISTS[kind], body) or []


def decode_events(line: bytes) -> list[Event]:
    """Decode the events in one line of the stream. Raises BodyError."""
    return [each.opened() for each in _decoded(_LINE, line).Events or ()]


def _decoded(decoder: msgspec.json.Decoder[Any], body: bytes | msgspec.Raw) -> Any:
    try:
        return decoder.decode(body)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise BodyError(f"the response is not in Nomad's format: {error}") from error
