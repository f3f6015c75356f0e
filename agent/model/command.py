"""All commands of the replicated log, and their encoding.

A command contains everything that depends on the proposer or the time: ids, times and the request's id. Adding a field
with a default is compatible; any other change needs a new tag.
"""

import zlib
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import ClassVar

import msgspec

from agent.model.alloc import Allocation
from agent.model.autopilot import AutopilotConfig
from agent.model.base import AllocID, EvalID, Model, NodeID
from agent.model.evaluation import Evaluation
from agent.model.job import Job
from agent.model.kinds import Packed
from agent.model.node import DrainSpec, DrainStrategy, Eligibility, Node, NodeEvent
from agent.model.records import Deployment, JobSource
from telemetry.shared.compiled import compiled

VERSION, COMPRESSED = 1, 2
"""The first byte of a command."""

UNPACKED_BYTES_MAX = 8 * 1024 * 1024

PART_BYTES_MAX = 256 * 1024
"""The most that `parts` puts into one command: half a log entry, which leaves room for the command's other fields."""


class Command(Model, frozen=True, tag_field="C"):
    """The base of all commands. `request_id` makes a repeated request count once; `at` is Unix nanoseconds."""

    kind: ClassVar[str] = ""
    """The command's name in the series nomad_nomad_fsm_<kind>."""
    request_id: str
    at: int


class RegisterNode(Command, tag="register_node", frozen=True):
    """A client registers, or registers again with what changed."""

    kind: ClassVar[str] = "register_node"
    node: Node


class UpdateNodeStatus(Command, tag="node_status_update", frozen=True):
    """A client is ready, down or initializing; evaluations for its jobs come with it."""

    kind: ClassVar[str] = "node_status_update"
    node_id: NodeID
    status: str
    event: NodeEvent | None = None
    evals: list[Evaluation] = []


class UpdateNodeEligibility(Command, tag="node_eligibility_update", frozen=True):
    """An operator says whether new work may be placed on a client; evaluations for its jobs come with it."""

    kind: ClassVar[str] = "node_eligibility_update"
    node_id: NodeID
    eligibility: Eligibility
    event: NodeEvent | None = None
    evals: list[Evaluation] = []


class UpdateNodeDrain(Command, tag="node_drain_update", frozen=True):
    """An operator starts or changes a client's drain, or ends it by giving no specification.

    `mark_eligible` makes the client eligible when the drain ends; the command then carries evaluations for its jobs.
    """

    kind: ClassVar[str] = "node_drain_update"
    node_id: NodeID
    spec: DrainSpec | None = None
    mark_eligible: bool = False
    meta: dict[str, str] | None = None
    evals: list[Evaluation] = []


class CompleteNodeDrains(Command, tag="batch_node_drain_update", frozen=True):
    """The leader found nothing left on clients that drain.

    `drains` are the strategies that it saw: one that an operator changed or ended meanwhile is left alone.
    """

    kind: ClassVar[str] = "batch_node_drain_update"
    drains: dict[NodeID, DrainStrategy]


class UpdateAllocDesiredTransition(Command, tag="alloc_update_desired_transition", frozen=True):
    """The leader asks for allocations to be moved; evaluations for their jobs come with it."""

    kind: ClassVar[str] = "alloc_update_desired_transition"
    migrate: list[AllocID]
    evals: list[Evaluation]


class RegisterJob(Command, tag="register_job", frozen=True):
    """A job is created or changed, together with the evaluation that schedules it.

    With `enforce_index`, the job's modify index must be `job_modify_index` (0: the job must not exist).
    """

    kind: ClassVar[str] = "register_job"
    job: Job
    eval: Evaluation | None = None
    enforce_index: bool = False
    job_modify_index: int = 0
    source: JobSource | None = None
    """Set only once every server stores job files: an older one could not read the snapshots of the others."""


class DeregisterJob(Command, tag="deregister_job", frozen=True):
    """Stops a job, or removes it with `purge`. With `if_dead`, only if it is still dead and has no active work."""

    kind: ClassVar[str] = "deregister_job"
    namespace: str
    job_id: str
    purge: bool = False
    eval: Evaluation | None = None
    if_dead: bool = False


