"""The series of Nomad that `drop_unused_metrics` drops. No rule, panel or runbook reads them.

Nomad exports them for each job, allocation or client that ever existed, and Prometheus keeps each in memory for hours.
"""

_BROKER = (
    # The plain names are the quantiles. A rule and the panels read `_sum` and `_count` of these two.
    "nomad_nomad_broker_(wait|process)_time",
    "nomad_nomad_broker_response_time(_sum|_count)?",
)
_OF_EACH_JOB = (*_BROKER, "nomad_nomad_job_summary_(complete|unknown)")
_OF_EACH_ALLOCATION = (
    "nomad_client_allocs_running",
    "nomad_client_allocs_cpu_(system|user|throttled_time|total_ticks_count)",
    "nomad_client_allocs_memory_(swap|cache|mapped_file|max_usage|kernel_usage|kernel_max_usage)",
)
_OF_EACH_CLIENT_AND_NAMESPACE = ("nomad_client_(alloc_hook_prerun|task_hook_prestart)_(elapsed(_sum|_count)?|success)",)

UNUSED_NAMES = "|".join((*_OF_EACH_JOB, *_OF_EACH_ALLOCATION, *_OF_EACH_CLIENT_AND_NAMESPACE))
"""An RE2 expression for whole metric names."""
