"""All remote procedures of the servers: name, request, response, and who may answer.

The names are Nomad's (`Node.Register`, `Job.Register`, `Eval.Dequeue` …). The HTTP API, clients and forwarding servers
all use these.
"""

from typing import Any

from agent.model.alloc import Allocation, AllocStub
from agent.model.autopilot import AutopilotConfig
from agent.model.base import AllocID, EvalID, JobID, Model, NodeID
from agent.model.evaluation import Evaluation
from agent.model.job import Job, JobSummary
from agent.model.node import DrainSpec, Node, NodeEvent, NodeStub
from agent.model.plan import Plan, PlanResult
from agent.model.records import HostVolume, JobSource
from agent.rpc.base import Access as Access  # noqa: PLC0414 - exported
from agent.rpc.base import Method as Method  # noqa: PLC0414 - exported
from agent.rpc.base import Request as Request  # noqa: PLC0414 - exported
from agent.rpc.base import Response as Response  # noqa: PLC0414 - exported

# --- Node -------------------------------------------------------------------------------------------------------


class NodeRegisterRequest(Request, frozen=True, kw_only=True):
    """A client's identity and resources."""

    node: Node


class NodeUpdateStatusRequest(Request, frozen=True, kw_only=True):
    """A heartbeat (status "ready"), or a change of status."""

    node_id: NodeID
    status: str
    event: NodeEvent | None = None


class NodeUpdateResponse(Response, frozen=True, kw_only=True):
    """How long the client may stay silent, and the servers it may ask next; addresses are host:port of gRPC."""

    heartbeat_ttl_seconds: float = 0.0
    servers: list[str] = []
    leader_rpc_addr: str = ""
    eval_ids: list[EvalID] = []
    scheduling_eligibility: str = ""
    """Tells the client its eligibility as the servers store it; empty for an unknown node."""


class NodeUpdateEligibilityRequest(Request, frozen=True, kw_only=True):
    """An operator says whether new work may be placed on a client: "eligible" or "ineligible"."""

    node_id: NodeID
    eligibility: str


class NodeEligibilityUpdateResponse(Response, frozen=True, kw_only=True):
    """The evaluations created because the client became eligible. Index 0 means that nothing changed."""

    eval_ids: list[EvalID] = []
    eval_create_index: int = 0


class NodeUpdateDrainRequest(Request, frozen=True, kw_only=True):
    """An operator drains a client, or without `spec` ends its drain; `mark_eligible` then lets new work onto it."""

    node_id: NodeID
    spec: DrainSpec | None = None
    mark_eligible: bool = False
    meta: dict[str, str] | None = None


class NodeDrainUpdateResponse(Response, frozen=True, kw_only=True):
    """The index at which the node changed, and the evaluations that it got if it became eligible."""

    node_modify_index: int = 0
    eval_ids: list[EvalID] = []
    eval_create_index: int = 0


class NodeSpecificRequest(Request, frozen=True, kw_only=True):
    """A query for one node. If `to_reach` is set (an allocation id or "agent"), only the address is needed."""

    node_id: NodeID
    to_reach: str = ""


class NodeResponse(Response, frozen=True, kw_only=True):
    """One node, or None when there is none."""

    node: Node | None = None


class NodeListRequest(Request, frozen=True, kw_only=True):
    """A query for the node list, optionally with each node's resources."""

    resources: bool = False
    os: bool = False


class NodeListResponse(Response, frozen=True, kw_only=True):
    """Nodes, by id."""

    nodes: list[NodeStub] = []


class NodeClientAllocsResponse(Response, frozen=True, kw_only=True):
    """The allocations of a node with their `alloc_modify_index`: the client fetches those that changed."""

    allocs: dict[AllocID, int] = {}
    volumes: list[HostVolume] = []


class AllocUpdateRequest(Request, frozen=True, kw_only=True):
    """A client reports allocation updates; only the client's fields are read."""

    allocs: list[Allocation]


