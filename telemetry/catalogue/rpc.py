"""The number and duration of RPCs to servers.

The server that executes an RPC measures its latency; a server that forwards it does not. Blocking queries such as
`Node.GetClientAllocs` and `Eval.Dequeue` include their wait.
"""

from functools import partial

from telemetry.catalogue.metric import Absent, Metric, server_event, server_timer

LATENCIES: dict[str, Metric] = {}
"""The durations of calls, by the name of the call."""

RATES: dict[tuple[str, str], Metric] = {}
"""The numbers of calls, by endpoint and `list`, `read` or `write`."""

_VERBS = {"list": "List requests", "read": "Read requests", "write": "Write requests"}


def _latency(name: str, call: str, absent: Absent | None = None, *, key: str = "") -> Metric:
    meaning = f"Time this server took to handle the RPC {call}."
    source = f"nomad/{call.partition('.')[0].lower()}_endpoint.go"
    metric = LATENCIES[call] = server_timer(name, meaning, source=source, key=key, dots=3, absent=absent)
    return metric


def _request_counter(
    name: str, absent: Absent | None = None, *, further: str = "", source: str = "nomad/rpc_rate_metrics.go"
) -> Metric:
    endpoint, _, verb = name.removeprefix("nomad_nomad_rpc_").rpartition("_")
    meaning = f"{_VERBS[verb]} to the `{endpoint}` endpoint{further}."
    key = f"nomad.nomad.rpc.{endpoint}.{verb}"
    metric = RATES[endpoint, verb] = server_event(
        name, meaning, source=source, key=key, labelled_by_caller=True, absent=absent
    )
    return metric


# The counters in rpc.go count incoming traffic before the caller is identified.
_arrived = partial(server_event, source="nomad/rpc.go")

