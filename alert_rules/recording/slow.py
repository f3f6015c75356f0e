"""Rules that read slowly changing values from every allocation or client. They run once a minute."""

from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series as recorded
from alert_rules.recording.phrases import own
from telemetry.apis.certificate import SHORT_SECONDS
from telemetry.scrape.duration import format_duration

SLOW_SECONDS = 60.0
"""The evaluation interval of these rules."""

OF_A_GROUP = "cluster, region, namespace, exported_job, task_group"


def _of_allocations(metric: str) -> str:
    """Return PromQL for a metric of every allocation. A plain selector decodes five minutes of samples, and is slower."""
    return f"last_over_time(nomad_client_allocs_{metric}[1m])"


_HELD = recorded.TASK_MEMORY_RATIO.name
_OF_A_TASK = "max by (cluster, region, namespace, exported_job, task_group, task)"
THROTTLED_PERIODS = f"{_OF_A_TASK} (delta(nomad_client_allocs_cpu_throttled_periods[2m]))"

_TASKS: list[Recorded] = [
    Recorded(
        recorded.TASK_MEMORY,
        Group.USAGE,
        f"""
        {_OF_A_TASK} ({_of_allocations("memory_rss")}) > 0
        or
        {_OF_A_TASK} ({_of_allocations("memory_usage")})
        """,
        why="Under cgroup v2, Nomad before 1.10.1 reports no RSS, or 0. Each metric is reduced to one series for each"
        " task first, because reading all allocations is most of the rules' cost.",
    ),
    Recorded(recorded.TASK_MEMORY_RESERVED, Group.USAGE, f"{_OF_A_TASK} ({_of_allocations('memory_allocated')})"),
    Recorded(
        recorded.TASK_MEMORY_RATIO,
        Group.USAGE,
        f"""
        ({_OF_A_TASK} ({_of_allocations("memory_rss")}) > 0 < {_OF_A_TASK} ({_of_allocations("memory_usage")}))
        / ({_OF_A_TASK} ({_of_allocations("memory_max_allocated")}) or {_OF_A_TASK} ({_of_allocations("memory_allocated")}))
        > 0.5
        """,
        why="A driver that reports the same value for RSS and usage includes the file cache, so its tasks are left"
        " out.",
    ),
    Recorded(
        recorded.TASK_MEMORY_FILLING,
        Group.USAGE,
        f"""
        ({_HELD} < 1) > (1 + 8 * {_HELD} offset 30m) / 9
        unless {_HELD} offset 1d > 0.95 * {_HELD}
        """,
        why="Four hours are eight half hours: now + 8 * (now - before) > 1, solved for now. A task that held as much"
        " a day ago has a daily peak.",
    ),
    Recorded(recorded.TASK_THROTTLED_PERIODS, Group.USAGE, f"{THROTTLED_PERIODS} > 0"),
]

_POOL = "cluster, region, node_pool"
"""Work never leaves its node pool. Before Nomad 1.6 there is no such label, and a region is one pool."""
_FREE = "nomad_client_host_disk_available"


def _largest(what: str) -> str:
    """Return PromQL for node pools in which one client's allocations would not fit on the other clients."""
    free = f'nomad_client_unallocated_{what}{{node_scheduling_eligibility="eligible"}}'
    client = f"{_POOL}, instance"
    return f"""
          max by ({_POOL}) ({free} + on ({client}) group_left () max by ({client}) (nomad_client_allocated_{what}))
          / clamp_min(sum by ({_POOL}) (max by ({client}) ({free})), 1)
          > 1"""


PRESSURE = f"""
max by (cluster, region, instance) (
  100 * (1 - nomad_client_host_memory_available / nomad_client_host_memory_total)
  or
  nomad_client_host_disk_inodes_percent and {_FREE} > 0
)
"""
FILLING = f"9 * {_FREE} < 8 * {_FREE} offset 30m"

_HOSTS: list[Recorded] = [
    Recorded(
        recorded.POOL_SHORTAGE,
        Group.USAGE,
        f"""
        ({_largest("memory")}
          or{_largest("cpu")}
        )
        and count by ({_POOL}) (nomad_client_allocated_memory) > 1
        """,
        why="The free capacity of an overbooked pool is zero or negative.",
    ),
]

_LEFT = "nomad_agent_tls_cert_expiration_seconds"
_OF_AGENT = 'outrider:certificate_left_seconds{of="agent"}'
_OF_SERVERS = "on (cluster, region) group_left () outrider:server_certificate_lifetime_seconds"


def _least_left(of: str, in_nomad: str, in_serve: str) -> str:
    """Return PromQL for the time until a certificate expires. Older versions of Nomad leave that to `serve`."""
    both = f'label_replace({in_nomad}, "by", "nomad", "", "") or {own(in_serve)}'
    return f'label_replace(min by (cluster, region, instance) ({both}), "of", "{of}", "", "")'


_CERTIFICATES: list[Recorded] = [
    Recorded(
        recorded.CERTIFICATE_LEFT,
        Group.USAGE,
        _least_left("agent", _LEFT, "outrider_tls_cert_expiration_seconds")
        + " or "
        + _least_left("authority", "nomad_agent_tls_ca_expiration_seconds", "outrider_tls_ca_expiration_seconds"),
    ),
    Recorded(
        recorded.CERTIFICATE_RENEWED, Group.USAGE, f"max by (cluster, region, instance) ({_LEFT} > {_LEFT} offset 5m)"
    ),
    Recorded(
        recorded.SERVER_CERTIFICATE_LIFETIME,
        Group.USAGE,
        "max by (cluster, region) (outrider_tls_cert_lifetime_seconds)",
    ),
    Recorded(
        recorded.CERTIFICATE_LIFETIME,
        Group.USAGE,
        f"""
        {own("outrider_tls_cert_lifetime_seconds")}
        or last_over_time(outrider:certificate_renewed_seconds[{format_duration(SHORT_SECONDS)}])
        or max by (cluster, region, instance) (
          (max_over_time({_OF_AGENT}[1d]) > {_OF_SERVERS}) + {SHORT_SECONDS:.0f} or 0 * {_OF_AGENT} + {_OF_SERVERS}
        )
        """,
        "`serve` reads it from the servers. For a client, it is what was left after the last renewal. Before that, it"
        " is the servers' lifetime, or, if more than that was left within a day, 35 days more, which counts as long.",
    ),
]

SLOW_RULES = [*_TASKS, *_HOSTS, *_CERTIFICATES]
