"""The step of the life in which each name that our agent, exporter or discovery exports is seen.

A step is named that brings the name about, so that it is there on a slow machine, too; it may have been there before.
"""

from telemetry.catalogue import (
    CATALOGUE,
    Metric,
    Presence,
    Role,
    acl,
    client,
    conditions,
    exporter,
    fsm,
    job,
    metrics_of,
    rpc,
    state,
    tls,
)

AFTER_EVENTS: dict[str, tuple[str, ...]] = {
    "start": (
        "nomad_serf_snapshot_appendLine",
        "nomad_nomad_rpc_raft_handoff",
        "nomad_client_unallocated_network",
        "nomad_memberlist_gossip",
        "nomad_memberlist_msg_alive",
        "nomad_memberlist_node_instances",
        "nomad_memberlist_probeNode",
        "nomad_memberlist_pushPullNode",
        "nomad_memberlist_size_local",
        "nomad_memberlist_tcp_accept",
        "nomad_memberlist_tcp_connect",
        "nomad_memberlist_tcp_sent",
        "nomad_memberlist_udp_received",
        "nomad_memberlist_udp_sent",
        "nomad_nomad_alloc_list",
        "nomad_nomad_client_get_client_allocs",
        "nomad_nomad_client_list",
        "nomad_nomad_client_update_status",
        "nomad_nomad_eval_dequeue",
        "nomad_nomad_eval_list",
        "nomad_nomad_rpc_eval_write",
        "nomad_nomad_rpc_node_list",
        "nomad_nomad_rpc_node_write",
        "nomad_nomad_rpc_query",
        "nomad_nomad_rpc_request",
        "nomad_nomad_worker_dequeue_eval",
        "nomad_raft_apply",
        "nomad_raft_fsm_apply",
        "nomad_raft_fsm_enqueue",
        "nomad_raft_thread_fsm_saturation",
        "nomad_runtime_gc_pause_ns",
        "nomad_serf_member_join",
    ),
    "jobs": (
        "nomad_client_alloc_hook_prerun_elapsed",
        "nomad_client_alloc_hook_prerun_success",
        "nomad_client_task_hook_prestart_elapsed",
        "nomad_client_task_hook_prestart_success",
        "nomad_nomad_plan_wait_for_index",
        "nomad_client_allocs_complete",
        "nomad_client_allocs_failed",
        "nomad_client_allocs_restart",
        "nomad_client_allocs_running",
        "nomad_memberlist_queue_broadcasts",
        "nomad_nomad_alloc_get_allocs",
        "nomad_nomad_blocked_evals_cpu",
        "nomad_nomad_blocked_evals_job_cpu",
        "nomad_nomad_blocked_evals_job_memory",
        "nomad_nomad_blocked_evals_memory",
        "nomad_nomad_broker_batch_ready",
        "nomad_nomad_broker_batch_unacked",
        "nomad_nomad_broker_process_time",
        "nomad_nomad_broker_response_time",
        "nomad_nomad_broker_service_ready",
        "nomad_nomad_broker_service_unacked",
        "nomad_nomad_broker_sysbatch_ready",
        "nomad_nomad_broker_sysbatch_unacked",
        "nomad_nomad_broker_system_ready",
        "nomad_nomad_broker_system_unacked",
        "nomad_nomad_broker_wait_time",
        "nomad_nomad_client_get_node",
        "nomad_nomad_client_update_alloc",
        "nomad_nomad_eval_ack",
        "nomad_nomad_eval_create",
        "nomad_nomad_eval_reblock",
        "nomad_nomad_eval_update",
        "nomad_nomad_fsm_alloc_client_update",
        "nomad_nomad_fsm_apply_plan_results",
        "nomad_nomad_fsm_register_job",
        "nomad_nomad_fsm_update_eval",
        "nomad_nomad_job_list",
        "nomad_nomad_job_register",
        "nomad_nomad_job_summary_complete",
        "nomad_nomad_job_summary_failed",
        "nomad_nomad_job_summary_lost",
        "nomad_nomad_job_summary_queued",
        "nomad_nomad_job_summary_running",
        "nomad_nomad_job_summary_starting",
        "nomad_nomad_job_summary_unknown",
        "nomad_nomad_plan_apply",
        "nomad_nomad_plan_evaluate",
        "nomad_nomad_plan_submit",
        "nomad_nomad_rpc_alloc_write",
        "nomad_nomad_rpc_plan_write",
        "nomad_nomad_worker_create_eval",
        "nomad_nomad_worker_invoke_scheduler_batch",
        "nomad_nomad_worker_invoke_scheduler_service",
        "nomad_nomad_worker_invoke_scheduler_sysbatch",
        "nomad_nomad_worker_invoke_scheduler_system",
        "nomad_nomad_worker_reblock_eval",
        "nomad_nomad_worker_send_ack",
        "nomad_nomad_worker_submit_plan",
        "nomad_nomad_worker_update_eval",
        "nomad_nomad_worker_wait_for_index",
        "nomad_serf_queue_Intent",
    ),
    "reads": (
        "nomad_client_allocations_stats",
        "nomad_client_file_system_list",
        "nomad_nomad_job_plan",
        "nomad_nomad_eval_count",
        "nomad_nomad_eval_allocations",
        "nomad_nomad_job_get_job_versions",
        "nomad_nomad_job_validate",
        "nomad_nomad_job_scale_status",
        "nomad_nomad_node_pool_list",
        "nomad_nomad_namespace_list_namespace",
        "nomad_nomad_search_prefix_search",
        "nomad_nomad_rpc_node_pool_list",
        "nomad_nomad_rpc_namespace_list",
        "nomad_nomad_rpc_search_list",
        "nomad_nomad_rpc_alloc_list",
        "nomad_nomad_rpc_alloc_read",
        "nomad_nomad_rpc_eval_list",
        "nomad_nomad_rpc_event_read",
        "nomad_nomad_rpc_job_list",
        "nomad_nomad_rpc_node_read",
        "nomad_nomad_rpc_operator_read",
        "nomad_nomad_alloc_get_alloc",
        "nomad_nomad_client_get_allocs",
        "nomad_nomad_eval_get_eval",
        "nomad_nomad_job_allocations",
        "nomad_nomad_job_evaluations",
        "nomad_nomad_job_get_job",
        "nomad_nomad_job_summary_get_job_summary",
        "nomad_nomad_rpc_eval_read",
        "nomad_nomad_rpc_job_read",
        "nomad_nomad_rpc_status_list",
        "nomad_nomad_rpc_status_read",
    ),
    "changes": (
        "nomad_nomad_fsm_autopilot",
        "nomad_nomad_rpc_operator_write",
        "nomad_nomad_client_update_eligibility",
        "nomad_nomad_fsm_deregister_job",
        "nomad_nomad_fsm_node_eligibility_update",
        "nomad_nomad_job_deregister",
        "nomad_nomad_rpc_job_write",
    ),
    "worker": (
        "nomad_nomad_broker_eval_waiting",
        "nomad_nomad_broker__failed_ready",
        "nomad_nomad_broker__failed_unacked",
        "nomad_nomad_eval_nack",
        "nomad_nomad_plan_node_rejected",
    ),
    "drain": (
        "nomad_nomad_client_update_drain",
        "nomad_nomad_fsm_alloc_update_desired_transition",
        "nomad_nomad_fsm_batch_node_drain_update",
        "nomad_nomad_fsm_node_drain_update",
    ),
    "lease": (
        "nomad_nomad_leader_establish_leadership",
        "nomad_nomad_leader_revoke_leadership",
        "nomad_raft_barrier",
        "nomad_raft_candidate_electSelf",
        "nomad_raft_candidate_preElectSelf",
        "nomad_raft_peers",
        "nomad_raft_rpc_requestVote",
        "nomad_raft_state_candidate",
        "nomad_raft_state_follower",
        "nomad_raft_state_leader",
        "nomad_raft_transition_heartbeat_timeout",
        "nomad_raft_transition_leader_lease_timeout",
    ),
    "member-lost": (
        "nomad_memberlist_degraded_probe",
        "nomad_memberlist_health_score",
        "nomad_memberlist_msg_dead",
        "nomad_memberlist_msg_suspect",
        "nomad_serf_member_failed",
        "nomad_serf_member_flap",
    ),
    "client-lost": (
        "nomad_nomad_client_register",
        "nomad_nomad_fsm_node_status_update",
        "nomad_nomad_fsm_register_node",
        "nomad_nomad_heartbeat_invalidate",
    ),
    "leader-lost": (
        "nomad_raft_fsm_lastRestoreDuration",
        "nomad_raft_fsm_restore",
        "nomad_raft_fsm_snapshot",
        "nomad_raft_rpc_installSnapshot",
        "nomad_raft_snapshot_persist",
        "nomad_raft_snapshot_takeSnapshot",
        "nomad_serf_member_update",
    ),
    "leave": (
        "nomad_serf_member_left",
        "nomad_serf_msgs_received",
        "nomad_serf_msgs_sent",
    ),
    "neighbours": ("nomad_nomad_rpc_system_write",),
}
"""The names that are there after an event alone, by the step that brings it about."""