CLIENT_REGISTER = _latency("nomad_nomad_client_register", "Node.Register")
CLIENT_UPDATE_STATUS = _latency("nomad_nomad_client_update_status", "Node.UpdateStatus")
CLIENT_UPDATE_ALLOC = _latency("nomad_nomad_client_update_alloc", "Node.UpdateAlloc")
CLIENT_UPDATE_ELIGIBILITY = _latency("nomad_nomad_client_update_eligibility", "Node.UpdateEligibility")
CLIENT_UPDATE_DRAIN = _latency("nomad_nomad_client_update_drain", "Node.UpdateDrain")
CLIENT_EMIT_EVENTS = _latency("nomad_nomad_client_emit_events", "Node.EmitEvents", Absent.CALL)
CLIENT_GET_CLIENT_ALLOCS = _latency("nomad_nomad_client_get_client_allocs", "Node.GetClientAllocs")
CLIENT_GET_ALLOCS = _latency("nomad_nomad_client_get_allocs", "Node.GetAllocs")
CLIENT_GET_NODE = _latency("nomad_nomad_client_get_node", "Node.GetNode")
CLIENT_LIST = _latency("nomad_nomad_client_list", "Node.List")
ALLOC_GET_ALLOC = _latency("nomad_nomad_alloc_get_alloc", "Alloc.GetAlloc")
ALLOC_GET_ALLOCS = _latency("nomad_nomad_alloc_get_allocs", "Alloc.GetAllocs")
ALLOC_LIST = _latency("nomad_nomad_alloc_list", "Alloc.List")
EVAL_DEQUEUE = _latency("nomad_nomad_eval_dequeue", "Eval.Dequeue")
EVAL_ACK = _latency("nomad_nomad_eval_ack", "Eval.Ack")
EVAL_NACK = _latency("nomad_nomad_eval_nack", "Eval.Nack")
EVAL_CREATE = _latency("nomad_nomad_eval_create", "Eval.Create")
EVAL_UPDATE = _latency("nomad_nomad_eval_update", "Eval.Update")
EVAL_REBLOCK = _latency("nomad_nomad_eval_reblock", "Eval.Reblock")
EVAL_GET_EVAL = _latency("nomad_nomad_eval_get_eval", "Eval.GetEval")
EVAL_LIST = _latency("nomad_nomad_eval_list", "Eval.List")
EVAL_COUNT = _latency("nomad_nomad_eval_count", "Eval.Count")
EVAL_ALLOCATIONS = _latency("nomad_nomad_eval_allocations", "Eval.Allocations")
JOB_REGISTER = _latency("nomad_nomad_job_register", "Job.Register")
JOB_DEREGISTER = _latency("nomad_nomad_job_deregister", "Job.Deregister")
JOB_GET_JOB = _latency("nomad_nomad_job_get_job", "Job.GetJob")
JOB_LIST = _latency("nomad_nomad_job_list", "Job.List")
JOB_ALLOCATIONS = _latency("nomad_nomad_job_allocations", "Job.Allocations")
JOB_EVALUATIONS = _latency("nomad_nomad_job_evaluations", "Job.Evaluations")
JOB_DEPLOYMENTS = _latency("nomad_nomad_job_deployments", "Job.Deployments")
JOB_LATEST_DEPLOYMENT = _latency("nomad_nomad_job_latest_deployment", "Job.LatestDeployment")
JOB_GET_JOB_VERSIONS = _latency("nomad_nomad_job_get_job_versions", "Job.GetJobVersions")
JOB_PLAN = _latency("nomad_nomad_job_plan", "Job.Plan")
JOB_VALIDATE = _latency("nomad_nomad_job_validate", "Job.Validate")
JOB_SCALE_STATUS = _latency("nomad_nomad_job_scale_status", "Job.ScaleStatus")
JOB_SUMMARY_GET_JOB_SUMMARY = _latency(
    "nomad_nomad_job_summary_get_job_summary", "Job.Summary", key="nomad.nomad.job_summary.get_job_summary"
)
JOBS_STATUSES = _latency("nomad_nomad_jobs_statuses", "Job.Statuses", Absent.CALL)
DEPLOYMENT_GET_DEPLOYMENT = _latency("nomad_nomad_deployment_get_deployment", "Deployment.GetDeployment")
DEPLOYMENT_LIST = _latency("nomad_nomad_deployment_list", "Deployment.List")
CLIENT_ALLOCATIONS_CHECKS = _latency(
    "nomad_nomad_client_allocations_checks",
    "ClientAllocations.Checks",
    Absent.RELAYED,
    key="nomad.nomad.client_allocations.checks",
)
CLIENT_ALLOCATIONS_STATS = _latency(
    "nomad_nomad_client_allocations_stats",
    "ClientAllocations.Stats",
    Absent.RELAYED,
    key="nomad.nomad.client_allocations.stats",
)
CLIENT_STATS_STATS = _latency(
    "nomad_nomad_client_stats_stats", "ClientStats.Stats", Absent.RELAYED, key="nomad.nomad.client_stats.stats"
)
FILE_SYSTEM_LIST = _latency(
    "nomad_nomad_file_system_list", "FileSystem.List", Absent.RELAYED, key="nomad.nomad.file_system.list"
)
KEYRING_GET = _latency("nomad_nomad_keyring_get", "Keyring.Get", Absent.CALL)
KEYRING_LIST = _latency("nomad_nomad_keyring_list", "Keyring.List")
NAMESPACE_LIST_NAMESPACE = _latency("nomad_nomad_namespace_list_namespace", "Namespace.ListNamespaces")
NODE_POOL_LIST = _latency("nomad_nomad_node_pool_list", "NodePool.List", key="nomad.nomad.node_pool.list")
SCALING_LIST_POLICIES = _latency("nomad_nomad_scaling_list_policies", "Scaling.ListPolicies")
SEARCH_PREFIX_SEARCH = _latency("nomad_nomad_search_prefix_search", "Search.PrefixSearch")
SERVICE_REGISTRATION_LIST = _latency(
    "nomad_nomad_service_registration_list",
    "ServiceRegistration.List",
    key="nomad.nomad.service_registration.list",
)
VARIABLES_LIST = _latency("nomad_nomad_variables_list", "Variables.List")

RPC_REQUEST = _arrived("nomad_nomad_rpc_request", "RPCs received over the network.")
RPC_QUERY = _arrived("nomad_nomad_rpc_query", "Reads that this server answered.")
RPC_ACCEPT_CONN = _arrived("nomad_nomad_rpc_accept_conn", "Connections that were accepted.", dots=3, absent=Absent.GRPC)
RPC_RAFT_HANDOFF = _arrived(
    "nomad_nomad_rpc_raft_handoff", "Connections from other servers that were handed to Raft.", dots=3
)

