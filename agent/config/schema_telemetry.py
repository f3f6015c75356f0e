"""The telemetry block, key by key; its values end in telemetry.stanza. Source: Nomad's reference of the block."""

from agent.config.schema_keys import BlockSpec, Key, KeySupport, Kind, Merge, moot, working

_CIRCONUS = (
    "api_app",
    "api_token",
    "api_url",
    "broker_id",
    "broker_select_tag",
    "check_display_name",
    "check_force_metric_activation",
    "check_id",
    "check_instance_id",
    "check_search_tag",
    "check_submission_url",
    "check_tags",
    "submission_interval",
    "submission_url",
)

TELEMETRY = BlockSpec(
    "telemetry",
    "what is measured, how often, and to whom it is shown",
    keys=(
        working("disable_hostname", Kind.BOOL, "removes the label `host` from Nomad's series"),
        working(
            "use_node_name",
            Kind.BOOL,
            "uses the node's name as the label `host`, even with disable_hostname. If both are set, gauges pushed to statsd "
            "and statsite have names that start with `nomad.NODE`",
        ),
        working(
            "collection_interval",
            Kind.DURATION,
            "how often gauges are collected. It must be less than 60 s, because a series expires after 60 s",
        ),
        working(
            "in_memory_collection_interval",
            Kind.DURATION,
            "the aggregation interval for the JSON of /v1/metrics, from 1 s to 30 s",
        ),
        working(
            "in_memory_retention_period",
            Kind.DURATION,
            "how long aggregation intervals are kept. If at least two are kept, /v1/metrics shows the last complete "
            "interval. Otherwise it shows the current interval",
        ),
        working("publish_allocation_metrics", Kind.BOOL, "measures CPU and memory of each task"),
        working("publish_node_metrics", Kind.BOOL, "measures CPU, memory and disks of each client's host"),
        working(
            "include_alloc_metadata_in_metrics",
            Kind.BOOL,
            "adds `meta` as labels to task series. A task's value overrides the group's, which overrides the job's. Invalid "
            "characters become _, and existing labels are never replaced",
        ),
        working(
            "allowed_metadata_keys_in_metrics",
            Kind.STRINGS,
            "the metadata keys that become labels; an empty list means all",
        ),
        working(
            "filter_default",
            Kind.BOOL,
            "exports Nomad's series that no prefix_filter matches; outrider_* series are exported unless a filter names them",
            merge=Merge.ALWAYS,
        ),
        working(
            "prefix_filter",
            Kind.STRINGS,
            "name prefixes to export (+) or drop (-), also for sinks. The longest match wins; in a tie, the metric is dropped",
        ),
        working(
            "disable_dispatched_job_summary_metrics",
            Kind.BOOL,
            "drops nomad_nomad_job_summary_* of dispatched jobs",
        ),
        moot("disable_quota_utilization_metrics", "there are no quotas", Kind.BOOL),
        working(
            "disable_allocation_hook_metrics",
            Kind.BOOL,
            "drops nomad_client_alloc_hook_* and nomad_client_task_hook_*",
        ),
        moot(
            "disable_rpc_rate_metrics_labels",
            "RPC rates have no label for the caller",
            Kind.BOOL,
        ),
        working("prometheus_metrics", Kind.BOOL, "serves /v1/metrics?format=prometheus; without it the answer is 415"),
        working(
            "statsd_address",
            Kind.STRING,
            "pushes to this host:port over UDP every 0.1 s, in packets of up to 1,400 bytes",
        ),
        working("statsite_address", Kind.STRING, "pushes to this host:port over TCP; reconnects 5 s after a failure"),
        working(
            "datadog_address",
            Kind.STRING,
            "pushes to this host:port or unix:///path as dogstatsd, with labels as tags; a host name must resolve at the start",
        ),
        working("datadog_tags", Kind.STRINGS, "tags for every value that is sent to datadog_address"),
        *(
            Key(
                f"circonus_{name}",
                Kind.ANYTHING,
                "the Circonus service has ended; use prometheus_metrics and remove the key",
                KeySupport.REFUSED,
            )
            for name in _CIRCONUS
        ),
    ),
)