OF_RECORDS = (
    fsm.APPLY_DEPLOYMENT_STATUS_UPDATE, rpc.JOB_DEPLOYMENTS, rpc.JOB_LATEST_DEPLOYMENT, rpc.DEPLOYMENT_GET_DEPLOYMENT,
    rpc.DEPLOYMENT_LIST, rpc.KEYRING_LIST, rpc.SERVICE_REGISTRATION_LIST, rpc.VARIABLES_LIST, rpc.RPC_NAMESPACE_WRITE,
    rpc.RPC_NODE_POOL_WRITE, rpc.SCALING_LIST_POLICIES, rpc.RPC_SCALING_LIST, rpc.RPC_SCALING_READ,
    *(
        metric
        for (endpoint, _), metric in rpc.RATES.items()
        if metric.exported and metric is not rpc.RPC_HOST_VOLUME_READ and endpoint in {"deployment", "host_volume", "keyring", "service_registration", "variables"}
    ),
)  # fmt: skip
OF_FAMILIES = (
    *(each for each in metrics_of("calls").values() if each.exported), acl.CALLS, acl.APPLY, fsm.APPLY_SCHEDULER_CONFIG,
    fsm.APPLY_WRAPPED_ROOT_KEY_UPSERT, rpc.RPC_HOST_VOLUME_READ, rpc.RPC_JOB_SUBMISSION_READ, rpc.RPC_NAMESPACE_READ,
    rpc.RPC_NODE_POOL_READ, rpc.RPC_PERIODIC_WRITE, client.ALLOCATIONS_CHANGE, client.ALLOCATIONS_CHECKS,
    client.CLIENT_STATS_STATS, client.FILE_SYSTEM_READ, client.TASK_HOOK_PRESTART_FAILED, client.ALLOCS_MEMORY_DETAILS,
    job.RESCHEDULE_ATTEMPTED, job.RESCHEDULE_LIMIT, job.RESCHEDULE_WAIT_UNTIL, state.VARIABLES_LOCKS_TTL_TIMER_NUM,
    state.VARIABLES_LOCKS_DELAY_TIMER_NUM,
)  # fmt: skip
OF_ACLS = (rpc.RPC_ACL_LIST, rpc.RPC_ACL_READ, rpc.RPC_ACL_WRITE)

