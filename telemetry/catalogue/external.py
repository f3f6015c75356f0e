"""Metrics of Prometheus, Alertmanager and the process collectors that rules and dashboards use.

The listed labels exist in Prometheus 2.42 and 3.5, and in Alertmanager 0.25 and 0.33. If a newer version
adds a label, the Meaning column says so. A test compares the entries with the installed programs.
"""

from functools import partial

from telemetry.catalogue.metric import Absent, Kind, Metric, Presence, Role, Unit

_neighbour = partial(Metric, exporter=Role.FOREIGN, present=Presence.ALWAYS, absent=Absent.NEIGHBOUR)
_prometheus = partial(_neighbour, source="Prometheus")
_untyped = partial(_prometheus, kind=Kind.UNTYPED)
_prometheus_gauge = partial(_prometheus, kind=Kind.GAUGE)
_prometheus_total = partial(_prometheus, kind=Kind.COUNTER, unit=Unit.COUNT)
_group_total = partial(_prometheus_total, labels=("rule_group",))
_of_group = partial(_prometheus_gauge, labels=("rule_group",))
_alertmanager = partial(_neighbour, source="Alertmanager")
_alertmanager_gauge = partial(_alertmanager, kind=Kind.GAUGE)
_alertmanager_total = partial(_alertmanager, kind=Kind.COUNTER, unit=Unit.COUNT)
_clustered = partial(_alertmanager_gauge, unit=Unit.COUNT, present=Presence.WHEN_CONFIGURED)
_notifications = partial(_alertmanager_total, labels=("integration",))
_process = partial(
    Metric,
    exporter=Role.AGENT | Role.EXPORTER | Role.FOREIGN,
    present=Presence.ALWAYS,
    source="prometheus/client_golang process_collector.go",
)
_process_bytes = partial(_process, unit=Unit.BYTES, kind=Kind.GAUGE)
_go = partial(
    Metric,
    exporter=Role.AGENT | Role.FOREIGN,
    present=Presence.ALWAYS,
    source="prometheus/client_golang go_collector.go",
    absent=Absent.GO,
)

# Written by Prometheus for each target or alert.

UP = _untyped("up", "1 when the last scrape of the target succeeded.", Unit.BOOLEAN)
SCRAPE_DURATION_SECONDS = _untyped("scrape_duration_seconds", "How long the last scrape took.", Unit.SECONDS)
SCRAPE_SAMPLES_SCRAPED = _untyped("scrape_samples_scraped", "Samples in the last scrape.", Unit.COUNT)
SCRAPE_SAMPLES_POST_METRIC_RELABELING = _untyped(
    "scrape_samples_post_metric_relabeling", "Samples of the last scrape that relabelling kept.", Unit.COUNT
)
SCRAPE_SERIES_ADDED = _untyped("scrape_series_added", "New series in the last scrape.", Unit.COUNT)
ALERTS = _untyped(
    "ALERTS",
    "1 for each alert that is pending or firing.",
    Unit.BOOLEAN,
    labels=(
        "alertname",
        "alertstate",
        "severity",
        "incident",
        "node_id",
        "scheduler",
        "namespace",
        "task_group",
        "disk",
    ),
)
ALERTS_FOR_STATE = _untyped(
    "ALERTS_FOR_STATE",
    "When the condition of an alert became true.",
    Unit.UNIX_SECONDS,
    labels=("alertname", "severity"),
)

# Self-monitoring metrics of Prometheus and Alertmanager.

_BUILD_LABELS = ("branch", "goarch", "goos", "goversion", "revision", "version")