NODE_REGISTER = Method("Node.Register", NodeRegisterRequest, NodeUpdateResponse, Access.WRITE)
NODE_UPDATE_STATUS = Method("Node.UpdateStatus", NodeUpdateStatusRequest, NodeUpdateResponse, Access.WRITE)
NODE_UPDATE_ELIGIBILITY = Method(
    "Node.UpdateEligibility", NodeUpdateEligibilityRequest, NodeEligibilityUpdateResponse, Access.WRITE
)
NODE_UPDATE_DRAIN = Method("Node.UpdateDrain", NodeUpdateDrainRequest, NodeDrainUpdateResponse, Access.WRITE)
NODE_UPDATE_ALLOC = Method("Node.UpdateAlloc", AllocUpdateRequest, Response, Access.WRITE)
NODE_GET_NODE = Method("Node.GetNode", NodeSpecificRequest, NodeResponse, Access.READ)
NODE_LIST = Method("Node.List", NodeListRequest, NodeListResponse, Access.READ)
NODE_GET_CLIENT_ALLOCS = Method("Node.GetClientAllocs", NodeSpecificRequest, NodeClientAllocsResponse, Access.READ)

# --- Alloc ------------------------------------------------------------------------------------------------------


class AllocSpecificRequest(Request, frozen=True, kw_only=True):
    """A query for one allocation. With `to_reach`, only its namespace and node are needed."""

    alloc_id: AllocID
    to_reach: bool = False


class AllocsGetRequest(Request, frozen=True, kw_only=True):
    """A query for several allocations."""

    alloc_ids: list[AllocID]


class AllocResponse(Response, frozen=True, kw_only=True):
    """One allocation, or None when there is none."""

    alloc: Allocation | None = None


class AllocsResponse(Response, frozen=True, kw_only=True):
    """Whole allocations."""

    allocs: list[Allocation] = []


class AllocListResponse(Response, frozen=True, kw_only=True):
    """Allocations as a list shows them, newest first."""

    allocs: list[AllocStub] = []


ALLOC_GET_ALLOC = Method("Alloc.GetAlloc", AllocSpecificRequest, AllocResponse, Access.READ)
ALLOC_GET_ALLOCS = Method("Alloc.GetAllocs", AllocsGetRequest, AllocsResponse, Access.READ)
ALLOC_LIST = Method("Alloc.List", Request, AllocListResponse, Access.READ)
NODE_GET_ALLOCS = Method("Node.GetAllocs", NodeSpecificRequest, AllocsResponse, Access.READ)

# --- Job --------------------------------------------------------------------------------------------------------


class JobRegisterRequest(Request, frozen=True, kw_only=True):
    """A job to create or change. With `enforce_index` only if its modify index is `job_modify_index`."""

    job: Job
    enforce_index: bool = False
    job_modify_index: int = 0
    source_bytes: int = 0
    """The size of the job file and the variables that were posted with it."""
    preserve_counts: bool = False
    preserve_resources: bool = False
    eval_priority: int = 0
    """0 for the job's priority."""
    source: JobSource | None = None


class JobRegisterResponse(Response, frozen=True, kw_only=True):
    """The evaluation that will place the job."""

    eval_id: str = ""
    eval_create_index: int = 0
    job_modify_index: int = 0
    warnings: str = ""


class JobDeregisterRequest(Request, frozen=True, kw_only=True):
    """A job to stop, or to remove with `purge`."""

    job_id: JobID
    purge: bool = False
    eval_priority: int = 0


class JobSpecificRequest(Request, frozen=True, kw_only=True):
    """A query for one job. `all` includes the leftovers of a purged job with the same name."""

    job_id: JobID
    all: bool = False


class JobResponse(Response, frozen=True, kw_only=True):
    """One job, or None when there is none."""

    job: Job | None = None


class JobWithSummary(Model, frozen=True):
    """A job and the counts of its allocations."""

    job: Job
    summary: JobSummary | None = None


class JobListResponse(Response, frozen=True, kw_only=True):
    """Jobs with their summaries, by id."""

    jobs: list[JobWithSummary] = []


class JobSummaryResponse(Response, frozen=True, kw_only=True):
    """Counts of a job's allocations, or None when there is no such job."""

    summary: JobSummary | None = None


class EvalListResponse(Response, frozen=True, kw_only=True):
    """Evaluations, newest first."""

    evals: list[Evaluation] = []