ELSEWHERE = frozenset(
    metric.name
    for module in (tls, exporter)
    for metric in (module.CERT_EXPIRATION_SECONDS, module.CA_EXPIRATION_SECONDS)
) | {
    name
    for metric in (
        *metrics_of("workload").values(),
        *metrics_of("verdicts").values(),
        *metrics_of("consul").values(),
        *metrics_of("vault").values(),
        *OF_ACLS,
        *OF_FAMILIES,
        *OF_RECORDS,
        conditions.DRAIN_ALLOCATIONS,
        conditions.DRIVER_UNHEALTHY,
        conditions.TEST_JOB_DENIED,
        conditions.TEST_JOB_FAILED_STEP,
        exporter.CSI_MISSING,
        exporter.CSI_VOLUMES_UNSCHEDULABLE,
        exporter.CERT_LIFETIME_SECONDS,
        exporter.CREDENTIAL_EXPIRATION_SECONDS,
        exporter.CREDENTIAL_LIFETIME_SECONDS,
        exporter.PEER_UNREACHABLE,
        client.ALLOCS_MEMORY_USAGE,
        client.ALLOCS_OOM_KILLED,
    )
    for name in metric.exported_names
}
"""The cluster of the life has no TLS, ACLs, Consul, CSI, stream of events, variables, isolated tasks or test job, and no
trouble while its only exporter runs. So the life does not look for these names."""


def _step_of(metric: Metric) -> str:
    """Return the step in which a metric is seen that needs no event."""
    if not metric.exporter & Role.AGENT:
        return "neighbours"
    return "jobs" if metric.labelled_by_job else "start"


STEP_OF = {name: step for step, names in AFTER_EVENTS.items() for name in names} | {
    name: _step_of(metric)
    for metric in CATALOGUE
    if metric.present is not Presence.AFTER_FIRST_EVENT
    for name in metric.exported_names
    if name not in ELSEWHERE
}
"""By name, the step by whose end it has been seen."""