class UpdateEvals(Command, tag="update_eval", frozen=True):
    """Evaluations are created or changed."""

    kind: ClassVar[str] = "update_eval"
    evals: list[Evaluation]


class ApplyPlanResults(Command, tag="apply_plan_results", frozen=True):
    """The leader commits what it accepted of a plan."""

    kind: ClassVar[str] = "apply_plan_results"
    eval_id: EvalID
    updated: list[Allocation] = []
    """Allocations placed or stopped, in their desired state; jobs are taken from the state when absent."""
    snapshot_index: int = 0
    """The plan's snapshot index. An omitted job resolves to the version at this index; 0 means the newest."""
    deployment: Deployment | None = None


class UpdateAllocsFromClient(Command, tag="alloc_client_update", frozen=True):
    """A client reports allocation updates, with evaluations for the failed allocations."""

    kind: ClassVar[str] = "alloc_client_update"
    allocs: list[Allocation]
    evals: list[Evaluation] = []


class DeleteEvals(Command, tag="delete_eval", frozen=True):
    """Garbage collection removes evaluations and allocations."""

    kind: ClassVar[str] = "eval_delete"
    eval_ids: list[EvalID]
    alloc_ids: list[AllocID]


class UpdateAutopilot(Command, tag="autopilot", frozen=True):
    """An operator changes autopilot; with `check_index` only if that is the settings' modify index."""

    kind: ClassVar[str] = "autopilot"
    config: AutopilotConfig
    check_index: int | None = None


class StageSnapshot(Command, tag="snapshot_stage", frozen=True):
    """One chunk of a snapshot that an operator restores. It is only held in memory until `RestoreSnapshot`.

    `offset` 0 starts a new upload and discards any earlier one. All pieces together are `packed_bytes`, and unpack to
    `state_bytes`.
    """

    kind: ClassVar[str] = "snapshot_stage"
    restore_id: str
    packed_bytes: int
    state_bytes: int
    offset: int
    data: bytes


class RestoreSnapshot(Command, tag="snapshot_restore", frozen=True):
    """The staged pieces become the state."""

    kind: ClassVar[str] = "snapshot_restore"
    restore_id: str


class Noop(Command, tag="noop", frozen=True):
    """Changes nothing; committed by a new leader, so that it knows what is committed."""

    kind: ClassVar[str] = "noop"


class Upgrade(Command, tag="upgrade", frozen=True):
    """The first leader writes it. The entries before it replay as in release 0.1.0, which had no `AfterUpgrade`."""

    kind: ClassVar[str] = "upgrade"


class UpdateDeployment(Command, tag="deployment_update", frozen=True):
    """An operator or the leader updates a deployment; with `check_index` only if that is its modify index.

    `promote` names groups. With `revert`, the last stable version of the job is registered again.
    """

    kind: ClassVar[str] = "apply_deployment_status_update"
    deployment_id: str
    status: str = ""
    description: str = ""
    health: dict[str, bool] = {}
    promote: list[str] = []
    revert: bool = False
    eval: Evaluation | None = None
    check_index: int | None = None


class MarkJobStable(Command, tag="job_stability", frozen=True):
    """An operator says whether `auto_revert` may return to a version."""

    kind: ClassVar[str] = "job_stability"
    namespace: str
    job_id: str
    version: int
    stable: bool


class PutRecord(Command, tag="put_record", frozen=True):
    """Creates or replaces a record; with `check_index` only if that is its modify index (0: it must not exist)."""

    kind: ClassVar[str] = "put_record"
    record: Packed
    check_index: int | None = None


class DeleteRecord(Command, tag="delete_record", frozen=True):
    """A record is removed; `check_index` as in `PutRecord`."""

    kind: ClassVar[str] = "delete_record"
    table: str
    key: str
    check_index: int | None = None