class JobVersionsResponse(Response, frozen=True, kw_only=True):
    """The kept versions of a job, newest first; none when there is no such job."""

    versions: list[Job] = []


class JobValidateRequest(Request, frozen=True, kw_only=True):
    """A job to validate without registering it."""

    job: Job


class JobValidateResponse(Response, frozen=True, kw_only=True):
    """The validation error, empty for a valid job. `warnings` lists the parts that have no effect."""

    problem: str = ""
    warnings: str = ""


class TaskGroupScale(Model, frozen=True):
    """A task group's desired count, and the counts of its non-terminal allocations by state."""

    desired: int
    placed: int = 0
    running: int = 0
    healthy: int = 0
    unhealthy: int = 0


class JobScaleStatusResponse(Response, frozen=True, kw_only=True):
    """A job and its task groups by name; the job is None if it does not exist."""

    job: Job | None = None
    groups: dict[str, TaskGroupScale] = {}


JOB_GET_JOB_VERSIONS = Method("Job.GetJobVersions", JobSpecificRequest, JobVersionsResponse, Access.READ)
JOB_VALIDATE = Method("Job.Validate", JobValidateRequest, JobValidateResponse, Access.READ)
JOB_SCALE_STATUS = Method("Job.ScaleStatus", JobSpecificRequest, JobScaleStatusResponse, Access.READ)
JOB_REGISTER = Method("Job.Register", JobRegisterRequest, JobRegisterResponse, Access.WRITE)
JOB_DEREGISTER = Method("Job.Deregister", JobDeregisterRequest, JobRegisterResponse, Access.WRITE)
JOB_GET_JOB = Method("Job.GetJob", JobSpecificRequest, JobResponse, Access.READ)
JOB_LIST = Method("Job.List", Request, JobListResponse, Access.READ)
JOB_SUMMARY = Method("Job.Summary", JobSpecificRequest, JobSummaryResponse, Access.READ)
JOB_ALLOCATIONS = Method("Job.Allocations", JobSpecificRequest, AllocListResponse, Access.READ)
JOB_EVALUATIONS = Method("Job.Evaluations", JobSpecificRequest, EvalListResponse, Access.READ)

# --- Eval and Plan ----------------------------------------------------------------------------------------------


class EvalSpecificRequest(Request, frozen=True, kw_only=True):
    """A query for one evaluation."""

    eval_id: EvalID


class EvalResponse(Response, frozen=True, kw_only=True):
    """One evaluation, or None when there is none."""

    eval: Evaluation | None = None


class EvalDequeueRequest(Request, frozen=True, kw_only=True):
    """A worker asks for work, for one of *schedulers*, and waits up to `timeout_seconds` for it."""

    schedulers: list[str]
    timeout_seconds: float = 0.5


class EvalDequeueResponse(Response, frozen=True, kw_only=True):
    """Work and the token that goes with it; None when there was none in time."""

    eval: Evaluation | None = None
    token: str = ""
    wait_index: int = 0
    """The index that the scheduler's state must reach before it starts."""
    backlog: int = 0
    """How many more evaluations are ready for the same schedulers."""


class EvalAckRequest(Request, frozen=True, kw_only=True):
    """The work is done (Eval.Ack) or must be given to another (Eval.Nack)."""

    eval_id: EvalID
    token: str


class EvalUpdateRequest(Request, frozen=True, kw_only=True):
    """Evaluations to write, under the token of the evaluation that the worker holds."""

    evals: list[Evaluation]
    eval_token: str


class PlanSubmitRequest(Request, frozen=True, kw_only=True):
    """A plan to check and commit."""

    plan: Plan


class PlanSubmitResponse(Response, frozen=True, kw_only=True):
    """The part of a plan that was committed."""

    result: PlanResult


class CountResponse(Response, frozen=True, kw_only=True):
    count: int = 0