PROMETHEUS_BUILD_INFO = _prometheus_gauge(
    "prometheus_build_info",
    "Always 1. The labels describe the build. Newer versions add the label `tags`.",
    Unit.BOOLEAN,
    labels=_BUILD_LABELS,
)
PROMETHEUS_CONFIG_LAST_RELOAD_SUCCESSFUL = _prometheus_gauge(
    "prometheus_config_last_reload_successful",
    "1 when the configuration was accepted at the last reload.",
    Unit.BOOLEAN,
)
PROMETHEUS_NOTIFICATIONS_ALERTMANAGERS_DISCOVERED = _prometheus_gauge(
    "prometheus_notifications_alertmanagers_discovered", "Alertmanagers that alerts are sent to.", Unit.COUNT
)
PROMETHEUS_NOTIFICATIONS_DROPPED_TOTAL = _prometheus_total(
    "prometheus_notifications_dropped_total",
    "Alerts that never reached an Alertmanager. Prometheus 3.10 adds `alertmanager`.",
)
PROMETHEUS_NOTIFICATIONS_ERRORS_TOTAL = _prometheus_total(
    "prometheus_notifications_errors_total",
    "Alerts that could not be sent to an Alertmanager.",
    labels=("alertmanager",),
)
PROMETHEUS_NOTIFICATIONS_QUEUE_LENGTH = _prometheus_gauge(
    "prometheus_notifications_queue_length",
    "Alerts that wait to be sent. Prometheus 3.10 adds `alertmanager`.",
    Unit.COUNT,
)
PROMETHEUS_NOTIFICATIONS_QUEUE_CAPACITY = _prometheus_gauge(
    "prometheus_notifications_queue_capacity",
    "Capacity of the alert queue. Alerts are dropped when it is full.",
    Unit.COUNT,
)
PROMETHEUS_NOTIFICATIONS_SENT_TOTAL = _prometheus_total(
    "prometheus_notifications_sent_total", "Alerts that were sent to an Alertmanager.", labels=("alertmanager",)
)
PROMETHEUS_CONFIG_LAST_RELOAD_SUCCESS_TIMESTAMP_SECONDS = _prometheus_gauge(
    "prometheus_config_last_reload_success_timestamp_seconds",
    "Time of the last successful configuration reload.",
    Unit.UNIX_SECONDS,
)
PROMETHEUS_ENGINE_QUERIES = _prometheus_gauge(
    "prometheus_engine_queries", "Running and waiting queries, including rule queries.", Unit.COUNT
)
PROMETHEUS_ENGINE_QUERIES_CONCURRENT_MAX = _prometheus_gauge(
    "prometheus_engine_queries_concurrent_max", "Queries that may run at the same time.", Unit.COUNT
)
PROMETHEUS_RULE_EVALUATIONS_TOTAL = _group_total("prometheus_rule_evaluations_total", "Evaluations of rules.")
PROMETHEUS_RULE_GROUP_ITERATIONS_TOTAL = _group_total(
    "prometheus_rule_group_iterations_total", "Scheduled evaluations of a rule group, including missed evaluations."
)
PROMETHEUS_RULE_GROUP_INTERVAL_SECONDS = _of_group(
    "prometheus_rule_group_interval_seconds", "Evaluation interval of a rule group.", Unit.SECONDS
)
PROMETHEUS_RULE_GROUP_LAST_DURATION_SECONDS = _of_group(
    "prometheus_rule_group_last_duration_seconds", "How long the last evaluation of a group took.", Unit.SECONDS
)
PROMETHEUS_RULE_GROUP_LAST_EVALUATION_TIMESTAMP_SECONDS = _of_group(
    "prometheus_rule_group_last_evaluation_timestamp_seconds", "When a group was evaluated last.", Unit.UNIX_SECONDS
)
PROMETHEUS_RULE_GROUP_LAST_EVALUATION_SAMPLES = _of_group(
    "prometheus_rule_group_last_evaluation_samples", "Samples that the last evaluation of a group wrote.", Unit.COUNT
)
PROMETHEUS_RULE_EVALUATION_FAILURES_TOTAL = _group_total(
    "prometheus_rule_evaluation_failures_total", "Evaluations of rules that failed."
)
PROMETHEUS_RULE_GROUP_ITERATIONS_MISSED_TOTAL = _group_total(
    "prometheus_rule_group_iterations_missed_total",
    "Evaluations of a group that were skipped because the one before took too long.",
)
PROMETHEUS_TARGET_SCRAPES_EXCEEDED_SAMPLE_LIMIT_TOTAL = _prometheus_total(
    "prometheus_target_scrapes_exceeded_sample_limit_total",
    "Scrapes that were thrown away because they held too many samples.",
)
PROMETHEUS_TARGET_SCRAPE_POOL_TARGETS = _prometheus_gauge(
    "prometheus_target_scrape_pool_targets", "Current targets of a scrape job.", Unit.COUNT, labels=("scrape_job",)
)
PROMETHEUS_TARGET_SCRAPE_POOL_SYNC_TOTAL = _prometheus_total(
    "prometheus_target_scrape_pool_sync_total",
    "Times a scrape job's targets were synced from service discovery.",
    labels=("scrape_job",),
)
PROMETHEUS_TARGET_SCRAPE_POOL_EXCEEDED_TARGET_LIMIT_TOTAL = _prometheus_total(
    "prometheus_target_scrape_pool_exceeded_target_limit_total",
    "Times a scrape job had more targets than its target_limit, so that none of them was scraped.",
)
PROMETHEUS_TARGET_SCRAPE_POOL_EXCEEDED_LABEL_LIMITS_TOTAL = _prometheus_total(
    "prometheus_target_scrape_pool_exceeded_label_limits_total",
    "Times a scrape had more, or longer, labels than its job allows.",
)
PROMETHEUS_TARGET_SCRAPE_POOL_RELOADS_FAILED_TOTAL = _prometheus_total(
    "prometheus_target_scrape_pool_reloads_failed_total", "Failed reloads of a scrape pool."
)
PROMETHEUS_TARGET_SCRAPE_POOLS_FAILED_TOTAL = _prometheus_total(
    "prometheus_target_scrape_pools_failed_total", "Failed attempts to create a scrape pool."
)
PROMETHEUS_TARGET_SYNC_FAILED_TOTAL = _prometheus_total(
    "prometheus_target_sync_failed_total",
    "Targets that had no address, or invalid labels, after relabelling.",
    labels=("scrape_job",),
)
PROMETHEUS_TSDB_HEAD_SERIES = _prometheus_gauge("prometheus_tsdb_head_series", "Series in memory.", Unit.COUNT)
ALERTMANAGER_CONFIG_LAST_RELOAD_SUCCESSFUL = _alertmanager_gauge(
    "alertmanager_config_last_reload_successful",
    "1 when the configuration was accepted at the last reload.",
    Unit.BOOLEAN,
)
ALERTMANAGER_CONFIG_LAST_RELOAD_SUCCESS_TIMESTAMP_SECONDS = _alertmanager_gauge(
    "alertmanager_config_last_reload_success_timestamp_seconds",
    "Time of the last successful configuration reload.",
    Unit.UNIX_SECONDS,
)
ALERTMANAGER_CONFIG_HASH = _alertmanager_gauge(
    "alertmanager_config_hash",
    "Hash of the loaded configuration. If the hashes of a pair differ, the two Alertmanagers send different"
    " notifications.",
    Unit.NONE,
)
ALERTMANAGER_BUILD_INFO = _alertmanager_gauge(
    "alertmanager_build_info",
    "Always 1. The labels describe the build. Newer versions add the label `tags`.",
    Unit.BOOLEAN,
    labels=_BUILD_LABELS,
)
ALERTMANAGER_NOTIFICATIONS_TOTAL = _notifications(
    "alertmanager_notifications_total",
    "Attempted notifications, by integration. The feature flag `receiver-name-in-metrics` adds the label"
    " `receiver_name`.",
)
ALERTMANAGER_NOTIFICATIONS_FAILED_TOTAL = _notifications(
    "alertmanager_notifications_failed_total",
    "Notifications that failed after all retries, counted at the end of a `group_interval`. Newer versions add the"
    " label `reason`.",
)
ALERTMANAGER_NOTIFICATION_REQUESTS_TOTAL = _notifications(
    "alertmanager_notification_requests_total", "Requests to receivers, including retries."
)
ALERTMANAGER_NOTIFICATION_REQUESTS_FAILED_TOTAL = _notifications(
    "alertmanager_notification_requests_failed_total",
    "Failed requests to receivers. This counter rises at once, whereas `alertmanager_notifications_failed_total`"
    " rises only after the last retry.",
)
ALERTMANAGER_ALERTS = _alertmanager_gauge("alertmanager_alerts", "Alerts by state.", Unit.COUNT, labels=("state",))
ALERTMANAGER_ALERTS_RECEIVED_TOTAL = _alertmanager_total(
    "alertmanager_alerts_received_total", "Alerts that Prometheus sent.", labels=("status", "version")
)
ALERTMANAGER_CLUSTER_ENABLED = _alertmanager_gauge(
    "alertmanager_cluster_enabled", "1 if clustering is enabled.", Unit.BOOLEAN
)
ALERTMANAGER_CLUSTER_MEMBERS = _clustered(
    "alertmanager_cluster_members",
    "Members of the Alertmanager cluster, including this one. Absent without clustering.",
)
ALERTMANAGER_CLUSTER_FAILED_PEERS = _clustered(
    "alertmanager_cluster_failed_peers",
    "Peers that this Alertmanager has lost contact with. Absent without clustering.",
)
ALERTMANAGER_CLUSTER_HEALTH_SCORE = _clustered(
    "alertmanager_cluster_health_score",
    "Gossip health score: 0 is healthy, and higher is worse. Absent without clustering.",
)

