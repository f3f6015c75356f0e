"""Which files `make test` leaves to `make test-slow`, so that it takes less than five minutes from a fresh clone.

`tests/conftest.py` marks their tests as slow. Paths are relative to `tests/`.
"""

SAMPLED = {
    "agent/cli": ("test_cli_jobs.py", "test_cli_nodes.py"),
    "agent/client": ("test_alloc_runner.py", "test_heartbeat.py", "test_restarts.py", "test_task_runner.py"),
    "agent/config": ("test_config_load.py", "test_hcl_limits.py", "test_jobspec.py", "test_telemetry_block.py"),
    "agent/consensus": ("test_elections.py", "test_quorum.py", "test_storage.py", "test_wal.py"),
    "agent/gossip": ("test_failure_detection.py", "test_sealing.py", "test_suspicion.py"),
    "agent/http": ("test_http_errors.py", "test_http_reads.py", "test_http_writes.py"),
    "agent/model": ("test_canonical.py", "test_limits.py"),
    "agent/scheduler": ("test_feasible.py", "test_process.py"),
    "agent/state": ("test_fsm.py", "test_maps.py", "test_restore.py"),
    "compose/why": ("test_report.py", "test_why_command.py"),
    "telemetry/recovery": ("test_one_warning.py",),
}
"""Folders of which `make test` runs only these files."""

EXHAUSTIVE = (
    "alert_rules/test_alertmanager.py",
    "alert_rules/test_alertmanager_texts.py",
    "alert_rules/test_back_ends.py",
    "alert_rules/test_groups.py",
    "alert_rules/test_job_notifications.py",
    "alert_rules/test_mixin.py",
    "alert_rules/test_versions.py",
    "compose/check/test_check_command.py",
    "compose/check/test_checks.py",
    "compose/check/test_received.py",
    "compose/delivery/test_acknowledging.py",
    "compose/delivery/test_both_ways.py",
    "compose/delivery/test_fallbacks.py",
    "compose/delivery/test_peers.py",
    "compose/delivery/test_quiet_jobs.py",
    "compose/delivery/test_requests.py",
    "compose/delivery/test_restarts.py",
    "compose/delivery/test_shared_incidents.py",
    "compose/delivery/test_silences.py",
    "compose/delivery/test_unseen_jobs.py",
    "compose/deploy/test_prepare.py",
    "compose/notify/test_answers.py",
    "compose/notify/test_failures.py",
    "compose/notify/test_notifier.py",
    "compose/notify/test_services.py",
    "compose/servers/test_ok_to_stop.py",
    "compose/test_build_mixin.py",
    "compose/test_command_imports.py",
    "compose/test_first_steps.py",
    "compose/test_generate_backends.py",
    "compose/test_local_settings.py",
    "compose/test_merge_alertmanager.py",
    "compose/test_operator_files.py",
    "compose/test_own_checks.py",
    "compose/test_own_files.py",
    "compose/test_owners_files.py",
    "compose/test_python_api.py",
    "compose/test_receiver_warnings.py",
    "compose/test_rule_settings.py",
    "compose/test_runbook_labels.py",
    "compose/test_serve_answers.py",
    "compose/test_serve_clusters.py",
    "compose/test_serve_outage.py",
    "compose/test_serve_pages.py",
    "compose/test_serve_port.py",
    "compose/test_serve_present.py",
    "compose/test_serve_timeline.py",
    "compose/test_serve_week.py",
    "compose/test_team_routes.py",
    "compose/test_telling_apart.py",
    "compose/test_their_texts.py",
    "drill/randomized/test_plan.py",
    "house/test_catalogue_use.py",
    "house/test_manual.py",
    "releases/test_inhibitions.py",
    "releases/test_migrations.py",
    "telemetry/cluster/test_clients.py",
    "telemetry/watching/test_awkward_jobs.py",
    "telemetry/watching/test_culprits.py",
    "telemetry/watching/test_families.py",
    "telemetry/watching/test_incidents.py",
    "telemetry/watching/test_job_reader.py",
    "telemetry/watching/test_named_troubles.py",
    "telemetry/watching/test_planned_restarts.py",
    "telemetry/watching/test_promises.py",
    "telemetry/watching/test_quotes.py",
    "telemetry/watching/test_restarts.py",
    "telemetry/watching/test_same_work.py",
    "telemetry/watching/test_serving.py",
    "telemetry/watching/test_silent_outages.py",
)
"""Files of the other folders that `make test` leaves out. Each takes seconds of CPU time."""


def is_left_out(path: str) -> bool:
    """Return whether `make test` leaves out the test file at *path*."""
    folder, _, name = path.rpartition("/")
    if folder in SAMPLED:
        return name not in SAMPLED[folder]
    return path in EXHAUSTIVE