EVAL_COUNT = Method("Eval.Count", Request, CountResponse, Access.READ)
EVAL_ALLOCATIONS = Method("Eval.Allocations", EvalSpecificRequest, AllocListResponse, Access.READ)
EVAL_GET_EVAL = Method("Eval.GetEval", EvalSpecificRequest, EvalResponse, Access.READ)
EVAL_LIST = Method("Eval.List", Request, EvalListResponse, Access.READ)
EVAL_DEQUEUE = Method("Eval.Dequeue", EvalDequeueRequest, EvalDequeueResponse, Access.LEADER_LOCAL)
EVAL_ACK = Method("Eval.Ack", EvalAckRequest, Response, Access.LEADER_LOCAL)
EVAL_NACK = Method("Eval.Nack", EvalAckRequest, Response, Access.LEADER_LOCAL)
EVAL_UPDATE = Method("Eval.Update", EvalUpdateRequest, Response, Access.WRITE)
EVAL_CREATE = Method("Eval.Create", EvalUpdateRequest, Response, Access.WRITE)
EVAL_REBLOCK = Method("Eval.Reblock", EvalUpdateRequest, Response, Access.WRITE)
PLAN_SUBMIT = Method("Plan.Submit", PlanSubmitRequest, PlanSubmitResponse, Access.LEADER_LOCAL)

# --- Status and Operator ----------------------------------------------------------------------------------------


class StatusLeaderResponse(Response, frozen=True, kw_only=True):
    """The leader's gRPC address, empty when none is known."""

    leader: str = ""


class StatusPeersResponse(Response, frozen=True, kw_only=True):
    """The gRPC addresses of the servers in the Raft configuration."""

    peers: list[str] = []
    raft_address: str = ""  # of the server that answers


class RaftServer(Model, frozen=True):
    """A server in the Raft configuration. Source: `GET /v1/operator/raft/configuration`."""

    id: str
    node: str
    address: str
    leader: bool
    voter: bool
    raft_protocol: str = "3"


class RaftConfigurationResponse(Response, frozen=True, kw_only=True):
    """The Raft configuration."""

    servers: list[RaftServer] = []


class ServerHealth(Model, frozen=True):
    """What autopilot thinks of a server; `last_contact` is a Go duration, `stable_since` RFC 3339."""

    id: str
    name: str
    address: str
    serf_status: str
    version: str
    leader: bool
    last_contact: str
    last_term: int
    last_index: int
    healthy: bool
    voter: bool
    stable_since: str


class AutopilotHealthResponse(Response, frozen=True, kw_only=True):
    """Health of all servers. Source: `GET /v1/operator/autopilot/health`."""

    healthy: bool = False
    failure_tolerance: int = 0
    leader: str = ""
    voters: list[str] = []
    servers: list[ServerHealth] = []


class MembersResponse(Response, frozen=True, kw_only=True):
    """Servers as `GET /v1/agent/members` shows them: one dictionary in Nomad's shape each."""

    members: list[dict[str, Any]] = []


class SnapshotSaveRequest(Request, frozen=True, kw_only=True):
    """Requests a new snapshot or, with `snapshot_id`, the bytes of an existing one from `offset` on."""

    snapshot_id: str = ""
    offset: int = 0


class SnapshotSaveResponse(Response, frozen=True, kw_only=True):
    """A part of a snapshot's file. `size_bytes` and `sha256` (hexadecimal) are of the whole file."""

    snapshot_id: str = ""
    size_bytes: int = 0
    sha256: str = ""
    data: bytes = b""


class SnapshotStageRequest(Request, frozen=True, kw_only=True):
    """Stages one chunk of a compressed state for a restore, at `offset` of `packed_bytes` in total."""

    restore_id: str
    packed_bytes: int
    state_bytes: int
    offset: int
    data: bytes


class SnapshotRestoreRequest(Request, frozen=True, kw_only=True):
    """Restores the state from the chunks staged under `restore_id`."""

    restore_id: str


class RaftTransferRequest(Request, frozen=True, kw_only=True):
    """Transfers leadership to the server with this id or gRPC address. Only one of the two is set."""

    peer_id: str = ""
    peer_address: str = ""


class RaftTransferResponse(Response, frozen=True, kw_only=True):
    """The id and gRPC address of the old and the new leader; equal if no transfer was needed."""

    from_id: str
    from_address: str
    to_id: str
    to_address: str


