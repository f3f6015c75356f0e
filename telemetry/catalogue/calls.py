"""The duration of other RPCs by endpoint, and the time that a server takes to apply their Raft commands.

A word in braces names the RPC or the command. Recorded from Nomad 1.11.3 by `make catalogue`.
"""

from telemetry.catalogue.metric import Absent, Metric, Role, client_timer, server_timer

TIMERS: dict[str, tuple[Metric, str]] = {}
"""Maps each RPC to its metric and expansion. An RPC with several operations has `CALL/VARIANT` keys."""

APPLY_TIMERS: dict[str, tuple[Metric, str]] = {}
"""Maps each Raft command to its metric and expansion."""


def _timed(endpoint: str, calls: dict[str, str]) -> Metric:
    metric = server_timer(
        f"nomad_nomad_{endpoint.replace('.', '_')}_{{}}",
        "Time this server took to handle the RPC in the metric's name.",
        source=f"nomad/{endpoint.partition('.')[0]}_endpoint.go",
        key=f"nomad.nomad.{endpoint}.{{}}",
        expansions=tuple(dict.fromkeys(calls.values())),
    )
    TIMERS.update({call: (metric, word) for call, word in calls.items()})
    return metric


def _applied(subject: str, meaning: str, commands: dict[str, str]) -> Metric:
    words = tuple(commands.values())
    metric = server_timer(f"nomad_nomad_fsm_{subject}{{}}", meaning, source="nomad/fsm.go", dots=3, expansions=words)
    APPLY_TIMERS.update({command: (metric, word) for command, word in commands.items()})
    return metric


ALLOC = _timed("alloc", {
    "Alloc.GetServiceRegistrations": "get_service_registrations", "Alloc.SignIdentities": "sign_identities",
    "Alloc.Stop": "stop",
})  # fmt: skip
CLIENT = _timed("client", {"Node.Deregister": "deregister"})
DEPLOYMENT = _timed("deployment", {
    "Deployment.Allocations": "allocations", "Deployment.Change/fail": "fail", "Deployment.Change/pause": "pause",
    "Deployment.Change/resume": "pause", "Deployment.Change/promote": "promote",
    "Deployment.Change/allocation-health": "set_alloc_health",
})  # fmt: skip
HOST_VOLUME = _timed("host_volume", {
    "HostVolume.Apply/create": "create", "HostVolume.Apply/delete": "delete", "HostVolume.List/one": "get",
    "HostVolume.List": "list",
})  # fmt: skip
JOB = _timed("job", {
    "Job.Dispatch": "dispatch", "Job.Evaluate": "evaluate", "Job.GetJobSubmission": "get_job_submission",
    "Job.GetServiceRegistrations": "get_service_registrations", "Job.Revert": "revert", "Job.Scale": "scale",
    "Job.Stable": "stable",
})  # fmt: skip
KEYRING = _timed(
    "keyring", {"Keyring.Delete": "delete", "Keyring.ListPublic": "list_public", "Keyring.Rotate": "rotate"}
)
NAMESPACE = _timed("namespace", {
    "Namespace.DeleteNamespaces": "delete_namespaces", "Namespace.ListNamespaces/one": "get_namespace",
    "Namespace.UpsertNamespaces": "upsert_namespaces",
})  # fmt: skip
NODE_POOL = _timed("node_pool", {
    "NodePool.DeleteNodePools": "delete_node_pools", "NodePool.List/one": "get_node_pool",
    "NodePool.UpsertNodePools": "upsert_node_pools",
})  # fmt: skip
PERIODIC = _timed("periodic", {"Job.ForcePeriodic": "force"})
SCALING = _timed("scaling", {"Scaling.GetPolicy": "get_policy"})
SEARCH = _timed("search", {"Search.FuzzySearch": "fuzzy_search"})
SERVICE_REGISTRATION = _timed("service_registration", {
    "ServiceRegistration.DeleteByID": "delete_id", "ServiceRegistration.GetService": "get_service",
})  # fmt: skip
VARIABLES = _timed("variables", {"Variables.Read": "read"})
VARIABLES_APPLY = _timed("variables.apply", {
    "Variables.Apply/delete": "delete", "Variables.Apply/lock-acquire": "lock_acquire",
    "Variables.Apply/lock-release": "lock_release", "Variables.Apply/": "set",
})  # fmt: skip

APPLY = _applied("apply_", "Time to apply the Raft command in the metric's name.", {
    "put acl_auth_methods": "acl_auth_method_upsert", "delete acl_auth_methods": "acl_auth_method_delete",
    "put acl_binding_rules": "acl_binding_rule_upsert", "delete acl_binding_rules": "acl_binding_rule_delete",
    "put acl_roles": "acl_role_upsert", "delete acl_roles": "acl_role_delete_by_id",
    "delete acl_policy": "acl_policy_delete", "delete acl_token": "acl_token_delete",
    "deployment_health": "deployment_alloc_health", "deployment_promotion": "deployment_promotion",
    "delete deployment": "deployment_delete", "job_stability": "job_stability",
    "put host_volumes": "host_volume_register", "delete host_volumes": "host_volume_delete",
    "put namespaces": "namespace_upsert", "delete namespaces": "namespace_delete",
    "put node_pools": "node_pool_upsert", "delete node_pools": "node_pool_delete",
    "delete service_registrations": "service_registration_delete_id", "put variables": "sv_operation",
    "delete root_keys": "wrapped_root_key_delete",
})  # fmt: skip
APPLY_TIMERS["delete variables"] = APPLY_TIMERS["put variables"]
REMOVE = _applied("", "Time to apply a Raft command that removes evaluations or clients.", {
    "eval_delete": "delete_eval", "deregister_node": "deregister_node",
})  # fmt: skip

REAP = server_timer(
    "nomad_nomad_{}_reap",
    "Time this server took to delete garbage-collected deployments or evaluations.",
    source="nomad/core_sched.go",
    expansions=("deployment", "eval"),
    absent=Absent.INSIDE,
)
REAP_JOBS = server_timer(
    "nomad_nomad_{}",
    "Time to delete garbage-collected jobs. The `fsm` metric times the Raft command, and the other times the RPC.",
    source="nomad/job_endpoint.go",
    expansions=("fsm_batch_deregister_job", "job_batch_deregister"),
    absent=Absent.INSIDE,
)
WITH_ALLOCATIONS = server_timer(
    "nomad_nomad_{}service_registration_upsert",
    "Time to register services. The `fsm` metric times the Raft command, and the other times the RPC.",
    source="nomad/service_registration_endpoint.go",
    expansions=("", "fsm_apply_"),
    absent=Absent.INSIDE,
)
VOLUME_ON_CLIENT = server_timer(
    "nomad_{}",
    "Duration of a host volume RPC from a server to a client. Outrider's clients watch their volumes instead.",
    exporter=Role.AGENT,
    source="nomad/client_host_volume_endpoint.go",
    expansions=("client_host_volume_create", "nomad_client_host_node_create", "nomad_client_host_volume_delete"),
    absent=Absent.CALL,
)
LEFT_OUT = server_timer(
    "nomad_nomad_{}",
    "Time this server took to remove expired one-time tokens, or to store an event about scaling.",
    source="nomad/fsm.go",
    expansions=("acl_expire_one_time_tokens", "fsm_apply_one_time_token_expire", "fsm_upsert_scaling_event"),
    absent=Absent.OUTSIDE,
)
RESOLVE_TOKEN = client_timer(
    "nomad_client_acl_resolve_token",
    "Time a client took to resolve an ACL token.",
    source="client/acl.go",
    dots=3,
    absent=Absent.INSIDE,
)