class ChangeRecords(Command, tag="change_records", frozen=True):
    """Records are written and removed in one step; `remove` has tables and keys."""

    kind: ClassVar[str] = "change_records"
    put: list[Packed] = []
    remove: list[tuple[str, str]] = []


class DeregisterNodes(Command, tag="deregister_node", frozen=True):
    """Nodes are removed, with `if_down` only those that are still down; evaluations for their jobs come with it."""

    kind: ClassVar[str] = "deregister_node"
    node_ids: list[NodeID]
    evals: list[Evaluation] = []
    if_down: bool = False


AfterUpgrade = UpdateDeployment | MarkJobStable | PutRecord | DeleteRecord | ChangeRecords | DeregisterNodes

AnyCommand = (
    RegisterNode
    | UpdateNodeStatus
    | UpdateNodeEligibility
    | UpdateNodeDrain
    | CompleteNodeDrains
    | UpdateAllocDesiredTransition
    | RegisterJob
    | DeregisterJob
    | UpdateEvals
    | ApplyPlanResults
    | UpdateAllocsFromClient
    | DeleteEvals
    | UpdateAutopilot
    | StageSnapshot
    | RestoreSnapshot
    | Noop
    | Upgrade
    | AfterUpgrade
)


class Result(Model, frozen=True):
    """The result of applying a command: its index, or why it was refused."""

    index: int = 0
    error: str = ""
    status: int = 0
    """The HTTP status of the refusal, 0 when it was not refused."""


_ENCODER = msgspec.msgpack.Encoder()
_DECODER: msgspec.msgpack.Decoder[AnyCommand] = msgspec.msgpack.Decoder(AnyCommand)
_RESULT = msgspec.msgpack.Decoder(Result)


def encode(command: AnyCommand) -> bytes:
    """Return *command* as bytes for the log: one byte of version, then MessagePack."""
    return bytes((VERSION,)) + _ENCODER.encode(command)


def compressed(data: bytes) -> bytes:
    """Compress an encoded command, unless it is too large to unpack. Older servers would skip the result."""
    return bytes((COMPRESSED,)) + zlib.compress(data) if len(data) <= UNPACKED_BYTES_MAX else data


def decode(data: bytes) -> AnyCommand:
    """Return the command in *data*; raises ValueError on an unknown version or damaged bytes."""
    try:
        if data[:1] == bytes((COMPRESSED,)):
            data = zlib.decompressobj().decompress(data[1:], UNPACKED_BYTES_MAX)
        if data[:1] != bytes((VERSION,)):
            raise ValueError(f"command version {data[:1].hex() or 'missing'}, this server knows {VERSION}")
        command = _DECODER.decode(memoryview(data)[1:])
    except (msgspec.MsgspecError, UnicodeDecodeError, zlib.error) as error:
        raise ValueError(f"damaged command: {error}") from error
    if isinstance(command, ApplyPlanResults):
        # Allocations that get an older version of their job each bring a copy. The state keeps one.
        command.updated[:] = [
            alloc if alloc.job is None else msgspec.structs.replace(alloc, job=_shared_job(_ENCODER.encode(alloc.job)))
            for alloc in command.updated
        ]
    return command


@lru_cache(maxsize=16)
def _shared_job(data: bytes) -> Job:
    return msgspec.msgpack.decode(data, type=compiled(Job))


def parts[T](items: Sequence[T]) -> Iterator[list[T]]:
    """Split *items*, in order, into lists that each fit in a command. An oversized item gets its own list.

    A plan may place thousands of allocations, and the log takes half a megabyte at a time.
    """
    part: list[T] = []
    size = 0
    for item in items:
        item_size = len(_ENCODER.encode(item))
        if part and size + item_size > PART_BYTES_MAX:
            yield part
            part, size = [], 0
        part.append(item)
        size += item_size
    if part:
        yield part


def encode_result(result: Result) -> bytes:
    """Return *result* as MessagePack."""
    return _ENCODER.encode(result)


def decode_result(data: bytes) -> Result:
    """Return the result in *data*."""
    return _RESULT.decode(data)
