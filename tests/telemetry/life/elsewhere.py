"""Metrics of our agent whose value is held against something elsewhere, or nowhere: two tables by metric."""

from telemetry.catalogue import (
    Metric,
    acl,
    broker,
    client,
    conditions,
    discovery,
    exporter,
    fsm,
    job,
    memberlist,
    metrics_of,
    outrider,
    raft,
    rpc,
    runtime,
    serf,
    state,
    tls,
    workload,
)
from tests.telemetry.life.checks import Proven

_READERS = "tests/telemetry/exporting/test_readers.py"
_JOB_READER = "tests/telemetry/exporting/test_job_reader.py"
_SERVING = "tests/telemetry/exporting/test_serving.py"
_CONDITIONS = "tests/telemetry/exporting/test_conditions.py"
_RUNS = "tests/telemetry/exporting/test_runs.py"
_RECORDED = Proven(
    "tests/telemetry/exporting/test_recorded.py::test_a_leader_at_rest_is_understood_whole",
    "from the recorded answers of a real Nomad",
)
_ENDS = Proven(
    "tests/integration/test_tls.py::test_the_ends_of_certificates_are_measured", "against the days it was issued for"
)
_SHOWN = Proven(
    f"{_READERS}::test_an_expired_certificate_is_told_of_and_so_is_a_renewed_one", "against the days it was issued for"
)
_FOUND = Proven(
    "tests/telemetry/scrape/test_discovery.py::test_the_targets_stay_when_the_cluster_is_gone",
    "after one good round and one that failed 60 s later",
)
_SATURATION = Proven(
    "tests/agent/consensus/test_pysyncobj_replicator.py::test_saturation_is_the_share_of_a_second",
    "against the clock that the test moves",
)
_CSI = Proven(f"{_READERS}::test_a_csi_plugin_that_fails_is_told_with_its_volumes", "against the lists of the test")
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