STATUS_PING = Method("Status.Ping", Request, Response, Access.LOCAL)
STATUS_ABSENT = Method("Status.Absent", Request, Response, Access.READ)
"""Returns only the freshness fields, for resources that this version does not store. A blocking query always times
out."""
STATUS_LEADER = Method("Status.Leader", Request, StatusLeaderResponse, Access.READ)


class RaftPeerRequest(Request, frozen=True, kw_only=True):
    """An operator removes a server from the Raft configuration, named by its id or by its address."""

    id: str = ""
    address: str = ""


class AutopilotConfigResponse(Response, frozen=True, kw_only=True):
    """The settings of autopilot."""

    config: AutopilotConfig = AutopilotConfig()


class AutopilotSetConfigRequest(Request, frozen=True, kw_only=True):
    """An operator changes autopilot; with `check_index` only if that is the settings' modify index."""

    config: AutopilotConfig
    check_index: int | None = None


class AutopilotSetConfigResponse(Response, frozen=True, kw_only=True):
    """`updated` is False if the check index did not match."""

    updated: bool = True


STATUS_PEERS = Method("Status.Peers", Request, StatusPeersResponse, Access.READ)
STATUS_MEMBERS = Method("Status.Members", Request, MembersResponse, Access.LOCAL)
OPERATOR_RAFT_CONFIGURATION = Method("Operator.RaftGetConfiguration", Request, RaftConfigurationResponse, Access.READ)
OPERATOR_RAFT_REMOVE_PEER = Method("Operator.RaftRemovePeer", RaftPeerRequest, Response, Access.WRITE)
OPERATOR_AUTOPILOT_CONFIG = Method("Operator.AutopilotGetConfiguration", Request, AutopilotConfigResponse, Access.READ)
OPERATOR_AUTOPILOT_SET_CONFIG = Method(
    "Operator.AutopilotSetConfiguration", AutopilotSetConfigRequest, AutopilotSetConfigResponse, Access.WRITE
)
OPERATOR_SERVER_HEALTH = Method("Operator.ServerHealth", Request, AutopilotHealthResponse, Access.READ)
OPERATOR_RAFT_TRANSFER = Method(
    "Operator.TransferLeadershipToPeer", RaftTransferRequest, RaftTransferResponse, Access.WRITE
)
OPERATOR_SNAPSHOT_SAVE = Method("Operator.SnapshotSave", SnapshotSaveRequest, SnapshotSaveResponse, Access.READ)
OPERATOR_SNAPSHOT_STAGE = Method("Operator.SnapshotStage", SnapshotStageRequest, Response, Access.WRITE)
OPERATOR_SNAPSHOT_RESTORE = Method("Operator.SnapshotRestore", SnapshotRestoreRequest, Response, Access.WRITE)

# --- What there is, by name -------------------------------------------------------------------------------------


class SearchRequest(Request, frozen=True, kw_only=True):
    """A prefix search in one of `agent.endpoints.search.CONTEXTS`, or in every context with "all"."""

    context: str = "all"


class SearchResponse(Response, frozen=True, kw_only=True):
    """Ids by context, and whether each list was truncated."""

    matches: dict[str, list[str]] = {}
    truncations: dict[str, bool] = {}


SEARCH_PREFIX = Method("Search.PrefixSearch", SearchRequest, SearchResponse, Access.READ)

METHODS: dict[str, Method[Any, Any]] = {
    value.name: value for value in list(globals().values()) if isinstance(value, Method)
}
"""All methods by name."""

SERVER_ONLY = frozenset(
    method.name
    for method in (
        EVAL_DEQUEUE, EVAL_ACK, EVAL_NACK, EVAL_UPDATE, EVAL_CREATE, EVAL_REBLOCK, PLAN_SUBMIT,
        OPERATOR_SNAPSHOT_SAVE, OPERATOR_SNAPSHOT_STAGE, OPERATOR_SNAPSHOT_RESTORE,
    )
)  # fmt: skip
"""Calls for scheduling workers, and for the whole state with every node's secret. Clients may not use them.

Source: Nomad, AuthenticateServerOnly; there, a snapshot needs a management token."""