RPC_ACL_LIST = _request_counter("nomad_nomad_rpc_acl_list")
RPC_ACL_READ = _request_counter("nomad_nomad_rpc_acl_read")
RPC_ACL_WRITE = _request_counter("nomad_nomad_rpc_acl_write")
RPC_ALLOC_LIST = _request_counter("nomad_nomad_rpc_alloc_list")
RPC_ALLOC_READ = _request_counter("nomad_nomad_rpc_alloc_read")
RPC_ALLOC_WRITE = _request_counter(
    "nomad_nomad_rpc_alloc_write", further=". It also rises when a client fetches its allocations"
)
RPC_CLIENT_ALLOCATIONS_READ = _request_counter("nomad_nomad_rpc_client_allocations_read", Absent.RELAYED)
RPC_CLIENT_STATS_READ = _request_counter("nomad_nomad_rpc_client_stats_read", Absent.RELAYED)
RPC_DEPLOYMENT_LIST = _request_counter("nomad_nomad_rpc_deployment_list")
RPC_DEPLOYMENT_READ = _request_counter("nomad_nomad_rpc_deployment_read")
RPC_EVAL_LIST = _request_counter("nomad_nomad_rpc_eval_list")
RPC_EVAL_READ = _request_counter("nomad_nomad_rpc_eval_read")
RPC_EVAL_WRITE = _request_counter("nomad_nomad_rpc_eval_write")
RPC_EVENT_READ = _request_counter(
    "nomad_nomad_rpc_event_read",
    further=". Each part of an event stream counts as a request",
    source="nomad/event_endpoint.go",
)
RPC_FILE_SYSTEM_LIST = _request_counter("nomad_nomad_rpc_file_system_list", Absent.RELAYED)
RPC_JOB_LIST = _request_counter("nomad_nomad_rpc_job_list")
RPC_JOB_READ = _request_counter("nomad_nomad_rpc_job_read")
RPC_JOB_WRITE = _request_counter("nomad_nomad_rpc_job_write")
RPC_KEYRING_LIST = _request_counter("nomad_nomad_rpc_keyring_list")
RPC_KEYRING_READ = _request_counter("nomad_nomad_rpc_keyring_read", Absent.CALL)
RPC_NAMESPACE_LIST = _request_counter("nomad_nomad_rpc_namespace_list")
RPC_NODE_LIST = _request_counter("nomad_nomad_rpc_node_list")
RPC_NODE_READ = _request_counter("nomad_nomad_rpc_node_read")
RPC_NODE_WRITE = _request_counter("nomad_nomad_rpc_node_write")
RPC_NODE_POOL_LIST = _request_counter("nomad_nomad_rpc_node_pool_list")
RPC_OPERATOR_READ = _request_counter("nomad_nomad_rpc_operator_read")
RPC_OPERATOR_WRITE = _request_counter(
    "nomad_nomad_rpc_operator_write",
    further=": autopilot, peers, leadership, snapshots",
    source="nomad/operator_endpoint.go",
)
RPC_PLAN_WRITE = _request_counter("nomad_nomad_rpc_plan_write")
RPC_REGION_LIST = _request_counter("nomad_nomad_rpc_region_list", Absent.CALL)
RPC_SCALING_LIST = _request_counter("nomad_nomad_rpc_scaling_list")
RPC_SCALING_READ = _request_counter("nomad_nomad_rpc_scaling_read")
RPC_SEARCH_LIST = _request_counter("nomad_nomad_rpc_search_list")
RPC_SERVICE_REGISTRATION_LIST = _request_counter("nomad_nomad_rpc_service_registration_list")
RPC_STATUS_LIST = _request_counter("nomad_nomad_rpc_status_list")
RPC_STATUS_READ = _request_counter("nomad_nomad_rpc_status_read")
RPC_SYSTEM_WRITE = _request_counter(
    "nomad_nomad_rpc_system_write",
    further=": garbage collections that an operator requested",
    source="nomad/system_endpoint.go",
)
RPC_VARIABLES_LIST = _request_counter("nomad_nomad_rpc_variables_list")
RPC_DEPLOYMENT_WRITE = _request_counter("nomad_nomad_rpc_deployment_write")
RPC_HOST_VOLUME_LIST = _request_counter("nomad_nomad_rpc_host_volume_list")
RPC_HOST_VOLUME_WRITE = _request_counter("nomad_nomad_rpc_host_volume_write")
RPC_KEYRING_WRITE = _request_counter("nomad_nomad_rpc_keyring_write")
RPC_NAMESPACE_WRITE = _request_counter("nomad_nomad_rpc_namespace_write")
RPC_NODE_POOL_WRITE = _request_counter("nomad_nomad_rpc_node_pool_write")
RPC_SERVICE_REGISTRATION_READ = _request_counter("nomad_nomad_rpc_service_registration_read")
RPC_SERVICE_REGISTRATION_WRITE = _request_counter("nomad_nomad_rpc_service_registration_write")
RPC_VARIABLES_READ = _request_counter("nomad_nomad_rpc_variables_read")
RPC_VARIABLES_WRITE = _request_counter("nomad_nomad_rpc_variables_write")
RPC_HOST_VOLUME_READ = _request_counter("nomad_nomad_rpc_host_volume_read")
RPC_JOB_SUBMISSION_READ = _request_counter("nomad_nomad_rpc_job_submission_read")
RPC_NAMESPACE_READ = _request_counter("nomad_nomad_rpc_namespace_read")
RPC_NODE_POOL_READ = _request_counter("nomad_nomad_rpc_node_pool_read")
RPC_PERIODIC_WRITE = _request_counter("nomad_nomad_rpc_periodic_write")
RPC_CLIENT_HOST_VOLUME_WRITE = _request_counter("nomad_nomad_rpc_client_host_volume_write", Absent.CALL)