PROVEN: dict[Metric, Proven] = {
    **dict.fromkeys(
        (*OF_ACLS, outrider.ACL_REPLICATION_AGE_SECONDS),
        Proven(
            "tests/sim/test_regions_world.py::test_calls_and_the_age_of_the_copy_are_exported",
            "against the calls and the cut that the test makes",
        ),
    ),
    **dict.fromkeys(
        metrics_of("consul").values(),
        Proven(
            "tests/consul/test_cluster.py::test_the_cluster_outlives_consul",
            "against what Consul lists, and while it is down",
        ),
    ),
    **dict.fromkeys(
        metrics_of("vault").values(),
        Proven("tests/vault/test_vault.py::test_tasks_outlive_vault", "while Vault is sealed, and after a revocation"),
    ),
    **dict.fromkeys(
        OF_RECORDS,
        Proven(
            "tests/sim/test_deployments.py::test_calls_about_records_are_counted",
            "against the calls that the test makes",
        ),
    ),
    **dict.fromkeys(
        OF_FAMILIES,
        Proven(
            "tests/telemetry/test_families.py::test_each_request_is_counted_once_under_nomads_name",
            "against the requests and jobs of that file's tests",
        ),
    ),
    client.ALLOCS_OOM_KILLED: Proven(
        "tests/jobs/test_commands.py::test_a_task_that_runs_out_of_memory_is_counted_by_its_client",
        "against the one kill of its task",
    ),
    client.ALLOCS_MEMORY_USAGE: Proven(
        "tests/jobs/test_commands.py::test_an_isolated_task_is_measured", "against the limit of its task"
    ),
    **dict.fromkeys(
        metrics_of("workload").values(),
        Proven(
            "tests/telemetry/exporting/test_workload.py::test_a_bad_day_has_every_series_and_no_group_more_than_promised",
            "against the events that the test tells of",
        ),
    ),
    # The bad day lacks these series, so their entries replace the one above.
    **dict.fromkeys(
        (workload.NAMESPACE_SEEN, workload.BLIND),
        Proven(
            f"{_JOB_READER}::test_what_cannot_be_read_is_said_until_it_can", "of a server that refuses and then answers"
        ),
    ),
    **dict.fromkeys(
        metrics_of("verdicts").values(),
        Proven(
            "tests/telemetry/exporting/test_verdicts.py::test_verdicts_follow_a_random_history",
            "against the faults that the test draws",
        ),
    ),
    **dict.fromkeys(
        (conditions.BROKER_PAUSED, conditions.KEYRING_BROKEN),
        Proven(f"{_CONDITIONS}::test_a_paused_broker_and_a_missing_key_are_exported", "against the servers' answers"),
    ),
    conditions.DRIVER_UNHEALTHY: Proven(
        f"{_CONDITIONS}::test_only_a_broken_driver_of_a_client_in_service_counts", "against the list of the test"
    ),
    conditions.DRAIN_ALLOCATIONS: Proven(
        f"{_CONDITIONS}::test_a_drain_names_the_allocations_that_are_left", "against the list of the test"
    ),
    workload.WITHOUT_SECRETS: Proven(
        f"{_CONDITIONS}::test_a_job_is_without_secrets_until_its_task_runs", "against the task events of a real Nomad"
    ),
    **dict.fromkeys(
        (conditions.TEST_JOB_FAILED_STEP, conditions.TEST_JOB_DENIED),
        Proven(
            "tests/telemetry/exporting/test_synthetic_job.py::test_a_run_reports_its_failed_step_and_leaves_no_job",
            "against the step at which the test stops the run",
        ),
    ),
    workload.NAME: Proven(
        "tests/telemetry/exporting/test_workload.py::test_a_name_is_exported_while_it_differs_from_the_id",
        "against the name that the job was registered with",
    ),
    workload.HISTORY_FAILING: Proven(
        "tests/why/test_history.py::test_a_full_disk_is_reported_and_loses_nothing", "of a file that cannot grow"
    ),
    workload.PARTIAL: Proven(
        f"{_JOB_READER}::test_a_token_for_some_namespaces_watches_those_and_says_so",
        "against the namespaces that the token allows",
    ),
    **dict.fromkeys(
        (workload.SERVICES_UNWATCHED, workload.SERVICE_UNWATCHED),
        Proven(
            f"{_JOB_READER}::test_checks_that_cannot_be_read_are_said_and_page_nobody",
            "of one service whose checks cannot be read",
        ),
    ),
    workload.CHECKS_ROUND_SECONDS: Proven(
        f"{_JOB_READER}::test_checks_are_read_at_the_stated_rate_and_once_for_a_healthy_group",
        "against the groups and the rate of reads",
    ),
    workload.UNKNOWN: Proven(
        f"{_SERVING}::test_an_allocation_on_a_disconnected_client_is_unknown",
        "of one allocation on a disconnected client",
    ),
    workload.SIDECARS_DOWN: Proven(
        f"{_SERVING}::test_a_dead_sidecar_is_named_and_pages_nobody", "of the sidecar that the test crashes"
    ),
    workload.SERVICE_FAILING: Proven(
        f"{_SERVING}::test_a_service_whose_checks_never_passed_is_a_warning", "of a check that never passes"
    ),
    workload.UNPLACED: Proven(
        f"{_SERVING}::test_a_job_that_cannot_be_placed_has_nomads_reason", "against an evaluation that places nothing"
    ),
    **dict.fromkeys(
        (workload.RUN_START, workload.RUN_SECONDS, workload.RUN_DURATION),
        Proven(f"{_RUNS}::test_a_failure_that_nomad_retries_is_no_failed_run", "against the times of one run"),
    ),
    **dict.fromkeys(
        (workload.RUN_USUAL, workload.BLOCKED_SECONDS),
        Proven(
            f"{_RUNS}::test_runs_that_take_longer_than_the_period_block_only_briefly",
            "against three runs of known length",
        ),
    ),
    workload.RUN_WAITING_SECONDS: Proven(
        f"{_RUNS}::test_a_first_run_without_a_client_waits_with_nomads_reason", "against the time of the submission"
    ),
    exporter.DIFFERENCES_TOTAL: Proven(
        f"{_JOB_READER}::test_a_change_that_the_stream_lost_is_found_and_counted",
        "against the one change that the stream lost",
    ),
    raft.THREAD_MAIN_SATURATION: _SATURATION,
    raft.THREAD_FSM_SATURATION: _SATURATION,
    runtime.GC_PAUSE_NS: Proven(
        "tests/telemetry/metrics/test_process.py::test_a_pause_is_measured_without_touching_the_registry",
        "against the clock that the test moves",
    ),
    tls.CERT_EXPIRATION_SECONDS: _ENDS,
    tls.CA_EXPIRATION_SECONDS: _ENDS,
    exporter.CERT_EXPIRATION_SECONDS: _SHOWN,
    exporter.CA_EXPIRATION_SECONDS: _SHOWN,
    discovery.TARGETS: _FOUND,
    discovery.LIST_AGE_SECONDS: _FOUND,
    discovery.ROUNDS_FAILED_TOTAL: _FOUND,
    exporter.JOBS: _RECORDED,
    exporter.DEPLOYMENTS: _RECORDED,
    exporter.EVALUATIONS: _RECORDED,
    exporter.MEMBERS: _RECORDED,
    exporter.AUTOPILOT_MEMBER: _RECORDED,
    exporter.CSI_MISSING: _CSI,
    exporter.CSI_VOLUMES_UNSCHEDULABLE: _CSI,
    exporter.AGE_SECONDS: Proven(
        f"{_READERS}::test_ages_grow_from_the_last_success", "against the clock that the test moves"
    ),
    exporter.SOURCE_AGE_SECONDS: Proven(
        f"{_READERS}::test_a_list_that_did_not_change_is_not_read_again", "against the clock that the test moves"
    ),
    exporter.SOURCE_DENIED: Proven(
        f"{_READERS}::test_what_the_token_does_not_allow_is_said_once", "of servers that deny one source"
    ),
    exporter.READS_TOTAL: Proven(
        f"{_READERS}::test_a_reader_that_was_told_to_end_takes_nothing_down", "against the reads that the test made"
    ),
    exporter.READ_FAILURES_TOTAL: Proven(
        f"{_READERS}::test_a_malformed_answer_is_a_failure_of_that_source_alone", "against the answers that were bad"
    ),
}
"""Held against something by another test."""

UNCHECKED: dict[Metric, str] = {
    **dict.fromkeys(
        (memberlist.SIZE_LOCAL, memberlist.TCP_SENT),
        "how gossip works inside, which shows nowhere else",
    ),
    **dict.fromkeys(
        (memberlist.DEGRADED_PROBE, serf.MSGS_SENT, serf.MSGS_RECEIVED),
        "news of gossip, of which only what is new to a member is told",
    ),
    **dict.fromkeys(
        (memberlist.QUEUE_BROADCASTS, serf.QUEUE_INTENT),
        "nearly always 0, as news leave within a second",
    ),
    broker.TOTAL_CANCELABLE: "0 by construction: what is superseded is cancelled with the acknowledgement",
    broker.BLOCKED_TOTAL_QUOTA_LIMIT: "0 by construction: there are no quotas",
    outrider.QUEUE_CAPACITY: "a constant of the program, to which nothing outside it is equal",
    rpc.RPC_EVENT_READ: "how often a stream is asked for more depends on what happens meanwhile",
    runtime.FREE_COUNT: "the collector's own count of what it freed, which nothing else keeps",
}
"""Why nothing is known that the value could be held against."""