# Standard process metrics of the Prometheus client libraries. They never expire.

PROCESS_START_TIME_SECONDS = _process(
    "process_start_time_seconds", "When the process was started.", Unit.UNIX_SECONDS, Kind.GAUGE
)
PROCESS_CPU_SECONDS_TOTAL = _process(
    "process_cpu_seconds_total", "User and system CPU time of the process.", Unit.SECONDS, Kind.COUNTER
)
PROCESS_OPEN_FDS = _process("process_open_fds", "File descriptors that are open.", Unit.COUNT, Kind.GAUGE)
PROCESS_MAX_FDS = _process("process_max_fds", "Limit on open file descriptors.", Unit.COUNT, Kind.GAUGE)
PROCESS_RESIDENT_MEMORY_BYTES = _process_bytes("process_resident_memory_bytes", "Resident memory of the process.")
PROCESS_VIRTUAL_MEMORY_BYTES = _process_bytes("process_virtual_memory_bytes", "Virtual memory of the process.")
PROCESS_VIRTUAL_MEMORY_MAX_BYTES = _process_bytes(
    "process_virtual_memory_max_bytes", "Limit on the virtual memory of the process.", absent=Absent.PROCESS
)
PROCESS_NETWORK_RECEIVE_BYTES_TOTAL = _process(
    "process_network_receive_bytes_total",
    "Bytes received in the network namespace of the process.",
    Unit.BYTES,
    Kind.COUNTER,
    oldest_nomad="1.9.7",
    absent=Absent.PROCESS,
)
PROCESS_NETWORK_TRANSMIT_BYTES_TOTAL = _process(
    "process_network_transmit_bytes_total",
    "Bytes sent from the network namespace of the process.",
    Unit.BYTES,
    Kind.COUNTER,
    oldest_nomad="1.9.7",
    absent=Absent.PROCESS,
)

# Go runtime metrics of Nomad, Prometheus and Alertmanager.

GO_GOROUTINES = _go("go_goroutines", "Goroutines.", Unit.COUNT, Kind.GAUGE)
GO_THREADS = _go("go_threads", "Threads.", Unit.COUNT, Kind.GAUGE)
GO_INFO = _go("go_info", "Always 1. `version` is the Go version.", Unit.BOOLEAN, Kind.GAUGE, labels=("version",))
GO_MEMSTATS_HEAP_INUSE_BYTES = _go("go_memstats_heap_inuse_bytes", "Heap in use.", Unit.BYTES, Kind.GAUGE)
GO_MEMSTATS_ALLOC_BYTES = _go("go_memstats_alloc_bytes", "Bytes in objects on the heap.", Unit.BYTES, Kind.GAUGE)
GO_GC_DURATION_SECONDS = _go(
    "go_gc_duration_seconds", "Duration of a garbage collection pause.", Unit.SECONDS, Kind.SAMPLE
)
